//! Fault injection tests with real processes and seeded schedules. The same seeds also run without the quarantine, to
//! show that the checker detects two leaders.
//!
//! * `kind`: the kinds of faults;
//! * `schedule`: the faults of one run, within the protocol's assumptions;
//! * `world`, `inject`, `run`: the nodes, proxies and candidates, and the execution of a schedule;
//! * `verdict`: checks for overlaps, token order, wrong readiness, and leaderless gaps that no fault explains;
//! * `totals`: the summary of all runs.
//!
//! `BASE` repeats a whole test run, `SEED` repeats one schedule, and `SCHEDULES` sets their number. By default, CI
//! always runs the same schedules, and `SCALE=soak` draws new ones.

#![allow(
    unreachable_pub,
    clippy::unwrap_used,
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "a test may panic and print, and nothing here is anyone's API"
)]

mod inject;
mod kind;
mod run;
mod schedule;
mod totals;
mod verdict;
mod world;

use std::panic::AssertUnwindSafe;
use std::path::Path;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use run::Run;
use schedule::Schedule;
use test_support::{Rng, Scale, binary, boot_micros, figure, mutant_binary, numeric_setting, scale, selection};
use totals::Totals;

/// The number of schedules that a fast host runs concurrently.
const MAX_CONCURRENCY: usize = 6;
/// The number of schedules that covers every kind of fault. Smaller runs are for debugging.
pub const MIN_SCHEDULES: usize = 48;

#[test]
#[ignore = "needs redis-6.2, valkey"]
fn no_fault_makes_two_leaders_and_every_time_without_one_has_a_reason() {
    let seeds = seeds(MIN_SCHEDULES);
    let totals = Totals::default();
    let add = |seed, alone| match attempt(seed, &binary(), "product") {
        Ok(run) => totals.add(&run, alone),
        Err(panic) => totals.panicked(seed, &panic),
    };
    run_concurrently(&seeds, |_, seed| {
        add(seed, seeds.len() == 1);
        true
    });
    totals.inconclusive().into_iter().for_each(|seed| add(seed, true));
    totals.check(seeds.len());
}

/// Runs the same seeds in order until one produces two leaders.
#[test]
#[ignore = "needs mutants"]
fn without_the_quarantine_the_same_seeds_make_two_leaders() {
    let seeds = seeds(3 * MIN_SCHEDULES);
    let overlaps = std::sync::Mutex::new(Vec::new());
    let tried = AtomicUsize::new(0);
    run_concurrently(&seeds, |index, seed| {
        let run = attempt(seed, &mutant_binary("NoQuarantine"), "mutant");
        tried.fetch_add(1, Ordering::SeqCst);
        let found = run.ok().and_then(|run| run.verdict.report.overlaps.first().cloned());
        let is_found = found.is_some();
        overlaps.lock().unwrap().extend(found.map(|overlap| (index, seed, overlap)));
        !is_found
    });
    let mut found = overlaps.into_inner().unwrap();
    found.sort_by_key(|(index, ..)| *index);
    let tried = tried.into_inner();
    let Some((index, seed, overlap)) = found.first() else {
        assert!(tried < MIN_SCHEDULES, "the checker found no overlap in {tried} schedules without the quarantine");
        figure("faults without the quarantine", &format!("no overlap in {tried} schedules: too few to conclude"));
        return;
    };
    let lasted = overlap.millis.map_or_else(|| "to the end".to_owned(), |millis| format!("{millis} ms"));
    figure(
        "faults without the quarantine",
        &format!(
            "two leaders in {} of the first {tried} schedules of the same seeds; the first is number {}, SEED={seed}, \
             for {lasted}",
            found.len(),
            index + 1
        ),
    );
}

/// Returns `SEED` if it is set, and otherwise the scale's number of seeds, drawn from `BASE`.
fn seeds(in_ci: usize) -> Vec<u64> {
    static BASE: OnceLock<u64> = OnceLock::new();
    let count = numeric_setting("SCHEDULES");
    if let Some(seed) = numeric_setting("SEED") {
        return (0..count.unwrap_or(1)).map(|_| seed).collect();
    }
    let base = *BASE.get_or_init(|| {
        let drawn = || if selection() == Scale::Ci { 1 } else { boot_micros() % 1_000_000_000 };
        let base = numeric_setting("BASE").unwrap_or_else(drawn);
        println!("all seeds are drawn from BASE={base}");
        base
    });
    let mut rng = Rng::new(base);
    (0..count.unwrap_or_else(|| scale().pick(in_ci as u64, 10_000))).map(|_| rng.next_u64() >> 16).collect()
}

/// Returns the number of schedules that run concurrently. `scripts/test` sets `JOBS` to the number of integration tests
/// that this host can run at once, and a schedule has about as many processes as two of them.
fn concurrency() -> usize {
    numeric_setting::<usize>("JOBS").map_or(MAX_CONCURRENCY, |jobs| (jobs / 2).clamp(1, MAX_CONCURRENCY))
}

/// Calls `each` for the seeds in order, several at a time, until a call returns false.
fn run_concurrently(seeds: &[u64], each: impl Fn(usize, u64) -> bool + Sync) {
    let (next, enough) = (AtomicUsize::new(0), AtomicBool::new(false));
    std::thread::scope(|scope| {
        for _ in 0..concurrency().min(seeds.len()) {
            scope.spawn(|| {
                while !enough.load(Ordering::SeqCst) {
                    let index = next.fetch_add(1, Ordering::SeqCst);
                    let Some(seed) = seeds.get(index) else { return };
                    if !each(index, *seed) {
                        enough.store(true, Ordering::SeqCst);
                    }
                }
            });
        }
    });
}

/// Runs a schedule. Returns the panic message if the harness fails.
fn attempt(seed: u64, program: &Path, kind: &str) -> Result<Run, String> {
    let run = || Run::of(Schedule::draw(seed), program.to_owned(), format!("faults-{kind}-{seed}"));
    std::panic::catch_unwind(AssertUnwindSafe(run)).map_err(|panic| {
        let text = panic.downcast_ref::<String>().cloned();
        text.or_else(|| panic.downcast_ref::<&str>().map(ToString::to_string)).unwrap_or_default()
    })
}
