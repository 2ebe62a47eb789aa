//! Tracks the lag of the event loop.

use std::time::Duration;

use crate::clock::Moment;

/// The largest event loop lag in the current and the previous minute. Scrapes do not reset it, so every scraper sees
/// it.
#[derive(Debug, Default)]
pub(super) struct Lag {
    current: Duration,
    previous: Duration,
    /// The minute of `current`, counted from the clock's origin.
    minute: u64,
}

impl Lag {
    pub(super) fn record(&mut self, lag: Duration, now: Moment) {
        self.advance(now);
        self.current = self.current.max(lag);
    }

    pub(super) fn worst(&mut self, now: Moment) -> Duration {
        self.advance(now);
        self.current.max(self.previous)
    }

    fn advance(&mut self, now: Moment) {
        let minute = now.since(Moment::default()).as_secs() / 60;
        // A scrape may have read the clock before the event loop did.
        if minute <= self.minute {
            return;
        }

        let previous = if minute == self.minute + 1 { self.current } else { Duration::ZERO };
        *self = Self { current: Duration::ZERO, previous, minute };
    }
}
