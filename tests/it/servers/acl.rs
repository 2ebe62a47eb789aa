//! The documented ACL line grants everything that redleader needs, on each kind of server.

use std::process::Command;

use test_support::{
    Checker, Flavour, Monitor, ReplicaOptions, SOON, Server, ServerOptions, Servers, binary, eventually, run,
    wait_until,
};

/// Returns the documented ACL line, with a password filled in.
fn acl_line() -> String {
    let page = std::fs::read_to_string("docs/reference/permissions.md").unwrap();
    let line = page.lines().find(|line| line.starts_with("ACL SETUSER ")).expect("the page has an ACL line");
    line.replace(">PASSWORD", ">S3cr3t")
}

#[test]
#[ignore = "needs redis-6.2, valkey"]
fn the_documented_acl_line_is_enough_and_the_acl_log_stays_empty() {
    let line = acl_line();
    let words: Vec<&str> = line.split(' ').collect();
    for flavour in Flavour::ALL {
        let servers = Servers::of(flavour, 3);
        for server in servers.iter() {
            assert_eq!(server.cli(&words).text(), "OK", "{}", flavour.as_str());
        }
        // Another database, so that the client also sends SELECT.
        let urls: Vec<String> = servers.urls().iter().map(|url| format!("{url}/1")).collect();
        let start = |identity: &str| {
            let replica = ReplicaOptions::new("my-job", identity, &urls).args(["--ttl", "2s"]);
            replica.args(["--redis-username", "redleader"]).env("REDLEADER_REDIS_PASSWORD", "S3cr3t").start()
        };
        let first = start("a");
        first.wait_elected(1, SOON);
        let second = start("b");
        second.wait_for_message("holder changed", 1, SOON);
        wait_until("status exits with 0", SOON, || {
            let mut command = Command::new(binary());
            command.args(["status", "--lock", "my-job", "--redis", &urls.join(","), "--ttl", "2s"]);
            command.args(["--redis-username", "redleader"]).env("REDLEADER_REDIS_PASSWORD", "S3cr3t");
            run("status", command, SOON).code == 0
        });
        first.term();
        let (down, up) = (first.wait_for_message("stepped down", 1, SOON), second.wait_elected(1, SOON));
        let gap = up.number("boot_ms").unwrap() - down.number("boot_ms").unwrap();
        // The wake-up needs permission for the channel. Timers alone would take at least 800 ms.
        assert!(gap < 800, "{}: {gap} ms", flavour.as_str());
        second.term();
        assert_eq!((first.wait_exit(SOON), second.wait_exit(SOON)), (0, 0));
        for server in servers.iter() {
            assert_eq!(server.cli(&["ACL", "LOG"]).list(), [], "{}", flavour.as_str());
        }
    }
}

/// A server in cluster mode that has all slots works like one without a cluster.
#[test]
#[ignore = "needs redis-6.2, valkey"]
fn the_documented_acl_line_is_enough_on_a_cluster_of_one_shard() {
    let slots: Vec<String> = (0..16384).map(|slot: u32| slot.to_string()).collect();
    let slots: Vec<&str> = ["CLUSTER", "ADDSLOTS"].into_iter().chain(slots.iter().map(String::as_str)).collect();
    let line = acl_line();
    let words: Vec<&str> = line.split(' ').collect();
    for flavour in Flavour::ALL {
        let server = Server::start(flavour, ServerOptions::new().args(["--cluster-enabled", "yes"]));
        assert_eq!(server.cli(&slots).text(), "OK", "{}", flavour.as_str());
        assert_eq!(server.cli(&words).text(), "OK", "{}", flavour.as_str());
        wait_until("the cluster state is ok", SOON, || {
            server.cli(&["CLUSTER", "INFO"]).text().contains("cluster_state:ok")
        });
        let replica = ReplicaOptions::new("my-job", "a", &[server.url()]).args(["--ttl", "1s"]);
        let replica = replica.args(["--redis-username", "redleader"]).env("REDLEADER_REDIS_PASSWORD", "S3cr3t").start();
        replica.wait_elected(1, SOON);
        replica.term();
        assert_eq!(replica.wait_exit(SOON), 0);
        assert_eq!(server.cli(&["ACL", "LOG"]).list(), [], "{}", flavour.as_str());
    }
}

/// If a lock's name has its own hash tag, all of its keys match one pattern.
///
/// Reported against another project: <https://github.com/redisson/redisson/issues/5439>
#[test]
#[ignore = "needs redis"]
fn no_operation_touches_a_key_outside_of_the_documented_pattern() {
    const LOCK: &str = "{leader:prod}:job";
    let servers = Servers::start(3);
    let grant = ["~{leader:prod}:*", "resetchannels", "&redleader:{leader:prod}:job", "+@all"];
    for server in servers.iter() {
        let words = [&["ACL", "SETUSER", "app", "reset", "on", ">S3cr3t"], &grant[..]].concat();
        assert_eq!(server.cli(&words).text(), "OK");
    }
    let monitors: Vec<Monitor> = servers.iter().map(|server| server.monitor()).collect();
    let start = |identity: &str| {
        let replica = ReplicaOptions::new(LOCK, identity, &servers.urls()).args(["--ttl", "1s"]);
        replica.args(["--redis-username", "app"]).env("REDLEADER_REDIS_PASSWORD", "S3cr3t").start()
    };
    let (first, second) = (start("a"), start("b"));
    let all = [&first, &second];
    let leader = || all.into_iter().find(|replica| replica.leads());
    let extends = |at_least: f64| {
        eventually("a leader extends the lock", SOON, || {
            leader().filter(|replica| replica.metric("extend_attempts_total", &[("outcome", "ok")]) >= at_least)
        })
    };
    // Cover a resign, a deleted key, overwritten keys, and the shutdown of both replicas.
    let resigns = extends(2.0);
    resigns.command(&["resign", "--for", "1s"]);
    resigns.wait_for_message("stepped down", 1, SOON);
    let refills = extends(1.0);
    servers[0].cli(&["DEL", LOCK]);
    wait_until("the key is back", SOON, || servers.values(LOCK)[0].is_some());
    let before = refills.logged("stepped down").len();
    for server in &servers[..2] {
        server.cli(&["SET", LOCK, "stranger", "PX", "1500"]);
    }
    refills.wait_for_message("stepped down", before + 1, SOON);
    extends(1.0);
    for replica in all {
        replica.term();
        assert_eq!(replica.wait_exit(SOON), 0);
    }
    Checker::check_replicas(all).assert_clean("key pattern");
    for (server, monitor) in servers.iter().zip(&monitors) {
        assert_eq!(server.cli(&["ACL", "LOG"]).list(), []);
        let lines = monitor.lines();
        let scripts = lines.iter().filter(|line| line.is_script() && !matches!(line.name.as_str(), "TIME" | "INFO"));
        let mut touched: Vec<&str> = scripts.map(|line| line.args[0].as_str()).collect();
        touched.sort_unstable();
        touched.dedup();
        let expected = ["redleader:{leader:prod}:job", LOCK, "{leader:prod}:job:redleader:tagged"];
        assert!(touched.iter().all(|key| expected.contains(key)) && touched.len() == 3, "{touched:?}");
    }
}
