//! Wall-clock time for display in JSON and metrics. It is never used for leadership decisions.

use std::time::SystemTime;

use crate::clock::{self, Moment};

/// Converts `moment` to wall-clock time, relative to the current time. If the wall clock is stepped, all converted
/// times move with it.
#[must_use]
pub(crate) fn time_of(moment: Moment, now: Moment) -> SystemTime {
    #[expect(clippy::disallowed_methods, reason = "the only wall clock read, used for display")]
    let present = SystemTime::now();
    // The subtraction can underflow if the wall clock is near 1970.
    present.checked_sub(now.since(moment)).unwrap_or(SystemTime::UNIX_EPOCH) + moment.since(now)
}

/// Returns the current wall-clock time.
#[must_use]
pub(crate) fn now() -> SystemTime {
    let present = clock::now();
    time_of(present, present)
}

/// Like `time_of`, but returns seconds since the Unix epoch, for metrics.
#[must_use]
pub fn seconds_of(moment: Moment, now: Moment) -> f64 {
    time_of(moment, now).duration_since(SystemTime::UNIX_EPOCH).map_or(0.0, |since| since.as_secs_f64())
}
