//! The loss of a leader's or a standby's Kubernetes node under load, with and without the proxy.

use std::thread;
use std::time::Duration;

use super::handovers::{LEASE, PORT, PROXY};
use super::servers::{Server, steady};
use crate::cases::events::{ANTI_AFFINITY_KEY, ANTI_AFFINITY_SELECTOR, LOST, ON_SURVIVOR, wait_for_node};
use crate::cluster::Cluster;
use crate::load::Load;
use crate::pod::{self, name};
use crate::release::{LONG, ONE_NODE, Release};
use crate::witness::Witness;
use test_support::figures::figure;
use test_support::wait::{boot_ms, let_time_pass, wait_until};

/// A lost pod does not even reset connections, so callers with a longer timeout would measure only that timeout.
const TIMEOUT: Duration = Duration::from_secs(2);

/// Values for one replica on each Kubernetes node.
pub const ONE_PER_NODE: [&str; 4] = [PORT, "replicas=2", ANTI_AFFINITY_KEY, ANTI_AFFINITY_SELECTOR];

/// The releases. Each has one replica on each Kubernetes node, and its name says which of them is lost.
const RELEASES: [(&str, &[&str]); 6] = [
    ("lost-leader-redis-proxy", &[ONE_NODE, ON_SURVIVOR, PROXY]),
    ("lost-leader-redis", &[ONE_NODE, ON_SURVIVOR]),
    ("lost-leader-lease-proxy", &[LEASE.1, PROXY]),
    ("lost-leader-lease", &[LEASE.1]),
    ("lost-standby-redis-proxy", &[ONE_NODE, ON_SURVIVOR, PROXY]),
    ("lost-standby-redis", &[ONE_NODE, ON_SURVIVOR]),
];

pub fn leader_and_standby(cluster: &Cluster) {
    let mut all = thread::scope(|scope| {
        let all = RELEASES.map(|(name, values)| scope.spawn(move || install(cluster, name, values)));
        all.map(|release| release.join().expect("a release is installed"))
    });
    let_time_pass("the cooldown after a resign ends", Duration::from_secs(5));
    let loads: Vec<Load> = all.iter().map(|(release, _)| Load::start(release, TIMEOUT)).collect();
    assert!(all.iter().all(|(release, _)| is_placed(release)), "a leader has moved");
    cluster.part("lose", LOST);
    let dead = boot_ms();
    for (release, witness) in &mut all {
        let lost = release.pods().into_iter().filter(|pod| pod["spec"]["nodeName"] == LOST);
        lost.for_each(|pod| witness.killed(&name(&pod), dead));
    }
    wait_for_node(cluster, "Unknown");
    loads.iter().for_each(Load::wait_served);
    let tallies: Vec<_> = loads.into_iter().map(Load::finish).collect();
    // Later cases need the node.
    cluster.part("revive", LOST);
    wait_for_node(cluster, "True");
    for ((release, _), tally) in all.iter().zip(&tallies) {
        figure(&release.name, &tally.to_string());
    }
    for ((release, witness), tally) in all.into_iter().zip(tallies) {
        if release.values.iter().any(|value| value == PROXY) {
            tally.assert_exclusive(&release.name);
        }
        let report = witness.finish();
        if loses_leader(&release) {
            report.assert_clean(&format!("{} by the logs", release.name));
        }
        assert_eq!(tally.failed() > 0, loses_leader(&release), "{}: {tally}", release.name);
        release.uninstall();
    }
}

fn install<'a>(cluster: &'a Cluster, name: &str, values: &[&str]) -> (Release<'a>, Witness) {
    let release = Server::Go.release(cluster, name, &[&ONE_PER_NODE, values].concat());
    let witness = Witness::start(cluster, name, "redleader");
    release.install();
    place_leader(&release);
    (release, witness)
}

/// Moves the leadership to the Kubernetes node that the release's name asks for.
pub fn place_leader(release: &Release<'_>) {
    let leader = steady(release, 2);
    if !is_placed(release) {
        pod::resign(pod::redleader(&leader), "5s");
        wait_until("the other replica leads", LONG, || is_placed(release));
        steady(release, 2);
    }
}

fn loses_leader(release: &Release<'_>) -> bool {
    release.name.starts_with("lost-leader")
}

/// Returns true if the replica on the Kubernetes node that will fail has the intended role.
pub fn is_placed(release: &Release<'_>) -> bool {
    release.leading().is_some_and(|leader| (leader["spec"]["nodeName"] == LOST) == loses_leader(release))
}
