//! Mutants of the driver, run as real processes on real servers to show that the tests detect them.

use std::time::Duration;

use test_support::{
    Flavour, Replica, ReplicaOptions, SOON, Servers, TempDir, assert_safe, boot_ms, figure, let_time_pass,
    mutant_binary, scale, wait_until,
};

/// A mutant shows only with the right timing, so each scenario is tried several times.
const TRIES: usize = 12;

/// The same build with no mutant enabled, as a control.
const NO_MUTANT: &str = "redleader";

fn mutant_replica(bug: &str, identity: &str, nodes: &[String], args: &[&str]) -> ReplicaOptions {
    ReplicaOptions::new("mutant", identity, nodes).args(args.iter().copied()).binary(mutant_binary(bug))
}

/// Asserts that the scenario finds the bug within a few tries with the mutant, and never without it.
fn assert_detected(bug: &str, what: &str, scenario: impl Fn(&str) -> bool) {
    let found = (1..=TRIES).find(|_| scenario(bug));
    let false_positives = (0..scale().pick(1, 5)).filter(|_| scenario(NO_MUTANT)).count();
    figure(
        "mutants of the driver",
        &format!("{what}: found at try {found:?}, and {false_positives} times without the bug"),
    );
    assert!(found.is_some(), "{what}: not found in {TRIES} tries");
    assert_safe!(false_positives == 0, "{what}: found without the mutant");
}

#[test]
#[ignore = "needs mutants"]
fn an_error_that_is_taken_for_a_vote_makes_two_leaders() {
    assert_detected("UnknownIsVote", "unknown reply as a vote", |bug| {
        let servers = Servers::of(Flavour::Redis70, 3);
        let args = ["--ttl", "2s"];
        // Let the initial quarantine pass, and let both replicas connect to the nodes.
        let first = mutant_replica(NO_MUTANT, "first", &servers.urls(), &args).start();
        first.wait_elected(1, SOON);
        let others: Vec<Replica> =
            ["a", "b"].map(|who| mutant_replica(bug, who, &servers.urls(), &args).start()).into();
        for other in &others {
            wait_until("the standby sees the holder", SOON, || other.leader_json()["holder"] == "first");
        }
        // From now on, a majority rejects every acquire.
        for server in servers.iter().skip(1) {
            server.cli(&["CONFIG", "SET", "maxmemory", "1"]);
        }
        first.kill9();
        let elected = || others.iter().any(|other| !other.logged("elected").is_empty());
        let began = boot_ms();
        while boot_ms() < began + 5_000 && !elected() {
            let_time_pass("the lock is free, and one node of three grants it", Duration::from_millis(50));
        }
        elected()
    });
}

#[test]
#[ignore = "needs mutants"]
fn a_clock_that_stops_during_a_suspend_makes_two_leaders() {
    assert_detected("MonotonicClock", "monotonic instead of boot clock, over a suspend", |bug| {
        let servers = Servers::of(Flavour::Redis70, 3);
        let directory = TempDir::new();
        let slept = directory.join("slept");
        let args = ["--ttl", "2s"];
        let sleeper =
            mutant_replica(bug, "sleeper", &servers.urls(), &args).env("REDLEADER_SLEPT", slept.to_str().unwrap());
        let sleeper = sleeper.start();
        sleeper.wait_elected(1, SOON);
        let other = mutant_replica(NO_MUTANT, "other", &servers.urls(), &args).start();
        wait_until("the standby is up", SOON, || other.readyz().0 != 0);
        let began = boot_ms();
        sleeper.stop();
        other.wait_elected(1, SOON);
        std::fs::write(&slept, ((boot_ms() - began) * 1000).to_string()).unwrap();
        let mut connection = sleeper.connect().unwrap();
        connection.send(b"GET /readyz HTTP/1.1\r\nHost: replica\r\n\r\n").unwrap();
        sleeper.cont();
        connection.read_response(false).unwrap().status == 200 && other.leads()
    });
}
