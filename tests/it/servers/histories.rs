//! Servers with a history of replication or restores, and unusual kinds of servers.

mod kinds;
mod names;
mod numbers;
mod older_data;
mod replication;

use std::time::Duration;

use test_support::{Flavour, Port, Replica, ReplicaOptions, SLOW, Server, ServerOptions, wait_until};

const STATE: &str = "{job}:redleader";
const TTL: Duration = Duration::from_secs(3);

fn candidate(identity: &str, nodes: &[String]) -> ReplicaOptions {
    let timing = ["--ttl", "3s", "--renew-every", "300ms", "--node-timeout", "300ms"];
    ReplicaOptions::new("job", identity, nodes).args(timing)
}

/// Starts a server that syncs a new replica without delay.
pub fn server(flavour: Flavour) -> Server {
    Server::start(flavour, ServerOptions::new().args(["--repl-diskless-sync", "no"]))
}

#[track_caller]
fn send(server: &Server, words: &[&str]) {
    let answer = server.cli(words);
    assert!(!answer.is_error(), "{words:?}: {answer:?}");
}

#[track_caller]
fn wait_for_info(server: &Server, line: &str) {
    wait_until(line, SLOW, || server.cli(&["INFO", "replication"]).text().contains(line));
}

/// Makes a server a replica, and waits until it has the data.
pub fn follow(replica: &Server, primary: &Server) {
    send(replica, &["REPLICAOF", "127.0.0.1", &primary.port().to_string()]);
    wait_for_info(replica, "master_link_status:up");
}

/// Makes a server the replica of a primary that is unreachable for as long as the returned port is kept.
pub fn demote(server: &Server) -> Port {
    let nobody = Port::claim();
    send(server, &["REPLICAOF", "127.0.0.1", &nobody.number().to_string()]);
    nobody
}

pub fn promote(server: &Server) {
    send(server, &["REPLICAOF", "NO", "ONE"]);
}

/// Waits for a successful round of extends that began after this call.
#[track_caller]
fn wait_for_extend(leader: &Replica) {
    let extends = || leader.metric("extend_attempts_total", &[("outcome", "ok")]);
    let before = extends();
    wait_until("the leader extends", SLOW, || {
        assert!(leader.logged("stepping down").is_empty(), "a healthy leader has stepped down");
        extends() >= before + 2.0
    });
}

#[track_caller]
fn wait_for_holder(standby: &Replica, leader: &Replica) {
    wait_until("the standby sees the holder", SLOW, || standby.leader_json()["holder"] == leader.identity());
}
