//! Validates the wrapper's settings with the code that `run` uses.

use std::collections::BTreeMap;

use k8s_openapi::api::coordination::v1::Lease;

use super::environment::{Environment, Setting};
use super::object::text;
use super::report::Report;
use super::workload::Workload;
use crate::program::cli;
use crate::program::config::{Config, ConfigErrorEntry, Listen};
use redleader_core::timing::Short;

pub(super) const LEASE: &str = "REDLEADER_LEASE";
pub(super) const LOCK: &str = "REDLEADER_LOCK";
pub(super) const LISTEN: &str = "REDLEADER_LISTEN";
pub(super) const REDIS: &str = "REDLEADER_REDIS";
pub(super) const REDIS_FILE: &str = "REDLEADER_REDIS_FILE";

/// The stand-ins for values that only the pod knows. The addresses are reserved for documentation.
const SOME_NODES: &str = "redis://192.0.2.2,redis://192.0.2.3,redis://192.0.2.4";
const SOME_NAME: &str = "name";

/// Returns the configuration that `run` would have in the pod.
pub(super) fn validate(workload: &Workload<'_>, environment: &Environment, report: &mut Report) -> Option<Config> {
    let mut values: BTreeMap<&str, String> = BTreeMap::new();
    for (variable, setting) in &environment.settings {
        let (variable, value) = match (variable.as_str(), setting) {
            (REDIS, Setting::AtRunTime) | (REDIS_FILE, _) => (REDIS, SOME_NODES.to_owned()),
            // These name files in the pod, or a context in one.
            (variable, _) if variable.ends_with("_FILE") => continue,
            ("REDLEADER_KUBECONFIG" | "REDLEADER_CONTEXT", _) => continue,
            (LEASE, Setting::Literal(lease)) if !lease.contains('/') && !lease.trim().is_empty() => {
                (LEASE, format!("{SOME_NAME}/{}", lease.trim()))
            }
            (LOCK, Setting::AtRunTime) if environment.has(LEASE) => continue,
            (variable, Setting::Literal(value)) => (variable, value.clone()),
            (variable, Setting::AtRunTime)
                if variable == LOCK || variable == "REDLEADER_ZONE" || variable.starts_with("REDLEADER_POD_") =>
            {
                (variable, SOME_NAME.to_owned())
            }
            (_, Setting::AtRunTime) => continue,
        };
        values.entry(variable).or_insert(value);
    }

    let args = report.check(workload.object, cli::wrapper_args(&values))?;
    let checked = Config::from_args(&args).map_err(|invalid| {
        for error in invalid.errors() {
            report.reject(workload.object, describe(error));
        }
    });
    checked.ok()
}

/// Describes an error with the names of environment variables, and names the field from which the setting usually
/// comes.
fn describe(error: &ConfigErrorEntry) -> String {
    let text = cli::with_variable_names(&error.to_string());
    let field = match error.setting() {
        Some("--liveness-check") => "livenessProbe",
        Some("--proxy-startup-check") => "startupProbe",
        Some("--readiness-check") => "readinessProbe",
        Some("--stop-timeout") => "terminationGracePeriodSeconds",
        Some(_) | None => return text,
    };
    format!("{text} (the default of this setting is the pod's {field})")
}

/// Rejects valid settings that would not work in the added objects, and describes the others.
pub(super) fn check_result(workload: &Workload<'_>, config: &Config, report: &mut Report) {
    let object = workload.object;
    let is_reachable = match config.listen {
        Listen::Off => false,
        Listen::At(address) => address.ip().is_unspecified() && address.port() != 0,
        Listen::Everywhere(port) => port != 0,
    };
    if !is_reachable {
        report.reject(object, format!("{LISTEN} must be a port on all addresses, for the kubelet's probes: use :9797"));
    }
    if config.control.is_none() && is_reachable {
        report.reject(object, "REDLEADER_CONTROL is off, but the preStop hook needs it: remove it");
    }

    let mut lock = "on Redis nodes".to_owned();
    if let Some(lease) = &config.target.lease {
        if lease.namespace != SOME_NAME && lease.namespace != text(&object.metadata.namespace) {
            report.reject(
                object,
                format!("{LEASE} must be in the workload's namespace, like the Role: give only its name"),
            );
        }
        if let Some(taken) = workload.find::<Lease>(&lease.name) {
            report.reject(taken, format!("the lock needs this name: choose another one with --env {LEASE}=NAME"));
        }
        lock = format!("the Lease {}", lease.name);
    }

    let app = &config.watched_app;
    // Only these checks stop an app that has not started.
    let start = if app.startup_check.is_some() || app.liveness_check.is_some() {
        format!("{} to start (REDLEADER_APP_GRACE)", Short(app.start_budget))
    } else {
        "unlimited time to start".to_owned()
    };
    let stop = Short(config.target.timing.stop_timeout());
    report.note(format!(
        "the lock is {lock}; the app has {start}, and {stop} to stop (REDLEADER_STOP_TIMEOUT) unless the lock is lost"
    ));
    config.warnings.iter().for_each(|warning| report.warn(cli::with_variable_names(warning)));
}
