//! Exponential backoff with jitter, so that replicas that failed together do not retry together.

use std::time::Duration;

use crate::util::random;

/// A delay that doubles after each try.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Backoff {
    first: Duration,
    next: Duration,
}

impl Backoff {
    /// Creates a backoff with the initial delay `first`.
    pub(crate) const fn new(first: Duration) -> Self {
        Self { first, next: first }
    }

    /// Returns the next delay, capped at `limit`.
    pub(crate) fn pause(&mut self, limit: Duration) -> Duration {
        let pause = self.next;
        self.next = pause.saturating_mul(2);
        pause.min(limit)
    }

    /// Returns the next delay after a try that lasted `ran`. A try that outlasted the pending delay resets the backoff.
    pub(crate) fn pause_after(&mut self, ran: Duration, limit: Duration) -> Duration {
        if ran >= self.next.min(limit) {
            self.reset();
        }
        self.pause(limit)
    }

    /// Resets the backoff to its initial delay.
    pub(crate) const fn reset(&mut self) {
        self.next = self.first;
    }
}

/// Adds jitter: returns a random duration between `least * pause` and `pause`.
pub(crate) fn spread(pause: Duration, least: f64) -> Duration {
    const STEPS: u32 = 1 << 20;
    let part = random::below(STEPS.into()) as f64 / f64::from(STEPS);
    pause.mul_f64(least + (1.0 - least) * part)
}

/// Sleeps before a retry, where an immediate retry would only add load.
#[expect(
    clippy::disallowed_methods,
    reason = "there is no condition to wait for, and a late retry after a suspend is harmless"
)]
pub(crate) async fn sleep(pause: Duration) {
    tokio::time::sleep(pause).await;
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);
    const MINUTE: Duration = Duration::from_secs(60);

    #[test]
    fn pauses_double_up_to_the_limit_and_reset_after_a_longer_run() {
        let mut backoff = Backoff::new(SECOND);
        let pauses: Vec<u64> = (0..8).map(|_| backoff.pause_after(SECOND / 20, MINUTE).as_secs()).collect();
        assert_eq!(pauses, [1, 2, 4, 8, 16, 32, 60, 60]);
        assert_eq!(backoff.pause_after(MINUTE + SECOND, MINUTE), SECOND);
        assert_eq!(backoff.pause_after(Duration::ZERO, MINUTE), 2 * SECOND);
        backoff.reset();
        assert_eq!(backoff.pause(MINUTE), SECOND);
    }

    #[test]
    fn pauses_never_overflow() {
        let mut backoff = Backoff::new(SECOND);
        assert!((0..200).map(|_| backoff.pause(MINUTE)).all(|pause| pause <= MINUTE));
    }

    #[test]
    fn a_spread_pause_stays_within_its_bounds() {
        let pauses: Vec<Duration> = (0..100).map(|_| spread(MINUTE, 0.75)).collect();
        assert!(pauses.iter().all(|pause| (MINUTE * 3 / 4..=MINUTE).contains(pause)), "{pauses:?}");
        assert!(pauses.iter().any(|pause| *pause != pauses[0]));
    }
}
