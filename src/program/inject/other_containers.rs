//! The pod's other containers, which run on standbys too.

use k8s_openapi::api::core::v1::Container;

use super::pod::probes;
use super::report::{Report, list, named};
use super::volumes::Volume;
use super::workload::Workload;

/// Rejects the containers that would change the leader's data, or whose probes may depend on the app, unless they are
/// `allowed` by `--allow-on-standbys`. Warns of all others.
pub(super) fn check(workload: &Workload<'_>, volumes: &[Volume<'_>], allowed: &[String], report: &mut Report) {
    let names: Vec<&String> = workload.other_containers().map(|container| &container.name).collect();
    for unknown in allowed.iter().filter(|allowed| !names.contains(allowed)) {
        let remedy = if names.is_empty() { "remove the flag".to_owned() } else { format!("use {}", list(&names)) };
        let problem = format!("--allow-on-standbys: the pod has no other container {unknown}");
        report.reject(workload.object, format!("{problem}: {remedy}"));
    }
    for container in workload.other_containers().filter(|container| !allowed.contains(&container.name)) {
        reject_if_harmful(workload, container, volumes, report);
    }
    if names.is_empty() {
        return;
    }

    let described: Vec<String> = workload.other_containers().map(|container| describe(container, volumes)).collect();
    report.warn_of_danger(format!(
        "standbys also run the {}, while the leader's app runs: move work that must happen once, such as a migration \
         or a schedule, into the app's command, or into a workload of its own if it needs another image",
        named("container", &described)
    ));
    for container in workload.other_containers() {
        let fields = probe_fields(container);
        if !fields.is_empty() {
            report.warn(format!(
                "standbys never become Ready if the {} of the container {} needs the app: remove such a probe",
                fields.join(" or "),
                container.name
            ));
        }
    }
}

/// Names every reason at once, because the flag accepts all of them.
fn reject_if_harmful(workload: &Workload<'_>, container: &Container, volumes: &[Volume<'_>], report: &mut Report) {
    let mut reasons = Vec::new();
    let written = written_volumes(container, volumes, Volume::is_shared);
    if !written.is_empty() {
        reasons.push(format!("can write to the {} while the leader runs", named("volume", &written)));
    }
    let fields = probe_fields(container);
    if !fields.is_empty() {
        let effect = "which would keep standbys from becoming Ready if it needs the app";
        reasons.push(format!("has a {}, {effect}", fields.join(" and a ")));
    }
    if !reasons.is_empty() {
        let name = &container.name;
        let problem = format!("the container {name} runs on standbys too, but {}", reasons.join(", and "));
        let remedy = format!(
            "change or remove it, move it into a workload of its own, or add --allow-on-standbys {name} if all of that \
             is harmless on standbys"
        );
        report.reject(workload.object, format!("{problem}: {remedy}"));
    }
}

fn describe(container: &Container, volumes: &[Volume<'_>]) -> String {
    let written = written_volumes(container, volumes, Volume::may_be_shared);
    if written.is_empty() {
        return container.name.clone();
    }
    format!("{} (which can write to the shared {})", container.name, named("volume", &written))
}

fn written_volumes<'a>(container: &Container, volumes: &[Volume<'a>], counts: fn(&Volume<'a>) -> bool) -> Vec<&'a str> {
    volumes.iter().filter(|volume| counts(volume) && volume.is_writable_by(container)).map(|it| it.name).collect()
}

fn probe_fields(container: &Container) -> Vec<&'static str> {
    probes(container).map(|(field, _)| field).collect()
}
