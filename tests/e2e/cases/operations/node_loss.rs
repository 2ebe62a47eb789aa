//! The loss of the leader's Kubernetes node, with one and with two of the three bundled Redis nodes.

use std::time::Duration;

use serde_json::Value;

use super::manual;
use crate::caller::Caller;
use crate::case::in_parallel;
use crate::cases::events::{LOST, SURVIVOR, wait_for_node};
use crate::cases::standard_alerts::{kube_state, replay};
use crate::cluster::{Cluster, package, seconds_since};
use crate::pod::{condition, name};
use crate::release::{LONG, Release};
use crate::witness::Witness;
use test_support::figures::figure;
use test_support::wait::{boot_ms, stays_true, wait_until};

const TTL: Duration = Duration::from_secs(8);

fn is_on_lost_node(pod: &Value) -> bool {
    pod["spec"]["nodeName"] == LOST
}

/// Scales each release's Redis nodes and replicas while one Kubernetes node is cordoned, and waits for their placement.
fn place(cordoned: &str, releases: [(&Release<'_>, usize); 2], replicas: usize) {
    let cluster = releases[0].0.cluster;
    cluster.kubectl(&["cordon", cordoned]);
    in_parallel(releases, |(release, nodes)| {
        manual::run(release, &format!("kubectl scale statefulset/my-app-nodes --replicas={nodes}"));
        release.scale(replicas);
    });
    let other = if cordoned == LOST { SURVIVOR } else { LOST };
    for (release, nodes) in releases {
        wait_until("the pods exist", LONG, || release.pods_of("node").len() == nodes);
    }
    cluster.kubectl(&["uncordon", other]);
    for (release, nodes) in releases {
        wait_until("the pods are placed", LONG, || {
            let pods = [release.pods_of("node"), release.pods()].concat();
            pods.iter().filter(|pod| pod["spec"]["nodeName"].is_string()).count() == nodes + replicas
        });
    }
}

/// Installs a release while both Kubernetes nodes are cordoned, and waits until the scheduler has rejected its pods.
fn install_unscheduled(release: &Release<'_>) {
    release.install();
    wait_until("the Redis pods are unschedulable", LONG, || {
        let pods = release.pods_of("node");
        // After the API server outage of the previous stage, the scheduler can learn of the cordon late.
        for placed in pods.iter().filter(|pod| pod["spec"]["nodeName"].is_string()) {
            release.cluster.request("DELETE", &release.pod_path(&name(placed)), "");
        }
        pods.iter().filter(|pod| condition(pod, "PodScheduled") == Some("False")).count() == 3
    });
}

pub fn bundled(cluster: &Cluster) {
    let values = ["app.port=8080,replicas=0"];
    let releases = ["lost-one", "lost-two"].map(|name| Release::new(cluster, name, &values));
    let mut witnesses = releases.each_ref().map(|release| Witness::start(cluster, &release.name, "redleader"));
    let [one, two] = &releases;
    cluster.kubectl(&["cordon", LOST, SURVIVOR]);
    in_parallel(&releases, install_unscheduled);
    place(SURVIVOR, [(one, 1), (two, 2)], 1);
    place(LOST, [(one, 3), (two, 3)], 3);
    cluster.kubectl(&["uncordon", LOST]);
    in_parallel([(one, 1), (two, 2)], |(release, count)| {
        assert_eq!(release.pods_of("node").iter().filter(|pod| is_on_lost_node(pod)).count(), count);
        move_leader_to_lost_node(release);
    });
    assert_alert_names(one, SURVIVOR);
    assert_alert_names(two, LOST);

    let leaders = releases.each_ref().map(|release| release.wait_serving(&release.service()));
    let caller = Caller::start(&one.service());
    cluster.part("lose", LOST);
    for (witness, leader) in witnesses.iter_mut().zip(&leaders) {
        witness.killed(leader, boot_ms());
    }
    one.wait_serving(&one.service());
    stays_true("one Redis node elects no leader", TTL, || two.leader().is_none());
    figure("node loss with one Redis pod", &format!("nobody answered for {} ms", caller.finish().gap()));

    let began = boot_ms();
    let steps = manual::commands("runbooks/RedleaderNoLeader.md", "After the loss of a Kubernetes node");
    manual::run(two, &format!("NODE={LOST}\n{steps}"));
    two.wait_serving(&two.service());
    figure(
        "node loss with two Redis pods",
        &format!("a leader {:.1} s after the runbook's steps", seconds_since(began)),
    );

    for (witness, release) in witnesses.into_iter().zip(&releases) {
        witness.finish().assert_clean(&release.name);
        release.uninstall();
    }
    cluster.part("revive", LOST);
    wait_for_node(cluster, "True");
    cluster.kubectl(&["uncordon", LOST]);
}

fn move_leader_to_lost_node(release: &Release<'_>) {
    let leader = release.settle(3);
    wait_until("all Redis nodes can vote", LONG, || release.nodes_ready() == 3);
    let wanted = name(&release.pods().into_iter().find(is_on_lost_node).expect("a replica was placed there"));
    if leader != wanted {
        manual::run(release, &format!("kubectl exec {leader} -c redleader -- /redleader resign --to {wanted}"));
    }
    assert_eq!(release.wait_serving(&release.service()), wanted);
}

/// Asserts that the alert fires for the Kubernetes node that has two of the release's Redis pods, and for no other.
fn assert_alert_names(release: &Release<'_>, node: &str) {
    let rules = package().join("charts/redleader-monitoring/files/rules.yaml");
    let state = kube_state::state(release.cluster, &[&release.name]);
    let alerts = replay::firing(release.cluster, &rules, &state, &release.name);
    let colocated = alerts.iter().filter(|alert| alert.label("alertname") == Some("RedleaderNodesColocated"));
    assert_eq!(Vec::from_iter(colocated.map(|alert| alert.label("node"))), [Some(node)], "{alerts:?}");
}
