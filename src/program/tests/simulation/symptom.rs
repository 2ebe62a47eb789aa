//! The signs of a failing app that the manual expects a sidecar to notice.

use super::fault::Fault;
use super::pod::PodFacts;
use super::pod_object::{ContainerState, Status};
use super::setup::Setup;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Symptom {
    /// A container or the port is missing.
    Missing,
    KubeletProbe,
    OwnProbe,
    Nothing,
}

impl Symptom {
    /// Returns the symptom that is certainly available now. Without the API server, the status shows no failure.
    pub(super) fn of(pod: &PodFacts, setup: Setup) -> Self {
        let ready = ContainerState::Ready;
        let mut status = pod.object.status;
        if !pod.faults.reaches_api() {
            status = Status { app: ready, second: ready, ..status };
        }
        Self::with_status(pod, setup.reads_status().then_some(status), setup)
    }

    /// Returns the symptom for a sidecar that has this status of its pod, or none.
    pub(super) fn with_status(pod: &PodFacts, status: Option<Status>, setup: Setup) -> Self {
        // The kubelet's result of a probe replaces the port.
        let watches_port = status.is_none() || !setup.has_probes;
        if watches_port && !pod.is_port_open() {
            return Self::Missing;
        }

        let Some(status) = status else {
            let runs_probe = setup.has_probes && !setup.reads_status();
            return if runs_probe && pod.has(Fault::AppUnready) { Self::OwnProbe } else { Self::Nothing };
        };
        if status.has_stopped_container(pod.is_port_open()) {
            Self::Missing
        } else if setup.has_probes && [status.app, status.second] != [ContainerState::Ready; 2] {
            Self::KubeletProbe
        } else {
            Self::Nothing
        }
    }
}
