//! A running server gets older data while the leader is partitioned and cannot repair it.

use super::{STATE, TTL, candidate, follow, promote, send, server, wait_for_holder};
use crate::tools::doctor::Found;
use test_support::{
    Checker, Flavour, Mode, Proxy, Replica, SLOW, Server, boot_ms, figure, let_time_pass, scale, wait_until,
};

struct Scene {
    flavour: Flavour,
    node: Server,
    /// The proxy between the leader and the node.
    path: Proxy,
    leader: Replica,
    standby: Replica,
}

/// An event on the node. It returns the boot time just before the node becomes a primary with older data.
type History = fn(&Scene) -> u64;

impl Scene {
    /// Starts a leader and a standby. Database 1 holds the state that an earlier leader left.
    fn start(flavour: Flavour) -> Self {
        let node = server(flavour);
        let earlier = candidate("earlier", &[node.url()]).start();
        earlier.wait_elected(1, SLOW);
        earlier.term();
        assert_eq!(earlier.wait_exit(SLOW), 0);
        send(&node, &["COPY", STATE, STATE, "DB", "1"]);
        let path = Proxy::start(&node.address());
        let leader = candidate("leader", &[path.url()]).start();
        leader.wait_elected(1, SLOW);
        let standby = candidate("standby", &[node.url()]).start();
        wait_for_holder(&standby, &leader);
        Self { flavour, node, path, leader, standby }
    }

    /// Promotes the node's replica, lets it fall behind, and makes the node replicate from it. The standby is stopped
    /// meanwhile, so that it keeps its connection and has nothing to compare with.
    fn demote(&self) -> Server {
        let other = server(self.flavour);
        follow(&other, &self.node);
        promote(&other);
        self.standby.stop();
        let_time_pass("the copy's key expires", TTL);
        self.path.set(Mode::Blackhole);
        follow(&self.node, &other);
        other
    }
}

/// Plays a history, and returns the time without a leader in milliseconds.
fn play(flavour: Flavour, history: History) -> u64 {
    let scene = Scene::start(flavour);
    let lost_at = history(&scene);
    let waited = scene.standby.wait_elected(1, SLOW).number("boot_ms").unwrap().saturating_sub(lost_at);
    scene.leader.wait_for_message("stepped down", 1, SLOW);
    let report = Checker::check_replicas([&scene.leader, &scene.standby]);
    assert!(u128::from(waited) >= TTL.as_millis(), "{} voted after {waited} ms", flavour.as_str());
    report.longest_gap.unwrap()
}

fn on_every_server(name: &str, history: History) {
    let repeat = |flavour: Flavour| {
        let mut gaps: Vec<u64> = (0..scale().pick(1, 20)).map(|_| play(flavour, history)).collect();
        gaps.sort_unstable();
        let (times, median, longest) = (gaps.len(), gaps[gaps.len() / 2], gaps[gaps.len() - 1]);
        figure(
            &format!("{name}, {}", flavour.as_str()),
            &format!(
                "{times} times, never two leaders; none for {median} ms (median), {longest} ms at most; ttl {TTL:?}"
            ),
        );
    };
    std::thread::scope(|scope| {
        for flavour in Flavour::ALL {
            scope.spawn(move || repeat(flavour));
        }
    });
}

#[test]
#[ignore = "needs clock-shim, redis-6.2, valkey"]
fn a_node_that_is_demoted_and_promoted_again_waits_a_quarantine() {
    on_every_server("demoted and promoted again", |scene| {
        let _primary = scene.demote();
        let at = boot_ms();
        promote(&scene.node);
        scene.standby.cont();
        at
    });
}

#[test]
#[ignore = "needs clock-shim, redis-6.2, valkey"]
fn a_replica_that_accepts_writes_has_no_vote() {
    on_every_server("a replica that accepts writes", |scene| {
        send(&scene.node, &["CONFIG", "SET", "replica-read-only", "no"]);
        let _primary = scene.demote();
        scene.standby.cont();
        wait_until("the standby checks the lock", SLOW, || {
            let (status, reason) = scene.standby.readyz();
            status == 200 || reason.contains("readonly")
        });
        let at = boot_ms();
        promote(&scene.node);
        at
    });
}

#[test]
#[ignore = "needs clock-shim, redis-6.2, valkey"]
fn a_node_whose_token_went_back_waits_a_quarantine() {
    on_every_server("SWAPDB", |scene| {
        scene.path.set(Mode::Blackhole);
        let at = boot_ms();
        send(&scene.node, &["SWAPDB", "0", "1"]);
        at
    });
}

#[test]
#[ignore = "needs clock-shim, redis-6.2, valkey"]
fn a_node_with_a_backup_from_the_same_leadership_waits_a_quarantine() {
    on_every_server("a restored backup", |scene| {
        send(&scene.node, &["SAVE"]);
        let_time_pass("the backup's key expires", TTL);
        scene.path.set(Mode::Blackhole);
        let at = boot_ms();
        send(&scene.node, &["DEBUG", "RELOAD", "NOSAVE"]);
        at
    });
}

#[test]
#[ignore = "needs redis-6.2, valkey"]
fn doctor_warns_of_swapped_databases_and_of_a_short_backlog() {
    for node in Flavour::ALL.map(server) {
        send(&node, &["CONFIG", "SET", "repl-backlog-ttl", "0"]);
        let found = Found::on(&[node.url()], &[]);
        found.assert_none("swapdb");
        found.assert_none("backlog-ttl");
        send(&node, &["SWAPDB", "0", "1"]);
        send(&node, &["CONFIG", "SET", "repl-backlog-ttl", "8"]);
        let found = Found::on(&[node.url()], &[]);
        found.assert("warning", "swapdb", &[&node.address()], "SWAPDB");
        found.assert("warning", "backlog-ttl", &[&node.address()], "is 8s, less than the quarantine of 13.2s");
    }
}
