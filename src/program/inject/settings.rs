//! Completes the wrapper's settings, and validates them with the code that `run` uses.

use std::collections::BTreeMap;
use std::time::Duration;

use super::command::stop_settings;
use super::environment::{Environment, Setting};
use super::fields::{name, text};
use super::ports::Ports;
use super::probes::{self, HOST_VARIABLE};
use super::report::Report;
use super::workload::Workload;
use crate::program::cli;
use crate::program::config::{Config, InjectConfig, Listen};
use redleader_core::timing::Short;

const LEASE: &str = "REDLEADER_LEASE";
const LOCK: &str = "REDLEADER_LOCK";
const LISTEN: &str = "REDLEADER_LISTEN";
const ON_EXIT: &str = "REDLEADER_ON_EXIT";
const REDIS: &str = "REDLEADER_REDIS";
const REDIS_FILE: &str = "REDLEADER_REDIS_FILE";
const PROXY: &str = "REDLEADER_PROXY";
const PEER_ADDRESS: &str = "REDLEADER_PEER_ADDRESS";
const PEER_VARIABLE: &str = "POD_PEER_IP";

/// The stand-ins for values that only the pod knows. The addresses are reserved for documentation.
const SOME_ADDRESS: &str = "192.0.2.1";
const SOME_NODES: &str = "redis://192.0.2.2,redis://192.0.2.3,redis://192.0.2.4";
const SOME_NAME: &str = "name";

/// The chart's grace: the time for a readiness probe, and for its result to reach every Kubernetes node.
const GRACE: Duration = Duration::from_secs(3);

/// The time for which open requests delay the app's stop signal, and so all new requests. They continue afterwards.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(5);

/// Returns the port of a listen address that the user has set. The validation reports an invalid one.
pub(super) fn listen_port(environment: &Environment) -> Option<u16> {
    environment.literal(LISTEN)?.trim().rsplit(':').next()?.parse().ok()
}

/// Adds the settings that the user has not set. Returns the wrapper's configuration, or `None` if it is invalid.
pub(super) fn complete(
    workload: &Workload<'_>,
    inject: &InjectConfig,
    ports: &Ports,
    environment: &mut Environment,
    report: &mut Report,
) -> Option<Config> {
    check_given(workload, environment, report);
    // Unlike POD_NAME and its siblings, these names cannot conflict with the app's, and the app never sees them.
    for (variable, path) in [("NAME", "metadata.name"), ("NAMESPACE", "metadata.namespace"), ("UID", "metadata.uid")] {
        environment.default_from_pod(&format!("REDLEADER_POD_{variable}"), path);
    }
    if environment.has(REDIS) || environment.has(REDIS_FILE) {
        // This is the chart's form. Workloads with the same name in several namespaces may share the Redis nodes.
        environment.default(LOCK, &format!("redleader:$(REDLEADER_POD_NAMESPACE)/{}", name(workload.object)));
    } else {
        let lease = environment.literal(LOCK).unwrap_or(name(workload.object)).to_owned();
        environment.default(LEASE, &lease);
    }
    environment.default(LISTEN, &format!(":{}", ports.listen));
    if !environment.has(ON_EXIT) {
        environment.default("REDLEADER_EXIT_ON_FAILURE", "on");
    }
    // An older image ignores the setting above, and would otherwise exit without a handover.
    environment.default(ON_EXIT, "release");
    for (variable, value) in stop_settings(workload, report) {
        environment.default(variable, &value);
    }
    add_proxy(ports, environment);
    if inject.has_older_image() {
        // It gets no drain timeout, because it would cut the requests that are still open by then.
        report.warn(format!(
            "the image {} restarts a failed app in its used container, and has no readiness check: use version {}",
            inject.image,
            env!("CARGO_PKG_VERSION")
        ));
        add_checks(probes::checks_of_older_image(workload, ports.has_proxy(), report), environment, report);
    } else {
        if ports.has_proxy() {
            environment.default("REDLEADER_PROXY_DRAIN_TIMEOUT", &Short(DRAIN_TIMEOUT).to_string());
        }
        add_checks(probes::checks(workload, ports.has_proxy(), report), environment, report);
    }

    let mut config = validate(workload, environment, report)?;
    let timing = &config.target.timing;
    let room = timing.validity().saturating_sub(timing.extend_every() + 2 * timing.node_timeout());
    if ports.has_proxy() && room > GRACE {
        environment.default("REDLEADER_GRACE", &Short(GRACE).to_string());
        config = validate(workload, environment, report)?;
    }
    check_result(workload, &config, report);
    Some(config)
}

fn check_given(workload: &Workload<'_>, environment: &Environment, report: &mut Report) {
    for variable in [PROXY, PEER_ADDRESS, PEER_VARIABLE, HOST_VARIABLE].into_iter().filter(|it| environment.has(it)) {
        report.reject(
            workload.object,
            format!("inject sets {variable} itself: remove it, and choose protocols with --port"),
        );
    }
    for (variable, _) in environment.settings.iter().filter(|(_, setting)| **setting == Setting::AtRunTime) {
        if [LEASE, LISTEN].contains(&variable.as_str()) || variable.starts_with("REDLEADER_KUBE_") {
            report
                .reject(workload.object, format!("{variable} decides the Role or the ports: give it a literal value"));
        } else if !variable.starts_with(REDIS) && variable != "REDLEADER_ZONE" {
            report
                .warn(format!("{variable} has no literal value, so the termination grace period assumes its default"));
        }
    }
    cli::unknown_settings(environment.settings.keys().cloned().collect()).into_iter().for_each(|it| report.warn(it));
}

fn add_proxy(ports: &Ports, environment: &mut Environment) {
    if !ports.has_proxy() {
        return;
    }
    let routes =
        ports.proxied.iter().map(|port| format!("{}:{}={}", port.protocol.as_str(), port.proxy_port, port.number));
    environment.default_from_pod(PEER_VARIABLE, "status.podIP");
    // The wrapper accepts brackets around an IPv4 address too.
    environment.default(PEER_ADDRESS, &format!("[$({PEER_VARIABLE})]:{}", ports.peer));
    environment.assume(PEER_ADDRESS, format!("{SOME_ADDRESS}:{}", ports.peer));
    environment.default(PROXY, &routes.collect::<Vec<_>>().join(","));
}

fn add_checks(checks: Vec<(&str, String)>, environment: &mut Environment, report: &mut Report) {
    let host = format!(r#""$({HOST_VARIABLE})""#);
    for (variable, check) in checks {
        if environment.has(variable) {
            report.note(format!("{variable} replaces the container's probe"));
            continue;
        }
        if check.contains(&host) {
            environment.default_from_pod(HOST_VARIABLE, "status.podIP");
        }
        environment.default(variable, &check);
        environment.assume(variable, check.replace(&host, &format!(r#""{SOME_ADDRESS}""#)));
    }
}

/// Returns the configuration that `run` would have in the pod.
fn validate(workload: &Workload<'_>, environment: &Environment, report: &mut Report) -> Option<Config> {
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
    let config = cli::wrapper_args(&values).and_then(|args| Config::from_args(&args).map_err(|err| err.to_string()));
    config
        .map_err(|errors| {
            for line in errors.lines().filter(|line| !line.starts_with("warning: ")) {
                report.reject(workload.object, with_source(&cli::with_variable_names(line)));
            }
        })
        .ok()
}

/// Names the field from which an invalid setting usually comes.
fn with_source(error: &str) -> String {
    let field = match error.split(':').next() {
        Some("REDLEADER_LIVENESS_CHECK") => "livenessProbe",
        Some("REDLEADER_PROXY_STARTUP_CHECK") => "startupProbe",
        Some("REDLEADER_READINESS_CHECK") => "readinessProbe",
        Some("REDLEADER_STOP_TIMEOUT") => "terminationGracePeriodSeconds",
        _ => return error.to_owned(),
    };
    format!("{error} (the default of this setting is the pod's {field})")
}

/// Rejects valid settings that would not work in the added objects, and describes the others.
fn check_result(workload: &Workload<'_>, config: &Config, report: &mut Report) {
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
    if let Some(lease) = &config.target.lease {
        if lease.namespace != SOME_NAME && lease.namespace != text(&object["metadata"]["namespace"]) {
            report.reject(
                object,
                format!("{LEASE} must be in the workload's namespace, like the Role: give only its name"),
            );
        }
        if let Some(taken) = workload.find("coordination.k8s.io", "Lease", &lease.name) {
            report.reject(taken, format!("the lock needs this name: choose another one with --env {LEASE}=NAME"));
        }
        report.note(format!("the lock is the Lease {}", lease.name));
    } else {
        report.note("the lock is on Redis nodes");
    }
    let start = Short(config.watched_app.start_budget);
    let stop = Short(config.target.timing.stop_timeout());
    report.note(format!(
        "the app has {start} to start (REDLEADER_APP_GRACE), and {stop} to stop (REDLEADER_STOP_TIMEOUT)"
    ));
    config.warnings.iter().for_each(|warning| report.warn(cli::with_variable_names(warning)));
}
