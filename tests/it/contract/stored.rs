//! Stored data opens whole. `tests/fixtures/stored/README.md` says which commit wrote each recording.

use std::collections::BTreeMap;
use std::net::TcpListener;

use serde::Deserialize;
use serde_json::Value as Json;

use crate::contract::json_types::{changed, types_of};
use test_support::wait::wall_micros;
use test_support::{
    HttpConnection, LogLine, Port, Replica, ReplicaOptions, SLOW, Server, Servers, assert_safe, boot_ms, eventually,
    redleader, wait_until,
};

const LOCK: &str = "job";
const STATE: &str = "{job}:redleader";
/// The identity of the leader in every recording.
const HOLDER: &str = "first";

const HELD: &str = include_str!("../../fixtures/stored/redis-held.toml");
const RELEASED: &str = include_str!("../../fixtures/stored/redis-released.toml");
const WITH_PEER_ADDRESS: &str = include_str!("../../fixtures/stored/redis-peer-address.toml");

/// All data of one Redis node.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Recording {
    /// The node's time during the recording.
    time_ms: i64,
    key: Option<Key>,
    state: BTreeMap<String, String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Key {
    value: String,
    left_ms: u64,
}

impl Recording {
    fn parse(text: &str) -> Self {
        let recording: Self = toml::from_str(text).unwrap();
        assert!(recording.token() > wall_micros(), "the clock alone would give a larger token");
        recording
    }

    fn token(&self) -> u64 {
        self.state["token"].parse().unwrap()
    }

    /// Makes the state one that this server has stored since its start.
    fn without_restart(mut self, server: &Server) -> Self {
        let info = server.cli(&["INFO", "server"]).text();
        let run_id = info.lines().find_map(|line| line.strip_prefix("run_id:")).unwrap();
        self.state.insert("run".to_owned(), run_id.to_owned());

        // The recordings were made soon after a quarantine that was 4.4 s shorter than that of a single node is now.
        let born: i64 = self.state["born"].parse().unwrap();
        self.state.insert("born".to_owned(), (born - 4400).to_string());
        self
    }

    /// Stores the data as if it had just been recorded.
    fn load(&self, server: &Server) {
        let shift_ms = i64::try_from(wall_micros() / 1000).unwrap() - self.time_ms;
        for (field, value) in &self.state {
            // After a release, `until` is 0.
            let is_time = ["born", "until"].contains(&field.as_str()) && value != "0";
            let value = if is_time { (value.parse::<i64>().unwrap() + shift_ms).to_string() } else { value.clone() };
            server.cli(&["HSET", STATE, field, &value]);
        }

        if let Some(key) = &self.key {
            server.cli(&["SET", LOCK, &key.value, "PX", &key.left_ms.to_string()]);
        }
    }

    /// Waits until a replica reports the recorded leadership.
    fn wait_until_seen_by(&self, standby: &Replica) {
        wait_until("the standby sees the holder and its token", SLOW, || {
            let report = standby.leader_json();
            report["holder"] == HOLDER && report["holderKind"] == "redleader" && report["token"] == self.token()
        });
    }

    /// Asserts that a replica leads with a larger token, and not before `free_ms` on the boot clock.
    fn assert_succeeded_by(&self, replica: &Replica, free_ms: u64) {
        let elected = replica.wait_elected(1, SLOW);
        assert_safe!(elected.number("token") > Some(self.token()), "{elected:?} after {}", self.token());
        assert_safe!(elected.at() >= free_ms, "{elected:?} while the lock was held until {free_ms}");
    }
}

fn options(identity: &str, nodes: &Servers) -> ReplicaOptions {
    ReplicaOptions::new(LOCK, identity, &nodes.urls())
}

/// Returns the options of a replica that is not in the recording. All tests share the recorded lock name, so each
/// needs an identity of its own, or their replicas compete for one instance lock.
fn newcomer(nodes: &Servers) -> ReplicaOptions {
    options(&format!("second-{}", nodes[0].port()), nodes)
}

/// Returns the end of the recorded leadership on the boot clock, in milliseconds.
fn free_ms(nodes: &Servers) -> u64 {
    let (earliest_us, _) = nodes.free_between(LOCK);
    earliest_us / 1000
}

/// Asserts that the Redis node kept its vote, and that the replica logged no problem with the state.
fn assert_no_quarantine_or_warning(replica: &Replica, server: &Server, born: &str) {
    assert_eq!(server.cli(&["HGET", STATE, "born"]).text(), born, "a quarantine has begun");

    // Timeouts on a busy host are unrelated to the stored state. The other two warnings are about the list of Redis
    // nodes, which has only one entry, and another port than in the recording.
    let is_expected =
        |line: &LogLine| line.text("kind") == "timeout" || ["configuration", "lists differ"].contains(&line.message());
    let is_warning = |line: &LogLine| line.text("level") != "INFO" && !is_expected(line);
    let log = replica.log().into_iter().take_while(|line| line.message() != "elected");
    let warnings: Vec<LogLine> = log.filter(is_warning).collect();
    assert!(warnings.is_empty(), "{warnings:?}");
}

#[test]
#[ignore = "needs redis"]
fn a_held_lock_is_reported_and_respected_until_it_expires() {
    let nodes = Servers::start(1);
    let recording = Recording::parse(HELD).without_restart(&nodes[0]);
    recording.load(&nodes[0]);
    let born = nodes[0].cli(&["HGET", STATE, "born"]).text();
    let free_ms = free_ms(&nodes);

    let replica = newcomer(&nodes).start();
    recording.wait_until_seen_by(&replica);
    let status = redleader(&["status", "--lock", LOCK, "--redis", &nodes[0].url(), "--control=off", "-o=json"], &[]);
    let status: Json = serde_json::from_str(&status.stdout).unwrap();
    assert_eq!(status["holder"], HOLDER, "{status}");
    assert_eq!(status["token"], recording.token(), "{status}");

    // The recorded list and this one each have one Redis node that the other lacks.
    assert_eq!(replica.wait_for_message("lists differ", 1, SLOW).number("by"), Some(2));

    recording.assert_succeeded_by(&replica, free_ms);
    assert_no_quarantine_or_warning(&replica, &nodes[0], &born);
}

#[test]
#[ignore = "needs redis"]
fn a_held_lock_is_respected_after_its_key_was_evicted() {
    let nodes = Servers::start(1);
    let recording = Recording::parse(HELD).without_restart(&nodes[0]);
    let loaded_ms = boot_ms();
    recording.load(&nodes[0]);
    nodes[0].cli(&["DEL", LOCK]);

    // Both clocks are rounded down to milliseconds.
    let left_ms = recording.state["until"].parse::<i64>().unwrap() - recording.time_ms - 1;
    recording.assert_succeeded_by(&newcomer(&nodes).start(), loaded_ms + u64::try_from(left_ms).unwrap());
}

#[test]
#[ignore = "needs redis"]
fn a_released_lock_is_acquired_with_a_larger_token() {
    let nodes = Servers::start(1);
    let recording = Recording::parse(RELEASED).without_restart(&nodes[0]);
    recording.load(&nodes[0]);
    let born = nodes[0].cli(&["HGET", STATE, "born"]).text();

    let replica = newcomer(&nodes).start();
    recording.assert_succeeded_by(&replica, 0);
    assert_no_quarantine_or_warning(&replica, &nodes[0], &born);
    for field in recording.state.keys() {
        assert_eq!(nodes[0].cli(&["HEXISTS", STATE, field]).int(), Some(1), "{field} is gone");
    }
}

#[test]
#[ignore = "needs redis"]
fn the_token_outlasts_a_restart_of_the_redis_node() {
    let nodes = Servers::start(1);
    let recording = Recording::parse(RELEASED);
    recording.load(&nodes[0]);

    // The node may have lost a grant, which would last for one TTL.
    let free_ms = boot_ms() + recording.state["ttl"].parse::<u64>().unwrap();
    recording.assert_succeeded_by(&newcomer(&nodes).start(), free_ms);
}

#[test]
#[ignore = "needs redis"]
fn a_standby_forwards_to_the_peer_address_of_the_holder() {
    // The recorded port may belong to another process here.
    let holder = TcpListener::bind("127.0.0.1:0").unwrap();
    holder.set_nonblocking(true).unwrap();
    let text = WITH_PEER_ADDRESS.replace("127.0.0.1:32837", &holder.local_addr().unwrap().to_string());

    let nodes = Servers::start(1);
    let recording = Recording::parse(&text).without_restart(&nodes[0]);
    recording.load(&nodes[0]);
    let free_ms = free_ms(&nodes);

    let [front, app, peer] = [Port::claim(), Port::claim(), Port::claim()];
    let ports = format!("http:{}={}", front.address(), app.address());
    let replica = newcomer(&nodes).args(["--proxy", &ports, "--peer-address", &peer.address()]).start();
    recording.wait_until_seen_by(&replica);

    let mut client = HttpConnection::connect(&front.address(), SLOW).unwrap();
    client.send(b"GET / HTTP/1.1\r\nHost: a\r\n\r\n").unwrap();
    eventually("the standby connects to the holder", SLOW, || holder.accept().ok());

    recording.assert_succeeded_by(&replica, free_ms);
}

#[test]
#[ignore = "needs redis"]
fn the_leader_json_keeps_every_field_with_its_type_and_meaning() {
    let nodes = Servers::start(1);
    Recording::parse(RELEASED).without_restart(&nodes[0]).load(&nodes[0]);
    let leader = options(HOLDER, &nodes).start();
    leader.wait_elected(1, SLOW);
    let standby = options("second", &nodes).start();
    standby.wait_for_holder(&leader, SLOW);

    // The other values are times, addresses and text for people.
    let fixed = "/schema /lock /identity /state /leading /holder /holderKind /quorum/required \
                 /quorum/reachable /nodes/0/up /nodes/0/vote /nodes/0/quarantineMs";
    for (replica, recorded) in [
        (&leader, include_str!("../../fixtures/stored/leader-json-of-leader.json")),
        (&standby, include_str!("../../fixtures/stored/leader-json-of-standby.json")),
    ] {
        assert_eq!(replica.leader_json()["quarantineMs"], 13_200, "the quarantine of a single node");
        let recorded: Json = serde_json::from_str(recorded).unwrap();
        wait_until("the report matches the recording", SLOW, || {
            let current: Json = serde_json::from_str(&replica.get("/leader").unwrap().body).unwrap();
            let mut differences = changed(&types_of(&recorded), &types_of(&current));
            let is_changed = |path: &&str| current.pointer(path) != Some(recorded.pointer(path).unwrap());
            differences.extend(fixed.split(' ').filter(is_changed).map(str::to_owned));
            println!("{differences:?} in {current}");
            differences.is_empty()
        });
    }
}
