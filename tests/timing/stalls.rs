//! A leader survives extend rounds whose replies are dropped.

use test_support::candidates::{LOCK, PATIENCE};
use test_support::locker::ms;
use test_support::{
    Direction, Hold, Mode, Proxy, Replica, Rng, Servers, Timers, let_time_pass, scale, with_timers, with_timers_from,
};

/// Starts a leader that reaches two of its three nodes through proxies.
fn start(timers: Timers, nodes: &Servers) -> (Replica, Vec<Proxy>) {
    let (proxies, mut urls) = Proxy::before(&nodes[..2]);
    urls.push(nodes[2].url());
    let leader = timers.replica(LOCK, "a", &urls).args(["--log-level", "debug"]).start();
    leader.wait_elected(1, PATIENCE);
    leader.wait_for_extend(PATIENCE);
    (leader, proxies)
}

/// Reported against another project: <https://github.com/home-operations/kopiur/pull/324>
#[test]
#[ignore = "needs redis"]
fn a_swallowed_round_costs_nothing() {
    with_timers(|timers| {
        let (nodes, mut rng) = (Servers::start(3), Rng::seeded("dropped replies"));
        let (leader, proxies) = start(timers, &nodes);
        for _ in 0..scale().pick(12, 200) {
            let_time_pass("a random phase", ms(rng.between(0, timers.renew)));
            let failed = leader.logged("extend failed").len();
            proxies.iter().for_each(|proxy| proxy.set(Mode::DropReplies));
            leader.wait_for_message("extend failed", failed + 1, ms(timers.ttl));
            let_time_pass("no reply for 50 ms more than the node timeout", ms(50));
            proxies.iter().for_each(|proxy| proxy.set(Mode::Pass));
            leader.wait_for_extend(PATIENCE);
            assert_eq!(leader.metric("stepdowns_total", &[]), 0.0);
        }
    });
}

/// Three consecutive rounds get no replies, and the fourth still succeeds before the deadline.
#[test]
#[ignore = "needs redis"]
fn two_more_rounds_fit_before_the_deadline() {
    with_timers_from(2000, |timers| {
        // Use the default node timeout, since it determines how many rounds fit.
        let timers = Timers { node_timeout: timers.ttl / 20, ..timers };
        let nodes = Servers::start(3);
        let (leader, proxies) = start(timers, &nodes);
        let hold_three = |proxy: &Proxy| [(); 3].map(|()| proxy.hold(Direction::Reply, b"extended"));
        let holds: Vec<Hold> = proxies.iter().flat_map(hold_three).collect();
        for hold in &holds {
            hold.caught(PATIENCE);
        }
        leader.wait_for_extend(PATIENCE);
        assert!(leader.metric("extend_attempts_total", &[("outcome", "no-quorum")]) >= 3.0);
        assert_eq!(leader.metric("stepdowns_total", &[]), 0.0);
    });
}
