//! Makes an existing workload highly available: a pure function from manifests to manifests.
//!
//! The original is kept with zero replicas, and a second Deployment runs its pod with the wrapper and the proxy.
//! Changing the original in place would be unsafe: the Deployment controller scales the old ReplicaSet before it rolls
//! out the new template, which starts more pods that do not take the lock.

mod access;
mod command;
mod deployment;
mod environment;
mod fields;
mod network;
mod placement;
mod ports;
mod probes;
mod protocol;
mod report;
mod settings;
mod shape;
mod storage;
mod stream;
mod unsupported;
mod workload;
mod wrapper;
mod yaml;

use serde_json::Value;

use self::environment::Environment;
use self::fields::{api_group, text, title};
use self::ports::Ports;
use self::report::Report;
use self::stream::{Changes, Stream};
use self::workload::Workload;
use self::wrapper::Wrapper;
use crate::program::config::InjectConfig;

/// The limit of the input.
pub const MAX_INPUT_BYTES: u64 = 64 << 20;

const DEFAULT_REPLICAS: u32 = 2;

/// The result of [`inject`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Injected {
    /// All manifests, as YAML.
    pub manifests: String,
    /// The choices that were made, followed by the warnings.
    pub summary: Vec<String>,
}

/// Adds redleader to the workload in these manifests.
///
/// # Errors
/// Fails with all reasons why the result would be unsafe or would not work. Each names an object and a remedy.
pub fn inject(input: &str, config: &InjectConfig) -> Result<Injected, Vec<String>> {
    let stream = Stream::read(input).map_err(|problem| vec![problem])?;
    let workload = Workload::choose(&stream.objects, config).map_err(|problem| vec![problem])?;
    let mut report = Report::default();
    let changes = changes(&workload, config, &mut report);
    let Report { problems, notes, warnings } = report;
    match changes {
        Some(changes) if problems.is_empty() => {
            Ok(Injected { manifests: stream.write(&changes), summary: [notes, warnings].concat() })
        }
        Some(_) | None => Err(problems),
    }
}

/// Returns the objects in these manifests as kubectl reads them, with the items of a `List` in its place.
///
/// # Errors
/// Fails if the input is not YAML or JSON, or exceeds a limit.
pub fn objects(input: &str) -> Result<Vec<Value>, String> {
    Stream::read(input).map(|stream| stream.objects)
}

/// Returns the changed and the added objects, or `None` if the wrapper's settings are invalid.
fn changes(workload: &Workload<'_>, config: &InjectConfig, report: &mut Report) -> Option<Changes> {
    let is_stopped = workload.object["spec"]["replicas"] == 0;
    let replicas = config.replicas.unwrap_or(if is_stopped { 0 } else { DEFAULT_REPLICAS });
    let new_name = &workload.new_name;
    report
        .note(format!("{} gets 0 replicas, and the new Deployment {new_name} gets {replicas}", title(workload.object)));
    unsupported::check(workload, &config.allow_on_standbys, report);
    let arguments = command::arguments(workload, &config.command, report);

    let mut pod = workload.pod.clone();
    let reach = storage::share(workload, config.access_mode, &mut pod, report);
    placement::place(workload, reach, &mut pod, report);

    let mut changes = Changes::new();
    let mut environment = Environment::read(workload, &config.env);
    let ports = Ports::choose(workload, &config.ports, settings::listen_port(&environment), report);
    ports.declare(workload, &mut pod, report);
    ports.redirect_services(workload, &mut changes, report);
    let peer_policy = network::policies(workload, &ports, &mut changes, report);

    let run = settings::complete(workload, config, &ports, &mut environment, report)?;
    Wrapper { image: &config.image, arguments, env: environment.entries, config: &run }
        .add_to(workload, &mut pod, report);
    report.notes.extend(deployment::peak_requests(workload, replicas));

    // kubectl applies objects in order, so the pods come after all that they need.
    let mut added = access::grant(workload, &run, &mut pod, report);
    added.extend(peer_policy);
    added.extend(network::peer_service(workload, &ports, report));
    added.extend(placement::budget(workload, reach));
    added.push(deployment::deployment(workload, replicas, pod));
    reject_collisions(workload, &added, report);

    let mut original = workload.object.clone();
    original["spec"]["replicas"] = 0.into();
    added.insert(0, original);
    changes.insert(workload.position, added);
    Some(changes)
}

fn reject_collisions(workload: &Workload<'_>, added: &[Value], report: &mut Report) {
    for object in added {
        if let Some(taken) = workload.find(api_group(object), text(&object["kind"]), &workload.new_name) {
            report.reject(taken, "inject adds an object with this kind and metadata.name: rename this one");
        }
    }
}
