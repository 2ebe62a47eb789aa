//! Replicas with different node lists, TTLs or lock implementations. The tests check the guarantees, and show what
//! happens where there is none.

use redleader::redsync::{Options, Redsync};

use crate::tools::doctor::Found;
use test_support::locker::wait;
use test_support::{
    Checker, Data, Mode, Proxy, Replica, ReplicaOptions, SOON, Server, Servers, assert_safe, boot_ms, figure,
    wait_until,
};

const LOCK: &str = "job";

fn at(line: &test_support::LogLine) -> u64 {
    line.number("boot_ms").unwrap()
}

fn replica(servers: &Servers, who: &str, nodes: &[usize], ttl: &str) -> Replica {
    let urls: Vec<String> = nodes.iter().map(|node| servers[*node].url()).collect();
    ReplicaOptions::new(LOCK, who, &urls).args(["--ttl", ttl]).start()
}

/// Replicas whose node lists differ by one node never lead at once, because their quorums share a node (rule 23).
#[test]
#[ignore = "needs redis"]
fn lists_that_change_by_one_node_in_each_roll_make_no_second_leader() {
    let servers = Servers::start(5);
    let lists: [&[usize]; 7] = [&[0, 1, 2], &[0, 1, 2, 3], &[0, 1, 2, 3, 4], &[1, 2, 3, 4], &[1, 2, 3], &[1, 2], &[2]];
    let mut gone = Vec::new();
    let mut old = replica(&servers, "roll-0", lists[0], "500ms");
    old.wait_elected(1, SOON);
    for (roll, nodes) in lists.iter().enumerate().skip(1) {
        let new = replica(&servers, &format!("roll-{roll}"), nodes, "500ms");
        wait_until("the new replica sees the holder", SOON, || {
            let holder = new.leader_json()["holder"].as_str().map(str::to_owned);
            holder.as_deref() == Some(old.identity())
        });
        // Every second replica is terminated gracefully, and the others are killed.
        if roll % 2 == 0 {
            old.term();
            assert_eq!(old.wait_exit(SOON), 0);
        } else {
            old.kill9();
        }
        new.wait_elected(1, SOON);
        gone.push(std::mem::replace(&mut old, new));
    }
    let report = Checker::check_replicas(gone.iter().chain([&old]));
    report.assert_clean("lists that change by one node in each roll");
    assert_eq!(report.handovers, lists.len() - 1);
}

/// Not guaranteed: two lists of three nodes with one node in common have two separate quorums (rule 23).
#[test]
#[ignore = "needs redis"]
fn lists_that_differ_by_more_make_two_leaders_and_are_reported() {
    let servers = Servers::start(5);
    let (a, b) = (replica(&servers, "a", &[0, 1, 2], "500ms"), replica(&servers, "b", &[2, 3, 4], "500ms"));
    wait_until("both lead", SOON, || a.leads() && b.leads());
    // The list of this standby shares two nodes with the list of a.
    let c = replica(&servers, "c", &[0, 1, 4], "500ms");
    wait_until("the difference is reported", SOON, || c.metric("list_mismatch", &[]) == 1.0);
    let warning = c.wait_for_message("lists differ", 1, SOON);
    assert_eq!((warning.text("level"), warning.number("by")), ("WARN", Some(2)));
    let report = Checker::observe_replicas([&a, &b]);
    assert!(!report.overlaps.is_empty(), "expected two leaders with disjoint quorums: {report}");
    let urls = |nodes: &[usize]| nodes.iter().map(|node| servers[*node].url()).collect::<Vec<_>>();
    let found = Found::on(&urls(&[0, 1, 2]), &["--next", &urls(&[2, 3, 4]).join(",")]);
    found.assert("refused", "next", &[], "");
    figure("lists that differ by more (not guaranteed)", &format!("{report}; logged by a standby, rejected by doctor"));
}

/// A node that loses its data is untrusted for long enough to cover the holder's TTL (rule 21).
///
/// The ratio is that of 8 s to 30 s. A replica that has seen the longer TTL waits for it, even if all nodes lose their
/// data.
#[test]
#[ignore = "needs redis"]
fn a_replica_with_a_shorter_ttl_waits_out_the_longer_quarantine() {
    const LONG: u64 = 3750;
    const QUARANTINE: u64 = LONG * 11 / 10;

    let mut servers = Servers::start(3);
    let proxies: Vec<Proxy> = servers.iter().map(|server| Proxy::start(&server.address())).collect();
    let urls: Vec<String> = proxies.iter().map(Proxy::url).collect();
    let a = ReplicaOptions::new(LOCK, "a", &urls).args(["--ttl", "3750ms"]).start();
    a.wait_elected(1, SOON);

    // The quarantine of b does not cover the holder's TTL, so b has to record that TTL before the nodes lose it.
    let b = replica(&servers, "b", &[0, 1, 2], "1s");
    let line = b.wait_for_message("quarantine grew", 1, SOON);
    assert_eq!(line.number("quarantine_ms"), Some(QUARANTINE));
    wait_until("b sees a as the holder", SOON, || b.leader_json()["holder"] == "a");
    assert_eq!(b.leader_json()["quarantineMs"], QUARANTINE);

    // All nodes lose their data, and the partitioned leader keeps leading until its deadline.
    proxies.iter().for_each(|proxy| proxy.set(Mode::Blackhole));
    servers.iter_mut().for_each(Server::kill);
    let data_lost = boot_ms();
    servers.iter_mut().for_each(|server| server.start_again(Data::Lost));

    // With only its own quarantine of 1.1 s, b would lead before the deadline of a.
    let won = at(&b.wait_elected(1, SOON));
    let end = at(&a.wait_for_message("stepped down", 1, SOON));
    figure(
        "ttls of 1 s and 3.75 s",
        &format!(
            "all nodes lost their data: b led after {} ms, a stepped down after {} ms; quarantine {QUARANTINE} ms",
            won - data_lost,
            end.saturating_sub(data_lost)
        ),
    );
    assert_safe!(won - data_lost >= QUARANTINE - 50, "after {} ms", won - data_lost);
    Checker::check_replicas([&a, &b]).assert_clean("ttls of 1 s and 3.75 s");
}

/// Not guaranteed: a contender with plain Redsync has no quarantine, and takes the lock from nodes that have lost their
/// data.
#[test]
#[ignore = "needs redis"]
fn plain_redsync_makes_two_holders_after_an_empty_restart() {
    let mut servers = Servers::start(3);
    // Both restarts and the contender's lock must come before the first extend, which would refill a restarted node.
    let a = ReplicaOptions::new(LOCK, "a", &servers.urls()).args(["--ttl", "8s", "--renew-every", "5s"]).start();
    a.wait_elected(1, SOON);
    servers[..2].iter_mut().for_each(|server| server.restart(Data::Lost));
    let plain = Redsync::new(servers.iter().map(Server::url)).unwrap();
    let mut mutex = plain.mutex(LOCK).with(Options::new().tries(20));
    wait(mutex.lock()).unwrap();
    let both = a.leads();
    let step_down = a.wait_for_message("stepped down", 1, SOON);
    figure(
        "plain Redsync and an empty restart (not guaranteed)",
        &format!("both at once: {both}; the leader ended with {:?} at its next extend", step_down.text("reason")),
    );
    assert!(both, "expected two holders at once");
    assert_eq!(step_down.text("reason"), "lost");
    // Plain Redsync is excluded as long as no data is lost.
    let mut second = plain.mutex(LOCK).with(Options::new().tries(1));
    wait(second.try_lock()).unwrap_err();
    wait(mutex.unlock()).unwrap();
}
