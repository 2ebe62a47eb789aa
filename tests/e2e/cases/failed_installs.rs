//! Installs, upgrades and rollbacks that must fail. Each has to fail quickly and report the reason.

use serde_json::json;

use crate::case::Case;
use crate::cluster::{Cluster, HOST, fails_with, must_succeed, seconds_since};
use crate::release::{LONG, Release, chart};
use test_support::figures::figure;
use test_support::wait::{boot_ms, eventually, wait_until};

pub const CASES: &[Case] = &[
    Case::new("failed-install-rollback", rollbacks, "only rollbacks that could cause two leaders are rejected"),
    Case::new(
        "failed-install-reinstall",
        install_after_uninstall,
        "an install is checked against pods left over from an uninstall",
    ),
    Case::new("failed-install-quota", quota, "an install names the values that a quota requires"),
    Case::new(
        "failed-install-no-leader",
        no_leader,
        "an install without a leader fails after one wait, with the reason",
    ),
];

fn rollbacks(cluster: &Cluster) {
    let mut release = Release::new(cluster, "rollback", &["replicas=0", "redis.addresses={a,b,c}"]);
    let roll_back_to = |revision: &str| {
        cluster.command("helm").args(["rollback", "-n", "rollback", "rollback", revision]).output().expect("helm runs")
    };
    let deployment =
        || cluster.get("/apis/apps/v1/namespaces/rollback/deployments/rollback").expect("the object exists");
    let wait_rolled_out = || cluster.kubectl(&["rollout", "status", "-n", "rollback", "deployment/rollback"]);
    release.install();
    for step in ["redis.addresses={a,b,c,d}", "redis.addresses={a,b,c,d,e}"] {
        must_succeed(step, release.upgrade(&[step], &[]));
        wait_rolled_out();
    }
    fails_with(&roll_back_to("1"), &["rollback-no-rollback-1"]);
    must_succeed("one step back", roll_back_to("2"));
    wait_rolled_out();
    must_succeed("revision 6", release.upgrade(&["lock=another", "allReplicasStopped=true"], &[]));
    let before = deployment();
    fails_with(&roll_back_to("5"), &["could-make-two-leaders"]);
    assert_eq!(deployment()["spec"], before["spec"]);
    must_succeed("rollback to the current revision", roll_back_to("6"));

    cluster.kubectl(&["set", "image", "-n", "rollback", "deployment/rollback", "app=another"]);
    fails_with(&release.upgrade(&[], &[]), &["conflict"]);
    must_succeed("as documented", release.upgrade(&[], &["--force-conflicts"]));
    release.uninstall();
    let path = "/api/v1/namespaces/rollback/configmaps?labelSelector=app.kubernetes.io%2Finstance";
    wait_until("no rollback guard is left", LONG, || cluster.list(path).is_empty());
}

fn install_after_uninstall(cluster: &Cluster) {
    let values = ["replicas=1", "redis.addresses={a,b,c}", "wait.enabled=false", "nodeSelector.no=machine"];
    let release = Release::new(cluster, "reinstall", &values);
    release.install();
    let pod = release.pod_path(&crate::pod::name(&eventually("a pod", LONG, || release.pods().pop())));
    // The finalizer keeps the pod terminating, as a slow app shutdown would.
    cluster.patch(&pod, &json!({"metadata": {"finalizers": ["example.com/ends"]}}));
    release.uninstall();
    let install = |value: &str| {
        let values = [release.values.clone(), vec![value.to_owned()]].concat();
        Release { cluster, name: release.name.clone(), values, files: Vec::new() }.put(
            "install",
            &chart(),
            &["--dry-run=server"],
        )
    };
    fails_with(&install("redis.addresses={x,y,z}"), &["pods of an earlier release"]);
    must_succeed("the same nodes", install("replicas=2"));
    cluster.patch(&pod, &json!({"metadata": {"finalizers": null}}));
    wait_until("the pod is gone", LONG, || release.all_pods().is_empty());
    must_succeed("other nodes", install("redis.addresses={x,y,z}"));
}

fn quota(cluster: &Cluster) {
    let release = Release::new(cluster, "quota", &[]);
    let install = |values: &str| release.put("install", &chart(), &["--dry-run=server", "--set", values]);
    cluster.kubectl(&["create", "quota", "-n", "quota", "team", "--hard=limits.cpu=9,requests.memory=9Gi"]);
    let limits = ["app.resources.limits.cpu", "nodes.resources.limits.cpu", "resources.limits.cpu"];
    fails_with(&install(""), &[&format!("set {}, app.resources.requests.memory\n", limits.join(", "))]);
    must_succeed("with limits", install(&format!("{}=1,app.resources.limits.memory=1Gi", limits.join("=1,"))));
    let defaults = json!({"apiVersion": "v1", "kind": "LimitRange", "metadata": {"name": "team", "namespace": "quota"},
        "spec": {"limits": [{"type": "Container", "default": {"cpu": "1", "memory": "1Gi"}}]}});
    cluster.apply(&defaults.to_string());
    must_succeed("with the namespace's defaults", install(""));

    let permissions =
        "--resource=secrets,configmaps,services,serviceaccounts,deployments,statefulsets,pdb,roles,rolebindings";
    cluster.kubectl(&["create", "role", "-n", "quota", "ci", "--verb=*", permissions]);
    cluster.kubectl(&["create", "rolebinding", "-n", "quota", "ci", "--role=ci", "--user=ci"]);
    let flags = ["--dry-run=server", "--kube-as-user=ci", "--set=admissionPolicy.enabled=false", "--set"];
    let as_ci_user = |values| release.put("install", &chart(), &[&flags[..], &[values]].concat());
    fails_with(&as_ci_user("allReplicasStopped=true"), &["or set wait.enabled=false"]);
    fails_with(&as_ci_user("wait.enabled=false"), &["or set allReplicasStopped=true"]);
    must_succeed("without read permissions", as_ci_user("wait.enabled=false,allReplicasStopped=true"));
}

fn no_leader(cluster: &Cluster) {
    let unreachable = format!("redis.addresses={{{HOST}:1}}");
    let mut release = Release::new(cluster, "no-leader", &[&unreachable, "replicas=1", "wait.timeout=2s"]);
    release.values.retain(|value| !value.starts_with("app."));
    let began = boot_ms();
    let output = release.put("install", &chart(), &[]);
    figure("an install without a leader", &format!("fails after {:.1} s, with wait.timeout=2s", seconds_since(began)));
    fails_with(&output, &["no leader within 2s: 0 of 1 Redis nodes"]);
    assert_eq!(release.pods_of("errand").len(), 1, "expected exactly one wait pod");
    release.uninstall();
}
