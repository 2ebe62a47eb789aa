//! Log lines that must appear, and only once: about the end of a leadership, and about lasting states.

use std::time::Duration;

use crate::support::{
    Flavour, Mode, Proxy, Replica, ReplicaOptions, Server, ServerOptions, Servers, ShiftedClock, eventually,
    let_time_pass, stays_true,
};

const SOON: Duration = Duration::from_secs(20);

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
fn a_release_that_reaches_nobody_is_reported() {
    let servers = Servers::start(3);
    let paths = proxies(&servers);
    let urls: Vec<String> = paths.iter().map(Proxy::url).collect();
    let a = start("cut-off", "a", &urls, "3s");
    a.wait_elected(1, SOON);
    let extended = || a.metric("extend_attempts_total", &[("outcome", "ok")]);
    eventually("it extends", SOON, || (extended() >= 1.0).then_some(()));
    paths.iter().for_each(|path| path.set(Mode::Refuse));
    a.term();
    assert_eq!(a.wait_exit(SOON), 0);
    let lines = a.logged("lock not released");
    let [line] = lines.as_slice() else { panic!("one line: {lines:?}") };
    assert_eq!(line.text("level"), "WARN");
    for path in &paths {
        assert!(line.text("nodes").contains(path.url().trim_start_matches("redis://")), "{line:?}");
    }
    // The keys exist, and not for longer than the line says.
    let left = line.number("left_ms").unwrap();
    assert!((1..=3000).contains(&left), "{line:?}");
    let (free, _) = servers.free_between("cut-off");
    // A node may have taken the last extend up to its timeout later than it was sent.
    assert!(free / 1000 <= line.read_boot_ms + left + 150, "the lock is free at {free} us, and the line says {line:?}");
}

#[test]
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
fn clocks_that_stand_still_are_logged_once_and_the_healthy_node_is_not_blamed() {
    let clocks: Vec<ShiftedClock> = (0..3).map(|_| ShiftedClock::new(0, 0)).collect();
    let start_server = |clock| Server::start(Flavour::Redis70, ServerOptions::new().clock(clock));
    let servers: Vec<Server> = clocks.iter().map(start_server).collect();
    let urls: Vec<String> = servers.iter().map(Server::url).collect();
    let a = start("frozen", "a", &urls, "1s");
    a.wait_elected(1, SOON);
    clocks[..2].iter().for_each(|clock| clock.set(0, -1_000_000));
    let is_told = |server: &Server| a.logged("clock stepped").iter().any(|line| line.text("node") == server.address());
    eventually("both are reported", SOON, || servers[..2].iter().all(is_told).then_some(()));
    let_time_pass("the clocks stand still for several quarantines", Duration::from_secs(5));
    assert_eq!(a.logged("clock stepped").len(), 2, "{:#?}", warnings(&a));
    let blamed = a.logged("node has no vote").iter().filter(|line| line.text("node") == servers[2].address()).count();
    assert_eq!(blamed, 0, "{:#?}", warnings(&a));
    assert!(warnings(&a).len() <= 8, "{:#?}", warnings(&a));
}

#[test]
fn the_gap_before_an_election_does_not_include_the_replicas_own_leadership() {
    let servers = Servers::start(3);
    let a = start("gap", "a", &servers.urls(), "1s");
    a.wait_elected(1, SOON);
    let led = Duration::from_secs(4);
    stays_true("a leads", led, || a.leads());
    assert_eq!(a.command(&["resign", "--for", "100ms"]).code, 0);
    let ended = a.wait_for_message("stepped down", 1, SOON).number("boot_ms").unwrap();
    let again = a.wait_elected(2, SOON);
    let (gap, since) = (again.number("gap_ms").unwrap(), again.number("boot_ms").unwrap() - ended);
    assert!(gap <= since + 1, "{gap} ms without a leader, though it led until {since} ms ago");
}

#[test]
fn a_node_that_may_evict_the_lock_is_logged_once() {
    let servers = Servers::start(3);
    for (name, value) in [("maxmemory", "100mb"), ("maxmemory-policy", "allkeys-lru")] {
        servers[1].cli(&["CONFIG", "SET", name, value]);
    }
    let a = start("evicts", "a", &servers.urls(), "1s");
    let line = a.wait_for_message("node may evict the lock", 1, SOON);
    assert_eq!((line.text("level"), line.text("node")), ("WARN", servers[1].address().as_str()));
    a.wait_elected(1, SOON);
    // New connections find the same again.
    for _ in 0..3 {
        servers[1].cli(&["CLIENT", "KILL", "TYPE", "normal", "SKIPME", "yes"]);
        let extended = a.metric("extend_attempts_total", &[("outcome", "ok")]);
        eventually("it extends", SOON, || {
            (a.metric("extend_attempts_total", &[("outcome", "ok")]) > extended + 1.0).then_some(())
        });
    }
    assert_eq!(a.logged("node may evict the lock").len(), 1);
}
