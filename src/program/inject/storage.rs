//! Gives every replica the original's volumes, and finds out whether they work from several Kubernetes nodes.

use k8s_openapi::api::core::v1::{PersistentVolumeClaim, PersistentVolumeClaimSpec};
use serde_json::{Value, json};

use super::edit::push;
use super::object::{has, items, text};
use super::pod::{HOST, all_containers, named_node};
use super::report::{Report, list, named};
use super::volumes::{Source, Volume};
use super::workload::Workload;

/// The places where the replicas can run.
#[derive(PartialEq, Eq)]
pub(super) enum Reach {
    AnyNode,
    /// All replicas must share a Kubernetes node, because of this storage.
    OneNode(String),
    /// The original selects this Kubernetes node by name, so the replicas cannot move.
    Pinned(String),
}

/// A claim that the pod mounts.
struct Claim {
    name: String,
    /// Its spec, if the input has it.
    spec: Option<PersistentVolumeClaimSpec>,
}

/// Adds the volumes of a StatefulSet's claims to the new pod, and returns the reach of all its volumes. `access_mode`
/// applies to claims that are not in the input.
pub(super) fn share(
    workload: &Workload<'_>,
    volumes: &[Volume<'_>],
    access_mode: Option<&str>,
    pod: &mut Value,
    report: &mut Report,
) -> Reach {
    let mut claims = Vec::new();
    let mut on_one_node = Vec::new();
    let mut per_pod = Vec::new();

    for volume in volumes {
        let name = volume.name;
        match volume.source {
            Source::Claim(claim) => claims.push(declared_claim(workload, claim, report)),
            Source::ClaimTemplate(spec) => {
                let claim = mount_existing_claim(workload, name, pod, report);
                claims.push(Claim { name: claim, spec: Some(spec.cloned().unwrap_or_default()) });
            }
            Source::HostPath if all_containers(&workload.pod).any(|container| volume.is_writable_by(container)) => {
                on_one_node.push(format!("the hostPath volume {name}"));
                warn_of_another_node(workload, name, report);
            }
            Source::Disk(disk) => {
                let remedy = "mount the disk through a PersistentVolumeClaim";
                report.reject(workload.object, format!("the {disk} volume {name} fits only one pod: {remedy}"));
            }
            Source::PerPod => per_pod.push(name),
            Source::HostPath | Source::Provided | Source::Other => {}
        }
    }

    for claim in claims.iter().filter(|claim| needs_one_node(workload, claim, access_mode, report)) {
        on_one_node.push(format!("the ReadWriteOnce claim {}", claim.name));
    }
    if let Some(mode) = access_mode {
        warn_if_ignored(mode, &claims, report);
    }
    if !per_pod.is_empty() {
        describe_own_volumes(workload, volumes, &per_pod, report);
    }

    // Otherwise, the kubelet changes the owner and mode of the leader's files whenever a standby starts.
    if workload.pod.security_context.as_ref().is_none_or(|context| context.fs_group_change_policy.is_none()) {
        pod["securityContext"]["fsGroupChangePolicy"] = "OnRootMismatch".into();
    }
    check_retention(workload, report);

    if on_one_node.is_empty() { Reach::AnyNode } else { Reach::OneNode(list(on_one_node)) }
}

fn describe_own_volumes(workload: &Workload<'_>, volumes: &[Volume<'_>], per_pod: &[&str], report: &mut Report) {
    let own = named("volume", per_pod);
    let difference = format!("each replica has its own {own}, so a new leader does not find the last one's files");
    let written = || volumes.iter().filter(|volume| volume.is_writable_by(workload.app()));
    // Alongside a shared volume, they usually hold only temporary files.
    let may_hold_data =
        written().any(|it| matches!(it.source, Source::PerPod)) && !written().any(Volume::may_be_shared);
    if may_hold_data {
        report.warn_of_danger(format!(
            "{difference}, even after a crash, and may find stale ones of its own: if the app keeps data there, use a \
             PersistentVolumeClaim"
        ));
    } else {
        report.mention(difference);
    }
}

fn declared_claim(workload: &Workload<'_>, name: &str, report: &mut Report) -> Claim {
    let object = workload.find::<PersistentVolumeClaim>(name);
    Claim { name: name.to_owned(), spec: object.and_then(|object| report.check(object, object.spec())) }
}

/// Mounts the claim that a StatefulSet has created from this template for its only pod, and returns its name.
fn mount_existing_claim(workload: &Workload<'_>, template: &str, pod: &mut Value, report: &mut Report) -> String {
    let claim = format!("{template}-{}", workload.first_pod().unwrap_or_default());
    report.note(format!("the replicas mount the claim {claim}, which exists only if the original has run once"));
    let volume = json!({"name": template, "persistentVolumeClaim": {"claimName": claim}});
    match items(&workload.pod.volumes).iter().position(|replaced| replaced.name == template) {
        Some(at) => pod["volumes"][at] = volume,
        None => push(&mut pod["volumes"], volume),
    }
    claim
}

fn warn_of_another_node(workload: &Workload<'_>, volume: &str, report: &mut Report) {
    // Any other label may be on several Kubernetes nodes.
    if named_node(&workload.pod).is_none() {
        report.warn_of_danger(format!(
            "the replicas may start on another Kubernetes node than the original, without the files of the hostPath \
             volume {volume}: select the one that has the data, with the nodeSelector {HOST}"
        ));
    }
}

fn needs_one_node(workload: &Workload<'_>, claim: &Claim, access_mode: Option<&str>, report: &mut Report) -> bool {
    let Claim { name, spec } = claim;
    let allows = |mode: &str| spec.as_ref().map_or(access_mode == Some(mode), |spec| has(&spec.access_modes, mode));
    if allows("ReadWriteOncePod") {
        let problem = format!("the claim {name} has the access mode ReadWriteOncePod, which fits only one pod");
        report.reject(workload.object, format!("{problem}: move the data to a ReadWriteOnce or ReadWriteMany claim"));
    } else if allows("ReadWriteOnce") {
        return !allows("ReadWriteMany");
    } else if !allows("ReadWriteMany") && !allows("ReadOnlyMany") {
        let remedy =
            format!("add it with its accessModes, or set --access-mode to the mode in `kubectl get pvc {name}`");
        report.reject(workload.object, format!("the claim {name} is not in the input: {remedy}"));
    }
    false
}

fn warn_if_ignored(mode: &str, claims: &[Claim], report: &mut Report) {
    if claims.is_empty() {
        report.warn("--access-mode is ignored, because the pod has no claim");
    }
    for Claim { name, spec } in claims {
        if let Some(spec) = spec.as_ref().filter(|spec| !has(&spec.access_modes, mode)) {
            report.warn(format!(
                "--access-mode is ignored for the claim {name}, which is {} in the input: if its storage allows \
                 {mode}, use a claim with that mode",
                list(items(&spec.access_modes))
            ));
        }
    }
}

fn check_retention(workload: &Workload<'_>, report: &mut Report) {
    let Some(spec) = workload.spec.stateful().filter(|spec| !items(&spec.volume_claim_templates).is_empty()) else {
        return;
    };
    if spec.persistent_volume_claim_retention_policy.as_ref().is_some_and(|it| text(&it.when_scaled) == "Delete") {
        let problem =
            "spec.persistentVolumeClaimRetentionPolicy.whenScaled is Delete, so scaling to zero deletes the data";
        report.reject(workload.object, format!("{problem}: set it to Retain, and apply that first"));
    }
}
