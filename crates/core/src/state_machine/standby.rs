//! The standby's steps: check the lock, then start an attempt or sleep until the lock can be free (rules 17 and 20).

use std::num::NonZeroU64;
use std::ops::RangeInclusive;
use std::time::Duration;

use super::Core;
use super::jitter::Jitter;
use super::phase::{LockCheck, MIN_SLEEP, Phase, RoundTimer};
use super::priority_delay::PriorityDelay;
use super::state::NO_ATTEMPT;
use crate::event::Event;
use crate::leadership::{Holder, Vote};
use crate::moment::Moment;
use crate::mutant::{Bug, has};
use crate::name::Owner;
use crate::node_tracker::{KeyFault, NodeTracker};
use crate::reply::{Answer, NodeIndex, Operation, Outcome, Reply, Verdict};
use crate::tally::{Ballot, Tally};

/// The number of lock checks per survey. This follows a growing fleet at negligible cost.
const SURVEY_EVERY: u64 = 10;
/// The index of an early lock check that also sends a survey, so that replicas which start together have counted each
/// other before their first leader can crash.
const EARLY_SURVEY: u64 = 1;

/// The numbers of standbys that acquire a released lock without checking it first. Of two, one always gets a majority
/// of the nodes; more would split the vote.
const FEW_STANDBYS: RangeInclusive<u64> = 1..=2;

impl Core {
    /// Returns true if a release notification may start an attempt without another lock check (rule 17).
    pub(super) fn may_skip_check(&self, now: Moment) -> bool {
        FEW_STANDBYS.contains(&self.lock.standbys)
            && self.could_quorum_vote()
            && self.eligibility.may_campaign(now)
            && self.sequences.nonce.is_some()
    }

    /// Returns true if a quorum of nodes could vote in the last round, and has not failed since.
    pub(super) fn could_quorum_vote(&self) -> bool {
        let could_vote =
            |node: &&NodeTracker| node.failed.is_none() && matches!(node.vote, Vote::Held | Vote::Granted | Vote::Free);
        self.nodes.iter().filter(could_vote).count() >= self.config.quorum
    }

    /// Moves a sleeping standby's next lock check forward to now, or to the end of its cooldown.
    pub(super) fn check_soon(&mut self, now: Moment) {
        if let Phase::Waiting { check_at } = &mut self.phase {
            *check_at = (*check_at).min(now.max(self.eligibility.ineligible_until()));
        }
    }

    pub(super) fn start_check(&mut self, now: Moment) {
        let round = self.next_round();
        self.standby.woken = false;
        let nodes = self.nodes.len();
        let mut quarantine = self.timing().quarantine();
        if has(Bug::LongTtlForAll) {
            quarantine = quarantine.max(self.lock.reported_quarantine);
        }
        if has(Bug::QuorumOfReachable) {
            self.config.quorum = self.reachable() / 2 + 1;
        }
        if has(Bug::DoubleQuarantine) {
            quarantine *= 2;
        }
        for node in 0..nodes {
            self.nodes[node].pending_check = NonZeroU64::new(round);
            self.ask(node, NO_ATTEMPT, round, Operation::Check { quarantine });
        }
        self.phase = Phase::Checking(LockCheck {
            round,
            timer: RoundTimer::new(now, self.config.quorum),
            tally: Tally::new(nodes, self.config.quorum),
        });
    }

    pub(super) fn handle_check(&mut self, now: Moment, reply: &Reply) {
        let ballot = match &reply.outcome {
            Outcome::Answer(answer) => self.read_check(reply, answer),
            Outcome::Released { .. }
            | Outcome::Survey { .. }
            | Outcome::Plain { .. }
            | Outcome::Unsent
            | Outcome::Failed(_) => Ballot::Unknown,
        };
        if let Phase::Checking(check) = &mut self.phase {
            check.timer.note(reply);
            check.tally.cast(reply.node, ballot);
            self.decide_check(now);
        }
    }

    /// Converts the answer to a lock check into the vote that an attempt could expect.
    fn read_check(&mut self, reply: &Reply, answer: &Answer) -> Ballot {
        let no_vote = match self.nodes[reply.node].untrusted_until(self.timing().quarantine()) {
            Some(until) if until > reply.received => Ballot::Quarantined { until },
            _ => Ballot::Void,
        };
        if self.cross_node_error(reply.node).is_some() {
            return no_vote;
        }
        self.note_holders_ttl(answer.ttl);
        let is_ours = |owner: &Owner| {
            self.recovery.recovered_owner() == Some(owner) || owner.is_reserved_for(&self.config.identity)
        };
        let is_reserved = answer.owner.as_ref().is_some_and(is_ours);
        match answer.verdict {
            // The lock is reserved for this replica, so it counts as free.
            Verdict::Seen if is_reserved && !answer.quarantined && self.counts(reply, answer) => {
                self.eligibility.priority_delay.end_for_reservation(reply.received);
                Ballot::Free(answer.run)
            }
            Verdict::Free if answer.quarantined => {
                Ballot::Quarantined { until: reply.received + answer.left.unwrap_or_default() }
            }
            Verdict::Free if self.counts(reply, answer) => {
                self.nodes[reply.node].reported_fault = None;
                Ballot::Free(answer.run)
            }
            Verdict::Free => no_vote,
            Verdict::Seen | Verdict::Held => self.read_holder(reply, answer),
            Verdict::Granted
            | Verdict::Quarantined
            | Verdict::Outdated
            | Verdict::Extended
            | Verdict::Refilled
            | Verdict::LostOver
            | Verdict::LostOwner
            | Verdict::Newer => Ballot::Void,
        }
    }

    /// Converts another owner's key into a ballot. A key without an expiry is not a vote (rule 3).
    pub(super) fn read_holder(&mut self, reply: &Reply, answer: &Answer) -> Ballot {
        let Some(owner) = answer.owner.clone() else { return Ballot::Void };
        match answer.left {
            Some(left) => {
                self.nodes[reply.node].reported_fault = None;
                Ballot::Held { owner, token: answer.owner_token, until: reply.received + left }
            }
            None => {
                self.nodes[reply.node].no_expiry = true;
                self.report_key_fault(reply.node, KeyFault::NoExpiry(owner));
                Ballot::Unknown
            }
        }
    }

    /// Starts an attempt as soon as a quorum could vote, or sleeps once the round is over (rule 17).
    pub(super) fn decide_check(&mut self, now: Moment) {
        if self.recover_dead_holder(now) {
            return;
        }
        let Phase::Checking(check) = &self.phase else { return };
        let is_free = check.tally.free() >= self.config.quorum;
        if is_free {
            let timing = self.config.timing();
            // On a Lease, a replica with a higher priority may estimate any number of standbys.
            let standbys = if self.is_on_lease() { u64::MAX } else { self.lock.standbys };
            let step = || {
                let crowd = Jitter::crowd_spread(standbys, timing);
                PriorityDelay::step(crowd, check.timer.median().unwrap_or_default(), timing)
            };
            self.eligibility.app.note_free(now);
            // Subscribed standbys were notified. Without any, the others find the lock at their next routine check.
            let next_check = if self.lock.standbys > 0 { Duration::ZERO } else { *timing.check_interval().end() };
            self.eligibility.priority_delay.note_free(now, next_check, step);
        }
        if is_free && self.eligibility.may_campaign(now) && self.sequences.nonce.is_some() {
            self.standby.has_decided = true;
            self.note_holder(now, None);
            return self.start_attempt(now);
        }
        let is_over = check.tally.pending() == 0 || check.settles_at(self.config.quorum, self.timing()) <= now;
        if is_free || is_over {
            self.standby.has_decided |= check.tally.voting() >= self.config.quorum;
            let tally = check.tally.clone();
            self.sleep(now, &tally, false);
        }
    }

    /// Schedules the next lock check after a round: when the lock can be free, or after a back-off (rule 20). `lost` is
    /// true if the round was part of an attempt.
    pub(super) fn sleep(&mut self, now: Moment, tally: &Tally, lost: bool) {
        let holder = tally.holder();
        let is_free = tally.free() >= self.config.quorum;
        if let Some((holder, _)) = &holder {
            self.end_app_cooldown(now, &holder.owner);
            self.eligibility.app.note_taken();
            self.eligibility.priority_delay.note_taken();
        }
        // Another program's key can be due to last for hours, so do not report it as the holder after it was lost.
        let is_foreign = self.lock.holder.as_ref().is_some_and(|holder| holder.owner.identity().is_none());
        let is_key_lost = is_foreign && tally.free() + tally.quarantined() >= self.config.quorum;
        if holder.is_some() || is_free || is_key_lost {
            self.note_holder(
                now,
                holder.clone().map(|(contender, until)| Holder {
                    owner: contender.owner,
                    token: contender.token,
                    until,
                }),
            );
        }
        let mut check_at = now + self.sequences.jitter.between(self.timing().check_interval());
        let mut is_settled = holder.is_some() || !(lost || tally.is_contested());
        if has(Bug::SplitSleeps) {
            is_settled = true;
        }
        match tally.free_at(now) {
            Some(free_at) if is_settled => {
                self.standby.undecided = 0;
                // Other standbys compute the same expiry, so add jitter. The end of this replica's own cooldown needs
                // none.
                let mut soon = free_at.max(now + MIN_SLEEP) + self.crowd_jitter();
                if has(Bug::DoubleExpiryWait) && holder.is_some() {
                    soon = soon + free_at.since(now);
                }
                check_at = check_at.min(soon.max(self.eligibility.ineligible_until()));
            }
            free_at => {
                check_at = check_at.min(now + self.back_off());
                if lost {
                    self.standby.back_off_until = check_at;
                } else if let Some(free_at) = free_at {
                    // A lock check may have met a key in its last millisecond, which is not a split vote. Check again
                    // when the key expires.
                    check_at = check_at.min(free_at.max(now + MIN_SLEEP) + self.crowd_jitter());
                }
            }
        }
        if self.standby.woken {
            self.standby.woken = false;
            check_at = now + self.delay_after_release(now);
        }
        if is_free && !self.eligibility.may_campaign(now) {
            // The lock is free, but this replica may not campaign. Sleep until it may, and at most until the next
            // routine check.
            let may_lead_at = self
                .eligibility
                .app
                .may_lead_at(now)
                .filter(|_| !self.eligibility.draining && self.eligibility.work.is_none());
            let routine_at = now + self.timing().mean_check_interval();
            let eligible_at = may_lead_at.map_or(routine_at, |may_lead_at| {
                may_lead_at
                    .max(self.eligibility.ineligible_until())
                    .max(self.eligibility.priority_delay.ends_at().unwrap_or_default())
            });
            check_at = check_at.max(eligible_at.min(routine_at));
        }
        // A lost attempt has just sent its own release, and only one may be in flight (rule 16).
        if !lost {
            self.repeat_release(now, tally);
        }
        self.survey_if_due();
        for (at, node) in self.nodes.iter_mut().enumerate() {
            node.vote = tally.ballot(at).vote();
        }
        self.phase = Phase::Waiting { check_at };
    }

    /// Returns a random back-off, which doubles with every consecutive undecided round.
    fn back_off(&mut self) -> Duration {
        let range = self.timing().back_off(self.standby.undecided);
        self.standby.undecided = self.standby.undecided.saturating_add(1);
        self.sequences.jitter.between(range)
    }

    /// Returns true if a key proves that its owner is leading: the key is new, or it was extended since the last check.
    /// Its mere presence proves nothing, because a key outlives a crash, and a node that hung can rewrite it for an
    /// extend that is minutes old.
    fn shows_leadership(&self, now: Moment, seen: &Holder) -> bool {
        let slack = self.timing().expiry_tolerance();
        match &self.lock.holder {
            Some(known) if known.owner == seen.owner && seen.token.is_some() => {
                now < known.until + slack && seen.until > known.until + slack
            }
            Some(_) | None => seen.owner.identity() != Some(self.config.identity.as_str()),
        }
    }

    pub(super) fn note_holder(&mut self, now: Moment, holder: Option<Holder>) {
        // A reserved lock has no holder.
        let holder = holder.filter(|holder| !holder.owner.is_reservation());
        if let Some(holder) = holder.as_ref().filter(|holder| self.shows_leadership(now, holder)) {
            // A lock check can come seconds after the extend that it reveals. Another program's TTL is unknown.
            let extended_at = holder.token.map_or(holder.until, |_| holder.until - self.timing().ttl());
            self.lock.last_led = self.lock.last_led.max(Some(now.min(extended_at)));
        }
        let owner = |holder: &Option<Holder>| holder.as_ref().map(|holder| holder.owner.clone());
        if owner(&holder) != owner(&self.lock.holder) {
            let token = holder.as_ref().and_then(|holder| holder.token);
            self.report(Event::HolderChanged { owner: owner(&holder), token });
        }
        self.lock.holder = holder;
    }

    /// Asks one node for the number of standbys and the holder's node list. Does so after the first two rounds, and
    /// then after every tenth.
    fn survey_if_due(&mut self) {
        let check = self.standby.checks;
        self.standby.checks += 1;
        if !check.is_multiple_of(SURVEY_EVERY) && check != EARLY_SURVEY {
            return;
        }
        let up: Vec<NodeIndex> = (0..self.nodes.len()).filter(|node| self.nodes[*node].failed.is_none()).collect();
        let pick = usize::try_from(check / SURVEY_EVERY + check % SURVEY_EVERY).unwrap_or(0);
        if let Some(node) = up.get(pick % up.len().max(1)) {
            let round = self.next_round();
            self.ask(*node, NO_ATTEMPT, round, Operation::Survey);
        }
    }
}
