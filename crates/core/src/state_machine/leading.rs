//! The leader's steps: extend the lock on all nodes, step down, end the leadership exactly once, and release (rules 10,
//! 12, 13 and 27).

use std::time::Duration;

use super::phase::{Extending, Leading, Phase, Releasing, Stopping};
use super::replies::is_damaged;
use super::state::NO_ATTEMPT;
use super::{Core, release_of};
use crate::event::{Event, ExtendOutcome, ReleaseOutcome, StepDown};
use crate::moment::Moment;
use crate::mutant::{Bug, has};
use crate::name::{Identity, Owner};
use crate::node_tracker::KeyFault;
use crate::reply::{
    Answer, AttemptId, Claim, Ended, NodeIndex, Operation, Outcome, Reply, RunId, Successor, Token, Verdict,
};
use crate::request::LOWEST_PRIORITY_FOR;
use crate::tally::{Ballot, Tally};
use crate::validity::Validities;

/// The first cooldown of a replica that resigns repeatedly. It doubles up to [`LOWEST_PRIORITY_FOR`].
const MIN_RESIGN_BACKOFF: Duration = Duration::from_secs(1);
/// The back-off resets if the replica does not resign for this long after a cooldown.
const RESIGN_BACKOFF_RESET: Duration = Duration::from_secs(10);

impl Core {
    pub(super) fn start_leading(
        &mut self,
        now: Moment,
        attempt: AttemptId,
        claim: Claim,
        validities: Validities,
        deadline: Moment,
    ) {
        let sent = deadline - self.timing().validity();
        let token = claim.token;
        assert!(deadline > now && deadline <= now + self.timing().ttl(), "a win's deadline lies within one TTL");
        self.eligibility.work = self.config.guarded.then_some(token);
        self.eligibility.priority_delay.note_won();
        // The dead process may have promised a validity to its app. That promise ends before this first deadline.
        let is_recovered = self.recovery.recovered_owner.take().is_some();
        let mut promised_until = if is_recovered { deadline } else { now };
        if has(Bug::RecoveryForgetsPromise) {
            promised_until = now;
        }
        self.lock.largest_token = self.lock.largest_token.max(token);
        self.standby.undecided = 0;
        self.lock.holder = None;
        // The holder's node list is now this replica's own. A leader sends no surveys, so clear the mismatch here.
        if std::mem::take(&mut self.lock.list_mismatch) {
            self.report(Event::ListMismatch { differs: false, by: 0 });
        }
        let gap = self.lock.last_led.map(|last| now.since(last));
        self.phase = Phase::Leading(Leading {
            attempt,
            claim,
            since: now,
            validities,
            deadline,
            extended_at: sent,
            asked_at: sent,
            stopping: None,
            promised_until,
            yields_at: None,
            next_extend: sent + self.first_extend(),
            round: None,
            failed_rounds: 0,
        });
        self.schedule_yield(now);
        self.report(Event::Elected { token, at: now, deadline, gap });
    }

    /// Records that an app was promised leadership until `until`. The lock is not released before then, or before the
    /// current deadline if that is earlier (rule 27).
    pub fn promise(&mut self, until: Moment) {
        if has(Bug::ReleaseBreaksPromise) {
            return;
        }
        if let Phase::Leading(leading) = &mut self.phase {
            leading.promised_until = leading.promised_until.max(until.min(leading.deadline));
        }
    }

    /// Returns the delay of the first extend. It depends on the seed, so that leaderships which begin together are
    /// extended at different times.
    fn first_extend(&self) -> Duration {
        let every = u64::try_from(self.timing().extend_every().as_micros()).unwrap_or(u64::MAX).max(1);
        Duration::from_micros(every - self.config.seed % every)
    }

    /// Applies what readers have already concluded from the clock: a leadership whose deadline has passed is over, and
    /// one whose work had to stop is stepping down. Every input handler calls this first, so that no reply can take
    /// either back (rule 12).
    pub(super) fn expire(&mut self, now: Moment) {
        if has(Bug::DeadlineComesBack) {
            return;
        }
        let Phase::Leading(leading) = &self.phase else { return };
        if leading.deadline <= now {
            let reason = leading.stopping.as_ref().map_or(StepDown::Expired, |stopping| stopping.reason);
            return self.end_leadership(now, reason);
        }
        if has(Bug::StepDownComesBack) {
            return;
        }
        if leading.work_until(self.timing()) <= now {
            self.step_down(now, StepDown::RenewTimeout);
        }
    }

    pub(super) fn handle_extend(&mut self, now: Moment, reply: &Reply) {
        let Outcome::Answer(answer) = &reply.outcome else { return };
        let counts = self.counts(reply, answer);
        let (node, validity) = (reply.node, self.timing().validity());
        let Phase::Leading(leading) = &mut self.phase else { return };
        if !leading.is_extending() {
            return;
        }
        match answer.verdict {
            Verdict::Granted | Verdict::Extended | Verdict::Refilled => {
                let is_refill = answer.verdict == Verdict::Refilled
                    && leading.validities.run(node) == Some(answer.run)
                    && leading.validities.until(node).is_some_and(|until| now < until);
                let is_ours = answer.verdict != Verdict::Granted || answer.token == leading.claim.token;
                if counts && is_ours {
                    self.nodes[node].reported_fault = None;
                    leading.validities.count(node, answer.run, reply.counts_from() + validity);
                    self.confirm(now, reply, answer.run);
                }
                if is_refill {
                    self.report(Event::NodeRefilled { node });
                }
            }
            Verdict::LostOver | Verdict::LostOwner => self.handle_lost(now, reply, answer),
            Verdict::Held
            | Verdict::Quarantined
            | Verdict::Outdated
            | Verdict::Seen
            | Verdict::Free
            | Verdict::Newer => {}
        }
        self.move_deadline(now);
    }

    /// Recomputes the deadline from the validities, which can move it in either direction. Ends the leadership if the
    /// deadline has passed.
    fn move_deadline(&mut self, now: Moment) {
        let timing = self.config.timing();
        let quorum = self.config.quorum;
        let Phase::Leading(leading) = &mut self.phase else { return };
        match leading.validities.deadline(quorum).filter(|deadline| *deadline > now) {
            Some(deadline) => {
                assert!(deadline <= now + timing.ttl(), "a deadline lies within one TTL");
                leading.deadline = deadline;
            }
            None => {
                let reason = leading.stopping.as_ref().map_or(StepDown::Lost, |stopping| stopping.reason);
                self.end_leadership(now, reason);
            }
        }
    }

    fn confirm(&mut self, now: Moment, reply: &Reply, run: RunId) {
        let timing = self.config.timing();
        let (quorum, validity) = (self.config.quorum, timing.validity());
        let Phase::Leading(leading) = &mut self.phase else { return };
        let Some(round) = leading.round.as_mut().filter(|round| round.round == reply.round) else { return };
        if !round.confirmed.contains(&run) {
            round.confirmed.push(run);
        }
        if round.confirmed.len() < quorum || round.is_reported {
            return;
        }
        round.is_reported = true;
        let took = now.since(round.started);
        // A quorum completes the round. Later replies still extend their nodes' validities.
        leading.next_extend = round.started + timing.extend_every();
        leading.round = None;
        leading.failed_rounds = 0;
        leading.extended_at = now;
        let left = leading.deadline.since(now).as_micros() * 1000 / validity.as_micros().max(1);
        let margin_left = Some(u16::try_from(left.min(1000)).unwrap_or(1000));
        self.report(Event::Extend { outcome: ExtendOutcome::Ok, took, margin_left });
    }

    fn handle_lost(&mut self, now: Moment, reply: &Reply, answer: &Answer) {
        let (nodes, quorum) = (self.nodes.len(), self.config.quorum);
        self.nodes[reply.node].note_lost(reply.received);
        let Phase::Leading(leading) = &mut self.phase else { return };
        leading.validities.clear(reply.node);
        let mut lost_round = None;
        if let Some(round) = leading.round.as_mut().filter(|round| round.round == reply.round) {
            round.lost += 1;
            if nodes - round.lost < quorum && !round.is_reported {
                round.is_reported = true;
                lost_round = Some(now.since(round.started));
            }
        }
        self.report_key_fault(reply.node, KeyFault::Lost(answer.owner.clone()));
        if let Some(took) = lost_round {
            self.report(Event::Extend { outcome: ExtendOutcome::Lost, took, margin_left: None });
        }
    }

    /// Drops the vote of a node that reports a later leadership (rule 12). A single node can be wrong, so the
    /// leadership ends only when no quorum is left.
    pub(super) fn check_superseded(&mut self, now: Moment, reply: &Reply, answer: &Answer) {
        let Phase::Leading(leading) = &mut self.phase else { return };
        if answer.over < leading.claim.token {
            return;
        }
        if has(Bug::OneNodeEnds) {
            return self.end_leadership(now, StepDown::Superseded);
        }
        if is_damaged(answer) {
            return;
        }
        leading.validities.clear(reply.node);
        self.nodes[reply.node].note_lost(reply.received);
        if leading.validities.deadline(self.config.quorum).is_none_or(|deadline| deadline <= now) {
            return self.end_leadership(now, StepDown::Superseded);
        }
        if !matches!(answer.verdict, Verdict::LostOver | Verdict::LostOwner) {
            self.report_key_fault(reply.node, KeyFault::Lost(None));
        }
    }

    pub(super) fn advance_leading(&mut self, now: Moment) {
        let Phase::Leading(leading) = &mut self.phase else { return };
        let work_until = leading.work_until(self.config.timing());
        if let Some(stopping) = &mut leading.stopping {
            if self.eligibility.work_survives && stopping.reason.is_voluntary() {
                stopping.extends_until = Some(leading.deadline);
            }
            if stopping.extends_until.is_some_and(|until| until <= now || work_until <= now) {
                // The work has run out of time to stop. Stop extending, and let the deadline end the leadership.
                stopping.extends_until = None;
            }
            stopping.release_not_before = stopping.release_not_before.filter(|until| now < *until);
            let (reason, may_release) = (stopping.reason, stopping.release_not_before.is_none());
            if reason.is_voluntary() && self.eligibility.work.is_none() && may_release {
                return self.end_leadership(now, reason);
            }
        } else if work_until <= now {
            // This input has moved the deadline back.
            return self.step_down(now, StepDown::RenewTimeout);
        } else if leading.yields_at.is_some_and(|at| at <= now) {
            self.step_down(now, StepDown::AppUnhealthy);
            return self.advance_leading(now);
        }
        self.advance_extend(now);
    }

    fn advance_extend(&mut self, now: Moment) {
        let timing = self.config.timing();
        let Phase::Leading(leading) = &mut self.phase else { return };
        if !leading.is_extending() {
            return;
        }
        if let Some(round) = &leading.round {
            if now < round.started + timing.round_timeout() {
                return;
            }
            let (is_reported, took) = (round.is_reported, now.since(round.started));
            leading.round = None;
            leading.next_extend = now;
            leading.failed_rounds += 1;
            let (failed, max_failed) = (leading.failed_rounds, timing.max_failed_extends());
            if !is_reported {
                self.report(Event::Extend { outcome: ExtendOutcome::NoQuorum, took, margin_left: None });
            }
            if max_failed > 0 && failed >= max_failed {
                return self.step_down(now, StepDown::MaxFailedExtends);
            }
        }
        self.start_extend(now);
    }

    fn start_extend(&mut self, now: Moment) {
        let round = self.sequences.rounds + 1;
        let Phase::Leading(leading) = &mut self.phase else { return };
        if now < leading.next_extend {
            return;
        }
        leading.asked_at = now;
        let confirmed = Vec::new();
        leading.round = Some(Box::new(Extending { round, started: now, confirmed, lost: 0, is_reported: false }));
        let (attempt, claim) = (leading.attempt, leading.claim.clone());
        self.sequences.rounds = round;
        for node in 0..self.nodes.len() {
            self.ask(node, attempt, round, Operation::Extend(claim.clone()));
        }
    }

    /// Starts a step-down and reports that the work must stop. If the reason is voluntary, extends continue while the
    /// work stops.
    pub(super) fn step_down(&mut self, now: Moment, reason: StepDown) {
        let timing = self.config.timing();
        let is_voluntary = reason.is_voluntary();
        let handover = matches!(reason, StepDown::Resign | StepDown::AppUnhealthy);
        let Phase::Leading(leading) = &mut self.phase else { return };
        let handover_delay = if handover { timing.handover_delay() } else { Duration::ZERO };
        let release_not_before = Some(leading.promised_until.max(now + handover_delay)).filter(|until| now < *until);
        if let Some(stopping) = &mut leading.stopping {
            if reason == StepDown::Shutdown {
                // A terminating pod leaves its Service anyway, so the handover delay no longer applies.
                stopping.release_not_before = release_not_before;
            }
            return;
        }
        leading.stopping = Some(Box::new(Stopping {
            reason,
            extends_until: is_voluntary.then(|| now + timing.stop_timeout().max(timing.handover_delay())),
            release_not_before,
            successor: None,
        }));
        let (token, deadline) = (leading.claim.token, leading.deadline);
        self.report(Event::SteppingDown { token, reason, deadline });
    }

    /// Ends the extends of a voluntary step-down, whose work nobody supervises any more.
    pub(super) fn stop_extending(&mut self) {
        if let Phase::Leading(Leading { stopping: Some(stopping), .. }) = &mut self.phase {
            stopping.extends_until = None;
        }
    }

    /// Steps down on request, and does not campaign during the cooldown.
    pub(super) fn resign(&mut self, now: Moment, cooldown: Duration) {
        self.eligibility.resigned_until = self.cooldown(now, cooldown).max(self.eligibility.resigned_until);
        self.step_down(now, StepDown::Resign);
    }

    /// Sets the successor of a leader that is stepping down.
    pub(super) fn hand_over(&mut self, to: &Identity) {
        let within = self.timing().handover_reservation();
        if let Phase::Leading(Leading { stopping: Some(stopping), .. }) = &mut self.phase {
            stopping.successor = Some(Successor { owner: Owner::reserved_for(to), within });
        }
    }

    pub(super) fn yield_priority(&mut self, now: Moment, to: Option<&Identity>) {
        let Phase::Leading(leading) = &self.phase else { return };
        if leading.stopping.is_none() {
            // Without a back-off, work that resigns at its start would restart in a tight loop.
            let is_repeated = now < self.eligibility.resigned_until + RESIGN_BACKOFF_RESET;
            let cooldown = if is_repeated { self.eligibility.resign_backoff } else { Duration::ZERO };
            self.eligibility.resign_backoff = (cooldown * 2).clamp(MIN_RESIGN_BACKOFF, LOWEST_PRIORITY_FOR);
            self.resign(now, cooldown);
        }
        self.eligibility.priority_delay.yield_priority(self.eligibility.resigned_until.max(now) + LOWEST_PRIORITY_FOR);
        if let Some(to) = to {
            self.hand_over(to);
        }
    }

    pub(super) fn handle_work_stopped(&mut self, now: Moment, token: Token) {
        if self.eligibility.work != Some(token) {
            return;
        }
        self.eligibility.work = None;
        self.eligibility.work_survives = false;
        // Work never starts twice in one leadership. If it has stopped unasked, on the time of an outdated deadline,
        // the leader would otherwise keep the lock without doing anything.
        self.step_down(now, StepDown::RenewTimeout);
        match &self.phase {
            Phase::Leading(Leading { stopping: Some(stopping), .. }) if !stopping.reason.is_voluntary() => {
                let reason = stopping.reason;
                self.end_leadership(now, reason);
            }
            Phase::Waiting { .. } => self.check_soon(now),
            Phase::Leading(_) | Phase::Checking(_) | Phase::Acquiring(_) | Phase::Stopping => {}
        }
    }

    /// Ends the leadership, and only then starts the release (rule 13). No other function ends a leadership.
    fn end_leadership(&mut self, now: Moment, reason: StepDown) {
        let Phase::Leading(leading) = &self.phase else { return };
        let (attempt, claim, at) = (leading.attempt, leading.claim.clone(), now.min(leading.deadline));
        let is_held = |node: &NodeIndex| leading.validities.until(*node).is_some_and(|until| now < until);
        let held: Vec<NodeIndex> = (0..self.nodes.len()).filter(is_held).collect();
        // An unanswered extend may still have reached the node.
        let held_until = leading.asked_at + self.timing().ttl();
        let (since, has_yielded) = (leading.since, leading.yields_at.is_some_and(|at| at <= now));
        let is_promised = now < leading.promised_until;
        let successor = leading.stopping.as_ref().and_then(|stopping| stopping.successor.clone());
        let is_shutdown = self.eligibility.shutdown;
        if !reason.is_voluntary() {
            let cooldown = self.sequences.jitter.between(self.timing().failure_cooldown());
            self.eligibility.ineligible_until = self.eligibility.ineligible_until.max(now + cooldown);
        }
        if reason == StepDown::AppUnhealthy {
            self.start_app_cooldown(now, since, has_yielded);
        }
        self.lock.last_step_down = Some(reason);
        self.lock.last_led = Some(at);
        self.report(Event::SteppedDown { token: claim.token, reason, at });
        let check_at = now + self.timing().check_delay_after_step_down();
        self.phase = if is_shutdown { Phase::Stopping } else { Phase::Waiting { check_at } };
        if self.eligibility.work_survives || is_promised {
            // Skip the release: the keys block other replicas until they expire.
            return;
        }
        let nodes: Vec<NodeIndex> = (0..self.nodes.len()).collect();
        self.start_release(now, attempt, &nodes, release_of(&claim, Ended::Released, successor));
        if let Some(release) = &mut self.releasing {
            (release.held, release.held_until) = (held, held_until);
        }
        self.lock.unreleased = Some(Box::new((attempt, claim)));
    }

    /// Repeats the release of the last leadership if a round has found its key (rule 13). A node that hung or was
    /// partitioned has missed the release, and a queued extend may even have renewed the key for a whole TTL.
    pub(super) fn repeat_release(&mut self, now: Moment, tally: &Tally) {
        if has(Bug::SingleRelease) {
            return;
        }
        let Some((_, claim)) = self.lock.unreleased.as_deref() else { return };
        let nodes: Vec<NodeIndex> = (0..self.nodes.len()).collect();
        if nodes.iter().any(|node| matches!(tally.ballot(*node), Ballot::Held { owner, .. } if *owner == claim.owner)) {
            // That leadership has already ended, so the notification of this release must not shorten the reported gap.
            if let Some(holder) = self.lock.holder.as_mut().filter(|holder| holder.owner == claim.owner) {
                holder.until = now;
            }
            self.start_release(now, NO_ATTEMPT, &nodes, release_of(claim, Ended::Released, None));
        }
    }

    pub(super) fn start_release(&mut self, now: Moment, attempt: AttemptId, nodes: &[NodeIndex], what: Operation) {
        if nodes.is_empty() {
            return;
        }
        let round = self.next_round();
        // This replaces any earlier release in progress, whose requests the client still completes.
        self.releasing = Some(Box::new(Releasing {
            attempt,
            round,
            started: now,
            asked: nodes.len(),
            pending: nodes.len(),
            answered: 0,
            held: Vec::new(),
            held_until: now,
        }));
        for node in nodes {
            self.ask(*node, attempt, round, what.clone());
        }
    }

    pub(super) fn handle_release_reply(&mut self, now: Moment, reply: &Reply) {
        let Some(release) = &mut self.releasing else { return };
        if release.attempt != reply.attempt || release.round != reply.round {
            return;
        }
        release.pending = release.pending.saturating_sub(1);
        if matches!(reply.outcome, Outcome::Released { .. }) {
            release.answered += 1;
            release.held.retain(|node| *node != reply.node);
            if release.answered == self.config.quorum {
                self.lock.unreleased.take_if(|last| [last.0, NO_ATTEMPT].contains(&release.attempt));
            }
            if release.attempt == NO_ATTEMPT && release.answered == self.config.quorum {
                self.standby.woken = true;
                self.check_soon(now);
            }
        }
        self.advance_release(now);
    }

    pub(super) fn advance_release(&mut self, now: Moment) {
        let Some(release) = &self.releasing else { return };
        if release.pending > 0 && now < release.times_out_at(self.timing()) {
            return;
        }
        let outcome = match release.answered {
            0 => ReleaseOutcome::Failed,
            answered if answered < release.asked => ReleaseOutcome::Partial,
            _ => ReleaseOutcome::Ok,
        };
        let (took, left) = (now.since(release.started), release.held_until.since(now));
        let nodes = self.releasing.take().map(|release| release.held).unwrap_or_default();
        self.report(Event::Release { outcome, took });
        if self.nodes.len() - nodes.len() < self.config.quorum && !left.is_zero() {
            self.report(Event::NotReleased { nodes, left });
        }
    }
}
