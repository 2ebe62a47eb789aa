//! The scheduling rules of the new pods.

use k8s_openapi::api::core::v1::PodAffinityTerm;
use serde_json::{Value, json};

use super::edit::push;
use super::object::{has, items, selects};
use super::pod::HOST;
use super::report::Report;
use super::storage::Reach;
use super::workload::Workload;
use crate::program::config::WorkloadKind;

pub(super) const REQUIRED: &str = "requiredDuringSchedulingIgnoredDuringExecution";
const PREFERRED: &str = "preferredDuringSchedulingIgnoredDuringExecution";
pub(super) const OS: &str = "kubernetes.io/os";
const LINUX: &str = "linux";

/// The label that a Deployment gives each pod.
pub(super) const TEMPLATE_HASH_LABEL: &str = "pod-template-hash";
/// The label that a StatefulSet gives each pod.
pub(super) const POD_NAME_LABEL: &str = "statefulset.kubernetes.io/pod-name";

/// Adds the scheduling rules to the new pod.
pub(super) fn place(workload: &Workload<'_>, kind: WorkloadKind, reach: &Reach, pod: &mut Value, report: &mut Report) {
    check_own_anti_affinity(workload, kind, reach, report);
    select_linux(workload, pod, report);

    let term = |key: &str| json!({"labelSelector": workload.new_pods(), "topologyKey": key});
    let spreads = items(&workload.pod.topology_spread_constraints);
    if *reach != Reach::AnyNode {
        let mut own = spreads.iter().filter(|spread| selects(spread.label_selector.as_ref(), &workload.new_labels));
        if own.any(|spread| spread.when_unsatisfiable != "ScheduleAnyway") {
            let problem = "topologySpreadConstraints spread the pods, but their volume is on one Kubernetes node";
            report.reject(workload.object, format!("{problem}: set whenUnsatisfiable to ScheduleAnyway"));
        }
        push(&mut pod["affinity"]["podAffinity"][REQUIRED], term(HOST));
        return;
    }

    let across_zones = json!({"weight": 100, "podAffinityTerm": term("topology.kubernetes.io/zone")});
    push(&mut pod["affinity"]["podAntiAffinity"][PREFERRED], across_zones);

    // The API server rejects a second constraint for the same key.
    if spreads.iter().all(|spread| spread.topology_key != HOST) {
        let mut across_hosts = term(HOST);
        across_hosts["maxSkew"] = 1.into();
        across_hosts["whenUnsatisfiable"] = "ScheduleAnyway".into();
        push(&mut pod["topologySpreadConstraints"], across_hosts);
    }
}

/// Keeps the pods off Windows nodes, where they cannot run, and which the original's pod does not block.
fn select_linux(workload: &Workload<'_>, pod: &mut Value, report: &mut Report) {
    let selected = workload.pod.node_selector.as_ref().and_then(|selector| selector.get(OS));
    let declared = workload.pod.os.as_ref().map(|os| &os.name);
    if let Some(other) = selected.into_iter().chain(declared).find(|os| *os != LINUX) {
        let problem = format!("os.name or the nodeSelector {OS} is {other}, but redleader runs only on Linux");
        report.reject(workload.object, format!("{problem}: use a Linux image of the app"));
    }
    pod["nodeSelector"][OS] = LINUX.into();
}

/// Rejects a rule of the original that would leave a replica pending.
fn check_own_anti_affinity(workload: &Workload<'_>, kind: WorkloadKind, reach: &Reach, report: &mut Report) {
    let rules = workload.pod.affinity.as_ref().and_then(|affinity| affinity.pod_anti_affinity.as_ref());
    let terms = rules.map_or(&[][..], |rules| items(&rules.required_during_scheduling_ignored_during_execution));
    let blocks_replicas = |term: &PodAffinityTerm| {
        let allows_surge = kind == WorkloadKind::StatefulSet || has(&term.match_label_keys, TEMPLATE_HASH_LABEL);
        selects(term.label_selector.as_ref(), &workload.new_labels) && !(*reach == Reach::AnyNode && allows_surge)
    };
    if terms.iter().any(blocks_replicas) {
        let problem =
            "a required podAntiAffinity selects the workload's own pods, which would block standbys or a rollout";
        report.reject(workload.object, format!("{problem}: remove it, or make it preferred"));
    }
}
