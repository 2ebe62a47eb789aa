//! Nodes that start long after the replicas, as behind a mesh proxy that starts late, and nodes that disappear again.

use std::time::Duration;

use test_support::{
    Data, LogLine, Replica, ReplicaOptions, Server, Servers, boot_ms, eventually, figure, let_time_pass, scale,
    stays_true, wait_until,
};

const LONG: Duration = Duration::from_secs(30);
const NODE_TIMEOUT: Duration = Duration::from_millis(200);
/// The time until the next lock check (TTL/2 and up to 20 % more), and the quarantine of new nodes (TTL × 1.1).
const FIRST_LEADER: Duration = Duration::from_millis(2400 + 4400);
/// The longest shutdown: one TTL, two node timeouts, and 2 s to publish the final state.
const MAX_SHUTDOWN: Duration = Duration::from_millis(4000 + 2 * 200 + 2000);

fn replicas(servers: &Servers) -> Vec<Replica> {
    let node_timeout = format!("{}ms", NODE_TIMEOUT.as_millis());
    let start = |identity: &&str| {
        let options = ReplicaOptions::new("start-order", identity, &servers.urls());
        options.args(["--ttl", "4s", "--node-timeout", &node_timeout]).start()
    };
    ["a", "b", "c"].iter().map(start).collect()
}

fn is_live(replica: &Replica) -> bool {
    replica.is_running() && replica.get("/livez").is_ok_and(|response| response.status == 200)
}

/// Asserts for a while that all replicas are alive and none leads.
#[track_caller]
fn wait_without_nodes(replicas: &[Replica]) {
    let up = |replica: &Replica| replica.get("/livez").is_ok().then_some(());
    replicas.iter().for_each(|replica| eventually("/livez responds", LONG, || up(replica)));
    stays_true("all are alive and nobody leads", Duration::from_secs(scale().pick(5, 60)), || {
        replicas.iter().all(|replica| is_live(replica) && !replica.leads())
    });
}

/// Sends SIGTERM, and returns how long the process took to exit.
#[track_caller]
fn terminate(replica: &Replica) -> u64 {
    let signalled_at = boot_ms();
    replica.term();
    assert_eq!(replica.wait_exit(MAX_SHUTDOWN), 0);
    let (_, ended) = replica.process().ended().expect("the process has exited");
    ended - signalled_at
}

/// Starts this many nodes. Returns the first leader, and how long its election took.
#[track_caller]
fn start_nodes(servers: &mut Servers, count: usize, replicas: &[Replica]) -> (usize, u64) {
    servers.iter_mut().take(count).for_each(|server| server.start_again(Data::Lost));
    let started = boot_ms();
    let elected = |replica: &Replica| replica.logged("elected").into_iter().next();
    let (leader, line): (usize, LogLine) = eventually("a replica leads", LONG, || {
        replicas.iter().enumerate().find_map(|(at, replica)| elected(replica).map(|line| (at, line)))
    });
    (leader, line.read_boot_ms.saturating_sub(started))
}

#[track_caller]
fn assert_in_time(what: &str, took: u64, at_most: Duration) {
    figure(what, &format!("{took} ms, at most {} ms", at_most.as_millis()));
    assert!(u128::from(took) <= at_most.as_millis(), "{what}: {took} ms");
}

/// Reported against another project: <https://github.com/istio/istio/issues/19567>
#[test]
#[ignore = "needs redis"]
fn replicas_that_start_long_before_their_nodes_elect_a_leader_soon_after_them() {
    let mut servers = Servers::start(3);
    servers.iter_mut().for_each(Server::kill);
    let mut replicas = replicas(&servers);
    wait_without_nodes(&replicas);
    let leaving = replicas.pop().expect("three replicas");
    assert_in_time("SIGTERM before any node was up", terminate(&leaving), MAX_SHUTDOWN);
    // Two nodes are a quorum: the third is not needed.
    let (leader, took) = start_nodes(&mut servers, 2, &replicas);
    assert_in_time("first leader after the nodes started late", took, FIRST_LEADER);
    servers.iter_mut().take(2).for_each(|server| server.stop());
    assert!(replicas[leader].leads(), "it leads until its deadline");
    assert_in_time("SIGTERM of a leader whose nodes hang", terminate(&replicas[leader]), MAX_SHUTDOWN);
}

#[test]
#[ignore = "needs redis"]
fn replicas_wait_for_nodes_that_fail_a_second_after_startup() {
    let mut servers = Servers::start(3);
    let mut replicas = replicas(&servers);
    let connected = |replica: &Replica| replica.logged("node in quarantine").len() >= 3;
    wait_until("all replicas have reached all nodes", LONG, || replicas.iter().all(connected));
    let since = boot_ms() - replicas[0].started_at();
    let left = Duration::from_secs(1).saturating_sub(Duration::from_millis(since));
    let_time_pass("the nodes fail 1 s after startup", left);
    servers.iter_mut().for_each(Server::kill);
    wait_without_nodes(&replicas);
    let leaving = replicas.pop().expect("three replicas");
    assert_in_time("SIGTERM of a standby whose nodes are down", terminate(&leaving), MAX_SHUTDOWN);
    let (leader, took) = start_nodes(&mut servers, 3, &replicas);
    assert_in_time("first leader after the nodes restarted", took, FIRST_LEADER);
    servers.iter_mut().for_each(Server::kill);
    assert!(replicas[leader].leads(), "it leads until its deadline");
    assert_in_time("SIGTERM of a leader whose nodes are down", terminate(&replicas[leader]), MAX_SHUTDOWN);
}
