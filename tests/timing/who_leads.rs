//! Choosing the next leader with `--priority` and `redleader resign --to`.

use test_support::candidates::{LOCK, PATIENCE};
use test_support::locker::ms;
use test_support::{Replica, Servers, Timers, eventually, figure, let_time_pass, scale, with_timers};

/// The time for which a released lock is reserved for the named replica, in milliseconds.
const RESERVED: u64 = 500;

/// Starts one replica for each priority. The first one leads.
fn start<const N: usize>(timers: Timers, nodes: &Servers, priorities: [&str; N]) -> [Replica; N] {
    std::array::from_fn(|index| {
        let options = timers.replica(LOCK, &format!("replica-{index}"), &nodes.urls());
        let replica = options.args(["--priority", priorities[index]]).start();
        replica.wait_for_message(if index == 0 { "elected" } else { "holder changed" }, 1, PATIENCE);
        replica
    })
}

/// Asks the leader to resign. Returns the next leader and the milliseconds without a leader.
fn resign(replicas: &[Replica], args: &[&str]) -> (usize, u64) {
    let leader = eventually("a replica leads", PATIENCE, || replicas.iter().find(|replica| replica.leads()));
    let token = leader.leader_json()["token"].as_u64();
    replicas.iter().for_each(|replica| replica.wait_for_holder(leader, PATIENCE));
    let_time_pass("until the last leader may lead again", ms(20));
    let resigned = leader.command(&[&["resign", "--for", "20ms"], args].concat());
    assert_eq!(resigned.code, 0, "{}", resigned.stderr);
    eventually("the next leader is elected", PATIENCE, || {
        let ended = leader.logged("stepped down").pop().filter(|line| line.number("token") >= token)?;
        replicas.iter().enumerate().find_map(|(index, replica)| {
            let elected = replica.logged("elected").pop().filter(|line| line.number("token") > token)?;
            Some((index, elected.at().saturating_sub(ended.at())))
        })
    })
}

#[test]
#[ignore = "needs redis"]
fn the_highest_priority_wins_unless_resign_names_a_successor() {
    with_timers(|timers| {
        let nodes = Servers::start(3);
        let replicas = start(timers, &nodes, ["high", "medium", "low"]);
        let (rounds, mut preferred) = (scale().pick(20, 2000), 0);
        for _ in 0..rounds {
            if !replicas[2].leads() {
                assert_eq!(resign(&replicas, &["--to", "replica-2"]).0, 2);
            }
            preferred += usize::from(resign(&replicas, &[]).0 == 0);
        }
        // A busy host can use up the priority delay. Without priorities, this replica would win half of the elections.
        assert!(preferred * 100 >= rounds * scale().pick(80, 99), "{preferred} of {rounds}");
        figure("who leads", &format!("the preferred replica won {preferred} of {rounds} free locks"));
    });
}

#[test]
#[ignore = "needs redis"]
fn the_priority_delay_is_short_without_a_high_priority_replica() {
    with_timers(|timers| {
        let nodes = Servers::start(3);
        let replicas = start(timers, &nodes, ["medium"; 3]);
        let mut gaps: Vec<u64> = (0..scale().pick(7, 300)).map(|_| resign(&replicas, &[]).1).collect();
        gaps.sort_unstable();
        timers.assert_within("the median handover", gaps[gaps.len() / 2], timers.node_timeout);
    });
}

#[test]
#[ignore = "needs redis"]
fn another_replica_leads_if_the_named_successor_does_not_campaign() {
    with_timers(|timers| {
        let nodes = Servers::start(3);
        let replicas = start(timers, &nodes, ["high"; 3]);
        // A drained replica answers the roll call, but does not campaign.
        assert_eq!(replicas[2].command(&["drain"]).code, 0);
        for _ in 0..scale().pick(2, 100) {
            let (_, gap) = resign(&replicas[..2], &["--to", "replica-2"]);
            assert!(gap >= RESERVED * 4 / 5, "the reservation lasted {gap} ms");
            timers.assert_within("the handover", gap, RESERVED + timers.acquisition);
        }
    });
}

#[test]
#[ignore = "needs redis"]
fn an_invalid_handover_is_rejected() {
    with_timers(|timers| {
        let nodes = Servers::start(1);
        let [leader, standby] = start(timers, &nodes, ["high"; 2]);
        for (asked, to, message) in [
            (&standby, leader.identity(), "not leading, so there is nothing to hand over"),
            (&leader, leader.identity(), "names this replica"),
            (&leader, "a b", "--to"),
        ] {
            let rejected = asked.command(&["resign", "--to", to]);
            assert!(rejected.code == 64 && rejected.stderr.contains(message), "{rejected:?}");
        }
        assert!(leader.leads());
    });
}
