//! The CPU, memory and devices that the replicas need beyond those of the single pod.

use std::collections::BTreeSet;

use k8s_openapi::api::core::v1::{Container, PodSpec, ResourceRequirements};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;

use super::object::{items, text};
use super::pod::all_containers;
use super::report::Report;
use super::workload::Workload;
use crate::program::config::{Config, WorkloadKind};
use crate::program::proxy::Protocol;

const KIB: f64 = 1024.0;
const MIB: f64 = KIB * KIB;
/// A low estimate of the proxy's memory for one idle connection. docs/reference/performance.md has measurements.
const HTTP_CONNECTION: f64 = 18.0 * KIB;
const TCP_CONNECTION: f64 = 5.0 * KIB;

/// Describes the requests of all pods during a rollout, for users who have a quota, and warns of scarce devices.
pub(super) fn describe(workload: &Workload<'_>, kind: WorkloadKind, replicas: u32, report: &mut Report) {
    let pod = &workload.pod;
    // A StatefulSet replaces one pod after the other.
    let pods = if kind == WorkloadKind::Deployment { 2 * replicas } else { replicas };
    if pods == 0 {
        return;
    }
    let total = |resource: &str| f64::from(pods) * request(pod, resource);

    let amounts = [(total("cpu") * 1e3, "m of CPU"), (total("memory") / MIB, "Mi of memory")];
    let amounts = amounts.iter().filter(|(amount, _)| *amount > 0.0).map(|(amount, unit)| format!("{amount:.0}{unit}"));
    let amounts = amounts.collect::<Vec<_>>().join(" and ");
    if !amounts.is_empty() {
        report.note(format!("a rollout runs {pods} pods, which request {amounts}"));
    }

    let mut warn_of_devices = |count: f64, device: &str| {
        report.warn(format!(
            "every replica reserves its devices, so a rollout needs {count:.0} of {device}: one is too few for inject, \
             and leaves the standby Pending"
        ));
    };
    for device in devices(pod).into_iter().filter(|device| total(device) > 0.0) {
        warn_of_devices(total(device), device);
    }

    let claims = items(&pod.resource_claims);
    for claim in claims.iter().filter(|claim| claim.resource_claim_name.is_none()) {
        warn_of_devices(f64::from(pods), &format!("the device in the resourceClaims entry {}", claim.name));
    }
    for name in claims.iter().filter_map(|claim| claim.resource_claim_name.as_ref()) {
        report.warn(format!(
            "all replicas share the device of the ResourceClaim {name}, so one device is too few for inject to survive \
             the loss of its Kubernetes node: use a claim template, with {pods} devices for a rollout"
        ));
    }
}

/// Warns if idle connections could take more than half of the app's memory limit, because the proxy shares it.
pub(super) fn check_memory_limit(workload: &Workload<'_>, config: &Config, report: &mut Report) {
    let limit_of =
        |resources: &Option<ResourceRequirements>| amount(resources.as_ref()?.limits.as_ref()?.get("memory")?);
    let limit = limit_of(&workload.app().resources).or_else(|| limit_of(&workload.pod.resources));
    let Some(limit) = limit.filter(|limit| *limit > 0.0) else { return };
    let Some(proxy) = &config.proxy else { return };

    let has_http = proxy.ports.iter().any(|port| port.protocol == Protocol::Http);
    let connection = if has_http { HTTP_CONNECTION } else { TCP_CONNECTION };
    let needed = connection * proxy.max_connections as f64;
    if needed > limit / 2.0 {
        report.warn(format!(
            "the proxy needs {:.0}Mi for {} idle connections (--proxy-max-connections), and shares the app's memory \
             limit of {:.0}Mi: raise the limit, or add --env REDLEADER_PROXY_MAX_CONNECTIONS={}",
            needed / MIB,
            proxy.max_connections,
            limit / MIB,
            (limit / 2.0 / connection).floor()
        ));
    }
}

/// Returns the extended resources that the pod requests. Only their names have a domain.
fn devices(pod: &PodSpec) -> BTreeSet<&str> {
    let resources = all_containers(pod).filter_map(|container| container.resources.as_ref());
    let amounts = resources.flat_map(|resources| resources.requests.iter().chain(&resources.limits)).flatten();
    amounts.map(|(name, _)| name.as_str()).filter(|name| name.contains('/')).collect()
}

/// Returns a pod's request, in cores, bytes or devices. A container's request defaults to its limit.
fn request(pod: &PodSpec, resource: &str) -> f64 {
    let of = |resources: &Option<ResourceRequirements>| {
        let resources = resources.as_ref()?;
        [&resources.requests, &resources.limits]
            .into_iter()
            .find_map(|amounts| amount(amounts.as_ref()?.get(resource)?))
    };
    let (sidecars, init): (Vec<&Container>, Vec<&Container>) =
        items(&pod.init_containers).iter().partition(|container| text(&container.restart_policy) == "Always");
    let running: f64 = pod.containers.iter().chain(sidecars).filter_map(|container| of(&container.resources)).sum();
    let of_containers = init.into_iter().filter_map(|container| of(&container.resources)).fold(running, f64::max);
    of(&pod.resources).unwrap_or(of_containers)
}

fn amount(Quantity(text): &Quantity) -> Option<f64> {
    let number = text.trim_end_matches(char::is_alphabetic);
    let unit = &text[number.len()..];
    let power = |prefix: &str| {
        ["", "K", "M", "G", "T", "P", "E"].iter().zip(0..).find(|(it, _)| **it == prefix).map(|(_, power)| power)
    };
    let factor = match unit.strip_suffix('i') {
        Some(prefix) => KIB.powi(power(prefix)?),
        None if unit == "m" => 1e-3,
        None => 1e3_f64.powi(power(&unit.to_uppercase())?),
    };
    Some(number.parse::<f64>().ok()? * factor)
}
