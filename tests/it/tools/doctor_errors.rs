//! The findings of `doctor` for servers that reject every client.

use std::process::Command;
use std::time::Duration;

use crate::tools::doctor::{Found, name, server};
use test_support::{BRIEF, Flavour, Server, ServerOptions, Servers, binary, redleader, wait_until};

const LOCK: &str = "job";

/// Starts one server of each kind, with these arguments.
fn one_of_each<'a>(args: &'a [&'a str]) -> impl Iterator<Item = Server> + 'a {
    Flavour::ALL.into_iter().map(move |flavour| {
        println!("{}", flavour.as_str());
        Server::start(flavour, ServerOptions::new().args(args.iter().copied()))
    })
}

/// Asserts that `doctor` reports this kind with the server's error text and this remedy, and exits with 64.
#[track_caller]
fn assert_rejected(server: &Server, kind: &str, words: &str, remedy: &str) {
    let found = Found::on(&[server.url()], &[]);
    let finding = found.assert("refused", kind, &[&name(server)], words);
    assert_eq!(finding["remedy"], remedy);
    assert_eq!(found.code, 64, "{}", found.text);
}

#[test]
#[ignore = "needs redis-6.2, valkey"]
fn a_server_whose_connections_are_all_taken_is_rejected() {
    for server in one_of_each(&[]) {
        let mut held = server.client().unwrap();
        held.call(&["CONFIG", "SET", "maxclients", "1"]).unwrap();
        let remedy = "raise maxclients there, or find out which clients have so many connections";
        assert_rejected(&server, "maxclients", "max number of clients reached", remedy);
        held.call(&["CONFIG", "SET", "maxclients", "100"]).unwrap();
        Found::on(&[server.url()], &[]).assert_none("maxclients");
    }
}

#[test]
#[ignore = "needs redis-6.2, valkey"]
fn a_server_that_stops_writes_after_a_failed_save_is_rejected() {
    for server in one_of_each(&["--stop-writes-on-bgsave-error", "yes", "--dbfilename", "in-the-way"]) {
        // The server renames a finished snapshot to this name, which fails.
        std::fs::create_dir(server.directory().join("in-the-way")).unwrap();
        assert_eq!(server.cli(&["CONFIG", "SET", "save", "3600 1000000"]).text(), "OK");
        Found::on(&[server.url()], &[]).assert_none("misconf");
        let reply = server.cli(&["BGSAVE"]);
        assert!(!reply.is_error(), "{reply:?}");
        wait_until("the save has failed", BRIEF, || {
            server.cli(&["INFO", "persistence"]).text().contains("rdb_last_bgsave_status:err")
        });
        assert_rejected(&server, "misconf", "MISCONF", "see its log: it cannot write to its disk");
    }
}

#[test]
#[ignore = "needs redis-6.2, valkey"]
fn a_server_that_runs_a_script_for_too_long_is_rejected() {
    for server in one_of_each(&["--lua-time-limit", "20"]) {
        let mut busy = server.client().unwrap();
        busy.send(&test_support::resp::command(&["EVAL", "while true do end", "0"])).unwrap();
        wait_until("the server is busy", BRIEF, || server.cli(&["GET", "x"]).text().starts_with("BUSY"));
        assert_rejected(&server, "busy", "BUSY", "find out where the script comes from, or use SCRIPT KILL");
        assert_eq!(server.cli(&["SCRIPT", "KILL"]).text(), "OK");
        wait_until("the server is idle", BRIEF, || server.cli(&["GET", "x"]).is_nil());
        Found::on(&[server.url()], &[]).assert_none("busy");
    }
}

#[test]
#[ignore = "needs redis-6.2, valkey"]
fn a_redis_replica_without_its_primary_is_reported_as_masterdown_and_readonly() {
    for server in one_of_each(&["--replica-serve-stale-data", "no"]) {
        // There is no server on port 1.
        server.cli(&["REPLICAOF", "127.0.0.1", "1"]);
        assert_rejected(&server, "masterdown", "MASTERDOWN", "name the primary in --redis");
        assert_rejected(&server, "readonly", "its role is slave of 127.0.0.1:1", "name the primary in --redis");
    }
}

/// A cluster of one shard is accepted, until the lock's slot migrates to another shard.
#[test]
#[ignore = "needs redis"]
fn a_slot_that_migrates_is_rejected() {
    let nodes: Vec<Server> = (0..2).map(|_| server(&["--cluster-enabled", "yes"])).collect();
    nodes[0].cli(&["CLUSTER", "ADDSLOTSRANGE", "0", "16383"]);
    wait_until("one shard serves all slots", BRIEF, || {
        nodes[0].cli(&["CLUSTER", "INFO"]).text().contains("cluster_state:ok")
    });
    nodes[0].cli(&["CLUSTER", "MEET", "127.0.0.1", &nodes[1].port().to_string()]);
    let to = nodes[1].cli(&["CLUSTER", "MYID"]).text();
    let slot = nodes[0].cli(&["CLUSTER", "KEYSLOT", LOCK]).text();
    Found::on(&[nodes[0].url()], &[]).assert_none("moved");
    wait_until("the node knows the target shard", Duration::from_secs(30), || {
        nodes[0].cli(&["CLUSTER", "SETSLOT", &slot, "MIGRATING", &to]).text() == "OK"
    });
    let remedy = "name a standalone server: cluster shards are not independent nodes";
    assert_rejected(&nodes[0], "moved", &format!("ASK {slot} 127.0.0.1:{}", nodes[1].port()), remedy);
    // Only one of the lock's two keys has migrated.
    let before = nodes[0].cli(&["CLUSTER", "SETSLOT", &slot, "STABLE"]).text();
    nodes[0].cli(&["SET", LOCK, "another-client", "PX", "60000"]);
    let again = nodes[0].cli(&["CLUSTER", "SETSLOT", &slot, "MIGRATING", &to]).text();
    assert_eq!([before, again], ["OK", "OK"]);
    assert_rejected(&nodes[0], "moved", "TRYAGAIN", remedy);
}

#[test]
#[ignore = "needs redis"]
fn the_default_check_is_short_and_reports_whether_a_quorum_is_left() {
    let mut servers = Servers::start(3);
    let urls = servers.urls();
    servers[0].kill();
    let text = Found::on(&urls, &["--ttl", "1m"]).text;
    assert!(text.contains("none of them may fail") && text.ends_with("so the election works.\n"), "{text}");
    servers[1].kill();
    let text = Found::on(&urls, &[]).text;
    assert!(text.contains("too few are left") && text.ends_with("No leader can be elected.\n"), "{text}");
    let words = ["doctor", "--lock", "job", "--redis", &urls[0], "--output", "json"];
    assert!(redleader(&words, &[]).stdout.contains(r#""measuredMs":2000"#));
}

#[test]
#[ignore = "needs redis"]
fn names_in_a_suggested_command_are_shell_quoted() {
    let server = server(&[]);
    let name = r#"a';echo$IFS"b"\'`echo`$(echo)"#;
    server.cli(&["ACL", "SETUSER", name, "on", "nopass"]);
    let mut doctor = Command::new(binary());
    doctor.args(["doctor", "--for=0s", "--ttl=1m", "--lock", name, "--redis-username", name, "--redis", &server.url()]);
    let text = String::from_utf8(doctor.env("REDLEADER_REDIS_PASSWORD", "S3cr3t").output().unwrap().stdout).unwrap();
    let words = text.split_once("    redis-cli ").unwrap().1.split_once("\n\n").unwrap().0;
    let read = Command::new("sh").arg("-c").arg(format!("printf '%s ' {words}")).output().unwrap().stdout;
    let expected = format!("ACL SETUSER {name} ~{} ", name.replace('\\', r"\\"));
    assert!(read.starts_with(expected.as_bytes()), "{text}");
}
