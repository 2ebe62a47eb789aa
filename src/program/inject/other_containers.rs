//! The pod's other containers, which run on standbys too.

use k8s_openapi::api::core::v1::Container;

use super::pod::probes;
use super::report::{Report, list, named};
use super::volumes::Volume;
use super::workload::Workload;

/// Rejects each other container that `--allow-on-standbys` has not `allowed`. A manifest does not show whether a
/// container's work must happen once, as a scheduler's does.
pub(super) fn check(workload: &Workload<'_>, volumes: &[Volume<'_>], allowed: &[String], report: &mut Report) {
    let names: Vec<&String> = workload.other_containers().map(|container| &container.name).collect();
    for unknown in allowed.iter().filter(|allowed| !names.contains(allowed)) {
        let remedy = if names.is_empty() { "remove the flag".to_owned() } else { format!("use {}", list(&names)) };
        let problem = format!("--allow-on-standbys: the pod has no other container {unknown}");
        report.reject(workload.object, format!("{problem}: {remedy}"));
    }

    for container in workload.other_containers() {
        if allowed.contains(&container.name) {
            warn_of_probes(container, report);
        } else {
            report.reject(workload.object, rejection(container, volumes));
        }
    }
}

/// Names every risk at once, because the flag accepts all of them.
fn rejection(container: &Container, volumes: &[Volume<'_>]) -> String {
    let name = &container.name;
    let mut risks = vec![format!("the container {name} would run on standbys too, while the leader's app runs")];

    let is_written = |volume: &&Volume<'_>| volume.may_be_shared() && volume.is_writable_by(container);
    let written: Vec<&str> = volumes.iter().filter(is_written).map(|volume| volume.name).collect();
    if !written.is_empty() {
        risks.push(format!("can write to the shared {}", named("volume", &written)));
    }

    let fields = probe_fields(container);
    if !fields.is_empty() {
        let effect = "which would keep standbys from becoming Ready if it needs the app";
        risks.push(format!("has a {}, {effect}", fields.join(" and a ")));
    }

    format!(
        "{}: move work that must happen once, such as a migration or a schedule, into the app's command, or into a \
         workload of its own if it needs another image; add --allow-on-standbys {name} if it is harmless on standbys",
        risks.join(", and ")
    )
}

fn warn_of_probes(container: &Container, report: &mut Report) {
    let fields = probe_fields(container);
    if !fields.is_empty() {
        report.warn(format!(
            "standbys never become Ready if the {} of the container {} needs the app: remove such a probe",
            fields.join(" or "),
            container.name
        ));
    }
}

fn probe_fields(container: &Container) -> Vec<&'static str> {
    probes(container).map(|(field, _)| field).collect()
}
