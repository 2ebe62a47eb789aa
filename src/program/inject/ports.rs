//! Finds the pod's ports that Services expose, and leads those Services to the proxy.
//!
//! As in the chart, a port's name moves to its proxy port. Kubernetes resolves a named `targetPort` for each pod, so a
//! rollout may change the proxy port's number, and objects outside the input that use the name reach the proxy too.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use super::fields::{
    all_containers, entries, has_labels, is_hook, is_tcp, items, items_mut, port_number, push, resolve_port, selects,
    text, title,
};
use super::probes::{PROBES, resolve_port_names};
use super::protocol::{Exposure, ProtocolHints};
use super::report::{Report, list};
use super::stream::Changes;
use super::workload::Workload;
use crate::program::proxy::Protocol;

const FIRST_PROXY_PORT: u16 = 9080;
/// The limit on proxied ports, each of which is compared with every Service and every rule of a NetworkPolicy.
const MAX_PORTS: usize = 256;
const LISTEN_PORT: u16 = 9797;
const PEER_PORT: u16 = 9798;
/// The label that a StatefulSet gives each pod.
const POD_NAME_LABEL: &str = "statefulset.kubernetes.io/pod-name";

/// A port of the pod that gets a proxy port.
pub(super) struct Proxied {
    pub(super) number: u16,
    pub(super) proxy_port: u16,
    pub(super) protocol: Protocol,
    /// The name of the proxy port.
    pub(super) name: String,
}

/// The ports of the new pods.
pub(super) struct Ports {
    /// The ports behind the proxy, with the app's own first. Without any, the pods get no proxy.
    pub(super) proxied: Vec<Proxied>,
    pub(super) listen: u16,
    pub(super) peer: u16,
}

impl Ports {
    /// Chooses the ports. `protocols` are those of `--port`, and `listen` is the port that the user has set, if any.
    pub(super) fn choose(
        workload: &Workload<'_>,
        protocols: &[(Protocol, u16)],
        listen: Option<u16>,
        report: &mut Report,
    ) -> Self {
        let exposures = exposures(workload, report);
        check_headless(&exposures, report);
        let mut numbers: Vec<u16> = exposures.iter().map(|it| it.number).collect::<BTreeSet<_>>().into_iter().collect();
        if numbers.len() > MAX_PORTS {
            let problem = format!("its Services lead to {} ports, and the limit is {MAX_PORTS}", numbers.len());
            report.reject(workload.object, format!("{problem}: remove unused ones from their spec.ports"));
            numbers.truncate(MAX_PORTS);
        }
        numbers.sort_by_key(|number| workload.other_containers().any(|other| declaration(other, *number).is_some()));
        for (_, number) in protocols.iter().filter(|(_, number)| !numbers.contains(number)) {
            let remedy = if numbers.is_empty() {
                "add its Service to the input".to_owned()
            } else {
                format!("use one of {}", list(&numbers))
            };
            report.reject(workload.object, format!("--port: no Service leads to the pod's port {number}: {remedy}"));
        }

        let mut used = used_ports(workload);
        used.extend(&numbers);
        if let Some(listen) = listen.filter(|listen| numbers.contains(listen)) {
            report.reject(workload.object, format!("REDLEADER_LISTEN has the app's port {listen}: choose another one"));
        }
        used.extend(listen);
        // Without a free port, the validation of the settings rejects 0.
        let mut free = |first: u16| (first..=u16::MAX).find(|port| used.insert(*port)).unwrap_or(0);
        let peer = free(PEER_PORT);
        let listen = listen.unwrap_or_else(|| free(LISTEN_PORT));

        let hints = ProtocolHints::find(workload, &exposures);
        let proxied = numbers.into_iter().map(|number| {
            let given = protocols.iter().rfind(|(_, given)| *given == number);
            let (protocol, reason) =
                given.map_or_else(|| hints.protocol(number), |(it, _)| (*it, "as given".to_owned()));
            let proxy_port = free(FIRST_PROXY_PORT);
            let label = protocol.as_str();
            report.note(format!("port {number} has the proxy port {proxy_port}, and is {label} {reason}"));
            let declared =
                all_containers(workload.pod).find_map(|container| declaration(container, number)?["name"].as_str());
            let name =
                declared.filter(|name| !name.is_empty()).map_or_else(|| format!("proxy-{number}"), str::to_owned);
            Proxied { number, proxy_port, protocol, name }
        });
        let ports = Self { proxied: proxied.collect(), listen, peer };
        if !ports.has_proxy() {
            report.note("no Service in the input leads to the pods, so they get the wrapper without the proxy");
        }
        ports
    }

    pub(super) fn has_proxy(&self) -> bool {
        !self.proxied.is_empty()
    }

    /// Returns the proxied port that a `targetPort` or a NetworkPolicy gives by number or by name.
    pub(super) fn behind(&self, port: &Value, pod: &Value) -> Option<&Proxied> {
        let number = pod_port(port, pod)?;
        self.proxied.iter().find(|proxied| proxied.number == number)
    }

    /// Changes the Services whose `targetPort` is not already the name of the proxy port.
    pub(super) fn redirect_services(&self, workload: &Workload<'_>, changes: &mut Changes, report: &mut Report) {
        let runs_pods = |object: &Value| text(&object["apiVersion"]) == "apps/v1" && !is_hook(object);
        let others =
            workload.in_namespace().filter(|(position, object)| *position != workload.position && runs_pods(object));
        let others: Vec<&Value> = others.map(|(_, object)| object).collect();
        // The Services share a few selectors, and one search for each keeps the time linear.
        let mut also_selected = BTreeMap::new();
        for (position, service) in services(workload) {
            let mut changed = service.clone();
            for entry in items_mut(&mut changed["spec"], "ports") {
                if let Some(proxied) = self.behind(target(entry), workload.pod) {
                    entry["targetPort"] = proxied.name.as_str().into();
                }
            }
            if changed == *service {
                continue;
            }
            let selector = &service["spec"]["selector"];
            let is_selected = |other: &&Value| has_labels(&other["spec"]["template"]["metadata"]["labels"], selector);
            let find_other = || others.iter().copied().find(is_selected);
            if let Some(other) = also_selected.entry(selector.to_string()).or_insert_with(find_other) {
                let problem = format!("spec.selector also matches the pods of {}, which have no proxy", title(other));
                let remedy = "narrow it, or name the port in both pods and use that name as the targetPort";
                report.reject(service, format!("{problem}: {remedy}"));
            }
            changes.insert(position, vec![changed]);
        }
    }

    /// Declares redleader's ports in the app's container of the new pod.
    pub(super) fn declare(&self, workload: &Workload<'_>, pod: &mut Value, report: &mut Report) {
        for list in ["containers", "initContainers"] {
            items_mut(pod, list).iter_mut().for_each(|container| self.give_up_names(container));
        }
        let own = [("redleader", self.listen), ("redleader-peer", self.peer)]
            .into_iter()
            .take(1 + usize::from(self.has_proxy()));
        let proxy_ports = self.proxied.iter().map(|proxied| (proxied.name.as_str(), proxied.proxy_port));
        for (name, number) in own.chain(proxy_ports) {
            let is_taken = |port: &Value| port["name"] == name || port["containerPort"] == number && is_tcp(port);
            if all_containers(pod).flat_map(|container| items(&container["ports"])).any(is_taken) {
                let problem = format!("redleader needs the port {number} and the port name {name}");
                report.reject(workload.object, format!("{problem}: change the container port that has one of them"));
            }
            let port = json!({"name": name, "containerPort": number, "protocol": "TCP"});
            push(&mut pod["containers"][workload.app_position]["ports"], port);
        }
    }

    /// Renames a container's proxied ports. Its probes and hooks get the numbers, so that they bypass the proxy.
    fn give_up_names(&self, container: &mut Value) {
        let original = container.clone();
        let moved = |port: &Value| {
            self.proxied.iter().find(|proxied| port["name"] == proxied.name && port["containerPort"] == proxied.number)
        };
        for port in items_mut(container, "ports") {
            if let Some(proxied) = moved(port) {
                port["name"] = format!("direct-{}", proxied.number).into();
            }
        }
        if *container == original {
            return;
        }
        let actions = PROBES
            .iter()
            .map(|probe| format!("/{probe}"))
            .chain(["postStart", "preStop"].map(|hook| format!("/lifecycle/{hook}")));
        for path in actions {
            if let Some(action) = container.pointer_mut(&path) {
                resolve_port_names(action, &original);
            }
        }
    }
}

/// Returns the Services that select the new pods.
fn services<'a>(workload: &Workload<'a>) -> impl Iterator<Item = (usize, &'a Value)> {
    workload.all("", "Service").filter(|(_, service)| {
        let selector = &service["spec"]["selector"];
        let has_selector = entries(selector).next().is_some() && service["spec"]["type"] != "ExternalName";
        has_selector && has_labels(&workload.new_labels, selector)
    })
}

fn exposures<'a>(workload: &Workload<'a>, report: &mut Report) -> Vec<Exposure<'a>> {
    let first_pod = format!("{}-0", text(&workload.object["metadata"]["name"]));
    let selects_first_pod = |service: &Value| service["spec"]["selector"][POD_NAME_LABEL] == first_pod;
    for (_, service) in workload.all("", "Service").filter(|(_, service)| selects_first_pod(service)) {
        let remedy = "select the labels of the pod template";
        report.reject(service, format!("spec.selector has {POD_NAME_LABEL}, which the new pods lack: {remedy}"));
    }
    let mut exposures = Vec::new();
    for (_, service) in services(workload) {
        if service["spec"]["externalTrafficPolicy"] == "Local" {
            let effect = "the app sees the proxy's address, and the client's only in X-Forwarded-For on an http port";
            report.warn(format!("{} has externalTrafficPolicy Local, but {effect}", title(service)));
        }
        for entry in items(&service["spec"]["ports"]) {
            if !is_tcp(entry) {
                let problem = format!(
                    "spec.ports has the {} port {}, and the proxy carries only TCP",
                    text(&entry["protocol"]),
                    entry["port"]
                );
                report.reject(service, format!("{problem}: remove the port"));
            } else if let Some(number) = pod_port(target(entry), workload.pod) {
                exposures.push(Exposure { service, entry, number });
            } else {
                report.warn(format!(
                    "{}: no container has the targetPort {}, so it stays without endpoints",
                    title(service),
                    target(entry)
                ));
            }
        }
    }
    exposures
}

/// Clients of a headless Service connect to the app's own port, which is closed on standbys.
fn check_headless(exposures: &[Exposure<'_>], report: &mut Report) {
    let (headless, others): (Vec<_>, Vec<_>) =
        exposures.iter().partition(|it| it.service["spec"]["clusterIP"] == "None");
    let reachable: BTreeSet<u16> = others.iter().map(|exposure| exposure.number).collect();
    for Exposure { service, number, .. } in headless {
        if reachable.contains(number) {
            let problem = format!("clients of the headless {} reach port {number} on standbys", title(service));
            report.warn(format!("{problem}, where it is closed: let them use the other Service"));
        } else {
            let remedy = "add a Service with a cluster IP for that port, and let the clients use it";
            report.reject(
                service,
                format!("spec.clusterIP is None, so clients of port {number} would bypass the proxy: {remedy}"),
            );
        }
    }
}

/// Returns the pod's port that an entry of a Service's `ports` leads to, as a number or a name.
fn target(entry: &Value) -> &Value {
    let given = &entry["targetPort"];
    if given.is_null() || *given == 0 || *given == "" { &entry["port"] } else { given }
}

fn pod_port(port: &Value, pod: &Value) -> Option<u16> {
    all_containers(pod).find_map(|container| resolve_port(port, container))
}

fn declaration(container: &Value, number: u16) -> Option<&Value> {
    items(&container["ports"]).iter().find(|port| port["containerPort"] == number && is_tcp(port))
}

/// Returns the ports on which the pod may listen. Declaring a port is optional, so every number in a container's
/// command and environment counts. A port that a NetworkPolicy admits counts too, because it would expose the proxy.
fn used_ports(workload: &Workload<'_>) -> BTreeSet<u16> {
    let fields = || ["command", "args", "env", "ports"].into_iter().chain(PROBES);
    let settings =
        all_containers(workload.pod).flat_map(|container| fields().map(|field| container[field].to_string()));
    let mut used = BTreeSet::new();
    for json in settings {
        used.extend(json.split(|ch: char| !ch.is_ascii_digit()).filter_map(|digits| digits.parse::<u16>().ok()));
    }
    let policies = workload.all("networking.k8s.io", "NetworkPolicy");
    let rules = policies.filter(|(_, policy)| selects(&policy["spec"]["podSelector"], &workload.new_labels));
    let ports = rules.flat_map(|(_, policy)| items(&policy["spec"]["ingress"])).flat_map(|rule| items(&rule["ports"]));
    used.extend(ports.filter_map(|port| port_number(&port["port"])));
    used
}
