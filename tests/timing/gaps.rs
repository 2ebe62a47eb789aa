//! The time without a leader, compared with the formulae in SPECIFICATION.md and docs/concepts/failure-modes.md.

use test_support::candidates::{LOCK, PATIENCE, sets};
use test_support::locker::ms;
use test_support::{
    Mode, Proxy, Replica, Server, Servers, Timers, assert_safe, boot_ms, figure, let_time_pass, scale, stays_true,
    wait_until, with_timers,
};

/// A leader that can be partitioned from the nodes, and a standby that has seen it.
struct Pair {
    servers: Servers,
    paths: Vec<Proxy>,
    leader: Replica,
    standby: Replica,
}

/// Ends a leadership on each set of nodes, each time at another point between two extends, and checks the gap against
/// `bound`. `fault` returns the time at which the leadership ended.
fn measure(what: &str, bound: fn(Timers) -> u64, fault: fn(&Pair) -> u64) {
    for (run, (flavour, nodes)) in (0..scale().pick(2, 400)).zip(sets().iter().copied().cycle()) {
        with_timers(|timers| {
            let servers = Servers::of(flavour, nodes);
            let (paths, urls) = Proxy::before(&servers);
            let leader = timers.replica(LOCK, "leader", &urls).start();
            let token = leader.wait_elected(1, PATIENCE).number("token");
            let standby = timers.replica(LOCK, "standby", &servers.urls()).start();
            standby.wait_for_holder(&leader, PATIENCE);
            wait_until("both replicas subscribe", PATIENCE, || servers.listening(LOCK) == vec![2; nodes]);
            let_time_pass("a different offset between two extends", ms(run * 67 % timers.renew));
            assert!(leader.leads());
            let pair = Pair { servers, paths, leader, standby };
            let ended = fault(&pair);
            let won = pair.standby.wait_elected(1, PATIENCE);
            assert_safe!(won.number("token") > token, "a token did not grow");
            let gap = won.at().checked_sub(ended).expect("the standby leads only after the fault");
            let text = format!("{gap} ms, {} ms at most with a ttl of {} ms", bound(timers), timers.ttl);
            timers.assert_within("the failover", gap, bound(timers));
            figure(&format!("gap, {what}, {nodes} of {}", flavour.as_str()), &text);
        });
    }
}

fn release(pair: &Pair) -> u64 {
    pair.leader.term();
    assert_eq!(pair.leader.wait_exit(PATIENCE), 0);
    pair.leader.wait_for_message("stepped down", 1, PATIENCE).at()
}

#[test]
#[ignore = "needs redis-6.2"]
fn after_a_crash_the_next_leads_when_the_ttl_has_run_out() {
    let kill = |pair: &Pair| {
        let killed = pair.leader.kill9();
        let (free, _) = pair.servers.free_between(LOCK);
        // A standby's failed attempt can come and go during the read, so the leader's keys have to be there afterwards.
        let held = pair.servers.values(LOCK).into_iter().flatten().filter(|value| value.starts_with("leader:")).count();
        assert!(held > pair.servers.len() / 2, "the expiry was read too late");
        let won = pair.standby.wait_elected(1, PATIENCE).at();
        assert_safe!(won >= free / 1000, "elected {} ms before the key was gone", free / 1000 - won);
        killed
    };
    measure("killed", |timers| timers.ttl + timers.acquisition, kill);
}

#[test]
#[ignore = "needs redis-6.2"]
fn after_a_stop_nobody_leads_for_one_ttl_at_most() {
    let stop = |pair: &Pair| {
        pair.leader.stop();
        boot_ms()
    };
    measure("stopped", |timers| timers.ttl + timers.acquisition, stop);
}

#[test]
#[ignore = "needs redis-6.2"]
fn a_partitioned_leader_leaves_little_more_than_grace_and_margin() {
    let cut = |pair: &Pair| {
        pair.paths.iter().for_each(|path| path.set(Mode::Blackhole));
        let line = pair.leader.wait_for_message("stepping down", 1, PATIENCE);
        assert_eq!(line.text("reason"), "renew-timeout");
        assert!(!pair.leader.leads());
        line.at()
    };
    measure(
        "partitioned",
        |timers| timers.grace + (timers.ttl - timers.valid) + timers.node_timeout + timers.acquisition,
        cut,
    );
}

#[test]
#[ignore = "needs redis-6.2"]
fn after_a_missed_release_the_next_lock_check_finds_it() {
    let release_unannounced = |pair: &Pair| {
        for server in pair.servers.iter() {
            assert_eq!(server.cli(&["ACL", "SETUSER", "default", "-subscribe"]).text(), "OK");
            server.cli(&["CLIENT", "KILL", "TYPE", "pubsub"]);
        }
        release(pair)
    };
    measure("released without a wake-up", |timers| timers.ttl * 6 / 10 + timers.acquisition, release_unannounced);
}

#[test]
#[ignore = "needs redis-6.2"]
fn after_an_announced_release_a_standby_leads_at_once() {
    measure("released", |timers| timers.acquisition, release);
}

/// Checks the formula in docs/concepts/timing.md for the longest outage of all nodes that a leader survives.
#[test]
#[ignore = "needs redis"]
fn a_silence_of_all_nodes_within_the_formula_costs_no_leadership() {
    with_timers(|timers| {
        let reconnect = timers.node_timeout / 4;
        let silence = timers.valid - timers.grace - timers.renew - 2 * timers.node_timeout - reconnect;
        let servers = Servers::start(3);
        let leader = timers.replica(LOCK, "leader", &servers.urls()).start();
        leader.wait_elected(1, PATIENCE);
        for run in 0..4 {
            leader.wait_for_extend(PATIENCE);
            let_time_pass("a different offset between two extends", ms(run * timers.renew / 4));
            servers.iter().for_each(Server::stop);
            let_time_pass("the nodes are silent", ms(silence));
            servers.iter().for_each(Server::cont);
        }
        stays_true("it has never stepped down", ms(timers.ttl), || leader.logged("stepping down").is_empty());
        assert!(leader.metric("extend_attempts_total", &[("outcome", "no-quorum")]) > 0.0, "no extend failed");
    });
}
