//! Tracks one node across replies to detect restarts, clock steps and data loss. After any of these the node is
//! *untrusted* for a while, and its replies do not count as votes (rule 9).

mod clock_offset;

use std::cmp::Ordering;
use std::num::NonZeroU64;
use std::time::Duration;

use crate::leadership::Vote;
use crate::moment::{Moment, micros, signed};
use crate::name::Owner;
use crate::reply::{Answer, Kind, Reply, RunId, Token, Verdict};
use crate::timing::Timing;
pub(super) use clock_offset::ClockOffset;

/// The minimum measuring time for a clock's rate. Over a shorter time, round-trip noise hides the drift.
const RATE_AFTER: Duration = Duration::from_secs(30);
/// A clock's rate covers the last one to two of these periods, because a long healthy past would hide a new drift.
const RATE_PERIOD: Duration = Duration::from_secs(120);

/// The last known state of one node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct NodeTracker {
    /// The error of the last request. An answer clears it.
    pub(super) failed: Option<Kind>,
    /// True if the last request failed or the connection is down, so the data about the server at this address is
    /// stale.
    pub(super) is_silent: bool,
    /// The error if the lock's state on this node is damaged, or was written by a later version.
    pub(super) bad_state: Option<Kind>,
    /// The error that was last reported.
    pub(super) reported_error: Option<Kind>,
    /// True if the key has no expiry, so it is unknown how long another owner holds this node.
    pub(super) no_expiry: bool,
    /// True if the server has a memory limit and a policy that may evict the lock's keys.
    pub(super) evicts: bool,
    /// The node's vote in the last round that ended without a win.
    pub(super) vote: Vote,
    /// The round of the last lock check, until its request to this node has been answered or has failed.
    pub(super) pending_check: Option<NonZeroU64>,
    /// The last reported problem with the key, until it is resolved. Boxed because it is rare.
    pub(super) reported_fault: Option<Box<KeyFault>>,
    /// The server's `master_replid`. If two addresses share it, one is a replica of the other.
    pub(super) replid: Option<NonZeroU64>,
    /// The end of the quarantine that the node itself reported.
    pub(super) quarantined_until: Option<Moment>,
    /// The TTL of the key last seen on this node, if this replica's quarantine is too short for it; otherwise zero.
    pub(super) long_ttl: Duration,
    /// The time until which the node is untrusted because it lost a key with a long TTL, its data was rolled back, or
    /// its address may have moved.
    data_loss_until: Option<Moment>,
    run: Option<Run>,
    /// The arrival time of the last `lost` answer.
    lost: Option<Moment>,
}

/// A problem with a node's key that affects a leader or a candidate. Each is reported once.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) enum KeyFault {
    /// The node holds another owner's value, or reports a later leadership.
    Lost(Option<Owner>),
    /// This owner's key has no expiry.
    NoExpiry(Owner),
}

/// The observations of one run of a server.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Run {
    id: RunId,
    /// The time at which this run was first seen, if it followed another run.
    changed_at: Option<Moment>,
    clock: ClockOffset,
    baseline: Baseline,
    /// Replaces `baseline` once it is [`RATE_PERIOD`] old.
    next_baseline: Baseline,
    /// The time at which the last clock step was seen.
    stepped: Option<Moment>,
    latest: Reading,
    progress: Progress,
}

/// The start of the measurement of a clock's rate. It is never before the last clock step.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Baseline {
    at: Moment,
    offset_us: i64,
}

/// The clock reading from the answer to the most recently sent request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Reading {
    time_us: u64,
    sent: Moment,
    received: Moment,
}

/// The high-water marks of one server run. They can go back only if the server loses data.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct Progress {
    /// The largest token.
    token: Token,
    /// Every leadership with a token up to this one is finished.
    over: Token,
    /// The time until which the node must hold the lock for the leadership that follows `over`, unless it is released.
    held_until: Moment,
}

impl Progress {
    /// Extracts the marks from one answer.
    fn of(reply: &Reply, answer: &Answer, timing: &Timing) -> Self {
        // An aborted attempt does not change `over`, so only a leadership that has been extended counts. If tokens are
        // ahead of the clocks, a mere attempt can also have the token `over + 1`.
        let was_extended = answer.owner_token == Some(answer.over + 1) && answer.over < answer.time_us;
        let is_held = was_extended && answer.verdict == Verdict::Seen && !answer.quarantined;
        let held_until = match answer.left {
            Some(left) if is_held => reply.sent + timing.validity_of(left),
            _ => Moment::default(),
        };

        Self { token: answer.token, over: answer.over, held_until }
    }

    /// Merges two sets of marks. Their order does not matter.
    fn merge(self, other: Self) -> Self {
        // Only the key of the later leadership still has to exist.
        let held_until = match self.over.cmp(&other.over) {
            Ordering::Greater => self.held_until,
            Ordering::Less => other.held_until,
            Ordering::Equal => self.held_until.max(other.held_until),
        };

        Self { token: self.token.max(other.token), over: self.over.max(other.over), held_until }
    }

    /// Returns true if a later answer shows older data than these marks.
    fn is_rolled_back_by(self, reply: &Reply, answer: &Answer) -> bool {
        let is_smaller = answer.token < self.token;
        // A copy from the same leadership has the same token, but its key expires too early.
        let is_early = answer.verdict == Verdict::Free && reply.received < self.held_until && answer.over <= self.over;

        is_smaller || is_early
    }
}

/// The change that a reply revealed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Observation {
    Nothing,
    /// A newer reply is already known.
    Older,
    /// A different run of the server.
    OtherRun,
    ClockStepped,
}

impl NodeTracker {
    /// Updates the server run and its clock from an answer. The clock has stepped if two readings of one run are more
    /// than `step` apart.
    pub(super) fn note(&mut self, reply: &Reply, answer: &Answer, step: Duration) -> Observation {
        if self.run.as_ref().is_some_and(|run| reply.sent < run.latest.sent) {
            return Observation::Older;
        }

        let clock = ClockOffset::of(reply, answer);
        let baseline = Baseline { at: reply.received, offset_us: clock.middle() };
        let latest = Reading { time_us: answer.time_us, sent: reply.sent, received: reply.received };

        if let Some(run) = &mut self.run
            && run.id == answer.run
        {
            let has_stepped = run.clock.gap_to(clock) > i64::try_from(step.as_micros()).unwrap_or(i64::MAX);

            // Each reading narrows the bounds, until the clock has drifted or stepped out of them.
            run.clock = run.clock.intersection(clock).unwrap_or(clock);
            run.latest = latest;

            if reply.received.since(run.next_baseline.at) >= RATE_PERIOD {
                run.baseline = run.next_baseline;
                run.next_baseline = Baseline { at: reply.received, offset_us: run.clock.middle() };
            }

            if !has_stepped {
                return Observation::Nothing;
            }

            run.stepped = Some(reply.received);
            run.baseline = baseline;
            run.next_baseline = baseline;
            return Observation::ClockStepped;
        }

        // The first run that this replica sees is not a change (rule 9).
        let follows_another = self.run.is_some();
        self.run = Some(Run {
            id: answer.run,
            changed_at: follows_another.then_some(reply.received),
            clock,
            baseline,
            next_baseline: baseline,
            stepped: None,
            latest,
            progress: Progress::default(),
        });
        if follows_another { Observation::OtherRun } else { Observation::Nothing }
    }

    /// Updates the end of the quarantine that the node reports, and returns true if that quarantine is a new one.
    pub(super) fn note_quarantine(
        &mut self,
        reply: &Reply,
        answer: &Answer,
        was_stepping: bool,
        timing: &Timing,
    ) -> bool {
        if !answer.quarantined {
            self.quarantined_until = None;
            return false;
        }

        // With any other verdict, the time left may be that of a key.
        let shows_time_left = matches!(answer.verdict, Verdict::Free | Verdict::Quarantined);
        let left = if shows_time_left { answer.left } else { None };

        // A quarantine that ends later than the known one is new, so the node has lost its data again. A clock that
        // keeps stepping moves the end without any loss.
        let earliest_end = reply.sent + left.unwrap_or_default();
        let tolerance = timing.expiry_tolerance();
        let is_known = self.quarantined_until.is_some_and(|until| was_stepping || earliest_end <= until + tolerance);

        if let Some(left) = left {
            self.quarantined_until = Some(reply.received + left);
        } else if !is_known {
            self.quarantined_until = Some(reply.received + timing.quarantine());
        }

        !is_known
    }

    /// Updates the high-water marks, and returns true if the node's data was rolled back. `answered` is the arrival
    /// time of the previous answer. A request that was sent before then may have run first, so it proves nothing.
    pub(super) fn note_progress(
        &mut self,
        reply: &Reply,
        answer: &Answer,
        answered: Option<Moment>,
        timing: &Timing,
    ) -> bool {
        let Some(run) = &mut self.run else { return false };
        let rolled_back = answered < Some(reply.sent) && run.progress.is_rolled_back_by(reply, answer);

        let shown = Progress::of(reply, answer, timing);
        run.progress = if rolled_back { shown } else { run.progress.merge(shown) };
        if rolled_back {
            self.distrust_until(reply.received + timing.quarantine());
        }

        rolled_back
    }

    /// Records that the node answered `lost`. Replies to earlier requests no longer count.
    pub(super) fn note_lost(&mut self, at: Moment) {
        self.lost = Some(at);
    }

    /// Distrusts the node until `until`, because it may have lost a key that would have lasted that long.
    pub(super) fn distrust_until(&mut self, until: Moment) {
        self.data_loss_until = self.data_loss_until.max(Some(until));
    }

    /// Returns the local time until which the node's replies do not count, because it restarted, its clock stepped, or
    /// it lost data. The first run ever seen of a node does not count as a restart.
    pub(super) fn untrusted_until(&self, quarantine: Duration) -> Option<Moment> {
        let run = self.run.as_ref()?;
        let last_restart_or_step = run.changed_at.max(run.stepped);
        last_restart_or_step.map(|since| since + quarantine).max(self.data_loss_until)
    }

    /// Returns the time from which the node is neither in quarantine nor untrusted.
    pub(super) fn votes_at(&self, quarantine: Duration) -> Option<Moment> {
        self.quarantined_until.max(self.untrusted_until(quarantine))
    }

    /// Returns true if the clock stepped within one quarantine before the latest answer.
    pub(super) fn is_stepping(&self, quarantine: Duration) -> bool {
        self.run.as_ref().is_some_and(|run| run.stepped.is_some_and(|at| run.latest.received.since(at) < quarantine))
    }

    /// Returns the time at which the address began to lead to the current run, or `None` if no other run was seen.
    pub(super) fn changed_at(&self) -> Option<Moment> {
        self.run.as_ref().and_then(|run| run.changed_at)
    }

    /// Returns the time of the last answer.
    pub(super) fn answered(&self) -> Option<Moment> {
        self.run.as_ref().map(|run| run.latest.received)
    }

    /// Returns the latency of the last answer.
    pub(super) fn latency(&self) -> Option<Duration> {
        self.run.as_ref().map(|run| run.latest.received.since(run.latest.sent))
    }

    /// Returns true if `reply`'s request was sent after the node last answered `lost`.
    pub(super) fn is_after_loss(&self, reply: &Reply) -> bool {
        self.lost.is_none_or(|lost| reply.sent > lost)
    }

    /// Returns the server run that answered last.
    pub(super) fn run(&self) -> Option<RunId> {
        self.run.as_ref().map(|run| run.id)
    }

    /// Returns true if both addresses lead to one server, or to one replication group.
    pub(super) fn shares_data_with(&self, other: &Self) -> bool {
        let is_same_run = self.run().is_some() && self.run() == other.run();
        let is_same_group = self.replid.is_some() && self.replid == other.replid;
        is_same_run || is_same_group
    }

    /// Returns the node's TIME, extrapolated to `now` with the local clock, unless the reading is older than `max_age`.
    pub(super) fn time_us(&self, now: Moment, max_age: Duration) -> Option<u64> {
        let latest = self.run.as_ref()?.latest;
        let age = now.since(latest.received);
        (age <= max_age).then(|| latest.time_us.saturating_add(micros(age)))
    }

    /// Returns the node's TIME minus the local clock.
    pub(super) fn clock(&self) -> Option<ClockOffset> {
        self.run.as_ref().map(|run| run.clock)
    }

    /// Returns the drift of the node's clock against the local clock, in parts per million. Positive means faster.
    pub(super) fn clock_rate_ppm(&self) -> Option<i64> {
        let run = self.run.as_ref()?;
        let elapsed = run.latest.received.since(run.baseline.at);
        if elapsed < RATE_AFTER {
            return None;
        }

        let drift = run.clock.middle() - run.baseline.offset_us;
        Some(drift.saturating_mul(1_000_000) / signed(micros(elapsed)).max(1))
    }
}

/// Returns the lower median, or `None` if there are no values.
pub fn lower_median<T: Ord + Copy>(mut values: Vec<T>) -> Option<T> {
    values.sort_unstable();
    let middle = values.len().checked_sub(1)? / 2;
    values.get(middle).copied()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::reply::{Op, Outcome};
    use crate::timing::TimingConfig;

    const TTL: Duration = Duration::from_secs(1);

    /// Returns a lock check with this token, sent and answered at these milliseconds.
    fn lock_check(times: [u64; 2], token: Token) -> (Reply, Answer) {
        let [sent, received] = times.map(|ms| Moment::from_micros(ms * 1000));
        let reply = Reply { attempt: 0, round: 0, node: 0, op: Op::Check, sent, received, outcome: Outcome::Unsent };
        let answer = Answer {
            verdict: Verdict::Free,
            owner: None,
            owner_token: None,
            left: Some(Duration::ZERO),
            token,
            over: 0,
            ttl: TTL,
            time_us: sent.as_micros(),
            run: RunId(1),
            quarantined: false,
        };
        (reply, answer)
    }

    /// Feeds in a lock check, and returns true if it shows a rollback.
    fn rolled_back(tracker: &mut NodeTracker, times: [u64; 2], token: Token) -> bool {
        let timing = Timing::new(&TimingConfig::with_ttl(TTL)).unwrap();
        let (reply, answer) = lock_check(times, token);

        let answered = tracker.answered();
        tracker.note(&reply, &answer, timing.ttl());
        tracker.note_progress(&reply, &answer, answered, &timing)
    }

    #[test]
    fn a_smaller_token_is_a_rollback_only_if_requested_after_the_larger_one_arrived() {
        let mut tracker = NodeTracker::default();
        assert!(!rolled_back(&mut tracker, [10, 20], 7));
        assert!(!rolled_back(&mut tracker, [15, 25], 6), "this request may have run before the first one");
        assert!(rolled_back(&mut tracker, [30, 40], 6));
        assert!(!rolled_back(&mut tracker, [50, 60], 6), "a rollback is detected only once");
        assert_eq!(tracker.untrusted_until(Duration::ZERO), Some(Moment::from_micros(1_140_000)));
    }

    /// Feeds in one lock check a second, during which the node's clock gains `gain_us`.
    fn run_clock(tracker: &mut NodeTracker, seconds: u64, gain_us: u64) {
        for _ in 0..seconds {
            let now = tracker.answered().unwrap_or_default() + Duration::from_secs(1);
            let time_us = tracker.time_us(now, Duration::MAX).unwrap_or_default() + gain_us;
            let (reply, answer) = lock_check([now.as_micros() / 1000; 2], 1);
            tracker.note(&reply, &Answer { time_us, ..answer }, TTL);
        }
    }

    #[test]
    fn the_clock_rate_covers_the_last_four_minutes_and_costs_no_vote() {
        let mut tracker = NodeTracker::default();
        run_clock(&mut tracker, 86_400, 0);

        run_clock(&mut tracker, 240, 150_000);
        assert_eq!(tracker.clock_rate_ppm(), Some(150_000));

        // A gap in the metric would restart the wait of its alert.
        for _ in 0..240 {
            run_clock(&mut tracker, 1, 150_000);
            assert_eq!(tracker.clock_rate_ppm(), Some(150_000));
        }

        run_clock(&mut tracker, 240, 0);
        assert_eq!(tracker.clock_rate_ppm(), Some(0));
        assert_eq!(tracker.votes_at(TTL), None);
    }

    #[test]
    fn a_clock_step_never_counts_as_drift() {
        let mut tracker = NodeTracker::default();
        run_clock(&mut tracker, 300, 0);

        run_clock(&mut tracker, 1, 60_000_000);
        run_clock(&mut tracker, 29, 0);
        assert_eq!(tracker.clock_rate_ppm(), None);

        for _ in 0..240 {
            run_clock(&mut tracker, 1, 0);
            assert_eq!(tracker.clock_rate_ppm(), Some(0));
        }
    }
}
