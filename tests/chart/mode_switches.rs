//! Checks upgrades to and from mode `all`. These tests need Helm, but no cluster.
//!
//! Helm's `lookup` finds nothing without an API server, so a copy of the chart gets the running Deployment from a
//! stand-in for that one template. The cluster case `all-from-label` has the real lookup, and an unfinished rollout.

use serde_json::{Value, json};

use crate::compatibility::{MAIN, main_chart_with, render, render_lines};
use crate::handover::object;

const APP: &str = "app.image=web,app.port=8080,proxy.enabled=false";
const WRAPPER: &str = "wrap.enabled=true,app.command={a}";
const SELECTS_ROLE: &str = "redleader.dev/role: leader";
const PUBLISHES_LABEL: &str = "REDLEADER_KUBE_LABEL";

/// Returns the Deployment of these values, with three running pods.
fn running(values: &str) -> Value {
    let manifest = render_lines(MAIN, &["--set", APP, "--set", values]).unwrap();
    let mut deployment = object(&manifest, "kind: Deployment");
    deployment["status"] = json!({"replicas": 3, "updatedReplicas": 3});
    deployment
}

/// Renders the upgrade of a running Deployment to these values.
fn upgrade(running: &Value, values: &str) -> Result<String, String> {
    let found = json!({"workload": running});
    let template = format!(r#"{{{{- define "redleader.internal.findRunning" }}}}{found}{{{{ end }}}}"#);
    let chart = main_chart_with("_found.tpl", &template);
    render(chart.path().to_str().unwrap(), &[APP, values])
}

#[test]
#[ignore = "needs helm"]
fn only_the_upgrade_from_mode_label_keeps_the_label() {
    for (from, to, selects_role, publishes_label) in [
        ("mode=label", "mode=all", false, true),
        ("mode=readiness", "mode=all", false, false),
        ("mode=gate", "mode=all", false, false),
        ("mode=all", "mode=all", false, false),
        ("mode=all", "mode=readiness", false, false),
        ("mode=label", "mode=readiness", true, true),
    ] {
        let manifest = upgrade(&running(from), to).unwrap();
        assert_eq!(manifest.contains(SELECTS_ROLE), selects_role, "{from} to {to}");
        assert_eq!(manifest.contains(PUBLISHES_LABEL), publishes_label, "{from} to {to}");
    }
}

#[test]
#[ignore = "needs helm"]
fn a_release_keeps_its_mode_also_without_the_annotation() {
    for mode in ["all", "label", "readiness", "gate"] {
        let mut deployment = running(&format!("mode={mode},publish.label=true"));
        let expected = format!("redleader.dev/mode: {mode} ");
        assert!(upgrade(&deployment, "mode=").unwrap().contains(&expected), "{mode}");

        deployment["metadata"]["annotations"] = Value::Null;
        assert!(upgrade(&deployment, "mode=").unwrap().contains(&expected), "{mode} without the annotation");
    }
}

#[test]
#[ignore = "needs helm"]
fn a_switch_that_the_running_pods_cannot_serve_names_the_step_to_take_first() {
    for (from, to, step) in [
        (WRAPPER, "mode=all", "mode=label and wrap.enabled=false first"),
        ("proxy.enabled=true", "mode=all", "mode=label and proxy.enabled=false first"),
        ("mode=gate,proxy.enabled=true", "mode=all", "mode=gate and proxy.enabled=false first"),
        ("mode=all", "mode=label", "mode=all and publish.label=true first"),
        ("mode=all", "mode=label,publish.label=true", "mode=all and publish.label=true first"),
    ] {
        let mut deployment = running(from);
        let err = upgrade(&deployment, to).unwrap_err();
        assert!(err.contains(step), "{from} to {to}: {err}");

        deployment["status"] = json!({});
        upgrade(&deployment, to).unwrap_or_else(|err| panic!("{from} to {to} without a replica: {err}"));
    }
}

#[test]
#[ignore = "needs helm"]
fn the_way_back_to_mode_label_needs_the_label_or_no_service() {
    const HOOK: &str = "label-leader";

    // The hook would look for the only Ready pod.
    let manifest = upgrade(&running("mode=all,publish.label=true"), "mode=label").unwrap();
    assert!(manifest.contains(SELECTS_ROLE) && !manifest.contains(HOOK), "{manifest}");
    assert!(upgrade(&running("mode=readiness"), "mode=label").unwrap().contains(HOOK));

    upgrade(&running("mode=all,app.port=null"), "mode=label,app.port=null").unwrap();
}
