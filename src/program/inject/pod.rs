//! Queries on a typed pod spec.

use k8s_openapi::api::core::v1::{Container, ContainerPort, NodeSelectorTerm, PodSpec, Probe};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;

use super::object::{items, text};

/// The label with a Kubernetes node's name.
pub(super) const HOST: &str = "kubernetes.io/hostname";

/// Returns the only Kubernetes node that can run the pod, if its selector or its required affinity names one.
pub(super) fn named_node(pod: &PodSpec) -> Option<&str> {
    if let Some(name) = pod.node_selector.as_ref().and_then(|selector| selector.get(HOST)) {
        return Some(name);
    }
    let affinity = pod.affinity.as_ref()?.node_affinity.as_ref()?;
    let terms = &affinity.required_during_scheduling_ignored_during_execution.as_ref()?.node_selector_terms;
    // The terms are alternatives.
    let name = node_in(terms.first()?)?;
    terms.iter().all(|term| node_in(term) == Some(name)).then_some(name)
}

fn node_in(term: &NodeSelectorTerm) -> Option<&str> {
    let by_label = items(&term.match_expressions).iter().filter(|rule| rule.key == HOST);
    let by_field = items(&term.match_fields).iter().filter(|rule| rule.key == "metadata.name");
    by_label.chain(by_field).find_map(|rule| match items(&rule.values) {
        [only] if rule.operator == "In" => Some(only.as_str()),
        _ => None,
    })
}

/// Returns the containers and the init containers.
pub(super) fn all_containers(pod: &PodSpec) -> impl Iterator<Item = &Container> {
    pod.containers.iter().chain(items(&pod.init_containers))
}

/// Returns a container's probes with the names of their fields.
pub(super) fn probes(container: &Container) -> impl Iterator<Item = (&'static str, &Probe)> {
    let all = [
        ("startupProbe", &container.startup_probe),
        ("readinessProbe", &container.readiness_probe),
        ("livenessProbe", &container.liveness_probe),
    ];
    all.into_iter().filter_map(|(field, probe)| Some((field, probe.as_ref()?)))
}

/// Returns a valid port number.
pub(super) fn port_number(number: i32) -> Option<u16> {
    u16::try_from(number).ok().filter(|number| *number != 0)
}

/// Returns true for the protocol TCP, which is the default in a container, a Service and a NetworkPolicy.
pub(super) fn is_tcp(protocol: &Option<String>) -> bool {
    matches!(text(protocol), "" | "TCP")
}

/// Returns the number of a port that is given by number, or by its name in this container.
pub(super) fn container_port(port: &IntOrString, container: &Container) -> Option<u16> {
    match port {
        IntOrString::Int(number) => port_number(*number),
        IntOrString::String(name) => {
            let named = items(&container.ports).iter().find(|own| own.name.as_ref() == Some(name))?;
            port_number(named.container_port)
        }
    }
}

/// Like [`container_port`], for any container.
pub(super) fn pod_port(port: &IntOrString, pod: &PodSpec) -> Option<u16> {
    all_containers(pod).find_map(|container| container_port(port, container))
}

/// Returns a container's declaration of a TCP port.
pub(super) fn declaration(container: &Container, number: u16) -> Option<&ContainerPort> {
    items(&container.ports).iter().find(|port| port.container_port == i32::from(number) && is_tcp(&port.protocol))
}
