//! redleader and the real go-redsync exclude each other on the same key.

use std::time::Duration;

use serde_json::Value as Json;

use test_support::locker::ms;
use test_support::{
    Checker, Peer, Replica, SOON, Servers, Term, Timers, Track, assert_safe, figure, stays_true, wait::within,
    wait_until, with_timers,
};

#[test]
#[ignore = "needs go"]
fn redleader_excludes_go_redsync_while_it_extends_on_3_nodes() {
    with_timers(|timers| redleader_excludes_go_redsync(timers, 3));
}

#[test]
#[ignore = "needs go"]
fn redleader_excludes_go_redsync_while_it_extends_on_5_nodes() {
    with_timers(|timers| redleader_excludes_go_redsync(timers, 5));
}

#[test]
#[ignore = "needs go"]
fn go_redsync_excludes_redleader_while_it_extends_on_3_nodes() {
    with_timers(|timers| go_redsync_excludes_redleader(timers, 3));
}

#[test]
#[ignore = "needs go"]
fn go_redsync_excludes_redleader_while_it_extends_on_5_nodes() {
    with_timers(|timers| go_redsync_excludes_redleader(timers, 5));
}

#[test]
#[ignore = "needs go"]
fn the_key_of_a_killed_one_is_taken_by_the_other_after_its_ttl() {
    with_timers(|timers| {
        for nodes in [3, 5] {
            let (servers, lock) = (Servers::start(nodes), "killed");
            let replica = timers.replica(lock, "first", &servers.urls()).start();
            replica.wait_elected(1, SOON);
            let mut tracks = Vec::new();

            // redleader dies, go-redsync waits.
            let waiter = go("wait", timers, &servers, lock);
            waiter.wait_for("waiting", 1, SOON);
            replica.kill9();
            let (earliest, _) = servers.free_between(lock);
            let is_ours = |owner: &&String| owner.starts_with("first:");
            assert!(
                servers.values(lock).iter().flatten().filter(is_ours).count() > nodes / 2,
                "the expiry was read too late"
            );
            let locked = waiter.wait_for("locked", 1, SOON);
            assert_safe!(
                at(&locked) >= earliest / 1000,
                "go-redsync locked {} ms early",
                earliest / 1000 - at(&locked)
            );
            assert_eq!(waiter.wait_exit(SOON), 0);
            tracks.extend([replica.track(), track("go-1", &waiter, None)]);

            // go-redsync dies, redleader waits.
            let holder = go("hold", timers, &servers, lock);
            let value = value(&holder.wait_for("locked", 1, SOON));
            let replica = timers.replica(lock, "second", &servers.urls()).start();
            wait_until("it sees a foreign holder", SOON, || replica.leader_json()["holderKind"] == "foreign");
            let dead = holder.kill9();
            let (earliest, _) = servers.free_between(lock);
            assert!(servers.holding(lock, &value) > nodes / 2, "the dead holder's key is missing");
            let elected = replica.wait_elected(1, SOON).number("boot_ms").unwrap();
            assert_safe!(
                elected >= earliest / 1000,
                "elected {} ms before the key was gone",
                earliest / 1000 - elected
            );
            tracks.extend([replica.track(), track("go-2", &holder, Some(dead))]);
            check(&format!("go-redsync: killed holders, {nodes} nodes"), &tracks, 3);
        }
    });
}

fn redleader_excludes_go_redsync(timers: Timers, nodes: usize) {
    let (servers, lock) = (Servers::start(nodes), "ours");
    let replica = timers.replica(lock, "ours", &servers.urls()).start();
    replica.wait_elected(1, SOON);
    let monitor = servers[0].monitor();
    let waiter = go("wait", timers, &servers, lock);
    waiter.wait_for("waiting", 1, SOON);
    let extended = || replica.metric("extend_attempts_total", &[("outcome", "ok")]);
    let before = extended();
    let are_ours = || {
        let ours = |owner: &Option<String>| owner.as_ref().is_some_and(|owner| owner.starts_with("ours:"));
        servers.values(lock).iter().all(ours)
    };
    // A quorum makes the leader; the other nodes may grant a moment later.
    wait_until("all nodes hold the key", SOON, are_ours);
    stays_true("redleader leads and go-redsync waits", ms(timers.ttl * 3), || {
        if !waiter.events_of("locked").is_empty() {
            Checker::check(&[settled_track(&replica), track("go", &waiter, None)]);
            return false;
        }
        replica.leads() && are_ours()
    });
    // Three TTLs have four extends each. The bound allows for delays on a busy host.
    assert!(extended() - before >= 8.0, "{} extends in three ttl", extended() - before);
    let tries = monitor.requests().iter().filter(|line| line.name == "SET" && line.args[0] == lock).count();
    assert!(tries >= 3, "go-redsync tried {tries} times only");

    replica.term();
    let locked = waiter.wait_for("locked", 1, SOON);
    let ended = replica.wait_for_message("stepped down", 1, SOON);
    assert_safe!(ended.number("boot_ms").unwrap() <= at(&locked), "{} {locked}", ended.json);
    assert_eq!(replica.wait_exit(SOON), 0);
    assert_eq!(waiter.wait_exit(SOON), 0);
    check(&format!("go-redsync: redleader first, {nodes} nodes"), &[replica.track(), track("go", &waiter, None)], 1);
}

fn go_redsync_excludes_redleader(timers: Timers, nodes: usize) {
    let (servers, lock) = (Servers::start(nodes), "theirs");
    // Use the lock once beforehand, so that go-redsync blocks redleader and the initial quarantine does not.
    let warm_up = timers.replica(lock, "warm-up", &servers.urls()).start();
    warm_up.wait_elected(1, SOON);
    warm_up.term();
    assert_eq!(warm_up.wait_exit(SOON), 0);

    let holder = go("hold", timers, &servers, lock);
    let value = value(&holder.wait_for("locked", 1, SOON));
    // go-redsync never refills a node that was too slow for its acquire.
    let granted = servers.holding(lock, &value);
    let replica = timers.replica(lock, "theirs", &servers.urls()).start();
    wait_until("it sees a foreign holder", SOON, || replica.leader_json()["holderKind"] == "foreign");
    stays_true("go-redsync holds and redleader waits", ms(timers.ttl * 3), || {
        let holds = servers.holding(lock, &value) >= granted;
        let is_elected = replica.leads() || !replica.logged("elected").is_empty();
        let still_holds = servers.holding(lock, &value) > nodes / 2;
        assert_safe!(!(is_elected && still_holds), "redleader leads while go-redsync holds a quorum");
        holds && !is_elected && holder.events_of("lost").is_empty()
    });
    let (status, reason) = replica.readyz();
    assert_eq!(status, 503);
    assert!(reason.contains("held by a holder that is not redleader"), "{reason}");

    holder.finish();
    let elected = replica.wait_elected(1, SOON);
    let unlocked = holder.wait_for("unlocked", 1, SOON);
    assert_eq!(unlocked["ok"], true, "redleader took a held lock: {unlocked}");
    assert_safe!(at(&unlocked) <= elected.number("boot_ms").unwrap(), "{unlocked} {}", elected.json);
    let tracks = [warm_up.track(), track("go", &holder, None), replica.track()];
    check(&format!("go-redsync: go-redsync first, {nodes} nodes"), &tracks, 2);
}

/// Checks that holders never overlapped, and that the number of handovers matches. go-redsync has no tokens to compare.
fn check(name: &str, tracks: &[Track], handovers: usize) {
    let report = Checker::check(tracks);
    figure(name, &format!("handovers {}, overlaps {}", report.handovers, report.overlaps.len()));
    assert_eq!(report.handovers, handovers, "{name}: {:#?}", report.terms);
}

/// Returns the replica's track after waiting briefly for its step-down to be logged.
fn settled_track(replica: &Replica) -> Track {
    within(Duration::from_secs(2), || replica.logged("stepped down").pop());
    replica.track()
}

fn go(mode: &str, timers: Timers, servers: &Servers, lock: &str) -> Peer {
    let (ttl, extend) = (format!("{}ms", timers.ttl * 2), format!("{}ms", timers.renew));
    Peer::start(mode, lock, &servers.addresses(), &["-ttl", &ttl, "-extend", &extend])
}

/// Returns the periods in which go-redsync held the lock, each ending with its unlock or its death.
fn track(who: &str, peer: &Peer, dead: Option<u64>) -> Track {
    let ends: Vec<u64> = peer.events_of("unlocked").iter().map(at).collect();
    let locked = peer.events_of("locked");
    let term = |(index, event): (usize, &Json)| {
        let end = ends.get(index).copied().or(dead);
        Term { who: who.to_owned(), token: 0, start: at(event), end }
    };
    Track { who: who.to_owned(), terms: locked.iter().enumerate().map(term).collect() }
}

fn at(event: &Json) -> u64 {
    event["boot_ms"].as_u64().unwrap_or_else(|| panic!("no boot_ms in {event}"))
}

fn value(event: &Json) -> String {
    event["value"].as_str().unwrap_or_else(|| panic!("no value in {event}")).to_owned()
}

/// The Redis node is new to the lock, so it reports the rest of its quarantine as the time left of a shorter key.
#[test]
#[ignore = "needs redis"]
fn only_a_foreign_key_that_outlasts_the_quarantine_makes_it_grow() {
    let servers = Servers::start(1);
    for (expiry_ms, grows) in [("3000", false), ("30000", true)] {
        let lock = format!("foreign-{expiry_ms}");
        servers[0].cli(&["SET", &lock, "another-client", "PX", expiry_ms]);
        let replica = test_support::ReplicaOptions::new(&lock, "a", &servers.urls()).start();
        wait_until("the replica sees the key", SOON, || replica.leader_json()["holderKind"] == "foreign");

        if grows {
            replica.wait_for_message("quarantine grew", 1, SOON);
            assert!(replica.leader_json()["quarantineMs"].as_u64() > Some(30_000));
        } else {
            assert_eq!(replica.leader_json()["quarantineMs"], 13_200);
            assert!(replica.logged("quarantine grew").is_empty());
        }
    }
}
