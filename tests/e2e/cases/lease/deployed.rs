//! The chart and the component with a Lease.

use crate::cases::component::kustomization::{built, delete_policy, documented_on_lease};
use crate::cases::component::{assert_plain_election, manifests, objects};
use crate::cluster::{Cluster, fails_with, must_succeed};
use crate::pod::{name, token};
use crate::release::{LONG, ONE_NODE, Release, render};
use crate::witness::Witness;
use crate::workload::Workload;
use test_support::figures::figure;
use test_support::wait::{eventually, wait_until};
use test_support::{Account, assert_safe};

pub fn chart(cluster: &Cluster) {
    values(cluster);
    let mut release = Release::new(cluster, "lease-chart", &[ONE_NODE, "app.port=8080", "replicas=2", "ttl=5s"]);
    let witness = Witness::start(cluster, &release.name, "redleader");
    release.install();
    let mut tokens = vec![token_of(&release)];
    for is_lease in [true, false] {
        let store = format!("lease.enabled={is_lease}");
        fails_with(&release.upgrade(&[&store], &[]), &["moves between Redis nodes and a Lease", "allReplicasStopped"]);
        release.scale(0);
        wait_until("all pods are gone", LONG, || release.all_pods().is_empty());
        must_succeed("upgrade", release.upgrade(&["allReplicasStopped=true"], &["--force-conflicts"]));
        release.values.pop();
        tokens.push(token_of(&release));
        if is_lease {
            needs_nothing_else(&release);
        }
    }
    assert_safe!(tokens.is_sorted(), "a token did not grow: {tokens:?}");
    figure("tokens on Redis nodes, a Lease, and Redis nodes", &format!("{tokens:?}"));
    release.uninstall();
    witness.finish().assert_clean("backend changes, by the logs");
}

fn token_of(release: &Release<'_>) -> u64 {
    release.settle(2);
    eventually("a leader's token", LONG, || token(&release.leading()?)?.as_u64())
}

fn needs_nothing_else(release: &Release<'_>) {
    release.wait_serving(&release.service());
    release.helm(&["test"]);
    wait_until("only the app's pods are there", LONG, || {
        let pods = release.cluster.list(&format!("/api/v1/namespaces/{}/pods", release.name));
        pods.len() == 2
    });
    let manifest = release.helm(&["get", "manifest"]);
    assert!(!manifest.contains("Secret") && !manifest.contains("secret:"), "{manifest}");
    let account = format!("--as=system:serviceaccount:{0}:{0}", release.name);
    for (verb, object) in [("update", "leases/another"), ("list", "leases"), ("delete", "leases/lease-chart")] {
        let output = release.cluster.try_kubectl(&["auth", "can-i", "-n", &release.name, &account, verb, object]);
        assert_eq!(String::from_utf8_lossy(&output.stdout).trim(), "no", "{verb} {object}");
    }
}

/// Checks that values that cannot work on a Lease are rejected with the value's name and the remedy.
fn values(cluster: &Cluster) {
    for (values, expected) in [
        ("redis.addresses={a}", "redis.addresses is for a lock on Redis nodes"),
        ("nodes.enabled=true", "nodes.enabled is for a lock on Redis nodes"),
        ("publish.lease=other", "publish.lease is for a lock on Redis nodes"),
        ("lock=other", "use lease.name"),
        ("lease.name=My_App", "lease.name must be the name of a Kubernetes object"),
        ("ttl=4s", "at least 5s for ttl"),
        ("ttl=7500ms", "use whole seconds"),
        ("renewEvery=500ms", "at least 1s for renewEvery"),
        ("ttl=10s,mode=readiness", "raise ttl above 10s"),
        ("ttl=60s,terminationGracePeriodSeconds=40", "raise it to 101"),
        ("extraEnv[0].name=REDLEADER_REDIS,extraEnv[0].value=redis://a", "both say where the lock is"),
        ("extraEnv[0].name=REDLEADER_LEASE,extraEnv[0].value=other", "have different names"),
    ] {
        let report = render(cluster, &crate::release::chart(), &["--set=lease.enabled=true", "--set", values]);
        assert!(report.as_ref().is_err_and(|report| report.contains(expected)), "{values}: {report:?}");
    }
}

/// Tests the Lease kustomizations from deploy/README.md.
pub fn component(cluster: &Cluster) {
    component_in_mode_all(cluster);
    component_in_mode_label(cluster);
}

fn component_in_mode_all(cluster: &Cluster) {
    let release = Release::new(cluster, "lease-component-all", &[]);
    let witness = Witness::start(cluster, &release.name, "redleader");
    let mut manifests = manifests("my-app", 2);
    manifests[0]["automountServiceAccountToken"] = true.into();
    manifests.extend(objects(cluster, Account::role()));
    cluster.apply(&built(&release, &manifests, &documented_on_lease("all")));

    assert_plain_election(&Workload { release: &release, selector: "app%3Dmy-app" }, 2);
    witness.finish().assert_clean("the component all on a Lease, by the logs");
    cluster.kubectl(&["delete", "namespace", &release.name, "--wait=false"]);
}

fn component_in_mode_label(cluster: &Cluster) {
    let release = Release::new(cluster, "lease-component", &[]);
    let mut witness = Witness::start(cluster, &release.name, "redleader");
    let manifest = built(&release, &manifests("my-app", 3), &documented_on_lease("label"));
    assert!(!manifest.to_lowercase().contains("redis"), "{manifest}");
    cluster.apply(&manifest);
    let roles = cluster.list("/apis/rbac.authorization.k8s.io/v1/namespaces/lease-component/roles");
    assert_eq!(roles.iter().map(name).collect::<Vec<_>>(), ["my-app-redleader"]);
    let app = Workload { release: &release, selector: "app%3Dmy-app" };
    app.settle(3);
    app.run_lifecycle(&release.service_named("my-app"), &mut witness, || {
        cluster.kubectl(&["set", "image", "-n", &release.name, "deployment/my-app", "app=localhost/web:2"]);
        app.rolled_out("localhost/web:2", 3);
    });
    cluster.kubectl(&["delete", "-n", &release.name, "deployment/my-app"]);
    app.gone();
    witness.finish().assert_clean("the component on a Lease, by the logs");
    delete_policy(&release, "my-app");
}
