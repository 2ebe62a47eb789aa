//! The loss and the rolling restart of the chart's bundled Redis nodes.

use std::time::Duration;

use crate::caller::{Caller, assert_no_call_fails, call};
use crate::case::Case;
use crate::cluster::{Cluster, seconds_since};
use crate::pod::{leads, name};
use crate::release::{LONG, Release};
use test_support::figures::figure;
use test_support::wait::{boot_ms, eventually, stays_true, wait_until};

pub const CASES: &[Case] = &[
    Case::new(
        "redis-all-down",
        all_down,
        "without Redis nodes no pod is Ready or restarts; a leader is elected by the time that they are Ready again",
    ),
    Case::new(
        "redis-quorum-lost",
        quorum_lost,
        "mode label serves with two Redis nodes, has an empty Service with one, and heals by itself",
    )
    .soak_only(),
    Case::new(
        "redis-rollout",
        rolling_restart,
        "a rolling restart of the bundled Redis nodes costs no leadership, with a password that ends in a newline",
    )
    .soak_only(),
];

fn scale(release: &Release<'_>, count: u32) {
    let set = format!("statefulset/{}-nodes", release.name);
    release.cluster.kubectl(&["scale", "-n", &release.name, &set, &format!("--replicas={count}")]);
}

fn all_down(cluster: &Cluster) {
    let (release, _) = Release::up(cluster, "redis-down", &["mode=readiness", "app.port=8080"], 3);
    let restarts = release.restarts();
    scale(&release, 0);
    wait_until("nobody is Ready", LONG, || release.leader().is_none() && release.ready().is_empty());
    stays_true("nobody is Ready and nothing restarts", Duration::from_secs(20), || {
        release.ready().is_empty() && release.restarts() == restarts
    });
    scale(&release, 3);
    release.wait_until_nodes_listen(3);
    let began = boot_ms();
    eventually("a leader is elected", LONG, || release.leader());
    let took = seconds_since(began);
    // The chart's readiness probe allows the same for the quarantine, the first lock check and the Service's route.
    figure("all nodes down", &format!("a leader {took:.1} s after the nodes had started; no restart"));
    assert!(took <= 8.8 + 2.0 + 12.0, "{took} s");
    assert_eq!(release.restarts(), restarts);
    release.uninstall();
}

/// Checks the two rows about Redis nodes among the ordinary events of docs/concepts/failure-modes.md.
fn quorum_lost(cluster: &Cluster) {
    const TTL: Duration = Duration::from_secs(8);
    let (release, _) = Release::up(cluster, "redis-quorum", &["app.port=8080", "replicas=2"], 2);
    release.nodes_rolled_out();
    let service = release.service();
    let leader = release.wait_serving(&service);

    let caller = Caller::start(&service);
    assert_no_call_fails("the loss of one Redis node", &service, || {
        scale(&release, 2);
        wait_until("one Redis pod is gone", LONG, || release.pods_of("node").len() == 2);
        stays_true("the leader stays", TTL, || release.leader().as_ref() == Some(&leader));
    });
    assert_eq!(caller.finish().names(), [leader]);

    scale(&release, 1);
    let is_empty = || {
        let slices = cluster.list(&release.endpoint_slices_path());
        let has_none = |slice: &serde_json::Value| slice["endpoints"].as_array().is_none_or(Vec::is_empty);
        !slices.is_empty() && slices.iter().all(has_none) && call(&service).is_none()
    };
    wait_until("the Service is empty", LONG, is_empty);
    stays_true("no new connection succeeds", TTL, is_empty);
    assert_eq!(release.leader(), None);

    scale(&release, 3);
    release.wait_serving(&service);
    assert_eq!(release.restarts(), 0);
    release.uninstall();
}

fn rolling_restart(cluster: &Cluster) {
    let release = Release::new(cluster, "redis-roll", &["app.port=8080", "replicas=1", "nodes.existingSecret=saved"]);
    // A generated password, saved by an editor that adds a byte order mark and CRLF.
    let password = "--from-literal=password=\u{feff}#a+b/$c`=\r\n";
    cluster.kubectl(&["create", "secret", "generic", "saved", "-n", &release.name, password]);
    release.install();
    // The StatefulSet controller replaces all pods at once that are not Ready yet.
    release.nodes_rolled_out();

    let leader = release.settle(1);
    let token = release.leader_json(&leader).expect("the leader reports its state")["token"].clone();
    let before: Vec<String> = uids(&release);
    let began = boot_ms();
    release.cluster.kubectl(&["rollout", "restart", "-n", &release.name, "statefulset/redis-roll-nodes"]);
    leads_through_restart(&release, &before, &leader);
    figure("rolling restart of Redis nodes", &format!("{:.0} s, the same leadership throughout", seconds_since(began)));
    assert_eq!(
        release.leader_json(&leader).expect("the leader reports its state")["token"],
        token,
        "leadership is unchanged"
    );
    release.uninstall();
}

fn uids(release: &Release<'_>) -> Vec<String> {
    release.pods_of("node").iter().map(|pod| format!("{} {}", name(pod), pod["metadata"]["uid"])).collect()
}

/// Asserts that the leader keeps leading until every Redis pod has been replaced and is Ready.
fn leads_through_restart(release: &Release<'_>, before: &[String], leader: &str) {
    wait_until("all Redis pods are replaced", LONG, || {
        let report = release.leader_json(leader);
        assert!(report.as_ref().is_some_and(leads), "{report:?}");
        let now = uids(release);
        now.len() == 3 && release.nodes_ready() == 3 && now.iter().all(|uid| !before.contains(uid))
    });
}
