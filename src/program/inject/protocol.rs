//! Infers which of the app's ports are `http`. Any hint at another protocol outweighs those at HTTP.
//!
//! `tcp` is never inferred, because it makes remote clients look local to the app.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::api::core::v1::{Container, ServicePort};
use k8s_openapi::api::networking::v1::{Ingress, IngressSpec};
use serde::Deserialize;

use super::object::{Object, annotations, items, text};
use super::pod::{all_containers, container_port, port_number, probes};
use super::report::Report;
use super::services::Exposure;
use super::workload::Workload;

/// Words in a port's name that stand for TLS or HTTP/2.
const OTHER_WORDS: [&str; 9] = ["https", "tls", "ssl", "wss", "grpc", "h2", "h2c", "http2", "tcp"];
/// Parts of the annotations whose value is the protocol with which an ingress controller connects.
const PROTOCOL_ANNOTATIONS: [&str; 5] =
    ["backend-protocol", "serversscheme", "server-proto", "konghq.com/protocol", "app-protocols"];
/// Parts of the annotations that turn on TLS, HTTP/2 or the PROXY protocol for the connection to the pod.
const OTHER_ANNOTATIONS: [&str; 9] = [
    "passthrough",
    "upstream-protocol",
    "ssl-services",
    "grpc-services",
    "server-ssl",
    "secure-backends",
    "proxy-protocol",
    "proxyprotocol",
    "send-proxy",
];
/// The attribute of an AWS target group that turns on the PROXY protocol, in the value of an annotation.
const PROXY_PROTOCOL_ATTRIBUTE: &str = "proxy_protocol_v2.enabled=true";
/// The kinds of the Gateway API that show a backend's protocol.
const GATEWAY_KINDS: [&str; 4] = ["HTTPRoute", "GRPCRoute", "TLSRoute", "BackendTLSPolicy"];

/// The hints that the input has for the protocol of each port.
#[derive(Default)]
pub(super) struct ProtocolHints {
    http: BTreeMap<u16, String>,
    /// The probes that use HTTP/1.1, which says nothing about the version that clients use.
    probed: BTreeMap<u16, String>,
    other: BTreeMap<u16, String>,
}

/// The fields of the Gateway API's kinds that name Services.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct GatewaySpec {
    rules: Vec<GatewayRule>,
    target_refs: Vec<Backend>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct GatewayRule {
    backend_refs: Vec<Backend>,
}

/// A Service to which an object routes requests. Without a port's number or name, it means all ports.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Backend {
    name: String,
    port: Option<i32>,
    #[serde(rename = "sectionName")]
    port_name: Option<String>,
}

impl Backend {
    fn means(&self, entry: &ServicePort) -> bool {
        match (self.port, &self.port_name) {
            (Some(port), _) => entry.port == port,
            (None, Some(name)) => text(&entry.name) == name,
            (None, None) => true,
        }
    }
}

impl ProtocolHints {
    pub(super) fn find(workload: &Workload<'_>, exposures: &[Exposure<'_>], report: &mut Report) -> Self {
        let mut hints = Self::default();
        let mut by_service: BTreeMap<&str, Vec<&Exposure<'_>>> = BTreeMap::new();
        for exposure in exposures {
            hints.read_service_port(exposure);
            by_service.entry(exposure.service.object.name()).or_default().push(exposure);
        }

        all_containers(&workload.pod).for_each(|container| hints.read_container(container));

        for route in workload.in_namespace().filter(|object| !object.is_hook()) {
            // A route is only a hint, so one that cannot be read is no reason to reject the input.
            let backends = backends(route).unwrap_or_else(|problem| {
                report.warn(format!("{} is ignored for the choice of protocols, because {problem}", route.title()));
                Vec::new()
            });
            for backend in backends {
                let is_http = matches!(route.kind, "Ingress" | "HTTPRoute") && !is_annotated_as_other(route);
                let of_service = by_service.get(backend.name.as_str()).into_iter().flatten();
                for exposure in of_service.filter(|exposure| backend.means(exposure.entry)) {
                    hints.add(exposure.number, is_http, route.title());
                }
            }
        }
        hints
    }

    /// Returns the reason why a port is `http`, or else the problem and the choice that the user has to make.
    pub(super) fn reason_for_http(&self, number: u16) -> Result<String, String> {
        let problem = match (self.other.get(&number), self.http.get(&number), self.probed.get(&number)) {
            (None, Some(hint), _) => return Ok(format!("because of {hint}")),
            (None, None, Some(probe)) => {
                return Ok(format!("because of {probe}; if clients also use HTTP/2, add --port tcp:{number}"));
            }
            (Some(hint), _, _) => format!("port {number} may not be plain HTTP/1.1, because of {hint}"),
            (None, None, None) => format!("the protocol of port {number} is unknown"),
        };
        Err(format!(
            "{problem}: add --port http:{number} for plain HTTP/1.1, or else --port tcp:{number}, with which the app \
             sees its own pod as every client"
        ))
    }

    fn add(&mut self, number: u16, is_http: bool, hint: String) {
        let hints = if is_http { &mut self.http } else { &mut self.other };
        hints.entry(number).or_insert(hint);
    }

    fn read_service_port(&mut self, exposure: &Exposure<'_>) {
        let Exposure { service, entry, number, .. } = *exposure;
        if let Some(protocol) = &entry.app_protocol {
            let is_http = ["http", "kubernetes.io/ws"].contains(&protocol.to_lowercase().as_str());
            self.add(number, is_http, format!("its appProtocol {protocol}"));
        }
        if is_annotated_as_other(service.object) {
            self.add(number, false, format!("an annotation of {}", service.object.title()));
        }
        self.read_name(text(&entry.name), number);
    }

    fn read_name(&mut self, name: &str, number: u16) {
        let words: BTreeSet<&str> = name.split('-').collect();
        let is_other = OTHER_WORDS.iter().any(|word| words.contains(word));
        if is_other || words.contains("http") {
            self.add(number, !is_other, format!("its name {name}"));
        }
    }

    fn read_container(&mut self, container: &Container) {
        for port in items(&container.ports) {
            if let Some(number) = port_number(port.container_port) {
                self.read_name(text(&port.name), number);
            }
        }
        for (field, probe) in probes(container) {
            if let Some(number) = probe.grpc.as_ref().and_then(|grpc| port_number(grpc.port)) {
                self.add(number, false, format!("the {field}"));
            }
            let Some(get) = &probe.http_get else { continue };
            if let Some(number) = container_port(&get.port, container) {
                let hints = if text(&get.scheme) == "HTTPS" { &mut self.other } else { &mut self.probed };
                hints.entry(number).or_insert_with(|| format!("the {field}"));
            }
        }
    }
}

/// Returns the Services to which an object routes requests.
fn backends(route: &Object<'_>) -> Result<Vec<Backend>, String> {
    if GATEWAY_KINDS.contains(&route.kind) {
        let GatewaySpec { rules, target_refs } = route.spec()?;
        return Ok(rules.into_iter().flat_map(|rule| rule.backend_refs).chain(target_refs).collect());
    }
    if !route.is::<Ingress>() {
        return Ok(Vec::new());
    }
    let spec: IngressSpec = route.spec()?;
    let paths = spec.rules.into_iter().flatten().filter_map(|rule| rule.http).flat_map(|http| http.paths);
    let services = paths.map(|path| path.backend).chain(spec.default_backend).filter_map(|backend| backend.service);
    let backends = services.map(|service| {
        let port = service.port.unwrap_or_default();
        Backend { name: service.name, port: port.number, port_name: port.name }
    });
    Ok(backends.collect())
}

/// Returns true if an annotation makes an ingress controller or a load balancer connect with anything but plain
/// HTTP/1.1.
fn is_annotated_as_other(object: &Object<'_>) -> bool {
    annotations(&object.metadata).any(|(key, value)| {
        let is_any = |parts: &[&str]| parts.iter().any(|part| key.contains(part));
        let value = value.to_lowercase();
        is_any(&PROTOCOL_ANNOTATIONS) && !matches!(value.as_str(), "http" | "http1" | "h1")
            || is_any(&OTHER_ANNOTATIONS) && !matches!(value.as_str(), "false" | "off" | "none")
            || value.contains(PROXY_PROTOCOL_ATTRIBUTE)
    })
}
