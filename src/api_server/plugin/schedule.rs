//! Decides when a credential plugin runs again.
//!
//! Runs are most frequent around the time at which a credential stops working, because a leader survives only a few
//! seconds without one. Before that time the pause halves, and after it the pause grows.

use std::time::Duration;

use crate::clock::Moment;

const MIN_PAUSE: Duration = Duration::from_secs(1);
/// The longest pause between runs that fail, or whose credential is useless.
const MAX_RETRY_PAUSE: Duration = Duration::from_secs(30);
/// The time before the expiry at which a long-lived credential is first refreshed.
const REFRESH_AHEAD: Duration = Duration::from_mins(5);
/// A lifetime beyond which the arithmetic on moments need not work.
const MAX_LIFETIME: Duration = Duration::from_hours(24 * 365);

#[derive(Debug, Default)]
pub(super) struct Schedule {
    /// The end of the last run.
    ended: Moment,
    /// The duration of the last successful run.
    took: Duration,
    has_credential: bool,
    has_failed: bool,
    /// The expiry of the credential, if it has one. Without a credential, it is the time of the first failure.
    expires: Option<Moment>,
    /// True if the server has rejected the current credential.
    is_rejected: bool,
    /// The first rejection since the server last accepted any credential.
    rejected_since: Option<Moment>,
}

impl Schedule {
    pub(super) fn succeeded(&mut self, now: Moment, took: Duration, lifetime: Option<Duration>) {
        self.expires = match lifetime {
            // The earlier expiry makes the pause grow if a plugin only delivers expired credentials.
            Some(Duration::ZERO) => Some(self.expires.map_or(now, |expires| expires.min(now))),
            Some(lifetime) => Some(now + lifetime.min(MAX_LIFETIME)),
            None => None,
        };
        self.ended = now;
        self.took = took;
        self.has_credential = true;
        self.has_failed = false;
        self.is_rejected = false;
    }

    pub(super) fn failed(&mut self, now: Moment) {
        self.ended = now;
        self.has_failed = true;
        if !self.has_credential {
            self.expires.get_or_insert(now);
        }
    }

    pub(super) fn rejected(&mut self, now: Moment) {
        self.is_rejected = true;
        self.rejected_since.get_or_insert(now);
    }

    /// Notes that the current credential works. Returns true if that is news.
    pub(super) fn accepted(&mut self) -> bool {
        self.is_rejected = false;
        self.rejected_since.take().is_some()
    }

    /// Returns the time of the next run, or `None` if the credential is good until it is rejected.
    pub(super) fn next_run(&self) -> Option<Moment> {
        let after_rejection =
            if self.is_rejected { self.rejected_since.map(|since| self.backoff(since)) } else { None };
        let pause = after_rejection.into_iter().chain(self.expires.map(|expires| self.pause_for(expires))).min()?;
        Some(self.ended + pause.max(MIN_PAUSE))
    }

    fn backoff(&self, since: Moment) -> Duration {
        (self.ended.since(since) / 2).min(MAX_RETRY_PAUSE)
    }

    fn pause_for(&self, expires: Moment) -> Duration {
        let left = expires.since(self.ended);
        if left.is_zero() {
            return self.backoff(expires);
        }
        // A plugin may return its cached credential until shortly before the expiry, so it is asked repeatedly.
        let pause = (left / 2).max(left.saturating_sub(REFRESH_AHEAD)).min(left.saturating_sub(self.took * 2));
        if self.has_failed { pause.min(MAX_RETRY_PAUSE) } else { pause }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn seconds(count: u64) -> Duration {
        Duration::from_secs(count)
    }

    fn start() -> Moment {
        Moment::default() + seconds(1000)
    }

    /// Returns the seconds from the start to each run within `period`.
    fn runs(mut schedule: Schedule, period: u64, run: impl Fn(&mut Schedule, Moment)) -> Vec<u64> {
        let mut times = Vec::new();
        while let Some(at) = schedule.next_run().filter(|at| *at <= start() + seconds(period)) {
            times.push(at.since(start()).as_secs());
            run(&mut schedule, at);
        }
        times
    }

    fn with_lifetime(took: u64, lifetime: Option<u64>) -> Schedule {
        let mut schedule = Schedule::default();
        schedule.succeeded(start(), seconds(took), lifetime.map(seconds));
        schedule
    }

    #[test]
    fn a_credential_is_refreshed_early_enough_for_a_slow_plugin() {
        let first = |took, lifetime| with_lifetime(took, lifetime).next_run().map(|at| at.since(start()).as_secs());
        assert_eq!(first(0, None), None);
        assert_eq!(first(1, Some(3600)), Some(3300));
        assert_eq!(first(1, Some(60)), Some(30));
        assert_eq!(first(20, Some(60)), Some(20));
        assert_eq!(first(20, Some(30)), Some(1));
    }

    #[test]
    fn a_failing_plugin_runs_most_often_around_the_expiry() {
        let times = runs(with_lifetime(0, Some(64)), 130, Schedule::failed);
        assert_eq!(times, [32, 48, 56, 60, 62, 63, 64, 65, 66, 67, 68, 70, 74, 79, 86, 98, 115]);
    }

    #[test]
    fn rejected_and_expired_credentials_back_off() {
        let mut revoked = with_lifetime(0, None);
        revoked.rejected(start());
        let times = runs(revoked, 30, |schedule, now| {
            schedule.succeeded(now, Duration::ZERO, None);
            schedule.rejected(now);
        });
        assert_eq!(times, [1, 2, 3, 4, 6, 10, 15, 22]);
        let expired = |schedule: &mut Schedule, now| schedule.succeeded(now, Duration::ZERO, Some(Duration::ZERO));
        assert_eq!(runs(with_lifetime(0, Some(0)), 30, expired), times);
    }

    #[test]
    fn an_accepted_credential_ends_the_retries() {
        let mut schedule = with_lifetime(0, None);
        schedule.rejected(start());
        schedule.failed(start() + seconds(1));
        assert!(schedule.next_run().is_some());
        assert!(schedule.accepted());
        assert_eq!(schedule.next_run(), None);
    }
}
