//! Gives every replica the original's volumes, and finds out whether they work from several Kubernetes nodes.

use serde_json::{Value, json};

use super::fields::{all_containers, entries, has, items, name, push, text};
use super::report::Report;
use super::workload::Workload;

/// Volume types for block devices, which the scheduler or the attacher gives to only one pod.
const DISKS: [&str; 9] = [
    "awsElasticBlockStore",
    "azureDisk",
    "cinder",
    "fc",
    "gcePersistentDisk",
    "iscsi",
    "portworxVolume",
    "rbd",
    "vsphereVolume",
];

/// The places where the replicas can run.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Reach {
    AnyNode,
    /// All replicas must share a Kubernetes node.
    OneNode,
}

/// Adds the volumes of a StatefulSet's claims to the new pod, and returns the reach of all its volumes. `access_mode`
/// applies to claims that are not in the input.
pub(super) fn share(workload: &Workload<'_>, access_mode: Option<&str>, pod: &mut Value, report: &mut Report) -> Reach {
    let templates = items(&workload.object["spec"]["volumeClaimTemplates"]);
    let mut reach = Reach::AnyNode;
    let mut pin = |what: String, report: &mut Report| {
        let effect = "rollouts and crashes are covered, and a drain or the loss of that node is not";
        report.note(format!("{what} keeps the replicas on one Kubernetes node: {effect}"));
        reach = Reach::OneNode;
    };
    // A claim template replaces a volume with its name.
    if let Some(volumes) = pod.get_mut("volumes").and_then(Value::as_array_mut) {
        volumes.retain(|volume| templates.iter().all(|template| volume["name"] != name(template)));
    }
    for volume in items(&pod["volumes"]) {
        let volume_name = text(&volume["name"]);
        if let Some(claim) = volume["persistentVolumeClaim"]["claimName"].as_str() {
            let declared =
                workload.find("", "PersistentVolumeClaim", claim).map(|claim| claim["spec"]["accessModes"].clone());
            if needs_one_node(workload, claim, &declared.unwrap_or_else(|| json!([access_mode])), report) {
                pin(format!("the ReadWriteOnce claim {claim}"), report);
            }
        } else if volume["hostPath"].is_object() && is_written(workload.pod, volume_name) {
            pin(format!("the hostPath volume {volume_name}"), report);
            if pod["nodeSelector"].is_null() && pod["affinity"]["nodeAffinity"].is_null() {
                let remedy = "add a nodeSelector for the one that has the data";
                report.warn(format!("the replicas may start on another Kubernetes node than the original: {remedy}"));
            }
        } else if let Some(disk) = DISKS.iter().find(|disk| !volume[**disk].is_null()) {
            let remedy = "mount the disk through a PersistentVolumeClaim";
            report.reject(workload.object, format!("the {disk} volume {volume_name} fits only one pod: {remedy}"));
        } else if is_per_pod(volume) {
            report.warn(format!(
                "each replica has its own volume {volume_name}, so a new leader does not find its files"
            ));
        }
    }
    for template in templates {
        let claim = existing_claim(workload, template, report);
        if needs_one_node(workload, &claim, &template["spec"]["accessModes"], report) {
            pin(format!("the ReadWriteOnce claim {claim}"), report);
        }
        push(&mut pod["volumes"], json!({"name": name(template), "persistentVolumeClaim": {"claimName": claim}}));
    }
    if !templates.is_empty()
        && workload.object["spec"]["persistentVolumeClaimRetentionPolicy"]["whenScaled"] == "Delete"
    {
        let problem =
            "spec.persistentVolumeClaimRetentionPolicy.whenScaled is Delete, so scaling to zero deletes the data";
        report.reject(workload.object, format!("{problem}: set it to Retain, and apply that first"));
    }
    if reach == Reach::OneNode {
        // https://github.com/kubernetes/kubernetes/issues/141354
        report.warn("after a drain, the scheduler can leave the replicas Pending for five minutes: delete those pods");
    }
    // Otherwise, the kubelet changes the owner and mode of the leader's files whenever a standby starts.
    if pod["securityContext"]["fsGroupChangePolicy"].is_null() {
        pod["securityContext"]["fsGroupChangePolicy"] = "OnRootMismatch".into();
    }
    reach
}

/// Returns the name of the claim that a StatefulSet creates for its only pod.
fn existing_claim(workload: &Workload<'_>, template: &Value, report: &mut Report) -> String {
    let ordinal = workload.object["spec"]["ordinals"]["start"].as_u64().unwrap_or(0);
    let claim = format!("{}-{}-{ordinal}", name(template), name(workload.object));
    report.note(format!("the replicas mount the claim {claim}, which exists only if the original has run once"));
    claim
}

fn needs_one_node(workload: &Workload<'_>, claim: &str, modes: &Value, report: &mut Report) -> bool {
    if has(modes, "ReadWriteOncePod") {
        let remedy = "move the data to a ReadWriteOnce or ReadWriteMany claim";
        report.reject(
            workload.object,
            format!("the claim {claim} has the access mode ReadWriteOncePod, which fits only one pod: {remedy}"),
        );
    } else if has(modes, "ReadWriteOnce") {
        return !has(modes, "ReadWriteMany");
    } else if !has(modes, "ReadWriteMany") && !has(modes, "ReadOnlyMany") {
        let remedy =
            format!("add it with its accessModes, or set --access-mode to the mode in `kubectl get pvc {claim}`");
        report.reject(workload.object, format!("the claim {claim} is not in the input: {remedy}"));
    }
    false
}

fn is_written(pod: &Value, volume: &str) -> bool {
    let mut mounts = all_containers(pod).flat_map(|container| items(&container["volumeMounts"]));
    mounts.any(|mount| mount["name"] == volume && mount["readOnly"] != true)
}

/// Returns true for a volume that is created with its pod. A volume without a source is an `emptyDir`.
fn is_per_pod(volume: &Value) -> bool {
    let mut sources = entries(volume).filter(|(field, value)| *field != "name" && !value.is_null());
    sources.all(|(source, _)| matches!(source.as_str(), "emptyDir" | "ephemeral"))
}
