//! Random kills of every process of a replica, combined with stopped processes and slow exits.

use std::time::Duration;

use rustix::process::Signal;

use super::{reapers, recovery_outcomes, start_standby, unique_lock};
use test_support::witness::{Witness, children, exists, signal, watchdog};
use test_support::{
    LONG, Port, Replica, ReplicaOptions, Rng, Servers, assert_safe, eventually, figure, let_time_pass, scale,
};

/// Runs `worker` in several threads, and returns the sum of the results.
fn in_threads(name: &str, threads: u64, worker: impl Fn(&str, Rng) -> usize + Sync) -> usize {
    let (seed, worker) = (Rng::seeded(name).next_u64(), &worker);
    std::thread::scope(|scope| {
        let start = |at| scope.spawn(move || worker(&unique_lock(&format!("{name}-{at}")), Rng::new(seed ^ at)));
        (0..threads).map(start).collect::<Vec<_>>().into_iter().map(|worker| worker.join().unwrap()).sum()
    })
}

fn random_delay(rng: &mut Rng, max_ms: u64) {
    let_time_pass("a random delay", rng.duration(Duration::ZERO, Duration::from_millis(max_ms)));
}

/// Returns the PIDs of the wrapper, reaper, watchdog and child, and of a descendant in its own session.
fn parts(leader: &Replica, descendant: u32) -> [u32; 5] {
    let watchdog = watchdog(leader);
    let program = children(watchdog).into_iter().map(|(pid, _)| pid).find(|pid| *pid != descendant).unwrap();
    [leader.pid(), reapers(leader)[0], watchdog, program, descendant]
}

#[test]
#[ignore = "needs redis"]
fn random_kills_of_wrapper_processes_never_cause_overlapping_work() {
    let (nodes, (threads, rounds)) = (Servers::start(3), scale().pick((2, 8), (4, 200)));
    let released = in_threads("wrappers", threads, |lock, mut rng| {
        let witness = Witness::new();
        let options = |round: usize, is_slow: bool| {
            let trap = if is_slow { "trap '' TERM;" } else { "" };
            let script = format!("{trap} setsid {} & wait $!", witness.command());
            let timers = ["--ttl", "3s", "--grace", "1s", "--node-timeout", "400ms", "--stop-timeout", "200ms"];
            ReplicaOptions::new(lock, &format!("r{round}"), &nodes.urls()).args(timers).child(["sh", "-c", &script])
        };
        let (mut leader, mut released) = (options(rounds, false).start(), 0);
        let mut old = witness.wait_written(0, LONG);
        for round in 0..rounds {
            let next = start_standby(options(round, rng.one_in(2)));
            let parts = parts(&leader, old.pid);
            let [first, second] = [rng.index(parts.len()), rng.index(parts.len())];
            let is_stopped = first != second && rng.one_in(2);
            random_delay(&mut rng, 100);
            signal(parts[first], if is_stopped { Signal::STOP } else { Signal::KILL });
            signal(parts[second], Signal::KILL);
            if is_stopped {
                random_delay(&mut rng, 200);
                signal(parts[first], Signal::CONT);
            }
            // Killing only the reaper does not end the leadership.
            if second == 1 && (is_stopped || first == 1) {
                leader.term();
            }
            let new = witness.wait_written(old.token, LONG);
            assert_safe!(!exists(old.pid), "two leaders: the old work survived kills of {first} and {second}");
            leader.wait_exit(LONG);
            released += recovery_outcomes(&leader).len();
            (leader, old) = (next, new);
        }
        witness.assert_exclusive();
        released
    });
    let kills = usize::try_from(threads).unwrap() * rounds;
    figure("random kills of wrappers", &format!("{kills} rounds, {released} locks released, no overlap"));
}

/// An app may work until the last validity that its sidecar has reported expires.
#[test]
#[ignore = "needs redis"]
fn random_sidecar_kills_never_let_another_replica_lead_within_the_reported_validity() {
    let (nodes, (threads, rounds)) = (Servers::start(3), scale().pick((3, 2), (10, 20)));
    let moved = in_threads("sidecars", threads, |lock, mut rng| {
        let timers = ["--ttl", "1s", "--node-timeout", "200ms"];
        let sidecars = ["a", "b"].map(|who| ReplicaOptions::new(lock, who, &nodes.urls()).port(&Port::claim().into()));
        let options = |slot: usize| sidecars[slot].clone().args(timers);
        let (mut slots, mut token, mut moved) = ([0, 1].map(|slot| options(slot).start()), 0, 0);
        for _ in 0..rounds {
            let answer = |slots: &[Replica; 2]| {
                let leads =
                    |slot: usize| Some((slot, slots[slot].leader_json())).filter(|(_, is)| is["leading"] == true);
                eventually("a replica leads", LONG, || (0..2).find_map(leads))
            };
            answer(&slots);
            let_time_pass("a short or long leadership", Duration::from_millis(*rng.pick(&[0, 10_300, 10_300])));
            let (slot, last) = answer(&slots);
            let valid_until = slots[slot].valid_until();
            assert_safe!(last["token"].as_u64().unwrap() > token, "a token did not grow");
            token = last["token"].as_u64().unwrap();
            if rng.one_in(3) {
                slots[slot].stop();
            }
            let killed = slots[slot].kill9();
            // The restarted processes may also die before, during or after lock recovery.
            for _ in 0..rng.between(0, 2) {
                let restarted = options(slot).start();
                random_delay(&mut rng, 60);
                restarted.kill9();
            }
            slots[slot] = options(slot).start();
            answer(&slots);
            moved += recovery_outcomes(&slots[slot]).iter().filter(|outcome| *outcome == "moved").count();
            let is_early = |at: &u64| (killed..valid_until).contains(at);
            let early = slots[1 - slot].logged("elected").iter().map(|line| line.at()).find(is_early);
            assert_safe!(early.is_none(), "two leaders: the app still relies on {last}");
        }
        moved
    });
    figure("random kills of sidecars", &format!("{} rounds, {moved} locks moved, no overlap", threads * rounds));
}
