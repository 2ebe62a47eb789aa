//! Infers the protocol of the app's ports. `tcp` carries anything, so any hint at another protocol outweighs HTTP.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::fields::{all_containers, entries, items, name, resolve_port, text, title};
use super::probes::PROBES;
use super::workload::Workload;
use crate::program::proxy::Protocol;

/// Words in a port's name that stand for TLS or HTTP/2.
const OTHER_WORDS: [&str; 9] = ["https", "tls", "ssl", "wss", "grpc", "h2", "h2c", "http2", "tcp"];
/// Parts of the annotations whose value is the protocol with which an ingress controller connects.
const PROTOCOL_ANNOTATIONS: [&str; 5] =
    ["backend-protocol", "serversscheme", "server-proto", "konghq.com/protocol", "app-protocols"];
/// Parts of the annotations that turn on TLS or HTTP/2 for that connection.
const OTHER_ANNOTATIONS: [&str; 6] =
    ["passthrough", "upstream-protocol", "ssl-services", "grpc-services", "server-ssl", "secure-backends"];

/// The hints that the input has for the protocol of each port.
#[derive(Default)]
pub(super) struct ProtocolHints {
    http: BTreeMap<u16, String>,
    other: BTreeMap<u16, String>,
}

/// A port of a Service that leads to a port of the pod.
pub(super) struct Exposure<'a> {
    pub(super) service: &'a Value,
    /// The entry of the Service's `ports`.
    pub(super) entry: &'a Value,
    /// The pod's port.
    pub(super) number: u16,
}

impl ProtocolHints {
    pub(super) fn find(workload: &Workload<'_>, exposures: &[Exposure<'_>]) -> Self {
        let mut hints = Self::default();
        for Exposure { service, entry, number } in exposures {
            hints.read_service_port(service, entry, *number);
        }
        all_containers(workload.pod).for_each(|container| hints.read_container(container));
        let mut by_service: BTreeMap<&str, Vec<&Exposure<'_>>> = BTreeMap::new();
        for exposure in exposures {
            by_service.entry(name(exposure.service)).or_default().push(exposure);
        }
        for (_, route) in workload.in_namespace() {
            for (service, port) in backends(route) {
                let is_meant =
                    |it: &&&Exposure<'_>| port.is_null() || it.entry["port"] == *port || it.entry["name"] == *port;
                let is_http = matches!(text(&route["kind"]), "Ingress" | "HTTPRoute") && !is_annotated_as_other(route);
                for exposure in by_service.get(service).into_iter().flatten().filter(is_meant) {
                    hints.add(exposure.number, is_http, title(route));
                }
            }
        }
        hints
    }

    /// Returns a port's protocol, and the reason for it.
    pub(super) fn protocol(&self, number: u16) -> (Protocol, String) {
        match (self.other.get(&number), self.http.get(&number)) {
            (Some(hint), _) => (Protocol::Tcp, format!("because of {hint}")),
            (None, Some(hint)) => (Protocol::Http, format!("because of {hint}")),
            (None, None) => (Protocol::Tcp, format!("by default; if it is plain HTTP/1.1, add --port http:{number}")),
        }
    }

    fn add(&mut self, number: u16, is_http: bool, hint: String) {
        let hints = if is_http { &mut self.http } else { &mut self.other };
        hints.entry(number).or_insert(hint);
    }

    fn read_service_port(&mut self, service: &Value, entry: &Value, number: u16) {
        if let Some(protocol) = entry["appProtocol"].as_str() {
            let is_http = ["http", "kubernetes.io/ws"].contains(&protocol.to_lowercase().as_str());
            self.add(number, is_http, format!("its appProtocol {protocol}"));
        }
        if is_annotated_as_other(service) {
            self.add(number, false, format!("an annotation of {}", title(service)));
        }
        self.read_name(text(&entry["name"]), number);
    }

    fn read_name(&mut self, name: &str, number: u16) {
        let words: BTreeSet<&str> = name.split('-').collect();
        let is_other = OTHER_WORDS.iter().any(|word| words.contains(word));
        if is_other || words.contains("http") {
            self.add(number, !is_other, format!("its name {name}"));
        }
    }

    fn read_container(&mut self, container: &Value) {
        for port in items(&container["ports"]) {
            if let Some(number) = resolve_port(&port["containerPort"], container) {
                self.read_name(text(&port["name"]), number);
            }
        }
        for (field, handler) in PROBES.iter().flat_map(|field| [(field, "httpGet"), (field, "grpc")]) {
            let action = &container[field][handler];
            if let Some(number) = resolve_port(&action["port"], container) {
                self.add(number, handler == "httpGet" && action["scheme"] != "HTTPS", format!("the {field}"));
            }
        }
    }
}

/// Returns the name and the port of each Service to which an object routes requests. A null port means all.
fn backends(route: &Value) -> Vec<(&str, &Value)> {
    let spec = &route["spec"];
    let rules = items(&spec["rules"]).iter();
    match text(&route["kind"]) {
        "Ingress" => {
            let in_rules = rules.flat_map(|rule| items(&rule["http"]["paths"])).map(|path| &path["backend"]);
            let services = in_rules.chain([&spec["defaultBackend"]]).map(|backend| &backend["service"]);
            let port = |port| -> &Value { entries(port).map(|(_, value)| value).next().unwrap_or(&Value::Null) };
            services.map(|service| (text(&service["name"]), port(&service["port"]))).collect()
        }
        "HTTPRoute" | "GRPCRoute" | "TLSRoute" => {
            let services = rules.flat_map(|rule| items(&rule["backendRefs"]));
            services.map(|service| (text(&service["name"]), &service["port"])).collect()
        }
        "BackendTLSPolicy" => {
            items(&spec["targetRefs"]).iter().map(|it| (text(&it["name"]), &it["sectionName"])).collect()
        }
        _ => Vec::new(),
    }
}

/// Returns true if an annotation makes an ingress controller connect with anything but plain HTTP/1.1.
fn is_annotated_as_other(object: &Value) -> bool {
    entries(&object["metadata"]["annotations"]).any(|(key, value)| {
        let is_any = |parts: &[&str]| parts.iter().any(|part| key.contains(part));
        let value = text(value).to_lowercase();
        is_any(&PROTOCOL_ANNOTATIONS) && !matches!(value.as_str(), "http" | "http1" | "h1")
            || is_any(&OTHER_ANNOTATIONS) && value != "false"
    })
}
