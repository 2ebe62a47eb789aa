//! Reports the placeholders for numbers and booleans, which pass through without a check.

use super::pod::probes;
use super::report::{Report, list};
use super::workload::Workload;

/// Rejects the placeholders whose values the output depends on, and names the others. Every check must have run,
/// because an object knows only the placeholders in the parts that were read.
pub(super) fn check(workload: &Workload<'_>, report: &mut Report) {
    let mut unchecked = Vec::new();
    for object in workload.input {
        for path in object.placeholders() {
            if object.position == workload.object.position && is_needed(workload, &path) {
                report.reject(object, format!("{path} is a placeholder, and inject needs its value: replace it first"));
            } else {
                unchecked.push(format!("{path} of {}", object.title()));
            }
        }
    }
    if !unchecked.is_empty() {
        report.warn_of_danger(format!(
            "every check treats a placeholder for a number or a boolean as not set, so replace these first if they \
             change the pod's network, storage or permissions: {}",
            list(unchecked)
        ));
    }
}

/// Returns true for a field of the workload from which `inject` computes another.
fn is_needed(workload: &Workload<'_>, path: &str) -> bool {
    let app = format!("spec.template.spec.containers[{}]", workload.app_position);
    matches!(path, "spec.replicas" | "spec.ordinals.start" | "spec.template.spec.terminationGracePeriodSeconds")
        || probes(workload.app()).any(|(probe, _)| path.starts_with(&format!("{app}.{probe}.")))
}
