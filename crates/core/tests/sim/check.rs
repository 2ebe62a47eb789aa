//! The invariants. Each is checked whenever the state that it covers changes.

use std::time::Duration;

use redleader_core::event::{AcquireOutcome, Event as Report};
use redleader_core::leadership::{Leadership, NodeView};
use redleader_core::moment::Moment;
use redleader_core::name::Owner;
use redleader_core::reply::{Ended, Operation, Outcome, RunId, Token, Verdict, quorum};

use crate::candidate::{Grant, Published};
use crate::event::{Event, Message};
use crate::profile::{RATE, micros};
use crate::world::World;
use test_model::node::Lock;

/// The limit on a core's timers within one TTL. Lock checks, attempts and their retries need a few dozen.
const MAX_TIMERS: u64 = 400;
/// The limit on a core's requests to each node within one TTL.
const MAX_REQUESTS: u64 = 120;

impl World {
    /// Checks mutual exclusion: at most one replica considers itself the leader at any instant. A leadership lasts from
    /// the publication of a win until it is withdrawn or its deadline passes on the leader's clock, so it is enough to
    /// check the other candidates at each win.
    pub fn check_published(&mut self, slot: usize, leadership: &Leadership) {
        let now = self.clock_now(slot);
        let old = self.candidates[slot].published;
        let new = leadership.belief.as_ref().map(|belief| Published {
            token: belief.token,
            deadline: belief.deadline,
            is_stepping_down: belief.stepping_down.is_some(),
        });
        self.candidates[slot].published = new;
        if let Some(process) = &mut self.candidates[slot].process
            && let Err(violation) = process.readers.publish(now, leadership.belief.as_ref())
        {
            self.fail(&format!("candidate {slot}: {violation}"));
        }
        let Some(belief) = new else { return };
        if now >= belief.deadline {
            self.fail(&format!("candidate {slot}: a belief is published after its deadline"));
        }
        match old.filter(|old| old.token == belief.token) {
            Some(old) if now >= old.deadline => {
                self.fail(&format!("candidate {slot}: a belief that had ended came back"));
            }
            Some(_) => {}
            None => self.check_no_other_leader(slot, belief.token),
        }
        self.check_validities(slot, leadership);
    }

    fn check_no_other_leader(&mut self, slot: usize, token: Token) {
        for other in (0..self.candidates.len()).filter(|other| *other != slot) {
            let other_now = self.clock_now(other);
            if let Some(belief) = self.candidates[other].published.filter(|belief| other_now < belief.deadline) {
                let left = belief.deadline.since(other_now);
                self.fail(&format!(
                    "candidate {slot} leads with token {token} while candidate {other} believes with token {} for \
                     another {left:?}",
                    belief.token
                ));
            }
        }
        self.candidates[slot].last_answer = None;
        for other in 0..self.candidates.len() {
            if self.candidates[other].last_answer.is_some_and(|answer| self.clock_now(other) < answer.deadline) {
                self.fail(&format!("candidate {slot} leads while the app of dead candidate {other} believes"));
            }
        }
        if self.now < self.redsync_until {
            self.fail(&format!("candidate {slot} leads while a contender that speaks Redsync believes"));
        }
        if self.last_leader.is_some_and(|last| last != slot) {
            self.count("handovers");
        }
        self.last_leader = Some(slot);
    }

    /// Checks that every validity rests on a delivered grant from a node outside quarantine, and counts from before the
    /// request was written. An unknown reply never counts. The deadline is at most the quorum-th largest validity.
    fn check_validities(&mut self, slot: usize, leadership: &Leadership) {
        let now = self.clock_now(slot);
        let candidate = &self.candidates[slot];
        let (Some(belief), Some(process)) = (&leadership.belief, &candidate.process) else { return };

        let validity = process.validity;
        let mut validities: Vec<(Moment, RunId)> = Vec::new();
        for (node, view) in leadership.nodes.iter().enumerate() {
            let Some(valid_until) = view.lease.filter(|until| *until > now) else { continue };
            let is_matching = |entry: &&Grant| entry.token == belief.token && entry.sent + validity == valid_until;
            let Some(matching_grant) = process.grants[node].iter().find(is_matching) else {
                let text = format!("candidate {slot}: the lease of node {node} until {valid_until:?} rests on nothing");
                return self.fail(&text);
            };
            validities.push((valid_until, matching_grant.run));
        }

        // Two addresses of one server are one vote, so only its latest validity counts (rule 10).
        validities.sort_unstable_by(|a, b| b.cmp(a));
        let mut runs = Vec::new();
        validities.retain(|(_, run)| {
            let is_new = !runs.contains(run);
            runs.push(*run);
            is_new
        });

        let quorum = quorum(candidate.list.len());
        if validities.get(quorum - 1).is_none_or(|(until, _)| belief.deadline > *until) {
            self.fail(&format!(
                "candidate {slot}: the deadline {:?} is not a quorum's: {validities:?}",
                belief.deadline
            ));
        }
    }

    pub fn check_event(&mut self, slot: usize, event: &Report) {
        if self.trace.is_on() {
            self.note(&format!("candidate {slot} tells {event:?}"));
        }
        match event {
            Report::Elected { token, at, deadline, .. } => {
                self.count("elections");
                if at >= deadline {
                    self.fail(&format!("candidate {slot}: elected after its deadline"));
                }
                if *token <= self.last_token && self.must_tokens_increase() {
                    self.fail(&format!("candidate {slot}: token {token} after token {}", self.last_token));
                }
                self.last_token = self.last_token.max(*token);
                self.record_election_time();
            }
            Report::SteppedDown { reason, at, .. } => {
                self.count_as("ends", reason.as_str());
                if *at > self.clock_now(slot) {
                    self.fail(&format!("candidate {slot}: stepped down in the future"));
                }
            }
            Report::Acquire { outcome, took } => {
                self.count_as("attempts", outcome.as_str());
                if *outcome != AcquireOutcome::Won {
                    self.schedule_clean_up_check(slot, *took);
                }
            }
            Report::Former { outcome, .. } => self.count_as("locks of dead processes", outcome.as_str()),
            Report::NodeRefilled { .. } => self.count("keys refilled"),
            Report::NodeLost { .. } => self.count("nodes lost"),
            Report::NodeQuarantined { .. } => self.count("quarantines seen"),
            Report::ClockStepped { .. } => self.count("clock steps seen"),
            _ => {}
        }
    }

    /// Schedules a check that an attempt abandoned in a quiet period leaves no key behind.
    fn schedule_clean_up_check(&mut self, slot: usize, took: Duration) {
        let Some(since) = self.quiet_since else { return };
        // Messages from the last fault period may still be in transit.
        let is_clean =
            self.now.saturating_sub(2 * micros(took)) > since + self.profile.max_late + micros(self.profile.longest());
        let owner = self.candidates[slot].process.as_ref().filter(|process| process.attempt != process.recovered_owner);
        let owner = owner.and_then(|process| process.attempt.clone());
        if let (true, false, Some(owner)) = (is_clean, self.candidates[slot].is_partitioned, owner) {
            let id = self.process_id(slot);
            self.schedule(self.now + 3 * micros(self.profile.node_timeout), Event::NothingLeft(id, owner));
        }
    }

    pub fn check_nothing_left(&mut self, slot: usize, owner: &Owner) {
        self.count("clean-ups checked");
        for server in self.healthy.clone() {
            let at = self.node_time(server) / 1000;
            if self.is_quiet && self.servers[server].state.owner(at) == Some(owner) {
                self.fail(&format!("candidate {slot} has left {owner} on server {server}"));
            }
        }
    }

    /// Returns true if tokens must increase. After a quorum has lost its data, that requires node clocks that agree.
    fn must_tokens_increase(&self) -> bool {
        !(self.profile.has_big_steps && self.has_lost_data)
    }

    /// Checks that a token follows from known tokens or from at least two clocks. A single clock that is far ahead
    /// would use up years of tokens.
    pub fn check_proposal(&mut self, slot: usize, token: Token) {
        let mut clocks: Vec<u64> = (0..self.servers.len()).map(|server| self.node_time(server)).collect();
        clocks.sort_unstable();
        // A node's clock is read earlier and extrapolated on another clock, and a server that has been down since may
        // have reset it.
        let latest = clocks[clocks.len().saturating_sub(2)]
            + micros(self.profile.longest()) / 4
            + micros(self.profile.quarantine) / 5;
        if token > latest.max(self.high_token + 16) && !self.profile.has_big_steps {
            self.fail(&format!("candidate {slot}: token {token} from one clock alone, others show {latest} at most"));
        }
        self.high_token = self.high_token.max(token);
    }

    /// Checks that a released key is free immediately, and is never held by the same owner again.
    pub fn check_applied(&mut self, server: usize, message: &Message, outcome: &Outcome) {
        let at = self.node_time(server) / 1000;
        let state = &mut self.servers[server].state;

        if let (Operation::Release { owner, ended, .. }, Outcome::Released { .. }) = (&message.what, outcome) {
            if state.owner(at) == Some(owner) {
                return self.fail(&format!("server {server} holds {owner} right after its release"));
            }

            // Only a node that could store the release is able to reject the owner's late requests (rule 6).
            if state.write_error.is_none() && !state.state.unreadable {
                let owner = owner.clone();
                let released = &mut self.servers[server].released;
                if released.len() >= 32 {
                    released.pop_front();
                }
                released.push_back((owner, *ended));
            }

            let owed = &mut self.servers[server].owed;
            owed.take_if(|(owed, _)| owed == owner);
            return;
        }

        // Only a grant or a refill can bring a released key back.
        let granted_claim = match (&message.what, outcome) {
            (Operation::Acquire(claim), Outcome::Answer(answer)) if answer.verdict == Verdict::Granted => Some(claim),
            (Operation::Extend(claim), Outcome::Answer(answer)) if answer.verdict == Verdict::Refilled => Some(claim),
            _ => None,
        };
        self.check_vote(server, message, outcome);
        let Some(claim) = granted_claim else { return };
        self.check_release_requested(server, message, &claim.owner);

        let released = &mut self.servers[server].released;
        // Lock recovery releases the old owner as aborted. Until the restarted process extends, a late extend of the
        // dead holder refills the key, as after any crash. A late acquire then renews that key as another extend would.
        if matches!(message.what, Operation::Extend(_)) {
            released.retain(|(owner, ended)| *owner != claim.owner || *ended == Ended::Released);
        }
        if released.iter().any(|(owner, _)| *owner == claim.owner) {
            self.fail(&format!("server {server} holds {} again after its release", claim.owner));
        }
    }

    /// Checks that a vote blocks all other owners for a full TTL, and that the node has stored its token.
    fn check_vote(&mut self, server: usize, message: &Message, outcome: &Outcome) {
        let now = self.node_time(server) / 1000;
        let (Operation::Acquire(claim) | Operation::Extend(claim), Outcome::Answer(answer)) = (&message.what, outcome)
        else {
            return;
        };
        if !matches!(answer.verdict, Verdict::Granted | Verdict::Extended | Verdict::Refilled) {
            return;
        }
        let state = &self.servers[server].state;
        let until = now + micros(claim.ttl) / 1000;
        let holds = state.lock.as_ref().is_some_and(|lock| lock.owner == claim.owner && lock.expires == Some(until));
        if !holds || state.state.until != until || state.state.token < answer.token.max(claim.token) {
            let state = format!("{:?} {:?}", state.lock, state.state);
            return self
                .fail(&format!("server {server} answers {:?} to {claim:?} at {now} with {state}", answer.verdict));
        }
        if answer.quarantined {
            return;
        }
        // Assume the fastest permitted node clock.
        let until = self.now + micros(claim.ttl) * 1_000_000 / (1_000_000 + RATE.unsigned_abs());
        let before = self.servers[server].owed.replace((claim.owner.clone(), until));
        if let Some((owner, until)) = before.filter(|(owner, until)| *owner != claim.owner && self.now < *until) {
            let left = until - self.now;
            self.fail(&format!("server {server} gives {} what it owes {owner} for another {left} us", claim.owner));
        }
    }

    /// Checks that a release was requested for any request that takes effect after its attempt has ended.
    fn check_release_requested(&mut self, server: usize, message: &Message, owner: &Owner) {
        let Some(process) = self.candidates[message.from.slot].process.as_ref().filter(|_| self.is_alive(message.from))
        else {
            return;
        };
        let is_live = process.core.live_attempt().is_some() && process.attempt.as_ref() == Some(owner);
        let is_release_requested =
            process.recent_releases.iter().any(|(node, released)| *node == message.node && released == owner);
        if !is_live
            && !is_release_requested
            && process.recovered_owner.as_ref() != Some(owner)
            && !self.candidates[message.from.slot].is_paused
        {
            self.fail(&format!("server {server} is given {owner} after its attempt, and nobody takes it away"));
        }
    }

    /// Checks that a script neither deletes nor prolongs another owner's key.
    pub fn check_others_key(&mut self, server: usize, message: &Message, before: Option<Lock>) {
        let now = self.node_time(server) / 1000;
        let owner = match &message.what {
            Operation::Acquire(claim) | Operation::Extend(claim) => Some(&claim.owner),
            Operation::Release { owner, .. } => Some(owner),
            Operation::Check { .. } | Operation::Observe { .. } | Operation::Survey | Operation::Plain(_) => None,
        };
        let Some(before) = before.filter(|lock| Some(&lock.owner) != owner) else { return };
        let after = self.servers[server].state.lock.as_ref();
        let is_alive = before.expires.is_none_or(|at| now <= at);
        let is_kept = after.is_some_and(|lock| lock.owner == before.owner && lock.expires <= before.expires);
        if is_alive && !is_kept {
            self.fail(&format!("server {server}: {before:?} was made {after:?} by {:?}", message.what));
        }
    }

    /// Records the grant in a delivered reply, for `check_validities`.
    pub fn record_grant(&mut self, message: &Message, outcome: &Outcome) {
        let (Operation::Acquire(claim) | Operation::Extend(claim), Outcome::Answer(answer)) = (&message.what, outcome)
        else {
            return;
        };
        // A node that grants an older request again replies with its larger stored token, so the grant backs that
        // token.
        let token = match answer.verdict {
            Verdict::Granted => answer.token,
            Verdict::Extended | Verdict::Refilled => claim.token,
            _ => return,
        };
        let Some(process) = &mut self.candidates[message.from.slot].process else { return };
        let sent = message.sent;
        if !answer.quarantined && process.links[message.node].awaited().any(|tag| tag.serial == message.tag.serial) {
            let grants = &mut process.grants[message.node];
            while grants.front().is_some_and(|entry| entry.sent + process.ttl < sent) {
                grants.pop_front();
            }
            grants.push_back(Grant { token, sent, run: answer.run });
        }
    }

    /// Checks that the core does not spin, that requests do not pile up, and that a shutdown completes.
    pub fn check_activity_limits(&mut self, slot: usize) {
        let now = self.clock_now(slot);
        let Some(process) = &mut self.candidates[slot].process else { return };

        // The limits apply to windows of one TTL.
        let nodes = process.links.len() as u64;
        let passed = now.since(process.ticks.since);
        if passed >= process.ttl {
            let timers = process.ticks.timers;
            let asks = process.ticks.asks / nodes;
            process.ticks.timers = 0;
            process.ticks.asks = 0;
            process.ticks.since = now;

            // A pause lengthens one window, but adds no activity to it.
            self.note_max("timers in one ttl", timers);
            self.note_max("asks of one node in one ttl", asks);
            if timers > MAX_TIMERS || asks > MAX_REQUESTS {
                self.fail(&format!("candidate {slot}: {timers} timers, {asks} asks of each node in {passed:?}"));
            }
        }

        let ttl = micros(self.profile.longest());
        if self.candidates[slot].stopping_since.is_some_and(|since| self.now > since + 3 * ttl) {
            self.fail(&format!("candidate {slot} was told to stop and does not end"));
        }

        // Each connection has at most one round and one release in flight (rule 16).
        let Some(process) = &self.candidates[slot].process else { return };
        let open = process.links.iter().map(|link| link.awaited().count()).max().unwrap_or_default();
        self.note_max("open asks of one node", open as u64);
        if open > 10 {
            self.fail(&format!("candidate {slot}: {open} open asks of one node"));
        }
    }

    /// Checks that exactly one replica leads once the bound of a quiet period has passed.
    pub fn check_quiet_period(&mut self) {
        let ttl = micros(self.profile.longest());
        let leaders: Vec<(usize, Token)> = (0..self.candidates.len())
            .filter_map(|slot| {
                let now = self.clock_now(slot);
                let belief = self.candidates[slot].published?;
                (now < belief.deadline).then_some((slot, belief.token))
            })
            .collect();
        // While a healthy node is untrusted, a brief silence of one more node can end a leadership.
        if self.has_untrusted_node() {
            return self.schedule(self.now + ttl, Event::Check);
        }
        match leaders.as_slice() {
            [leader] => self.quiet_leader = Some(*leader),
            // The leadership was just ended by a node that kept a larger token from before all clocks were stepped
            // back.
            [] if !self.must_tokens_increase() => return self.schedule(self.now + ttl, Event::Check),
            [] => self.fail("no leader, though a majority has been healthy for long enough"),
            _ => self.fail(&format!("leaders {leaders:?}")),
        }
        self.count("calm periods checked");
        self.schedule(self.now + 2 * ttl, Event::FaultPeriod);
    }

    /// Returns true if a candidate is waiting for a healthy node that lost a key with a long TTL. That wait lasts ten
    /// TTLs at most, and `failure_modes.rs` checks its length. As in `quiet_bound`, the election gets one more TTL.
    fn has_untrusted_node(&self) -> bool {
        let longest = micros(self.profile.longest()) * 12;
        let election = self.profile.longest() + Duration::from_micros(self.max_priority_delay());
        self.quiet_since.is_some_and(|since| self.now < since + self.quiet_bound() + longest)
            && self.candidates.iter().enumerate().any(|(slot, candidate)| {
                let now = self.clock_now(slot);
                let waits = |(node, server): (&NodeView, &usize)| {
                    let until = node.quarantined_until.map(|until| until + election);
                    self.healthy.contains(server) && until.is_some_and(|until| now < until)
                };
                let nodes = candidate.process.as_ref().map(|process| process.core.leadership().nodes);
                nodes.is_some_and(|nodes| nodes.iter().zip(&candidate.list).any(waits))
            })
    }

    /// Checks that the leader of a quiet period still leads, and holds the lock on every healthy node.
    pub fn check_end_of_quiet_period(&mut self) {
        let Some((slot, token)) = self.quiet_leader.take() else { return };
        let is_same = self.candidates[slot].published.is_some_and(|belief| belief.token == token);
        // A node that kept a larger token from before all clocks were stepped back may legitimately end the leadership.
        if !is_same && self.must_tokens_increase() {
            return self.fail(&format!("candidate {slot} lost its leadership {token} while nothing was wrong"));
        }
        for server in if is_same { self.healthy.clone() } else { Vec::new() } {
            if !self.candidates[slot].list.contains(&server) {
                continue;
            }
            let at = self.node_time(server) / 1000;
            let state = &self.servers[server].state;
            let holds = state.owner(at).is_some() && state.owner(at) == state.state.owner.as_ref();
            // A node that kept a larger token from before all clocks were stepped back cannot vote for this leadership.
            let has_vote = self.must_tokens_increase() || state.state.over < token;
            if has_vote && (!holds || state.state.grant != Some(token)) {
                self.fail(&format!(
                    "server {server} does not hold the lock for candidate {slot}, token {token}, but {:?} {:?}",
                    state.lock, state.state
                ));
            }
        }
    }

    fn record_election_time(&mut self) {
        if let Some(since) = self.quiet_since {
            let ttl = micros(self.profile.longest());
            let spent = (self.now - since) * 100 / self.quiet_bound().max(1);
            self.note_max("time to a leader in a calm, % of the bound", spent);
            self.note_max("time to a leader in a calm, % of ttl", (self.now - since) * 100 / ttl);
        }
    }
}
