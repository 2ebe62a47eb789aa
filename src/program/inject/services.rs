//! Finds the pod's ports that Services expose, and rejects the Services whose clients would bypass the proxy.

use std::collections::BTreeSet;

use k8s_openapi::api::core::v1::{PodSpec, ServicePort, ServiceSpec};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;

use super::object::{Typed, items, service_selects, text};
use super::placement::POD_NAME_LABEL;
use super::pod::{all_containers, is_tcp, pod_port};
use super::report::{Report, named};
use super::workload::Workload;
use crate::input::user_text::is_placeholder;

pub(super) type Service<'a> = Typed<'a, ServiceSpec>;

/// A port of a Service that leads to a port of the pod.
pub(super) struct Exposure<'a> {
    pub(super) service: &'a Service<'a>,
    /// The entry of the Service's `ports`, and its position.
    pub(super) entry: &'a ServicePort,
    pub(super) position: usize,
    /// The pod's port.
    pub(super) number: u16,
}

impl Exposure<'_> {
    pub(super) fn is_headless(&self) -> bool {
        text(&self.service.spec.cluster_ip) == "None"
    }

    /// Returns true if clients outside the cluster can reach the port without an ingress controller.
    pub(super) fn is_external(&self) -> bool {
        let spec = &self.service.spec;
        !matches!(text(&spec.type_), "" | "ClusterIP") || !items(&spec.external_ips).is_empty()
    }
}

/// Returns all ports of the Services that select the new pods.
pub(super) fn exposures<'a>(
    workload: &Workload<'_>,
    services: &'a [Service<'a>],
    report: &mut Report,
) -> Vec<Exposure<'a>> {
    let first_pod = workload.first_pod();
    let mut exposures = Vec::new();
    for service in services.iter().filter(|service| text(&service.spec.type_) != "ExternalName") {
        let Typed { object, spec } = service;
        let selected_pod = spec.selector.as_ref().and_then(|selector| selector.get(POD_NAME_LABEL));
        if first_pod.is_some() && selected_pod == first_pod.as_ref() {
            let problem = format!("spec.selector has {POD_NAME_LABEL} with a name that no replica has");
            report.reject(object, format!("{problem}: select the labels of the pod template"));
        }

        if !service_selects(spec.selector.as_ref(), &workload.new_labels) {
            continue;
        }

        for (position, entry) in items(&spec.ports).iter().enumerate() {
            if !is_tcp(&entry.protocol) {
                let problem = format!("spec.ports has the {} port {}", text(&entry.protocol), entry.port);
                report.reject(object, format!("{problem}, and the proxy carries only TCP: remove the port"));
            } else if let Some(number) = pod_port(&target(entry), &workload.pod) {
                exposures.push(Exposure { service, entry, position, number });
            } else if is_unknown(&target(entry), &workload.pod) {
                let problem = format!("spec.ports[{position}] leads to a port whose number is missing");
                report.reject(object, format!("{problem} or a placeholder: replace it first with the number"));
            } else {
                let problem = format!("no container has the targetPort of port {} of {}", entry.port, object.title());
                report.mention(format!("{problem}, so it stays without endpoints"));
            }
        }
    }

    check_headless(&exposures, report);
    exposures
}

/// Returns the pod's port that an entry of a Service's `ports` leads to, as a number or a name.
pub(super) fn target(entry: &ServicePort) -> IntOrString {
    match &entry.target_port {
        None | Some(IntOrString::Int(0)) => IntOrString::Int(entry.port),
        Some(IntOrString::String(name)) if name.is_empty() => IntOrString::Int(entry.port),
        Some(given) => given.clone(),
    }
}

/// Returns true for a target whose number is a placeholder. Once replaced, it would bypass the proxy.
fn is_unknown(target: &IntOrString, pod: &PodSpec) -> bool {
    match target {
        IntOrString::Int(number) => *number == 0,
        IntOrString::String(name) => {
            let mut declared = all_containers(pod).flat_map(|container| items(&container.ports));
            is_placeholder(name) || declared.any(|port| text(&port.name) == name && port.container_port == 0)
        }
    }
}

/// Clients of a headless Service connect to the app's own port, which is closed on standbys.
fn check_headless(exposures: &[Exposure<'_>], report: &mut Report) {
    let reachable: BTreeSet<u16> = exposures.iter().filter(|it| !it.is_headless()).map(|it| it.number).collect();
    let headless: Vec<&Exposure<'_>> = exposures.iter().filter(|it| it.is_headless()).collect();
    for ports in headless.chunk_by(|one, next| one.service.object.position == next.service.object.position) {
        let service = ports[0].service.object;
        let (closed, bypassed): (Vec<u16>, Vec<u16>) =
            ports.iter().map(|it| it.number).partition(|number| reachable.contains(number));

        if !bypassed.is_empty() {
            let problem =
                format!("spec.clusterIP is None, so clients of {} would bypass the proxy", named("port", &bypassed));
            let remedy = "add a Service with a new name and a cluster IP, and let the clients use it; a live Service \
                          stays headless if you delete that field";
            report.reject(service, format!("{problem}: {remedy}"));
        } else {
            report.warn(format!(
                "clients of the headless {} also reach standbys, which do not open {}: let them use the other Service",
                service.title(),
                named("port", &closed)
            ));
        }
    }
}
