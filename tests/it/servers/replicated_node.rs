//! A sole Redis node that has Redis replicas elects no replica that starts, unless the user accepts the risk.

use std::time::Duration;

use redleader::election::Elector;
use redleader::election::timing::TimingConfig;
use redleader::redsync::Redsync;

use super::histories::{follow, promote, server};
use crate::tools::doctor::{Found, name};
use test_support::locker::wait;
use test_support::{
    Checker, Data, Flavour, LONG, Proxy, Replica, ReplicaOptions, Server, Servers, TempDir, redleader, stays_true,
    wait_until,
};

const ALLOW: &str = "--allow-replicated-node";
/// Longer than a new lock's quarantine, after which a replica that campaigned would lead.
const UNTIL_ELECTED: Duration = Duration::from_secs(5);

fn candidate(identity: &str, nodes: &[String]) -> ReplicaOptions {
    ReplicaOptions::new("job", identity, nodes).args(["--ttl", "2s", "--node-timeout", "400ms"])
}

/// Starts a primary and its Redis replica.
fn replicated_pair() -> (Server, Server) {
    let primary = server(Flavour::Redis70);
    let redis_replica = server(Flavour::Redis70);
    follow(&redis_replica, &primary);
    (primary, redis_replica)
}

#[track_caller]
fn assert_names_the_choice(text: &str) {
    for words in ["replicated", "independent Redis nodes or a Lease", ALLOW] {
        assert!(text.contains(words), "{words:?} is missing in: {text}");
    }
}

#[track_caller]
fn wait_for_rejection(replica: &Replica) {
    let line = replica.wait_for_log("the node is rejected", LONG, |line| line.text("kind") == "replicated");
    assert_names_the_choice(&line.json.to_string());
}

#[test]
#[ignore = "needs redis"]
fn a_replica_stays_up_and_campaigns_once_the_redis_replicas_are_gone() {
    let (primary, redis_replica) = replicated_pair();
    let replica = candidate("a", &[primary.url()]).start();

    wait_for_rejection(&replica);
    stays_true("it does not campaign", UNTIL_ELECTED, || primary.cli(&["EXISTS", "job"]).int() == Some(0));
    assert_names_the_choice(&replica.readyz().1);
    assert_eq!(replica.get("/livez").unwrap().status, 200);
    assert_eq!(replica.get("/startupz").unwrap().status, 503, "a rollout would replace the replicas that still lead");
    assert_eq!(replica.leader_json()["nodes"][0]["error"], "replicated");

    promote(&redis_replica);
    replica.wait_elected(1, LONG);
}

#[test]
#[ignore = "needs redis"]
fn a_failover_does_not_end_the_rejection() {
    let (primary, redis_replica) = replicated_pair();
    let address = Proxy::start(&primary.address());
    let replica = candidate("a", &[format!("redis://{}", address.address())]).start();
    wait_for_rejection(&replica);

    // The promoted server has no Redis replicas, but the old primary may still have a leader.
    promote(&redis_replica);
    primary.stop();
    address.redirect(&redis_replica.address());
    let connections = || redis_replica.cli(&["CLIENT", "LIST", "TYPE", "normal"]).text().lines().count() - 1;
    wait_until("it reaches the promoted server", LONG, || connections() > 0);
    stays_true("it does not campaign", UNTIL_ELECTED, || !replica.leads());
    primary.cont();
}

#[test]
#[ignore = "needs redis"]
fn a_primary_that_restarts_from_its_snapshot_is_not_called_a_failover() {
    let (mut primary, redis_replica) = replicated_pair();
    let mut replica = candidate("a", &[primary.url()]).start();
    wait_for_rejection(&replica);

    primary.cli(&["SAVE"]);
    primary.kill();
    promote(&redis_replica);
    primary.start_again(Data::Kept);
    let remedy = "it has failed over or restarted: restart this process";
    replica.wait_for_log("the remedy is logged", LONG, |line| line.json.to_string().contains(remedy));

    replica = candidate("b", &[primary.url()]).start();
    replica.wait_elected(1, LONG);
}

#[test]
#[ignore = "needs redis"]
fn a_redis_replica_that_attaches_later_deposes_nobody() {
    let primary = server(Flavour::Redis70);
    let leader = candidate("leader", &[primary.url()]).start();
    leader.wait_elected(1, LONG);
    let standby = candidate("standby", &[primary.url()]).start();
    standby.wait_for_holder(&leader, LONG);

    let redis_replica = server(Flavour::Redis70);
    follow(&redis_replica, &primary);
    // A new connection must not repeat the check.
    primary.cli(&["CLIENT", "KILL", "TYPE", "normal"]);
    leader.wait_for_extend(LONG);
    leader.wait_for_extend(LONG);
    assert!(leader.logged("stepping down").is_empty());

    leader.term();
    standby.wait_elected(1, LONG);
    Checker::check_replicas([&leader, &standby]);
}

#[test]
#[ignore = "needs redis"]
fn the_flag_or_a_quorum_of_several_nodes_lets_a_replica_campaign() {
    let (primary, _redis_replica) = replicated_pair();
    let other = Servers::start(1);

    // Of two nodes, both must vote.
    let on_two_nodes = ReplicaOptions::new("two", "a", &[primary.url(), other[0].url()]).args(["--ttl", "2s"]).start();
    let allowed = candidate("a", &[primary.url()]).args([ALLOW]).start();
    on_two_nodes.wait_elected(1, LONG);
    allowed.wait_elected(1, LONG);
}

#[test]
#[ignore = "needs redis"]
fn a_job_fails_rather_than_skips_even_if_another_replica_has_the_lock() {
    let (primary, _redis_replica) = replicated_pair();
    let holder = candidate("holder", &[primary.url()]).args([ALLOW]).start();
    holder.wait_elected(1, LONG);

    let directory = TempDir::new();
    let proof = directory.join("ran").display().to_string();
    let job = candidate("job", &[primary.url()]).args(["--wait-at-most", "0s"]).child(["touch", &proof]).start();
    assert_eq!(job.wait_exit(LONG), 75);
    assert_names_the_choice(job.logged("program not run: no quorum")[0].text("reason"));
    assert!(!directory.join("ran").exists());
}

#[test]
#[ignore = "needs redis"]
fn doctor_and_wait_name_the_choice() {
    let (primary, _redis_replica) = replicated_pair();
    let url = primary.url();

    let found = Found::on(&[&url], &[]);
    let finding = found.assert("refused", "replicated", &[&name(&primary)], "it has 1 Redis replica");
    assert_names_the_choice(&finding.to_string());
    assert_ne!(found.code, 0);

    let output = redleader(&["wait", "--lock", "job", "--redis", &url, "--timeout", "1s"], &[]);
    assert_ne!(output.code, 0);
    assert_names_the_choice(&format!("{}{}", output.stdout, output.stderr));
}

#[test]
#[ignore = "needs redis"]
fn an_elector_needs_its_setting_and_a_plain_mutex_needs_none() {
    let (primary, _redis_replica) = replicated_pair();
    let nodes = [primary.url()];
    let builder = |lock| Elector::builder(lock, &nodes).timing(TimingConfig::with_ttl(Duration::from_secs(2)));

    let rejected = builder("rejected").start().unwrap();
    let allowed = builder("allowed").allow_replicated_node().start().unwrap();
    wait(Redsync::new(&nodes).unwrap().mutex("plain").lock()).unwrap();
    wait_until("the elector with the setting leads", LONG, || allowed.is_leading());

    stays_true("the other does not lead", Duration::from_secs(1), || !rejected.is_leading());
    assert_names_the_choice(&rejected.status());
}
