//! The app's command and its lifecycle hooks.

use k8s_openapi::api::core::v1::LifecycleHandler;

use super::object::{items, text};
use super::references::escape;
use super::report::Report;
use super::workload::Workload;

/// The kubelet's default termination grace period, in seconds.
const DEFAULT_GRACE_PERIOD: i64 = 30;
/// The time that the kubelet gives a container even with a shorter period.
const MIN_GRACE_PERIOD: i64 = 2;

/// Returns the wrapper's CMD as the container's arguments. `given` are the words after `--`.
pub(super) fn arguments(workload: &Workload<'_>, given: &[String], report: &mut Report) -> Vec<String> {
    let object = workload.object;
    let app = workload.app();
    let name = &app.name;
    let own = items(&app.command);

    let mut words: Vec<String> = given.iter().map(|word| escape(word)).collect();
    if words.is_empty() {
        words = own.to_vec();
    } else if !own.is_empty() && own != words {
        report.warn(format!("the command after `--` replaces the command of the container {name}"));
    }

    if words.is_empty() {
        let wanted = if items(&app.args).is_empty() { "Entrypoint and Cmd" } else { "Entrypoint" };
        let format = "{{json .Config.Entrypoint}} {{json .Config.Cmd}} {{.Config.StopSignal}}";
        let inspect = format!("docker image inspect --format '{format}' {}", text(&app.image));
        let remedy = format!(
            "put the words of its image's {wanted} after `--`, and any StopSignal into --env REDLEADER_STOP_SIGNAL"
        );
        report.reject(object, format!("the container {name} has no command: {remedy}; to read them, run: {inspect}"));
    } else if words[0] == "/init" {
        let problem = "starts /init, which is s6-overlay and works only as process 1";
        report.reject(object, format!("the container {name} {problem}: put the app's own command after `--`"));
    }

    words.extend_from_slice(items(&app.args));
    words
}

/// Returns the settings with which the wrapper stops the app as the kubelet did.
pub(super) fn stop_settings(workload: &Workload<'_>, report: &mut Report) -> Vec<(&'static str, String)> {
    let app = workload.app();
    let grace_period = workload.pod.termination_grace_period_seconds.unwrap_or(DEFAULT_GRACE_PERIOD);
    let mut settings = vec![
        ("REDLEADER_STOP_TARGET", "program".to_owned()),
        ("REDLEADER_STOP_TIMEOUT", format!("{}s", grace_period.max(MIN_GRACE_PERIOD))),
    ];

    let Some(lifecycle) = &app.lifecycle else { return settings };
    let about = |hook| format!("the container {} has a lifecycle.{hook} hook, which would run on standbys", app.name);
    settings.extend(lifecycle.stop_signal.clone().map(|signal| ("REDLEADER_STOP_SIGNAL", signal)));
    if let Some(seconds) = lifecycle.pre_stop.as_ref().and_then(sleep_seconds) {
        settings.push(("REDLEADER_ROUTING_DELAY", format!("{seconds}s")));
    } else if lifecycle.pre_stop.is_some() {
        let remedy = "remove it, and let the app or a script around it handle the stop signal";
        report.reject(workload.object, format!("{}: {remedy}", about("preStop")));
    }

    if lifecycle.post_start.is_some() {
        let remedy = "remove it, and do its work in the app's command or in --env REDLEADER_ON_ELECTED";
        report.reject(workload.object, format!("{}: {remedy}", about("postStart")));
    }
    settings
}

/// Returns the duration of a hook that only sleeps.
fn sleep_seconds(hook: &LifecycleHandler) -> Option<i64> {
    let program = |word: &str, names: &[&str]| word.rsplit('/').next().is_some_and(|name| names.contains(&name));
    let mut words: Vec<&str> = hook.exec.iter().flat_map(|exec| items(&exec.command)).map(String::as_str).collect();
    if let [shell, "-c", script] = words[..]
        && program(shell, &["sh", "bash", "ash", "dash"])
    {
        words = script.trim().trim_end_matches(';').split_whitespace().collect();
    }
    match words[..] {
        [sleep, seconds] if program(sleep, &["sleep"]) => seconds.trim_suffix('s').parse().ok(),
        _ => hook.sleep.as_ref().map(|sleep| sleep.seconds),
    }
}
