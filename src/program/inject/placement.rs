//! The scheduling rules of the new pods, and their disruption budget.

use serde_json::{Value, json};

use super::fields::{has, items, push, selects};
use super::report::Report;
use super::storage::Reach;
use super::workload::{LABEL, Workload};

const REQUIRED: &str = "requiredDuringSchedulingIgnoredDuringExecution";
const PREFERRED: &str = "preferredDuringSchedulingIgnoredDuringExecution";
const HOST: &str = "kubernetes.io/hostname";

/// Adds the scheduling rules to the new pod.
pub(super) fn place(workload: &Workload<'_>, reach: Reach, pod: &mut Value, report: &mut Report) {
    check_own_rules(workload, reach, report);
    push(&mut pod["affinity"]["podAntiAffinity"][REQUIRED], apart_from_original(workload));
    let term = |key: &str| json!({"labelSelector": workload.new_pods(), "topologyKey": key});
    if reach == Reach::OneNode {
        push(&mut pod["affinity"]["podAffinity"][REQUIRED], term(HOST));
        return;
    }
    let across_zones = json!({"weight": 100, "podAffinityTerm": term("topology.kubernetes.io/zone")});
    push(&mut pod["affinity"]["podAntiAffinity"][PREFERRED], across_zones);
    // The API server rejects a second constraint for the same key.
    if items(&pod["topologySpreadConstraints"]).iter().all(|constraint| constraint["topologyKey"] != HOST) {
        let mut across_hosts = term(HOST);
        across_hosts["maxSkew"] = 1.into();
        across_hosts["whenUnsatisfiable"] = "ScheduleAnyway".into();
        push(&mut pod["topologySpreadConstraints"], across_hosts);
    }
}

/// Returns the term that keeps a new pod from starting while the original has a pod anywhere, because that pod does
/// not take the lock. The scheduler applies it in both directions, so it also covers a rollback.
fn apart_from_original(workload: &Workload<'_>) -> Value {
    // Helm's test pods and hook Jobs often have the workload's labels, but not the one that its controller adds.
    let from_controller =
        if workload.is_stateful() { "statefulset.kubernetes.io/pod-name" } else { "pod-template-hash" };
    let mut selector = workload.object["spec"]["selector"].clone();
    push(&mut selector["matchExpressions"], json!({"key": LABEL, "operator": "DoesNotExist"}));
    push(&mut selector["matchExpressions"], json!({"key": from_controller, "operator": "Exists"}));
    // All Linux nodes have the same value for this key.
    json!({"labelSelector": selector, "topologyKey": "kubernetes.io/os"})
}

/// Rejects the original's rules that would leave a replica pending.
fn check_own_rules(workload: &Workload<'_>, reach: Reach, report: &mut Report) {
    let Workload { object, pod, .. } = workload;
    let is_about_itself = |rule: &&Value| selects(&rule["labelSelector"], &workload.new_labels);
    let allows_surge = |term: &Value| reach == Reach::AnyNode && has(&term["matchLabelKeys"], "pod-template-hash");
    if items(&pod["affinity"]["podAntiAffinity"][REQUIRED])
        .iter()
        .filter(is_about_itself)
        .any(|term| !allows_surge(term))
    {
        let problem =
            "a required podAntiAffinity selects the workload's own pods, which would block standbys or a rollout";
        report.reject(object, format!("{problem}: remove it, or make it preferred"));
    }
    let mut spreads = items(&pod["topologySpreadConstraints"]).iter().filter(is_about_itself);
    if reach == Reach::OneNode && spreads.any(|spread| spread["whenUnsatisfiable"] != "ScheduleAnyway") {
        let problem = "topologySpreadConstraints spread the pods, but their volume is on one Kubernetes node";
        report.reject(object, format!("{problem}: set whenUnsatisfiable to ScheduleAnyway"));
    }
}

/// Returns a PodDisruptionBudget, unless one selects the pods already, because two make every eviction fail. Replicas
/// on one Kubernetes node can move only together, so a budget would block every drain.
pub(super) fn budget(workload: &Workload<'_>, reach: Reach) -> Option<Value> {
    let mut existing = workload.all("policy", "PodDisruptionBudget");
    if reach == Reach::OneNode || existing.any(|(_, budget)| selects(&budget["spec"]["selector"], &workload.new_labels))
    {
        return None;
    }
    let mut budget = workload.new_object("policy/v1", "PodDisruptionBudget");
    budget["spec"] =
        json!({"maxUnavailable": 1, "unhealthyPodEvictionPolicy": "AlwaysAllow", "selector": workload.new_pods()});
    Some(budget)
}
