//! The added Deployment or StatefulSet.

use k8s_openapi::api::apps::v1::{Deployment, DeploymentStrategy, StatefulSet};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use serde_json::{Value, json};

use super::object::{annotation, annotations, text};
use super::original::Spec;
use super::report::Report;
use super::workload::Workload;
use super::wrapper::VOLUME;
use crate::program::config::WorkloadKind;

/// The annotations with which controllers and clients track the original.
const BOOKKEEPING: [&str; 4] = [
    "deployment.kubernetes.io/",
    "kubectl.kubernetes.io/last-applied",
    "meta.helm.sh/",
    "argocd.argoproj.io/tracking-id",
];
/// The annotations that keep Helm or Flux from deleting an object.
const KEEP_POLICIES: [&str; 2] = ["helm.sh/resource-policy", "kustomize.toolkit.fluxcd.io/prune"];
/// Argo CD's list of options, and those in it that keep it from deleting an object.
const SYNC_OPTIONS: &str = "argocd.argoproj.io/sync-options";
const KEEP_OPTIONS: [&str; 2] = ["Prune=false", "Delete=false"];
/// The list of local volumes that do not keep Cluster Autoscaler from evicting a pod.
const SAFE_TO_EVICT: &str = "cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes";

/// Returns true for an annotation that a tool has set, and not the user.
pub(super) fn is_bookkeeping(key: &str) -> bool {
    BOOKKEEPING.iter().any(|prefix| key.starts_with(prefix))
}

/// Returns the metadata of the new pods.
pub(super) fn pod_metadata(workload: &Workload<'_>) -> Value {
    let mut metadata = workload.object.raw["spec"]["template"]["metadata"].clone();
    metadata["labels"] = json!(workload.new_labels);
    let own = annotation(&workload.pod_metadata, SAFE_TO_EVICT).unwrap_or_default();
    let evictable: Vec<&str> = own.split(',').filter(|name| !name.is_empty()).chain([VOLUME]).collect();
    metadata["annotations"][SAFE_TO_EVICT] = evictable.join(",").into();
    metadata
}

/// Returns the controller of the new pods.
pub(super) fn controller(
    workload: &Workload<'_>,
    kind: WorkloadKind,
    replicas: u32,
    template: Value,
    report: &mut Report,
) -> Value {
    let mut controller = match kind {
        WorkloadKind::Deployment => deployment(workload),
        WorkloadKind::StatefulSet => stateful_set(workload, report),
    };
    copy_annotations(workload, &mut controller["metadata"], report);
    check_update_strategy(workload, report);
    check_rolling_update(workload, report);

    let mut selector = workload.spec.selector().clone();
    selector.match_labels.get_or_insert_default().extend(workload.added_labels.clone());
    let spec = &mut controller["spec"];
    spec["replicas"] = replicas.into();
    spec["selector"] = json!(selector);
    spec["template"] = template;
    copy_field(workload, "minReadySeconds", spec);
    copy_field(workload, "revisionHistoryLimit", spec);

    let name = &workload.new_name;
    let kind = kind.as_str();
    let original = workload.object.title();
    report.heading = format!("injected: {original} gets 0 replicas, and the new {kind} {name} gets {replicas}");
    report.note(format!("to stop the app: kubectl scale {}/{name} --replicas=0", kind.to_lowercase()));
    controller
}

/// Warns if the original's strategy has kept its pod from being replaced at each change.
fn check_update_strategy(workload: &Workload<'_>, report: &mut Report) {
    let Some(strategy) = workload.spec.stateful().and_then(|spec| spec.update_strategy.as_ref()) else { return };
    let partition = strategy.rolling_update.as_ref().and_then(|rolling| rolling.partition).unwrap_or(0);
    let setting = match text(&strategy.type_) {
        "OnDelete" => "type OnDelete",
        _ if partition > 0 => "partition",
        _ => return,
    };
    report
        .warn(format!("the updateStrategy's {setting} is dropped, so each change of the pod restarts the app at once"));
}

/// Warns if the original's rollout has kept the old pod working while the new one crashed. A StatefulSet never did,
/// because it deletes its pod first.
fn check_rolling_update(workload: &Workload<'_>, report: &mut Report) {
    let Spec::Deployment(spec) = &workload.spec else { return };
    let app = workload.app();
    // Without either probe, a container is Ready as soon as it runs.
    let has_probe = app.readiness_probe.is_some() || app.startup_probe.is_some();
    if has_probe && spec.strategy.as_ref().is_none_or(keeps_old_pod) {
        report.warn(
            "a rollout no longer keeps the old pod until the new app is ready, because standbys do not run the app: a \
             version that crashes at startup causes an outage until you roll back",
        );
    }
}

/// Returns true if a Deployment with one replica deletes its pod only after the new one is Ready.
fn keeps_old_pod(strategy: &DeploymentStrategy) -> bool {
    if text(&strategy.type_) == "Recreate" {
        return false;
    }
    let Some(rolling) = &strategy.rolling_update else { return true };

    // Both fields default to 25%. Kubernetes rounds maxSurge up, and maxUnavailable down.
    let surge = rolling.max_surge.as_ref().map_or(Some(25), percent_of_one_pod);
    let unavailable = rolling.max_unavailable.as_ref().map_or(Some(25), percent_of_one_pod);
    surge.is_some_and(|it| it > 0) && unavailable.is_some_and(|it| it < 100)
}

/// Converts a number of pods or a percentage. Returns `None` for other text, such as a placeholder.
fn percent_of_one_pod(amount: &IntOrString) -> Option<i32> {
    match amount {
        IntOrString::Int(pods) => Some(pods.saturating_mul(100)),
        IntOrString::String(percent) => percent.strip_suffix('%')?.parse().ok(),
    }
}

fn deployment(workload: &Workload<'_>) -> Value {
    let mut deployment = workload.new_object::<Deployment>();
    // All new pods start before an old one stops, so a rollout needs few handovers without a deletion cost.
    deployment["spec"]["strategy"] =
        json!({"type": "RollingUpdate", "rollingUpdate": {"maxSurge": "100%", "maxUnavailable": 0}});
    copy_field(workload, "progressDeadlineSeconds", &mut deployment["spec"]);
    deployment
}

/// Copies a field of the original's spec as it was given, because it may be a placeholder.
fn copy_field(workload: &Workload<'_>, field: &str, spec: &mut Value) {
    let original = &workload.object.raw["spec"][field];
    if !original.is_null() {
        spec[field] = original.clone();
    }
}

fn stateful_set(workload: &Workload<'_>, report: &mut Report) -> Value {
    // The pods of a StatefulSet never had these two fields.
    let has_own_name = !text(&workload.pod.hostname).is_empty() || !text(&workload.pod.subdomain).is_empty();
    if has_own_name && workload.spec.stateful().is_none() {
        report.warn_of_danger(
            "a StatefulSet overrides the pod's hostname and subdomain: if the app needs them, use --kind deployment",
        );
    }
    let mut stateful_set = workload.new_object::<StatefulSet>();
    // With the default policy, a replica that is Pending would keep the next one from being replaced.
    stateful_set["spec"] = json!({"podManagementPolicy": "Parallel", "serviceName": workload.new_name});
    stateful_set
}

/// Copies the original's annotations. One that keeps an object is left out, because the replicas would outlive their
/// Role, and would block the original's pod after a removal.
fn copy_annotations(workload: &Workload<'_>, metadata: &mut Value, report: &mut Report) {
    for (key, value) in annotations(&workload.object.metadata).filter(|(key, _)| !is_bookkeeping(key)) {
        let copied = if KEEP_POLICIES.contains(&key.as_str()) {
            None
        } else if key == SYNC_OPTIONS {
            let options: Vec<&str> = value.split(',').filter(|option| !KEEP_OPTIONS.contains(&option.trim())).collect();
            (!options.is_empty()).then(|| options.join(","))
        } else {
            Some(value.clone())
        };
        if copied.as_ref() != Some(value) {
            report.mention(format!("{key} does not keep {} from being deleted", workload.new_name));
        }
        if let Some(copied) = copied {
            metadata["annotations"][key] = copied.into();
        }
    }
}
