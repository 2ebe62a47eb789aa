//! Random delays that prevent a thundering herd. A *crowd* is the set of standbys that would otherwise act at the same
//! instant.

use std::ops::RangeInclusive;
use std::time::Duration;

use crate::timing::Timing;

/// The average gap between the lock checks of a crowd (rule 20). On a local network the first standby needs less than
/// this to check and acquire the lock, so few others have started by then. It is also the average cost to a failover,
/// whatever the crowd's size. With half of this gap, the checks of 100 standbys saturate two CPUs and delay the winner.
const CROWD_SPACING: Duration = Duration::from_micros(500);
/// The spread of a small crowd. It exceeds the inaccuracy of timers.
const MIN_CROWD_SPREAD: Duration = Duration::from_micros(300);
/// The spread of a very large crowd, or of one whose count is stale. Even the last standby loses little time.
const MAX_CROWD_SPREAD: Duration = Duration::from_millis(50);
/// The average number of standbys that check the lock immediately after a release. With 1, no standby would do so in a
/// third of all cases.
const FIRST_OF_CROWD: u64 = 2;
/// The head start of those standbys: one lock check and one attempt on a local network.
const HEAD_START: Duration = Duration::from_millis(1);

/// A pseudo-random generator for jitter, seeded by the caller.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Jitter {
    state: u64,
}

impl Jitter {
    pub(super) const fn new(seed: u64) -> Self {
        Self { state: seed }
    }

    /// Returns a random delay for one standby in a crowd of `members` (rule 20).
    pub(super) fn of_crowd(&mut self, members: u64, timing: &Timing) -> Duration {
        self.between(Duration::ZERO..=Self::crowd_spread(members, timing))
    }

    /// Returns a random delay after a release. The lock is already free, so a few standbys get no delay at all.
    pub(super) fn after_release(&mut self, members: u64, timing: &Timing) -> Duration {
        if members <= FIRST_OF_CROWD {
            return self.of_crowd(members, timing);
        }
        if self.next() % members < FIRST_OF_CROWD {
            return Duration::ZERO;
        }

        let spread = Self::crowd_spread(members, timing);
        // The largest of three draws is rarely small, so few followers compete with the first standby for the CPU.
        (0..3).map(|_| self.between(HEAD_START.min(spread / 2)..=spread)).max().unwrap_or(spread)
    }

    /// Returns the estimated size of a crowd after another lost attempt. An estimate that is too high delays a handover
    /// by at most [`MAX_CROWD_SPREAD`].
    pub(super) fn after_lost_attempt(members: u8) -> u8 {
        members.max(1).saturating_mul(4).min(100)
    }

    /// Returns the longest delay in a crowd of `members`.
    pub(super) fn crowd_spread(members: u64, timing: &Timing) -> Duration {
        let spread = CROWD_SPACING.saturating_mul(u32::try_from(members).unwrap_or(u32::MAX));
        spread.clamp(MIN_CROWD_SPREAD, Self::max_spread(timing))
    }

    /// Returns the longest delay in a crowd of any size.
    pub(super) fn max_spread(timing: &Timing) -> Duration {
        MAX_CROWD_SPREAD.min(timing.max_stagger())
    }

    /// Returns a random duration in `range`.
    pub(super) fn between(&mut self, range: RangeInclusive<Duration>) -> Duration {
        let (low, high) = range.into_inner();
        let span = u64::try_from(high.saturating_sub(low).as_micros()).unwrap_or(u64::MAX - 1);
        low + Duration::from_micros(self.next() % (span + 1))
    }

    /// Returns the next output of SplitMix64, which is good enough for jitter and needs no dependency.
    fn next(&mut self) -> u64 {
        self.state = self.state.wrapping_add(0x9E37_79B9_7F4A_7C15);

        let mut mixed = self.state;
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
        mixed ^ (mixed >> 31)
    }
}
