//! Nodes that reach `maxclients`, and the number of connections that replicas hold.

use std::time::Duration;

use test_support::{
    Replica, ReplicaOptions, SLOW, Server, Servers, eventually, figure, let_time_pass, resp::Client, scale, wait_until,
};

const LOCK: &str = "job";
const CANDIDATES: [&str; 5] = ["a", "b", "c", "d", "e"];

/// Counts a server's TCP connections. The replicas use TCP, and the harness does not.
fn clients(server: &mut Client) -> usize {
    let list = server.call(&["CLIENT", "LIST"]).expect("the process is running").text();
    list.lines().filter(|line| line.contains(" laddr=127.0.0.1:")).count()
}

/// Returns the total number of connections that the server has accepted.
fn total_connections(server: &Server) -> u64 {
    let info = server.cli(&["INFO", "stats"]).text();
    let line = info.lines().find_map(|line| line.strip_prefix("total_connections_received:")).expect("a field of INFO");
    line.trim().parse().expect("a number")
}

/// Waits until all replicas are connected and know the leader, and returns the connection count of each node.
fn wait_settled(replicas: &[Replica], harness: &mut [Client]) -> Vec<usize> {
    eventually("all replicas are connected and agree on the leader", SLOW, || {
        let leader = replicas.iter().find(|replica| replica.leads())?.identity();
        let knows = |replica: &Replica| replica.leader_json()["holder"] == leader;
        let is_up = |replica: &Replica| replica.metric("node_up", &[]) == 3.0;
        let counts: Vec<usize> = harness.iter_mut().map(clients).collect();
        let are_subscribed = counts.iter().all(|count| *count == 2 * replicas.len());
        (are_subscribed && replicas.iter().all(|replica| knows(replica) && is_up(replica))).then_some(counts)
    })
}

fn start(servers: &Servers) -> Vec<Replica> {
    let args = ["--ttl", "2s", "--connect-timeout", "500ms"];
    CANDIDATES.iter().map(|who| ReplicaOptions::new(LOCK, who, &servers.urls()).args(args).start()).collect()
}

#[test]
#[ignore = "needs redis"]
fn a_thousand_reconnects_leave_two_connections_for_each_replica_and_node() {
    let reconnects = scale().pick(300, 10_000);
    let servers = Servers::start(3);
    let mut harness: Vec<Client> =
        servers.iter().map(|server| server.client().expect("the process is running")).collect();
    let replicas = start(&servers);
    let counts = wait_settled(&replicas, &mut harness);
    assert_eq!(counts, [10, 10, 10], "two connections for each of five candidates");
    let files: Vec<usize> = replicas.iter().map(Replica::open_files).collect();
    let before: u64 = servers.iter().map(total_connections).sum();
    let new_connections = || servers.iter().map(total_connections).sum::<u64>() - before;
    let mut peak = 0;
    while new_connections() < reconnects {
        for client in &mut harness {
            for kind in ["normal", "pubsub"] {
                client.call(&["CLIENT", "KILL", "TYPE", kind, "SKIPME", "yes"]).expect("the process is running");
            }
        }
        let_time_pass("some clients reconnect before the next kill", Duration::from_millis(150));
        peak = peak.max(harness.iter_mut().map(clients).max().expect("three nodes"));
    }
    let after = wait_settled(&replicas, &mut harness);
    let files_after: Vec<usize> = replicas.iter().map(Replica::open_files).collect();
    figure(
        "reconnects",
        &format!(
            "{} reconnects; connections of five candidates to a node: {counts:?} before, {peak} at most, \
             {after:?} after; files {files:?}, {files_after:?}",
            new_connections()
        ),
    );
    assert_eq!(after, counts);
    // A replica may have a third connection for one node timeout.
    assert!(peak <= 3 * CANDIDATES.len(), "{peak} connections to one node");
    for ((replica, before), after) in replicas.iter().zip(&files).zip(&files_after) {
        assert!(*after <= before + 4, "{}: {before} open files before, {after} after", replica.identity());
    }
}

/// Reported against another project: <https://github.com/webrecorder/browsertrix/pull/1219>
#[test]
#[ignore = "needs redis"]
fn a_node_without_connections_left_is_a_failed_vote_with_its_reason() {
    let servers = Servers::start(3);
    let mut harness: Vec<Client> =
        servers.iter().map(|server| server.client().expect("the process is running")).collect();
    let replicas = start(&servers);
    wait_settled(&replicas, &mut harness);
    let leader = replicas.iter().find(|replica| replica.leads()).expect("a leader").identity().to_owned();
    // Other clients take all connections that two nodes allow, and ours are closed.
    let mut other_clients: Vec<Client> = Vec::new();
    for (server, client) in servers[..2].iter().zip(&mut harness) {
        let mut here: Vec<Client> =
            (0..8).map(|_| Client::tcp(&server.address(), SLOW).expect("a free connection")).collect();
        client.call(&["CONFIG", "SET", "maxclients", "9"]).expect("the process is running");
        let theirs: Vec<String> = here
            .iter_mut()
            .map(|other| other.call(&["CLIENT", "ID"]).expect("the process is running").text())
            .collect();
        other_clients.append(&mut here);
        for kind in ["normal", "pubsub"] {
            let list = client.call(&["CLIENT", "LIST", "TYPE", kind]).expect("the process is running").text();
            let id = |line: &str| line.split(' ').next().and_then(|word| word.strip_prefix("id=")).map(str::to_owned);
            let all = list.lines().filter(|line| line.contains(" laddr=127.0.0.1:")).filter_map(id);
            for ours in all.filter(|id| !theirs.contains(id)) {
                client.call(&["CLIENT", "KILL", "ID", &ours]).expect("the process is running");
            }
        }
    }
    for replica in &replicas {
        for server in &servers[..2] {
            let node = server.address();
            let line = replica.wait_for_log("the maxclients error", SLOW, |line| {
                line.message() == "node has no vote" && line.text("node") == node && line.text("kind") == "maxclients"
            });
            assert!(line.text("reason").contains("raise maxclients"), "{:?}", line.json);
        }
    }
    let lost = replicas.iter().find(|replica| replica.identity() == leader).expect("the former leader");
    assert_eq!(lost.wait_for_message("stepped down", 1, SLOW).text("reason"), "renew-timeout");
    assert!(!replicas.iter().any(Replica::leads), "one node of three is no quorum");
    let alive = |replica: &Replica| replica.get("/livez").is_ok_and(|response| response.status == 200);
    assert!(replicas.iter().all(alive));
    drop(other_clients);
    wait_until("a replica leads again", SLOW, || replicas.iter().any(Replica::leads));
    for client in &mut harness {
        client.call(&["CONFIG", "SET", "maxclients", "1000"]).expect("the process is running");
    }
    wait_settled(&replicas, &mut harness);
}
