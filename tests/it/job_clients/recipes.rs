//! The recipes of docs/reference/java.md and docs/reference/node.md, with the real schedulers.

use std::path::Path;
use std::process::Command;

use rustix::process::Signal;

use crate::python_client::faults::app::Program;
use crate::python_client::faults::world::{Leadership, World};
use test_support::job_clients::{
    assert_each_tick_once, assert_finished_alongside, java_app, named, node_recipe, spring_app,
};
use test_support::markdown::code_block;
use test_support::wait::wall_micros;
use test_support::{LONG, binary, cache, figure, run};

const JAVA: &str = "docs/reference/java.md";
const NODE: &str = "docs/reference/node.md";

#[test]
fn the_manual_prints_the_code_that_is_tested() {
    let spring = |file| format!("java-spring/src/main/java/example/{file}");
    let node = |file| format!("node-frameworks/{file}");
    let printed = [
        (JAVA, "Spring Boot", "java", spring("Leadership.java")),
        (JAVA, "Spring Boot", "properties", "java-spring/src/main/resources/application.properties".to_owned()),
        (JAVA, "Scheduled jobs", "java", spring("Jobs.java")),
        (JAVA, "A consumer", "java", spring("Relay.java")),
        (JAVA, "The fence in a transaction", "java", spring("Fence.java")),
        (JAVA, "A plain executor", "java", "java-client/example/ExecutorRecipe.java".to_owned()),
        (JAVA, "Testing your app", "java", "java-spring/src/test/java/example/JobsTest.java".to_owned()),
        ("docs/guides/migration.md", "From ShedLock", "java", spring("Schedule.java")),
        (NODE, "A loop", "ts", node("loop.ts")),
        (NODE, "node-cron", "ts", node("node-cron.ts")),
        (NODE, "croner", "ts", node("croner.ts")),
        (NODE, "NestJS", "ts", node("jobs.module.ts")),
        (NODE, "The fence with node-postgres", "ts", node("fence.ts")),
        (NODE, "A schedule that skips no run", "ts", node("schedule.ts")),
        (NODE, "Testing your app", "ts", node("loop.test.ts")),
    ];

    let unindented = |text: &str| Vec::from_iter(text.lines().map(str::trim_start)).join("\n");
    for (page, heading, language, file) in printed {
        let source = std::fs::read_to_string(Path::new("tests/programs").join(&file)).unwrap();
        let block = code_block(page, heading, language);
        assert!(block.len() > 50 && unindented(&source).contains(&unindented(&block)), "{heading} differs from {file}");
    }
}

#[test]
#[ignore = "needs spring"]
fn spring_finishes_its_job_while_short_tasks_go_on() {
    finishes_its_job("Spring Boot", || spring_app("jobs"), &["clean-up", "relay"]);
}

#[test]
#[ignore = "needs java"]
fn a_plain_executor_finishes_its_job() {
    finishes_its_job("a plain executor", || java_app("executor"), &[]);
}

#[test]
#[ignore = "needs node-frameworks"]
fn nest_finishes_its_job_while_short_tasks_go_on() {
    finishes_its_job("NestJS", || node_recipe("nest"), &["clean-up"]);
}

#[test]
#[ignore = "needs node-frameworks"]
fn croner_finishes_its_job_while_short_tasks_go_on() {
    finishes_its_job("croner", || node_recipe("croner"), &["clean-up"]);
}

#[test]
#[ignore = "needs node-frameworks"]
fn node_cron_finishes_its_job_while_short_tasks_go_on() {
    finishes_its_job("node-cron", || node_recipe("node-cron"), &["clean-up"]);
}

#[test]
#[ignore = "needs node-frameworks"]
fn the_loop_for_node_js_moves_at_a_resignation_and_ends_at_sigterm() {
    let mut world = World::of(binary(), "30s", Program::new(["relay"], || node_recipe("loop")));

    let leader = world.hand_over(world.wait_for_work());

    let app = &mut world.pods[leader.pod].apps[0];
    app.process.signal(Signal::TERM);
    assert_eq!(app.restart(), 0);
    world.wait_for_work();
}

#[test]
#[ignore = "needs node-frameworks"]
fn the_fake_election_works_under_the_fake_timers_of_vitest() {
    let mut vitest = Command::new("node_modules/.bin/vitest");
    vitest
        .args(["run", "--no-cache", "loop.test.ts"])
        .env("NO_COLOR", "1")
        .current_dir(cache().join("node-frameworks"));

    let output = run("vitest", vitest, LONG);

    assert!(output.code == 0 && output.stdout.contains("1 passed"), "{}{}", output.stdout, output.stderr);
}

/// Resigns, and then stops the successor's app, each at the start of a job. Dropping the world checks for overlaps.
fn finishes_its_job(recipe: &str, command: fn() -> Command, short: &[&str]) {
    let mut world = World::of(binary(), "30s", Program::new([&["report"], short].concat(), command));
    let begin = |world: &World, leader: Leadership| {
        let job = named(&world.pods[leader.pod].present_executions(), "report").pop().unwrap();
        (job.id, wall_micros())
    };

    let leader = world.wait_for_work();
    let resigned = begin(&world, leader);
    let successor = world.hand_over(leader);

    // The kubelet stops a sidecar after the app has exited.
    let stopped = begin(&world, successor);
    let pod = &mut world.pods[successor.pod];
    pod.apps[0].process.signal(Signal::TERM);
    let code = pod.apps[0].restart();
    assert!([0, 143].contains(&code), "the app has exited with {code}");
    pod.sidecar.term();
    assert_eq!(pod.restart_sidecar(), 0);
    world.wait_for_work_after(successor.token);

    let all = world.executions();
    let counts = [resigned, stopped].map(|(id, since)| {
        let job = all.iter().find(|execution| execution.id == id).unwrap();
        assert_finished_alongside(job, since, &all, short)
    });
    if short.contains(&"clean-up") {
        assert_each_tick_once(&named(&all, "clean-up"));
    }
    figure(recipe, &format!("a job of 20 s finishes at resign and at SIGTERM, while {short:?} begin {counts:?} times"));
}
