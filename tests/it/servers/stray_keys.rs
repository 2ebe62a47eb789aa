//! One node has a stray key, a damaged state or another replica's TTL, while the leader is healthy.

use std::time::Duration;

use test_support::{Checker, ReplicaOptions, SOON, Servers, stays_true, wait_until};

const TTL: Duration = Duration::from_secs(1);
/// The largest number that a state can hold.
const LARGEST: &str = "9007199254740990";
const LIST: &str = "redis.call('DEL', KEYS[1]) return redis.call('RPUSH', KEYS[1], 'data')";
/// The number of replica pairs that run concurrently.
const CONCURRENCY: usize = 4;

/// A name and the commands that damage one node's keys. `{lock}` is the lock's key, and `{state}` is the state's key.
type Damage = (&'static str, &'static [&'static [&'static str]]);

const DAMAGES: [Damage; 11] = [
    ("a foreign key", &[&["SET", "{lock}", "backup-script", "EX", "600"]]),
    ("a list at the lock's key", &[&["EVAL", LIST, "1", "{lock}"]]),
    ("a string at the state's key", &[&["SET", "{state}", "data"]]),
    ("over", &[&["HSET", "{state}", "over", LARGEST]]),
    ("token", &[&["HSET", "{state}", "token", LARGEST]]),
    ("until", &[&["HSET", "{state}", "until", LARGEST]]),
    ("ttl", &[&["HSET", "{state}", "ttl", LARGEST]]),
    ("a ttl of a day", &[&["HSET", "{state}", "ttl", "86400000"]]),
    ("born", &[&["HSET", "{state}", "born", LARGEST]]),
    ("a later version", &[&["HSET", "{state}", "v", "2"]]),
    ("text in a number", &[&["HSET", "{state}", "token", "none"]]),
];

/// In all cases the lock is new: the nodes have known it for little more than a quarantine.
#[test]
#[ignore = "needs redis"]
fn one_wrong_node_costs_one_vote_and_no_leader() {
    let (three, five) = (Servers::start(3), Servers::start(5));
    let rows: Vec<(&Servers, Damage)> =
        DAMAGES.into_iter().map(|damage| (&three, damage)).chain([0, 3, 4].map(|row| (&five, DAMAGES[row]))).collect();
    for batch in rows.chunks(CONCURRENCY) {
        std::thread::scope(|scope| {
            for (servers, damage) in batch {
                scope.spawn(|| assert_tolerated(servers, *damage));
            }
        });
    }
}

fn assert_tolerated(servers: &Servers, (what, commands): Damage) {
    let lock = format!("stray-{}-{}", servers.len(), what.replace([' ', '\''], "-"));
    let start = |who: &str| {
        let ttl = format!("{}ms", TTL.as_millis());
        // The node timeout allows for a busy host.
        ReplicaOptions::new(&lock, who, &servers.urls()).args(["--ttl", &ttl, "--node-timeout", "150ms"]).start()
    };
    let a = start("a");
    a.wait_elected(1, SOON);
    // The quarantines end a moment apart, so the last vote may come only with an extend.
    wait_until("a has every vote", SOON, || servers.values(&lock).iter().all(Option::is_some));
    let b = start("b");
    wait_until("b sees a as the holder", SOON, || b.leader_json()["holder"] == "a");
    for command in commands {
        let words: Vec<String> = command
            .iter()
            .map(|word| word.replace("{lock}", &lock).replace("{state}", &format!("{{{lock}}}:redleader")))
            .collect();
        servers[0].cli(&words.iter().map(String::as_str).collect::<Vec<_>>());
    }
    stays_true(&format!("{what}: a leads"), TTL * 2, || a.leads());
    assert!(a.logged("stepping down").is_empty() && a.logged("stepped down").is_empty(), "{what}");
    // The damaged node must not block two more handovers, and tokens must keep increasing.
    a.term();
    b.wait_elected(1, TTL * 8);
    let c = start("c");
    wait_until("c sees b as the holder", SOON, || c.leader_json()["holder"] == "b");
    b.term();
    c.wait_elected(1, TTL * 8);
    Checker::check_replicas([&a, &b, &c]).assert_clean(what);
}

/// The standby briefly gets a vote on a node that has lost the lock's state, but never leads.
#[test]
#[ignore = "needs redis"]
fn a_standby_with_a_ttl_of_a_day_takes_no_votes() {
    for count in [3, 5] {
        let servers = Servers::start(count);
        let start =
            |who: &str, ttl: &str| ReplicaOptions::new("day", who, &servers.urls()).args(["--ttl", ttl]).start();
        let a = start("a", "1s");
        a.wait_elected(1, SOON);
        let day = start("day", "24h");
        let b = start("b", "1s");
        wait_until("both standbys see a as the holder", SOON, || {
            [&day, &b].iter().all(|replica| replica.leader_json()["holder"] == "a")
        });
        servers[0].cli(&["DEL", "day", "{day}:redleader"]);
        // Write the state that one of its attempts would leave behind.
        let state = ["owner", "day:AAAAAAAAAAAAAAAAAAAAAA", "ttl", "86400000", "until", "0"];
        servers[1].cli(&[&["HSET", "{day}:redleader"], &state[..]].concat());
        stays_true("a leads", TTL * 3, || a.leads());
        a.term();
        b.wait_elected(1, TTL * 8);
        assert!(day.logged("elected").is_empty());
    }
}
