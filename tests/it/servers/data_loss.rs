//! Nodes that lose their script cache or run out of memory.

use test_support::locker::ms;
use test_support::{
    Checker, Data, Monitor, Replica, SOON, Servers, eventually, figure, stays_true, wait_until, with_timers,
};

fn extends(replica: &Replica, outcome: &str) -> f64 {
    replica.metric("extend_attempts_total", &[("outcome", outcome)])
}

/// Returns the command names of the extends, in order.
fn extend_commands(monitor: &Monitor) -> Vec<String> {
    let is_extend = |args: &[String]| args.len() == 11;
    monitor.requests().into_iter().filter(|line| is_extend(&line.args)).map(|line| line.name).collect()
}

/// Reported against another project: <https://github.com/leandromoreira/redlock-rb/issues/148>
#[test]
#[ignore = "needs redis"]
fn a_flushed_script_fails_no_extend() {
    with_timers(|timers| {
        let nodes = Servers::start(3);
        let leader = timers.replica("flushed", "a", &nodes.urls()).start();
        leader.wait_elected(1, SOON);
        wait_until("the leader extends", SOON, || extends(&leader, "ok") >= 1.0);
        let monitors: Vec<Monitor> = nodes.iter().map(|node| node.monitor()).collect();
        for node in nodes.iter() {
            assert_eq!(node.cli(&["SCRIPT", "FLUSH"]).text(), "OK");
        }
        let before = extends(&leader, "ok");
        wait_until("two more extends succeed", SOON, || extends(&leader, "ok") >= before + 2.0);
        for monitor in &monitors {
            let seen = eventually("the node gets an EVAL and another extend", SOON, || {
                let seen = extend_commands(monitor);
                let eval_at = seen.iter().position(|name| name == "EVAL")?;
                (seen.len() > eval_at + 1).then_some(seen)
            });
            // An extend may have arrived just before the flush.
            let rounds = seen.join(" ").replacen("EVALSHA EVALSHA ", "EVALSHA ", 1);
            assert!(rounds.starts_with("EVALSHA EVAL EVALSHA"), "expected one EVAL after the flush: {rounds}");
            assert!(monitor.requests().iter().all(|line| line.name != "SCRIPT"), "SCRIPT is never sent");
        }
        assert_eq!((extends(&leader, "no-quorum"), extends(&leader, "lost")), (0.0, 0.0));
        assert_eq!(leader.metric("node_errors_total", &[]), 0.0);
        assert!(leader.leads());
        assert_eq!(leader.logged("elected").len(), 1);
        assert!(leader.logged("node has no vote").is_empty());
    });
}

/// A leadership survives restarts of all nodes, one at a time and with time for a quarantine in between (rule 24).
#[test]
#[ignore = "needs redis"]
fn flushed_scripts_and_restarts_lose_no_leadership() {
    with_timers(|timers| {
        let mut nodes = Servers::start(3);
        let leader = timers.replica("restarts", "a", &nodes.urls()).start();
        leader.wait_elected(1, SOON);
        let standby = timers.replica("restarts", "b", &nodes.urls()).start();
        wait_until("b sees a as the holder", SOON, || standby.leader_json()["holder"] == "a");
        for node in nodes.iter() {
            node.cli(&["SCRIPT", "FLUSH"]);
        }
        for index in 0..nodes.len() {
            nodes[index].restart(Data::Lost);
            stays_true("the leader keeps the lock", ms(timers.ttl * 2), || leader.leads());
        }
        let owner = nodes.values("restarts")[0].clone().expect("the first node holds the lock");
        assert_eq!(nodes.holding("restarts", &owner), 3);
        let report = Checker::check_replicas([&leader, &standby]);
        figure("flushed scripts", &format!("three restarts: {report}"));
        assert_eq!(report.terms.len(), 1, "a leadership was lost: {:#?}", report.terms);
        assert!(leader.logged("stepping down").is_empty());
    });
}

/// Makes two of three nodes run out of memory.
fn exhaust_memory(nodes: &Servers) {
    for node in &nodes[..2] {
        assert_eq!(node.cli(&["CONFIG", "SET", "maxmemory", "1"]).text(), "OK");
        assert!(node.cli(&["SET", "anything", "x"]).text().starts_with("OOM"), "the node is not out of memory");
    }
}

/// Reported against another project: <https://github.com/redis/redis/issues/8623>
#[test]
#[ignore = "needs redis"]
fn the_leader_keeps_leading_when_nodes_are_out_of_memory() {
    with_timers(|timers| {
        let nodes = Servers::start(3);
        let leader = timers.replica("oom-job", "a", &nodes.urls()).start();
        leader.wait_elected(1, SOON);
        wait_until("every node has granted", SOON, || nodes.values("oom-job").iter().all(Option::is_some));
        exhaust_memory(&nodes);
        let before = extends(&leader, "ok");
        stays_true("the leader keeps the lock", ms(timers.ttl * 3), || leader.leads());
        let rounds = extends(&leader, "ok") - before;
        figure("out of memory", &format!("{rounds} extends in three ttl with two nodes out of memory"));
        // Four extends are due per TTL, and one or two may be late on a busy host.
        assert!(rounds >= 10.0, "only {rounds} extends");
        assert_eq!((extends(&leader, "no-quorum"), extends(&leader, "lost")), (0.0, 0.0));
        assert_eq!(leader.metric("node_errors_total", &[("kind", "oom")]), 0.0);
        leader.term();
        assert_eq!(leader.wait_exit(SOON), 0);
        assert_eq!(nodes.values("oom-job"), [None, None, None], "the release left a key");
    });
}

#[test]
#[ignore = "needs redis"]
fn a_new_acquire_is_rejected_with_the_reason() {
    with_timers(|timers| {
        let nodes = Servers::start(3);
        let leader = timers.replica("oom-new", "a", &nodes.urls()).start();
        leader.wait_elected(1, SOON);
        let standby = timers.replica("oom-new", "b", &nodes.urls()).start();
        wait_until("b sees a as the holder", SOON, || standby.leader_json()["holder"] == "a");
        exhaust_memory(&nodes);
        leader.term();
        assert_eq!(leader.wait_exit(SOON), 0);
        let errors = |node: &str| standby.metric("node_errors_total", &[("node", node), ("kind", "oom")]);
        let attempts = || standby.metric("acquire_attempts_total", &[]);
        wait_until("the standby makes three attempts", SOON, || attempts() >= 3.0);
        for address in &nodes.addresses()[..2] {
            assert!(errors(address) >= 1.0, "{address}: no OOM error was counted");
            let is_oom = |line: &test_support::LogLine| line.text("node") == address && line.text("kind") == "oom";
            assert!(standby.logged("node has no vote").iter().any(is_oom), "{address}: no reason in the log");
        }
        wait_until("/readyz reports the reason", SOON, || {
            let (status, body) = standby.readyz();
            assert_eq!(status, 503);
            nodes.addresses()[..2].iter().all(|address| body.contains(&format!("{address}: oom")))
        });
        assert!(standby.logged("elected").is_empty());
        for node in &nodes[..2] {
            node.cli(&["CONFIG", "SET", "maxmemory", "0"]);
        }
        standby.wait_elected(1, SOON);
    });
}
