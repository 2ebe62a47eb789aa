//! The Node.js client with a blocked event loop, and in several processes of a pod.

use std::collections::BTreeSet;
use std::process::Command;
use std::time::Duration;

use rustix::process::Signal;

use crate::python_client::faults::app::Program;
use crate::python_client::faults::world::World;
use test_support::executions::{self, Execution};
use test_support::job_clients::{assert_each_tick_once, named, node_app, process_of};
use test_support::python_client::{kill_workers, python};
use test_support::singleton::start_app;
use test_support::wait::wall_micros;
use test_support::witness::{children, signal};
use test_support::{
    LONG, Process, Replica, ReplicaOptions, Servers, TempDir, assert_safe, binary, cache, eventually, figure, run,
    wait_until,
};

/// The duration of the job of the mode `blocks`, less the resolution of its clock.
const JOB_DURATION: Duration = Duration::from_millis(9999);

fn world(arguments: String, names: &[&str]) -> World {
    World::of(binary(), "30s", Program::new(names.iter().copied(), move || node_app(&arguments)))
}

fn count_logged(app: &Process, text: &str) -> usize {
    app.stderr().iter().filter(|line| line.text.contains(text)).count()
}

/// Blocks the event loop of a process, and returns once it has logged that through `app`.
fn block(app: &Process, pid: u32) {
    let before = count_logged(app, "the block begins");
    signal(pid, Signal::USR2);
    wait_until("the block begins", LONG, || count_logged(app, "the block begins") > before);
}

#[test]
#[ignore = "needs node-client"]
fn a_block_of_3_s_cuts_no_job() {
    block_cuts_no_job(3000);
}

#[test]
#[ignore = "needs node-client"]
fn a_block_of_6_s_cuts_no_job() {
    block_cuts_no_job(6000);
}

/// Waiting for work asserts that no app has exited, and dropping the world that no work has overlapped.
fn block_cuts_no_job(milliseconds: u64) {
    let world = world(format!("blocks {milliseconds} job"), &["report", "relay"]);
    let leader = world.wait_for_work();
    let app = &world.pods[leader.pod].apps[0].process;

    block(app, app.pid());
    world.wait_for_start(leader, "report");
    block(app, app.pid());
    world.hand_over(leader);

    let jobs = named(&world.pods[leader.pod].present_executions(), "report");
    assert_eq!(jobs.len(), 2);
    assert!(jobs.iter().all(|job| Duration::from_micros(job.end - job.start) >= JOB_DURATION), "{jobs:?}");
    assert_eq!(count_logged(app, "has failed"), 0);
}

#[test]
#[ignore = "needs node-client"]
fn a_resignation_during_a_block_waits_for_a_short_task_instead_of_ending_the_process() {
    let world = world("blocks 6000 loop".to_owned(), &["relay"]);
    let leader = world.wait_for_work();
    let app = &world.pods[leader.pod].apps[0].process;

    block(app, app.pid());
    world.hand_over(leader);

    assert_eq!(count_logged(app, "has failed"), 0);
}

#[test]
#[ignore = "needs node-client"]
fn a_block_with_a_killed_sidecar_ends_the_process() {
    let code = block_with_killed_sidecar("an ordinary process", || node_app("blocks 12000 job"), Process::pid);
    assert_eq!(code, 137);
}

#[test]
#[ignore = "needs node-client, root"]
fn a_block_with_a_killed_sidecar_ends_the_first_process_of_a_container() {
    let in_container = || {
        let app = node_app("blocks 12000 job");
        let mut command = Command::new("unshare");
        command.args(["--pid", "--fork", "--kill-child"]).arg(app.get_program()).args(app.get_args());
        command
    };

    let code = block_with_killed_sidecar("a container's first process", in_container, |app| children(app.pid())[0].0);
    assert_eq!(code, 1);
}

/// Asserts that the process ends before a successor works, and returns its exit code.
fn block_with_killed_sidecar(what: &str, command: fn() -> Command, pid_of: fn(&Process) -> u32) -> i32 {
    let world = World::of(binary(), "30s", Program::new(["report", "relay"], command));
    let leader = world.wait_for_work();
    let app = &world.pods[leader.pod].apps[0].process;

    block(app, pid_of(app));
    world.pods[leader.pod].sidecar.kill9();
    let code = app.wait_exit(LONG);
    let exited = wall_micros();

    let successor = &world.pods[leader.standby()];
    let began =
        eventually("the successor works", LONG, || successor.present_executions().first().map(|work| work.start));
    assert_eq!(count_logged(app, "the block has ended"), 0);
    assert!(count_logged(app, "exiting: the task") > 0);
    assert!(exited < began, "the successor began {} ms before the exit", (exited - began) / 1000);

    figure(&format!("from the end of {what} to its successor's job"), &format!("{} ms", (began - exited) / 1000));
    code
}

#[test]
#[ignore = "needs node-client"]
fn a_standby_whose_timer_is_late_does_not_repeat_the_former_leaders_tick() {
    let world = world("ticks 7000".to_owned(), &["tick"]);
    let leader = world.wait_for_work();
    let standby = &world.pods[leader.standby()];
    let app = &standby.apps[0].process;

    // The standby's timer for the leader's next tick fires only some seconds after its own election.
    world.wait_for_start(leader, "tick");
    block(app, app.pid());
    world.wait_for_start(leader, "tick");
    world.begin_handover(leader);
    standby.sidecar.wait_elected(1, LONG);
    assert_eq!(count_logged(app, "the block has ended"), 0, "the election has come too late for this test");
    world.wait_for_work_after(leader.token);

    let ticks = world.executions();
    let due_times = BTreeSet::from_iter(ticks.iter().map(|tick| tick.id.split(':').nth(1)));
    assert_safe!(due_times.len() == ticks.len(), "a tick has run twice: {ticks:?}");
}

fn start_sidecar(nodes: &Servers) -> Replica {
    ReplicaOptions::new(&format!("workers-{}", nodes[0].port()), "a", &nodes.urls()).start()
}

#[test]
#[ignore = "needs node-client, python-libraries"]
fn three_workers_of_node_cluster_run_each_tick_once() {
    let nodes = Servers::start(1);
    let sidecar = start_sidecar(&nodes);

    runs_each_tick_once("node:cluster", &start_app(node_app("cluster"), &sidecar), "tick", || {
        // The Python client uses the same socket.
        let mut check = python();
        check.args(["-c", "from redleader_client import *; print(leader_token('tick'), leader_token('other') > 0)"]);
        check.env("REDLEADER_URL", format!("http://{}", sidecar.address()));
        assert_eq!(run("the check", check, LONG).stdout, "None True\n");
    });
}

#[test]
#[ignore = "needs node-frameworks"]
fn three_workers_of_pm2_run_each_tick_once() {
    let nodes = Servers::start(1);
    let sidecar = start_sidecar(&nodes);
    let home = TempDir::new();
    let mut pm2 = Command::new("node_modules/.bin/pm2-runtime");
    pm2.args(["--raw", "--instances", "3", "dist/croner.js"]).current_dir(cache().join("node-frameworks"));
    pm2.env("PM2_HOME", home.path()).env("PM2_DISCRETE_MODE", "true").env("PM2_DISABLE_VERSION_CHECK", "true");

    runs_each_tick_once("PM2", &start_app(pm2, &sidecar), "clean-up", || {});
}

/// Kills the workers of a server, also after a failure.
struct Workers<'a>(&'a Process);

impl Drop for Workers<'_> {
    fn drop(&mut self) {
        kill_workers(self.0);
    }
}

/// Asserts that one worker runs the ticks, and another one after it is killed.
fn runs_each_tick_once(what: &str, server: &Process, name: &str, while_running: impl FnOnce()) {
    const TICKS: usize = 4;
    let _workers = Workers(server);
    let ticks = || -> Vec<Execution> {
        let lines = server.stdout().into_iter().map(|line| line.text).filter(|line| line.starts_with("start "));
        named(&executions::parse("a", lines), name)
    };

    wait_until("three workers run", LONG, || children(server.pid()).len() >= 3);
    wait_until("the ticks run", LONG, || ticks().len() >= TICKS);
    while_running();

    signal(process_of(&ticks()[0]).1.parse().unwrap(), Signal::KILL);
    let before = ticks().len();
    wait_until("another worker runs the ticks", LONG, || ticks().len() >= before + TICKS);

    let ticks = ticks();
    assert_each_tick_once(&ticks);
    assert_eq!(BTreeSet::from_iter(ticks.iter().map(process_of)).len(), 2, "{ticks:?}");
    figure(&format!("three workers of {what}"), &format!("{} ticks, each once, also after a kill", ticks.len()));
}
