//! The test runner. It runs the stages in order, and the cases of each stage concurrently.

use std::panic::{self, AssertUnwindSafe};
use std::process::ExitCode;
use std::thread::{self, ScopedJoinHandle};
use std::time::Duration;

use redleader::clock;

use crate::cluster::Cluster;
use test_support::figures::setting;
use test_support::wait::{let_time_pass, within};
use test_support::{Scale, scale};

/// An end-to-end test case.
#[derive(Clone, Copy)]
pub struct Case {
    /// The name, which command-line filters match against.
    pub name: &'static str,
    /// A description of the tested behaviour, for `--list`.
    pub description: &'static str,
    /// The stage in which the case runs.
    pub stage: Stage,
    /// True if the case runs only with SCALE=soak, or when it is named.
    pub is_soak_only: bool,
    /// Installs what only this case needs. It runs first, because the cluster's network namespace has no egress.
    /// It must not start a `Process`, because the first one decides the network namespace of all.
    pub install: Option<fn()>,
    /// The test function, which panics on failure.
    pub run: fn(&Cluster),
}

impl Case {
    /// Creates a case in the stage [`Stage::Together`].
    pub const fn new(name: &'static str, run: fn(&Cluster), description: &'static str) -> Self {
        Self { name, description, stage: Stage::Together, is_soak_only: false, install: None, run }
    }

    /// Moves the case to another stage.
    pub const fn in_stage(self, stage: Stage) -> Self {
        Self { stage, ..self }
    }

    /// Leaves the case out of a run with SCALE=ci.
    pub const fn soak_only(self) -> Self {
        Self { is_soak_only: true, ..self }
    }

    /// Calls `install` before the cluster starts, if the case is selected.
    pub const fn after_installing(self, install: fn()) -> Self {
        Self { install: Some(install), ..self }
    }
}

/// A group of cases that do not run alongside those of other groups.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Stage {
    /// Does not disturb other cases.
    Together,
    /// Changes admission for all namespaces.
    Admission,
    /// Depends on the timers of host processes on a Lease, which the CPU load of starting pods would distort.
    Trials,
    /// Measures times that the load of any other case would distort.
    Idle,
    /// Makes etcd reject all writes.
    Etcd,
    /// Stops the API server.
    Api,
    /// Needs the output of `make release`, which uses all CPUs for many minutes.
    Released,
    /// Removes a Kubernetes node, and brings it back.
    Reboot,
    /// Permanently removes a Kubernetes node, or leaves packet filter rules for all pods behind.
    Node,
    /// Enforces NetworkPolicies from its start, which a case of the previous stage must not meet.
    Policies,
}

impl Stage {
    /// All stages, in the order in which they run.
    const ALL: [Self; 10] = [
        Self::Together,
        Self::Admission,
        Self::Trials,
        Self::Idle,
        Self::Etcd,
        Self::Api,
        Self::Released,
        Self::Reboot,
        Self::Node,
        Self::Policies,
    ];

    /// Returns the number of cases that run at once.
    const fn concurrency(self) -> usize {
        // Each of these cases needs an idle host, or it stops the API server, removes the same Kubernetes node or starts
        // the same controller, and would do so while another still places its pods.
        if matches!(self, Self::Idle | Self::Api | Self::Reboot | Self::Policies) { 1 } else { MAX_CONCURRENT }
    }
}

/// Skips the current case. `how` explains how to run it.
pub fn not_run(how: &str) -> ! {
    panic::resume_unwind(Box::new(NotRun(how.to_owned())))
}

/// Lists a part of a case in the summary, unless SCALE=soak runs it.
pub fn reduced_in_ci(left_out: &str) {
    if scale() == Scale::Ci {
        println!("not run: {left_out} (SCALE=soak make e2e)");
    }
}

/// Returns all items with SCALE=soak. Otherwise, returns those that `is_in_ci` accepts, and lists `left_out` in the
/// summary.
pub fn sample<T>(left_out: &str, items: impl IntoIterator<Item = T>, is_in_ci: impl Fn(&T) -> bool) -> Vec<T> {
    reduced_in_ci(left_out);
    let chosen: Vec<T> = items.into_iter().filter(|item| scale() == Scale::Soak || is_in_ci(item)).collect();
    assert!(!chosen.is_empty(), "the sample is empty: {left_out}");
    chosen
}

/// Runs a test with each item at the same time.
pub fn in_parallel<T: Send>(items: impl IntoIterator<Item = T>, test: impl Fn(T) + Sync) {
    thread::scope(|scope| {
        for item in items {
            scope.spawn(|| test(item));
        }
    });
}

struct NotRun(String);

/// The outcome of a case.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Outcome {
    Passed,
    Failed,
    NotRun,
}

/// Number of concurrent cases. Each spends most of its time waiting for kubelets.
const MAX_CONCURRENT: usize = 5;

/// The load average per core above which the soak starts no further case.
const MAX_LOAD_PER_CORE: f64 = 5.0;

/// The time that a new case needs to show in the load average.
const LOAD_DELAY: Duration = Duration::from_secs(20);

/// Starts the cluster, runs the selected cases, stops the cluster and prints a summary.
pub fn run(cases: Vec<Case>, words: &[String]) -> ExitCode {
    let is_named = |case: &Case| words.iter().any(|word| case.name.contains(word));
    let runs_by_default = |case: &Case| (case.stage != Stage::Released && !case.is_soak_only) || scale() == Scale::Soak;
    let (selected, left_out): (Vec<Case>, Vec<Case>) =
        cases.into_iter().partition(|case| if words.is_empty() { runs_by_default(case) } else { is_named(case) });
    for case in left_out.iter().filter(|_| words.is_empty()) {
        let how = if case.is_soak_only { "SCALE=soak make e2e" } else { "scripts/test release" };
        println!("not run: {} ({how})", case.name);
    }
    if selected.is_empty() {
        eprintln!("no case matches; use --list to see all cases");
        return ExitCode::from(64);
    }
    for install in selected.iter().filter_map(|case| case.install) {
        install();
    }
    let cluster = Cluster::up();
    let outcomes: Vec<Outcome> =
        Stage::ALL.into_iter().flat_map(|stage| run_stage(stage, &selected, &cluster)).collect();
    if setting("KEEP").is_none() && setting("REUSE").is_none() {
        cluster.down();
    }
    let count = |wanted| outcomes.iter().filter(|outcome| **outcome == wanted).count();
    let (passed, failed, ignored) = (count(Outcome::Passed), count(Outcome::Failed), count(Outcome::NotRun));
    let word = if failed == 0 { "ok" } else { "FAILED" };
    println!("test result: {word}. {passed} passed; {failed} failed; {ignored} ignored");
    if failed == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

/// Runs the cases of one stage, and starts them in their order.
fn run_stage(stage: Stage, cases: &[Case], cluster: &Cluster) -> Vec<Outcome> {
    thread::scope(|scope| {
        let mut started: Vec<ScopedJoinHandle<'_, Outcome>> = Vec::new();
        for case in cases.iter().filter(|case| case.stage == stage) {
            while !may_start_case(stage, &started) {
                let_time_pass("the polling interval", Duration::from_millis(100));
            }

            let thread = scope.spawn(|| run_one(case, cluster));
            if scale() == Scale::Soak {
                within(LOAD_DELAY, || thread.is_finished().then_some(()));
            }
            started.push(thread);
        }

        started.into_iter().map(|thread| thread.join().expect("run_one catches panics")).collect()
    })
}

/// Returns true if another case of this stage may start.
fn may_start_case(stage: Stage, started: &[ScopedJoinHandle<'_, Outcome>]) -> bool {
    let running = started.iter().filter(|thread| !thread.is_finished()).count();
    // One case of the soak can install nine Helm releases at once. Five such cases would overload two cores, and miss
    // their time bounds.
    let is_too_busy = scale() == Scale::Soak && load_per_core() > MAX_LOAD_PER_CORE;
    running == 0 || (running < stage.concurrency() && !is_too_busy)
}

/// Returns the host's load average of the last minute, divided by its number of cores.
fn load_per_core() -> f64 {
    let averages = std::fs::read_to_string("/proc/loadavg").expect("Linux has /proc/loadavg");
    let load: f64 = averages.split(' ').next().and_then(|load| load.parse().ok()).expect("a load average");
    let cores = thread::available_parallelism().expect("the number of cores is known");
    load / cores.get() as f64
}

fn run_one(case: &Case, cluster: &Cluster) -> Outcome {
    let began = clock::now();
    let done = panic::catch_unwind(AssertUnwindSafe(|| (case.run)(cluster)));
    let took = clock::now().since(began).as_secs();
    let outcome = match &done {
        Ok(()) => Outcome::Passed,
        Err(err) => match err.downcast_ref::<NotRun>() {
            Some(NotRun(how)) => {
                println!("not run: {} ({how})", case.name);
                Outcome::NotRun
            }
            None => Outcome::Failed,
        },
    };
    let word = match outcome {
        Outcome::Passed => "ok",
        Outcome::Failed => "FAILED",
        Outcome::NotRun => "ignored",
    };
    println!("test {} ... {word} ({took} s)", case.name);
    outcome
}
