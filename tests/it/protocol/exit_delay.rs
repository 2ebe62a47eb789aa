//! A terminating leader stays alive for the handover delay after its release. `lease-exit-delay` tests it on a Lease.

use test_support::exit_delay::Stop;
use test_support::strace::{FOREVER, block_thread, election_thread};
use test_support::{LONG, Port, ReplicaOptions, SOON, Servers, wait_until};

fn options(nodes: &Servers, identity: &str) -> ReplicaOptions {
    ReplicaOptions::new(&format!("exit-{}", nodes[0].port()), identity, &nodes.urls()).args(["--ttl", "4s"])
}

#[test]
#[ignore = "needs redis"]
fn a_drained_leader_releases_the_lock_and_exits_after_the_handover_delay() {
    let nodes = Servers::start(1);
    for stop in Stop::DELAYED {
        stop.check(|identity| options(&nodes, identity));
    }
}

#[test]
#[ignore = "needs redis"]
fn every_other_replica_exits_without_that_delay() {
    let nodes = Servers::start(1);
    for stop in Stop::PROMPT {
        stop.check(|identity| options(&nodes, identity));
    }
}

#[test]
#[ignore = "needs redis"]
fn the_drain_that_the_proxy_begins_at_sigterm_causes_no_delay_and_an_earlier_one_does() {
    let nodes = Servers::start(1);
    let ports = ["a", "b"].map(|_| [Port::claim(), Port::claim()]);
    let with_proxy = |identity: &str| {
        let [proxy, peer] = &ports[usize::from(identity == "b")];
        // Any open port serves as the app.
        let route = format!("--proxy=tcp:{}={}", proxy.address(), nodes[0].address());
        options(&nodes, identity).args([route.as_str(), "--peer-address", &peer.address(), "--routing-delay=0s"])
    };

    Stop::UndrainedSidecar.check(with_proxy);
    Stop::Sidecar.check(with_proxy);
}

#[test]
#[ignore = "needs redis"]
fn the_logged_time_to_stop_includes_the_delay() {
    let nodes = Servers::start(1);
    for child in [&[][..], &["sleep", "600"]] {
        let [without, with] = ["0s", "3s"].map(|delay| {
            let replica = options(&nodes, delay).args(["--handover-delay", delay]).child(child.iter().copied()).start();
            let started = replica.wait_for_message("started", 1, SOON);
            started.text("stops_within").trim_end_matches('s').parse::<f64>().unwrap()
        });
        assert!((with - without - 3.0).abs() < 0.01, "{child:?}: {with} s and {without} s");
    }
}

#[test]
#[ignore = "needs root, strace"]
fn a_shutdown_that_times_out_ends_without_the_delay_with_strace_as_root() {
    let nodes = Servers::start(1);
    let leader = options(&nodes, "a").args(["--handover-delay=1s", "--stop-timeout=1s"]).start();
    leader.wait_elected(1, LONG);
    assert_eq!(leader.command(&["drain"]).code, 0);
    wait_until("the leader drains", SOON, || leader.leader_json()["state"] == "draining");

    // The election hangs, but its lock is still valid when the signal arrives.
    let tracer = block_thread(election_thread(leader.pid()), FOREVER);
    leader.term();
    leader.wait_for_message("stopping", 1, SOON);
    assert!(leader.leads());

    leader.wait_for_log("the timeout", LONG, |line| line.json.to_string().contains("did not stop in time"));
    drop(tracer);
    assert_ne!(leader.wait_exit(SOON), 0);
    assert!(leader.logged("delaying the exit").is_empty());
}
