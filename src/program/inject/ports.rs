//! Gives each exposed port a proxy port, and leads the Services there.
//!
//! As in the chart, a port's name moves to its proxy port. Kubernetes resolves a named `targetPort` for each pod, so a
//! rollout may change the proxy port's number, and objects outside the input that use the name reach the proxy too.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::api::core::v1::{Container, ContainerPort, HTTPGetAction, TCPSocketAction};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use serde_json::{Value, json};

use super::edit::{Changes, changed, push};
use super::free_ports::FreePorts;
use super::object::{Object, items, service_selects, text};
use super::other_workloads::OtherWorkload;
use super::pod::{all_containers, container_port, declaration, is_tcp, probes};
use super::policies::Rule;
use super::protocol::ProtocolHints;
use super::report::{Report, list};
use super::services::{Exposure, target};
use super::workload::Workload;
use crate::program::proxy::Protocol;

const FIRST_PROXY_PORT: u16 = 9080;
/// The limit on proxied ports, each of which is compared with every Service and every rule of a NetworkPolicy.
const MAX_PORTS: usize = 256;
const LISTEN_PORT: u16 = 9797;
const PEER_PORT: u16 = 9798;

/// A port of the pod that gets a proxy port.
pub(super) struct Proxied {
    pub(super) number: u16,
    pub(super) proxy_port: u16,
    pub(super) protocol: Protocol,
    /// The name of the proxy port.
    pub(super) name: String,
}

impl Proxied {
    /// Describes what a rule that names the app's port needs, for messages.
    pub(super) fn addition(&self) -> String {
        format!("{} alongside {}", self.proxy_port, self.number)
    }
}

/// The ports of the new pods.
pub(super) struct Ports<'a> {
    /// The ports of the Services that lead to the pods.
    pub(super) exposures: Vec<Exposure<'a>>,
    /// The ports behind the proxy, with the app's own first. Without any, the pods get no proxy.
    pub(super) proxied: Vec<Proxied>,
    pub(super) listen: u16,
    pub(super) peer: u16,
}

impl<'a> Ports<'a> {
    /// Chooses the ports. `protocols` are those of `--port`, and `listen` is the port that the user has set, if any.
    /// Returns `None` if too few are free.
    pub(super) fn choose(
        workload: &Workload<'_>,
        exposures: Vec<Exposure<'a>>,
        rules: &[Rule<'_>],
        protocols: &[(Protocol, u16)],
        listen: Option<u16>,
        report: &mut Report,
    ) -> Option<Self> {
        let numbers = exposed_numbers(workload, &exposures, report);
        for (_, number) in protocols.iter().filter(|(_, number)| !numbers.contains(number)) {
            let remedy = if numbers.is_empty() {
                "add its Service to the input".to_owned()
            } else {
                format!("use one of {}", list(&numbers))
            };
            report.reject(workload.object, format!("--port: no Service leads to the pod's port {number}: {remedy}"));
        }
        if let Some(listen) = listen.filter(|listen| numbers.contains(listen)) {
            report.reject(workload.object, format!("REDLEADER_LISTEN has the app's port {listen}: choose another one"));
        }

        let hints = ProtocolHints::find(workload, &exposures, report);
        let mut free = FreePorts::new(&workload.pod, rules, numbers.iter().copied().chain(listen));
        let mut take = |preferred, app_ports: &[u16], report: &mut Report| {
            let port = free.take(preferred, app_ports);
            if port.is_none() {
                let problem = "every free port is in a NetworkPolicy's range whose clients may not reach the app";
                report.reject(workload.object, format!("{problem}: narrow the range with its port and endPort"));
            }
            port
        };

        let peer = take(PEER_PORT, &numbers, report)?;
        let listen = listen.or_else(|| take(LISTEN_PORT, &numbers, report))?;

        let mut proxied = Vec::new();
        for number in numbers {
            let given = protocols.iter().rfind(|(_, given)| *given == number);
            let (protocol, reason) = match (given, hints.reason_for_http(number)) {
                (Some((protocol, _)), _) => (*protocol, "as given".to_owned()),
                (None, Ok(reason)) => (Protocol::Http, reason),
                (None, Err(problem)) => {
                    // The port stays in the list, so that the same run finds all other problems.
                    report.reject(workload.object, problem);
                    (Protocol::Tcp, String::new())
                }
            };
            let proxy_port = take(FIRST_PROXY_PORT, &[number], report)?;
            report
                .note(format!("port {number} has the proxy port {proxy_port}, and is {} {reason}", protocol.as_str()));

            let declared = all_containers(&workload.pod).find_map(|it| declaration(it, number)?.name.clone());
            let name = declared.filter(|name| !name.is_empty()).unwrap_or_else(|| format!("proxy-{number}"));
            proxied.push(Proxied { number, proxy_port, protocol, name });
        }

        if proxied.is_empty() {
            report.note(
                "no Service in the input leads to the pods, so they get the wrapper without the proxy, and standbys \
                 are Ready although they do not run the app: if a Service selects the pods, add it to the input",
            );
        }
        Some(Self { exposures, proxied, listen, peer })
    }

    pub(super) fn has_proxy(&self) -> bool {
        !self.proxied.is_empty()
    }

    /// Returns the proxied port with this number of the app's.
    pub(super) fn find(&self, number: u16) -> Option<&Proxied> {
        self.proxied.iter().find(|proxied| proxied.number == number)
    }

    /// Returns a Service that sends requests through the proxy to a pod that is not Ready.
    pub(super) fn service_for_unready_pods(&self) -> Option<&Object<'a>> {
        let mut services = self.exposures.iter().filter(|it| !it.is_headless()).map(|it| it.service);
        services.find(|service| service.spec.publish_not_ready_addresses == Some(true)).map(|service| service.object)
    }

    /// Changes the Services whose `targetPort` is not already the name of the proxy port.
    pub(super) fn redirect_services(&self, others: &[OtherWorkload<'_>], changes: &mut Changes, report: &mut Report) {
        // The Services share a few selectors, and one search for each keeps the time linear.
        let mut also_selected = BTreeMap::new();
        for Exposure { service, entry, position, number } in &self.exposures {
            let Some(proxied) = self.find(*number) else { continue };
            if target(entry) == IntOrString::String(proxied.name.clone()) {
                continue;
            }

            let selector = service.spec.selector.as_ref();
            let is_selected =
                |it: &&OtherWorkload<'_>| it.object.group == "apps" && service_selects(selector, &it.labels);
            let other = also_selected.entry(selector).or_insert_with(|| others.iter().find(is_selected));
            // A Service with several ports gets one error.
            if let Some(other) = *other
                && !changes.contains_key(&service.object.position)
            {
                let title = other.object.title();
                let problem = format!("spec.selector also matches the pods of {title}, which have no proxy");
                let remedy = "narrow it, or name the port in both pods and use that name as the targetPort";
                report.reject(service.object, format!("{problem}: {remedy}"));
            }

            changed(changes, service.object)["spec"]["ports"][position]["targetPort"] = proxied.name.as_str().into();
        }
    }

    /// Declares redleader's ports in the app's container of the new pod.
    pub(super) fn declare(&self, workload: &Workload<'_>, pod: &mut Value, report: &mut Report) {
        let init_containers = items(&workload.pod.init_containers);
        for (field, containers) in [("containers", &workload.pod.containers[..]), ("initContainers", init_containers)] {
            for (at, container) in containers.iter().enumerate() {
                self.give_up_names(container, &mut pod[field][at]);
            }
        }

        let own = [("redleader", self.listen), ("redleader-peer", self.peer)];
        let own = own.into_iter().take(1 + usize::from(self.has_proxy()));
        let proxy_ports = self.proxied.iter().map(|proxied| (proxied.name.as_str(), proxied.proxy_port));
        let declared: Vec<&ContainerPort> = all_containers(&workload.pod).flat_map(|it| items(&it.ports)).collect();
        let mut names: BTreeSet<&str> =
            declared.iter().filter(|port| self.moved(port).is_none()).map(|port| text(&port.name)).collect();

        for (name, number) in own.chain(proxy_ports) {
            let has_number = |port: &&ContainerPort| port.container_port == i32::from(number) && is_tcp(&port.protocol);
            if !names.insert(name) || declared.iter().any(has_number) {
                let problem = format!("redleader needs the port {number} and the port name {name}");
                report.reject(workload.object, format!("{problem}: change the container port that has one of them"));
            }

            let port = json!({"name": name, "containerPort": number, "protocol": "TCP"});
            push(&mut pod["containers"][workload.app_position]["ports"], port);
        }
    }

    /// Returns the proxied port that takes the name of this declaration.
    fn moved(&self, port: &ContainerPort) -> Option<&Proxied> {
        self.proxied.iter().find(|it| text(&port.name) == it.name && port.container_port == i32::from(it.number))
    }

    /// Renames a container's proxied ports. Its probes and hooks get the numbers, so that they bypass the proxy.
    fn give_up_names(&self, original: &Container, container: &mut Value) {
        let ports = items(&original.ports);
        for (at, proxied) in ports.iter().enumerate().filter_map(|(at, port)| Some((at, self.moved(port)?))) {
            container["ports"][at]["name"] = format!("direct-{}", proxied.number).into();
        }
        if ports.iter().all(|port| self.moved(port).is_none()) {
            return;
        }
        for (field, probe) in probes(original) {
            write_port_numbers(probe.http_get.as_ref(), probe.tcp_socket.as_ref(), original, &mut container[field]);
        }
        let Some(lifecycle) = &original.lifecycle else { return };
        for (field, hook) in [("postStart", &lifecycle.post_start), ("preStop", &lifecycle.pre_stop)] {
            if let Some(hook) = hook {
                let handler = &mut container["lifecycle"][field];
                write_port_numbers(hook.http_get.as_ref(), hook.tcp_socket.as_ref(), original, handler);
            }
        }
    }
}

/// Returns the pod's ports that Services lead to, with those of other containers last.
fn exposed_numbers(workload: &Workload<'_>, exposures: &[Exposure<'_>], report: &mut Report) -> Vec<u16> {
    let mut numbers = Vec::from_iter(exposures.iter().map(|it| it.number).collect::<BTreeSet<_>>());
    if numbers.len() > MAX_PORTS {
        let problem = format!("its Services lead to {} ports, and the limit is {MAX_PORTS}", numbers.len());
        report.reject(workload.object, format!("{problem}: remove unused ones from their spec.ports"));
        numbers.truncate(MAX_PORTS);
    }
    numbers.sort_by_key(|number| workload.other_containers().any(|other| declaration(other, *number).is_some()));
    numbers
}

/// Replaces the port name in a probe or a hook with the number that it has in the original container.
fn write_port_numbers(
    http: Option<&HTTPGetAction>,
    tcp: Option<&TCPSocketAction>,
    original: &Container,
    handler: &mut Value,
) {
    for (field, port) in [("httpGet", http.map(|it| &it.port)), ("tcpSocket", tcp.map(|it| &it.port))] {
        if let Some(number) = port.and_then(|port| container_port(port, original)) {
            handler[field]["port"] = number.into();
        }
    }
}
