//! Keeps the traffic to the new pods allowed, in NetworkPolicies and in a service mesh.

use k8s_openapi::api::core::v1::Service;
use k8s_openapi::api::networking::v1::{NetworkPolicy, NetworkPolicyEgressRule, NetworkPolicySpec};
use serde_json::{Value, json};

use super::edit::{Changes, changed, push};
use super::object::{has, items};
use super::original::LABEL;
use super::policies::{Policy, Rule, applies};
use super::ports::{Ports, Proxied};
use super::report::{Report, list};
use super::workload::Workload;

/// The values of `app.kubernetes.io/name` on the pods that the Prometheus operator runs.
const PROMETHEUS_PODS: [&str; 2] = ["prometheus", "prometheus-agent"];

/// Makes each rule that admits a port of the app admit its proxy port.
pub(super) fn admit_proxy_ports(workload: &Workload<'_>, ports: &Ports<'_>, rules: &[Rule<'_>], changes: &mut Changes) {
    for rule in rules {
        for Proxied { number, proxy_port, name, .. } in &ports.proxied {
            if rule.ports.miss_proxy_port(*number, *proxy_port, name, &workload.pod) {
                let changed_rule = &mut changed(changes, rule.policy)["spec"][rule.direction][rule.position];
                push(&mut changed_rule["ports"], tcp(*proxy_port));
            }
        }
    }
}

/// Returns a policy for redleader's own ports. A policy for a direction isolates the pods in it, so only the
/// directions in which they are already isolated get a rule.
pub(super) fn own_policy(
    workload: &Workload<'_>,
    ports: &Ports<'_>,
    policies: &[Policy<'_>],
    report: &mut Report,
) -> Option<Value> {
    let applied: Vec<&Policy<'_>> = policies.iter().filter(|policy| applies(&policy.spec, workload)).collect();
    let on_egress: Vec<&Policy<'_>> = applied.iter().copied().filter(|policy| isolates_egress(&policy.spec)).collect();
    let allows_all = |rule: &NetworkPolicyEgressRule| items(&rule.to).is_empty() && items(&rule.ports).is_empty();
    if !on_egress.is_empty() && !on_egress.iter().flat_map(|policy| items(&policy.spec.egress)).any(allows_all) {
        report.warn(format!(
            "{} limits egress: make sure that it allows the API server, or DNS and the Redis nodes",
            list(on_egress.iter().map(|policy| policy.object.title()))
        ));
    }

    // A policy of a service mesh or of the network plugin may name no port, and need not be in the input.
    if ports.has_proxy() {
        report.note(format!(
            "network and service mesh policies must let the replicas, and nobody else, reach each other on the peer \
             port {}",
            ports.peer
        ));
    }

    let mut spec = json!({});
    let replicas = json!([{"podSelector": workload.new_pods()}]);
    if applied.iter().any(|policy| isolates_ingress(&policy.spec)) {
        push(&mut spec["policyTypes"], "Ingress".into());
        if ports.has_proxy() {
            push(&mut spec["ingress"], json!({"from": replicas, "ports": [tcp(ports.peer)]}));
        }
        // Policies only add to each other, so the user could not take back a rule for all clients.
        let name = json!({"key": "app.kubernetes.io/name", "operator": "In", "values": PROMETHEUS_PODS});
        let prometheus = json!([{"namespaceSelector": {}, "podSelector": {"matchExpressions": [name]}}]);
        push(&mut spec["ingress"], json!({"from": prometheus, "ports": [tcp(ports.listen)]}));
        report.mention(format!("Prometheus pods in any namespace may read redleader's port {}", ports.listen));
    }

    if !on_egress.is_empty() && ports.has_proxy() {
        push(&mut spec["policyTypes"], "Egress".into());
        push(&mut spec["egress"], json!({"to": replicas, "ports": [tcp(ports.peer)]}));
    }

    if spec == json!({}) {
        return None;
    }
    spec["podSelector"] = workload.new_pods();
    let mut policy = workload.new_object::<NetworkPolicy>();
    policy["spec"] = spec;
    Some(policy)
}

fn isolates_ingress(policy: &NetworkPolicySpec) -> bool {
    items(&policy.policy_types).is_empty() || has(&policy.policy_types, "Ingress")
}

fn isolates_egress(policy: &NetworkPolicySpec) -> bool {
    has(&policy.policy_types, "Egress") || items(&policy.policy_types).is_empty() && !items(&policy.egress).is_empty()
}

fn tcp(port: u16) -> Value {
    json!({"port": port, "protocol": "TCP"})
}

/// Returns a headless Service for the peer port. A service mesh with strict mTLS allows connections to a pod's address
/// only on ports that such a Service lists.
pub(super) fn peer_service(workload: &Workload<'_>, ports: &Ports<'_>, report: &mut Report) -> Option<Value> {
    if !ports.has_proxy() {
        return None;
    }

    let name = &workload.new_name;
    if name.contains('.') || !name.starts_with(|ch: char| ch.is_ascii_lowercase()) {
        report.warn(format!(
            "{name} is no valid name for a Service: in a service mesh, add a headless one for port {}",
            ports.peer
        ));
        return None;
    }

    let port = ports.peer;
    let entry =
        json!({"name": "redleader-peer", "port": port, "targetPort": port, "protocol": "TCP", "appProtocol": "tcp"});
    let mut service = workload.new_object::<Service>();
    service["spec"] = json!({
        "clusterIP": "None",
        "publishNotReadyAddresses": true,
        "selector": {LABEL: name},
        "ports": [entry],
    });
    Some(service)
}
