//! Elections with many candidates for one lock.
//!
//! The timers are long, because after a mass timeout the reconnects would keep a small host too busy to recover.

use std::collections::BTreeMap;

use test_support::candidates::{Candidates, End, LOCK, PATIENCE};
use test_support::locker::ms;
use test_support::{Data, Rng, Servers, Timers, eventually, let_time_pass, scale, wait_until, with_timers_from};

fn start(timers: Timers, servers: &Servers, count: usize) -> Candidates {
    let candidates = Candidates::start(timers, &vec![servers.urls(); count]);
    wait_until("all candidates subscribe on all nodes", PATIENCE, || {
        servers.listening(LOCK).iter().all(|listening| *listening == count)
    });
    candidates
}

#[test]
#[ignore = "needs redis"]
fn a_hundred_candidates_elect_one_leader_without_a_long_split_vote() {
    with_timers_from(8000, |timers| {
        let servers = Servers::start(3);
        let mut candidates = start(timers, &servers, 100);
        let mut led = candidates.wait_leader(0);
        let first = led.slot;
        let mut gaps = Vec::new();
        // The restarted candidate can win again, but the checker needs a handover to another identity.
        while gaps.len() < scale().pick(1, 500) || led.slot == first {
            let killed = candidates.replica(led.slot).kill9();
            candidates.replace(led.slot, End::Kill);
            led = candidates.wait_leader(led.token);
            gaps.push(led.elected.saturating_sub(killed));
        }
        candidates.report().assert_clean("a hundred candidates");
        // Waiting for the keys of a split vote to expire would take a second TTL.
        timers.assert_within("the slowest failover", gaps.into_iter().max().unwrap(), timers.ttl * 3 / 2);
    });
}

/// Candidates are killed, paused and terminated at random, while a node restarts about every three TTLs.
///
/// Reported against another project: <https://github.com/kubernetes/kubernetes/issues/67651>
#[test]
#[ignore = "needs redis"]
fn fifty_candidates_never_have_two_leaders_nor_none_for_long() {
    const CANDIDATES: usize = 50;
    with_timers_from(scale().pick(4000, 1000), |timers| {
        let mut rng = Rng::seeded("fifty candidates");
        let mut servers = Servers::start(5);
        let mut candidates = start(timers, &servers, CANDIDATES);
        let first = candidates.wait_leader(0);
        candidates.replace(first.slot, End::Term);
        // For each stopped candidate, the step at which it continues.
        let mut stopped = BTreeMap::new();
        for step in 0..scale().pick(20, 10_000) {
            let_time_pass("until the next fault", ms(rng.between(timers.ttl / 20, timers.ttl / 3)));
            for (slot, _) in stopped.extract_if(.., |_, until| *until <= step) {
                candidates.replica(slot).resume();
            }
            if step % 15 == 5 {
                servers[rng.index(5)].restart(*rng.pick(&[Data::Lost, Data::Kept]));
            }
            let leader = candidates.leader().filter(|_| rng.one_in(2));
            let slot = leader.map_or_else(|| rng.index(CANDIDATES), |led| led.slot);
            if stopped.contains_key(&slot) {
                continue;
            }
            if rng.one_in(3) {
                candidates.replica(slot).stop();
                stopped.insert(slot, step + rng.between(1, 13));
            } else {
                candidates.replace(slot, *rng.pick(&[End::Kill, End::Term]));
            }
        }
        stopped.keys().for_each(|slot| candidates.replica(*slot).resume());
        eventually("a candidate leads after the faults", PATIENCE, || {
            candidates.leader().filter(|led| candidates.replica(led.slot).leads())
        });
        let report = candidates.report();
        report.assert_clean("fifty candidates");
        let longest = report.longest_gap.unwrap();
        let retry = timers.ttl * 6 / 10;
        timers.assert_within("the slowest failover", longest, timers.ttl + 5 * retry);
    });
}
