//! The app's command and its lifecycle hooks.

use serde_json::Value;

use super::fields::{escape_references, items, text};
use super::report::Report;
use super::workload::Workload;

/// The kubelet's default termination grace period, in seconds.
const DEFAULT_GRACE_PERIOD: u64 = 30;
/// The time that the kubelet gives a container even with a shorter period.
const MIN_GRACE_PERIOD: u64 = 2;

/// Returns the wrapper's CMD as the container's arguments. `given` are the words after `--`.
pub(super) fn arguments(workload: &Workload<'_>, given: &[String], report: &mut Report) -> Vec<Value> {
    let Workload { object, app, .. } = workload;
    let name = text(&app["name"]);
    let own = items(&app["command"]);
    let mut words: Vec<Value> = given.iter().map(|word| escape_references(word).into()).collect();
    if words.is_empty() {
        words = own.to_vec();
    } else if !own.is_empty() && own != words {
        report.warn(format!("the command after `--` replaces the command of the container {name}"));
    }
    if words.is_empty() {
        let wanted = if items(&app["args"]).is_empty() { "Entrypoint and Cmd" } else { "Entrypoint" };
        let format = "{{json .Config.Entrypoint}} {{json .Config.Cmd}} {{.Config.StopSignal}}";
        let inspect = format!("docker image inspect --format '{format}' {}", text(&app["image"]));
        let remedy =
            format!("put its image's {wanted} after `--`, and any StopSignal into --env REDLEADER_STOP_SIGNAL");
        report.reject(object, format!("the container {name} has no command: {remedy}; to read them, run: {inspect}"));
    } else if words[0] == "/init" {
        let problem = "starts /init, which is s6-overlay and works only as process 1";
        report.reject(object, format!("the container {name} {problem}: put the app's own command after `--`"));
    }
    words.extend_from_slice(items(&app["args"]));
    words
}

/// Returns the settings with which the wrapper stops the app as the kubelet did.
pub(super) fn stop_settings(workload: &Workload<'_>, report: &mut Report) -> Vec<(&'static str, String)> {
    let Workload { object, app, pod, .. } = workload;
    let lifecycle = &app["lifecycle"];
    let about =
        |hook| format!("the container {} has a lifecycle.{hook} hook, which would run on standbys", text(&app["name"]));
    let grace_period = pod["terminationGracePeriodSeconds"].as_u64().unwrap_or(DEFAULT_GRACE_PERIOD);
    let mut settings = vec![
        ("REDLEADER_STOP_TARGET", "program".to_owned()),
        ("REDLEADER_STOP_TIMEOUT", format!("{}s", grace_period.max(MIN_GRACE_PERIOD))),
    ];
    settings.extend(lifecycle["stopSignal"].as_str().map(|signal| ("REDLEADER_STOP_SIGNAL", signal.to_owned())));
    if let Some(seconds) = sleep_seconds(&lifecycle["preStop"]) {
        settings.push(("REDLEADER_ROUTING_DELAY", format!("{seconds}s")));
    } else if !lifecycle["preStop"].is_null() {
        let remedy = "remove it, and let the app or a script around it handle the stop signal";
        report.reject(object, format!("{}: {remedy}", about("preStop")));
    }
    if !lifecycle["postStart"].is_null() {
        let remedy = "remove it, and do its work in the app's command or in --env REDLEADER_ON_ELECTED";
        report.reject(object, format!("{}: {remedy}", about("postStart")));
    }
    settings
}

/// Returns the duration of a hook that only sleeps.
fn sleep_seconds(hook: &Value) -> Option<u64> {
    let program = |word: &str, names: &[&str]| word.rsplit('/').next().is_some_and(|name| names.contains(&name));
    let mut words: Vec<&str> = items(&hook["exec"]["command"]).iter().map(text).collect();
    if let [shell, "-c", script] = words[..]
        && program(shell, &["sh", "bash", "ash", "dash"])
    {
        words = script.trim().trim_end_matches(';').split_whitespace().collect();
    }
    match words[..] {
        [sleep, seconds] if program(sleep, &["sleep"]) => seconds.strip_suffix('s').unwrap_or(seconds).parse().ok(),
        _ => hook["sleep"]["seconds"].as_u64(),
    }
}
