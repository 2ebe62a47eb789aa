//! Election latency when many candidates contend for a lock that has just become free (rule 19).

use std::time::Duration;

use redleader_core::event::StepDown;
use redleader_core::request::Request;

use crate::candidate::Feed;
use crate::event::Event;
use crate::profile::{Flavour, Profile};
use crate::trace::Trace;
use crate::world::World;
use test_model::rng::Rng64;

/// The way in which the lock becomes free.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Free {
    /// The leader resigns, which wakes all standbys.
    Released,
    /// The leader has crashed, and all standbys have computed the expiry.
    Expired,
}

/// Creates a world without faults.
pub fn world(seed: u64, candidates: usize, nodes: usize, trip: u64) -> World {
    let ttl = Duration::from_secs(8);
    let profile = Profile {
        candidates,
        lists: vec![(0..nodes).collect()],
        servers: nodes,
        ttls: vec![ttl],
        quarantine: ttl * 11 / 10,
        node_timeout: ttl / 20,
        trip,
        far: 1,
        lost: 0,
        late: 0,
        slow: 0,
        wake_lost: 0,
        max_late: 0,
        fault_every: 1_000_000,
        stall: 0,
        has_big_steps: false,
        has_rates: false,
        has_worst_rates: false,
        burns: 0,
        winner_faults: 0,
        has_skewed_clock: false,
        passes_run_id: false,
        faults: 0,
        others: 0,
        ranks: vec![0],
        min_tenure: None,
        has_shared_identity: false,
        flavour: Flavour::Rush,
    };
    let mut world = World::from_profile(profile, &mut Rng64::new(seed), Trace::default());
    world.is_quiet = true;
    world.healthy = (0..nodes).collect();
    for slot in 0..candidates {
        world.candidates[slot].is_guarded = false;
        world.schedule(0, Event::Start(slot));
    }
    world
}

/// Returns the sorted election latencies, measured from the moment at which a quorum of keys is gone.
fn times(free: Free, candidates: usize, nodes: usize, trip: u64) -> Vec<u64> {
    let mut times = Vec::new();
    for seed in 0..20 {
        let mut world = world(seed, candidates, nodes, trip);
        let mut elections = 0;
        for _ in 0..25 {
            let deadline = world.now + 100_000_000;
            let leads = world.run_until(deadline, |world| elected(world) > elections);
            assert!(leads, "seed {seed}: {:?}", world.failure);
            elections = elected(&world);

            // Let every standby discover the leader first.
            let settled = world.now + world.fault_rng.between(4_000_000, 8_000_000);
            world.run_until(settled, |_| false);

            // An expired lock is free once a quorum of its keys is gone, which is at the median expiry.
            let leader = world.last_leader.expect("a leader was elected");
            let began = match free {
                Free::Released => {
                    let cooldown = Duration::from_secs(1);
                    world.feed(leader, Feed::Request(Request::Resign { reason: StepDown::Resign, cooldown }));
                    world.now
                }
                Free::Expired => {
                    world.terminate(leader);
                    // Requests that the leader has already written still arrive.
                    let arrived = world.now + 2 * trip;
                    world.run_until(arrived, |_| false);
                    let mut ends: Vec<u64> = (0..nodes).map(|server| expiry(&world, server)).collect();
                    ends.sort_unstable();
                    ends[nodes / 2]
                }
            };

            let deadline = world.now + 100_000_000;
            assert!(world.run_until(deadline, |world| elected(world) > elections), "seed {seed}: {:?}", world.failure);
            times.push(world.now.saturating_sub(began));

            // The winner is the next iteration's leader, so that iteration must not wait for another election.
            elections = elected(&world) - 1;
        }
    }

    times.sort_unstable();
    times
}

pub fn elected(world: &World) -> u64 {
    world.counts.iter().filter(|((what, _), _)| *what == "elections").map(|(_, count)| count).sum()
}

fn expiry(world: &World, server: usize) -> u64 {
    let expires = world.servers[server].state.lock.as_ref().and_then(|lock| lock.expires);
    expires.map_or(world.now, |at| world.servers[server].clock.when((at + 1) * 1000))
}

/// Returns a summary of the latencies, and the same text as a failure if they exceed the bounds.
fn measure_latency(free: Free, candidates: usize, nodes: usize, trip: u64) -> (String, Option<String>) {
    let times = times(free, candidates, nodes, trip);
    let at = |permille: usize| times[(times.len() - 1) * permille / 1000];
    let text = format!(
        "{free:?}, {candidates} candidates, {nodes} nodes, one way up to {trip} us: leader after ms p50 {} p90 {} p99 {} \
         most {}",
        millis(at(500)),
        millis(at(900)),
        millis(at(990)),
        millis(at(1000))
    );
    // Allow a few round trips, a key's last millisecond and the jitter, and in the worst case one backoff.
    let is_slow = at(990) > 3_000 + 15 * trip || at(1000) > 250_000 + 15 * trip;
    (text.clone(), is_slow.then_some(text))
}

/// Runs the hardest cases, for a mutant that only shows under contention.
pub fn find_slow_election() -> Option<String> {
    [(20, 4, 1000), (10, 4, 10_000), (10, 5, 10_000), (10, 4, 1000)]
        .into_iter()
        .flat_map(|case| [(Free::Released, case), (Free::Expired, case)])
        .find_map(|(free, (candidates, nodes, trip))| measure_latency(free, candidates, nodes, trip).1)
}

#[test]
#[ignore = "slow"]
fn a_free_lock_is_acquired_quickly_under_contention() {
    for free in [Free::Released, Free::Expired] {
        for (candidates, nodes) in [(2, 3), (5, 3), (5, 5), (10, 4), (10, 5)] {
            for trip in [60, 250, 1000, 10_000] {
                let (text, slow) = measure_latency(free, candidates, nodes, trip);
                println!("{text}");
                assert_eq!(slow, None);
            }
        }
    }
    assert_eq!(find_slow_election(), None);
}

fn millis(micros: u64) -> String {
    format!("{}.{}", micros / 1000, micros % 1000 / 100)
}
