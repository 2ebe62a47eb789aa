//! Extracts the state of the app's containers from the pod's spec and status.

use serde::Deserialize;
use serde::de::IgnoredAny;

/// An app container that runs alongside the sidecar.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AppContainer {
    /// True if the container is running.
    pub is_running: bool,
    /// The container's readiness, or `None` if it has neither a readiness probe nor a startup probe.
    pub probe: Option<bool>,
    /// The declared TCP and UDP ports.
    pub ports: Vec<u16>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct PodSpec {
    restart_policy: String,
    init_containers: Vec<Container>,
    containers: Vec<Container>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Container {
    name: String,
    image: String,
    command: Vec<String>,
    ports: Vec<Port>,
    restart_policy: String,
    readiness_probe: Option<IgnoredAny>,
    startup_probe: Option<IgnoredAny>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Port {
    container_port: u16,
    protocol: String,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct ContainerStatus {
    name: String,
    ready: bool,
    state: State,
    pub(super) restart_count: u32,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
struct State {
    running: Option<IgnoredAny>,
    waiting: Option<Waiting>,
    terminated: Option<Terminated>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Terminated {
    exit_code: i32,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
struct Waiting {
    reason: String,
    message: Option<String>,
}

impl ContainerStatus {
    /// Returns the kubelet's explanation of why the container is waiting, if there is one.
    pub(super) fn obstacle(&self) -> Option<String> {
        let Waiting { reason, message } = self.state.waiting.as_ref()?;
        Some(format!("container {}: {reason}: {}", self.name, message.as_ref()?))
    }
}

impl Container {
    /// Returns true if the container's name, image or command identifies it as redleader.
    fn is_redleader(&self) -> bool {
        let is_ours =
            |path: &String| path.rsplit('/').next().and_then(|last| last.split([':', '@']).next()) == Some("redleader");
        [&self.name, &self.image].into_iter().chain(self.command.first()).any(is_ours)
    }
}

impl PodSpec {
    /// Returns the images of all containers.
    pub(super) fn images(&self) -> impl Iterator<Item = &str> {
        self.containers.iter().chain(&self.init_containers).map(|container| container.image.as_str())
    }

    /// Returns the app's containers, except those that have completed. Init containers are included, because they may
    /// wait for leadership. Native sidecars, such as a service mesh proxy, are excluded.
    pub(super) fn app(&self, statuses: &[&ContainerStatus]) -> Vec<AppContainer> {
        let init = self.init_containers.iter().filter(|container| container.restart_policy != "Always");
        let all = init.chain(&self.containers).filter(|container| !container.is_redleader());
        let unknown = ContainerStatus::default();
        all.filter_map(|container| {
            let status = statuses.iter().copied().find(|status| status.name == container.name).unwrap_or(&unknown);
            let has_succeeded = status.state.terminated.as_ref().is_some_and(|end| end.exit_code == 0);
            let is_init = self.init_containers.iter().any(|init| init.name == container.name);
            let is_done = has_succeeded && (is_init || self.restart_policy != "Always");
            let ports = container.ports.iter().filter(|port| port.protocol != "SCTP");
            (!is_done).then(|| AppContainer {
                is_running: status.state.running.is_some(),
                probe: container.readiness_probe.or(container.startup_probe).map(|_| status.ready),
                ports: ports.map(|port| port.container_port).collect(),
            })
        })
        .collect()
    }
}
