//! The standby's steps: check the lock, then start an attempt or sleep until the lock can be free (rules 17 and 20).

use std::num::NonZeroU64;
use std::time::Duration;

use super::Core;
use super::jitter::Jitter;
use super::phase::{LockCheck, MIN_SLEEP, Phase, RoundTimer};
use super::priority_delay::PriorityDelay;
use super::state::NO_ATTEMPT;
use crate::event::Event;
use crate::leadership::{Holder, Vote};
use crate::moment::Moment;
use crate::name::Owner;
use crate::node_tracker::{KeyFault, NodeTracker};
use crate::reply::{Answer, NodeIndex, Operation, Outcome, Reply, Verdict};
use crate::tally::{Ballot, Contender, Tally};

/// The number of lock checks per survey. This follows a growing fleet at negligible cost.
const SURVEY_EVERY: u64 = 10;
/// The index of an early lock check that also sends a survey, so that replicas which start together have counted each
/// other before their first leader can crash.
const EARLY_SURVEY: u64 = 1;

/// The kind of round after which a standby sleeps.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum EndedRound {
    LockCheck,
    LostAttempt,
}

impl Core {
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

    /// Asks all nodes for the state of the lock, which takes no votes from a candidate (rule 7).
    pub(super) fn start_check(&mut self, now: Moment) {
        let round = self.next_round();
        self.standby.woken = false;

        let quarantine = self.timing().quarantine();
        let nodes = self.nodes.len();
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

    /// Counts a node's reply, and decides the lock check if that is possible now.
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
        // An untrusted node regains its vote at a known time, like a node in quarantine (rule 9).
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
        let Some(left) = answer.left else {
            self.report_key_fault(reply.node, KeyFault::NoExpiry(owner));
            return Ballot::Unknown;
        };

        self.nodes[reply.node].reported_fault = None;
        Ballot::Held { owner, token: answer.owner_token, until: reply.received + left }
    }

    /// Starts an attempt as soon as a quorum could vote, or sleeps once the round is over (rule 17).
    pub(super) fn decide_check(&mut self, now: Moment) {
        if self.recover_dead_holder(now) {
            return;
        }

        let Phase::Checking(check) = &self.phase else { return };
        let is_free = check.tally.free() >= self.config.quorum;

        // A free lock starts the app grace and the priority delay, which may both postpone the attempt.
        if is_free {
            self.eligibility.app.note_free(now);

            let timing = self.config.timing();
            // On a Lease, a replica with a higher priority may estimate any number of standbys.
            let standbys = if self.is_on_lease() { u64::MAX } else { self.lock.standbys };
            let step = || {
                let crowd = Jitter::crowd_spread(standbys, timing);
                PriorityDelay::step(crowd, check.timer.median().unwrap_or_default(), timing)
            };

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
        // The replies may be older than an announced release, so the check is repeated. Waiting for a silent node
        // first could outlast a reservation for this replica (rule 19).
        let is_outdated = self.standby.woken && check.tally.answered() >= self.config.quorum;
        if is_free || is_over || is_outdated {
            self.standby.has_decided |= check.tally.voting() >= self.config.quorum;
            let tally = check.tally.clone();
            self.sleep(now, &tally, EndedRound::LockCheck);
        }
    }

    /// Schedules the next lock check after a round: when the lock can be free, or after a back-off (rule 20).
    pub(super) fn sleep(&mut self, now: Moment, tally: &Tally, round: EndedRound) {
        let holder = tally.holder().map(|(Contender { owner, token, .. }, until)| Holder { owner, token, until });
        let is_held = holder.is_some();
        let is_free = tally.free() >= self.config.quorum;

        if let Some(holder) = holder {
            self.end_app_cooldown(now, &holder.owner);
            self.eligibility.app.note_taken();
            self.eligibility.priority_delay.note_taken();
            self.note_holder(now, Some(holder));
        } else if is_free || self.is_foreign_key_lost(tally) {
            self.note_holder(now, None);
        }

        let mut check_at = self.plan_next_check(now, tally, round, is_held);
        if self.standby.woken {
            // A release was announced during the round, so the tally may be out of date.
            self.standby.woken = false;
            check_at = now + self.delay_after_release(now);
        }
        if is_free && !self.eligibility.may_campaign(now) {
            check_at = check_at.max(self.next_check_while_ineligible(now));
        }

        // A lost attempt has just sent its own release, and only one may be in flight (rule 16).
        if round == EndedRound::LockCheck {
            self.repeat_release(now, tally);
        }
        self.survey_if_due();

        for (node, tracker) in self.nodes.iter_mut().enumerate() {
            tracker.vote = tally.ballot(node).vote();
        }
        self.phase = Phase::Waiting { check_at };
    }

    /// Returns true if the known holder is another program, and a quorum no longer shows its key. Such a key can be due
    /// to last for hours, and must not be reported as the holder for that long.
    fn is_foreign_key_lost(&self, tally: &Tally) -> bool {
        let is_foreign = self.lock.holder.as_ref().is_some_and(|holder| holder.owner.identity().is_none());
        is_foreign && tally.free() + tally.quarantined() >= self.config.quorum
    }

    /// Returns the time of the next lock check that follows from a round's ballots, and updates the back-off.
    fn plan_next_check(&mut self, now: Moment, tally: &Tally, round: EndedRound, is_held: bool) -> Moment {
        let routine_at = now + self.sequences.jitter.between(self.timing().check_interval());
        let free_at = tally.free_at(now);

        // The keys of a split vote are about to be released, so their expiry does not show when the lock is free.
        let is_settled = is_held || (round == EndedRound::LockCheck && !tally.is_contested());

        if is_settled && let Some(free_at) = free_at {
            self.standby.undecided = 0;

            // Other standbys compute the same expiry, so add jitter. The end of this replica's own cooldown needs none.
            let soon = free_at.max(now + MIN_SLEEP) + self.crowd_jitter();
            return routine_at.min(soon.max(self.eligibility.ineligible_until()));
        }

        let mut check_at = routine_at.min(now + self.back_off());
        if round == EndedRound::LostAttempt {
            self.standby.back_off_until = check_at;
        } else if let Some(free_at) = free_at {
            // A lock check may have met a key in its last millisecond, which is not a split vote. Check again when the
            // key expires.
            check_at = check_at.min(free_at.max(now + MIN_SLEEP) + self.crowd_jitter());
        }

        check_at
    }

    /// Returns the time from which this replica may campaign for a free lock, or that of the next routine check if the
    /// former is later or unknown.
    fn next_check_while_ineligible(&self, now: Moment) -> Moment {
        let eligibility = &self.eligibility;
        let routine_at = now + self.timing().mean_check_interval();
        if eligibility.draining || eligibility.work.is_some() {
            return routine_at;
        }

        let Some(may_lead_at) = eligibility.app.may_lead_at(now) else { return routine_at };
        let delay_ends_at = eligibility.priority_delay.ends_at().unwrap_or_default();
        let eligible_at = may_lead_at.max(eligibility.ineligible_until()).max(delay_ends_at);
        eligible_at.min(routine_at)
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

    /// Records the lock's holder and its last sign of leadership, and reports a change of owner.
    pub(super) fn note_holder(&mut self, now: Moment, holder: Option<Holder>) {
        // A reserved lock has no holder.
        let holder = holder.filter(|holder| !holder.owner.is_reservation());

        if let Some(holder) = &holder
            && self.shows_leadership(now, holder)
        {
            // A lock check can come seconds after the extend that it reveals. Another program's TTL is unknown.
            let extended_at = if holder.token.is_some() { holder.until - self.timing().ttl() } else { holder.until };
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

        // The surveys rotate through the nodes that have not failed.
        let up: Vec<NodeIndex> = (0..self.nodes.len()).filter(|node| self.nodes[*node].failed.is_none()).collect();
        let pick = usize::try_from(check / SURVEY_EVERY + check % SURVEY_EVERY).unwrap_or(0);
        if let Some(node) = up.get(pick % up.len().max(1)) {
            let round = self.next_round();
            self.ask(*node, NO_ATTEMPT, round, Operation::Survey);
        }
    }
}
