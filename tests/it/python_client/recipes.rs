//! The guide's recipes for work inside a web server, as printed, on two replicas with several workers each.

mod shared_store;
mod soak;
mod trial;

use std::time::Duration;

use rustix::process::Signal;

use test_support::python_client::PERIOD;
use test_support::witness::signal;
use test_support::{assert_safe, figure, let_time_pass, wait_until};

use trial::{Pod, Recipe, TIMEOUT, Trial, Variant};

/// The last heartbeat of a complete job of 20 s, with a second for a busy host.
const LONG_JOB: Duration = Duration::from_secs(19);

#[test]
#[ignore = "needs python-libraries"]
fn a_store_in_memory_runs_each_tick_once() {
    runs_each_tick_once(Recipe::MemoryStore, &[]);
}

#[test]
#[ignore = "needs postgresql, python-libraries"]
fn a_shared_store_runs_each_tick_once() {
    runs_each_tick_once(Recipe::SharedStore, &[]);
}

#[test]
#[ignore = "needs python-libraries"]
fn a_check_runs_each_tick_once() {
    runs_each_tick_once(Recipe::Check, &[]);
}

#[test]
#[ignore = "needs python-libraries"]
fn a_check_runs_each_tick_once_under_gevent() {
    runs_each_tick_once(Recipe::Check, &["--worker-class=gevent"]);
}

#[test]
#[ignore = "needs python-libraries"]
fn a_coroutine_runs_each_tick_once() {
    runs_each_tick_once(Recipe::Coroutine, &[]);
}

#[test]
#[ignore = "needs python-libraries"]
fn an_async_scheduler_runs_each_tick_once() {
    runs_each_tick_once(Recipe::AsyncScheduler, &[]);
}

#[test]
#[ignore = "needs python-libraries"]
fn a_store_in_memory_does_not_overlap_at_a_handover() {
    never_overlaps(Recipe::MemoryStore, &[Fault::Resign]);
}

#[test]
#[ignore = "needs python-libraries"]
fn an_async_scheduler_does_not_overlap_at_a_handover() {
    never_overlaps(Recipe::AsyncScheduler, &[Fault::Resign]);
}

#[test]
#[ignore = "needs python-libraries"]
fn a_coroutine_finishes_its_job_at_sigterm() {
    finishes_its_job_at_sigterm(Recipe::Coroutine);
}

#[test]
#[ignore = "needs python-libraries"]
fn a_store_in_memory_repeats_no_tick_with_clock_skew() {
    repeats_no_tick_with_clock_skew(Recipe::MemoryStore);
}

#[test]
#[ignore = "needs python-libraries"]
fn a_store_in_memory_doubles_ticks_with_a_plain_check_alone() {
    doubles_ticks_without_the_package(Recipe::MemoryStore);
}

#[test]
#[ignore = "needs postgresql, python-libraries"]
fn a_shared_store_doubles_ticks_with_a_plain_check_alone() {
    doubles_ticks_without_the_package(Recipe::SharedStore);
}

#[test]
#[ignore = "needs python-libraries"]
fn a_coroutine_doubles_ticks_with_a_plain_check_alone() {
    doubles_ticks_without_the_package(Recipe::Coroutine);
}

/// Kills the working process, and then hands over in the middle of a job, which must finish.
fn runs_each_tick_once(recipe: Recipe, flags: &'static [&'static str]) {
    let trial = Trial::start(recipe, Variant { flags, has_older_sidecar: true, ..Variant::default() });
    let at_rest = trial.next_tick();

    let_time_pass("the next tick is as far away as the last", PERIOD / 2);
    signal(at_rest.pid, Signal::KILL);
    let after_kill = trial.next_tick();
    assert_ne!(after_kill.pid, at_rest.pid);
    assert_eq!(after_kill.pod, at_rest.pod, "the work has left the pod");

    let requests = trial.start_requests();
    // Only a task is awaited, and a check promises a few seconds.
    let (job, shortest) = if recipe == Recipe::Check { ("slow-job", Duration::ZERO) } else { ("long-job", LONG_JOB) };
    let interrupted = trial.begin_job(job);
    let workers = trial.pods.each_ref().map(Pod::workers);
    trial.pod(&interrupted).resign();

    trial.wait_for_successor(&interrupted);
    let calls = requests.finish_without_failure();
    assert_eq!(trial.pods.each_ref().map(Pod::workers), workers, "the handover has ended a worker");
    assert!(trial.runs().longest() > shortest, "the job was cut short: {:?}", trial.runs());

    assert_exclusive(&trial);
    figure(&format!("{recipe:?} {flags:?}, a kill and a handover"), &format!("{}; {calls}", trial.ticks()));
}

/// Stops the leader's server in the middle of a job, as the deletion of a pod does in mode `all`.
fn finishes_its_job_at_sigterm(recipe: Recipe) {
    let trial = Trial::start(recipe, Variant::default());
    let interrupted = trial.begin_job("long-job");
    let leader = trial.pod(&interrupted);

    leader.server.signal(Signal::TERM);
    leader.server.wait_exit(TIMEOUT);
    leader.sidecar.term();
    trial.wait_for_successor(&interrupted);

    assert!(trial.runs().longest() > LONG_JOB, "{recipe:?} has cut its job short: {:?}", trial.runs());
    let later = trial.ticks().0.into_iter().filter(|tick| tick.period > interrupted.period);
    assert_eq!(later.filter(|tick| tick.pod == interrupted.pod).count(), 0, "{recipe:?} has started another job");
    assert_exclusive(&trial);
}

/// Shows that the tests above can fail, because a plain check of `/leader` gives every worker the token.
fn doubles_ticks_without_the_package(recipe: Recipe) {
    let trial = Trial::start(recipe, Variant { has_plain_check: true, ..Variant::default() });
    wait_until("two ticks are doubled", TIMEOUT, || trial.ticks().doubled() >= 2);
    figure(&format!("{recipe:?} with a plain check"), &trial.ticks().to_string());
}

#[derive(Clone, Copy, Debug)]
enum Fault {
    Resign,
    KillWorker,
    KillSidecar,
    /// The server and the sidecar get SIGTERM at once, which is worse than the order of a native sidecar.
    Stop,
}

impl Fault {
    const ALL: [Self; 4] = [Self::Resign, Self::KillWorker, Self::KillSidecar, Self::Stop];
}

/// Injects a fault into a job that takes four periods and ignores its cancellation, and waits until others follow it.
fn interrupt_long_job(recipe: Recipe, variant: Variant, fault: Fault) -> Trial {
    let trial = Trial::start(recipe, Variant { sidecar_flags: &["--finish-timeout", "2s"], ..variant });
    let interrupted = trial.begin_job("stubborn-job");
    let has_settled = || trial.runs().0.last().is_some_and(|run| run.duration() > Duration::from_secs(1));
    wait_until("a shared store has recorded the tick", TIMEOUT, has_settled);

    let leader = trial.pod(&interrupted);
    match fault {
        Fault::Resign => leader.resign(),
        Fault::KillWorker => signal(interrupted.pid, Signal::KILL),
        Fault::KillSidecar => _ = leader.sidecar.kill9(),
        Fault::Stop => {
            leader.server.signal(Signal::TERM);
            leader.sidecar.term();
        }
    }

    wait_until("another process works", TIMEOUT, || trial.next_tick().pid != interrupted.pid);
    trial.next_tick();
    trial
}

fn never_overlaps(recipe: Recipe, faults: &[Fault]) {
    for &fault in faults {
        let trial = interrupt_long_job(recipe, Variant::default(), fault);
        assert_exclusive(&trial);

        let longest = trial.runs().longest();
        let result = format!("no overlap; the job was cut short after {longest:.1?}; {}", trial.ticks());
        figure(&format!("{recipe:?} with a job of 20 s, {fault:?}"), &result);
    }
}

/// Hands over right after a tick, to a replica for which that tick is still to come.
fn hand_over_with_clock_skew(recipe: Recipe, variant: Variant) -> Trial {
    let trial = Trial::start(recipe, Variant { has_clock_skew: true, ..variant });
    // By the second tick, all workers have started.
    trial.next_tick();
    let_time_pass("a long wait polls too seldom to notice the tick at once", PERIOD * 9 / 10);
    let last = trial.next_tick();

    trial.pod(&last).resign();
    trial.wait_for_successor(&last);
    trial
}

fn repeats_no_tick_with_clock_skew(recipe: Recipe) {
    let trial = hand_over_with_clock_skew(recipe, Variant::default());
    assert_exclusive(&trial);
    figure(&format!("{recipe:?} with a successor whose clock is 0.5 s behind"), &trial.ticks().to_string());
}

/// Asserts that no two runs have overlapped, and that no tick has run twice.
#[track_caller]
fn assert_exclusive(trial: &Trial) {
    let overlap = trial.runs().overlap();
    assert_safe!(overlap.is_none(), "two runs have overlapped: {overlap:?}");
    trial.ticks().assert_none_doubled();
}
