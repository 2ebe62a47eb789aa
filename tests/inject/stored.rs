//! A second run of `inject` has to update the objects of the first, and elect on the same lock, in every later release.
//! `tests/fixtures/stored/README.md` describes the recorded output.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use crate::app::{App, named};

/// The protocol of the recorded Deployment, whose manifests do not show one.
const TCP: &str = "--port=tcp:8080";

pub fn stored(name: &str) -> App {
    App::parse(&std::fs::read_to_string(format!("tests/fixtures/stored/inject-{name}.yaml")).unwrap())
}

/// Returns the fields that tie an object to other objects, to its data and to its lock.
fn references(object: &Value) -> Value {
    let names = |list: &Value| Vec::from_iter(list.as_array().into_iter().flatten().map(|item| item["name"].clone()));
    let spec = &object["spec"];
    let pod = &spec["template"]["spec"];
    let app = &pod["containers"][0];
    let volumes = pod["volumes"].as_array().into_iter().flatten();
    // No selector has this label.
    let mut pod_labels = spec["template"]["metadata"]["labels"].as_object().cloned().unwrap_or_default();
    pod_labels.remove("redleader.dev/lock-id");
    let rules = object["rules"].as_array().into_iter().flatten();

    json!({
        "labels": object["metadata"]["labels"],
        "selector": spec["selector"],
        "podSelector": spec["podSelector"],
        "podLabels": pod_labels,
        "serviceAccountName": pod["serviceAccountName"],
        "roleRef": object["roleRef"],
        "subjects": object["subjects"],
        "resourceNames": Vec::from_iter(rules.filter_map(|rule| rule.get("resourceNames"))),
        "initContainers": names(&pod["initContainers"]),
        "ports": names(&app["ports"]),
        "volumes": names(&pod["volumes"]),
        "claims": Vec::from_iter(volumes.filter_map(|volume| volume.get("persistentVolumeClaim"))),
        "lease": named(&app["env"], "REDLEADER_LEASE"),
        "lock": named(&app["env"], "REDLEADER_LOCK"),
    })
}

/// Returns the references of each object, by its kind, namespace and name.
fn references_by_name(app: &App) -> BTreeMap<String, Value> {
    let name = |object: &Value| {
        let metadata = &object["metadata"];
        format!("{} {}/{}", object["kind"], metadata["namespace"], metadata["name"])
    };
    app.objects.iter().map(|object| (name(object), references(object))).collect()
}

/// Asserts that today's output has every recorded object, with the same references. It may have more objects.
#[track_caller]
fn assert_continues(recorded: &App, current: &App) {
    let current = references_by_name(current);
    for (name, references) in references_by_name(recorded) {
        assert_eq!(current.get(&name), Some(&references), "{name}");
    }
}

#[test]
fn a_deployment_keeps_its_names_selectors_and_lease() {
    let current = stored("deployment").inject(&[TCP]);
    assert_continues(&stored("deployment-on-lease"), &current);
    assert_eq!(current.setting("LEASE"), "wiki");
}

#[test]
fn a_deployment_keeps_its_names_selectors_and_lock_on_redis_nodes() {
    let current = stored("deployment").inject(&[TCP, "--env=REDLEADER_REDIS=redis://a,redis://b,redis://c"]);
    assert_continues(&stored("deployment-on-redis"), &current);
    assert_eq!(current.setting("LOCK"), "redleader:$(REDLEADER_POD_NAMESPACE)/wiki");
}

#[test]
fn a_stateful_set_keeps_its_names_selectors_claim_and_lease() {
    let current = stored("statefulset").inject(&[]);
    assert_continues(&stored("statefulset-on-lease"), &current);
    assert_eq!(current.setting("LEASE"), "wiki");
}
