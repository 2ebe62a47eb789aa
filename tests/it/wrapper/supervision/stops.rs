//! The signals that stop a replica.

use std::process::Command;

use super::{SOON, options, standby, wait_printed};
use test_support::witness::{SILENCE, as_service};
use test_support::{Replica, Servers, boot_ms, figure, run, stays_true};

fn send(replica: &Replica, signal: &str) {
    let mut command = Command::new("bash");
    command.args(["-c", &format!("kill -s {signal} {}", replica.pid())]);
    assert_eq!(run("kill", command, SOON).code, 0);
}

/// Stops a standby and a leader with each signal, and returns the times until the next leader.
fn stop_with_each_signal(nodes: &Servers, lock: &str, work: &[&str]) -> [u64; 4] {
    let replica = |who| as_service(options(lock, who, &nodes.urls()).args(work.iter().copied()));
    let has_child = work.contains(&"--");
    let mut leader = replica("first").start();
    ["TERM", "INT", "QUIT", "RTMIN+3"].map(|signal| {
        leader.wait_for_message(if has_child { "program started" } else { "elected" }, 1, SOON);
        let idle = standby(replica("idle"));
        send(&idle, signal);
        assert_eq!(idle.wait_exit(SOON), 0, "{lock}: {signal} to a standby");
        let next = standby(replica("next"));
        let (held, sent) = (nodes.values(lock), boot_ms());
        send(&leader, signal);
        assert_eq!(leader.wait_exit(SOON), if has_child && signal == "QUIT" { 131 } else { 0 }, "{lock}: {signal}");
        assert_ne!(nodes.values(lock), held, "{lock}: {signal} releases the lock");
        leader = next;
        leader.wait_elected(1, SOON).number("boot_ms").unwrap() - sent
    })
}

#[test]
#[ignore = "needs redis"]
fn each_termination_signal_stops_a_standby_and_a_leader() {
    let nodes = Servers::start(1);
    let program = ["--on-exit", "restart", "--", "sh", "-c", "ulimit -c 0; exec sleep 600"];
    for (lock, work) in [("sidecar", &[][..]), ("wrapper", &program)] {
        let took = stop_with_each_signal(&nodes, lock, work);
        figure(&format!("stop of a {lock}"), &format!("next leader after TERM, INT, QUIT, RTMIN+3: {took:?} ms"));
    }
}

const OPT_IN: [&str; 5] = ["WINCH", "HUP", "USR1", "USR2", "PWR"];

#[test]
#[ignore = "needs redis"]
fn reload_and_resize_signals_stop_no_replica() {
    let nodes = Servers::start(1);
    let program = ["--", "sh", "-c", "trap '' HUP USR1 USR2 PWR; echo ready; exec sleep 600"];
    for (lock, work) in [("sidecar", &[][..]), ("hooks", &["--on-elected", "true"]), ("wrapper", &program)] {
        let replica = |who| as_service(options(lock, who, &nodes.urls()).args(work.iter().copied()));
        let leader = replica("a").start();
        leader.wait_elected(1, SOON);
        match lock {
            "wrapper" => wait_printed(&leader, "ready"),
            "hooks" => drop(leader.wait_for_message("program ended", 1, SOON)),
            _ => {}
        }
        let replicas = [standby(replica("b")), leader];
        for signal in OPT_IN {
            replicas.iter().for_each(|replica| send(replica, signal));
        }
        let runs = |replica: &Replica| replica.is_running() && replica.logged("stopping").is_empty();
        stays_true(&format!("{lock}: both replicas run"), SILENCE * 2, || replicas.iter().all(runs));
    }
}

#[test]
#[ignore = "needs redis"]
fn the_stop_signal_stops_a_standby_and_a_leader() {
    let nodes = Servers::start(1);
    for signal in OPT_IN {
        let flags = ["--stop-signal", signal, "--stop-timeout", "1s", "--on-exit", "restart"];
        let replica = |who| as_service(options(signal, who, &nodes.urls()).args(flags).child(["sleep", "600"]));
        let leader = replica("a").start();
        leader.wait_for_message("program started", 1, SOON);
        let idle = standby(replica("b"));
        send(&idle, signal);
        assert_eq!(idle.wait_exit(SOON), if signal == "HUP" { 129 } else { 0 }, "{signal}");
        send(&leader, signal);
        leader.wait_exit(SOON);
        assert_eq!(nodes.values(signal), [None], "{signal} releases the lock");
    }
}

#[test]
#[ignore = "needs redis"]
fn a_child_that_handles_a_forwarded_signal_keeps_running() {
    let nodes = Servers::start(1);
    let script = "for s in HUP QUIT WINCH; do trap \"echo $s\" $s; done; echo ready; while :; do sleep 0.05; done";
    let replica = as_service(options("reload", "a", &nodes.urls()).child(["sh", "-c", script])).start();
    replica.wait_for_message("program started", 1, SOON);
    wait_printed(&replica, "ready");
    for signal in ["HUP", "QUIT", "WINCH"] {
        send(&replica, signal);
        wait_printed(&replica, signal);
    }
    assert!(replica.leads() && replica.logged("stopping").is_empty());
}

#[test]
#[ignore = "needs redis"]
fn a_script_can_finish_its_item_if_only_it_gets_the_stop_signal() {
    let nodes = Servers::start(1);
    let script = "trap : TERM; sleep 600 & sh -c 'echo begun; cat; echo finished'";
    let flags = ["--stop-target", "program", "--stop-timeout", "10m"];
    let replica = options("item", "a", &nodes.urls()).args(flags).child(["sh", "-c", script]).start();
    wait_printed(&replica, "begun");
    replica.term();
    replica.wait_for_message("stopping program", 1, SOON);
    stays_true("the script finishes its item", SILENCE, || replica.is_running());
    replica.process().close_stdin();
    assert_eq!(replica.wait_exit(SOON), 0, "remaining processes are signalled after the script exits");
    wait_printed(&replica, "finished");
}
