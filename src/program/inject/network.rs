//! Keeps the traffic to the new pods allowed, in NetworkPolicies and in a service mesh.

use serde_json::{Value, json};

use super::fields::{has, is_tcp, items, items_mut, port_number, push, selects, title};
use super::ports::{Ports, Proxied};
use super::report::Report;
use super::stream::Changes;
use super::workload::Workload;

const GROUP: &str = "networking.k8s.io";
const KIND: &str = "NetworkPolicy";

/// Makes each rule that admits a port of the app admit its proxy port. Returns a policy for the peer port, if the pods
/// are isolated.
pub(super) fn policies(
    workload: &Workload<'_>,
    ports: &Ports,
    changes: &mut Changes,
    report: &mut Report,
) -> Option<Value> {
    let selects_pods = |selector: &Value| selects(selector, &workload.new_labels);
    let mut isolates_ingress = false;
    let mut isolates_egress = false;
    for (position, policy) in workload.all(GROUP, KIND).filter(|(_, policy)| policy["spec"].is_object()) {
        let spec = &policy["spec"];
        // Unlike in other objects, a missing selector is an empty one.
        let is_applied = spec["podSelector"].is_null() || selects_pods(&spec["podSelector"]);
        let types = &spec["policyTypes"];
        let has_default_types = items(types).is_empty();
        isolates_ingress |= is_applied && (has_default_types || has(types, "Ingress"));
        if is_applied && (has(types, "Egress") || has_default_types && !items(&spec["egress"]).is_empty()) {
            isolates_egress = true;
            report.warn(format!(
                "{} limits egress: make sure that it allows the API server, or DNS and the Redis nodes",
                title(policy)
            ));
        }
        let mut changed = policy.clone();
        for rule in items_mut(&mut changed["spec"], "ingress").iter_mut().filter(|_| is_applied) {
            admit_proxy_ports(rule, ports, workload.pod);
        }
        // A client's policy applies to the port behind the Service.
        let names_pods = |rule: &&mut Value| items(&rule["to"]).iter().any(|peer| selects_pods(&peer["podSelector"]));
        for rule in items_mut(&mut changed["spec"], "egress").iter_mut().filter(names_pods) {
            admit_proxy_ports(rule, ports, workload.pod);
        }
        if changed != *policy {
            changes.insert(position, vec![changed]);
        }
    }
    // A policy for a direction isolates the pods in it, so only directions that are already isolated get a rule.
    let directions = [(isolates_ingress, "Ingress", "ingress", "from"), (isolates_egress, "Egress", "egress", "to")];
    let mut policy = workload.new_object(&format!("{GROUP}/v1"), KIND);
    policy["spec"]["podSelector"] = workload.new_pods();
    for (_, direction, rules, peers) in directions.into_iter().filter(|(is_isolated, ..)| *is_isolated) {
        push(&mut policy["spec"]["policyTypes"], direction.into());
        policy["spec"][rules] = json!([{peers: [{"podSelector": workload.new_pods()}], "ports": [tcp(ports.peer)]}]);
    }
    (ports.has_proxy() && (isolates_ingress || isolates_egress)).then_some(policy)
}

fn admit_proxy_ports(rule: &mut Value, ports: &Ports, pod: &Value) {
    for Proxied { number, proxy_port, name, .. } in &ports.proxied {
        let entries = || items(&rule["ports"]).iter().filter(|entry| is_tcp(entry));
        let names_app = |entry: &Value| ports.behind(&entry["port"], pod).is_some_and(|it| it.number == *number);
        let admits_app = entries().any(|entry| covers(entry, *number) || names_app(entry));
        let admits_proxy = entries().any(|entry| covers(entry, *proxy_port) || entry["port"] == *name);
        if admits_app && !admits_proxy {
            push(&mut rule["ports"], tcp(*proxy_port));
        }
    }
}

/// Returns true if an entry of a rule's `ports` includes this number.
fn covers(entry: &Value, number: u16) -> bool {
    let last = port_number(&entry["endPort"]);
    let range = port_number(&entry["port"]).map(|first| first..=last.unwrap_or(first));
    entry["port"].is_null() || range.is_some_and(|range| range.contains(&number))
}

fn tcp(port: u16) -> Value {
    json!({"port": port, "protocol": "TCP"})
}

/// Returns a headless Service for the peer port. A service mesh with strict mTLS allows connections to a pod's address
/// only on ports that such a Service lists.
pub(super) fn peer_service(workload: &Workload<'_>, ports: &Ports, report: &mut Report) -> Option<Value> {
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
    let mut service = workload.new_object("v1", "Service");
    service["spec"] = json!({
        "clusterIP": "None",
        "publishNotReadyAddresses": true,
        "selector": workload.new_pods()["matchLabels"],
        "ports": [entry],
    });
    Some(service)
}
