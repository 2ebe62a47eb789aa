//! Rules that apply to many chart values at once: words for on and off, resource requests, and running releases.

use std::path::Path;

use serde_json::{Value, json};

use crate::case::Case;
use crate::cluster::{Cluster, fails_with, must_succeed, package};
use crate::release::{chart, dry_run};
use crate::released::chart_of;
use crate::values_checker::ValuesChecker;
use test_support::Released;
use test_support::typed::{self, assert_rejected};

pub const CASES: &[Case] = &[
    Case::new("values-switch-words", switch_words, "a word for on or off is never taken for a name, a path or a port"),
    Case::new("values-requests", requests, "a resource request that the user set is never changed"),
    Case::new("values-running", running, "an upgrade keeps a lock that refers to the pod's namespace"),
    Case::new("values-notes", notes, "the notes promise nothing about open connections"),
];

const MAIN: &str = "charts/redleader";
const INJECTOR: &str = "charts/redleader-injector";
const MONITORING: &str = "charts/redleader-monitoring";
const OWN: &str = "tests/fixtures/own-chart";

/// Renders a chart with the values that it requires, followed by `entries`.
fn render(checker: &ValuesChecker<'_>, chart: &str, entries: &[(&str, &str)]) -> Result<String, String> {
    checker.render(&package().join(chart), &typed::file_for(chart, entries))
}

fn switch_words(cluster: &Cluster) {
    const WORD: &str = "not a word for on or off";
    let mut checker = ValuesChecker::new(cluster, "values-switch-words");
    for (chart, key, text, expected) in [
        (MAIN, "publish.lease", "'off'", WORD),
        (MAIN, "publish.lease", "1", WORD),
        (MAIN, "lease.name", "'true'", WORD),
        (MAIN, "lock", "'On'", WORD),
        (MAIN, "nodes.existingSecret", "'no'", WORD),
        (MAIN, "nodes.persistence.storageClassName", "'false'", WORD),
        (MAIN, "appReady.detect", "1", "must be true or false"),
        (MAIN, "extraEnv", "[{name: REDLEADER_LEADERSHIP_FILE, value: off}]", WORD),
        (MAIN, "extraEnv", "[{name: REDLEADER_APP_DETECT, value: 1}]", "write on or off"),
        (INJECTOR, "settings.REDLEADER_APP_DETECT", "'0'", "write on or off"),
        (INJECTOR, "settings.REDLEADER_KUBE_LEASE", "yes", WORD),
        (MONITORING, "dashboards.folder", "false", WORD),
    ] {
        assert_rejected(render(&checker, chart, &[(key, text)]), &[key, expected]);
    }
    let manifest = render(&checker, MAIN, &[("app.port", "1"), ("lock", "1")]).unwrap();
    assert!(manifest.contains("value: \"1,\""), "port 1 needs a form that is not ambiguous: {manifest}");
    checker.works(&manifest).unwrap();
}

fn requests(cluster: &Cluster) {
    const NAMESPACE: &str = "values-requests";
    let checker = ValuesChecker::new(cluster, NAMESPACE);
    let pair = |[cpu, memory]: [&str; 2]| json!({"cpu": cpu, "memory": memory});
    for (resources, requests, limits) in [
        ("{}", ["100m", "32Mi"], ["100m", "32Mi"]),
        ("{requests: {memory: 16Mi}, limits: {memory: 1Gi}}", ["100m", "16Mi"], ["100m", "1Gi"]),
        ("{requests: {cpu: 10m, memory: 16Mi}}", ["10m", "16Mi"], ["100m", "32Mi"]),
        ("{requests: {cpu: 0.5, memory: 1Gi}}", ["500m", "1Gi"], ["500m", "1Gi"]),
        ("{limits: {cpu: 50m}}", ["10m", "16Mi"], ["50m", "32Mi"]),
    ] {
        let entries = [("redleader.app.resources.limits.cpu", "1"), ("redleader.resources", resources)];
        let objects = dry_run(cluster, NAMESPACE, &render(&checker, OWN, &entries).unwrap(), &[]).unwrap();
        let deployment: &Value = objects.iter().find(|object| object["kind"] == "Deployment").expect("a Deployment");
        let found = &deployment["spec"]["template"]["spec"]["initContainers"][0]["resources"];
        assert_eq!(*found, json!({"requests": pair(requests), "limits": pair(limits)}), "{resources}");
    }
    let entries = [("resources.requests.memory", "16Mi"), ("resources.limits.memory", "1Gi")];
    let policy = render(&checker, INJECTOR, &entries).unwrap();
    assert_eq!(policy.matches("\"16Mi\"").count(), 2, "for pods with and without a CPU limit: {policy}");
}

/// Installs or upgrades a release that has no pods.
fn helm(cluster: &Cluster, namespace: &str, chart: &Path, words: &[&str]) -> std::process::Output {
    let mut helm = cluster.command("helm");
    helm.args(["upgrade", "--install", "--no-hooks", "-n", namespace, "--set=replicas=0"]);
    helm.args(words).arg(chart).output().expect("helm runs")
}

fn running(cluster: &Cluster) {
    const NAMESPACE: &str = "values-running";
    const DRY: &str = "--dry-run=server";
    cluster.namespace(NAMESPACE);
    let put = |words: &[&str]| helm(cluster, NAMESPACE, &chart(), words);

    let lock = |name| format!("--set=redis.addresses={{a}},lock={name}");
    must_succeed("install", put(&["b", &lock("$(POD_NAMESPACE)/b")]));
    must_succeed("the same lock", put(&["b", DRY, &lock("$(POD_NAMESPACE)/b")]));
    must_succeed("the same lock, written out", put(&["b", DRY, &lock("values-running/b")]));
    fails_with(&put(&["b", DRY, &lock("$(POD_NAMESPACE)/c")]), &["the lock's name changes"]);

    // A release that the last chart has installed keeps its default lock, in both directions.
    let last_chart = chart_of(Released::newest());
    let put_last = |words: &[&str]| helm(cluster, NAMESPACE, &last_chart, words);
    let nodes = "--set=redis.addresses={a}";
    must_succeed("the last release", put_last(&["c", nodes]));
    must_succeed("an upgrade", put(&["c", nodes]));
    must_succeed("a downgrade", put_last(&["c", DRY, nodes]));

    // The default lock of a new release has a reference, which an upgrade keeps and compares by its value.
    let running_lock = || {
        let path = "jsonpath={..env[?(@.name=='REDLEADER_LOCK')].value}";
        cluster.kubectl(&["get", "-n", NAMESPACE, "deployment/d-redleader", "-o", path])
    };
    let reference = "redleader:$(POD_LOCK_NAMESPACE)/d-redleader";
    for step in ["an install", "an upgrade"] {
        must_succeed(step, put(&["d", nodes]));
        assert_eq!(running_lock(), reference);
    }
    fails_with(&put(&["d", DRY, &lock("another")]), &["keep lock=redleader:values-running/d-redleader,"]);
    cluster.kubectl(&["delete", "namespace", NAMESPACE, "--wait=false"]);
}

fn notes(cluster: &Cluster) {
    let values = "--set=app.image=example/app:1,app.port=8080,proxy.enabled=false";
    let notes = must_succeed("install", helm(cluster, "default", &chart(), &["notes", "--dry-run=client", values]));
    let (_, notes) = notes.split_once("\nNOTES:\n").expect("notes");
    assert!(
        notes.contains("docs/guides/without-the-proxy.md#open-connections") && !notes.contains("never answer"),
        "{notes}"
    );
}
