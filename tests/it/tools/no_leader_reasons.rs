//! `/readyz`, `/leader`, `status`, `wait` and `doctor` give the same reason why there is no leader.

use std::process::Command;

use test_support::{
    Flavour, ReplicaOptions, SLOW, Server, ServerOptions, Servers, ShiftedClock, binary, eventually, run,
};

const LOCK: &str = "job";
const TIMING: [&str; 4] = ["--ttl", "1s", "--node-timeout", "200ms"];

/// Waits until a replica on these nodes gives a reason with these parts, checks that all commands agree, and returns
/// the reason.
#[track_caller]
fn reason_everywhere(servers: &[Server], timing: [&str; 4], parts: &[&str]) -> String {
    let urls: Vec<String> = servers.iter().map(Server::url).collect();
    let replica = ReplicaOptions::new(LOCK, "a", &urls).args(timing).start();
    let reason = eventually("/readyz gives the reason", SLOW, || {
        let (status, line) = replica.readyz();
        let (_state, reason) = line.trim_end().split_once(": ")?;
        let is_match = status == 503 && parts.iter().all(|part| reason.contains(part));
        println!("{line}");
        is_match.then(|| reason.to_owned())
    });
    eventually("/leader agrees", SLOW, || replica.leader_json()["reason"].as_str()?.ends_with(&reason).then_some(()));
    for (command, args) in
        [("status", &["--control", "off"][..]), ("wait", &["--timeout", "100ms"]), ("doctor", &["--for", "0s"])]
    {
        let before = if command == "wait" { "within 100ms" } else { "none" };
        // On a busy host a node can answer late, which changes the reason.
        let output = eventually(&format!("{command} reports {reason:?}"), SLOW, || {
            let mut process = Command::new(binary());
            process.args([command, "--lock", LOCK, "--redis", &urls.join(",")]).args(timing).args(args);
            let output = run(command, process, SLOW);
            println!("{}", output.stdout);
            let words = output.stdout.split_whitespace().collect::<Vec<_>>().join(" ");
            words.contains(&format!("{before}: {reason}")).then_some(output)
        });
        assert_ne!(output.code, 0, "{command}");
    }
    reason
}

#[test]
#[ignore = "needs redis"]
fn a_key_without_an_expiry_is_the_reason_everywhere() {
    let servers = Servers::start(3);
    for server in &servers[..2] {
        server.cli(&["SET", LOCK, "data"]);
    }
    let [a, b] = [0, 1].map(|node: usize| format!("{}: the lock's key has no expiry", servers[node].address()));
    reason_everywhere(&servers, TIMING, &["1 of 3 Redis nodes can vote, 2 required", &a, &b]);
}

#[test]
#[ignore = "needs redis"]
fn another_client_that_holds_the_lock_is_the_reason_everywhere() {
    let servers = Servers::start(3);
    for server in servers.iter() {
        server.cli(&["SET", LOCK, "c29tZSByYW5kb20gdmFsdWU=", "PX", "600000"]);
    }
    // After the quarantine, the commands would report that client as the leader.
    let reason = reason_everywhere(&servers, ["--ttl", "5m", "--node-timeout", "5s"], &["held by "]);
    assert_eq!(reason, "held by a holder that is not redleader");
}

#[test]
#[ignore = "needs redis"]
fn nodes_that_reject_writes_are_the_reason_everywhere() {
    let servers = Servers::start(3);
    for server in servers.iter() {
        server.cli(&["CONFIG", "SET", "maxmemory", "1"]);
    }
    // The errors appear one node at a time, so wait for all three.
    let [a, b, c] = [0, 1, 2].map(|node: usize| format!("{}: oom (", servers[node].address()));
    reason_everywhere(&servers, TIMING, &["0 of 3 Redis nodes can vote, 2 required", "raise maxmemory", &a, &b, &c]);
}

#[test]
#[ignore = "needs redis"]
fn a_node_that_is_down_and_one_that_is_held_are_the_reason_everywhere() {
    let mut servers = Servers::start(3);
    // The nodes must know the lock already, or their quarantine would be the reason.
    let earlier = ReplicaOptions::new(LOCK, "earlier", &servers.urls()).args(TIMING).start();
    earlier.wait_elected(1, SLOW);
    earlier.term();
    assert_eq!(earlier.wait_exit(SLOW), 0);
    servers[0].cli(&["SET", LOCK, "b:AAAAAAAAAAAAAAAAAAAAAA==", "PX", "600000"]);
    servers.last_mut().map(Server::kill).unwrap();
    reason_everywhere(
        &servers,
        TIMING,
        &["1 of 3 Redis nodes free, 2 required", ": held by another", ": connect (refused"],
    );
}

#[test]
#[ignore = "needs clock-shim"]
fn clocks_that_differ_are_the_reason_everywhere() {
    let clocks = [0, 100, 200].map(|seconds| ShiftedClock::new(seconds * 1_000_000, 0));
    let servers = clocks.each_ref().map(|clock| Server::start(Flavour::Redis70, ServerOptions::new().clock(clock)));
    // Until all three nodes have answered, the wrong one may be blamed.
    let wrong = [0, 2].map(|node| format!("{}: clock (", servers[node].address()));
    let reason =
        reason_everywhere(&servers, TIMING, &["1 of 3 Redis nodes can vote, 2 required", &wrong[0], &wrong[1]]);
    assert!(!reason.contains(&servers[1].address()), "the median node is blamed: {reason}");
}

#[test]
#[ignore = "needs redis"]
fn a_mistyped_lock_is_reported_as_unused_and_a_new_one_as_in_quarantine() {
    let servers = Servers::start(3);
    let replica = ReplicaOptions::new(LOCK, "a", &servers.urls()).args(["--ttl=1m"]).start();
    replica.wait_for_message("node in quarantine", 3, SLOW);
    for words in [["status", "--control=off"], ["wait", "--timeout=1ms"], ["doctor", "--for=0s"]] {
        for (lock, is_used) in [("jbo", false), (LOCK, true)] {
            let mut process = Command::new(binary());
            process.args(words).args(["--lock", lock, "--ttl=1m", "--redis", &servers.urls().join(",")]);
            let output = run(words[0], process, SLOW);
            let text = output.stdout.split_whitespace().collect::<Vec<_>>().join(" ");
            assert_eq!(output.code, 1, "{text}");
            assert_eq!(text.contains("no replica has used this lock"), !is_used, "{text}");
            assert_eq!(text.contains("check the lock's name"), !is_used, "{text}");
            assert_eq!(text.contains("Redis nodes in quarantine for"), is_used, "{text}");
            assert_eq!(text.contains("Fix: wait"), is_used && words[0] == "doctor", "{text}");
        }
    }
}

#[test]
#[ignore = "needs redis"]
fn wait_gives_a_replica_time_to_start_before_it_doubts_the_name() {
    let servers = Servers::start(1);
    for (timeout, doubts) in [("1s", false), ("6s", true)] {
        let mut process = Command::new(binary());
        process.args(["wait", "--lock", LOCK, "--timeout", timeout, "--redis", &servers[0].url()]);
        let output = run("wait", process, SLOW);
        assert_eq!(output.stderr.contains("check the lock's name"), doubts, "{output:?}");
    }
}
