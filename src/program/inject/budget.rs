//! Keeps drains possible under the PodDisruptionBudgets that select the new pods.

use k8s_openapi::api::policy::v1::{PodDisruptionBudget, PodDisruptionBudgetSpec};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use serde_json::{Value, json};

use super::edit::{Changes, changed};
use super::object::{Labels, Typed, selects};
use super::other_workloads::OtherWorkload;
use super::report::Report;
use super::storage::Reach;
use super::workload::Workload;

/// The budgets of the new pods.
#[derive(Default)]
pub(super) struct Budgets {
    /// A new one, if the input has none. Two would make every eviction fail.
    pub(super) added: Option<Value>,
    /// The name of one that keeps the last replica until another runs elsewhere.
    pub(super) needs_other_node: Option<String>,
}

/// Adapts the existing budgets, or adds one.
pub(super) fn adapt(
    workload: &Workload<'_>,
    others: &[OtherWorkload<'_>],
    reach: &Reach,
    replicas: u32,
    changes: &mut Changes,
    report: &mut Report,
) -> Budgets {
    let mut budgets = workload.specs::<PodDisruptionBudget, PodDisruptionBudgetSpec>(report);
    budgets.retain(|budget| selects(budget.spec.selector.as_ref(), &workload.new_labels));

    let replicas = i64::from(replicas);
    for Typed { object, spec } in &budgets {
        let title = object.title();
        if *reach == Reach::AnyNode {
            if allowed_evictions(spec, replicas) < 1 {
                report.warn(format!("{title} allows no eviction, which blocks every drain: set maxUnavailable to 1"));
            }
            continue;
        }

        // A replacement stays Pending until all replicas have left their Kubernetes node, so all must be evictable.
        if allowed_evictions(spec, replicas) >= replicas {
            continue;
        }
        if allowed_evictions(spec, 1) >= 1 && !selects_others(spec, others) {
            changed(changes, object)["spec"]["maxUnavailable"] = "100%".into();
            report.mention(format!("{title} gets maxUnavailable 100%, so that a drain can evict all replicas"));
        } else {
            report.warn(format!(
                "{title} blocks every drain, because the replicas can only move together: give them a budget of their \
                 own with maxUnavailable 100%, or delete their pods during a drain"
            ));
        }
    }

    if !budgets.is_empty() {
        let strict = budgets.iter().find(|budget| allowed_evictions(&budget.spec, replicas) < replicas);
        return Budgets { added: None, needs_other_node: strict.map(|budget| budget.object.name().to_owned()) };
    }
    add(workload, reach)
}

fn add(workload: &Workload<'_>, reach: &Reach) -> Budgets {
    let maximum = match reach {
        Reach::AnyNode => json!(1),
        // If it were left out, `kubectl apply` would keep a stricter one from an earlier run.
        Reach::Pinned(_) => json!("100%"),
        Reach::OneNode(_) => return Budgets::default(),
    };
    let mut budget = workload.new_object::<PodDisruptionBudget>();
    budget["spec"] = json!({
        "maxUnavailable": maximum,
        "unhealthyPodEvictionPolicy": "AlwaysAllow",
        "selector": workload.new_pods(),
    });
    Budgets { added: Some(budget), needs_other_node: (*reach == Reach::AnyNode).then(|| workload.new_name.clone()) }
}

/// Returns true if a budget also protects other pods. One that needs no label does so for any pod in the namespace.
fn selects_others(spec: &PodDisruptionBudgetSpec, others: &[OtherWorkload<'_>]) -> bool {
    let selector = spec.selector.as_ref();
    selects(selector, &Labels::new()) || others.iter().any(|other| selects(selector, &other.labels))
}

/// Returns the number of evictions that a budget allows if it selects this many pods, all of them healthy.
fn allowed_evictions(spec: &PodDisruptionBudgetSpec, pods: i64) -> i64 {
    let count = |amount: &IntOrString| match amount {
        IntOrString::Int(count) => Some(i64::from(*count)),
        // The controller rounds both fields up.
        IntOrString::String(text) => Some((i64::from(text.strip_suffix('%')?.parse::<u8>().ok()?) * pods + 99) / 100),
    };
    let by_maximum = spec.max_unavailable.as_ref().and_then(count);
    let by_minimum = spec.min_available.as_ref().and_then(count).map(|minimum| pods - minimum);
    // The controller allows none without either field.
    by_maximum.or(by_minimum).unwrap_or(0)
}
