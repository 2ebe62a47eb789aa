//! The Java client after a loss of the leadership, with a full heap, and in a paused JVM.

use std::time::Duration;

use rustix::process::Signal;

use crate::python_client::faults::app::Program;
use crate::python_client::faults::world::{Leadership, World};
use test_support::job_clients::{java_app, named};
use test_support::singleton::start_app;
use test_support::{LONG, ReplicaOptions, Servers, binary, figure, let_time_pass, wait_until};

const TTL: Duration = Duration::from_secs(8);

fn world(mode: &'static str, names: &[&str]) -> World {
    World::of(binary(), "30s", Program::new(names.iter().copied(), move || java_app(mode)))
}

/// Causes a loss of the leadership, and returns once a sidecar can lead again.
type Loss = fn(&mut World, Leadership);
const LOSSES: [(&str, Loss); 2] = [("a lost quorum", lose_quorum), ("a sidecar's crash", crash_sidecar)];

fn lose_quorum(world: &mut World, _: Leadership) {
    world.nodes[..2].iter().for_each(|node| node.stop());
    let_time_pass("the lock expires", TTL);
    world.nodes[..2].iter().for_each(|node| node.cont());
}

fn crash_sidecar(world: &mut World, leader: Leadership) {
    world.pods[leader.pod].sidecar.kill9();
    wait_until("the standby leads", LONG, || world.pods[leader.standby()].token().is_some());
    world.pods[leader.pod].restart_sidecar();
}

/// Waiting for work asserts that no app has exited, and dropping a world that no jobs have overlapped.
#[test]
#[ignore = "needs java"]
fn a_job_that_obeys_its_interrupt_ends_and_the_jvm_lives() {
    let mut world = world("obeys", &["report"]);

    let mut leader = world.wait_for_work();
    for (_, lose) in LOSSES {
        lose(&mut world, leader);
        leader = world.wait_for_work_after(leader.token);
    }
}

#[test]
#[ignore = "needs java"]
fn a_job_that_ignores_its_interrupt_halts_the_jvm_before_a_successor_works() {
    let mut world = world("ignores", &["report"]);

    let mut leader = world.wait_for_work();
    for (loss, lose) in LOSSES {
        lose(&mut world, leader);

        let app = &mut world.pods[leader.pod].apps[0];
        assert_eq!(app.process.wait_exit(LONG), 1, "{loss}");
        assert!(app.process.stderr().iter().any(|line| line.text.contains("halting: the task report")), "{loss}");
        app.restart();

        leader = world.wait_for_work_after(leader.token);
        let jobs = named(&world.executions(), "report");
        let [halted, next] = jobs.last_chunk().unwrap();
        figure(
            &format!("from a halt after {loss} to the next job"),
            &format!("{} ms", (next.start - halted.end) / 1000),
        );
    }
}

#[test]
#[ignore = "needs java"]
fn a_hook_replaces_the_halt() {
    let mut world = world("hook", &["report"]);
    let leader = world.wait_for_work();

    crash_sidecar(&mut world, leader);
    world.wait_for_work_after(leader.token);

    let log = world.pods[leader.pod].apps[0].process.stderr();
    assert!(log.iter().any(|line| line.text == "the hook aborts report"));
}

#[test]
#[ignore = "needs java"]
fn a_job_can_exit_although_the_shutdown_hook_waits_for_jobs() {
    let nodes = Servers::start(1);
    let sidecar = ReplicaOptions::new(&format!("exits-{}", nodes[0].port()), "a", &nodes.urls()).start();

    assert_eq!(start_app(java_app("exits"), &sidecar).wait_exit(LONG), 3);
}

#[test]
#[ignore = "needs java"]
fn work_goes_on_after_each_full_heap() {
    const TRIALS: usize = 10;
    let mut world = world("heap", &["loop", "tick"]);

    // Each trial has a new JVM, which has not yet loaded the classes of its rarer paths.
    let mut leader = world.wait_for_work();
    for _ in 0..TRIALS {
        let app = &world.pods[leader.pod].apps[0].process;
        app.signal(Signal::USR1);
        wait_until("the heap was full", LONG, || {
            app.stderr().iter().any(|line| line.text.contains("the heap was full"))
        });
        world.wait_for_work();

        let successor = world.hand_over(leader);
        let app = &mut world.pods[leader.pod].apps[0];
        app.process.signal(Signal::TERM);
        assert_eq!(app.restart(), 0);
        leader = successor;
    }
    figure(
        "a full heap in another thread",
        &format!("a loop, ticks, a handover and the close work after {TRIALS} of {TRIALS}"),
    );
}

#[test]
#[ignore = "needs java"]
fn a_jvm_whose_heap_stays_full_halts() {
    let mut world = world("heap-stays", &["report"]);
    let leader = world.wait_for_work();

    // No renewal succeeds from now on.
    let app = &mut world.pods[leader.pod].apps[0];
    app.process.signal(Signal::USR1);

    assert_eq!(app.restart(), 1);
}

#[test]
#[ignore = "needs java"]
fn a_pause_within_the_same_leadership_cuts_no_job() {
    let world = world("obeys", &["report"]);
    let leader = world.wait_for_work();
    let app = &world.pods[leader.pod].apps[0];

    // The pauses end before, in and after the last second of the promise.
    for milliseconds in [2200, 3000, 6000] {
        app.process.freeze();
        let_time_pass("the JVM is paused", Duration::from_millis(milliseconds));
        app.process.signal(Signal::CONT);
        let_time_pass("an interrupt would come", Duration::from_secs(1));
        world.wait_for_work();
    }

    assert_eq!(app.present_executions().len(), 1, "the job was cut");
}
