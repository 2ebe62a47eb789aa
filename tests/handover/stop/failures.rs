//! `--failure-stop-timeout`, which keeps a long stop timeout from delaying the handover after a failure.

use test_support::{Replica, ReplicaOptions, SOON, Servers, TempDir};

use super::{DEFAULT_TIMERS, wait_printed, words};
use crate::nodes::{lock, start_nodes};

/// A stop timeout that outlasts every wait of a test.
const TIMEOUTS: [&str; 4] = ["--stop-timeout", "10m", "--failure-stop-timeout", "200ms"];
/// Needs longer to stop than a failed app gets.
const SLOW_APP: &str = "trap 'sleep 1; echo saved >&2; exit' TERM; echo ready >&2; touch \"$0\"; sleep 600 & wait";

fn options(nodes: &Servers) -> ReplicaOptions {
    ReplicaOptions::new(&lock(), "a", &nodes.urls()).args(TIMEOUTS)
}

/// Starts [`SLOW_APP`] with a liveness probe that fails and has these further fields.
fn start_failing(nodes: &Servers, directory: &TempDir, fields: &str) -> Replica {
    let started = directory.join("started");
    let startup = format!("file:{}", started.display());
    let probe = format!(r#"{{"exec": {{"command": ["false"]}}, "failureThreshold": 1{fields}}}"#);
    let options = options(nodes).args(["--proxy-startup-check", &startup, "--liveness-check", &probe]);
    options.child(["sh", "-c", SLOW_APP, started.to_str().unwrap()]).start()
}

#[test]
#[ignore = "needs redis"]
fn it_applies_after_a_failed_check() {
    let nodes = start_nodes();
    let directory = TempDir::new();
    start_failing(&nodes, &directory, "").wait_for_message("program killed", 1, SOON);
}

#[test]
#[ignore = "needs redis"]
fn the_termination_grace_period_of_the_failed_probe_replaces_it() {
    let nodes = start_nodes();
    let directory = TempDir::new();
    let replica = start_failing(&nodes, &directory, r#", "terminationGracePeriodSeconds": 60"#);
    wait_printed(&replica, "saved", 1);
}

#[test]
#[ignore = "needs redis"]
fn it_does_not_shorten_a_planned_stop() {
    let nodes = start_nodes();
    let directory = TempDir::new();
    let replica = options(&nodes).child(["sh", "-c", SLOW_APP, directory.join("started").to_str().unwrap()]).start();
    wait_printed(&replica, "ready", 1);
    replica.term();
    wait_printed(&replica, "saved", 1);
}

#[test]
#[ignore = "needs redis"]
fn it_applies_to_the_processes_that_outlive_cmd() {
    let nodes = start_nodes();
    let replica = options(&nodes).child(["sh", "-c", "trap '' TERM; sleep 600 & exit 3"]).start();
    assert_eq!(replica.wait_exit(SOON), 3);
}

#[test]
#[ignore = "needs python"]
fn it_applies_to_an_app_that_has_closed_its_port() {
    const APP: &str = "import signal, socket, sys; signal.signal(signal.SIGTERM, signal.SIG_IGN); \
        host, port = sys.argv[1].rsplit(':', 1); server = socket.create_server((host, int(port))); \
        signal.signal(signal.SIGUSR1, lambda *_: server.close()); signal.pause(); signal.pause()";
    let nodes = start_nodes();
    let pod = DEFAULT_TIMERS.start_around(options(&nodes), |address| words(&["/usr/bin/python3", "-c", APP, address]));
    pod.sidecar.wait_for_message("app serving", 1, SOON);

    pod.sidecar.process().signal(rustix::process::Signal::USR1);
    pod.sidecar.wait_for_message("program killed", 1, SOON);
}
