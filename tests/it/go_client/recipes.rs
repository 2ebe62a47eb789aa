//! The recipes of docs/reference/go.md, with real robfig/cron and gocron.

use std::path::Path;
use std::time::Duration;

use rustix::process::Signal;

use crate::python_client::faults::app::Program;
use crate::python_client::faults::world::{Leadership, World};
use test_support::executions::Execution;
use test_support::markdown::code_block;
use test_support::{LONG, binary, figure, let_time_pass};

const JOB: &str = "clean-up";
const JOB_DURATION: Duration = Duration::from_secs(20);
const FINISH_TIMEOUT: &str = "30s";
const TTL: Duration = Duration::from_secs(8);

#[test]
fn the_manual_prints_the_code_that_is_tested() {
    let printed = [
        ("docs/reference/go.md", "A loop", "recipes.go"),
        ("docs/reference/go.md", "robfig/cron", "recipes.go"),
        ("docs/reference/go.md", "gocron", "recipes.go"),
        ("docs/reference/go.md", "Testing your app", "recipes_test.go"),
        ("docs/guides/migration.md", "Keep the mutexes for one release", "migration.go"),
        ("docs/guides/migration.md", "Delete the mutexes", "migration.go"),
    ];

    for (page, heading, file) in printed {
        let source = std::fs::read_to_string(Path::new("tests/programs/go-client").join(file)).unwrap();
        let block = code_block(page, heading, "go");
        assert!(block.starts_with("func ") && source.contains(&block), "{heading} differs from {file}");
    }
}

#[test]
#[ignore = "needs go"]
fn each_recipe_finishes_its_job_at_a_resignation_and_at_a_stop() {
    with_each_recipe(|mut world| {
        let leader = world.wait_for_work();
        let job = last_job(&world, leader);
        let successor = world.hand_over(leader);
        assert_finished(&world, &job);

        // The kubelet stops a sidecar after the app has exited.
        let job = last_job(&world, successor);
        let pod = &mut world.pods[successor.pod];
        pod.apps[0].process.signal(Signal::TERM);
        assert_eq!(pod.apps[0].restart(), 0);
        pod.sidecar.term();
        assert_eq!(pod.restart_sidecar(), 0);

        world.wait_for_work_after(successor.token);
        assert_finished(&world, &job);
    });
}

#[test]
#[ignore = "needs go"]
fn no_recipe_overlaps_after_a_kill_or_a_lost_quorum() {
    with_each_recipe(|mut world| {
        let leader = world.wait_for_work();
        world.pods[leader.pod].sidecar.kill9();
        world.pods[leader.standby()].sidecar.wait_elected(1, LONG);
        world.pods[leader.pod].restart_sidecar();

        let leader = world.wait_for_work_after(leader.token);
        world.nodes[..2].iter().for_each(|node| node.stop());
        let_time_pass("the lock expires", TTL);
        world.nodes[..2].iter().for_each(|node| node.cont());

        let leader = world.wait_for_work_after(leader.token);
        world.pods[leader.pod].apps[0].process.kill();
        world.pods[leader.pod].apps[0].restart();
        world.hand_over(leader);
    });
}

#[test]
#[ignore = "needs go"]
fn a_scheduler_that_forgets_to_wait_does_not_overlap_without_fast_handover() {
    let world = World::of(binary(), FINISH_TIMEOUT, Program::go("forgetful-cron 2.5s", [JOB]));

    let mut leader = world.wait_for_work();
    for _ in 0..3 {
        world.wait_for_start(leader, JOB);
        leader = world.hand_over(leader);
    }
    figure("a forgetful robfig/cron", &format!("{} jobs of 2.5 s in 3 resignations", world.executions().len()));
}

/// Runs a test for all recipes at once. Dropping its world asserts that no jobs have overlapped.
fn with_each_recipe(test: impl Fn(World) + Sync) {
    std::thread::scope(|scope| {
        for recipe in ["loop", "cron", "gocron"] {
            let program = Program::go(&format!("{recipe} {JOB_DURATION:?}"), [JOB]);
            let thread = std::thread::Builder::new().name(format!("the Go recipe {recipe}"));
            thread.spawn_scoped(scope, || test(World::of(binary(), FINISH_TIMEOUT, program))).unwrap();
        }
    });
}

fn last_job(world: &World, leader: Leadership) -> Execution {
    world.pods[leader.pod].present_executions().pop().unwrap()
}

#[track_caller]
fn assert_finished(world: &World, job: &Execution) {
    let job = world.executions().into_iter().find(|execution| execution.id == job.id).unwrap();
    // The job's deadline counts from just after its start.
    assert!(Duration::from_micros(job.end - job.start) >= JOB_DURATION, "{job:?}");
}
