//! The lock name that each container gets from the kubelet.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use crate::compatibility::{MAIN, OWN, main_chart_with, render_lines};

const APP: &str = "--set=app.image=web,app.port=8080,app.command={serve},proxy.enabled=false";

/// A Job of the user's, as the library's README suggests it.
const OWN_JOB: &str = r#"
apiVersion: batch/v1
kind: Job
metadata: {name: mine}
spec:
  template:
    spec:
      containers:
        - name: mine
          env: {{- include "redleader.nodesEnv" . | nindent 12 }}
"#;

/// Returns the lock of each container that has one, by the container's name, if the pods run in `namespace`.
fn locks_in(namespace: &str, manifest: &str) -> BTreeMap<String, String> {
    let items = |list: &Value| list.as_array().cloned().unwrap_or_default();
    let mut locks = BTreeMap::new();
    for object in redleader::internals::inject::objects(manifest).unwrap() {
        let pod = object.pointer("/spec/template/spec").unwrap_or(&object["spec"]);
        for container in [items(&pod["initContainers"]), items(&pod["containers"])].concat() {
            if let Some(lock) = expand(&items(&container["env"]), namespace).remove("REDLEADER_LOCK") {
                locks.insert(format!("{}/{}", object["kind"], container["name"]), lock);
            }
        }
    }
    locks
}

/// Imitates the kubelet, which expands only references to earlier environment variables.
fn expand(variables: &[Value], namespace: &str) -> BTreeMap<String, String> {
    let mut expanded: BTreeMap<String, String> = BTreeMap::new();
    for variable in variables {
        let is_namespace = variable["valueFrom"]["fieldRef"]["fieldPath"] == "metadata.namespace";
        let mut value =
            if is_namespace { namespace } else { variable["value"].as_str().unwrap_or_default() }.to_owned();
        for (name, earlier) in &expanded {
            value = value.replace(&format!("$({name})"), earlier);
        }

        let name = variable["name"].as_str().unwrap();
        assert_eq!(expanded.insert(name.to_owned(), value), None, "{name} appears twice");
    }
    expanded
}

#[track_caller]
fn assert_lock(manifest: &str, namespace: &str, containers: usize, expected: &str) {
    let locks = locks_in(namespace, manifest);
    assert_eq!(locks.len(), containers, "{locks:?}");
    assert_eq!(BTreeSet::from_iter(locks.values().map(String::as_str)), BTreeSet::from([expected]), "{locks:?}");
}

/// Kustomize 5.5 renders a chart in the namespace `default`, and then moves the objects to the overlay's.
#[test]
#[ignore = "needs helm"]
fn every_container_has_the_default_lock_of_the_namespace_of_its_pod() {
    let chart = main_chart_with("mine.yaml", OWN_JOB);
    let own_variable = json!([{"name": "POD_NAMESPACE", "value": "of the app"}]);

    for values in [
        "--set=wrap.enabled=false".to_owned(),
        format!("--set-json=extraEnv={own_variable}"),
        format!("--set-json=wrap.enabled=true,app.env={own_variable}"),
    ] {
        let manifest = render_lines(chart.path().to_str().unwrap(), &["--namespace=default", APP, &values]).unwrap();
        for namespace in ["default", "staging", "production"] {
            // The containers are those of the replicas, the hook, the user's Job, and the two of `helm test`.
            assert_lock(&manifest, namespace, 5, &format!("redleader:{namespace}/r-redleader"));
        }
    }

    let manifest = render_lines(OWN, &["--namespace=default"]).unwrap();
    assert_lock(&manifest, "staging", 1, "redleader:staging/r-own-chart");
}

#[test]
#[ignore = "needs helm"]
fn every_container_has_the_given_lock() {
    for (values, expected) in [
        ("--set=lock=redleader:default/r-redleader", "redleader:default/r-redleader"),
        ("--set=lock=$(POD_NAMESPACE)/shop", "staging/shop"),
        ("--set=lease.enabled=true,nodes.enabled=false", "r-redleader"),
    ] {
        let manifest = render_lines(MAIN, &["--namespace=default", APP, values]).unwrap();
        assert_lock(&manifest, "staging", 4, expected);
    }
}

/// The notes and other charts print this template, where no kubelet expands it.
#[test]
#[ignore = "needs helm"]
fn a_template_prints_the_default_lock_with_the_namespace_of_the_release() {
    let template = r#"{apiVersion: v1, kind: ConfigMap, data: {lock: {{ include "redleader.lock" . | quote }} }}"#;
    let chart = main_chart_with("mine.yaml", template);

    let flags = ["--namespace=shop", "--show-only=templates/mine.yaml", APP];
    let manifest = render_lines(chart.path().to_str().unwrap(), &flags).unwrap();
    assert!(manifest.contains(r#""redleader:shop/r-redleader""#), "{manifest}");
}
