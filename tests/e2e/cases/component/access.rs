//! The RBAC permissions that the components and the sidecar guide's manifest grant. These checks need no running pod.

use serde_json::{Value, json};

use super::kustomization::{POLICY, built, delete_policy, documented, documented_on_lease, replaced};
use super::{manifests, objects, template};
use crate::case::in_parallel;
use crate::cases::gated::guide;
use crate::cluster::{Cluster, feed, must_succeed, package};
use crate::pod::ROLE;
use crate::release::{LONG, Release, dry_run};
use test_support::wait::{eventually, wait_until};

type Check = fn(&Release<'_>);

pub fn check(cluster: &Cluster) {
    let checks: [(&str, Check); 4] = [
        ("component-access-all", plain_election),
        ("component-access-label", |release| routing(release, &documented("label"))),
        ("component-access-lease", |release| routing(release, &documented_on_lease("label"))),
        ("component-access-guide", gated_manifest),
    ];
    in_parallel(checks, |(namespace, check)| {
        check(&Release::new(cluster, namespace, &[]));
        cluster.kubectl(&["delete", "namespace", namespace, "--wait=false"]);
    });

    let unedited = std::fs::read_to_string(package().join("deploy/label/access.yaml")).expect("a manifest");
    let report = dry_run(cluster, "default", &unedited, &[]).expect_err("the placeholder is rejected");
    assert!(report.contains("Replace this subject with the service account"), "{report}");
}

fn plain_election(release: &Release<'_>) {
    let manifest = built(release, &manifests("my-app", 0), &documented("all"));
    release.cluster.apply(&manifest);

    // The authorizer lags, so only the manifest can show that no permission is still to come.
    assert!(!manifest.contains("rbac.authorization.k8s.io"), "{manifest}");
    assert!(!has_permissions(release, "my-app"));
}

/// Checks an app in mode `label` after another app has come and gone.
fn routing(release: &Release<'_>, example: &str) {
    release.cluster.apply(&built(release, &manifests("my-app", 0), example));
    let neighbour = built(release, &manifests("neighbour", 0), &example.replace("my-app", "neighbour"));
    release.cluster.apply(&neighbour);
    must_succeed("delete", feed(release.cluster.command("kubectl").args(["delete", "-f-"]), &neighbour));
    assert_restricted(release, "my-app", &format!("{POLICY}.{}.my-app", release.name));

    delete_policy(release, "my-app");
    eventually("only the policy denied the change", LONG, || change_unrelated_pod(release, "my-app").ok());
}

fn gated_manifest(release: &Release<'_>) {
    let manifest = replaced(guide::documented(), &[("replicas: 3", "replicas: 0")]);
    let mut apply = release.cluster.command("kubectl");
    must_succeed("apply", feed(apply.args(["apply", "-n", &release.name, "-f-"]), &manifest));

    assert_is_only_grantee(release, "my-app");
    let report = change_unrelated_pod(release, "my-app").expect_err("the change is denied");
    assert!(report.contains("cannot patch"), "{report}");

    // The API server mounts a token in every container, unless the pod opts out.
    let spec = &objects(release.cluster, &manifest)[0]["spec"]["template"]["spec"];
    let pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "one"}, "spec": spec});
    let admitted = dry_run(release.cluster, &release.name, &pod.to_string(), &[]).expect("the pod is admitted");
    let has_token = |list: &str| admitted[0]["spec"][list].to_string().contains("/var/run/secrets/kubernetes.io");
    assert!(has_token("initContainers") && !has_token("containers"), "{admitted:?}");
}

/// Asserts that only this account has permissions, and that it can label its own pod but not change an unrelated one.
pub fn assert_restricted(release: &Release<'_>, account: &str, policy: &str) {
    assert_is_only_grantee(release, account);
    eventually("the policy denies the change", LONG, || {
        change_unrelated_pod(release, account).err().filter(|report| report.contains(policy))
    });

    add_pod(release, "own", account);
    let bound = ["create", "token", "-n", &release.name, account, "--bound-object-kind=Pod", "--bound-object-name=own"];
    let who = format!("Authorization: Bearer {}", release.cluster.kubectl(&bound).trim());
    let role = json!({"metadata": {"labels": {ROLE: "leader"}}});
    let label = |pod: &str| release.cluster.patch_as(&who, &format!("{}?dryRun=All", release.pod_path(pod)), &role);
    label("own").expect("the sidecar may label its pod");
    assert!(label(UNRELATED).expect_err("the label is denied").contains(policy));
}

/// Waits until this account has permissions, and asserts that other accounts of its namespace have none.
fn assert_is_only_grantee(release: &Release<'_>, account: &str) {
    wait_until("the account has its permissions", LONG, || has_permissions(release, account));
    for other in ["default", UNRELATED] {
        assert!(!has_permissions(release, other), "the account {other} has permissions");
    }
}

/// Returns true if an account may do more in its namespace than an account from elsewhere.
pub fn has_permissions(release: &Release<'_>, account: &str) -> bool {
    let permissions = |namespace: &str| {
        let user = format!("--as=system:serviceaccount:{namespace}:{account}");
        release.cluster.kubectl(&["auth", "can-i", "--list", "-n", &release.name, &user])
    };
    permissions(&release.name) != permissions("elsewhere")
}

/// The name of a pod without redleader, and of its service account.
const UNRELATED: &str = "unrelated";

/// Replaces the image of an unrelated pod, as a dry run with an account's permissions.
fn change_unrelated_pod(release: &Release<'_>, account: &str) -> Result<Value, String> {
    if release.pod(UNRELATED).is_none() {
        let metadata = json!({"name": UNRELATED, "namespace": release.name});
        release.cluster.apply(&json!({"apiVersion": "v1", "kind": "ServiceAccount", "metadata": metadata}).to_string());
        add_pod(release, UNRELATED, UNRELATED);
    }

    let who = format!("Impersonate-User: system:serviceaccount:{}:{account}", release.name);
    let image = json!({"spec": {"containers": [{"name": "app", "image": "localhost/web:2"}]}});
    release.cluster.patch_as(&who, &format!("{}?dryRun=All", release.pod_path(UNRELATED)), &image)
}

/// Creates a pod that is never scheduled.
fn add_pod(release: &Release<'_>, name: &str, account: &str) {
    let mut spec = template(account)["spec"].take();
    spec["schedulerName"] = "none".into();
    let pod = json!({"metadata": {"name": name}, "spec": spec}).to_string();
    let path = format!("/api/v1/namespaces/{}/pods", release.name);
    let response = release.cluster.request("POST", &path, &pod);
    assert!(matches!(response, Some((201, _))), "{response:?}");
}
