//! Replica timers for tests with time bounds, and a retry for a bound that a host stall explains.

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, Location, catch_unwind, resume_unwind};
use std::sync::{Mutex, Once};
use std::time::Duration;

use rustix::thread::{CpuSet, sched_getaffinity, sched_setaffinity};

use super::process::lock;
use super::replica::ReplicaOptions;
use super::safety::{has_violation, record_retry};
use super::wait::{boot_ms, pause, wait_until};

const MAX_TTL: u64 = 8000;
/// The interval of the threads that measure stalls, and the shortest stall that counts, in milliseconds.
const TICK: u64 = 10;

/// The start and the length of every stall since the first test began, in milliseconds.
static STALLS: Mutex<Vec<(u64, u64)>> = Mutex::new(Vec::new());
/// The boot time up to which `STALLS` is complete, for each processor.
static MEASURED: Mutex<BTreeMap<usize, u64>> = Mutex::new(BTreeMap::new());

/// The panic payload of [`Timers::assert_within`].
struct MissedBound {
    by: u64,
    message: String,
}

/// The timers of a test's replicas, in milliseconds, as defined in docs/concepts/timing.md.
#[derive(Clone, Copy, Debug)]
pub struct Timers {
    pub ttl: u64,
    pub valid: u64,
    pub quarantine: u64,
    pub renew: u64,
    pub grace: u64,
    pub node_timeout: u64,
    /// The acquisition time: the two rounds that a standby may take to win a free lock.
    pub acquisition: u64,
}

impl Timers {
    /// Returns the defaults for this TTL, but with twice the node timeout.
    fn of(ttl: u64) -> Self {
        Self {
            ttl,
            valid: ttl * 9 / 10,
            quarantine: ttl * 11 / 10,
            renew: ttl / 4,
            grace: ttl / 8,
            node_timeout: ttl / 10,
            acquisition: ttl / 5,
        }
    }

    /// Returns these timers for an election on exactly one Redis node, whose quarantine is longer.
    pub fn on_single_node(self) -> Self {
        Self { quarantine: self.quarantine * 3 / 2, ..self }
    }

    /// Returns the options for a replica with these timers.
    pub fn replica(self, lock: &str, identity: &str, nodes: &[String]) -> ReplicaOptions {
        ReplicaOptions::new(lock, identity, nodes)
            .args(["--ttl", &format!("{}ms", self.ttl)])
            .args(["--node-timeout", &format!("{}ms", self.node_timeout)])
            // This matches the default for TTLs of a realistic length.
            .args(["--connect-timeout", &format!("{}ms", self.ttl / 4)])
    }

    /// Asserts that `what` took at most `bound` milliseconds. This is the only failure that [`with_timers`] retries.
    #[track_caller]
    pub fn assert_within(self, what: &str, took: u64, bound: u64) {
        if took > bound {
            let (at, ttl) = (Location::caller(), self.ttl);
            let message = format!("{at}: {what} took {took} ms, and the bound is {bound} ms at a TTL of {ttl} ms");
            resume_unwind(Box::new(MissedBound { by: took - bound, message }));
        }
    }
}

/// Runs a test whose bounds follow from its timers.
///
/// If the test misses a bound of [`Timers::assert_within`] by at most twice the longest host stall during that try, it
/// runs again with doubled timers. Twice, because a request and its reply can each be delayed.
/// Other failures propagate.
pub fn with_timers(test: impl Fn(Timers)) {
    with_timers_from(1000, test);
}

/// Like [`with_timers`], starting with this TTL.
pub fn with_timers_from(ttl: u64, test: impl Fn(Timers)) {
    measure_stalls();
    let mut timers = Timers::of(ttl);
    loop {
        let began = boot_ms();
        let Err(panic) = catch_unwind(AssertUnwindSafe(|| test(timers))) else { return };
        let missed = panic.downcast::<MissedBound>().unwrap_or_else(|other| resume_unwind(other));
        let stall = longest_stall(began, boot_ms());
        let message = format!("{}; the longest host stall was {stall} ms", missed.message);
        assert!(missed.by <= 2 * stall && timers.ttl < MAX_TTL && !has_violation(), "{message}");
        record_retry(&message);
        timers = Timers::of(timers.ttl * 2);
    }
}

/// Returns the longest host stall between two boot times, in milliseconds. It knows only the stalls since
/// [`measure_stalls`] was called.
pub fn longest_stall(from: u64, to: u64) -> u64 {
    let is_measured = || lock(&MEASURED).values().all(|until| *until >= to);
    wait_until("every processor has reported its stalls", Duration::from_mins(1), is_measured);
    let during = |(start, length): &(u64, u64)| (start + length).min(to).saturating_sub(from.max(*start));
    lock(&STALLS).iter().map(during).max().unwrap_or(0)
}

/// Starts measuring host stalls, with one thread for each processor because a hypervisor stalls them one at a time.
pub fn measure_stalls() {
    static STARTED: Once = Once::new();
    STARTED.call_once(|| {
        let allowed = sched_getaffinity(None).expect("a process can read its CPU affinity");
        for processor in (0..CpuSet::MAX_CPU).filter(|processor| allowed.is_set(*processor)) {
            let now = boot_ms();
            lock(&MEASURED).insert(processor, now);
            std::thread::spawn(move || measure_processor(processor, now));
        }
    });
}

fn measure_processor(processor: usize, mut last: u64) -> ! {
    let mut only = CpuSet::new();
    only.set(processor);
    sched_setaffinity(None, &only).expect("a thread can be pinned to an allowed processor");
    loop {
        pause(Duration::from_millis(TICK));
        let now = boot_ms();
        let late = now.saturating_sub(last + TICK);
        if late >= TICK {
            lock(&STALLS).push((last + TICK, late));
        }
        lock(&MEASURED).insert(processor, now);
        last = now;
    }
}
