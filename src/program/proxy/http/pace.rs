//! Recognises a connection that carries one request right after the other.

use std::time::Duration;

use crate::clock::Moment;

/// A connection is busy after this many requests, each of which began within [`BUSY_INTERVAL`] of the one before.
const BUSY_REQUESTS: u32 = 32;
/// This is far below the time for which the leader keeps a standing admission, and leaves room for delays.
const BUSY_INTERVAL: Duration = Duration::from_millis(20);

/// The pace of a client's requests on one connection to the leader.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Pace {
    last_request: Moment,
    in_a_row: u32,
}

impl Pace {
    /// Counts a request, and returns true if the connection is busy.
    pub(super) fn count(&mut self, now: Moment) -> bool {
        let is_prompt = now.since(std::mem::replace(&mut self.last_request, now)) < BUSY_INTERVAL;
        self.in_a_row = if is_prompt { self.in_a_row.saturating_add(1) } else { 0 };
        self.in_a_row >= BUSY_REQUESTS
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_connection_is_busy_only_after_many_prompt_requests_in_a_row() {
        let mut pace = Pace::default();
        let mut now = Moment::from_micros(1_000_000);
        for _ in 0..2 {
            now = now + BUSY_INTERVAL;
            assert!(!pace.count(now));
            for number in 1..=BUSY_REQUESTS + 1 {
                now = now + BUSY_INTERVAL / 2;
                assert_eq!(pace.count(now), number >= BUSY_REQUESTS, "{number}");
            }
        }
    }
}
