//! Upgrades of another chart's release to the main chart, which must not delete its data. No case starts a pod.

use std::path::Path;
use std::process::Output;

use serde_json::{Value, json};

use crate::case::Case;
use crate::cluster::{Cluster, fails_with, must_succeed};
use crate::release::chart;
use test_support::TempDir;

pub const CASES: &[Case] =
    &[Case::new("chart-adopted-claim", adopted_claims, "an upgrade from another chart fails if it deletes a claim")];

const NAMESPACE: &str = "chart-adopted-claim";
const VALUES: &str = "--set=app.image=web,replicas=0,redis.addresses={a},mode=all";
const DRY_RUN: &str = "--dry-run=server";

fn claim(name: &str) -> Value {
    let spec = json!({"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Mi"}}});
    json!({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": name}, "spec": spec})
}

fn stateful_set() -> Value {
    let labels = json!({"app": "database"});
    let template = json!({"metadata": {"labels": labels}, "spec": {"containers": [{"name": "a", "image": "a"}]}});
    let spec = json!({"replicas": 0, "serviceName": "a", "selector": {"matchLabels": labels}, "template": template});
    json!({"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": "database"}, "spec": spec})
}

/// Returns a chart with these objects.
fn other_chart(objects: &[Value]) -> TempDir {
    let chart = TempDir::new();
    std::fs::create_dir(chart.join("templates")).expect("a writable directory");
    chart.write("Chart.yaml", "{apiVersion: v2, name: other, version: 1.0.0}");
    for (position, object) in objects.iter().enumerate() {
        chart.write(&format!("templates/{position}.yaml"), &object.to_string());
    }
    chart
}

fn upgrade(cluster: &Cluster, release: &str, chart: &Path, flags: &[&str]) -> Output {
    let mut helm = cluster.command("helm");
    helm.args(["upgrade", "--install", "--no-hooks", "-n", NAMESPACE, release]).arg(chart).args(flags);
    helm.output().expect("helm runs")
}

fn remains(cluster: &Cluster, name: &str) -> bool {
    let claim = cluster.get(&format!("/api/v1/namespaces/{NAMESPACE}/persistentvolumeclaims/{name}"));
    claim.is_some_and(|claim| claim["metadata"]["deletionTimestamp"].is_null())
}

fn adopted_claims(cluster: &Cluster) {
    cluster.namespace(NAMESPACE);
    // The claim of this release is alongside the others, and must not block them.
    as_subchart(cluster);
    claims_of_the_release(cluster);
    claim_of_a_stateful_set(cluster);
    cluster.kubectl(&["delete", "namespace", NAMESPACE, "--wait=false"]);
}

/// A chart that gains redleader as a dependency still renders its claim.
fn as_subchart(cluster: &Cluster) {
    let parent = other_chart(&[claim("of-parent")]);
    must_succeed("the parent", upgrade(cluster, "parent", parent.path(), &[]));

    std::fs::create_dir(parent.join("charts")).expect("a writable directory");
    std::os::unix::fs::symlink(chart(), parent.join("charts/redleader")).expect("a writable directory");
    let values = "--set=redleader.replicas=0,redleader.redis.addresses={a},redleader.mode=all";
    must_succeed("the subchart", upgrade(cluster, "parent", parent.path(), &[DRY_RUN, values]));
}

fn claims_of_the_release(cluster: &Cluster) {
    let other = other_chart(&[claim("data"), claim("listed")]);
    must_succeed("the other chart", upgrade(cluster, "app", other.path(), &[]));

    let volume = "--set=volumes[0].name=data,volumes[0].persistentVolumeClaim.claimName=data";
    let rejected = upgrade(cluster, "app", &chart(), &[VALUES, volume]);
    fails_with(&rejected, &["annotate pvc data listed helm.sh/resource-policy=keep"]);

    // The error's command keeps one claim, and `extraObjects` the other.
    cluster.kubectl(&["-n", NAMESPACE, "annotate", "pvc", "data", "helm.sh/resource-policy=keep"]);
    let listed = format!("--set-json=extraObjects=[{}]", claim("listed"));
    must_succeed("the upgrade", upgrade(cluster, "app", &chart(), &[VALUES, volume, &listed]));
    assert!(remains(cluster, "data") && remains(cluster, "listed"));

    // From now on, the values decide.
    must_succeed("a later upgrade", upgrade(cluster, "app", &chart(), &[VALUES, volume]));
    assert!(remains(cluster, "data") && !remains(cluster, "listed"));
}

/// With `whenDeleted: Delete`, a StatefulSet owns its claims, which have no annotation of Helm's.
fn claim_of_a_stateful_set(cluster: &Cluster) {
    let other = other_chart(&[stateful_set()]);
    must_succeed("the other chart", upgrade(cluster, "database", other.path(), &[]));
    let mut unowned = claim("of-database");
    unowned["metadata"]["namespace"] = NAMESPACE.into();
    cluster.apply(&unowned.to_string());
    must_succeed("a retained claim", upgrade(cluster, "database", &chart(), &[VALUES, DRY_RUN]));

    let owner = cluster.get(&format!("/apis/apps/v1/namespaces/{NAMESPACE}/statefulsets/database")).expect("it exists");
    let uid = &owner["metadata"]["uid"];
    let mut owned = unowned;
    owned["metadata"]["ownerReferences"] =
        json!([{"apiVersion": "apps/v1", "kind": "StatefulSet", "name": "database", "uid": uid}]);
    cluster.apply(&owned.to_string());

    let rejected = upgrade(cluster, "database", &chart(), &[VALUES, DRY_RUN]);
    fails_with(&rejected, &["StatefulSet database", "of-database", "whenDeleted to Retain"]);
}
