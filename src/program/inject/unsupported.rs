//! Rejects workloads that would be unsafe or broken with several pods.

use serde::Deserialize;
use serde_json::Value;

use super::object::{Object, annotation, items, selects, text};
use super::original::{LABEL, Spec};
use super::other_workloads::OtherWorkload;
use super::pod::{all_containers, port_number};
use super::report::Report;
use super::workload::Workload;

const AUTOSCALERS: [&str; 3] = ["HorizontalPodAutoscaler", "VerticalPodAutoscaler", "ScaledObject"];

/// The fields of those autoscalers that name their target and their mode.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct AutoscalerSpec {
    scale_target_ref: Option<Target>,
    target_ref: Option<Target>,
    update_policy: UpdatePolicy,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Target {
    kind: Option<String>,
    name: String,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct UpdatePolicy {
    /// Without quotes, `Off` is false, which is for the API server to reject.
    update_mode: Value,
}

/// Checks the workload, its pod and the objects that refer to it.
pub(super) fn check(workload: &Workload<'_>, others: &[OtherWorkload<'_>], report: &mut Report) {
    controller(workload, report);
    pod(workload, report);
    for object in workload.in_namespace().filter(|object| AUTOSCALERS.contains(&object.kind)) {
        autoscaler(workload, object, report);
    }
    let original = workload.object;
    // The anti-affinity also requires a label that only the pods of the same kind get.
    for other in others.iter().filter(|other| other.object.kind == original.kind) {
        if selects(Some(workload.spec.selector()), &other.labels) && !other.labels.contains_key(LABEL) {
            let problem =
                format!("its pods match the selector of {}, so the new pods would wait for them", original.title());
            report.reject(other.object, format!("{problem}: change its spec.template.metadata.labels"));
        }
    }
}

fn controller(workload: &Workload<'_>, report: &mut Report) {
    let Workload { object, spec, .. } = workload;
    if !matches!(spec.replicas(), 0 | 1) {
        report.reject(object, "spec.replicas must be 0 or 1, because only one replica will run the app: set it to 1");
    }
    if matches!(spec, Spec::Deployment(spec) if spec.paused == Some(true)) {
        report.reject(object, "spec.paused would keep the new pods from starting: remove it");
    }

    let labels = workload.pod_metadata.labels.clone().unwrap_or_default();
    // An absent selector is read as an empty one, and the API server rejects both.
    let selector = Some(spec.selector()).filter(|it| it.match_labels.is_some() || it.match_expressions.is_some());
    if !selects(selector, &labels) {
        report.reject(object, "spec.selector does not match spec.template.metadata.labels: correct either");
    }

    if items(&object.metadata.owner_references).iter().any(|owner| owner.controller == Some(true)) {
        let remedy = "use redleader only on manifests that you apply yourself";
        report.reject(object, format!("metadata.ownerReferences has a controller, which would undo this: {remedy}"));
    }
    if let Some(release) = annotation(&object.metadata, "meta.helm.sh/release-name") {
        let remedy = "use inject as its post-renderer";
        report.warn(format!("the next upgrade of the Helm release {release} undoes these changes: {remedy}"));
    }
}

fn pod(workload: &Workload<'_>, report: &mut Report) {
    let Workload { object, pod, .. } = workload;
    if pod.host_network == Some(true) {
        report.reject(object, "hostNetwork makes the replicas compete for ports: remove it, and use a Service");
    }
    if !text(&pod.node_name).is_empty() {
        let remedy = "use a nodeSelector on kubernetes.io/hostname";
        report.reject(object, format!("nodeName bypasses the scheduler, which keeps old and new pods apart: {remedy}"));
    }
    for port in all_containers(pod).flat_map(|container| items(&container.ports)) {
        if let Some(number) = port.host_port.and_then(port_number) {
            report.reject(object, format!("hostPort {number} fits only one replica: remove it, and use a Service"));
        }
    }
}

fn autoscaler(workload: &Workload<'_>, object: &Object<'_>, report: &mut Report) {
    let Some(spec) = report.check(object, object.spec::<AutoscalerSpec>()) else { return };
    let original = workload.object;
    // KEDA's target is a Deployment by default.
    let is_original = |target: &Target| {
        target.name == original.name() && target.kind.as_deref().unwrap_or("Deployment") == original.kind
    };
    for (field, target) in [("scaleTargetRef", &spec.scale_target_ref), ("targetRef", &spec.target_ref)] {
        if !target.as_ref().is_some_and(is_original) {
            continue;
        }
        if spec.update_policy.update_mode == "Off" {
            report.mention(format!("{} makes recommendations for a workload without pods", object.title()));
        } else {
            let problem = format!("spec.{field} names {}, which must stay without pods", original.title());
            report.reject(object, format!("{problem}: remove this autoscaler"));
        }
    }
}
