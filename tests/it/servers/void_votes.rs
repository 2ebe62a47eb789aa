//! `redleader_node_up` of a Redis node that answers, but whose keys cost it its vote under a sitting leader.

use test_support::{Replica, ReplicaOptions, SOON, Servers, leader_and_standby, wait_until};

const STATE: &str = "{job}:redleader";

/// A leader and a standby on three Redis nodes.
struct Election {
    replicas: [Replica; 2],
    nodes: Servers,
}

impl Election {
    fn start() -> Self {
        let nodes = Servers::start(3);
        let start = |identity| ReplicaOptions::new("job", identity, &nodes.urls()).args(["--ttl", "3s"]).start();

        Self { replicas: leader_and_standby(start), nodes }
    }

    /// Returns the gauge of each Redis node, first from the leader and then from the standby.
    fn nodes_up(&self) -> [[f64; 3]; 2] {
        let gauge =
            |replica: &Replica, node: usize| replica.metric("node_up", &[("node", &self.nodes[node].address())]);
        self.replicas.each_ref().map(|replica| [0, 1, 2].map(|node| gauge(replica, node)))
    }
}

fn assert_down_until_repaired(damage: &[&str], repair: &[&str]) {
    let election = Election::start();

    election.nodes[0].cli(damage);
    wait_until("both replicas report only that node as down", SOON, || election.nodes_up() == [[0.0, 1.0, 1.0]; 2]);

    election.nodes[0].cli(repair);
    wait_until("both replicas report all nodes as up", SOON, || election.nodes_up() == [[1.0; 3]; 2]);
    assert!(election.replicas[0].logged("stepping down").is_empty());
}

#[test]
#[ignore = "needs redis"]
fn a_node_with_a_newer_state_is_down() {
    assert_down_until_repaired(&["HSET", STATE, "v", "2"], &["HSET", STATE, "v", "1"]);
}

#[test]
#[ignore = "needs redis"]
fn a_node_with_an_impossible_token_is_down() {
    assert_down_until_repaired(&["HSET", STATE, "token", &(1_u64 << 52).to_string()], &["DEL", STATE]);
}

#[test]
#[ignore = "needs redis"]
fn a_node_whose_lock_key_has_no_expiry_is_down() {
    assert_down_until_repaired(&["SET", "job", "stranger"], &["DEL", "job"]);
}

#[test]
#[ignore = "needs redis"]
fn a_node_in_quarantine_is_up() {
    let election = Election::start();

    election.nodes[0].cli(&["FLUSHALL"]);
    let is_noticed = |replica: &Replica| replica.metric("node_quarantined", &[]) == 1.0;
    wait_until("both replicas report the quarantine", SOON, || election.replicas.iter().all(is_noticed));

    assert_eq!(election.nodes_up(), [[1.0; 3]; 2]);
}

#[test]
#[ignore = "needs redis"]
fn a_node_with_the_expiring_key_of_another_client_is_up() {
    let election = Election::start();

    // go-redsync holds a lock with such a key. Four extends take a TTL, in which the standby checks the lock too.
    election.nodes[0].cli(&["SET", "job", "stranger", "PX", "600000"]);
    for _ in 0..4 {
        election.replicas[0].wait_for_extend(SOON);
        assert_eq!(election.nodes_up(), [[1.0; 3]; 2]);
    }
}
