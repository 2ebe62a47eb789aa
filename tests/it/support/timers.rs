//! Timers that grow on a busy machine, so that it makes a test slower and does not make it fail.

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::{Mutex, Once};
use std::time::Duration;

use rustix::thread::{CpuSet, sched_getaffinity, sched_setaffinity};

use super::figures::figure;
use super::process::lock;
use super::replica::ReplicaOptions;
use super::wait::{boot_ms, pause};

const MAX_TTL: u64 = 8000;
/// A machine that wakes a sleeping thread so many milliseconds late keeps a working one waiting much longer.
const MIN_DELAY: u64 = 10;
/// Failures that no delay excuses.
const FINAL: [&str; 2] = ["two leaders: ", "a token did not grow"];

/// Every delay since the first test began, in milliseconds.
static DELAYS: Mutex<Vec<u64>> = Mutex::new(Vec::new());

/// The timers of a test's replicas, in milliseconds, with the names of docs/tuning.md.
#[derive(Clone, Copy, Debug)]
pub struct Timers {
    pub ttl: u64,
    pub valid: u64,
    pub quarantine: u64,
    pub renew: u64,
    pub grace: u64,
    pub node_timeout: u64,
    /// What a standby may take to win a free lock: two rounds.
    pub find: u64,
}

impl Timers {
    /// The defaults for this ttl, but with twice the node timeout.
    fn of(ttl: u64) -> Self {
        Self {
            ttl,
            valid: ttl * 9 / 10,
            quarantine: ttl * 11 / 10,
            renew: ttl / 4,
            grace: ttl / 8,
            node_timeout: ttl / 10,
            find: ttl / 5,
        }
    }

    /// A replica with these timers.
    pub fn replica(self, lock: &str, identity: &str, nodes: &[String]) -> ReplicaOptions {
        ReplicaOptions::new(lock, identity, nodes)
            .args(["--ttl", &format!("{}ms", self.ttl)])
            .args(["--node-timeout", &format!("{}ms", self.node_timeout)])
            // As by default, for a ttl that is not as short as in a test.
            .args(["--connect-timeout", &format!("{}ms", self.ttl / 4)])
    }
}

/// Runs a test whose bounds follow from its timers.
///
/// The bounds assume that the machine runs each process in time. If the test fails and the machine was measured to be
/// late, that is reported as a figure, and the test runs again with timers twice as long.
pub fn with_timers(test: impl Fn(Timers)) {
    with_timers_from(1000, test);
}

/// The same, beginning with this ttl.
pub fn with_timers_from(ttl: u64, test: impl Fn(Timers)) {
    let mut timers = Timers::of(ttl);
    loop {
        let (result, late) = longest_delay_during(|| catch_unwind(AssertUnwindSafe(|| test(timers))));
        let Err(panic) = result else { return };
        let literal = panic.downcast_ref::<&str>().copied().unwrap_or_default();
        let message = panic.downcast_ref::<String>().map_or(literal, String::as_str);
        if late < MIN_DELAY || timers.ttl >= MAX_TTL || FINAL.iter().any(|words| message.contains(words)) {
            resume_unwind(panic);
        }
        figure(
            &format!("repeated with longer timers, {}", std::thread::current().name().unwrap_or_default()),
            &format!("the machine was {late} ms late at a ttl of {} ms: {message:.200}", timers.ttl),
        );
        timers = Timers::of(timers.ttl * 2);
    }
}

/// The result of `job`, and by how many milliseconds a sleeping thread woke up late meanwhile, on any processor: the host
/// of a virtual machine holds up one of them at a time.
fn longest_delay_during<T>(job: impl FnOnce() -> T) -> (T, u64) {
    static WATCHERS: Once = Once::new();
    WATCHERS.call_once(|| {
        let allowed = sched_getaffinity(None).expect("a process may ask for its processors");
        for processor in (0..CpuSet::MAX_CPU).filter(|processor| allowed.is_set(*processor)) {
            std::thread::spawn(move || note_delays(processor));
        }
    });
    let before = lock(&DELAYS).len();
    let result = job();
    (result, lock(&DELAYS)[before..].iter().copied().max().unwrap_or(0))
}

fn note_delays(processor: usize) -> ! {
    const TICK: u64 = 10;
    let mut only = CpuSet::new();
    only.set(processor);
    sched_setaffinity(None, &only).expect("a thread may keep to one of its processors");
    let mut last = boot_ms();
    loop {
        pause(Duration::from_millis(TICK));
        let now = boot_ms();
        let late = now.saturating_sub(last + TICK);
        if late >= MIN_DELAY {
            lock(&DELAYS).push(late);
        }
        last = now;
    }
}
