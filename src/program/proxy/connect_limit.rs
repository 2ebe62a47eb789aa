//! The timeout for connecting to the app.
//!
//! A full listen backlog drops the SYN, and the kernel repeats it only after a second. The app would be idle for most
//! of that time, so a try ends as soon as its answer is overdue, and the request waits in the queue.

use std::cell::Cell;
use std::time::Duration;

use crate::clock::Moment;

/// The timeout for an app on this host, whose kernel answers within the system call.
const MIN: Duration = Duration::from_millis(3);
/// The maximum is below a standby's wait for the leader, so that the standby learns the cause.
const MAX: Duration = Duration::from_millis(750);
/// The timeout as a multiple of the last connection's time, for an app on another host.
const ROUND_TRIPS: u32 = 4;
/// The timeout grows to this fraction of the time for which no try has succeeded, in case the network has slowed down.
const FAILING_DIVISOR: u32 = 8;

#[derive(Debug, Default)]
pub(super) struct ConnectLimit {
    round_trip: Cell<Duration>,
    /// The start of the first try that has timed out since the last connection.
    failing_since: Cell<Option<Moment>>,
}

impl ConnectLimit {
    pub(super) fn at(&self, now: Moment) -> Duration {
        let failing_for = self.failing_since.get().map_or(Duration::ZERO, |since| now.since(since));
        (self.round_trip.get() * ROUND_TRIPS).max(failing_for / FAILING_DIVISOR).clamp(MIN, MAX)
    }

    /// Records an answer. `round_trip` is zero on this host, where the measured time is only this thread's own delay.
    pub(super) fn note_answer(&self, round_trip: Duration) {
        self.round_trip.set(round_trip);
        self.failing_since.set(None);
    }

    pub(super) fn note_timeout(&self, began: Moment) {
        self.failing_since.update(|since| since.or(Some(began)));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_limit_grows_until_a_distant_app_can_answer_and_then_stays() {
        let round_trip = Duration::from_millis(100);
        let limit = ConnectLimit::default();
        let mut now = Moment::default();
        while limit.at(now) < round_trip {
            limit.note_timeout(now);
            now = now + limit.at(now);
        }
        assert!(now.since(Moment::default()) < Duration::from_secs(1));
        limit.note_answer(round_trip);
        assert!(limit.at(now) > round_trip);
        limit.note_answer(Duration::ZERO);
        assert_eq!(limit.at(now), MIN);
    }
}
