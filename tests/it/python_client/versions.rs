//! The client and the sidecar, each with the last release of the other.

use std::path::PathBuf;
use std::time::Duration;

use rustix::process::Signal;

use test_support::executions::{Execution, overlapping};
use test_support::wait::wall_micros;
use test_support::{LONG, Released, assert_safe, binary};

use super::faults::app::{Program, name_of};
use super::faults::world::{Leadership, PodSpec, World};

const FAST_TASKS: &str = "while_leading:fast start_while_leading:fast async_while_leading:fast";

/// The least wait for a task's promise of 4 s, whose last request may be up to a second old.
const TASK_PROMISE: Duration = Duration::from_secs(3);

#[test]
#[ignore = "needs python-libraries, release"]
fn the_client_and_the_sidecar_each_work_with_the_last_release_of_the_other() {
    let new_client = Program::worker(FAST_TASKS, "--stalls-after=60");
    let old_client = with_last_client(new_client.clone());
    let mut world = World::start([
        PodSpec { sidecar: last_sidecar(), apps: vec![new_client] },
        PodSpec { sidecar: binary(), apps: vec![old_client] },
    ]);

    let mut leader = world.wait_for_work();
    for _ in 0..2 {
        let app = &mut world.pods[leader.pod].apps[0];
        let earlier_lines = app.process.stderr().len();
        app.process.signal(Signal::TERM);
        assert_eq!(app.process.wait_exit(LONG), 0);
        assert!(app.process.stderr_from(earlier_lines).is_empty(), "{:?}", app.process.stderr());
        app.restart();

        let (successor, waited) = timed_handover(&world, world.wait_for_work());
        assert!(waited < TASK_PROMISE, "the tasks have not withdrawn their promises: {waited:?}");
        leader = successor;
    }
}

#[test]
#[ignore = "needs python-libraries, release"]
fn the_client_shares_a_pod_with_that_of_the_last_release() {
    const SHARED: &str = "start_while_leading";
    let new_client = Program::worker("start_while_leading:fast async_while_leading:fast", "--stalls-after=60");
    let old_client = with_last_client(Program::worker("start_while_leading while_leading", ""));
    let spec = PodSpec { sidecar: binary(), apps: vec![new_client, old_client] };
    let mut world = World::start([spec.clone(), spec]);

    // The shared name moves from either client to the other.
    let leader = world.wait_for_work();
    let mut holders = Vec::new();
    for _ in 0..2 {
        let apps = &world.pods[leader.pod].apps;
        let has_name = |app: &usize| apps[*app].present_executions().iter().any(|work| name_of(work) == SHARED);
        let holder = (0..2).find(has_name).unwrap();
        holders.push(holder);

        apps[holder].process.kill();
        world.wait_for_start(leader, SHARED);
        world.pods[leader.pod].apps[holder].restart();
        world.wait_for_work();
    }
    assert_ne!(holders[0], holders[1]);

    // The new client's withdrawals must leave the old client's promise.
    let (_, waited) = timed_handover(&world, leader);
    assert!(waited >= TASK_PROMISE, "the successor began after {waited:?}");

    let mut shared = world.executions();
    shared.retain(|execution| name_of(execution) == SHARED);
    let by_execution = Vec::from_iter(shared.into_iter().map(|work| Execution { pod: work.id.clone(), ..work }));
    assert_safe!(overlapping(&by_execution).is_empty(), "two processes had one name: {by_execution:?}");
}

/// Hands over, and returns the successor and the time from the request to the start of its work.
#[track_caller]
fn timed_handover(world: &World, leader: Leadership) -> (Leadership, Duration) {
    let resigned = wall_micros();
    let successor = world.hand_over(leader);

    let executions = world.pods[successor.pod].present_executions();
    let began = executions.iter().filter(|work| work.token == successor.token).map(|work| work.start).min().unwrap();
    (successor, Duration::from_micros(began - resigned))
}

// The last release

fn last_sidecar() -> PathBuf {
    Released::newest().binary().expect("scripts/build-binaries has built the last release")
}

fn last_sources() -> PathBuf {
    Released::newest().sources().expect("the Git history has the last release")
}

fn with_last_client(program: Program) -> Program {
    program.with_client(last_sources().join("clients/python"))
}
