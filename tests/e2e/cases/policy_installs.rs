//! Installs, upgrades and uninstalls of both charts with their default admission policy. No pod runs, so these cases
//! also work with API_ONLY=1.

use std::path::{Path, PathBuf};
use std::process::Output;

use serde_json::{Value, json};

use crate::case::{Case, in_parallel};
use crate::cluster::{Cluster, fails_with, must_succeed};
use crate::pod::{ROLE, name};
use crate::release::{LONG, chart};
use crate::released::chart_of;
use test_support::figures::{figure, setting};
use test_support::wait::wait_until;
use test_support::{Released, TempDir, example_chart};

pub const CASES: &[Case] = &[
    Case::new(
        "policy-accounts",
        accounts,
        "each release's account cannot change an unrelated pod, others are unaffected, and an uninstall leaves nothing",
    ),
    Case::new(
        "policy-installers",
        installers,
        "without permissions for the policy, Helm creates nothing and names the safe ways before the opt-out",
    ),
    Case::new("policy-moved", moved, "the policy still applies after Kustomize has changed the release's namespace"),
    Case::new("policy-upgrade", upgrade, "an upgrade from the last release and its rollback keep the policy"),
];

const MAIN_VALUES: &str = "replicas=0,redis.addresses={a},app.image=web,app.port=8080,proxy.enabled=false";
const DENIED: &str = "redleader's account may";

/// A release without replicas. Its service account has the release's name.
struct App<'a> {
    cluster: &'a Cluster,
    namespace: &'a str,
    name: &'a str,
    chart: PathBuf,
    values: String,
    /// The path to redleader's values in the chart.
    prefix: &'static str,
}

impl<'a> App<'a> {
    fn with_main_chart(cluster: &'a Cluster, namespace: &'a str, name: &'a str) -> Self {
        let values = format!("{MAIN_VALUES},fullnameOverride={name}");
        Self { cluster, namespace, name, chart: chart(), values, prefix: "" }
    }

    fn with_library(cluster: &'a Cluster, namespace: &'a str, name: &'a str, example: &Path) -> Self {
        let values = "replicaCount=0".to_owned();
        Self { cluster, namespace, name, chart: example.to_owned(), values, prefix: "redleader." }
    }

    /// Runs `helm install` or `helm upgrade`.
    fn put(&self, what: &str, flags: &[&str]) -> Output {
        let chart = self.chart.to_string_lossy();
        self.helm(what, &[&[&chart, "--disable-openapi-validation", "--set", &self.values], flags].concat())
    }

    fn helm(&self, what: &str, words: &[&str]) -> Output {
        let mut command = self.cluster.command("helm");
        command.args([what, self.name, "-n", self.namespace]).args(words).output().expect("helm runs")
    }

    /// Returns the release's policies and bindings, including those of hooks.
    fn cluster_scoped(&self) -> Vec<String> {
        let ending = format!("redleader-{}.{}", self.namespace, self.name);
        let list = |kind| self.cluster.get(&format!("/apis/admissionregistration.k8s.io/v1/{kind}")).expect("a list");
        let lists = ["validatingadmissionpolicies", "validatingadmissionpolicybindings"].map(list);

        let objects = lists.iter().flat_map(|list| list["items"].as_array().expect("items"));
        objects.map(name).filter(|name| name.ends_with(&ending)).collect()
    }

    fn has_role(&self) -> bool {
        let path = format!("/apis/rbac.authorization.k8s.io/v1/namespaces/{}/roles/{}", self.namespace, self.name);
        self.cluster.get(&path).is_some()
    }

    fn has_deployment(&self) -> bool {
        self.cluster.get(&format!("/apis/apps/v1/namespaces/{}/deployments/{}", self.namespace, self.name)).is_some()
    }

    fn as_account(&self) -> String {
        as_account(self.namespace, self.name)
    }

    /// Waits until the policy, and not RBAC, keeps the service account from changing the unrelated pod.
    #[track_caller]
    fn wait_restricted(&self) {
        wait_until("the policy denies the change", LONG, || {
            change_image(self.cluster, self.namespace, &self.as_account()).is_err_and(|err| err.contains(DENIED))
        });
    }

    #[track_caller]
    fn wait_unrestricted(&self) {
        wait_until("the change is allowed", LONG, || {
            change_image(self.cluster, self.namespace, &self.as_account()).is_ok()
        });
    }

    #[track_caller]
    fn uninstall(&self, flags: &[&str]) {
        must_succeed("helm uninstall", self.helm("uninstall", flags));
        assert_eq!(self.cluster_scoped(), [""; 0], "left by the uninstall");
    }
}

fn kubectl(cluster: &Cluster, line: &str) -> String {
    cluster.kubectl(&Vec::from_iter(line.split_whitespace()))
}

/// Creates a namespace with the pod `unrelated`, whose service account has the same name.
fn create_namespace(cluster: &Cluster, namespace: &str) {
    cluster.namespace(namespace);
    kubectl(cluster, &format!("create serviceaccount unrelated -n {namespace}"));
    create_pod(cluster, namespace, "unrelated");
}

/// Creates a pod that is never scheduled, and is named after its service account.
fn create_pod(cluster: &Cluster, namespace: &str, account: &str) {
    let security = json!({"allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]}});
    let spec = json!({
        "serviceAccountName": account,
        "schedulerName": "none",
        "securityContext": {"runAsNonRoot": true, "seccompProfile": {"type": "RuntimeDefault"}},
        "containers": [{"name": "app", "image": "web:1", "securityContext": security}],
    });

    let pod = json!({"metadata": {"name": account}, "spec": spec}).to_string();
    let answer = cluster.request("POST", &format!("/api/v1/namespaces/{namespace}/pods"), &pod);
    assert!(matches!(answer, Some((201, _))), "{answer:?}");
}

fn as_account(namespace: &str, account: &str) -> String {
    format!("Impersonate-User: system:serviceaccount:{namespace}:{account}")
}

/// Patches a pod as a dry run.
fn patch(cluster: &Cluster, namespace: &str, who: &str, pod: &str, patch: &Value) -> Result<Value, String> {
    cluster.patch_as(who, &format!("/api/v1/namespaces/{namespace}/pods/{pod}?dryRun=All"), patch)
}

fn change_image(cluster: &Cluster, namespace: &str, who: &str) -> Result<Value, String> {
    patch(cluster, namespace, who, "unrelated", &json!({"spec": {"containers": [{"name": "app", "image": "web:2"}]}}))
}

/// Returns the RBAC permissions of the service account `unrelated`, in any order.
fn permissions_of_unrelated(cluster: &Cluster, namespace: &str) -> Vec<String> {
    let list = format!("auth can-i --list -n {namespace} --as=system:serviceaccount:{namespace}:unrelated");
    let mut rows = Vec::from_iter(kubectl(cluster, &list).lines().map(str::to_owned));
    rows.sort();
    rows
}

fn accounts(cluster: &Cluster) {
    const FIRST: &str = "policy-accounts";
    const SECOND: &str = "policy-accounts-2";
    create_namespace(cluster, FIRST);
    create_namespace(cluster, SECOND);
    let permissions = permissions_of_unrelated(cluster, FIRST);

    // The releases share a namespace or a name.
    let example = example_chart();
    let apps = [
        App::with_main_chart(cluster, FIRST, "web"),
        App::with_library(cluster, FIRST, "shop", example.path()),
        App::with_library(cluster, SECOND, "web", example.path()),
    ];
    in_parallel(&apps, |app| {
        must_succeed("helm install", app.put("install", &[]));
        assert_eq!(app.cluster_scoped().len(), 2, "only a policy and its binding: {:?}", app.cluster_scoped());
        app.wait_restricted();
        assert_only_own_role_changes(app);
    });

    // Another account gains no permission, and can use one that it is given.
    assert_eq!(permissions_of_unrelated(cluster, FIRST), permissions);
    kubectl(cluster, &format!("create role patcher -n {FIRST} --verb=patch --resource=pods"));
    kubectl(
        cluster,
        &format!("create rolebinding patcher -n {FIRST} --role=patcher --serviceaccount={FIRST}:unrelated"),
    );
    wait_until("another account may change pods", LONG, || {
        change_image(cluster, FIRST, &as_account(FIRST, "unrelated")).is_ok()
    });

    let [main, library, elsewhere] = &apps;
    main.uninstall(&[]);
    library.wait_restricted();
    elsewhere.wait_restricted();

    // The library's policy exempts an app that may update pods anyway.
    kubectl(cluster, &format!("create role operator -n {FIRST} --verb=update --resource=pods"));
    kubectl(cluster, &format!("create rolebinding operator -n {FIRST} --role=operator --serviceaccount={FIRST}:shop"));
    library.wait_unrestricted();

    in_parallel([library, elsewhere], |app| app.uninstall(&[]));
    kubectl(cluster, &format!("delete namespace {FIRST} {SECOND} --wait=false"));
}

/// Checks that the token of a replica can make its own pod the leader, but not the unrelated pod.
fn assert_only_own_role_changes(app: &App<'_>) {
    let App { cluster, namespace, name, .. } = app;
    create_pod(cluster, namespace, name);
    let bound = format!("create token {name} -n {namespace} --bound-object-kind=Pod --bound-object-name={name}");
    let token = format!("Authorization: Bearer {}", kubectl(cluster, &bound).trim());
    let leader = json!({"metadata": {"labels": {ROLE: "leader"}}});

    patch(cluster, namespace, &token, name, &leader).expect("a replica may set its own role");
    for result in [patch(cluster, namespace, &token, "unrelated", &leader), change_image(cluster, namespace, &token)] {
        let err = result.expect_err("a replica may not change the unrelated pod");
        assert!(err.contains(DENIED), "{err}");
    }
}

fn installers(cluster: &Cluster) {
    const NAMESPACE: &str = "policy-installers";
    const ADMIN: &str = "--kube-as-user=policy-admin";
    const READER: &str = "--kube-as-user=policy-reader";
    const WRITER: &str = "--kube-as-user=policy-writer";
    create_namespace(cluster, NAMESPACE);

    // Without controllers, nothing aggregates these roles into `admin`.
    let parts = ["system:aggregate-to-admin", "system:aggregate-to-edit", "system:aggregate-to-view"];
    let roles: &[&str] = if setting("API_ONLY").is_some() { &parts } else { &["admin"] };
    for role in roles {
        let users = "--user=policy-admin --user=policy-reader --user=policy-writer";
        kubectl(cluster, &format!("create rolebinding {role} -n {NAMESPACE} --clusterrole={role} {users}"));
    }

    // The writer has the permissions that docs/reference/permissions.md asks for.
    for (user, verbs) in [("policy-reader", "get,list,watch"), ("policy-writer", "get,list,watch,create,patch,delete")]
    {
        let resources = "validatingadmissionpolicies,validatingadmissionpolicybindings";
        kubectl(cluster, &format!("create clusterrole {user} --verb={verbs} --resource={resources}"));
        kubectl(cluster, &format!("create clusterrolebinding {user} --clusterrole={user} --user={user}"));
    }

    let example = example_chart();
    let main = App::with_main_chart(cluster, NAMESPACE, "web");
    let library = App::with_library(cluster, NAMESPACE, "shop", example.path());
    in_parallel([main, library], |app| {
        let condition = format!("--set={}publish.condition=true", app.prefix);
        assert_short_error(&app.put("install", &[ADMIN]), "to manage admission policies; or set mode=all");
        assert_short_error(&app.put("install", &[ADMIN, &condition]), "and to patch pods/status; or set mode=all");
        fails_with(&app.helm("status", &[]), &["not found"]);

        // The reader passes the lookup, so the hook has to stop Helm.
        fails_with(&app.put("install", &[READER]), &["forbidden", "allow-this-or-use-mode-all"]);
        assert!(!app.has_role(), "a failed install left its Role");
        app.uninstall(&[]);

        let opt_out = format!("--set={}admissionPolicy.enabled=false", app.prefix);
        fails_with(&app.put("install", &[ADMIN, &opt_out, &condition]), &["pods/status", "publish.condition-false"]);
        assert!(!app.has_deployment(), "a failed install left its pods");
        app.uninstall(&[]);

        must_succeed("the opt-out", app.put("install", &[ADMIN, &opt_out]));
        app.wait_unrestricted();

        must_succeed("turning the policy on", app.put("upgrade", &[WRITER]));
        app.wait_restricted();
        app.uninstall(&[WRITER]);
    });

    kubectl(cluster, "delete clusterrolebinding,clusterrole policy-reader policy-writer");
    kubectl(cluster, &format!("delete namespace {NAMESPACE} --wait=false"));
}

/// Asserts that Helm prints these words once, and names the unsafe value after them.
#[track_caller]
fn assert_short_error(output: &Output, words: &str) {
    let err = String::from_utf8_lossy(&output.stderr);
    let parts = Vec::from_iter(err.split(words));
    let is_clear = matches!(parts[..], [_, rest] if rest.contains("unsafely, set admissionPolicy.enabled=false"));
    assert!(!output.status.success() && is_clear, "{err}");
    figure("an installer's error", &format!("{} characters", err.len()));
}

/// Applies the output of `helm template` in another namespace, as Kustomize's `namespace` does.
fn moved(cluster: &Cluster) {
    const NAMESPACE: &str = "policy-moved";
    create_namespace(cluster, NAMESPACE);
    let app = App::with_main_chart(cluster, NAMESPACE, "web");
    let rendered = App::with_main_chart(cluster, "policy-origin", "web").put("template", &["--no-hooks"]);

    let directory = TempDir::new();
    directory.write("chart.yaml", &must_succeed("helm template", rendered));
    directory.write("kustomization.yaml", &format!("{{namespace: {NAMESPACE}, resources: [chart.yaml]}}"));
    kubectl(cluster, &format!("apply -k {}", directory.path().display()));
    app.wait_restricted();
    assert_only_own_role_changes(&app);

    kubectl(cluster, &format!("delete -k {}", directory.path().display()));
    kubectl(cluster, &format!("delete namespace {NAMESPACE} --wait=false"));
}

fn upgrade(cluster: &Cluster) {
    const NAMESPACE: &str = "policy-upgrade";
    create_namespace(cluster, NAMESPACE);
    let new = App::with_main_chart(cluster, NAMESPACE, "web");
    let old = App { chart: chart_of(Released::newest()), ..App::with_main_chart(cluster, NAMESPACE, "web") };

    must_succeed("helm install", old.put("install", &[]));
    old.wait_restricted();

    must_succeed("helm upgrade", new.put("upgrade", &["--reset-then-reuse-values"]));
    new.wait_restricted();

    must_succeed("helm rollback", new.helm("rollback", &["1"]));
    old.wait_restricted();

    new.uninstall(&[]);
    kubectl(cluster, &format!("delete namespace {NAMESPACE} --wait=false"));
}
