//! Installs and removes the injector as its README describes.

use std::path::{Path, PathBuf};
use std::process::Output;

use serde_json::{Value, json};

use super::pods::{admitted, pod, rejected};
use crate::cluster::{Cluster, IMAGE, must_succeed, package};
use crate::release::{LONG, Release};
use crate::released::tag;
use test_support::wait::eventually;

/// The name of the chart, the release and the policy.
pub const INJECTOR: &str = "redleader-injector";

/// The service account of the test pods, which [`put`] grants the permissions of mode `label`.
pub const ACCOUNT: &str = "injected";

/// Creates [`ACCOUNT`] in a namespace.
pub fn create_account(cluster: &Cluster, namespace: &str) {
    let metadata = json!({"name": ACCOUNT, "namespace": namespace});
    cluster.apply(&json!({"apiVersion": "v1", "kind": "ServiceAccount", "metadata": metadata}).to_string());
}

/// Returns the path of this checkout's chart.
pub fn chart() -> PathBuf {
    package().join("charts").join(INJECTOR)
}

/// Returns the README's code block that starts with `beginning`.
pub fn documented(beginning: &str) -> String {
    let readme = std::fs::read_to_string(chart().join("README.md")).expect("a README");
    let from = readme.find(&format!("\n{beginning}")).expect("the README has the command");
    readme[from..].split("```").next().expect("the code block ends").trim().replace('\\', " ")
}

/// Returns the `redis.addresses` value for `count` of a release's Redis nodes.
pub fn addresses(nodes: &Release<'_>, count: u8) -> String {
    let all: Vec<String> = (0..count).map(|number| format!("{0}-node-{number}.{0}:6379", nodes.name)).collect();
    format!("--set=redis.addresses={{{}}}", all.join(","))
}

/// Runs `helm install NAME` or `helm upgrade NAME` with a release's Redis nodes and namespace.
pub fn put(nodes: &Release<'_>, what: [&str; 2], chart: &Path, flags: &[&str]) -> Output {
    let (namespace, image) = (&nodes.name, IMAGE.split_once(':').expect("the image has a tag").0);
    let mut helm = nodes.cluster.command("helm");
    helm.args(what).arg(chart).args(["--disable-openapi-validation", "-n", namespace, &addresses(nodes, 3)]);
    helm.arg(format!("--set=image.repository={image},{},image.pullPolicy=Never,ttl=6s", tag(IMAGE)));
    helm.arg(format!("--set=redis.existingSecret={namespace}-nodes,mode=label"));
    helm.arg(format!("--set=serviceAccounts.{namespace}={{{ACCOUNT}}}"));
    helm.args(flags).output().expect("helm runs")
}

/// Installs the injector and waits until its policies are enforced.
pub fn install(nodes: &Release<'_>, chart: &Path, flags: &[&str]) {
    must_succeed("install", put(nodes, ["install", INJECTOR], chart, flags));
    let labelled = pod(Some("x"), &json!({"redleader.dev/mode": "label"}));
    rejected(nodes.cluster, "default", &labelled, "may not patch pods");
}

/// Waits until a new pod's init containers satisfy the predicate.
#[track_caller]
pub fn injects(nodes: &Release<'_>, matches: impl Fn(&Value) -> bool) {
    eventually("a new pod gets the expected sidecar", LONG, || {
        admitted(nodes.cluster, &nodes.name, &pod(Some("x"), &json!({}))).ok().filter(|it| it.is_array() && matches(it))
    });
}

/// Deletes the objects that the injector keeps after an uninstall.
pub fn clean(cluster: &Cluster) {
    let report = cluster.kubectl(&documented("kubectl delete").split_whitespace().skip(1).collect::<Vec<_>>());
    assert!(report.contains("redleader-injected") && report.contains("redleader-roles"), "{report}");
    eventually("the policies are no longer enforced", LONG, || {
        admitted(cluster, "default", &pod(Some("x"), &json!({}))).ok()
    });
}
