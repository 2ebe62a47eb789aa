//! Rejects workloads that would be unsafe or broken with several pods, and warns of those that would change.

use serde_json::Value;

use super::fields::{all_containers, is_kind, items, name, port_number, selects, text, title};
use super::probes::PROBES;
use super::report::{Report, list};
use super::workload::{LABEL, Workload};

const AUTOSCALERS: [&str; 3] = ["HorizontalPodAutoscaler", "VerticalPodAutoscaler", "ScaledObject"];

/// Checks the workload, its pod and the objects that refer to it. `allowed` are the names in `--allow-on-standbys`.
pub(super) fn check(workload: &Workload<'_>, allowed: &[String], report: &mut Report) {
    controller(workload, report);
    pod(workload, report);
    other_containers(workload, allowed, report);
    for (_, object) in workload.in_namespace().filter(|(position, _)| *position != workload.position) {
        related_object(workload, object, report);
    }
    if workload.in_namespace().any(|(_, object)| matches!(text(&object["kind"]), "ServiceMonitor" | "PodMonitor")) {
        report.warn("Prometheus scrapes every replica, so it gets the app's metrics once for each: scrape the Service");
    }
}

fn controller(workload: &Workload<'_>, report: &mut Report) {
    let Workload { object, .. } = workload;
    let spec = &object["spec"];
    if !spec["replicas"].is_null() && spec["replicas"].as_u64().is_none_or(|replicas| replicas > 1) {
        report.reject(object, "spec.replicas must be 0 or 1, because only one replica will run the app: set it to 1");
    }
    if spec["paused"] == true {
        report.reject(object, "spec.paused would keep the new pods from starting: remove it");
    }
    if !selects(&spec["selector"], &spec["template"]["metadata"]["labels"]) {
        report.reject(object, "spec.selector does not match spec.template.metadata.labels: correct either");
    }
    if items(&object["metadata"]["ownerReferences"]).iter().any(|owner| owner["controller"] == true) {
        let remedy = "use redleader only on manifests that you apply yourself";
        report.reject(object, format!("metadata.ownerReferences has a controller, which would undo this: {remedy}"));
    }
    if let Some(release) = object["metadata"]["annotations"]["meta.helm.sh/release-name"].as_str() {
        let remedy = "use inject as its post-renderer";
        report.warn(format!("the next upgrade of the Helm release {release} undoes these changes: {remedy}"));
    }
    if workload.is_stateful() {
        report.warn(format!("the new pods have random host names, so the name {}-0 no longer exists", name(object)));
    }
}

fn pod(workload: &Workload<'_>, report: &mut Report) {
    let Workload { object, pod, .. } = workload;
    if pod["hostNetwork"] == true {
        report.reject(object, "hostNetwork makes the replicas compete for ports: remove it, and use a Service");
    }
    if !text(&pod["nodeName"]).is_empty() {
        let remedy = "use a nodeSelector on kubernetes.io/hostname";
        report.reject(object, format!("nodeName bypasses the scheduler, which keeps old and new pods apart: {remedy}"));
    }
    for port in all_containers(pod).flat_map(|container| items(&container["ports"])) {
        if let Some(number) = port_number(&port["hostPort"]) {
            report.reject(object, format!("hostPort {number} fits only one replica: remove it, and use a Service"));
        }
    }
}

/// Rejects other containers that would change the leader's data, or whose probes may depend on the app.
fn other_containers(workload: &Workload<'_>, allowed: &[String], report: &mut Report) {
    let names = || workload.other_containers().map(|container| text(&container["name"]));
    for unknown in allowed.iter().filter(|allowed| !names().any(|name| name == *allowed)) {
        let known =
            if names().next().is_none() { "remove the flag".to_owned() } else { format!("use {}", list(names())) };
        report
            .reject(workload.object, format!("--allow-on-standbys: the pod has no other container {unknown}: {known}"));
    }
    for container in workload.other_containers() {
        let name = text(&container["name"]);
        let reason = if let Some(volume) = written_volume(workload, container) {
            format!("mounts the volume {volume} writable, and would change it while the leader runs")
        } else if let Some(probe) = PROBES.iter().find(|probe| !container[**probe].is_null()) {
            format!("has a {probe}, which fails on standbys if it depends on the app")
        } else {
            continue;
        };
        if !allowed.iter().any(|allowed| allowed == name) {
            let remedy = format!("remove it, or add --allow-on-standbys {name} if it is harmless there");
            report
                .reject(workload.object, format!("the container {name} runs on standbys too, but {reason}: {remedy}"));
        }
    }
}

/// Returns the name of a volume that all replicas share, and to which this container can write.
fn written_volume<'a>(workload: &Workload<'_>, container: &'a Value) -> Option<&'a str> {
    let is_shared = |volume: &Value| {
        let is_writable = |source: &Value| source.is_object() && source["readOnly"] != true;
        ["persistentVolumeClaim", "hostPath", "nfs"].iter().any(|source| is_writable(&volume[source]))
    };
    let volumes = items(&workload.pod["volumes"]).iter().filter(|volume| is_shared(volume));
    let templates = items(&workload.object["spec"]["volumeClaimTemplates"]).iter().map(name);
    let shared: Vec<&str> = volumes.map(|volume| text(&volume["name"])).chain(templates).collect();
    let uses = items(&container["volumeMounts"]).iter().chain(items(&container["volumeDevices"]));
    uses.filter(|mount| mount["readOnly"] != true).map(|mount| text(&mount["name"])).find(|name| shared.contains(name))
}

fn related_object(workload: &Workload<'_>, object: &Value, report: &mut Report) {
    let original = workload.object;
    let kind = text(&original["kind"]);
    // KEDA's target is a Deployment by default.
    let is_original =
        |target: &Value| target["name"] == name(original) && target["kind"].as_str().unwrap_or("Deployment") == kind;
    let is_autoscaler = AUTOSCALERS.contains(&text(&object["kind"]));
    for field in
        ["scaleTargetRef", "targetRef"].iter().filter(|field| is_autoscaler && is_original(&object["spec"][**field]))
    {
        report.reject(
            object,
            format!("spec.{field} names {}, which must stay without pods: remove this autoscaler", title(original)),
        );
    }
    let pod_labels = &object["spec"]["template"]["metadata"]["labels"];
    // The anti-affinity also requires a label that only the pods of the same kind get.
    let has_same_pods = is_kind(object, "apps", kind);
    if has_same_pods && selects(&original["spec"]["selector"], pod_labels) && pod_labels[LABEL].is_null() {
        let problem =
            format!("its pods match the selector of {}, so the new pods would wait for them", title(original));
        report.reject(object, format!("{problem}: change its spec.template.metadata.labels"));
    }
}
