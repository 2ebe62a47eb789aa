//! An outage of a majority of nodes: the leader steps down in time, no replica exits, and one leads after the outage.

use test_support::candidates::{Candidates, Led, PATIENCE, sets};
use test_support::locker::ms;
use test_support::{
    Data, Mode, Proxy, Replica, Server, Servers, Timers, assert_safe, boot_ms, stays_true, wait_until, with_timers,
    with_timers_from,
};

#[test]
#[ignore = "needs redis-6.2"]
fn a_partitioned_majority_ends_leadership_until_it_is_back() {
    for &(flavour, nodes) in sets() {
        with_timers(|timers| {
            let servers = Servers::of(flavour, nodes);
            let (proxies, urls) = Proxy::before(&servers);
            let mut candidates = Candidates::start(timers, &[urls.clone(), urls]);
            let first = candidates.wait_leader(0);
            proxies[nodes / 2..].iter().for_each(|proxy| proxy.set(Mode::Blackhole));
            assert_steps_down_in_time(&candidates, first, timers);
            proxies.iter().for_each(|proxy| proxy.set(Mode::Pass));
            let back = boot_ms();
            let took = candidates.wait_leader(first.token).elected.saturating_sub(back);
            timers.assert_within("the election after the partition", took, recovery_bound(timers));
        });
    }
}

/// The stopped nodes miss the release. When they continue, a queued extend restores the old key for a whole TTL.
#[test]
#[ignore = "needs redis"]
fn a_majority_that_hung_does_not_keep_the_key_of_the_finished_leadership() {
    with_timers_from(2000, |timers| {
        let servers = Servers::start(3);
        let mut candidates = Candidates::start(timers, &[servers.urls(), servers.urls()]);
        let first = candidates.wait_leader(0);
        // The queued extend needs a script that the nodes have cached.
        candidates.replica(first.slot).wait_for_extend(PATIENCE);
        servers[1..].iter().for_each(Server::stop);
        assert_steps_down_in_time(&candidates, first, timers);
        servers[1..].iter().for_each(Server::cont);
        let back = boot_ms();
        let took = candidates.wait_leader(first.token).elected.saturating_sub(back);
        timers.assert_within("the election after the hang", took, recovery_bound(timers));
    });
}

#[test]
#[ignore = "needs redis-6.2"]
fn a_majority_that_restarts_empty_ends_leadership_for_one_quarantine() {
    for &(flavour, nodes) in sets() {
        with_timers(|timers| {
            let mut servers = Servers::of(flavour, nodes);
            let mut candidates = Candidates::start(timers, &[servers.urls(), servers.urls()]);
            let first = candidates.wait_leader(0);
            servers[nodes / 2..].iter_mut().for_each(|server| server.kill());
            assert_steps_down_in_time(&candidates, first, timers);
            let returning = boot_ms();
            servers[nodes / 2].start_again(Data::Lost);
            let back = boot_ms();
            wait_until("/readyz names the quarantine", ms(timers.ttl * 3), || {
                candidates.replicas().any(|replica| replica.readyz().1.contains("quarantine"))
            });
            let elected = candidates.wait_leader(first.token).elected;
            assert_safe!(elected >= returning + timers.quarantine, "elected in quarantine");
            timers.assert_within(
                "the election",
                elected.saturating_sub(back),
                timers.quarantine + recovery_bound(timers),
            );
        });
    }
}

/// Returns the bound for recovery: the reconnection time, a handshake and an election.
fn recovery_bound(timers: Timers) -> u64 {
    timers.renew.max(timers.ttl / 4) + timers.node_timeout + timers.acquisition
}

/// Asserts that the leadership ends within its validity, and that all replicas then stay alive but not ready. Call this
/// right after the majority has failed.
fn assert_steps_down_in_time(candidates: &Candidates, led: Led, timers: Timers) {
    let began = boot_ms();
    let deadline = began + timers.valid;
    let leader = candidates.replica(led.slot);
    let valid_until = leader.valid_until();
    assert_safe!(valid_until <= deadline, "/leader reports {valid_until}, after {deadline}");
    wait_until("the leader is not ready", PATIENCE, || {
        let (asked, is_ready) = (boot_ms(), leader.leads());
        assert_safe!(!is_ready || asked <= deadline, "ready at {asked}, after {deadline}");
        !is_ready
    });
    let ended = leader.wait_for_message("stepped down", 1, PATIENCE).read_boot_ms;
    timers.assert_within("logging the step-down", ended.saturating_sub(began), timers.ttl);
    let waits = |replica: &Replica| replica.readyz().0 == 503 && replica.get("/livez").unwrap().status == 200;
    stays_true("all are alive and none is ready", ms(timers.ttl), || candidates.replicas().all(waits));
}
