//! The boot clock, and helpers that poll for a condition. This is the only module in which tests sleep.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use redleader::clock;

/// The usual timeout for a condition that should hold almost at once, with room for a busy host.
pub const SOON: Duration = Duration::from_secs(20);
/// The timeout for a condition that needs no timer to expire, only a round trip.
pub const AT_ONCE: Duration = Duration::from_secs(3);
/// The timeout for a single command, or for an election with a short TTL.
pub const BRIEF: Duration = Duration::from_secs(10);
/// The timeout for a condition that needs several TTLs or processes.
pub const SLOW: Duration = Duration::from_secs(30);
/// The timeout for a condition that needs the default TTL, a database or another slow program.
pub const LONG: Duration = Duration::from_secs(60);

/// The minimum pause between polls. It is short compared with every bound that a test asserts.
const MIN_POLL_INTERVAL: Duration = Duration::from_millis(3);
/// A sufficient pause after a poll that sends a request to another process.
const BETWEEN_REQUESTS: Duration = Duration::from_millis(20);
/// The maximum pause, for polls that run a whole command.
const MAX_POLL_INTERVAL: Duration = Duration::from_millis(400);
/// The initial period of fast polling. After it, the pause grows by 1/25 of the additional time waited.
const FAST_POLLING_PERIOD: Duration = Duration::from_secs(5);

/// Returns the milliseconds since boot, on the clock that redleader logs.
pub fn boot_ms() -> u64 {
    clock::now().as_millis()
}

/// Returns the microseconds since boot.
pub fn boot_micros() -> u64 {
    clock::now().as_micros()
}

/// Returns the microseconds on the wall clock, which is the only clock that all languages in `tests/programs/apps`
/// share.
#[expect(clippy::disallowed_methods, reason = "the apps log this clock")]
pub fn wall_micros() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_micros().try_into().unwrap()
}

/// Polls `poll` until it returns a value. Panics with `what` if that takes longer than `deadline`.
#[track_caller]
pub fn eventually<T>(what: &str, deadline: Duration, mut poll: impl FnMut() -> Option<T>) -> T {
    let began = clock::now();
    loop {
        let polled = clock::now();
        if let Some(found) = poll() {
            return found;
        }
        let waited = clock::now().since(began);
        assert!(waited < deadline, "timed out after {} ms waiting for: {what}", waited.as_millis());
        pause_after(clock::now().since(polled), polled.since(began));
    }
}

/// Polls `holds` until it returns true. Panics with `what` if that takes longer than `deadline`.
#[track_caller]
pub fn wait_until(what: &str, deadline: Duration, mut holds: impl FnMut() -> bool) {
    eventually(what, deadline, || holds().then_some(()));
}

/// Polls `poll` until it returns a value, for at most `duration`.
pub fn within<T>(duration: Duration, mut poll: impl FnMut() -> Option<T>) -> Option<T> {
    let began = clock::now();
    loop {
        let polled = clock::now();
        let found = poll();
        if found.is_some() || polled.since(began) >= duration {
            return found;
        }
        pause_after(clock::now().since(polled), polled.since(began));
    }
}

/// Polls `holds` for `duration`, and panics with `what` as soon as it returns false.
#[track_caller]
pub fn stays_true(what: &str, duration: Duration, mut holds: impl FnMut() -> bool) {
    let began = clock::now();
    loop {
        let passed = clock::now().since(began);
        assert!(holds(), "no longer true after {} ms: {what}", passed.as_millis());
        if passed >= duration {
            return;
        }
        pause_after(clock::now().since(began).saturating_sub(passed), passed);
    }
}

/// Sleeps for a multiple of the last poll's duration, so that polling does not load the host.
fn pause_after(poll: Duration, waited: Duration) {
    let min_pause = (poll * 50).clamp(MIN_POLL_INTERVAL, BETWEEN_REQUESTS);
    pause((poll * 9).max(waited.saturating_sub(FAST_POLLING_PERIOD) / 25).clamp(min_pause, MAX_POLL_INTERVAL));
}

/// Sleeps in tests where the passing of time matters, such as for an expiry or a paused process. To wait for a
/// condition, use [`eventually`].
pub fn let_time_pass(_reason: &str, duration: Duration) {
    pause(duration);
}

/// Blocks the current thread.
pub(super) fn pause(duration: Duration) {
    std::thread::sleep(duration);
}

/// Sleeps asynchronously, to simulate a slow server.
#[expect(clippy::disallowed_methods, reason = "simulates latency and waits for no condition")]
pub async fn be_slow(duration: Duration) {
    tokio::time::sleep(duration).await;
}
