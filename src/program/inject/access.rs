//! The service account, the RBAC permissions and the token with which the wrapper calls the API server.

use serde_json::{Value, json};

use super::fields::{is_kind, items, push, remove, text};
use super::report::Report;
use super::workload::Workload;
use crate::program::config::Config;

const RBAC: &str = "rbac.authorization.k8s.io";
const TOKEN_PATH: &str = "/var/run/secrets/kubernetes.io/serviceaccount";
/// The name of the volume with the token, for a pod that does not get one automatically.
pub(super) const TOKEN_VOLUME: &str = "redleader-token";
const AUTOMOUNT: &str = "automountServiceAccountToken";

/// Gives the new pod the access that these settings need, and returns the objects for it.
pub(super) fn grant(workload: &Workload<'_>, config: &Config, pod: &mut Value, report: &mut Report) -> Vec<Value> {
    let rules = rules(config);
    if rules.is_empty() {
        return Vec::new();
    }
    let named = ["serviceAccountName", "serviceAccount"].map(|field| text(&workload.pod[field]));
    let original = named.into_iter().find(|name| !name.is_empty()).unwrap_or("default");
    let declared = workload.find("", "ServiceAccount", original);
    let mut objects = Vec::new();
    let mut account = original;
    if original == "default" {
        objects.push(replace_default_account(workload, declared, pod, report));
        account = &workload.new_name;
    }
    let is_account_known = declared.is_some() || original == "default";
    let from_account = declared.and_then(|account| account[AUTOMOUNT].as_bool()).or(is_account_known.then_some(true));
    mount_token(workload, workload.pod[AUTOMOUNT].as_bool().or(from_account), pod, report);

    let mut role = workload.new_object(&format!("{RBAC}/v1"), "Role");
    role["rules"] = rules.into();
    let mut binding = workload.new_object(&format!("{RBAC}/v1"), "RoleBinding");
    binding["roleRef"] = json!({"apiGroup": RBAC, "kind": "Role", "name": workload.new_name});
    // Without a namespace, the subject is in that of the RoleBinding.
    binding["subjects"] = json!([{"kind": "ServiceAccount", "name": account}]);
    if let Some(namespace) = binding["metadata"].get("namespace").cloned() {
        binding["subjects"][0]["namespace"] = namespace;
    }
    objects.extend([role, binding]);
    objects
}

fn rule(group: &str, resource: &str, verbs: &[&str]) -> Value {
    json!({"apiGroups": [group], "resources": [resource], "verbs": verbs})
}

fn rules(config: &Config) -> Vec<Value> {
    let on_lease = |name: &str, verbs: &[&str]| {
        let mut named = rule("coordination.k8s.io", "leases", verbs);
        named["resourceNames"] = json!([name]);
        // RBAC cannot limit `create` to a name.
        [rule("coordination.k8s.io", "leases", &["create"]), named]
    };
    let mut rules = Vec::new();
    if let Some(publish) = &config.kubernetes {
        let on_pods = [
            ("get", publish.label || publish.condition || publish.lease.is_some()),
            ("watch", publish.label || publish.condition || publish.deletion_cost),
            ("patch", publish.label || publish.deletion_cost),
        ];
        let verbs: Vec<&str> = on_pods.into_iter().filter_map(|(verb, is_needed)| is_needed.then_some(verb)).collect();
        rules.extend((!verbs.is_empty()).then(|| rule("", "pods", &verbs)));
        rules.extend(publish.condition.then(|| rule("", "pods/status", &["patch"])));
        if let Some(mirror) = &publish.lease {
            rules.extend(on_lease(mirror, &["get", "patch"]));
            // The pod's Deployment becomes the owner of that Lease.
            rules.push(rule("apps", "replicasets", &["get"]));
        }
        rules.extend(publish.events.then(|| rule("events.k8s.io", "events", &["create"])));
    }
    rules.extend(config.target.lease.iter().flat_map(|lease| on_lease(&lease.name, &["get", "watch", "update"])));
    rules
}

/// Returns a service account for the new pod, because every pod without one would get the permissions of `default`.
fn replace_default_account(
    workload: &Workload<'_>,
    declared: Option<&Value>,
    pod: &mut Value,
    report: &mut Report,
) -> Value {
    let is_default = |subject: &Value| {
        subject["kind"] == "ServiceAccount" && subject["name"] == "default" && workload.may_be_in(&subject["namespace"])
    };
    let is_binding =
        |object: &Value| is_kind(object, RBAC, "RoleBinding") || is_kind(object, RBAC, "ClusterRoleBinding");
    for (_, binding) in
        workload.in_namespace().filter(|(_, it)| is_binding(it) && items(&it["subjects"]).iter().any(is_default))
    {
        let remedy = "give the workload a service account of its own, and name that in subjects";
        report.reject(
            binding,
            format!("subjects has the service account default, which the new pods do not use: {remedy}"),
        );
    }
    let name = &workload.new_name;
    report.warn(format!(
        "the pods use the service account {name}, so the pull secrets and RBAC permissions of default no longer apply"
    ));
    remove(pod, "serviceAccount");
    pod["serviceAccountName"] = name.as_str().into();
    let mut account = workload.new_object("v1", "ServiceAccount");
    for field in [AUTOMOUNT, "imagePullSecrets"] {
        if let Some(value) = declared.and_then(|declared| declared.get(field)) {
            account[field] = value.clone();
        }
    }
    account
}

/// Mounts a token in the app's container, unless it has one. `is_automounted` is `None` if that depends on a service
/// account outside the input.
fn mount_token(workload: &Workload<'_>, is_automounted: Option<bool>, pod: &mut Value, report: &mut Report) {
    let is_token = |mount: &Value| text(&mount["mountPath"]).trim_end_matches('/') == TOKEN_PATH;
    if is_automounted == Some(true) || items(&workload.app["volumeMounts"]).iter().any(is_token) {
        return;
    }
    if is_automounted == Some(false) {
        report.warn(format!(
            "the app's container gets a service account token for the wrapper, although {AUTOMOUNT} is false"
        ));
    }
    // The API server extends a token of exactly 3607 s to a year. An app that had such a token may never reload it.
    let seconds = if is_automounted.is_none() { 3607 } else { 3600 };
    let namespace = json!({"path": "namespace", "fieldRef": {"apiVersion": "v1", "fieldPath": "metadata.namespace"}});
    let sources = json!([
        {"serviceAccountToken": {"path": "token", "expirationSeconds": seconds}},
        {"configMap": {"name": "kube-root-ca.crt", "items": [{"key": "ca.crt", "path": "ca.crt"}]}},
        {"downwardAPI": {"items": [namespace]}},
    ]);
    push(&mut pod["volumes"], json!({"name": TOKEN_VOLUME, "projected": {"defaultMode": 0o444, "sources": sources}}));
    let mount = json!({"name": TOKEN_VOLUME, "mountPath": TOKEN_PATH, "readOnly": true});
    push(&mut pod["containers"][workload.app_position]["volumeMounts"], mount);
}
