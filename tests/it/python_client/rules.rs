//! Runs the tests in tests/programs/python-client on the installed package, with real sidecars.

use std::time::Duration;

use test_support::python_client::python;
use test_support::{LONG, Port, ReplicaOptions, Servers, figure, run};

#[test]
#[ignore = "needs Python's libraries"]
fn a_name_belongs_to_one_process() {
    figure("the Python client", run_module("names").trim());
}

#[test]
#[ignore = "needs Python's libraries"]
fn tasks_start_stop_and_exit_as_documented() {
    run_module("tasks");
}

#[test]
#[ignore = "needs Python's libraries"]
fn bad_settings_raise_or_warn() {
    run_module("settings");
}

/// Runs a module's tests, and returns their standard output.
#[track_caller]
fn run_module(module: &str) -> String {
    let nodes = Servers::start(1);
    // The instance lock is shared by all tests on this host, so the locks' names have to be unique.
    let start = |lock: &str| ReplicaOptions::new(&format!("{lock}-{}", nodes[0].port()), "a", &nodes.urls()).start();
    let sidecar = start("client");
    let other = start("other-client");
    let closed = Port::claim();

    let mut command = python();
    command.args(["-W", "error", "-m", "unittest", module]).current_dir("tests/programs/python-client");
    command.env("REDLEADER_URL", format!("http://{}", sidecar.address()));
    command.env("OTHER_URL", format!("http://{}", other.address()));
    command.env("CLOSED_URL", format!("http://{}", closed.address()));

    sidecar.wait_elected(1, LONG);
    other.wait_elected(1, LONG);
    let output = run(module, command, Duration::from_mins(5));
    assert_eq!(output.code, 0, "{}", output.stderr);
    assert!(!output.stderr.contains("Ran 0 tests"), "{}", output.stderr);
    output.stdout
}
