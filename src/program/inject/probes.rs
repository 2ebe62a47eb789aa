//! Turns the app's probes into the wrapper's checks. The kubelet cannot run them, because a standby has no app.

use serde_json::{Value, json};

use super::fields::{entries, escape_references, items, items_mut, remove, resolve_port, text};
use super::report::Report;
use super::workload::Workload;

/// The fields of a container that hold a probe.
pub(super) const PROBES: [&str; 3] = ["startupProbe", "readinessProbe", "livenessProbe"];
/// The environment variables of the checks, in the order of [`PROBES`].
const CHECKS: [&str; 3] = ["REDLEADER_PROXY_STARTUP_CHECK", "REDLEADER_READINESS_CHECK", "REDLEADER_LIVENESS_CHECK"];
/// The environment variable with the address that a check connects to without the proxy.
pub(super) const HOST_VARIABLE: &str = "POD_PROBE_IP";

/// The fields that decide how long an app may take to start.
const START_TIMING: [&str; 3] = ["initialDelaySeconds", "periodSeconds", "failureThreshold"];

/// Returns the setting for each of the app's probes.
pub(super) fn checks(workload: &Workload<'_>, has_proxy: bool, report: &mut Report) -> Vec<(&'static str, String)> {
    let [startup, readiness, liveness] = probes(workload.app);
    if readiness.is_some() && has_proxy {
        report.note("requests wait for the readinessProbe after each start, and a later failure does not stop them");
    }
    settings([startup, readiness, liveness], workload.app, has_proxy)
}

/// Like [`checks`], for an image without the readiness check. Its startup check has to hold requests instead.
pub(super) fn checks_of_older_image(
    workload: &Workload<'_>,
    has_proxy: bool,
    report: &mut Report,
) -> Vec<(&'static str, String)> {
    let [startup, readiness, liveness] = probes(workload.app);
    let from_readiness = readiness.filter(|_| has_proxy).map(|probe| with_longer_start(probe, liveness));
    if readiness.is_some() && startup.is_none() && has_proxy {
        report.note("the readinessProbe is the startup check, and a later failure has no effect");
    } else if readiness.is_some() {
        report.note("the readinessProbe has no effect");
    }
    settings([startup.or(from_readiness.as_ref()), None, liveness], workload.app, has_proxy)
}

fn probes(app: &Value) -> [Option<&Value>; 3] {
    PROBES.map(|field| Some(&app[field]).filter(|probe| !probe.is_null()))
}

/// Pairs the probes, in the order of [`PROBES`], with their environment variables.
fn settings(probes: [Option<&Value>; 3], app: &Value, has_proxy: bool) -> Vec<(&'static str, String)> {
    let host = format!(r#""host":"$({HOST_VARIABLE})""#);
    let setting = |(variable, probe): (&'static str, Option<&Value>)| {
        let json = escape_references(&resolved(probe?, app, has_proxy).to_string());
        // Only the reference to the host is meant for the kubelet.
        Some((variable, json.replace(&escape_references(&host), &host)))
    };
    CHECKS.into_iter().zip(probes).filter_map(setting).collect()
}

/// A readiness probe never makes the kubelet kill an app, so it must not shorten the time to start.
fn with_longer_start(readiness: &Value, liveness: Option<&Value>) -> Value {
    let mut probe = without_nulls(readiness);
    if let Some(liveness) = liveness.filter(|liveness| start_budget(liveness) > start_budget(readiness))
        && probe.is_object()
    {
        START_TIMING.iter().for_each(|field| probe[field] = liveness[field].clone());
    }
    probe
}

/// Returns the seconds after which the kubelet would kill a container that never passes this probe.
fn start_budget(probe: &Value) -> u64 {
    let [delay, period, threshold] = START_TIMING.map(|field| probe[field].as_u64().filter(|number| *number != 0));
    delay.unwrap_or(0).saturating_add(period.unwrap_or(10).saturating_mul(threshold.unwrap_or(3)))
}

/// Resolves a probe's port name, default host and command as the kubelet does.
fn resolved(probe: &Value, app: &Value, has_proxy: bool) -> Value {
    let mut probe = without_nulls(probe);
    resolve_port_names(&mut probe, app);
    // With the proxy, the wrapper's default host is already the pod's address.
    if !has_proxy {
        // The wrapper treats both handlers alike, and only tcpSocket has a host.
        let grpc = remove(&mut probe, "grpc");
        if grpc.is_object() {
            probe["tcpSocket"] = json!({"port": grpc["port"]});
        }
        for handler in ["httpGet", "tcpSocket"] {
            if probe[handler].is_object() && text(&probe[handler]["host"]).is_empty() {
                probe[handler]["host"] = format!("$({HOST_VARIABLE})").into();
            }
        }
    }
    for word in probe.get_mut("exec").map_or(&mut [][..], |exec| items_mut(exec, "command")) {
        if let Value::String(word) = word {
            *word = expand(word, items(&app["env"]));
        }
    }
    probe
}

/// Replaces the port name in a probe or a hook with the number that it has in this container.
pub(super) fn resolve_port_names(probe: &mut Value, container: &Value) {
    for handler in ["httpGet", "tcpSocket"] {
        if let Some(number) = resolve_port(&probe[handler]["port"], container) {
            probe[handler]["port"] = number.into();
        }
    }
}

/// Charts set a field to null to remove it.
fn without_nulls(value: &Value) -> Value {
    let set = entries(value).filter(|(_, value)| !value.is_null());
    if value.is_object() {
        set.map(|(key, value)| (key.clone(), without_nulls(value))).collect()
    } else {
        value.clone()
    }
}

/// Expands `$(NAME)` and `$$` as the kubelet does in a probe's command. An environment variable with `valueFrom` is
/// empty, and a reference to an unknown one stays.
fn expand(word: &str, env: &[Value]) -> String {
    let mut expanded = String::new();
    let mut rest = word;
    while let Some((before, after)) = rest.split_once('$') {
        expanded.push_str(before);
        if let Some((name, after)) = after.strip_prefix('(').and_then(|after| after.split_once(')')) {
            let variable = env.iter().rfind(|variable| variable["name"] == name);
            expanded += &variable.map_or_else(|| format!("$({name})"), |variable| text(&variable["value"]).to_owned());
            rest = after;
        } else {
            expanded.push('$');
            rest = after.strip_prefix('$').unwrap_or(after);
        }
    }
    expanded + rest
}
