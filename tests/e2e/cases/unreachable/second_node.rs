//! Releases whose leader runs on the second Kubernetes node, and the ways in which that node stalls.

use rustix::process::Signal;

use super::shared::Leader;
use crate::cases::events::{LOST, ON_SURVIVOR};
use crate::cases::gated::app::App;
use crate::cluster::Cluster;
use crate::pod;
use crate::release::LONG;
use test_support::wait::eventually;

/// Puts half of the replicas on each Kubernetes node.
const SPREAD: &str = "topologySpreadConstraints[0].maxSkew=1,\
    topologySpreadConstraints[0].topologyKey=kubernetes.io/hostname,\
    topologySpreadConstraints[0].whenUnsatisfiable=DoNotSchedule,\
    topologySpreadConstraints[0].labelSelector.matchLabels.app\\.kubernetes\\.io/component=replica";

/// A fault of the Kubernetes node in which its containers run on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stall {
    KubeletKilled,
    KubeletPaused,
    ContainerdPaused,
}

/// A guard that ends a stall when it is dropped.
pub struct Stalled<'a> {
    cluster: &'a Cluster,
    stall: Stall,
}

impl Stall {
    pub fn begin(self, cluster: &Cluster) -> Stalled<'_> {
        self.set(cluster, "stop", Signal::STOP);
        Stalled { cluster, stall: self }
    }

    /// Runs the cluster's command on a kubelet that is killed, or sends the signal to a component that is paused.
    fn set(self, cluster: &Cluster, command: &str, signal: Signal) {
        let file = match self {
            Self::KubeletKilled => return cluster.part(command, "kubelet2"),
            Self::KubeletPaused => "kubelet2.pid",
            Self::ContainerdPaused => "containerd2.pid",
        };
        let pid = std::fs::read_to_string(cluster.root().join(file)).expect("the component runs");
        pod::signal(pid.trim().parse().expect("a process ID"), signal);
    }
}

impl Drop for Stalled<'_> {
    fn drop(&mut self) {
        self.stall.set(self.cluster, "start", Signal::CONT);
    }
}

/// A release whose leader is on that Kubernetes node.
pub struct Placed<'a> {
    pub app: App<'a>,
    pub leader: Leader,
}

/// Installs a release with half of its replicas on each Kubernetes node.
pub fn install<'a>(cluster: &'a Cluster, name: &str, replicas: usize, values: &[&str]) -> Placed<'a> {
    let count = format!("replicas={replicas}");
    let app = App::new(cluster, &format!("kubelet-{name}"), &[&[ON_SURVIVOR, SPREAD, &count], values].concat());
    app.release.install();
    app.release.settle(replicas);

    let leader = move_leader(&app);
    Placed { app, leader }
}

/// Makes leaders resign until a Ready one is on that Kubernetes node.
pub fn move_leader(app: &App<'_>) -> Leader {
    eventually("the leader is on the Kubernetes node", LONG, || {
        let leader = Leader::of(app);
        if leader.pod["spec"]["nodeName"] != LOST {
            pod::resign(pod::redleader(&leader.name), "5s");
            return None;
        }
        app.release.ready().contains(&leader.name).then_some(leader)
    })
}
