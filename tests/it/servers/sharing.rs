//! The claims of docs/guides/redis.md about Redis nodes that many apps share: their load, and a user for each team.

use std::collections::BTreeMap;
use std::process::Command;
use std::time::Duration;

use crate::contract::documented::example;
use test_support::{
    Flavour, Replica, ReplicaOptions, Server, ServerOptions, Servers, boot_ms, eventually, figure, let_time_pass, run,
    scale, wait_until,
};

const PATIENCE: Duration = Duration::from_secs(120);
const PASSWORD: &str = "S3cr3t";

#[test]
#[ignore = "needs redis-6.2, valkey"]
fn a_team_user_can_access_only_its_own_locks() {
    std::thread::scope(|scope| {
        for flavour in Flavour::ALL {
            scope.spawn(move || check_team(&Servers::of(flavour, 3)));
        }
    });
}

fn check_team(servers: &Servers) {
    const FOREIGN: &str = "redleader:bank/app";
    create_user(servers);
    let options = |lock: &str, identity: &str| {
        ReplicaOptions::new(lock, identity, &servers.urls()).args(["--ttl", "2s", "--node-timeout", "400ms"])
    };
    let team_replica = |lock: &str, identity: &str| {
        let options = options(lock, identity).args(["--redis-username", "redleader-shop"]);
        options.env("REDLEADER_REDIS_PASSWORD", PASSWORD).start()
    };
    let locks = ["redleader:shop/app", "redleader:checkout/app"];
    for (lock, first) in locks.map(|lock| (lock, team_replica(lock, "a"))) {
        first.wait_elected(1, PATIENCE);
        let second = team_replica(lock, "b");
        wait_until("a standby has subscribed", PATIENCE, || !servers.listening(lock).contains(&0));
        first.term();
        second.wait_elected(1, PATIENCE);
    }
    for server in servers.iter() {
        assert_eq!(server.cli(&["ACL", "LOG"]).list(), [], "an ACL permission is missing");
    }

    let intruder = team_replica(FOREIGN, "intruder");
    intruder.wait_for_log("the rejection", PATIENCE, |line| line.text("kind") == "noperm");
    options(FOREIGN, "owner").start().wait_elected(1, PATIENCE);
    assert!(intruder.logged("elected").is_empty());
    let (state, channel) = (format!("{{{FOREIGN}}}:redleader"), format!("redleader:{FOREIGN}"));
    let mut client = servers[0].client().unwrap();
    assert_eq!(client.call(&["AUTH", "redleader-shop", PASSWORD]).unwrap().text(), "OK");
    for words in [&["DEL", FOREIGN][..], &["DEL", &state], &["PUBLISH", &channel, "x"], &["FLUSHALL"]] {
        let answer = client.call(words).unwrap().text();
        assert!(answer.starts_with("NOPERM"), "{words:?}: {answer}");
    }
}

/// Runs the ACL line that the page links to, and then the page's own command.
fn create_user(servers: &Servers) {
    let line = example("charts/redleader-injector/README.md", "A Redis user for each namespace");
    let line = line.replace("PASSWORD", PASSWORD);
    let mut script = example("docs/guides/redis.md", "A user for each team");
    for (server, written) in servers.iter().zip(["redis://redis-a", "redis://redis-b", "redis://redis-c"]) {
        assert_eq!(server.cli(&line.split_whitespace().collect::<Vec<_>>()).text(), "OK");
        assert!(script.contains(written), "the page names different servers");
        script = script.replace(written, &server.url());
    }
    let mut command = Command::new("sh");
    command.args(["-c", &script]);
    let output = run("the page", command, PATIENCE);
    assert_eq!(output.stdout, "OK\n".repeat(3), "{}", output.stderr);
}

/// With `SCALE=soak`, this prints the figures for docs/reference/performance.md.
#[test]
#[ignore = "needs valkey"]
fn a_replica_costs_two_connections_and_a_lock_two_keys() {
    let (locks, window) = scale().pick((3, 4), (100, 60));
    // Configure the servers like the chart's own nodes.
    let servers = [(); 3].map(|()| Server::start(Flavour::Valkey9, ServerOptions::new().args(["--appendonly", "yes"])));
    let (urls, server) = (servers.each_ref().map(Server::url), &servers[0]);
    let empty = info(server);
    let start = |lock| ["a", "b", "c"].map(|identity| ReplicaOptions::new(&name(lock), identity, &urls).start());
    let apps: Vec<[Replica; 3]> = (0..locks).map(start).collect();
    for replicas in &apps {
        wait_until("the lock has a leader", PATIENCE, || replicas.iter().any(Replica::leads));
    }
    let before = eventually("two connections for each replica, and two keys for each lock", PATIENCE, || {
        let now = info(server);
        let connections = now["connected_clients"] - empty["connected_clients"];
        let has_keys = server.cli(&["DBSIZE"]).int() == Some(i64::from(2 * locks));
        (has_keys && (connections - f64::from(2 * 3 * locks)).abs() < 0.5).then_some(now)
    });
    let_time_pass("the load is measured", Duration::from_secs(window));
    let after = info(server);
    let rate = |field: &str| (after[field] - before[field]) / (after["seconds"] - before["seconds"]);
    let keys = [name(0), format!("{{{}}}:redleader", name(0))];
    let bytes: i64 = keys.iter().filter_map(|key| server.cli(&["MEMORY", "USAGE", key]).int()).sum();
    let mib = |of: &BTreeMap<String, f64>, field: &str| of[field] / 1024.0 / 1024.0;
    figure(
        &format!("a Redis node with {locks} locks of 3 replicas"),
        &format!(
            "{:.0} requests/s, {:.3} cores, {:.1} MiB resident ({:.1} when empty), {bytes} bytes of keys for a lock, \
             {:.1} KiB/s appended to its file",
            rate("scripts"),
            rate("used_cpu_sys") + rate("used_cpu_user"),
            mib(&after, "used_memory_rss"),
            mib(&empty, "used_memory_rss"),
            rate("aof_current_size") / 1024.0,
        ),
    );
}

/// Returns a lock name in the chart's format.
fn name(number: u32) -> String {
    format!("redleader:team-{number:03}/my-app-redleader")
}

/// Returns the numeric fields of INFO, with the number of script calls as `scripts` and the time as `seconds`.
fn info(server: &Server) -> BTreeMap<String, f64> {
    let text = server.cli(&["INFO", "everything"]).text();
    let fields = || text.lines().filter_map(|line| line.split_once(':'));
    let calls = fields().filter(|(name, _)| name.starts_with("cmdstat_eval"));
    let calls = calls.filter_map(|(_, value)| value.strip_prefix("calls=")?.split(',').next()?.parse::<f64>().ok());
    let own = [("scripts", calls.sum()), ("seconds", Duration::from_millis(boot_ms()).as_secs_f64())];
    let numbers = fields().filter_map(|(name, value)| Some((name, value.parse().ok()?)));
    numbers.chain(own).map(|(name, number)| (name.to_owned(), number)).collect()
}
