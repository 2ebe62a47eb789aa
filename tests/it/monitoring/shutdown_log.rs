//! Log lines that must appear exactly once, about the end of a leadership and about persistent conditions.

use std::time::Duration;

use test_support::{
    Flavour, Mode, Proxy, Replica, ReplicaOptions, SOON, Server, ServerOptions, Servers, ShiftedClock, boot_ms,
    eventually, let_time_pass, wait_until,
};

fn start(lock: &str, who: &str, urls: &[String], ttl: &str) -> Replica {
    ReplicaOptions::new(lock, who, urls).args(["--ttl", ttl, "--node-timeout", "150ms"]).start()
}

fn proxies(servers: &Servers) -> Vec<Proxy> {
    servers.addresses().iter().map(|address| Proxy::start(address)).collect()
}

fn warnings(replica: &Replica) -> Vec<String> {
    let warnings = replica.log().into_iter().filter(|line| line.text("level") == "WARN");
    warnings.map(|line| line.json.to_string()).collect()
}

#[test]
#[ignore = "needs redis"]
fn a_release_that_reaches_nobody_is_reported() {
    let servers = Servers::start(3);
    let paths = proxies(&servers);
    let urls: Vec<String> = paths.iter().map(Proxy::url).collect();
    let a = start("partitioned", "a", &urls, "3s");
    a.wait_elected(1, SOON);
    let extended = || a.metric("extend_attempts_total", &[("outcome", "ok")]);
    wait_until("it extends", SOON, || extended() >= 1.0);
    paths.iter().for_each(|path| path.set(Mode::Refuse));
    a.term();
    assert_eq!(a.wait_exit(SOON), 0);
    let lines = a.logged("lock not released");
    let [line] = lines.as_slice() else { panic!("expected one line: {lines:?}") };
    assert_eq!(line.text("level"), "WARN");
    for path in &paths {
        assert!(line.text("nodes").contains(path.url().trim_start_matches("redis://")), "{line:?}");
    }
    // The keys still exist, and expire no later than the log line states.
    let left = line.number("left_ms").unwrap();
    assert!((1..=3000).contains(&left), "{line:?}");
    let (free, _) = servers.free_between("partitioned");
    // A node may have executed the last extend up to one node timeout after it was sent.
    assert!(free / 1000 <= line.read_boot_ms + left + 150, "the lock is free at {free} us, and the line says {line:?}");
}

#[test]
#[ignore = "needs redis"]
fn failing_extends_are_logged_once_per_leadership() {
    let servers = Servers::start(3);
    let paths = proxies(&servers);
    let urls: Vec<String> = paths.iter().map(Proxy::url).collect();
    let a = start("lost", "a", &urls, "2s");
    a.wait_elected(1, SOON);
    paths.iter().for_each(|path| path.set(Mode::Blackhole));
    a.wait_for_message("stepped down", 1, SOON);
    let failed = a.metric("extend_attempts_total", &[("outcome", "no-quorum")]);
    assert!(failed > 1.0, "{failed} rounds have failed");
    assert_eq!(a.logged("extend failed").len(), 1);
    // The next leadership has its own line.
    paths.iter().for_each(|path| path.set(Mode::Pass));
    a.wait_elected(2, SOON);
    paths.iter().for_each(|path| path.set(Mode::Blackhole));
    a.wait_for_message("stepped down", 2, SOON);
    assert_eq!(a.logged("extend failed").len(), 2);
}

#[test]
#[ignore = "needs clock-shim"]
fn frozen_clocks_are_logged_once_and_the_healthy_node_is_not_blamed() {
    let clocks: Vec<ShiftedClock> = (0..3).map(|_| ShiftedClock::new(0, 0)).collect();
    let start_server = |clock| Server::start(Flavour::Redis70, ServerOptions::new().clock(clock));
    let servers: Vec<Server> = clocks.iter().map(start_server).collect();
    let urls: Vec<String> = servers.iter().map(Server::url).collect();
    let a = start("frozen", "a", &urls, "1s");
    a.wait_elected(1, SOON);
    clocks[..2].iter().for_each(|clock| clock.set(0, -1_000_000));
    let is_logged =
        |server: &Server| a.logged("clock stepped").iter().any(|line| line.text("node") == server.address());
    wait_until("both clocks are logged", SOON, || servers[..2].iter().all(is_logged));
    let_time_pass("the clocks stay frozen for several quarantines", Duration::from_secs(5));
    assert_eq!(a.logged("clock stepped").len(), 2, "{:#?}", warnings(&a));
    // On a busy host, requests to any node may time out.
    let mut warnings = warnings(&a);
    warnings.retain(|line| !line.contains(r#""kind":"timeout""#));
    assert!(!warnings.iter().any(|line| line.contains(&servers[2].address())), "{warnings:#?}");
    assert!(warnings.len() <= 8, "{warnings:#?}");
}

/// A hung node runs the last extend when it resumes, which restores the old leader's key.
#[test]
#[ignore = "needs redis"]
fn the_gap_before_an_election_is_the_whole_time_without_a_leader() {
    let servers = Servers::start(1);
    let [alone, first] = ["alone", "pair"].map(|lock| start(lock, "a", &servers.urls(), "2s"));
    first.wait_elected(1, SOON);
    let second = start("pair", "b", &servers.urls(), "2s");
    let (leader, standby) = eventually("both locks are held", SOON, || {
        let is_known = |(leader, standby): &(&Replica, &Replica)| {
            leader.leads() && standby.leader_json()["holder"] == leader.identity()
        };
        [(&first, &second), (&second, &first)]
            .into_iter()
            .filter(|_| alone.leads() && second.connect().is_ok())
            .find(is_known)
    });
    wait_until("the node has cached the extend script", SOON, || {
        leader.metric("extend_attempts_total", &[("outcome", "ok")]) > 0.0
    });
    servers[0].stop();
    wait_until("both step down", SOON, || {
        [&alone, leader]
            .iter()
            .all(|replica| replica.logged("stepped down").len() == replica.logged("elected").len() && !replica.leads())
    });
    leader.kill9();
    let ended = boot_ms();
    let_time_pass("the keys expire", Duration::from_secs(1));
    servers[0].cont();
    for replica in [&alone, standby] {
        let elected = replica.wait_for_log("an election", SOON, |line| {
            line.message() == "elected" && line.number("boot_ms") > Some(ended)
        });
        let began = elected.number("boot_ms").unwrap() - elected.number("gap_ms").unwrap();
        assert!(began <= ended + 1, "{}: the gap began {} ms too late", replica.identity(), began - ended);
        let own =
            replica.logged("stepped down").iter().filter_map(|line| line.number("boot_ms")).rfind(|at| *at <= ended);
        assert!(own.is_none_or(|own| began + 1 >= own), "the gap includes its own leadership");
    }
}

#[test]
#[ignore = "needs redis"]
fn a_node_that_may_evict_the_lock_is_logged_once_and_a_change_is_noticed() {
    let servers = Servers::start(3);
    for (name, value) in [("maxmemory", "100mb"), ("maxmemory-policy", "allkeys-lru")] {
        servers[1].cli(&["CONFIG", "SET", name, value]);
    }
    // The policy is read every 5 s. Keep lock checks rare, because a timeout would cause a reconnect, which also reads
    // it.
    let timing = ["--ttl", "5m", "--renew-every", "160ms", "--node-timeout", "160ms"];
    let a = ReplicaOptions::new("evicts", "a", &servers.urls()).args(timing).start();
    let line = a.wait_for_message("node may evict the lock", 1, SOON);
    assert_eq!((line.text("level"), line.text("node")), ("WARN", servers[1].address().as_str()));
    let connects = || {
        a.optional_metric("node_command_duration_seconds_count", &[("op", "connect"), ("node", &servers[1].address())])
    };
    wait_until("all nodes are up", SOON, || a.metric("node_up", &[]) == 3.0);
    // A new connection finds the same policy again.
    servers[1].cli(&["CLIENT", "KILL", "TYPE", "normal", "SKIPME", "yes"]);
    wait_until("the replica reconnects", SOON, || connects() > Some(1.0));
    servers[1].cli(&["CONFIG", "SET", "maxmemory-policy", "noeviction"]);
    servers[2].cli(&["CONFIG", "SET", "maxmemory", "100mb", "maxmemory-policy", "volatile-ttl"]);
    let evicts = |node: usize| a.metric("node_eviction_policy_bad", &[("node", &servers[node].address())]);
    wait_until("both changes are noticed", SOON, || (evicts(1), evicts(2)) == (0.0, 1.0));
    assert_eq!(a.wait_for_message("node may evict the lock", 2, SOON).text("node"), servers[2].address());
}

#[test]
#[ignore = "needs redis"]
fn a_replica_that_wins_stops_reporting_the_list_of_its_predecessor() {
    let servers = Servers::start(2);
    let old = start("lists", "old", &servers.urls()[..1], "1s");
    old.wait_elected(1, SOON);
    // The new replica must not win before it has seen the other list.
    servers[1].stop();
    let new = start("lists", "new", &servers.urls(), "1s");
    new.wait_for_message("lists differ", 1, SOON);
    old.kill9();
    servers[1].cont();
    wait_until("it leads", SOON, || new.leads());
    assert_eq!(new.metric("list_mismatch", &[]), 0.0);
}
