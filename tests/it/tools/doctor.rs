//! Every error and warning of `doctor`, on real servers. A fake stands in for servers that are not available here.

use std::process::Command;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use serde_json::Value as Json;

use test_support::{
    Answer, BRIEF, Call, Certificates, Fake, Flavour, Output, ReplicaOptions, Server, ServerOptions, ShiftedClock,
    binary, resp, run, wait_until,
};

const RUN: &str = "0123456789abcdef0123456789abcdef01234567";
const TIMING: [&str; 4] = ["--ttl", "1s", "--node-timeout", "250ms"];
const LOCK: &str = "job";
const STATE: &str = "{job}:redleader";

/// Runs `doctor` on these nodes, by default without measuring clocks.
pub(crate) fn doctor<S: AsRef<str>>(nodes: &[S], args: &[&str]) -> Output {
    doctor_in(nodes, args, &[])
}

fn doctor_in<S: AsRef<str>>(nodes: &[S], args: &[&str], env: &[(&str, &str)]) -> Output {
    let mut command = Command::new(binary());
    command.args(["doctor", "--lock", LOCK]);
    for node in nodes {
        command.args(["--redis", node.as_ref()]);
    }
    if !args.contains(&"--for") {
        command.args(["--for", "0s"]);
    }
    if !args.contains(&"--ttl") {
        command.env("REDLEADER_NODE_TIMEOUT", "2s");
    }
    command.args(args).envs(env.iter().copied());
    run("doctor", command, Duration::from_secs(60))
}

/// The JSON of `doctor`, its exit code, and the same report as text.
pub(crate) struct Found {
    pub(crate) code: i32,
    pub(crate) json: Json,
    pub(crate) text: String,
}

impl Found {
    pub(crate) fn on<S: AsRef<str>>(nodes: &[S], args: &[&str]) -> Self {
        Self::with(nodes, args, &[])
    }

    #[track_caller]
    fn with<S: AsRef<str>>(nodes: &[S], args: &[&str], env: &[(&str, &str)]) -> Self {
        let output = doctor_in(nodes, &[args, &["--output", "json"]].concat(), env);
        let json = serde_json::from_str(&output.stdout)
            .unwrap_or_else(|error| panic!("{error}: {} {}", output.stdout, output.stderr));
        let page = doctor_in(nodes, args, env);
        for line in page.stdout.lines() {
            assert!(line.chars().count() <= 80, "{} columns: {line}", line.chars().count());
        }
        assert_eq!(page.code, output.code, "{}", page.stdout);
        Self { code: output.code, json, text: page.stdout }
    }

    fn problems(&self) -> Vec<&str> {
        self.json["findings"].as_array().unwrap().iter().map(|finding| finding["problem"].as_str().unwrap()).collect()
    }

    fn finding(&self, problem: &str) -> Option<&Json> {
        self.json["findings"].as_array().unwrap().iter().find(|finding| finding["problem"] == problem)
    }

    /// Returns the description of a node's first error.
    fn error_of(&self, node: &str) -> &str {
        let is_match =
            |finding: &&Json| finding["severity"] == "refused" && finding["nodes"].to_string().contains(node);
        let finding = self.json["findings"].as_array().unwrap().iter().find(is_match);
        finding.map_or("", |finding| finding["what"].as_str().unwrap())
    }

    /// Asserts that both the JSON and the text have a finding with this severity, these nodes and these words.
    #[track_caller]
    pub(crate) fn assert(&self, severity: &str, problem: &str, nodes: &[&str], words: &str) -> &Json {
        let finding = self.finding(problem).unwrap_or_else(|| panic!("no {problem} in {}", self.json));
        assert_eq!(finding["severity"], severity, "{finding}");
        assert_eq!(finding["nodes"], serde_json::json!(nodes), "{finding}");
        let what = finding["what"].as_str().unwrap();
        assert!(what.contains(words), "{words:?} in {finding}");
        for part in ["cost", "remedy"] {
            assert!(finding[part].as_str().unwrap().len() > 10, "{finding}");
        }
        let page = self.text.split_whitespace().collect::<Vec<_>>().join(" ");
        assert!(page.contains(words), "{words:?} in {}", self.text);
        let code = if severity == "refused" { 64 } else { 1 };
        assert!(self.code == code || self.code == 64, "{} for {finding}", self.code);
        finding
    }

    #[track_caller]
    pub(crate) fn assert_none(&self, problem: &str) {
        assert!(self.finding(problem).is_none(), "{}", self.json);
    }
}

pub(crate) fn server(args: &[&str]) -> Server {
    Server::start(Flavour::Redis70, ServerOptions::new().args(args.iter().copied()))
}

pub(crate) fn name(server: &Server) -> String {
    server.address()
}

/// Starts three nodes, one of each kind, each on its own address.
fn healthy() -> Vec<(Server, String)> {
    let mut nodes = Vec::new();
    for (flavour, address) in Flavour::ALL.into_iter().zip(["127.0.0.1", "127.0.0.2", "127.0.0.3"]) {
        let mut addresses = vec!["127.0.0.1", address];
        addresses.dedup();
        let options = ServerOptions::new().args(["--bind"]).args(addresses);
        let server = Server::start(flavour, options);
        let url = format!("redis://{address}:{}", server.port());
        nodes.push((server, url));
    }
    nodes
}

#[test]
#[ignore = "needs redis-6.2, valkey"]
fn three_healthy_nodes_have_no_findings() {
    let nodes = healthy();
    let urls: Vec<&String> = nodes.iter().map(|(_, url)| url).collect();
    let replica = ReplicaOptions::new(LOCK, "a", &urls).args(TIMING).start();
    replica.wait_elected(1, BRIEF);
    wait_until("all quarantines are over", BRIEF, || doctor(&urls, &["--ttl", "1s"]).code == 0);
    let found = Found::on(&urls, &["--ttl", "1s", "--for", "1s"]);
    assert_eq!((found.code, found.problems()), (0, vec![]), "{}", found.text);
    assert_eq!((&found.json["well"], &found.json["refused"]), (&true.into(), &false.into()));
    assert!(found.text.ends_with("\nNo problems found.\n"), "{}", found.text);
    for part in [
        "lock    job\n",
        "quorum  3 of 3 Redis nodes can vote, 2 required; 1 may fail\n",
        "valid   ttl 1s x (1 - 10%) = 900ms; work stops 125ms (grace) before its end\n",
        "extend  250ms + 2 x 50ms (node timeout) = 350ms < 900ms - 125ms = 775ms\n",
        "restart quarantine 1.1s >= ttl 1s x (1 + 10%) = 1.1s\n",
        " redis 7.0.15 ",
        " redis 6.2.",
        " valkey 9.1.",
    ] {
        assert!(found.text.contains(part), "{part:?} in\n{}", found.text);
    }
    assert!(!found.text.contains("ERROR") && !found.text.contains("WARNING"), "{}", found.text);
    for node in found.json["nodes"].as_array().unwrap() {
        assert!(node["clockOffsetMs"].as_f64().unwrap().abs() < 100.0, "{node}");
        assert!(node["clockRatePercent"].as_f64().unwrap().abs() < 2.5, "{node}");
    }
    println!("{}", found.text);
}

#[test]
#[ignore = "needs redis"]
fn doctor_writes_nothing_and_publishes_nothing() {
    let server = server(&[]);
    server.cli(&["SET", LOCK, "another-client", "PX", "60000"]);
    server.cli(&["HSET", STATE, "token", "7", "owner", "x:1", "ttl", "500", "v", "1"]);
    let dump = || [LOCK, STATE].map(|key| server.cli(&["DUMP", key]));
    let changes = || {
        let info = server.cli(&["INFO", "persistence"]).text();
        info.lines().find(|line| line.starts_with("rdb_changes_since_last_save")).unwrap().to_owned()
    };
    let (before, changed) = (dump(), changes());
    let monitor = server.monitor();
    Found::on(&[server.url()], &["--for", "100ms"]).assert_none("no-expiry");
    server.cli(&["DEL", LOCK]);
    let after_deletion = changes();
    Found::on(&[server.url()], &[]);
    assert_eq!(changes(), after_deletion, "doctor wrote while the lock was free");
    wait_until("the monitor sees the last command", BRIEF, || {
        monitor.requests().iter().any(|line| line.name == "TIME")
    });
    for line in monitor.lines() {
        assert!(line.name != "PUBLISH", "{line:?}");
    }
    server.cli(&["SET", LOCK, "another-client", "PX", "60000"]);
    assert_eq!(dump()[1], before[1]);
    assert_ne!(changed, after_deletion, "the change counter must count writes");
}

#[test]
#[ignore = "needs redis"]
fn a_redis_replica_is_rejected_and_shares_its_data_with_its_primary() {
    let (primary, replica, other) = (server(&[]), server(&[]), server(&[]));
    replica.cli(&["REPLICAOF", "127.0.0.1", &primary.port().to_string()]);
    wait_until("the replica is attached", BRIEF, || {
        primary.cli(&["INFO", "replication"]).text().contains("state=online")
    });
    let urls = [primary.url(), replica.url(), other.url()];
    let found = Found::on(&urls, &[]);
    let role = format!("its role is slave of 127.0.0.1:{}, but a Redis node must be a primary", primary.port());
    let finding = found.assert("refused", "readonly", &[&name(&replica)], &role);
    assert_eq!(finding["remedy"], "name the primary in --redis");
    let shares = format!("it shares its data with {} (same master_replid)", name(&primary));
    found.assert("refused", "same-node", &[&name(&replica)], &shares);
    found.assert("warning", "replicas", &[&name(&primary)], "it has 1 Redis replica");
    primary.cli(&["CONFIG", "SET", "min-replicas-to-write", "1"]);
    let found = Found::on(&urls, &[]);
    found.assert_none("replicas");
    found.assert_none("noreplicas");
    primary.cli(&["CONFIG", "SET", "min-replicas-to-write", "2"]);
    let found = Found::on(&urls, &[]);
    found.assert("refused", "noreplicas", &[&name(&primary)], "NOREPLICAS");
}

#[test]
#[ignore = "needs redis"]
fn one_server_at_two_addresses_has_one_vote() {
    let (one, two) = (server(&["--bind", "127.0.0.1", "127.0.0.2"]), server(&[]));
    let again = format!("127.0.0.2:{}", one.port());
    let found = Found::on(&[one.url(), two.url(), format!("redis://{again}")], &[]);
    let what = format!("it is the same server as {} (same run_id)", name(&one));
    found.assert("refused", "same-node", &[&again], &what);
    assert_eq!(found.code, 64);
}

#[test]
#[ignore = "needs redis"]
fn a_cluster_shard_is_rejected_unless_it_has_all_slots() {
    let nodes: Vec<Server> = (0..2).map(|_| server(&["--cluster-enabled", "yes"])).collect();
    nodes[0].cli(&["CLUSTER", "ADDSLOTSRANGE", "0", "8191"]);
    let url = [nodes[0].url()];
    // The result does not depend on whether the lock's own slot is served.
    let half = Found::on(&url, &[]);
    half.assert("refused", "clusterdown", &[&name(&nodes[0])], "CLUSTERDOWN");
    nodes[0].cli(&["CLUSTER", "ADDSLOTSRANGE", "8192", "16383"]);
    wait_until("one shard serves all slots", BRIEF, || {
        nodes[0].cli(&["CLUSTER", "INFO"]).text().contains("cluster_state:ok")
    });
    let whole = Found::on(&url, &[]);
    assert!(whole.code == 1, "{}", whole.text);
    nodes[0].cli(&["CLUSTER", "DELSLOTSRANGE", "0", "8191"]);
    nodes[1].cli(&["CLUSTER", "ADDSLOTSRANGE", "0", "8191"]);
    nodes[0].cli(&["CLUSTER", "MEET", "127.0.0.1", &nodes[1].port().to_string()]);
    wait_until("the cluster has two shards", Duration::from_secs(30), || {
        nodes.iter().all(|node| node.cli(&["CLUSTER", "INFO"]).text().contains("cluster_size:2"))
    });
    let found = Found::on(&nodes.iter().map(Server::url).collect::<Vec<_>>(), &[]);
    let names: Vec<String> = nodes.iter().map(name).collect();
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    let finding = found.assert("refused", "moved", &names, "it is one of 2 shards of a cluster");
    assert_eq!(finding["remedy"], "name a standalone server: cluster shards are not independent nodes");
}

/// Reported against another project: <https://github.com/redisson/redisson/issues/2225>
#[test]
#[ignore = "needs redis"]
fn renamed_commands_are_reported_and_config_is_not_needed() {
    let without = |command: &str| server(&["--rename-command", command, ""]);
    let (config, eval, info) = (without("CONFIG"), without("EVAL"), without("INFO"));
    let found = Found::on(&[config.url(), eval.url(), info.url()], &[]);
    found.assert("refused", "unsupported", &[&name(&eval)], "unknown command");
    found.assert("refused", "no-run-id", &[&name(&info)], "unknown command");
    assert_eq!(found.error_of(&name(&config)), "");
}

#[test]
#[ignore = "needs redis"]
fn a_minority_without_eval_is_tolerated_and_a_majority_fails_the_startup() {
    let without = || server(&["--rename-command", "EVAL", "", "--rename-command", "EVALSHA", ""]);
    let (first, second) = (without(), without());
    let (intact, config) = (server(&[]), server(&["--rename-command", "CONFIG", ""]));
    let replica = ReplicaOptions::new(LOCK, "a", &[first.url(), intact.url(), config.url()]);
    let replica = replica.args(TIMING).start();
    replica.wait_elected(1, BRIEF);
    let node = name(&first);
    replica.wait_for_log("the node without EVAL", BRIEF, |line| {
        line.text("node") == node && line.text("kind") == "unsupported"
    });
    let replica = ReplicaOptions::new(LOCK, "b", &[first.url(), second.url(), intact.url()]);
    let replica = replica.args(TIMING).start();
    assert_eq!(replica.wait_exit(BRIEF), 64);
    let last = replica.process().stderr().pop().unwrap().text;
    assert!(last.contains(&node) && last.contains("EVAL"), "{last}");
    assert!(replica.logged("elected").is_empty(), "elected without a quorum that can extend");
}

#[test]
#[ignore = "needs redis"]
fn a_foreign_key_is_reported_with_its_type() {
    let (hash, text, state) = (server(&[]), server(&[]), server(&[]));
    hash.cli(&["HSET", LOCK, "f", "v"]);
    text.cli(&["SET", LOCK, "c29tZQ=="]);
    state.cli(&["RPUSH", STATE, "x"]);
    let found = Found::on(&[hash.url(), text.url(), state.url()], &[]);
    let first = found.assert("refused", "wrongtype", &[&name(&hash)], "the key job already exists, with type hash");
    assert_eq!(first["remedy"], "find out what wrote the key, or stop all replicas and choose another --lock");
    let other = format!("the key {STATE} already exists, with type list");
    assert!(found.json.to_string().contains(&other), "{}", found.json);
    found.assert("warning", "no-expiry", &[&name(&text)], "the lock key job has no expiry");
    found.assert("warning", "foreign", &[&name(&text)], "the lock key job is held by a client that is not redleader");
    assert_eq!(hash.cli(&["HGET", LOCK, "f"]).text(), "v");
    assert_eq!(text.cli(&["GET", LOCK]).text(), "c29tZQ==");
    assert!(!found.json.to_string().contains("c29tZ") && !found.text.contains("c29tZ"), "an owner value is shown");
}

#[test]
#[ignore = "needs redis"]
fn an_unreadable_token_and_a_newer_state_are_rejected() {
    let (token, large, newer) = (server(&[]), server(&[]), server(&[]));
    token.cli(&["HSET", STATE, "token", "1e15", "v", "1"]);
    large.cli(&["HSET", STATE, "token", "9007199254740992", "v", "1"]);
    newer.cli(&["HSET", STATE, "token", "7", "v", "2"]);
    let found = Found::on(&[token.url(), large.url(), newer.url()], &[]);
    let what = "field token of {job}:redleader is no number below 2^53";
    found.assert("refused", "bad-state", &[&name(&token), &name(&large)], what);
    let what = "has version 2, but this redleader supports only version 1";
    found.assert("refused", "newer-state", &[&name(&newer)], what);
}

/// On each kind of server, every missing ACL permission is named, and the printed command grants exactly what is
/// needed.
#[test]
#[ignore = "needs redis-6.2, valkey"]
fn a_missing_permission_is_named_and_the_printed_command_grants_it() {
    const PERMISSIONS: [&str; 8] = ["eval", "get", "set", "del", "pexpire", "pttl", "hmget", "hset"];
    for flavour in Flavour::ALL {
        let server = Server::start(flavour, ServerOptions::new());
        let url = [format!("redis://app@{}", server.address())];
        let env = [("REDLEADER_REDIS_PASSWORD", "S3cr3tT0ken")];
        let set = |words: &[&str]| {
            let all = [&["ACL", "SETUSER", "app", "reset", "on", ">S3cr3tT0ken"], words].concat();
            assert_eq!(server.cli(&all).text(), "OK", "{words:?}");
        };
        set(&[]);
        let found = Found::with(&url, &[], &env);
        let finding = found.assert("refused", "noperm", &[&name(&server)], "app");
        let line: Vec<String> =
            finding["acl"].as_array().unwrap().iter().map(|word| word.as_str().unwrap().to_owned()).collect();
        assert_eq!(line[..3], ["ACL", "SETUSER", "app"]);
        let shown = "    redis-cli ACL SETUSER app '~job' '~{job}:redleader' ";
        assert!(found.text.contains(shown), "{}", found.text);
        assert_eq!(server.cli(&line.iter().map(String::as_str).collect::<Vec<_>>()).text(), "OK", "{line:?}");
        let granted = Found::with(&url, &[], &env);
        granted.assert_none("noperm");
        granted.assert_none("channel");
        assert!(granted.json["nodes"][0]["latencyMs"].is_number(), "the user may run TIME: {}", granted.json);
        assert_eq!(granted.code, 1, "{}", granted.text);
        let leads = ReplicaOptions::new(LOCK, "a", &url).env(env[0].0, env[0].1).args(TIMING).start();
        leads.wait_elected(1, BRIEF);
        leads.term();
        assert_eq!(leads.wait_exit(BRIEF), 0);
        let permissions: Vec<&str> = line[3..].iter().map(String::as_str).collect();
        for permission in PERMISSIONS {
            set(&[&permissions[..], &[&format!("-{permission}")]].concat());
            let json: Json = serde_json::from_str(&doctor_in(&url, &["-o", "json"], &env).stdout).unwrap();
            let finding = &json["findings"][0];
            assert!(finding["problem"] == "noperm" && finding["what"].to_string().contains(permission), "{json}");
            assert!(finding["acl"].as_array().unwrap().contains(&format!("+{permission}").into()), "{finding}");
        }
        set(&[&permissions[..], &["-time"]].concat());
        let found = Found::with(&url, &[], &env);
        found.assert("warning", "time", &[&name(&server)], "user app may not use it");
        assert_eq!(found.code, 1, "{}", found.text);
        set(&[&permissions[..], &["-info"]].concat());
        Found::with(&url, &[], &env).assert("refused", "noperm", &[&name(&server)], "'info'");
        set(&[&permissions[..], &["-evalsha"]].concat());
        let found = Found::with(&url, &[], &env);
        found.assert("warning", "evalsha", &[&name(&server)], "every script is sent whole");
        found.assert_none("noperm");
        let no_keys: Vec<&str> =
            permissions.iter().copied().filter(|permission| *permission != "~{job}:redleader").collect();
        set(&no_keys);
        Found::with(&url, &[], &env).assert("refused", "noperm", &[&name(&server)], "app");
        for revoked in [&["-subscribe"][..], &["resetchannels"]] {
            set(&[&permissions[..], revoked].concat());
            let found = Found::with(&url, &[], &env);
            found.assert("warning", "channel", &[&name(&server)], "user app may not use the channel redleader:job");
            assert_eq!(found.code, 1, "{}", found.text);
        }
    }
}

#[test]
#[ignore = "needs redis"]
fn a_user_without_publish_is_warned_about() {
    let server = server(&[]);
    server.cli(&["ACL", "SETUSER", "app", "reset", "on", "nopass", "~*", "&*", "+@all", "-publish"]);
    let found = Found::on(&[format!("redis://app@{}", server.address())], &[]);
    found.assert("warning", "channel", &[&name(&server)], "redleader:job");
}

#[test]
#[ignore = "needs redis"]
fn eviction_full_memory_and_a_common_host_are_warned_about() {
    let evicts = server(&["--maxmemory", "100mb", "--maxmemory-policy", "allkeys-lru"]);
    let full = server(&["--maxmemory", "1mb"]);
    let found = Found::on(&[evicts.url(), full.url()], &[]);
    let finding =
        found.assert("warning", "eviction", &[&name(&evicts)], "maxmemory-policy is allkeys-lru, and maxmemory is set");
    let remedy = finding["remedy"].as_str().unwrap();
    assert!(remedy.contains("noeviction") && remedy.contains("every application's writes"), "{remedy}");
    found.assert("warning", "oom", &[&name(&full)], "its memory is full, so it rejects writes");
    found.assert("warning", "one-host", &[], "all Redis nodes are on one host, 127.0.0.1");
    assert_eq!(found.code, 1, "{}", found.text);
    evicts.cli(&["CONFIG", "SET", "maxmemory", "0"]);
    Found::on(&[evicts.url()], &[]).assert_none("eviction");
}

#[test]
#[ignore = "needs redis"]
fn an_even_number_of_nodes_and_too_few_are_warned_about() {
    let servers: Vec<Server> = (0..4).map(|_| server(&[])).collect();
    let urls: Vec<String> = servers.iter().map(Server::url).collect();
    for (count, problem, words) in [
        (2, "few-nodes", "2 Redis nodes: no failure is tolerated"),
        (4, "even-nodes", "4 Redis nodes tolerate 1 failure, the same as 3"),
    ] {
        let found = Found::on(&urls[..count], &[]);
        let finding = found.assert("warning", problem, &[], words);
        assert_eq!(finding["remedy"], "use 3 Redis nodes to tolerate 1 failure, 5 to tolerate 2");
    }
    let found = Found::on(&urls[..3], &[]);
    found.assert_none("few-nodes");
    found.assert_none("even-nodes");
}

#[test]
#[ignore = "needs redis"]
fn a_quarantine_is_reported_with_the_time_left() {
    let server = server(&[]);
    let url = [server.url()];
    Found::on(&url, &[]).assert(
        "warning",
        "quarantined",
        &[&name(&server)],
        "new to this lock, so in quarantine for 13.2s after the first contact by a replica",
    );
    let replica = ReplicaOptions::new(LOCK, "a", &url).args(["--ttl", "8s"]).start();
    wait_until("the marker is written", BRIEF, || !server.cli(&["HGET", STATE, "born"]).is_nil());
    let found = Found::on(&url, &[]);
    let finding = found.assert("warning", "quarantined", &[&name(&server)], "in quarantine for ");
    let what = finding["what"].as_str().unwrap();
    let left: f64 = what.trim_start_matches("in quarantine for ").trim_end_matches("s more").parse().expect(what);
    assert!((1.0..=13.2).contains(&left), "{what}");
    assert!(found.text.contains("(1 + 10%) = 8.8s; 13.2s on one Redis node\n"), "{}", found.text);
    drop(replica);
}

#[test]
#[ignore = "needs redis"]
fn a_holder_with_another_list_or_ttl_is_reported_and_a_short_quarantine_rejected() {
    let servers: Vec<Server> = (0..3).map(|_| server(&[])).collect();
    let urls: Vec<String> = servers.iter().map(Server::url).collect();
    let replica = ReplicaOptions::new(LOCK, "a", &urls).args(TIMING).start();
    replica.wait_elected(1, BRIEF);
    let names: Vec<String> = servers.iter().map(name).collect();
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    wait_until("all hold the key", BRIEF, || servers.iter().all(|server| !server.cli(&["GET", LOCK]).is_nil()));
    let found = Found::on(&urls, &[]);
    found.assert("warning", "ttl", &names, "a uses a TTL of 1s, but --ttl is 8s");
    found.assert_none("list");
    let found = Found::on(&urls, &["--ttl", "900ms", "--node-timeout", "225ms"]);
    let what = "--quarantine 990ms must be at least 1.1s = (1 + 10%) x the TTL 1s of a";
    let finding = found.assert("refused", "quarantine-short", &names, what);
    assert_eq!(finding["remedy"], "raise --quarantine on all replicas first");
    Found::on(&urls, &["--ttl", "900ms", "--node-timeout", "225ms", "--quarantine", "1100ms"])
        .assert_none("quarantine-short");
    let found = Found::on(&urls[..2], &[]);
    let what = "a uses another list, with 1 more and 0 fewer than --redis: normal in a rolling update";
    found.assert("warning", "list", &names[..2], what);
    // Another spelling of the same address counts as another node.
    let aliased = [urls[0].clone(), urls[1].clone(), format!("redis://localhost:{}", servers[2].port())];
    let found = Found::on(&aliased, &[]);
    let what = "a uses another list, with 1 more and 1 fewer than --redis: not safe";
    let aliased = format!("localhost:{}", servers[2].port());
    found.assert("warning", "list", &[names[0], names[1], &aliased], what);
}

/// `doctor --next` accepts a node list only if it adds or removes at most one node (rule 23).
#[test]
#[ignore = "needs redis"]
fn a_planned_list_is_safe_if_it_differs_by_one_node() {
    let servers: Vec<Server> = (0..3).map(|_| server(&[])).collect();
    let urls: Vec<String> = servers.iter().map(Server::url).collect();
    let next = |nodes: &[&str]| Found::on(&urls, &["--next", &nodes.join(",")]);
    let [a, b, c] = [0, 1, 2].map(|index| urls[index].as_str());
    for (nodes, words) in [
        (vec![a, b, c], "changes nothing"),
        (vec![c, b, a, "redis://d"], "adds d:6379/0"),
        (vec![a, b], "removes 127.0.0.1:"),
    ] {
        let found = next(&nodes);
        found.assert_none("next");
        assert_eq!((found.code, &found.json["next"]["safe"]), (1, &true.into()), "{}", found.text);
        assert!(found.text.contains(&format!("next    {words}")), "{}", found.text);
    }
    let found = next(&[a, b, "redis://d"]);
    let what = "--next differs by more than one node: it adds d:6379/0 and removes ";
    let finding = found.assert("refused", "next", &[], what);
    let remedy = finding["remedy"].as_str().unwrap();
    assert!(remedy.starts_with("add d:6379/0 in one rolling update, and remove 127.0.0.1:"), "{remedy}");
    assert!(remedy.ends_with("in the next; or stop all replicas for 8.8s"), "{remedy}");
    let found = next(&[a, b, c, "redis://d", "redis://e"]);
    found.assert("refused", "next", &[], "it adds d:6379/0, e:6379/0");
    assert_eq!(found.code, 64);
}

#[test]
#[ignore = "needs redis"]
fn nodes_that_do_not_answer_are_reported_with_a_fix() {
    let (intact, locked, hung, gone) = (server(&[]), server(&[]), server(&[]), server(&[]));
    let gone_url = gone.url();
    let gone_name = name(&gone);
    drop(gone);
    locked.cli(&["CONFIG", "SET", "requirepass", "pw"]);
    hung.stop();
    let urls = [intact.url(), locked.url(), hung.url(), gone_url, "redis://no-such-host.invalid".to_owned()];
    let found = Found::on(&urls, &["--connect-timeout", "500ms"]);
    hung.cont();
    found.assert("refused", "auth", &[&name(&locked)], "NOAUTH");
    found.assert("refused", "timeout", &[&name(&hung)], "is not done within the connect timeout");
    found.assert("refused", "connect", &[&gone_name], "refused");
    assert_ne!(found.error_of("no-such-host.invalid:6379"), "", "{}", found.text);
    assert_eq!(found.code, 64);
    assert!(found.json["nodes"][0]["up"] == true && found.json["nodes"][3]["up"] == false, "{}", found.json);
}

#[test]
#[ignore = "needs openssl"]
fn a_wrong_scheme_and_a_wrong_certificate_are_reported_in_one_line() {
    let certificates = Certificates::generate();
    let tls = Server::start(Flavour::Redis70, ServerOptions::new().tls(&certificates));
    let plain = server(&[]);
    let encrypted_to_plain = format!("rediss://{}", plain.address());
    let plain_to_encrypted = format!("redis://{}", tls.address());
    let ca = certificates.ca();
    let args = ["--redis-ca-file", ca.to_str().unwrap(), "--connect-timeout", "700ms"];
    let found = Found::on(&[tls.url(), encrypted_to_plain.clone(), plain_to_encrypted.clone()], &args);
    assert!(found.error_of(&plain.address()).contains("does the server speak TLS there?"), "{}", found.text);
    assert!(found.error_of(&tls.address()).contains("rediss://"), "{}", found.text);
    assert_eq!(found.json["nodes"][0]["up"], true, "the node with the right scheme is up: {}", found.text);
    // An unknown CA.
    let stranger = Certificates::generate();
    let found = Found::on(&[tls.url()], &["--redis-ca-file", stranger.ca().to_str().unwrap()]);
    let node = format!("localhost:{}", tls.port());
    found.assert("refused", "tls", &[&node], "certificate");
}

/// Reported against another project: <https://github.com/StackExchange/StackExchange.Redis/issues/2287>
#[test]
#[ignore = "needs clock-shim"]
fn valid_certificates_work_and_invalid_ones_are_reported_with_reason_and_node() {
    const DNS: &str = "subjectAltName=DNS:localhost\n";
    const IP: &str = "subjectAltName=IP:127.0.0.1\n";
    let certificates = Certificates::generate();
    let year = 365 * 24 * 3600 * 1_000_000;
    let (past, future) = (ShiftedClock::new(-year, 0), ShiftedClock::new(year, 0));
    let ca = certificates.ca();
    let ca = ca.to_str().unwrap();
    let (client_cert, client_key) = (certificates.client_cert(), certificates.client_key());
    let client = ["--redis-cert-file", client_cert.to_str().unwrap(), "--redis-key-file", client_key.to_str().unwrap()];
    let server = Server::start(Flavour::Redis70, ServerOptions::new().tls(&certificates));
    for (what, extensions, clock, host, reason) in [
        ("name", Some(DNS), None, "localhost", ""),
        ("address", Some(IP), None, "127.0.0.1", ""),
        ("client-with-certificate", Some(DNS), None, "localhost", ""),
        ("client-without", Some(DNS), None, "localhost", "CertificateRequired"),
        ("name-by-address", Some(DNS), None, "127.0.0.1", "certificate not valid for name"),
        ("common-name", Some("keyUsage=digitalSignature\n"), None, "localhost", "certificate not valid for name"),
        ("expired", Some(DNS), Some(&past), "localhost", "expired"),
        ("early", Some(DNS), Some(&future), "localhost", "not valid yet"),
        ("version-1", None, None, "localhost", "UnsupportedCertVersion"),
    ] {
        let (cert, key) = certificates.issue(what, extensions, clock);
        let files = ["CONFIG", "SET", "tls-cert-file", cert.to_str().unwrap(), "tls-key-file", key.to_str().unwrap()];
        assert_eq!(server.cli(&files).text(), "OK");
        server.cli(&["CONFIG", "SET", "tls-auth-clients", if what.starts_with("client") { "yes" } else { "no" }]);
        let own = if what == "client-with-certificate" { &client[..] } else { &[] };
        let node = format!("{host}:{}", server.port());
        let found = Found::on(&[format!("rediss://{node}")], &[own, &["--redis-ca-file", ca]].concat());
        if reason.is_empty() {
            assert_eq!(found.code, 1, "{what}: {}", found.text);
        } else {
            found.assert("refused", "tls", &[&node], reason);
        }
    }
}

#[test]
#[ignore = "needs redis"]
fn no_page_ever_shows_a_password() {
    const SECRET: &str = "S3cr3tT0ken/%";
    const ENCODED: &str = "S3cr3tT0ken%2F%25";
    let correct = Server::start(Flavour::Redis70, ServerOptions::new().password(SECRET));
    let wrong = Server::start(Flavour::Redis70, ServerOptions::new().password("another"));
    let repeats = Fake::start(|call| match call.name.as_str() {
        "AUTH" => Answer::error(&format!("ERR unknown command 'AUTH', with args beginning with: '{}'", call.word(1))),
        _ => Answer::error("NOAUTH"),
    });
    let url = |address: String| format!("redis://:{ENCODED}@{address}");
    let good = [url(correct.address()), url(wrong.address()), url(repeats.address()), url("127.0.0.1:1".to_owned())];
    let tls = format!("rediss://:{ENCODED}@localhost:{}", correct.port());
    let list = format!("{},{tls}", good.join(","));
    for (command, flag) in [("doctor", "--for=0s"), ("status", "--control=off"), ("wait", "--timeout=0s")] {
        for output in ["text", "json"] {
            let mut process = Command::new(binary());
            process.args([command, flag, "--lock", LOCK, "--output", output, "--connect-timeout", "500ms"]);
            process.env("REDLEADER_REDIS", &list);
            let printed = run(command, process, BRIEF);
            assert!(
                printed.code != 0 && !printed.stdout.is_empty() && !format!("{printed:?}").contains("S3cr3t"),
                "{printed:?}"
            );
        }
    }
    let printed = doctor(&[url(correct.address())], &["--next", &url(correct.address())]).stderr;
    assert!(printed.matches(": URL 1 has a password").count() == 2 && !printed.contains("S3cr3t"), "{printed}");
}

/// Starts a fake server that is healthy, except for the replies of `script`.
pub(crate) fn fake(script: impl Fn(&Call) -> Option<Answer> + Send + Sync + 'static) -> Fake {
    Fake::start(move |call| {
        script(call).unwrap_or_else(|| match call.name.as_str() {
            "INFO" => Answer::info("7.0.15", RUN, "master"),
            "EVAL" if call.args.len() == 5 && call.word(1).contains("run_id") => Answer::bulk(RUN),
            "EVAL" if call.args.len() == 5 => Answer::value(&resp::Value::Array(Some(vec![]))),
            "EVAL" => Answer::bulk(&format!("free 0  0 0 0 0 1795988714504742 {} ", &RUN[..12])),
            "EVALSHA" => Answer::error("NOSCRIPT No matching script."),
            "HMGET" => Answer::value(&resp::Value::Array(Some(vec![resp::Value::Bulk(None); 10]))),
            "TYPE" => Answer::Bytes(b"+none\r\n".to_vec()),
            "ACL" => Answer::error("ERR unknown command"),
            "SUBSCRIBE" | "UNSUBSCRIBE" => Answer::value(&resp::Value::Array(Some(vec![]))),
            "TIME" => {
                let bulk = |text: &str| resp::Value::Bulk(Some(text.as_bytes().to_vec()));
                Answer::value(&resp::Value::Array(Some(vec![bulk("1795988714"), bulk("504742")])))
            }
            _ => Answer::ok(),
        })
    })
}

#[test]
fn a_fake_older_than_5_0_is_rejected() {
    let old = fake(|call| (call.name == "INFO").then(|| Answer::info("4.0.14", RUN, "master")));
    let found = Found::on(&[old.url()], &[]);
    let finding = found.assert("refused", "unsupported", &[&old.address()], "its version is 4.0.14");
    assert_eq!(finding["remedy"], "use Redis 5.0 or newer, or Valkey");
}

#[test]
fn a_fake_proxy_that_spreads_commands_is_rejected() {
    let turn = AtomicUsize::new(0);
    let spreads = fake(move |call| {
        let run = [RUN, "f123456789abcdef0123456789abcdef01234567"];
        (call.name == "INFO").then(|| Answer::info("7.0.15", run[turn.fetch_add(1, Ordering::SeqCst) % 2], "master"))
    });
    let found = Found::on(&[spreads.url()], &[]);
    let what = "INFO gives different run_ids on one connection: a proxy spreads the commands over several servers";
    found.assert("refused", "no-run-id", &[&spreads.address()], what);
    let inside = fake(|call| {
        let is_probe = call.name == "EVAL" && call.args.len() == 5 && call.word(1).contains("run_id");
        is_probe.then(|| Answer::bulk("f123456789abcdef0123456789abcdef01234567"))
    });
    Found::on(&[inside.url()], &[]).assert("refused", "no-run-id", &[&inside.address()], what);
}

#[test]
fn a_fake_that_denies_info_in_scripts_is_warned_about() {
    let denies = fake(|call| {
        let is_probe = call.name == "EVAL" && call.args.len() == 5 && call.word(1).contains("run_id");
        is_probe.then(|| Answer::bulk(""))
    });
    let found = Found::on(&[denies.url()], &[]);
    let what = "INFO is denied in scripts, but allowed outside of them";
    found.assert("warning", "script-info", &[&denies.address()], what);
    assert_eq!((found.code, found.problems()), (1, vec!["script-info", "few-nodes"]));
    // The observation carries the run_id that the connection knows.
    let observed = denies.calls().into_iter().find(|call| call.name == "EVAL" && call.args.len() > 5).unwrap();
    assert_eq!(observed.word(observed.args.len() - 1), RUN);
}

#[test]
fn a_fake_without_a_run_id_and_one_that_is_loading_are_rejected() {
    let nameless = fake(|call| (call.name == "INFO").then(|| Answer::bulk("redis_version:7.0.15\r\nrole:master\r\n")));
    Found::on(&[nameless.url()], &[]).assert("refused", "no-run-id", &[&nameless.address()], "INFO gives no run_id");
    let loads = fake(|call| {
        let is_rejected = matches!(call.name.as_str(), "EVAL" | "HMGET" | "TYPE" | "SUBSCRIBE");
        is_rejected.then(|| Answer::error("LOADING Redis is loading the dataset in memory"))
    });
    let found = Found::on(&[loads.url()], &[]);
    let finding = found.assert("refused", "loading", &[&loads.address()], "LOADING");
    assert_eq!(finding["remedy"], "wait until it has loaded its data");
}
