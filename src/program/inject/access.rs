//! The service account, the RBAC permissions and the token with which the wrapper calls the API server.

use k8s_openapi::api::core::v1::ServiceAccount;
use k8s_openapi::api::rbac::v1::{ClusterRole, ClusterRoleBinding, PolicyRule, Role, RoleBinding, Subject};
use serde_json::{Value, json};

use super::edit::{push, remove};
use super::object::{has, items, text};
use super::report::Report;
use super::workload::Workload;
use crate::program::config::Config;

const TOKEN_PATH: &str = "/var/run/secrets/kubernetes.io/serviceaccount";
/// The name of the volume with the token, for a pod that does not get one automatically.
pub(super) const TOKEN_VOLUME: &str = "redleader-token";

/// Gives the new pod the access that these settings need, and returns the objects for it.
pub(super) fn grant(workload: &Workload<'_>, config: &Config, pod: &mut Value, report: &mut Report) -> Vec<Value> {
    let rules = rules(config);
    if rules.is_empty() {
        return Vec::new();
    }

    if let Some(lease) = &config.target.lease {
        warn_of_own_election(workload, &lease.name, report);
    }
    let named = [&workload.pod.service_account_name, &workload.pod.service_account].map(text);
    let original = named.into_iter().find(|name| !name.is_empty()).unwrap_or("default");
    let declared = workload.all::<ServiceAccount>().find(|account| account.name() == original);
    let declared: Option<ServiceAccount> = declared.and_then(|account| report.check(account, account.fields()));

    let mut objects = Vec::new();
    let mut account = original;
    if original == "default" {
        objects.push(replace_default_account(workload, config, declared.as_ref(), pod, report));
        account = &workload.new_name;
    }

    let is_account_known = declared.is_some() || original == "default";
    let from_account = declared.and_then(|it| it.automount_service_account_token).or(is_account_known.then_some(true));
    mount_token(workload, workload.pod.automount_service_account_token.or(from_account), pod, report);

    let mut role = workload.new_object::<Role>();
    role["rules"] = rules.into();
    let mut binding = workload.new_object::<RoleBinding>();
    binding["roleRef"] = json!({"apiGroup": "rbac.authorization.k8s.io", "kind": "Role", "name": workload.new_name});
    // Without a namespace, the subject is in that of the RoleBinding.
    binding["subjects"] = json!([{"kind": "ServiceAccount", "name": account}]);
    let namespace = text(&workload.object.metadata.namespace);
    if !namespace.is_empty() {
        binding["subjects"][0]["namespace"] = namespace.into();
    }
    objects.extend([role, binding]);
    objects
}

fn rule(group: &str, resource: &str, verbs: &[&str]) -> Value {
    json!({"apiGroups": [group], "resources": [resource], "verbs": verbs})
}

fn on_lease(name: &str, verbs: &[&str]) -> [Value; 2] {
    let mut named = rule("coordination.k8s.io", "leases", verbs);
    named["resourceNames"] = json!([name]);
    // RBAC cannot limit `create` to a name.
    [rule("coordination.k8s.io", "leases", &["create"]), named]
}

fn rules(config: &Config) -> Vec<Value> {
    let mut rules = publisher_rules(config);
    rules.extend(config.target.lease.iter().flat_map(|lease| on_lease(&lease.name, &["get", "watch", "update"])));
    rules
}

/// Returns the rules that the `REDLEADER_KUBE_` settings need.
fn publisher_rules(config: &Config) -> Vec<Value> {
    let mut rules = Vec::new();
    if let Some(publish) = &config.kubernetes {
        let reads_pod = publish.label || publish.condition || publish.service_selector.is_some();
        let on_pods = [
            ("get", reads_pod || publish.lease.is_some()),
            ("watch", reads_pod || publish.deletion_cost),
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
    rules
}

/// Warns if a role shows that the app uses the lock's Lease itself. The default name cannot avoid that Lease, because
/// a rollout from one name to another has a leader on each.
fn warn_of_own_election(workload: &Workload<'_>, lease: &str, report: &mut Report) {
    let names_lease = |rule: &PolicyRule| {
        has(&rule.resource_names, lease) && (has(&rule.resources, "leases") || has(&rule.resources, "*"))
    };
    for object in workload.all::<Role>().chain(workload.all::<ClusterRole>()) {
        if report.check(object, object.fields::<Role>()).is_some_and(|role| items(&role.rules).iter().any(names_lease))
        {
            report.warn_of_danger(format!(
                "{} names the Lease {lease}, which is also the lock, so an app that elects a leader there never starts \
                 its work: add --env REDLEADER_LEASE=NAME, and stop all replicas before you change it",
                object.title()
            ));
        }
    }
}

/// Returns a service account for the new pod, because every pod without one would get the permissions of `default`.
fn replace_default_account(
    workload: &Workload<'_>,
    config: &Config,
    declared: Option<&ServiceAccount>,
    pod: &mut Value,
    report: &mut Report,
) -> Value {
    let alternative = how_to_keep_default_account(config);
    let is_default = |subject: &Subject| {
        subject.kind == "ServiceAccount" && subject.name == "default" && workload.may_be_in(&subject.namespace)
    };
    for object in workload.all::<RoleBinding>().chain(workload.all::<ClusterRoleBinding>()) {
        let binding = report.check(object, object.fields::<RoleBinding>());
        if binding.is_some_and(|binding| items(&binding.subjects).iter().any(is_default)) {
            let problem = "subjects has the service account default, which the new pods do not use";
            let remedy = "give the workload a service account of its own, and name that in subjects";
            report.reject(object, format!("{problem}: {remedy}; {alternative}"));
        }
    }

    let name = &workload.new_name;
    report.warn(format!(
        "the pods use the service account {name}, so the cloud identity, the pull secrets and RBAC permissions of \
         default no longer apply: if the app needs them, give it a service account of its own; {alternative}"
    ));
    remove(pod, "serviceAccount");
    pod["serviceAccountName"] = name.as_str().into();

    let mut account = workload.new_object::<ServiceAccount>();
    if let Some(is_mounted) = declared.and_then(|declared| declared.automount_service_account_token) {
        account["automountServiceAccountToken"] = is_mounted.into();
    }
    if let Some(secrets) = declared.and_then(|declared| declared.image_pull_secrets.as_ref()) {
        account["imagePullSecrets"] = json!(secrets);
    }
    account
}

/// Returns the advice for a chart that cannot name another service account. A pod that needs no Role keeps `default`.
fn how_to_keep_default_account(config: &Config) -> String {
    let mut steps = Vec::new();
    if !publisher_rules(config).is_empty() {
        steps.push("remove the REDLEADER_KUBE_ settings");
    }
    if config.target.lease.is_some() {
        steps.push("stop any replicas first, and use Redis nodes with --redis-secret NAME --env REDLEADER_REDIS=URLS");
    }
    format!("to keep default instead, {}", steps.join(", "))
}

/// Mounts a token in the app's container, unless it has one. `is_automounted` is `None` if that depends on a service
/// account outside the input.
fn mount_token(workload: &Workload<'_>, is_automounted: Option<bool>, pod: &mut Value, report: &mut Report) {
    let mounts = items(&workload.app().volume_mounts);
    if is_automounted == Some(true) || mounts.iter().any(|it| it.mount_path.trim_end_matches('/') == TOKEN_PATH) {
        return;
    }

    if is_automounted == Some(false) {
        report.warn_of_danger(
            "the app's container gets a service account token for the wrapper, although automountServiceAccountToken \
             is false",
        );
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
