//! Finds the objects and annotations that name a proxied port, whose traffic now goes to another number.

use k8s_openapi::api::networking::v1::{Ingress, NetworkPolicy, NetworkPolicySpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde_json::Value;

use super::controller::is_bookkeeping;
use super::edit::{Changes, changed};
use super::object::{Labels, Object, annotation, annotations, items, mentions, selects};
use super::pod::declaration;
use super::policies::{RulePorts, applies, selects_new_pods};
use super::ports::{Ports, Proxied};
use super::report::{Report, list};
use super::workload::Workload;

/// The annotation with the pod's port that Prometheus scrapes, on a pod or on its Service.
const SCRAPE_PORT: &str = "prometheus.io/port";

/// Points the annotations for Prometheus at the proxy, because a standby does not open the app's port.
/// `pod_metadata` is that of the new pods.
pub(super) fn redirect_scrapes(
    workload: &Workload<'_>,
    ports: &Ports<'_>,
    pod_metadata: &mut Value,
    changes: &mut Changes,
    report: &mut Report,
) {
    let mut is_scraped = workload.in_namespace().any(|object| matches!(object.kind, "ServiceMonitor" | "PodMonitor"));
    let mut new_port = |metadata: &ObjectMeta, owner: &str| {
        let number: u16 = annotation(metadata, SCRAPE_PORT)?.trim().parse().ok()?;
        let proxied = ports.find(number);
        is_scraped |= proxied.is_some();
        if proxied.is_none() && workload.other_containers().all(|other| declaration(other, number).is_none()) {
            report.warn(format!(
                "{SCRAPE_PORT} of {owner} names port {number}, which standbys do not open, so they are failing \
                 targets: add that port to a Service"
            ));
        }
        Some(Value::from(proxied?.proxy_port.to_string()))
    };

    if let Some(port) = new_port(&workload.pod_metadata, "the pods") {
        pod_metadata["annotations"][SCRAPE_PORT] = port;
    }
    for service in services(ports) {
        if let Some(port) = new_port(&service.metadata, &service.title()) {
            changed(changes, service)["metadata"]["annotations"][SCRAPE_PORT] = port;
        }
    }

    if is_scraped {
        report.warn("Prometheus scrapes every replica, so it gets the app's metrics once for each: scrape the Service");
    }
}

/// Warns of each reference to a proxied port that `inject` has not adapted.
pub(super) fn warn_of_others(workload: &Workload<'_>, ports: &Ports<'_>, report: &mut Report) {
    let mut references: Vec<(String, Vec<u16>)> = Vec::new();
    let annotated = services(ports).into_iter().chain(workload.all::<Ingress>()).chain([workload.object]);
    let annotated = annotated.map(|object| (&object.metadata, object.title()));
    for (metadata, owner) in annotated.chain([(&workload.pod_metadata, "the pods".to_owned())]) {
        for (key, value) in annotations(metadata).filter(|(key, _)| !is_bookkeeping(key) && *key != SCRAPE_PORT) {
            let words = value.split(|ch: char| !ch.is_ascii_alphanumeric() && ch != '.');
            references.push((format!("the annotation {key} of {owner}"), numbers(words).collect()));
        }
    }

    // A policy in another namespace can apply too, such as that of a client or of a whole service mesh.
    for object in workload.input.iter().filter(|object| !object.is_hook()) {
        if object.is::<NetworkPolicy>() {
            references.push((object.title(), blocked_by_egress(workload, ports, object, report)));
        } else if may_name_pod_ports(object) {
            references.push((object.title(), numbers_in(object)));
        }
    }

    for (reference, numbers) in references {
        // An object can have several rules, and each needs the proxy port.
        let count = |port: u16| numbers.iter().filter(|number| **number == port).count();
        let lacks_proxy_port = |port: &&Proxied| count(port.number) > count(port.proxy_port);
        let named: Vec<&Proxied> = ports.proxied.iter().filter(lacks_proxy_port).collect();
        if !named.is_empty() {
            report.warn_of_danger(format!(
                "{reference} names the app's port, but clients now reach the proxy port, so its rule may stop applying \
                 or drop their traffic: if it means the pod's port, add {}",
                list(named.into_iter().map(Proxied::addition))
            ));
        }
    }
}

/// Returns the Services that lead to the pods.
fn services<'a>(ports: &Ports<'a>) -> Vec<&'a Object<'a>> {
    let mut services: Vec<_> = ports.exposures.iter().map(|exposure| exposure.service.object).collect();
    services.dedup_by_key(|service| service.position);
    services
}

/// Returns true for a custom resource or a cluster-wide policy. Kubernetes' other kinds and the Gateway API name the
/// ports of Services, which stay the same.
fn may_name_pod_ports(object: &Object<'_>) -> bool {
    object.group.contains('.') && !object.group.ends_with(".k8s.io") || object.group == "policy.networking.k8s.io"
}

/// Returns the numbers that are a whole key or value in an object, or an item of a comma-separated one.
fn numbers_in(object: &Object<'_>) -> Vec<u16> {
    let mut found = Vec::new();
    mentions(object.raw, &mut |text| {
        found.extend(numbers(text.split(',').map(str::trim)));
        false
    });
    found
}

fn numbers<'a>(words: impl Iterator<Item = &'a str>) -> impl Iterator<Item = u16> {
    words.filter_map(|word| word.parse().ok())
}

/// Returns the app's ports that a client's egress rule admits without their proxy ports. Only a rule in the namespace
/// that selects the pods by label is adapted, because any other would open the proxy port on other hosts too.
fn blocked_by_egress(workload: &Workload<'_>, ports: &Ports<'_>, policy: &Object<'_>, report: &mut Report) -> Vec<u16> {
    let is_in_namespace = workload.may_be_in(&policy.metadata.namespace);
    let spec: NetworkPolicySpec = match policy.spec() {
        Ok(spec) => spec,
        // The input is already rejected for that.
        Err(_) if is_in_namespace => return Vec::new(),
        Err(problem) => {
            report.warn(format!("{} is not checked for the app's ports, because {problem}", policy.title()));
            return Vec::new();
        }
    };

    // The app's own egress leads elsewhere. A policy for all pods also covers its clients.
    let is_for_all_pods = spec.pod_selector.as_ref().is_none_or(|it| selects(Some(it), &Labels::new()));
    if is_in_namespace && applies(&spec, workload) && !is_for_all_pods {
        return Vec::new();
    }

    let mut blocked = Vec::new();
    for rule in items(&spec.egress) {
        let peers = items(&rule.to);
        let is_by_label = selects_new_pods(peers, workload);
        let is_adapted = is_in_namespace && is_by_label;
        let may_include_pods = is_by_label || peers.is_empty() || peers.iter().any(|peer| peer.pod_selector.is_none());

        if may_include_pods && !is_adapted {
            let admitted = RulePorts(items(&rule.ports));
            let is_blocked =
                |port: &&Proxied| admitted.miss_proxy_port(port.number, port.proxy_port, &port.name, &workload.pod);
            blocked.extend(ports.proxied.iter().filter(is_blocked).map(|port| port.number));
        }
    }
    blocked
}
