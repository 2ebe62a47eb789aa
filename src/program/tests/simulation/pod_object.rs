//! A pod as the API server stores it.

use std::time::Duration;

use serde_json::{Value, json};

use super::setup::{APP_PORT, Mode, SIDECAR_PORT, Setup};
use crate::program::kubernetes::pod::Pod;
use redleader_core::reply::Token;

pub(super) const TERMINATION_GRACE: Duration = Duration::from_secs(30);

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum ContainerState {
    #[default]
    Stopped,
    Unready,
    Ready,
}

/// The restart counts of the app's containers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Restarts {
    pub(super) app: u32,
    pub(super) second: u32,
}

/// The part of the status that the kubelet writes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Status {
    pub(super) app: ContainerState,
    pub(super) second: ContainerState,
    pub(super) mesh: ContainerState,
    pub(super) restarts: Restarts,
    pub(super) is_ready: bool,
    /// True if a successor has set `Ready` to false since the kubelet's last write.
    pub(super) is_displaced: bool,
}

impl Status {
    pub(super) fn has_failing_probe(self) -> bool {
        [self.app, self.second].contains(&ContainerState::Unready)
    }

    /// Returns true if a container does not run. An open port shows that the app has restarted since this status.
    pub(super) fn has_stopped_container(self, is_port_open: bool) -> bool {
        self.second == ContainerState::Stopped || self.app == ContainerState::Stopped && !is_port_open
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct PodObject {
    pub(super) lacks_app_label: bool,
    /// The token of the leadership that the role label and the condition show.
    pub(super) published: Option<Token>,
    /// True once a patch has succeeded. Until then, the pod has neither.
    pub(super) has_role: bool,
    pub(super) status: Status,
    pub(super) is_deleted: bool,
}

impl PodObject {
    /// Returns true if the Service needs a label or condition that the pod lacks.
    pub(super) const fn lacks_label_or_condition(self, setup: Setup) -> bool {
        self.lacks_app_label || setup.needs_patch() && self.published.is_none()
    }

    /// Returns true if the Service sends requests to the pod.
    pub(super) fn is_endpoint(self, setup: Setup) -> bool {
        let lacks_role = setup.mode == Mode::Label && self.published.is_none();
        self.status.is_ready && !self.is_deleted && !self.lacks_app_label && !lacks_role
    }

    /// Returns true if the object shows that an election would not put the pod into the Service.
    pub(super) fn is_unfit(self, setup: Setup) -> bool {
        // In the gated modes, no standby is Ready.
        let is_unready = if setup.mode == Mode::Label { !self.status.is_ready } else { self.status.is_displaced };
        self.is_deleted || self.lacks_app_label || is_unready
    }

    /// Converts the object through its JSON, as the watch does.
    pub(super) fn to_pod(self, setup: Setup, kubernetes_node: usize) -> Pod {
        let probe = setup.has_probes.then(|| json!({"tcpSocket": {}}));
        let Status { app, second, mesh, restarts, is_ready, is_displaced } = self.status;
        let mut conditions = vec![json!({"type": "Ready", "status": if is_ready { "True" } else { "False" }})];
        let mut metadata = json!({"labels": {}});
        let path = if setup.mode == Mode::Label { "/routez" } else { "/readyz" };
        let own_probe = json!({"httpGet": {"path": path, "port": SIDECAR_PORT}});
        let mut spec = json!({
            "nodeName": format!("node-{kubernetes_node}"),
            "restartPolicy": "Always",
            "initContainers": [
                {"name": "redleader", "restartPolicy": "Always", "readinessProbe": own_probe},
                {"name": "mesh", "restartPolicy": "Always"},
            ],
            "containers": [
                {"name": "app", "ports": [{"containerPort": APP_PORT}], "readinessProbe": probe},
                {"name": "second", "readinessProbe": probe},
            ],
        });

        if !self.lacks_app_label {
            metadata["labels"]["app"] = json!("web");
        }
        if self.is_deleted {
            metadata["deletionTimestamp"] = json!("2030-01-01T00:00:00Z");
            metadata["deletionGracePeriodSeconds"] = json!(TERMINATION_GRACE.as_secs());
        }

        if is_displaced {
            conditions[0]["reason"] = json!("Displaced");
        }
        if setup.mode == Mode::Gate {
            spec["readinessGates"] = json!([{"conditionType": "redleader.dev/leader"}]);
        }
        if setup.publishes_condition() && self.has_role {
            let status = if self.published.is_some() { "True" } else { "False" };
            let message = self.published.map(|token| format!("leads with token {token}"));
            conditions.push(json!({"type": "redleader.dev/leader", "status": status, "message": message}));
        }
        if setup.publishes_label()
            && let Some(token) = self.published
        {
            metadata["labels"]["redleader.dev/role"] = json!("leader");
            metadata["annotations"] = json!({"redleader.dev/token": token.to_string()});
        }

        let status = json!({
            "conditions": conditions,
            "initContainerStatuses": [container_status("mesh", mesh, 0)],
            "containerStatuses": [
                container_status("app", app, restarts.app),
                container_status("second", second, restarts.second),
            ],
        });
        serde_json::from_value(json!({"metadata": metadata, "spec": spec, "status": status})).unwrap()
    }
}

fn container_status(name: &str, state: ContainerState, restarts: u32) -> Value {
    let phase = if state == ContainerState::Stopped { "waiting" } else { "running" };
    json!({"name": name, "ready": state == ContainerState::Ready, "state": {phase: {}}, "restartCount": restarts})
}
