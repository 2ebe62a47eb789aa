//! The order in which replicas campaign for a free lock. A replica with a lower priority waits briefly, and a replica
//! that has yielded or is idle (not ready to work) goes last (rule 20).

use std::time::Duration;

use crate::moment::Moment;
use crate::request::LOWEST_PRIORITY_FOR;
use crate::timing::Timing;

/// An upper estimate of the time that a busy host needs to wake a replica.
const WAKE_UP_TIME: Duration = Duration::from_millis(30);
/// The round trips allowed for the release notification, the lock check and the acquire, with some to spare.
const TRIPS: u32 = 5;
/// The rank below all priorities.
const LAST_RANK: u32 = 3;
/// The extra delay of a replica that goes last, so that it does not overtake a slow replica.
const GO_LAST_DELAY: Duration = Duration::from_millis(250);

/// The delay before this replica campaigns for a free lock.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct PriorityDelay {
    /// The number of priorities above this replica's.
    rank: u8,
    /// The time until which this replica goes last because it has yielded.
    yields_until: Moment,
    /// True if no other replica was seen to lead since this replica yielded.
    was_last_leader: bool,
    is_idle: bool,
    /// True if release notifications arrive. Without them, other replicas find a free lock only at their next check.
    gets_release_notifications: bool,
    /// The end of the delay, if the lock stays free until then.
    ends_at: Option<Moment>,
}

impl PriorityDelay {
    pub(super) fn new(rank: u8) -> Self {
        Self { rank, ..Self::default() }
    }

    /// Returns the delay between two adjacent priorities. `crowd` is the standbys' jitter range, and `trip` is the
    /// round trip to the nodes.
    pub(super) fn step(crowd: Duration, trip: Duration, timing: &Timing) -> Duration {
        (WAKE_UP_TIME + crowd + trip * TRIPS).min(timing.max_stagger())
    }

    /// Records that a quorum of nodes is free, and starts the delay. `step` is called only if a delay applies.
    /// `next_check` is the time that other replicas need to find the free lock without release notifications.
    pub(super) fn note_free(&mut self, now: Moment, next_check: Duration, step: impl FnOnce() -> Duration) {
        if self.goes_last(now) {
            let next_check = if self.gets_release_notifications { Duration::ZERO } else { next_check };
            // Of several replicas that have yielded, the most recent leader waits longest. An idle replica goes after
            // all of them.
            let extra_delay = GO_LAST_DELAY * (1 + u32::from(self.was_last_leader) + 2 * u32::from(self.is_idle));
            self.ends_at.get_or_insert_with(|| now + next_check + step() * LAST_RANK + extra_delay);
        } else if self.rank > 0 {
            self.ends_at.get_or_insert_with(|| now + step() * u32::from(self.rank));
        }
    }

    /// Records that another replica holds the lock.
    pub(super) const fn note_taken(&mut self) {
        self.ends_at = None;
        self.was_last_leader = false;
    }

    /// Records that this replica has won.
    pub(super) fn note_won(&mut self) {
        self.note_taken();
        self.yields_until = Moment::default();
    }

    /// Records a release notification. This matters only to a replica that goes last, which receives at least the
    /// notification of its own release.
    pub(super) fn note_release(&mut self, now: Moment) {
        if self.goes_last(now) {
            self.gets_release_notifications = true;
            self.ends_at = None;
        }
    }

    pub(super) const fn yield_priority(&mut self, until: Moment) {
        self.yields_until = until;
        self.was_last_leader = true;
    }

    /// Records the end of a leadership. A long step-down must not use up the time for which a yield counts.
    pub(super) fn note_stepped_down(&mut self, now: Moment) {
        let has_yielded = self.yields_until != Moment::default();
        if has_yielded {
            self.yields_until = self.yields_until.max(now + LOWEST_PRIORITY_FOR);
        }
    }

    pub(super) const fn yields_until(&self) -> Moment {
        self.yields_until
    }

    pub(super) const fn set_idle(&mut self, is_idle: bool) {
        self.is_idle = is_idle;
        self.ends_at = None;
    }

    fn goes_last(&self, now: Moment) -> bool {
        self.is_idle || now < self.yields_until
    }

    /// Ends the delay, because the lock is reserved for this replica.
    pub(super) const fn end_for_reservation(&mut self, now: Moment) {
        self.ends_at = Some(now);
    }

    pub(super) fn has_elapsed(&self, now: Moment) -> bool {
        (self.rank == 0 && !self.goes_last(now)) || self.ends_at.is_some_and(|at| at <= now)
    }

    /// Returns the end of the delay, if it has started.
    pub(super) const fn ends_at(&self) -> Option<Moment> {
        self.ends_at
    }
}
