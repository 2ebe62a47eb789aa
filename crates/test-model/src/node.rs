//! A model of a Redis node: the effect of the five scripts in `src/backend/redis/script/*.lua` on a lock's two keys.

use redleader_core::name::Owner;
use redleader_core::reply::{Answer, Claim, Ended, Kind, Operation, Outcome, RunId, Successor, Token, Verdict};
use std::time::Duration;

use crate::mutant::Mutant;

/// The value of `promoted` for a server that was never promoted.
pub const NEVER: u32 = 0;

/// One server's data and failure modes.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct NodeState {
    pub run: RunId,
    /// True if the server is a Redis replica that accepts writes.
    pub is_replica: bool,
    /// The last promotion, as long as the server reports it.
    pub promotion: Option<u32>,
    pub lock: Option<Lock>,
    pub state: State,
    /// The error with which the server rejects writes. `Oom` only rejects commands that need memory.
    pub write_error: Option<Kind>,
    /// True if a script may write the marker. False if the client passed the server run and has not verified it since.
    pub may_mark: bool,
    /// The active mutant of the scripts.
    pub mutant: Option<Mutant>,
}

/// The lock's key. `expires` is node time in milliseconds.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Lock {
    pub owner: Owner,
    pub expires: Option<u64>,
}

/// The lock's state; times are node times in milliseconds.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct State {
    pub run: Option<RunId>,
    /// The last promotion that a script saw, or [`NEVER`]. Stored state may have neither.
    pub promoted: Option<u32>,
    pub born: Option<u64>,
    pub token: Token,
    pub grant: Option<Token>,
    pub owner: Option<Owner>,
    pub ttl: u64,
    pub until: u64,
    pub over: Token,
    pub list: Option<String>,
    /// True if the stored token is not a number.
    pub unreadable: bool,
}

impl NodeState {
    pub fn new(run: RunId) -> Self {
        Self {
            run,
            is_replica: false,
            promotion: None,
            lock: None,
            state: State::default(),
            write_error: None,
            may_mark: true,
            mutant: None,
        }
    }

    /// Returns the lock's owner at the node time `now`, in milliseconds. Redis keeps a key through its last
    /// millisecond.
    pub fn owner(&self, now: u64) -> Option<&Owner> {
        self.lock.as_ref().filter(|lock| lock.expires.is_none_or(|at| now <= at)).map(|lock| &lock.owner)
    }
}

/// One run of a script.
struct Run<'a> {
    node: &'a mut NodeState,
    now: u64,
    time_us: u64,
    /// The remaining quarantine.
    quarantine: u64,
    wrote: bool,
}

/// The outcome for the caller, and true if a release is published.
pub type Applied = (Outcome, bool);

/// Applies one request atomically at the node time `time_us`. `list` is the caller's list of nodes.
pub fn apply(node: &mut NodeState, time_us: u64, list: &str, what: &Operation) -> Applied {
    let now = time_us / 1000;
    if node.owner(now).is_none() {
        node.lock = None;
    }
    let mut run = Run { node, now, time_us, quarantine: 0, wrote: false };
    let answer = match what {
        Operation::Check { quarantine } => {
            run.check(millis_up(*quarantine), run.node.mutant != Some(Mutant::LooksWriteNoMarker))
        }
        Operation::Observe { quarantine } => run.check(millis_up(*quarantine), false),
        Operation::Acquire(claim) => run.acquire(claim, list),
        Operation::Extend(claim) => run.extend(claim, list),
        Operation::Release { owner, token, ended, successor } => {
            return run.release(owner, *token, *ended, successor.as_ref());
        }
        Operation::Survey => {
            return (Outcome::Survey { subscribers: Some(3), list: run.node.state.list.clone() }, false);
        }
        Operation::Plain(_) => unreachable!("the core never sends plain lock operations"),
    };
    (answer.map_or_else(Outcome::Failed, Outcome::Answer), false)
}

impl Run<'_> {
    fn check(&mut self, quarantine: u64, writes: bool) -> Result<Answer, Kind> {
        let holder = self.holder();
        self.ensure_readable()?;
        self.check_marker(quarantine, writes)?;
        let wait = self.quarantine;
        if let Some(holder) = holder {
            let left = self.time_left(&holder, writes)?.map(|left| left.max(wait));
            return Ok(self.answer(Verdict::Seen, Some(holder), left));
        }
        if let Some(owed) = self.owed_to_another(None, writes)? {
            let owner = self.node.state.owner.clone();
            return Ok(self.answer(Verdict::Seen, owner, Some(owed.max(wait))));
        }
        Ok(self.answer(Verdict::Free, None, Some(wait)))
    }

    fn acquire(&mut self, claim: &Claim, list: &str) -> Result<Answer, Kind> {
        let (ttl, token, owner) = (millis_up(claim.ttl), claim.token, &claim.owner);
        let holder = self.holder();
        self.ensure_readable()?;
        self.check_marker(millis_up(claim.quarantine), true)?;
        if self.quarantine > 0 {
            let left = self.quarantine;
            return Ok(self.answer(Verdict::Quarantined, holder, Some(left)));
        }
        if let Some(holder) = holder {
            if holder != *owner {
                let left = self.time_left(&holder, true)?;
                return Ok(self.answer(Verdict::Held, Some(holder), left));
            }
            if !self.has(Mutant::RegrantKeepsExpiry) {
                self.set_expiry(ttl)?;
                self.may_allocate()?;
                (self.node.state.until, self.node.state.ttl) = (self.now + ttl, ttl);
            }
            if self.has(Mutant::RegrantKeepsToken) {
                let mut answer = self.answer(Verdict::Granted, Some(owner.clone()), Some(ttl));
                answer.token = answer.token.max(token);
                return Ok(answer);
            }
            let state = &mut self.node.state;
            if token > state.token {
                state.token = token;
                if state.owner.as_ref() == Some(owner) {
                    state.grant = Some(token);
                }
            }
            return Ok(self.answer(Verdict::Granted, Some(owner.clone()), Some(ttl)));
        }
        if let Some(owed) = self.owed_to_another(Some(owner), true)? {
            let owner = self.node.state.owner.clone();
            return Ok(self.answer(Verdict::Held, owner, Some(owed)));
        }
        if token <= self.node.state.token {
            return Ok(self.answer(Verdict::Outdated, None, Some(0)));
        }
        self.may_allocate()?;
        self.node.state.token = token;
        self.write_state(claim, list);
        self.node.lock = Some(Lock { owner: owner.clone(), expires: Some(self.now + ttl) });
        Ok(self.answer(Verdict::Granted, Some(owner.clone()), Some(ttl)))
    }

    fn extend(&mut self, claim: &Claim, list: &str) -> Result<Answer, Kind> {
        let (ttl, token, owner) = (millis_up(claim.ttl), claim.token, &claim.owner);
        let holder = self.holder();
        if holder.as_ref() == Some(owner) || holder.is_some() && self.has(Mutant::ExtendOfAnyOwner) {
            self.set_expiry(ttl)?;
        }
        self.ensure_readable()?;
        self.check_marker(millis_up(claim.quarantine), true)?;
        let verdict = match holder {
            Some(holder) if holder != *owner && !self.has(Mutant::ExtendOfAnyOwner) => {
                let left = self.time_left(&holder, true)?;
                return Ok(self.answer(Verdict::LostOwner, Some(holder), left));
            }
            Some(_) => Verdict::Extended,
            None => {
                let last = self.node.state.owner.clone();
                let over = match self.node.mutant {
                    Some(Mutant::LateExtendRefills) => 0,
                    Some(Mutant::RefillRefusedByLargerToken) => self.node.state.token.max(token) - 1,
                    Some(_) | None => self.node.state.over,
                };
                let is_rejected = self.has(Mutant::RefillRefusedByLargerToken) && self.node.state.token > token;
                if is_rejected || token <= over && !self.has(Mutant::RefillRefusedByLargerToken) {
                    return Ok(self.answer(Verdict::LostOver, last, Some(0)));
                }
                if let Some(owed) = self.owed_to_another(Some(owner), true)? {
                    return Ok(self.answer(Verdict::LostOwner, last, Some(owed)));
                }
                self.may_allocate()?;
                self.node.lock = Some(Lock { owner: owner.clone(), expires: Some(self.now + ttl) });
                Verdict::Refilled
            }
        };
        self.may_allocate()?;
        let state = &mut self.node.state;
        state.over = state.over.max(token - 1);
        state.token = state.token.max(token);
        self.write_state(claim, list);
        Ok(self.answer(verdict, Some(owner.clone()), Some(ttl)))
    }

    fn release(mut self, owner: &Owner, token: Token, ended: Ended, successor: Option<&Successor>) -> Applied {
        let (ignores_owner, reserves_any_lock) = (self.has(Mutant::ReleaseOfAnyOwner), self.has(Mutant::LeftToAnother));
        let is_owner = self.holder().is_some_and(|holder| ignores_owner || holder == *owner);
        if is_owner {
            if let Err(kind) = self.may_write() {
                return (Outcome::Failed(kind), false);
            }
            self.node.lock = None;
            self.wrote = true;
        }
        if self.may_allocate().is_ok() {
            let state = &mut self.node.state;
            let burns = self.node.mutant != Some(Mutant::ReleaseBurnsNothing);
            if !state.unreadable && burns {
                state.token = state.token.max(token);
            }
            if burns && ended == Ended::Released {
                state.over = state.over.max(token);
            }
            if state.owner.as_ref() == Some(owner) || successor.is_some() && reserves_any_lock {
                state.until = 0;
                if let Some(Successor { owner, within }) = successor {
                    state.until = self.now + millis_up(*within);
                    state.owner = Some(owner.clone());
                    state.grant = None;
                }
            }
        }
        (Outcome::Released { deleted: is_owner, time_us: self.time_us }, is_owner && ended == Ended::Released)
    }

    fn has(&self, mutant: Mutant) -> bool {
        self.node.mutant == Some(mutant)
    }

    fn holder(&self) -> Option<Owner> {
        self.node.owner(self.now).cloned()
    }

    fn ensure_readable(&self) -> Result<(), Kind> {
        if self.node.state.unreadable { Err(Kind::BadState) } else { Ok(()) }
    }

    fn check_marker(&mut self, length: u64, writes: bool) -> Result<(), Kind> {
        if self.node.is_replica && !self.has(Mutant::ReplicaVotes) {
            return Err(Kind::Readonly);
        }
        let recorded = self.node.state.promoted;
        let kept = recorded.filter(|_| !self.has(Mutant::ForgottenPromotionIsNew));
        let promoted = self.node.promotion.or(kept).unwrap_or(NEVER);
        let is_held = self.node.lock.as_ref().is_some_and(|lock| Some(&lock.owner) == self.node.state.owner.as_ref());
        let is_known = promoted == recorded.unwrap_or(NEVER)
            || recorded.is_none() && is_held && !self.has(Mutant::UpgradeQuarantines)
            || recorded == Some(NEVER) && self.has(Mutant::FirstPromotionIsUnseen);
        let accepts_future_marker = self.has(Mutant::FutureMarkerIsWaitedFor);
        let is_same = self.node.state.run == Some(self.node.run) && is_known;
        let known = self.node.state.born.filter(|born| is_same && (*born <= self.now || accepts_future_marker));
        let born = known.unwrap_or(self.now);
        if known.is_none() && writes && self.node.may_mark {
            self.may_allocate()?;
            self.node.state.run = Some(self.node.run);
            self.node.state.born = Some(born);
            self.node.state.promoted = Some(promoted);
        } else if known.is_some() && recorded.is_none() && writes && self.may_allocate().is_ok() {
            self.node.state.promoted = Some(promoted);
            if promoted != NEVER && !self.has(Mutant::UpgradeOwesNothing) {
                self.node.state.until = self.now + self.node.state.ttl;
            }
        }
        self.quarantine = (born + length).saturating_sub(self.now);
        if self.has(Mutant::NoQuarantine) {
            self.quarantine = 0;
        }
        Ok(())
    }

    /// Returns the key's remaining time, capped at its owner's TTL, or `None` if it has no expiry.
    fn time_left(&mut self, owner: &Owner, writes: bool) -> Result<Option<u64>, Kind> {
        let Some(expires) = self.node.lock.as_ref().and_then(|lock| lock.expires) else { return Ok(None) };
        let mut left = expires - self.now;
        let ttl = self.node.state.ttl;
        if self.node.state.owner.as_ref() == Some(owner)
            && ttl > 0
            && left > ttl
            && !self.has(Mutant::LongKeyIsNotCapped)
        {
            left = ttl;
            if writes {
                self.set_expiry(left)?;
                self.may_allocate()?;
                self.node.state.until = self.now + left;
            }
        }
        Ok(Some(left))
    }

    fn owed_to_another(&mut self, requester: Option<&Owner>, writes: bool) -> Result<Option<u64>, Kind> {
        let (now, state) = (self.now, &self.node.state);
        let is_reserved_for = |owner: &Owner| {
            owner.as_str().ends_with(':')
                && requester.is_some_and(|requester| requester.as_str().starts_with(owner.as_str()))
        };
        let is_other = state.owner.as_ref().is_some_and(|owner| Some(owner) != requester && !is_reserved_for(owner));
        if !is_other || state.until < now || self.has(Mutant::NoUntil) {
            return Ok(None);
        }
        if state.until > now + state.ttl {
            if self.has(Mutant::UntilForgottenByStep) {
                return Ok(None);
            }
            if writes {
                self.may_allocate()?;
                self.node.state.until = now + self.node.state.ttl;
            }
        }
        Ok(Some((self.node.state.until - now).min(self.node.state.ttl)))
    }

    fn write_state(&mut self, claim: &Claim, list: &str) {
        let (ttl, until) = (millis_up(claim.ttl), self.now + millis_up(claim.ttl));
        let state = &mut self.node.state;
        state.grant = Some(claim.token);
        state.owner = Some(claim.owner.clone());
        (state.ttl, state.until) = (ttl, until);
        if state.list.as_deref() != Some(list) {
            state.list = Some(list.to_owned());
        }
    }

    fn set_expiry(&mut self, ttl: u64) -> Result<(), Kind> {
        self.may_write()?;
        if let Some(lock) = &mut self.node.lock {
            lock.expires = Some(self.now + ttl);
        }
        self.wrote = true;
        Ok(())
    }

    fn may_write(&self) -> Result<(), Kind> {
        match self.node.write_error {
            Some(Kind::Oom) | None => Ok(()),
            Some(kind) => Err(kind),
        }
    }

    /// Checks that a command that needs memory may run. A script that has already written may keep writing.
    fn may_allocate(&mut self) -> Result<(), Kind> {
        match self.node.write_error {
            Some(Kind::Oom) if self.wrote => {}
            None => {}
            Some(kind) => return Err(kind),
        }
        self.wrote = true;
        Ok(())
    }

    fn answer(&self, verdict: Verdict, owner: Option<Owner>, left: Option<u64>) -> Answer {
        let state = &self.node.state;
        Answer {
            verdict,
            owner_token: state.grant.filter(|_| owner.is_some() && owner == state.owner),
            owner,
            left: left.map(Duration::from_millis),
            token: state.token,
            over: state.over,
            ttl: Duration::from_millis(state.ttl),
            time_us: self.time_us,
            run: self.node.run,
            quarantined: self.quarantine > 0,
        }
    }
}

fn millis_up(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos().div_ceil(1_000_000)).expect("the duration fits in u64")
}
