//! Checks the value `rolloutHandover`, and the probes that the charts pass to a sidecar.

use serde_json::{Value, json};

use crate::compatibility::{MAIN, OWN};
use crate::probes::{env, render, variable};

const READINESS: &str = "REDLEADER_APP_READINESS_PROBE";
const SELECTOR: &str = "REDLEADER_KUBE_SERVICE_SELECTOR";

/// Renders a sidecar in mode `readiness` with these further values.
fn sidecar(chart: &str, more: &[&Value]) -> Result<String, String> {
    render(chart, &[&[&json!({"mode": "readiness", "wrap": {"enabled": false}})], more].concat())
}

fn handover() -> Value {
    json!({"rolloutHandover": true})
}

#[test]
#[ignore = "needs helm"]
fn only_a_sidecar_that_cannot_read_its_pod_gets_the_probes() {
    let headers = json!([{"name": "Host", "value": "a \"b\" <"}, {"name": "X"}]);
    let get = json!({"port": "app", "path": "/a?b&c", "scheme": "HTTPS", "httpHeaders": headers});
    let values = json!({"app": {
        "readinessProbe": {"httpGet": get, "exec": null, "successThreshold": 2, "initialDelaySeconds": 0},
        "startupProbe": {"tcpSocket": {"port": 5432}, "failureThreshold": 1_000_000},
    }});
    for chart in [MAIN, OWN] {
        let manifest = sidecar(chart, &[&values]).unwrap();
        let host = "$(POD_PROBE_IP)";
        let get = json!({"host": host, "port": 8080, "path": "/a?b&c", "scheme": "HTTPS", "httpHeaders": headers});
        assert_eq!(variable(&manifest, READINESS), json!({"httpGet": get, "successThreshold": 2}));
        let startup = json!({"tcpSocket": {"host": host, "port": 5432}, "failureThreshold": 1_000_000});
        assert_eq!(variable(&manifest, "REDLEADER_APP_STARTUP_PROBE"), startup);
        assert!(manifest.find("name: POD_PROBE_IP").unwrap() < manifest.find(host).unwrap());

        for other in [json!({"mode": "label"}), json!({"mode": "gate"}), json!({"appReady": {"detect": false}})] {
            assert_eq!(variable(&sidecar(chart, &[&values, &other]).unwrap(), READINESS), Value::Null, "{other}");
        }
    }
}

#[test]
#[ignore = "needs helm"]
fn a_probe_that_the_sidecar_cannot_run_fails_only_with_the_handover() {
    for probe in [
        json!({"exec": {"command": ["/a"]}}),
        json!({"grpc": {"port": 8080}}),
        json!({"httpGet": {"port": "unknown"}}),
        json!({"httpGet": {"port": 9797, "path": "/readyz"}}),
        json!({"httpGet": {"port": 8080, "host": "127.0.0.1"}}),
        json!({"httpGet": {"port": 8080, "protocol": "HTTP2"}}),
        json!({"httpGet": {"port": 8080, "path": "/${PREFIX}/ready"}}),
        json!({"httpGet": {"port": 8080, "path": "/ready\n"}}),
        json!({"tcpSocket": {"port": 8080}, "periodSeconds": "${PERIOD}"}),
    ] {
        let values = json!({"app": {"readinessProbe": probe}});
        let manifest = sidecar(MAIN, &[&values]).unwrap();
        assert_eq!(variable(&manifest, READINESS), Value::Null, "{probe}");
        assert!(manifest.contains("only the app's port counts") && manifest.contains("appReady.check"), "{probe}");
        let has_unknown_port = manifest.contains("names the unknown port");
        let remedy = if has_unknown_port { "add that name to app.ports" } else { "use mode gate" };
        assert!(sidecar(MAIN, &[&values, &handover()]).unwrap_err().contains(remedy), "{probe}");
        sidecar(MAIN, &[&values, &handover(), &json!({"mode": "gate"})]).unwrap();
    }
}

#[test]
#[ignore = "needs helm"]
fn the_handover_sets_the_revision_and_the_strategy_except_in_mode_label() {
    assert!(sidecar(MAIN, &[]).unwrap().contains("--set rolloutHandover=true"));
    for chart in [MAIN, OWN] {
        for (values, applies) in [
            (json!({}), true),
            (json!({"mode": "gate"}), true),
            (json!({"rolloutHandover": false}), false),
            (json!({"mode": "label", "wrap": {"enabled": true}, "strategy": {"type": "Recreate"}}), false),
        ] {
            let manifest = sidecar(chart, &[&handover(), &values]).unwrap();
            assert_eq!(manifest.contains("REDLEADER_REVISION"), applies, "{values}");
            assert_eq!(manifest.contains("maxUnavailable: 99%"), applies, "{values}");
        }
    }
}

#[test]
#[ignore = "needs helm"]
fn the_handover_is_rejected_where_a_rollout_would_hang() {
    for (chart, values, expected) in [
        (MAIN, json!({"lease": {"enabled": true}, "redis": {"addresses": []}}), "lease.enabled"),
        (MAIN, json!({"wrap": {"enabled": true}}), "wrap.enabled"),
        (MAIN, json!({"strategy": {"type": "Recreate"}}), "remove the value strategy"),
        (OWN, json!({"workload": {"kind": "StatefulSet"}}), "needs a Deployment"),
        (MAIN, json!({"appReady": {"detect": false}}), "appReady.detect"),
        (MAIN, env("REDLEADER_APP_DETECT", "off"), "app detection"),
        (MAIN, json!({"app": {"port": null, "ports": []}}), "app.port or app.readinessProbe"),
        (MAIN, json!({"replicas": 101}), "at most 100"),
        (MAIN, json!({"extraContainers": [{"name": "b", "image": "b"}]}), "use mode gate"),
    ] {
        let error = sidecar(chart, &[&values, &handover()]).unwrap_err();
        assert!(error.contains("rolloutHandover") && error.contains(expected), "{values}: {error}");
        sidecar(chart, &[&values]).unwrap();
    }
}

#[test]
#[ignore = "needs helm"]
fn a_sidecar_that_reads_its_pod_accepts_any_probe_and_container() {
    let values = json!({
        "publish": {"label": true},
        "app": {"readinessProbe": {"grpc": {"port": 8080}}},
        "extraContainers": [{"name": "b", "image": "b"}],
    });
    assert!(!sidecar(MAIN, &[&values, &handover()]).unwrap().contains("The sidecar cannot run"));
}

#[test]
#[ignore = "needs helm"]
fn replicas_that_read_their_pods_get_the_selector_of_the_service() {
    const WARNING: &str = "--set publish.label=true";
    let label = json!({"mode": "label"});
    for (values, is_set) in [
        (json!({}), true),
        (json!({"wrap": {"enabled": true}, "proxy": {"enabled": true}}), true),
        (json!({"mode": "gate"}), true),
        (json!({"mode": "readiness", "publish": {"label": true}}), true),
        (json!({"app": {"port": null, "ports": []}}), false),
        (json!({"appReady": {"detect": false}}), false),
        (json!({"service": {"spec": {"publishNotReadyAddresses": true}}}), false),
    ] {
        let output = sidecar(MAIN, &[&label, &values]).unwrap();
        let expected = is_set.then(|| selector_of_service(&output));
        assert_eq!(selector_in_pod(&output), expected, "{values}");
        assert!(!output.contains(WARNING), "{values}");
    }

    let without_access = sidecar(MAIN, &[]).unwrap();
    assert!(without_access.contains(WARNING) && !without_access.contains(SELECTOR));
    assert_eq!(variable(&sidecar(MAIN, &[&label, &env(SELECTOR, "")]).unwrap(), SELECTOR), "");
    assert_eq!(variable(&sidecar(OWN, &[&label]).unwrap(), SELECTOR), Value::Null);
    assert_eq!(variable(&sidecar(OWN, &[&label, &env(SELECTOR, "app=web")]).unwrap(), SELECTOR), "app=web");
}

#[test]
#[ignore = "needs helm"]
fn the_notes_warn_if_a_gated_service_includes_unready_pods() {
    for (mode, includes_unready, warns) in
        [("readiness", true, true), ("gate", true, true), ("label", true, false), ("gate", false, false)]
    {
        let values = json!({"mode": mode, "service": {"spec": {"publishNotReadyAddresses": includes_unready}}});
        let output = sidecar(MAIN, &[&values]).unwrap();
        assert_eq!(output.contains("WARNING: Every replica gets"), warns, "{values}");
        assert_eq!(output.contains("Requests to the leader go to"), !warns, "{values}");
    }
}

#[test]
#[ignore = "needs helm"]
fn the_selector_follows_labels_that_change_after_the_rendering() {
    let output = sidecar(MAIN, &[&json!({"mode": "label"})]).unwrap();
    let renamed = output.replace("app.kubernetes.io/component: replica", "app.kubernetes.io/component: shop");

    assert!(selector_of_service(&renamed).contains("component=shop"));
    assert_eq!(selector_in_pod(&renamed), Some(selector_of_service(&renamed)));
}

/// Returns the object from this template.
pub(crate) fn object(output: &str, template: &str) -> Value {
    let manifest = output.split("\nNOTES:").next().unwrap();
    let document = manifest.split("\n---\n").find(|document| document.contains(template)).unwrap();
    redleader::internals::inject::objects(document).unwrap().remove(0)
}

/// Returns the selector after the kubelet has expanded its references to the pod's labels.
fn selector_in_pod(output: &str) -> Option<String> {
    let template = &object(output, "templates/deployment.yaml")["spec"]["template"];
    let containers = ["initContainers", "containers"].map(|field| &template["spec"][field]);
    let containers = containers.into_iter().filter_map(Value::as_array).flatten();
    let env = Vec::from_iter(containers.filter_map(|container| container["env"].as_array()).flatten());

    let position = env.iter().position(|variable| variable["name"] == SELECTOR)?;
    let mut selector = env[position]["value"].as_str().unwrap().to_owned();
    // Only earlier environment variables are expanded.
    for variable in &env[..position] {
        let path = variable["valueFrom"]["fieldRef"]["fieldPath"].as_str().unwrap_or_default();
        let Some(key) = path.strip_prefix("metadata.labels['") else { continue };
        let value = template["metadata"]["labels"][key.trim_end_matches("']")].as_str().unwrap();
        selector = selector.replace(&format!("$({})", variable["name"].as_str().unwrap()), value);
    }
    Some(selector)
}

fn selector_of_service(output: &str) -> String {
    let service = object(output, "templates/service.yaml");
    let labels = service["spec"]["selector"].as_object().unwrap().iter();
    let mut labels = Vec::from_iter(labels.map(|(key, value)| format!("{key}={}", value.as_str().unwrap())));
    labels.sort();
    labels.join(",")
}
