//! Wall clocks of nodes that step forward, step back or stop, while a leader and a standby use the nodes.

use std::time::Duration;

use test_support::{
    Checker, Flavour, LONG, Mode, Proxy, Replica, ReplicaOptions, Report, SOON, Server, ServerOptions, ShiftedClock,
    assert_safe, boot_ms, eventually, figure, let_time_pass, stays_true, wait_until,
};

const TTL: Duration = Duration::from_secs(2);
const RENEW: Duration = Duration::from_millis(500);
const QUARANTINE: Duration = Duration::from_millis(2200);
const HOUR: i64 = 3_600_000_000;
const LOCK: &str = "clocks";

/// Three servers with clocks of their own, a leader and a standby.
struct Scene {
    clocks: Vec<ShiftedClock>,
    servers: Vec<Server>,
    a: Replica,
    b: Replica,
}

impl Scene {
    fn start() -> Self {
        let clocks: Vec<ShiftedClock> = (0..3).map(|_| ShiftedClock::new(0, 0)).collect();
        let start = |clock| Server::start(Flavour::Redis70, ServerOptions::new().clock(clock));
        let servers: Vec<Server> = clocks.iter().map(start).collect();
        let urls: Vec<String> = servers.iter().map(Server::url).collect();
        let start = |who: &str| ReplicaOptions::new(LOCK, who, &urls).args(["--ttl", "2s"]).start();
        let a = start("a");
        a.wait_elected(1, SOON);
        let b = start("b");
        wait_until("b sees a as the holder", SOON, || b.leader_json()["holder"] == "a");
        let_time_pass("both replicas read every node's clock", TTL);
        Self { clocks, servers, a, b }
    }

    /// Steps these clocks, and waits until the servers have them.
    fn step(&self, nodes: &[usize], offset: i64) {
        for node in nodes {
            self.clocks[*node].set(offset, 0);
        }
        let seconds = |node: &usize| self.servers[*node].cli(&["TIME"]).list()[0].int().expect("seconds");
        let reference = (0..3).find(|node| !nodes.contains(node));
        eventually("the servers have the new clocks", SOON, || {
            let Some(reference) = reference else { return Some(()) };
            let ahead = |node: &usize| seconds(node) - seconds(&reference) - offset / 1_000_000;
            nodes.iter().all(|node| ahead(node).abs() <= 1).then_some(())
        });
    }

    fn pttl(&self, node: usize) -> i64 {
        self.servers[node].cli(&["PTTL", LOCK]).int().expect("PTTL returns a number")
    }

    fn wait_for_step_logged(&self, replica: &Replica, node: usize) {
        let address = self.servers[node].address();
        replica.wait_for_log("the clock step", SOON, |line| {
            line.message() == "clock stepped" && line.text("node") == address
        });
    }

    fn report(&self) -> Report {
        Checker::check_replicas([&self.a, &self.b])
    }
}

/// Reported against another project: <https://github.com/valkey-io/valkey/issues/2651>
#[test]
#[ignore = "needs clock-shim"]
fn one_clock_of_three_that_jumps_ahead_changes_nothing() {
    let scene = Scene::start();
    let token = scene.a.leader_json()["token"].as_u64();
    scene.step(&[0], HOUR);
    stays_true("a leads", QUARANTINE + TTL, || scene.a.leads());
    assert_eq!(scene.a.leader_json()["token"].as_u64(), token);
    scene.wait_for_step_logged(&scene.a, 0);
    wait_until("all nodes hold the key again", SOON, || (0..3).all(|node| scene.pttl(node) > 0));
    assert!(scene.b.logged("elected").is_empty());

    let nodes_up = || [0, 1, 2].map(|node| scene.a.metric("node_up", &[("node", &scene.servers[node].address())]));
    wait_until("the metrics show the void vote", SOON, || nodes_up() == [0.0, 1.0, 1.0]);
    scene.step(&[0], 0);
    wait_until("the node is up with a correct clock", SOON, || nodes_up() == [1.0; 3]);
    figure("one clock an hour ahead", &scene.report().to_string());
}

#[test]
#[ignore = "needs clock-shim"]
fn a_majority_of_clocks_that_jumps_ahead_ends_leadership_by_its_deadline() {
    let scene = Scene::start();
    let at = boot_ms();
    scene.step(&[0, 1], HOUR);
    let end = scene.a.wait_for_message("stepped down", 1, SOON);
    let after = end.number("boot_ms").unwrap().saturating_sub(at);
    // Their votes are void for a quarantine, which is longer than any remaining validity.
    assert!(after <= 1800, "a led for {after} ms more, but the validity is 1,800 ms");
    let next = eventually("a leader is elected again", SOON, || {
        [&scene.a, &scene.b].into_iter().find(|replica| replica.leads()).map(Replica::identity)
    });
    let report = Checker::observe_replicas([&scene.a, &scene.b]);
    figure(
        "two clocks an hour ahead",
        &format!("a led on for {after} ms, then {next} leads; {report}; with a bare quorum one renewal is the limit"),
    );
    // The standby has seen both clocks before, so it detects the step just as the leader does.
    for overlap in &report.overlaps {
        let millis = overlap.millis.expect("one of the leaderships has ended");
        assert_safe!(u128::from(millis) <= RENEW.as_millis(), "both led for {millis} ms: {overlap:?}");
    }
    assert_safe!(report.tokens_increase, "{:#?}", report.terms);
}

/// Not guaranteed: a partitioned leader cannot learn that a jump has expired its keys, so only its deadline ends the
/// overlap (rule 12). The fencing token still orders the two leaders (rule 18).
#[test]
#[ignore = "needs clock-shim"]
fn after_a_jump_a_partitioned_leader_overlaps_its_successor_until_its_deadline() {
    let clock = ShiftedClock::new(0, 0);
    // On a single node, a new replica would wait for the abandoned leadership (rule 29).
    let servers = [(); 2].map(|()| Server::start(Flavour::Redis70, ServerOptions::new().clock(&clock)));
    let (links, urls) = Proxy::before(&servers);
    let timing = ["--ttl=8s", "--renew-every=500ms"];
    let start = |who, urls: &[String]| ReplicaOptions::new(LOCK, who, urls).args(timing).start();
    let a = start("a", &urls);
    let first = a.wait_elected(1, LONG);

    links.iter().for_each(|link| link.set(Mode::Blackhole));
    let partitioned_at = boot_ms();
    clock.set(HOUR, 0);
    wait_until("the keys have expired", SOON, || servers.iter().all(|server| server.cli(&["GET", LOCK]).is_nil()));

    // A new replica has not seen the clock before, so it cannot detect the jump.
    let b = start("b", &servers.each_ref().map(Server::url));
    let second = b.wait_elected(1, SOON);
    stays_true("both lead for longer than an extend interval", RENEW * 2, || a.leads() && b.leads());
    assert_safe!(second.number("token") > first.number("token"));

    let validity = Duration::from_millis(7200);
    let passed = Duration::from_millis(boot_ms() - partitioned_at);
    let_time_pass("the validity of the last extend ends", validity.saturating_sub(passed));
    assert_safe!(!a.leads(), "a leads after its deadline");
}

#[test]
#[ignore = "needs clock-shim"]
fn a_clock_step_back_extends_the_key_of_a_dead_leader_by_at_most_its_ttl() {
    let scene = Scene::start();
    let dead = scene.a.kill9();
    // Stop the standby, which would shorten the keys' TTLs before the test reads them.
    scene.b.stop();
    scene.step(&[0, 1], -HOUR);
    let left: Vec<i64> = (0..3).map(|node| scene.pttl(node)).collect();
    scene.b.cont();
    assert!(left[..2].iter().any(|left| *left > 3_000_000), "no key has an hour left: {left:?}");
    let won = scene.b.wait_elected(1, SOON).number("boot_ms").unwrap();
    figure(
        "two clocks an hour back",
        &format!("keys had {left:?} ms left; the next leads {} ms after the crash, ttl 2 s", won - dead),
    );
    // The bound is the remaining TTL, the quarantine after the step, a lock check and a round. It is far below the hour
    // of the step.
    let bound = TTL + QUARANTINE + TTL;
    assert!(u128::from(won - dead) <= bound.as_millis(), "{} ms", won - dead);
    scene.wait_for_step_logged(&scene.b, 0);
    wait_until("no key lives longer than a ttl", SOON, || (0..3).all(|node| scene.pttl(node) <= 2000));
    scene.report().assert_clean("clocks an hour back");
}

/// Keys never expire on a server whose clock has stopped.
#[test]
#[ignore = "needs clock-shim"]
fn a_node_whose_clock_stands_still_keeps_nobody_from_leading() {
    let scene = Scene::start();
    scene.clocks[0].set(0, -1_000_000);
    let micros = || scene.servers[0].cli(&["TIME"]).list().iter().filter_map(|part| part.int()).collect::<Vec<_>>();
    wait_until("the node's clock stops", SOON, || {
        let before = micros();
        let_time_pass("between two clock readings", Duration::from_millis(20));
        micros() == before
    });
    stays_true("a leads", TTL * 2, || scene.a.leads());
    let dead = scene.a.kill9();
    let won = scene.b.wait_elected(1, SOON).number("boot_ms").unwrap();
    figure("a node's clock stands still", &format!("the next leads {} ms after the crash, ttl 2 s", won - dead));
    assert!(u128::from(won - dead) <= (TTL * 3).as_millis(), "{} ms", won - dead);
    scene.report().assert_clean("a clock that stands still");
}
