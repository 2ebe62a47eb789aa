//! A Redis user without the ACL permission for TIME. The votes get the time from INFO, but a release does not.

use std::time::Duration;

use test_support::{
    Checker, Direction, LONG, Port, Proxy, Replica, ReplicaOptions, Servers, assert_safe, eventually, let_time_pass,
    redleader, wait_until,
};

const TTL: Duration = Duration::from_secs(3);
const TIMERS: [&str; 4] = ["--ttl", "3s", "--node-timeout", "600ms"];

fn nodes_without_time() -> Servers {
    let nodes = Servers::start(3);
    for node in nodes.iter() {
        assert_eq!(node.cli(&["ACL", "SETUSER", "default", "-time"]).text(), "OK");
    }
    nodes
}

/// Returns a unique lock name, because all tests on this host share the namespace of instance locks.
fn lock(nodes: &Servers) -> String {
    format!("without-time-{}", nodes[0].port())
}

fn options(nodes: &Servers, identity: &str) -> ReplicaOptions {
    ReplicaOptions::new(&lock(nodes), identity, &nodes.urls()).args(TIMERS)
}

fn start_standby(options: ReplicaOptions, leader: &Replica) -> Replica {
    leader.wait_elected(1, LONG);
    let standby = options.start();
    standby.wait_for_holder(leader, LONG);
    standby
}

/// Kills a leader that may recover its lock, and returns the end of the validity that it has just reported.
fn kill_after_promise(leader: &Replica) -> u64 {
    let_time_pass("the crash loop window of ten TTLs passes", TTL * 10 + Duration::from_secs(1));
    leader.wait_for_extend(LONG);

    let promised_until = leader.valid_until();
    leader.kill9();
    promised_until
}

/// Lock recovery never frees the lock while the app may rely on a reported validity (rules 25 and 27).
#[test]
#[ignore = "needs redis"]
fn no_other_replica_leads_during_the_promise_of_a_restarted_sidecar() {
    let nodes = nodes_without_time();
    let lock = lock(&nodes);
    let links: Vec<Proxy> = nodes.iter().map(|node| Proxy::start(&node.address())).collect();
    let urls: Vec<String> = links.iter().map(Proxy::url).collect();
    let sidecar = ReplicaOptions::new(&lock, "a", &urls).args(TIMERS).port(&Port::claim().into());
    let first = sidecar.clone().start();
    first.wait_elected(1, LONG);
    let promised_until = kill_after_promise(&first);

    // The restarted sidecar dies between the move and its attempt, so only the reservation keeps others out.
    let _replies = Vec::from_iter(links.iter().map(|link| link.hold(Direction::Reply, b"deleted ")));
    let restarted = sidecar.start();
    assert_eq!(restarted.wait_for_message("lock of a dead process", 1, LONG).text("kind"), "moved");
    wait_until("the old keys are gone", LONG, || nodes.values(&lock).iter().all(Option::is_none));
    restarted.kill9();

    // A standby that had seen the holder would suspect lost data, and wait anyway. A new replica cannot know.
    let newcomer = ReplicaOptions::new(&lock, "b", &urls).args(TIMERS).start();
    let elected = newcomer.wait_elected(1, LONG).at();
    assert_safe!(elected >= promised_until, "elected at {elected}, while an app may work until {promised_until}");
}

#[test]
#[ignore = "needs redis"]
fn a_restarted_sidecar_recovers_its_lock() {
    let nodes = nodes_without_time();
    let sidecar = options(&nodes, "a").port(&Port::claim().into());
    let first = sidecar.clone().start();
    let standby = start_standby(options(&nodes, "b"), &first);
    let promised_until = kill_after_promise(&first);

    let restarted = sidecar.start();
    assert!(restarted.wait_elected(1, LONG).at() < promised_until, "it has waited for the lock to expire");
    assert!(standby.logged("elected").is_empty());
}

#[test]
#[ignore = "needs redis"]
fn resign_reaches_its_target_although_another_replica_is_preferred() {
    let nodes = nodes_without_time();
    let a = options(&nodes, "a").args(["--priority", "low"]).start();
    let b = start_standby(options(&nodes, "b").args(["--priority", "low"]), &a);
    let preferred = start_standby(options(&nodes, "preferred"), &a);

    for [leader, target] in [[&a, &b], [&b, &a]] {
        assert_eq!(leader.command(&["resign", "--to", target.identity()]).code, 0);
        let winner = eventually("a standby leads", LONG, || [target, &preferred].into_iter().find(|it| it.leads()));
        assert_eq!(winner.identity(), target.identity());
    }

    Checker::check_replicas([&a, &b, &preferred]).assert_clean("resign --to without TIME");
}

#[test]
#[ignore = "needs redis"]
fn a_target_that_does_not_campaign_costs_at_most_one_ttl() {
    let nodes = nodes_without_time();
    let leader = options(&nodes, "a").start();
    let target = start_standby(options(&nodes, "target"), &leader);
    let other = start_standby(options(&nodes, "other"), &leader);

    target.stop();
    assert_eq!(leader.command(&["resign", "--to", "target", "--for", "1m"]).code, 0);

    // The lock check and the acquire get one node timeout each.
    leader.wait_for_message("stepped down", 1, LONG);
    other.wait_elected(1, TTL + Duration::from_millis(2 * 600));
}

#[test]
#[ignore = "needs redis"]
fn a_plain_release_frees_the_lock_and_status_counts_the_votes() {
    let nodes = nodes_without_time();
    let leader = options(&nodes, "a").start();
    leader.wait_elected(1, LONG);
    leader.term();
    assert_eq!(leader.wait_exit(LONG), 0);

    let lock = lock(&nodes);
    for node in nodes.iter() {
        assert_eq!(node.cli(&["HGET", &format!("{{{lock}}}:redleader"), "until"]).text(), "0");
    }

    let status = redleader(&["status", "--lock", &lock, "--redis", &nodes.urls().join(","), "--ttl", "3s"], &[]);
    assert!(status.code == 1 && !status.stdout.contains("noperm"), "{status:?}");
}
