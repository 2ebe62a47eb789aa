//! Replication events that lose no data do not cost a node its vote.

use super::{STATE, candidate, demote, follow, promote, send, server, wait_for_extend, wait_for_holder, wait_for_info};
use crate::contract::version_skew::last_release;
use test_support::{Checker, Flavour, ReplicaOptions, Rng, SLOW, Server, figure, scale, wait_until};

#[derive(Clone, Copy, Debug)]
enum Event {
    ReplicaLeaves,
    BacklogExpires,
    ConnectionsAreCut,
    ReplicaJoins,
}

const EVENTS: [Event; 4] = [Event::ReplicaLeaves, Event::BacklogExpires, Event::ConnectionsAreCut, Event::ReplicaJoins];

fn inject(event: Event, node: &Server, replica: &Server) {
    match event {
        Event::ReplicaJoins => follow(replica, node),
        Event::ReplicaLeaves => promote(replica),
        Event::ConnectionsAreCut => send(node, &["CLIENT", "KILL", "TYPE", "normal"]),
        Event::BacklogExpires => {
            promote(replica);
            send(node, &["CONFIG", "SET", "repl-backlog-ttl", "1"]);
            wait_for_info(node, "repl_backlog_active:0");
            send(node, &["CONFIG", "SET", "repl-backlog-ttl", "3600"]);
        }
    }
}

#[test]
#[ignore = "needs redis-6.2, valkey"]
fn the_leader_survives_replica_changes_expired_backlogs_and_closed_connections() {
    let (nodes, replicas) = (Flavour::ALL.map(server), Flavour::ALL.map(server));
    for (node, replica) in nodes.iter().zip(&replicas) {
        follow(node, replica);
        promote(node);
        follow(replica, node);
    }
    let urls = nodes.each_ref().map(Server::url);
    // Use the default TTL, which outlasts the delays of a busy host.
    let often = ["--renew-every", "400ms"];
    let leader = ReplicaOptions::new("job", "leader", &urls).args(often).start();
    leader.wait_elected(1, SLOW);
    let standby = ReplicaOptions::new("job", "standby", &urls).start();
    wait_until("all nodes vote", SLOW, || leader.metric("node_quarantined", &[]) == 0.0);
    let (mut rng, count) = (Rng::seeded("replication"), scale().pick(4, 200));
    for event in EVENTS.into_iter().chain((0..count).map(|_| *rng.pick(&EVENTS))) {
        // Inject the event on all nodes at once, so that a healthy quorum cannot hide its effect.
        std::thread::scope(|scope| {
            for (node, replica) in nodes.iter().zip(&replicas) {
                scope.spawn(move || inject(event, node, replica));
            }
        });
        wait_for_extend(&leader);
        assert_eq!(leader.metric("node_quarantined", &[]), 0.0, "after {event:?}");
    }
    assert_eq!(Checker::check_replicas([&leader, &standby]).terms.len(), 1);
    figure("replication", &format!("{count} random events on all three nodes: one leadership, no quarantine"));
}

#[test]
#[ignore = "needs redis-6.2, release, valkey"]
fn an_unrecorded_promotion_deposes_neither_the_last_release_nor_this_build() {
    let nodes = Flavour::ALL.map(server);
    for node in &nodes {
        let _primary = demote(node);
        promote(node);
    }
    let urls = nodes.each_ref().map(Server::url);
    let leader = candidate("leader", &urls).start();
    leader.wait_elected(1, SLOW);
    wait_until("all nodes hold the key", SLOW, || nodes.iter().all(|node| !node.cli(&["GET", "job"]).is_nil()));
    let markers = || nodes.each_ref().map(|node| node.cli(&["HMGET", STATE, "run", "promoted", "born"]));
    let before = markers();
    for node in &nodes {
        assert_eq!(node.cli(&["HDEL", STATE, "promoted"]).int(), Some(1));
    }
    wait_for_extend(&leader);
    let old = candidate("old", &urls).binary(last_release().0).start();
    wait_for_holder(&old, &leader);
    leader.term();
    old.wait_elected(1, SLOW);
    let new = candidate("new", &urls).start();
    wait_for_holder(&new, &old);
    wait_for_extend(&old);
    assert_eq!(markers(), before, "a quarantine has begun");
}
