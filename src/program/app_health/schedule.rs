//! The pauses between the checks of an app that is starting.
//!
//! Clients wait for a start, so it is checked more often than the kubelet would. But an app may log or rate-limit each
//! check, so the pause grows with the time spent.

use std::time::Duration;

use crate::clock::Moment;

const MIN_PAUSE: Duration = Duration::from_millis(20);

/// The times of the checks that repeat until the first one passes.
#[derive(Clone, Copy, Debug)]
pub(super) struct Schedule {
    began: Moment,
    /// The time spent, divided by the next pause.
    divisor: u32,
}

impl Schedule {
    /// Creates the schedule of the checks that requests wait for. They make a start at most a tenth longer.
    pub(super) const fn for_requests(began: Moment) -> Self {
        Self { began, divisor: 10 }
    }

    /// Creates the schedule of the liveness check. A hang before its first success goes unnoticed for the whole start
    /// budget.
    pub(super) const fn for_liveness(began: Moment) -> Self {
        Self { began, divisor: 4 }
    }

    /// Returns the pause after a check that has failed now.
    pub(super) fn pause(self, now: Moment, period: Duration) -> Duration {
        (now.since(self.began) / self.divisor).max(MIN_PAUSE).min(period)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn checks_in_20_s(schedule: Schedule, period: Duration) -> usize {
        let times = std::iter::successors(Some(schedule.began), |at| Some(*at + schedule.pause(*at, period)));
        times.take_while(|at| at.since(schedule.began) < Duration::from_secs(20)).count()
    }

    /// A common rate limit allows 100 requests in 15 minutes.
    #[test]
    fn a_start_of_20_s_gets_fewer_than_100_checks_of_both_kinds() {
        let began = Moment::default();
        let period = Duration::from_secs(10);
        let schedules = [Schedule::for_requests(began), Schedule::for_liveness(began)];
        let count: usize = schedules.into_iter().map(|schedule| checks_in_20_s(schedule, period)).sum();
        assert!(count < 100, "{count}");
    }

    #[test]
    fn no_pause_is_longer_than_the_period() {
        let period = Duration::from_secs(2);
        let schedule = Schedule::for_requests(Moment::default());
        assert_eq!(schedule.pause(Moment::default() + Duration::from_hours(1), period), period);
    }
}
