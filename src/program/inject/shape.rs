//! Checks the types of the workload's fields that `inject` changes, so that a change never replaces the user's data.

use serde_json::Value;

/// Paths in the workload. `[]` marks a list, and every other part is a map. Any part may be absent.
const WORKLOAD: [&str; 7] = [
    "metadata.labels",
    "metadata.annotations",
    "spec.selector.matchLabels",
    "spec.selector.matchExpressions[]",
    "spec.template.metadata.labels",
    "spec.template.metadata.annotations",
    "spec.volumeClaimTemplates[]",
];

const POD: [&str; 6] = [
    "securityContext",
    "affinity.podAffinity.requiredDuringSchedulingIgnoredDuringExecution[]",
    "affinity.podAntiAffinity.requiredDuringSchedulingIgnoredDuringExecution[]",
    "affinity.podAntiAffinity.preferredDuringSchedulingIgnoredDuringExecution[]",
    "topologySpreadConstraints[]",
    "volumes[]",
];

/// Paths in each container. `[*]` marks a list of any values.
const CONTAINER: [&str; 7] =
    ["command[*]", "args[*]", "env[]", "ports[]", "volumeMounts[]", "lifecycle", "securityContext.capabilities.add[*]"];

/// Fails with the first field that has another type than the API requires.
pub(super) fn check(workload: &Value) -> Result<(), String> {
    let in_containers = |list| CONTAINER.map(|path| format!("{list}[].{path}"));
    let in_pod = POD.map(str::to_owned).into_iter();
    let in_pod = in_pod.chain(in_containers("containers")).chain(in_containers("initContainers"));
    let mut paths =
        WORKLOAD.map(str::to_owned).into_iter().chain(in_pod.map(|path| format!("spec.template.spec.{path}")));
    paths.try_for_each(|path| follow(workload, &path, ""))
}

/// Checks `path` in the map `parent`, whose own path is `prefix`.
fn follow(parent: &Value, path: &str, prefix: &str) -> Result<(), String> {
    if path.is_empty() {
        return Ok(());
    }
    let (part, rest) = path.split_once('.').unwrap_or((path, ""));
    let (field, list) = part.split_once('[').unwrap_or((part, ""));
    let place = format!("{prefix}{field}");
    match (&parent[field], list) {
        (Value::Null, _) | (Value::Array(_), "*]") => Ok(()),
        (value @ Value::Object(_), "") => follow(value, rest, &format!("{place}.")),
        (Value::Array(items), "]") if items.iter().all(Value::is_object) => {
            items.iter().enumerate().try_for_each(|(at, item)| follow(item, rest, &format!("{place}[{at}].")))
        }
        (_, "") => Err(format!("{place} must be a map, with lines of the form KEY: VALUE")),
        (_, "]") => Err(format!("{place} must be a list of maps, each beginning with `- `")),
        _ => Err(format!("{place} must be a list, with items that begin with `- `")),
    }
}
