//! A wrapper whose main thread is blocked, while its election's thread runs.

use std::time::Duration;

use test_support::strace::{FOREVER, block_thread};
use test_support::witness::exists;
use test_support::{
    Checker, HttpConnection, Replica, SOON, Servers, Timers, assert_safe, boot_ms, eventually, figure, stays_true,
    with_timers_from,
};

const BLOCKED: &str = "the main thread is blocked";

fn start(timers: Timers, identity: &str, nodes: &Servers) -> Replica {
    let options = timers.replica("stalls", identity, &nodes.urls()).args(["--stop-timeout", "10m"]);
    options.child(["sh", "-c", "trap '' TERM; echo ready; read line"]).start()
}

fn start_pair(timers: Timers, nodes: &Servers) -> [Replica; 2] {
    let leader = start(timers, "leader", nodes);
    eventually("the child has set its trap", SOON, || leader.process().stdout().pop());
    let standby = start(timers, "standby", nodes);
    standby.wait_for_holder(&leader, SOON);
    [leader, standby]
}

#[test]
#[ignore = "needs root, strace"]
fn a_standby_leads_within_two_ttls_even_during_a_step_down_with_strace_as_root() {
    for is_stepping_down in [false, true] {
        with_timers_from(2000, |timers| {
            let nodes = Servers::start(3);
            let [leader, standby] = start_pair(timers, &nodes);
            let child = leader.wait_for_message("program started", 1, SOON).number("pid").unwrap();
            if is_stepping_down {
                leader.term();
                leader.wait_for_message("stopping program", 1, SOON);
            }
            let _tracer = block_thread(leader.pid(), FOREVER);
            let blocked = boot_ms();
            let took = standby.wait_elected(1, SOON).at() - blocked;
            assert_safe!(!exists(child.try_into().unwrap()), "the standby leads while the old child runs");
            leader.wait_for_message(BLOCKED, 1, SOON);
            timers.assert_within("the failover", took, 2 * timers.ttl + timers.acquisition);
            figure("a blocked main thread", &format!("failover after {took} ms at a TTL of {} ms", timers.ttl));
            Checker::check_replicas([&leader, &standby]);
        });
    }
}

#[test]
#[ignore = "needs root, strace"]
fn a_blocked_standby_campaigns_only_when_it_runs_again_with_strace_as_root() {
    with_timers_from(2000, |timers| {
        let nodes = Servers::start(3);
        let [leader, standby] = start_pair(timers, &nodes);
        let tracer = block_thread(standby.pid(), FOREVER);
        standby.wait_for_message(BLOCKED, 1, SOON);
        leader.process().close_stdin();
        leader.wait_exit(SOON);
        stays_true("it does not lead", Duration::from_millis(timers.ttl), || standby.logged("elected").is_empty());
        tracer.kill();
        standby.wait_for_message("program started", 1, SOON);
    });
}

#[test]
#[ignore = "needs root, strace"]
fn a_stall_of_half_a_ttl_costs_no_leadership_with_strace_as_root() {
    with_timers_from(8000, |timers| {
        let nodes = Servers::start(3);
        let leader = start(timers, "leader", &nodes);
        leader.wait_for_message("program started", 1, SOON);
        // Just before an extend, only a fortieth of the TTL would be left for the delays of a busy host.
        leader.wait_for_extend(SOON);
        let _tracer = block_thread(leader.pid(), Duration::from_millis(timers.ttl / 2));
        let blocked = boot_ms();
        let mut probe = HttpConnection::connect(&leader.address(), SOON).unwrap();
        assert_eq!(probe.get("/readyz").unwrap().status, 200);
        assert!(boot_ms() - blocked > timers.ttl / 4, "the main thread was not blocked");
        stays_true("the child runs", Duration::from_millis(timers.ttl), || {
            leader.logged("stepping down").is_empty() && leader.logged("program ended").is_empty()
        });
        assert!(leader.logged(BLOCKED).is_empty());
    });
}
