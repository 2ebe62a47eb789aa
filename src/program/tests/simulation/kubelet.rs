//! The kubelet and the node controller, as far as they concern one pod.

use std::time::Duration;

use super::fault::Fault;
use super::pod::PodFacts;
use super::pod_object::{ContainerState, Restarts, Status};
use super::setup::{Mode, Setup};
use crate::clock::Moment;

/// The period of redleader's own readiness probe, whose failure threshold is 1.
const SYNC_PERIOD: Duration = Duration::from_secs(1);
/// The period and the failure threshold of all other probes.
pub(super) const PROBE_PERIOD: Duration = Duration::from_secs(2);
const FAILURE_THRESHOLD: u32 = 3;
/// The default of `--node-monitor-grace-period`.
const NODE_MONITOR_GRACE: Duration = Duration::from_secs(50);

/// The runner of one readiness probe.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Prober {
    is_ready: bool,
    failures: u32,
    next_run: Moment,
}

impl Prober {
    /// Runs the probe if that is due, and returns its result after the thresholds.
    pub(super) fn run(&mut self, passes: bool, now: Moment) -> bool {
        if now >= self.next_run {
            self.next_run = now + PROBE_PERIOD;
            self.failures = if passes { 0 } else { self.failures + 1 };
            self.is_ready = passes || self.is_ready && self.failures < FAILURE_THRESHOLD;
        }
        self.is_ready
    }

    /// Returns the state of a container. `passes` is `None` if it has no probe.
    fn container(&mut self, is_running: bool, passes: Option<bool>, now: Moment) -> ContainerState {
        if !is_running {
            *self = Self::default();
            return ContainerState::Stopped;
        }
        if passes.is_none_or(|passes| self.run(passes, now)) { ContainerState::Ready } else { ContainerState::Unready }
    }
}

#[derive(Debug, Default)]
pub(super) struct Kubelet {
    app: Prober,
    second: Prober,
    mesh: Prober,
    /// The restart counts of the containers that the probers belong to.
    probed: Restarts,
    next_sync: Moment,
    /// The last time at which the node controller had no reason to doubt the Kubernetes node.
    trusted_at: Moment,
}

impl Kubelet {
    /// Updates the pod's status if that is due. `is_sidecar_ready` is the result of redleader's readiness probe.
    pub(super) fn sync(&mut self, pod: &mut PodFacts, setup: Setup, is_sidecar_ready: bool, now: Moment) {
        if now < self.next_sync {
            return;
        }
        self.next_sync = now + SYNC_PERIOD;

        if !pod.has(Fault::KubeletStops) || pod.has(Fault::ApiOutage) {
            self.trusted_at = now;
        }
        if pod.has(Fault::KubeletStops) {
            // The node controller changes only the condition, so the containers' statuses go stale.
            pod.object.status.is_ready &= now.since(self.trusted_at) < NODE_MONITOR_GRACE;
            return;
        }

        // A container that has restarted since the last sync is never reported as stopped, but is probed anew.
        let restarts = pod.restarts;
        let probed = std::mem::replace(&mut self.probed, restarts);
        if probed.app != restarts.app {
            self.app = Prober::default();
        }
        if probed.second != restarts.second {
            self.second = Prober::default();
        }

        let probe = |passes| setup.has_probes.then_some(passes);
        let app = self.app.container(pod.app_runs(), probe(pod.passes_probe()), now);
        let second = self.second.container(!pod.has(Fault::SecondCrashes), probe(!pod.has(Fault::SecondUnready)), now);
        let mesh = self.mesh.container(true, Some(!pod.has(Fault::MeshUnready)), now);

        let are_containers_ready = [app, second, mesh] == [ContainerState::Ready; 3] && is_sidecar_ready;
        let lacks_condition = setup.mode == Mode::Gate && pod.object.published.is_none();
        let is_ready = are_containers_ready && !lacks_condition && !pod.has(Fault::GateClosed);

        if !pod.has(Fault::ApiOutage) {
            pod.object.status = Status { app, second, mesh, restarts, is_ready, is_displaced: false };
        }
    }
}
