//! Checks which Services and NetworkPolicies of the namespace the chart rejects with the proxy.
//!
//! These tests need Helm, but no cluster: a copy of the chart gets the objects from a stand-in for the template with
//! the `lookup`. The cluster case `own-objects` has the real one, also in the library chart.

use serde_json::{Value, json};

use crate::compatibility::{main_chart_with, render_lines};

const LOOKUP: &str = "redleader: proxy.enabled needs the permission to list Services and NetworkPolicies";
const APP: &str = "app.image=web,app.port=8080,proxy.enabled=true,redis.addresses={a},podLabels.tier=web";
const SECOND_PORT: &str = "app.ports[0].name=db,app.ports[0].port=5432,app.ports[0].proxy=tcp";
const TAKES_NUMBER: &str = "proxy.port=8080,app.port=8081";
const NO_VALUES: &str = "replicas=3";

/// Asserts that an install alongside these objects fails with all of `words`, or succeeds if there are none.
#[track_caller]
fn check(objects: &[Value], values: &str, words: &[&str]) {
    let of_kind = |kind: &str| Vec::from_iter(objects.iter().filter(|object| object["kind"] == kind));
    let found = json!({"services": of_kind("Service"), "policies": of_kind("NetworkPolicy")});
    let chart = main_chart_with("_found.tpl", &format!(r#"{{{{- define "{LOOKUP}" }}}}{found}{{{{ end }}}}"#));

    let flags = ["--namespace=shop", "--set", APP, "--set", values];
    match render_lines(chart.path().to_str().unwrap(), &flags) {
        Ok(_) => assert!(words.is_empty(), "{found} is accepted with {values}"),
        Err(err) => {
            let has_words = !words.is_empty() && words.iter().all(|word| err.contains(word));
            assert!(has_words, "{found} with {values}: expected {words:?}, but got {err}");
        }
    }
}

/// Returns an object with these fields of its spec replaced.
fn with(mut object: Value, fields: &Value) -> Value {
    object["spec"].as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
    object
}

fn in_release(mut object: Value, name: &str, namespace: &str) -> Value {
    let annotations = json!({"meta.helm.sh/release-name": name, "meta.helm.sh/release-namespace": namespace});
    object["metadata"]["annotations"] = annotations;
    object
}

fn service(port: u16, target: impl Into<Value>) -> Value {
    json!({"kind": "Service", "metadata": {"name": "mine"}, "spec": {
        "selector": {"app.kubernetes.io/instance": "r"},
        "ports": [{"port": port, "targetPort": target.into(), "protocol": "TCP"}],
    }})
}

fn ingress(rules: &[Value]) -> Value {
    let spec = json!({"podSelector": {}, "policyTypes": ["Ingress"], "ingress": rules});
    json!({"kind": "NetworkPolicy", "metadata": {"name": "mine"}, "spec": spec})
}

fn egress(rules: &[Value]) -> Value {
    with(ingress(&[]), &json!({"policyTypes": ["Egress"], "egress": rules}))
}

/// Returns a rule for one port and every client.
fn port(port: impl Into<Value>) -> Value {
    json!({"ports": [{"port": port.into(), "protocol": "TCP"}]})
}

fn from(mut rule: Value, peer: &Value) -> Value {
    rule["from"] = json!([peer]);
    rule
}

#[test]
#[ignore = "needs helm"]
fn a_service_must_not_reach_a_proxied_port_by_number() {
    let remedies =
        ["Service mine has targetPort 8080", "targetPort: app,", "proxy.port=8080", "targetPort: app-direct"];
    check(&[service(80, 8080)], NO_VALUES, &remedies);
    check(&[service(80, 8081)], TAKES_NUMBER, &["has targetPort 8081"]);
    // Only the first port can take a number.
    check(&[service(80, 5432)], SECOND_PORT, &["targetPort: db. If", "targetPort: direct-5432"]);

    check(&[service(8080, "app"), service(8080, "app-direct"), service(80, 9080), service(80, 9797)], NO_VALUES, &[]);
    check(&[service(80, 8080)], TAKES_NUMBER, &[]);
    check(&[service(80, 8080)], "proxy.enabled=false", &[]);
    check(&[service(80, 5432)], &format!("{SECOND_PORT},app.ports[0].proxy=none"), &[]);
}

#[test]
#[ignore = "needs helm"]
fn a_headless_service_bypasses_the_proxy_whatever_its_target() {
    let headless = |port, target: Value| with(service(port, target), &json!({"clusterIP": "None"}));

    for bypass in [headless(8080, "app".into()), headless(80, 8080.into())] {
        check(&[bypass], NO_VALUES, &["Service mine is headless", "targetPort: app-direct"]);
    }

    check(&[headless(8080, "app-direct".into()), headless(9080, "app".into())], NO_VALUES, &[]);
    check(&[headless(8080, 8080.into())], TAKES_NUMBER, &[]);
}

#[test]
#[ignore = "needs helm"]
fn only_services_that_select_the_replicas_from_outside_the_release_count() {
    let bypass = || service(80, 8080);
    let selecting = |selector: Value| with(bypass(), &json!({"selector": selector}));
    let leader = selecting(json!({"tier": "web", "redleader.dev/role": "leader"}));

    for found in [leader.clone(), in_release(bypass(), "other", "shop"), in_release(bypass(), "r", "other")] {
        check(&[found], NO_VALUES, &["Service mine"]);
    }

    let harmless = [
        in_release(bypass(), "r", "shop"),
        selecting(json!({"tier": "web", "app.kubernetes.io/instance": "other"})),
        selecting(json!({"tier": "web", "absent": ""})),
        selecting(Value::Null),
        with(bypass(), &json!({"type": "ExternalName"})),
        with(bypass(), &json!({"ports": [{"port": 80, "targetPort": 8080, "protocol": "UDP"}]})),
    ];
    check(&harmless, NO_VALUES, &[]);
    // These pods have no role label.
    check(&[leader], "mode=readiness", &[]);
}

#[test]
#[ignore = "needs helm"]
fn policies_that_admit_the_apps_number_must_admit_the_proxy_port() {
    let range = |first: u16, last: u16| json!({"ports": [{"port": first, "endPort": last, "protocol": "TCP"}]});
    let udp = json!({"ports": [{"port": 9080, "protocol": "UDP"}]});
    let remedies = ["NetworkPolicy mine admits clients to port 8080", "name app,", "proxy.port=8080", "9798"];

    for rules in [&[port(8080)][..], &[range(8000, 9079)], &[port(8080), udp]] {
        check(&[ingress(rules), ingress(&[port(9798)])], NO_VALUES, &remedies);
    }
    check(&[ingress(&[port("app"), port(5432), port(9798)])], SECOND_PORT, &["port 5432", "name db."]);

    let all_of_tcp = json!({"ports": [{"protocol": "TCP"}]});
    for added in [port("app"), port(9080), range(9000, 9080), all_of_tcp, json!({})] {
        check(&[ingress(&[port(8080), port(9798)]), ingress(&[added])], NO_VALUES, &[]);
    }
    check(&[ingress(&[port(8080), port(9798)])], TAKES_NUMBER, &[]);

    // Neither policy admits a client that the proxy would take away.
    check(&[ingress(&[]), ingress(&[port("app-direct"), port(9797)])], NO_VALUES, &[]);
}

#[test]
#[ignore = "needs helm"]
fn a_proxy_port_must_be_open_to_the_same_clients() {
    let team = json!({"matchLabels": {"team": "edge"}});
    let pods = json!({"matchLabels": {"app": "gateway"}});
    let local = json!({"podSelector": pods});
    let remote = json!({"namespaceSelector": team, "podSelector": pods});
    let block = json!({"ipBlock": {"cidr": "10.0.0.0/8"}});
    let namespace = json!({"podSelector": {}});
    let cluster = json!({"namespaceSelector": {}});

    for (client, admitted, is_enough) in [
        (&block, &block, true),
        (&local, &namespace, true),
        (&remote, &json!({"namespaceSelector": team}), true),
        (&remote, &cluster, true),
        (&remote, &namespace, false),
        (&remote, &local, false),
        (&block, &cluster, false),
    ] {
        let policy = ingress(&[from(port(8080), client), from(port("app"), admitted), port(9798)]);
        check(&[policy], NO_VALUES, if is_enough { &[] } else { &["but not to the proxy port 9080"] });
    }

    check(&[ingress(&[port(8080), from(json!({}), &namespace)])], NO_VALUES, &["but not to the proxy port 9080"]);
}

#[test]
#[ignore = "needs helm"]
fn policies_must_allow_the_peer_port_between_the_replicas() {
    let replicas = json!({"podSelector": {"matchLabels": {"tier": "web"}}});
    let others = json!({"podSelector": {"matchLabels": {"tier": "db"}}});
    let namespace = |name: &str| json!({"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": name}}});
    let namespaces = |key: &str, operator: &str, value: &str| json!({"namespaceSelector": {"matchExpressions": [{"key": key, "operator": operator, "values": [value]}]}});

    for (rule, is_enough) in [
        (from(port(9798), &replicas), true),
        (from(port("redleader-peer"), &namespace("shop")), true),
        (from(port(9797), &replicas), false),
        (from(port(9798), &others), false),
        (from(json!({}), &namespace("other")), false),
        (from(port(9798), &namespaces("kubernetes.io/metadata.name", "In", "shop")), true),
        (from(port(9798), &namespaces("kubernetes.io/metadata.name", "In", "other")), false),
        (from(port(9798), &namespaces("kubernetes.io/metadata.name", "NotIn", "shop")), false),
        // The chart does not know the namespace's other labels.
        (from(port(9798), &namespaces("team", "In", "web")), true),
    ] {
        check(&[ingress(&[port("app"), rule])], NO_VALUES, if is_enough { &[] } else { &["admit port 9798"] });
    }

    let to = |peer: &Value| json!({"to": [peer]});
    check(&[egress(&[port(6379), to(&others)])], NO_VALUES, &["NetworkPolicy mine", "allow egress to port 9798"]);
    check(&[egress(&[port(6379)]), egress(&[to(&replicas)])], NO_VALUES, &[]);
}

#[test]
#[ignore = "needs helm"]
fn only_policies_that_select_the_replicas_count() {
    let selecting = |key: &str, operator: &str, values: &[&str]| {
        let expression = json!({"key": key, "operator": operator, "values": values});
        with(ingress(&[port(8080)]), &json!({"podSelector": {"matchExpressions": [expression]}}))
    };

    for policy in [
        selecting("tier", "In", &["db", "web"]),
        selecting("absent", "NotIn", &[""]),
        selecting("tier", "Exists", &[]),
        selecting("absent", "DoesNotExist", &[]),
        selecting("redleader.dev/role", "In", &["standby"]),
    ] {
        check(&[policy], NO_VALUES, &["NetworkPolicy mine"]);
    }

    let harmless = [
        selecting("tier", "In", &["db"]),
        selecting("tier", "NotIn", &["web"]),
        selecting("absent", "Exists", &[]),
        selecting("tier", "DoesNotExist", &[]),
        in_release(ingress(&[port(8080)]), "r", "shop"),
        // Kubernetes ignores the rules of a type that is not listed.
        with(egress(&[json!({})]), &json!({"ingress": [port(8080)]})),
    ];
    check(&harmless, NO_VALUES, &[]);
}

#[test]
#[ignore = "needs helm"]
fn policies_of_the_release_count_as_they_will_be() {
    let blocks = || ingress(&[port(8080)]);
    let own_policy = |clients: &str| format!("networkPolicy.enabled=true,networkPolicy.appFrom{clients}");

    check(&[blocks()], &own_policy("=all"), &[]);
    for clients in ["=none", "[0].podSelector.matchLabels.app=gateway"] {
        check(&[blocks()], &own_policy(clients), &["NetworkPolicy mine", "but not to the proxy port 9080"]);
        // The chart's policy opens the peer port.
        check(&[ingress(&[port("app")])], &own_policy(clients), &[]);
    }
    let extra = "extraObjects[0].apiVersion=networking.k8s.io/v1,extraObjects[0].kind=NetworkPolicy";
    check(&[blocks(), egress(&[port(53)])], extra, &[]);

    // The chart's policy has no egress rules, and an upgrade without it deletes it.
    check(&[egress(&[port(53)])], &own_policy("=all"), &["allow egress"]);
    check(&[blocks(), in_release(ingress(&[json!({})]), "r", "shop")], NO_VALUES, &["NetworkPolicy mine"]);
}
