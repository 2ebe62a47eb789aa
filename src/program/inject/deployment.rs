//! The added Deployment.

use serde_json::{Value, json};

use super::fields::{entries, items, text};
use super::workload::{LABEL, Workload};
use super::wrapper::VOLUME;

/// The annotations with which controllers and clients track the original.
const BOOKKEEPING: [&str; 4] = [
    "deployment.kubernetes.io/",
    "kubectl.kubernetes.io/last-applied",
    "meta.helm.sh/",
    "argocd.argoproj.io/tracking-id",
];
/// The list of local volumes that do not keep Cluster Autoscaler from evicting a pod.
const SAFE_TO_EVICT: &str = "cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes";

/// Returns the Deployment with this pod spec.
pub(super) fn deployment(workload: &Workload<'_>, replicas: u32, pod: Value) -> Value {
    let original = &workload.object["spec"];
    let mut deployment = workload.new_object("apps/v1", "Deployment");
    for (key, value) in entries(&workload.object["metadata"]["annotations"]) {
        if !BOOKKEEPING.iter().any(|prefix| key.starts_with(prefix)) {
            deployment["metadata"]["annotations"][key] = value.clone();
        }
    }
    let mut metadata = original["template"]["metadata"].clone();
    metadata["labels"] = workload.new_labels.clone();
    let evictable = text(&metadata["annotations"][SAFE_TO_EVICT]).split(',').filter(|name| !name.is_empty());
    metadata["annotations"][SAFE_TO_EVICT] = evictable.chain([VOLUME]).collect::<Vec<_>>().join(",").into();

    let spec = &mut deployment["spec"];
    *spec = json!({
        "replicas": replicas,
        "selector": original["selector"],
        // All new pods start before an old one stops, so a rollout needs few handovers without a deletion cost.
        "strategy": {"type": "RollingUpdate", "rollingUpdate": {"maxSurge": "100%", "maxUnavailable": 0}},
        "template": {"metadata": metadata, "spec": pod},
    });
    spec["selector"]["matchLabels"][LABEL] = workload.new_name.as_str().into();
    for field in ["minReadySeconds", "progressDeadlineSeconds", "revisionHistoryLimit"] {
        if !original[field].is_null() {
            spec[field] = original[field].clone();
        }
    }
    deployment
}

/// Describes the requests of all pods during a rollout, for users who have a quota.
pub(super) fn peak_requests(workload: &Workload<'_>, replicas: u32) -> Option<String> {
    let pods = 2 * replicas;
    let total = |resource| f64::from(pods) * request(workload.pod, resource);
    let amounts = [(total("cpu") * 1e3, "m of CPU"), (total("memory") / f64::from(1 << 20), "Mi of memory")];
    let amounts = amounts.iter().filter(|(amount, _)| *amount > 0.0).map(|(amount, unit)| format!("{amount:.0}{unit}"));
    let amounts = amounts.collect::<Vec<_>>().join(" and ");
    (!amounts.is_empty()).then(|| format!("a rollout runs {pods} pods, which request {amounts}"))
}

/// Returns a pod's request, in cores or bytes. A container's request defaults to its limit.
fn request(pod: &Value, resource: &str) -> f64 {
    let of =
        |holder: &Value| ["requests", "limits"].iter().find_map(|kind| quantity(&holder["resources"][kind][resource]));
    let (sidecars, init): (Vec<_>, Vec<_>) =
        items(&pod["initContainers"]).iter().partition(|it| it["restartPolicy"] == "Always");
    let running: f64 = items(&pod["containers"]).iter().chain(sidecars).filter_map(of).sum();
    of(pod).unwrap_or_else(|| init.into_iter().filter_map(of).fold(running, f64::max))
}

fn quantity(value: &Value) -> Option<f64> {
    let Some(text) = value.as_str() else { return value.as_f64() };
    let number = text.trim_end_matches(char::is_alphabetic);
    let unit = &text[number.len()..];
    let power = |prefix: &str| {
        ["", "K", "M", "G", "T", "P", "E"].iter().zip(0..).find(|(it, _)| **it == prefix).map(|(_, power)| power)
    };
    let factor = match unit.strip_suffix('i') {
        Some(prefix) => 1024_f64.powi(power(prefix)?),
        None if unit == "m" => 1e-3,
        None => 1e3_f64.powi(power(&unit.to_uppercase())?),
    };
    Some(number.parse::<f64>().ok()? * factor)
}
