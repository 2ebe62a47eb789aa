//! The address of a single Redis node moves to another server, while the old one keeps answering on open connections
//! (rule 29).

use std::panic::resume_unwind;
use std::thread::{self, ScopedJoinHandle};

use test_support::locker::ms;
use test_support::{
    Checker, LONG, OverlapMeter, Proxy, Rng, SOON, Sentinel, Servers, Timers, assert_safe, count_proofs, eventually,
    figure, let_time_pass, scale, wait_until, with_timers_from,
};

const LOCK: &str = "job";
/// The number of moves that run at once.
const PARALLEL_MOVES: usize = 5;

/// The component that moves the address.
#[derive(Clone, Copy, Debug)]
enum Mover {
    /// A forwarder, such as a Service, is pointed at an empty server.
    Forwarder,
    /// Sentinel promotes a Redis replica, and the forwarder follows it.
    Sentinel,
}

#[test]
#[ignore = "needs redis"]
fn a_forwarder_that_is_pointed_at_another_server_gives_one_leader() {
    move_at_random_phases(Mover::Forwarder);
}

#[test]
#[ignore = "needs redis"]
fn a_sentinel_failover_behind_one_address_gives_one_leader() {
    move_at_random_phases(Mover::Sentinel);
}

fn move_at_random_phases(mover: Mover) {
    with_timers_from(2000, |timers| {
        let timers = timers.on_single_node();
        let mut rng = Rng::seeded(&format!("{mover:?}"));
        let phases: Vec<u64> = (0..scale().pick(2, 20)).map(|_| rng.between(0, timers.ttl)).collect();

        let mut gaps = Vec::new();
        for phases in phases.chunks(PARALLEL_MOVES) {
            thread::scope(|scope| {
                let start = |&phase: &u64| scope.spawn(move || move_once(mover, timers, phase));
                let moves: Vec<_> = phases.iter().map(start).collect();
                let finish = |one: ScopedJoinHandle<'_, u64>| one.join().unwrap_or_else(|panic| resume_unwind(panic));
                gaps.extend(moves.into_iter().map(finish));
            });
        }

        let longest = gaps.iter().copied().max().unwrap();
        timers.assert_within("the gap", longest, timers.quarantine + timers.renew + timers.acquisition);
        let result =
            format!("{} moves, 0 overlaps, longest gap {longest} ms at a TTL of {} ms", gaps.len(), timers.ttl);
        figure(&format!("a single node's address, moved by a {mover:?}"), &result);
    });
}

/// Moves the address `phase` milliseconds into a leadership, and returns the time without a leader.
fn move_once(mover: Mover, timers: Timers, phase: u64) -> u64 {
    let servers = Servers::start(2);
    let sentinel = match mover {
        Mover::Forwarder => None,
        Mover::Sentinel => Some(start_sentinel(&servers)),
    };
    let forwarder = Proxy::start(&servers[0].address());
    let options = |identity| timers.replica(LOCK, identity, &[forwarder.url()]);
    let start = |identity| options(identity).env("REDLEADER_ALLOW_REPLICATED_NODE", "true").start();

    let leader = start("leader");
    let token = leader.wait_elected(1, SOON).number("token").unwrap();
    let standby = start("standby");
    standby.wait_for_holder(&leader, SOON);
    let_time_pass("the move comes at any phase of the extends", ms(phase));

    let new_server = sentinel.as_ref().map_or_else(|| servers[1].address(), Sentinel::fail_over);
    let mut promised = leader.valid_until();
    forwarder.route(&new_server);

    // A new replica reaches the new server at once, and cannot know that there was another one.
    let newcomer = start("newcomer");
    let replicas = [&leader, &standby, &newcomer];
    let mut meter = OverlapMeter::unchecked();
    for replica in replicas {
        meter.watch(&replica.address());
    }

    let elected = eventually("the next election", LONG, || {
        let report: serde_json::Value = serde_json::from_str(&leader.get("/leader").unwrap().body).unwrap();
        if report["token"] == token {
            promised = promised.max(report["validUntilBootMs"].as_u64().unwrap_or(0));
        }

        let mut elections = replicas.iter().flat_map(|replica| replica.logged("elected"));
        elections.find(|line| line.number("token") != Some(token)).map(|line| line.at())
    });
    let_time_pass("the meter samples the new leadership", ms(timers.renew));

    let ready_together = count_proofs(&meter.samples());
    let early = promised.saturating_sub(elected);
    assert_safe!(
        ready_together == 0 && early == 0,
        "{ready_together} responses of /readyz overlap, and the election came {early} ms before the promised time"
    );

    assert!(!servers[1].cli(&["GET", LOCK]).is_nil(), "the new leader holds the lock on the new server");
    Checker::check_replicas(replicas).longest_gap.unwrap()
}

/// Makes the second server a Redis replica of the first, and starts a Sentinel for them.
fn start_sentinel(servers: &Servers) -> Sentinel {
    servers[0].cli(&["CONFIG", "SET", "repl-diskless-sync-delay", "0"]);
    servers[1].cli(&["REPLICAOF", "127.0.0.1", &servers[0].port().to_string()]);
    wait_until("the Redis replica has synced", SOON, || {
        servers[1].cli(&["INFO", "replication"]).text().contains("master_link_status:up")
    });

    Sentinel::start(&servers[0])
}
