//! Callers that send at a fixed rate and never retry. Callers that wait for each answer would hide an outage.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, channel};
use std::time::Duration;

use crate::repeated::Repeated;
use crate::wait::{boot_ms, eventually, let_time_pass, wall_micros};

/// Longer than any hold limit in the tests, so that the proxy's own response is seen.
pub const PATIENCE: Duration = Duration::from_mins(2);

/// Returns the ID of a request that is about to be sent: the time on the wall clock, made unique in this process.
pub fn request_id() -> u64 {
    static LAST: AtomicU64 = AtomicU64::new(0);
    LAST.fetch_max(wall_micros(), Ordering::Relaxed);
    LAST.fetch_add(1, Ordering::Relaxed)
}

/// One request. Times are milliseconds of the boot clock.
#[derive(Debug)]
pub struct Call {
    pub id: u64,
    pub sent: u64,
    pub ended: u64,
    /// The reason for which it failed.
    pub error: Option<String>,
}

/// The running callers.
pub struct FixedRate {
    /// The loop that starts the requests, and counts them.
    schedule: Repeated<u64>,
    finished: Receiver<Call>,
    /// The calls that have been taken from `finished`.
    calls: RefCell<Vec<Call>>,
}

/// The results of [`FixedRate`], in the order in which the requests were sent.
pub struct Calls(pub Vec<Call>);

impl FixedRate {
    /// Calls `send` `rate` times a second, each time on a thread of its own, with the request's position and its ID.
    pub fn start(rate: u64, send: impl Fn(u64, u64) -> Result<(), String> + Send + Sync + 'static) -> Self {
        let send = Arc::new(send);
        let began = boot_ms();
        let (results, finished) = channel();
        let schedule = Repeated::start(Duration::ZERO, move |started: &mut u64| {
            let position = *started;
            let send = Arc::clone(&send);
            let results = results.clone();
            // The thread is detached, because a finished one would keep its stack until it is joined.
            std::thread::spawn(move || {
                let id = request_id();
                let sent = boot_ms();
                let error = send(position, id).err();
                // The receiver is gone only if the test has dropped the callers.
                let _ = results.send(Call { id, sent, ended: boot_ms(), error });
            });
            *started += 1;
            // The schedule follows the clock, so a stall of this thread does not lower the rate.
            let due = began + *started * 1000 / rate;
            let_time_pass("the next request is due", Duration::from_millis(due.saturating_sub(boot_ms())));
        });
        Self { schedule, finished, calls: RefCell::default() }
    }

    /// Waits until a request that was sent after this time has succeeded, and returns the time of the first answer.
    #[track_caller]
    pub fn first_success_after(&self, time: u64) -> u64 {
        let mut calls = self.calls.borrow_mut();
        eventually("a request succeeds", PATIENCE, || {
            calls.extend(self.finished.try_iter());
            calls.iter().filter(|call| call.error.is_none() && call.sent > time).map(|call| call.ended).min()
        })
    }

    /// Waits until a request has succeeded that was sent at least a second after this call.
    #[track_caller]
    pub fn wait_served(&self) {
        self.first_success_after(boot_ms() + 1000);
    }

    /// Stops sending, and waits for the outstanding requests.
    pub fn finish(self) -> Calls {
        let started = self.schedule.finish();
        let mut calls = self.calls.into_inner();
        calls.extend(self.finished);
        assert_eq!(calls.len() as u64, started, "a caller has panicked");
        calls.sort_by_key(|call| call.sent);
        Calls(calls)
    }

    /// Stops after the next success, and asserts that no request has failed.
    #[track_caller]
    pub fn finish_without_failure(self) -> Calls {
        self.first_success_after(boot_ms());
        let calls = self.finish();
        assert_eq!(calls.failed(), 0, "{calls}");
        calls
    }
}

impl Calls {
    /// Returns the number of failed requests.
    pub fn failed(&self) -> usize {
        self.failures().count()
    }

    /// Returns the failed requests.
    pub fn failures(&self) -> impl DoubleEndedIterator<Item = &Call> {
        self.0.iter().filter(|call| call.error.is_some())
    }

    /// Returns the successful requests.
    pub fn successes(&self) -> impl Iterator<Item = &Call> {
        self.0.iter().filter(|call| call.error.is_none())
    }

    /// Returns the duration of the slowest successful request, in milliseconds.
    pub fn longest_wait(&self) -> u64 {
        self.successes().map(|call| call.ended - call.sent).max().unwrap_or_default()
    }
}

impl fmt::Display for Calls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let seconds = |millis| Duration::from_millis(millis).as_secs_f64();
        let slowest = seconds(self.longest_wait());
        write!(f, "{} requests, slowest success {slowest:.2} s, {} failed", self.0.len(), self.failed())?;
        let Some((first, last)) = self.failures().next().zip(self.failures().next_back()) else { return Ok(()) };
        let mut errors: BTreeMap<&str, usize> = BTreeMap::new();
        for error in self.failures().filter_map(|call| call.error.as_deref()) {
            *errors.entry(error).or_default() += 1;
        }
        write!(f, " within {:.2} s: {errors:?}", seconds(last.sent - first.sent))
    }
}
