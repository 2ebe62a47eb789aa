//! Queries on a pod: its API object, redleader's endpoints (reached directly at the pod IP), and its processes.

use std::collections::BTreeMap;
use std::process::Command;
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;

use crate::caller::{TIMEOUT, get_within};
use crate::cluster::must_succeed;
use crate::release::LONG;
use test_support::samples;
use test_support::wait::eventually;

/// The role label.
pub const ROLE: &str = "redleader.dev/role";
/// The leader pod condition.
pub const LEADER: &str = "redleader.dev/leader";

/// Request timeout. A live pod answers within it even on a busy host.
pub const SLOW_TIMEOUT: Duration = Duration::from_secs(5);

/// Returns an object's name.
pub fn name(object: &Value) -> String {
    object["metadata"]["name"].as_str().unwrap_or_default().to_owned()
}

/// Returns the pod with this name.
pub fn pod_named<'a>(pods: &'a [Value], wanted: &str) -> &'a Value {
    pods.iter().find(|pod| name(pod) == wanted).expect("a pod with this name")
}

/// Returns the condition of this type.
pub fn condition_of<'a>(object: &'a Value, kind: &str) -> Option<&'a Value> {
    object["status"]["conditions"].as_array()?.iter().find(|condition| condition["type"] == kind)
}

/// Returns the status of the condition of this type.
pub fn condition<'a>(object: &'a Value, kind: &str) -> Option<&'a str> {
    condition_of(object, kind)?["status"].as_str()
}

/// Returns the names of the Ready pods.
pub fn ready(pods: &[Value]) -> Vec<String> {
    pods.iter().filter(|pod| condition(pod, "Ready") == Some("True")).map(name).collect()
}

/// Returns the restart count of a pod's first container.
pub fn restarts(pod: &Value) -> u64 {
    pod["status"]["containerStatuses"][0]["restartCount"].as_u64().unwrap_or_default()
}

/// Returns the value of the role label.
pub fn role(pod: &Value) -> Option<&str> {
    pod["metadata"]["labels"][ROLE].as_str()
}

/// Returns true if the pod's label and condition are correct for this leader.
pub fn shows_leader(pod: &Value, leader: &str) -> bool {
    let (expected_role, expected_status) = if name(pod) == leader { ("leader", "True") } else { ("standby", "False") };
    role(pod) == Some(expected_role) && condition(pod, LEADER) == Some(expected_status)
}

/// Returns the IP address of a running pod.
pub fn address(pod: &Value) -> &str {
    pod["status"]["podIP"].as_str().expect("the pod has an IP")
}

/// Returns the address of redleader's HTTP endpoints.
pub fn endpoints(pod: &Value) -> String {
    format!("{}:9797", address(pod))
}

/// Gets one of redleader's endpoints. Returns `None` on a timeout.
pub fn get(pod: &Value, path: &str) -> Option<(u16, String)> {
    get_within(&endpoints(pod), TIMEOUT, path)
}

/// Returns redleader's leadership report, or `None` if the pod has no address or does not answer.
pub fn report(pod: &Value) -> Option<Value> {
    leader_json(pod, TIMEOUT)
}

/// Like [`report`], but tolerates a slow answer from a live pod on a busy host.
pub fn slow_report(pod: &Value) -> Option<Value> {
    leader_json(pod, SLOW_TIMEOUT)
}

fn leader_json(pod: &Value, timeout: Duration) -> Option<Value> {
    let address = pod["status"]["podIP"].is_string().then(|| endpoints(pod))?;
    serde_json::from_str(&get_within(&address, timeout, "/leader?for=0s")?.1).ok()
}

/// Reads the deadline of a leader, in milliseconds of boot time.
pub fn valid_until(pod: &Value) -> u64 {
    let (_, body) = get_within(&endpoints(pod), SLOW_TIMEOUT, "/leader").expect("the pod answers");
    serde_json::from_str::<Value>(&body).expect("JSON")["validUntilBootMs"]
        .as_u64()
        .expect("the leader reports its state")
}

/// Returns true if the report is a leader's.
pub fn leads(report: &Value) -> bool {
    report["leading"] == true
}

/// Returns the fencing token that the pod reports.
pub fn token(pod: &Value) -> Option<Value> {
    report(pod).map(|report| report["token"].clone())
}

/// Returns true if the pod leads with this fencing token.
pub fn leads_with_token(pod: &Value, token: &Value) -> bool {
    slow_report(pod).is_some_and(|report| leads(&report) && report["token"] == *token)
}

/// Returns the pod that considers itself the leader.
pub fn leading(pods: &[Value]) -> Option<&Value> {
    pods.iter().find(|pod| report(pod).is_some_and(|report| leads(&report)))
}

/// Waits for a leader that is not in `not`.
#[track_caller]
pub fn wait_next_leader(pods: &[Value], not: &[&str]) -> String {
    eventually("another pod leads", LONG, || leading(pods).map(name).filter(|pod| !not.contains(&pod.as_str())))
}

/// Returns all metric samples.
pub fn metrics(pod: &Value) -> Option<BTreeMap<String, f64>> {
    get(pod, "/metrics").map(|(_, text)| samples(&text))
}

/// Returns the sum of the samples of `redleader_NAME` that have these labels. Panics if there is no such series.
#[track_caller]
pub fn metric(pod: &Value, name: &str, labels: &[(&str, &str)]) -> f64 {
    test_support::value(&metrics(pod).expect("metrics"), name, labels)
}

/// Returns 1 if the pod's label may be out of date, and 0 otherwise.
pub fn pending(pod: &Value) -> f64 {
    metric(pod, "publish_pending", &[("target", "label")])
}

/// Returns the number of extend rounds without a quorum, by outcome.
pub fn failed_extends(pod: &Value) -> BTreeMap<String, f64> {
    let mut samples = metrics(pod).expect("metrics");
    samples.retain(|sample, _| sample.starts_with("redleader_extend_attempts_total") && !sample.contains("\"ok\""));
    samples
}

/// Returns the oldest process with this executable name in a pod. Every container's environment contains its pod's
/// name.
pub fn process(pod: &str, program: &str) -> Option<u32> {
    let wanted = format!("HOSTNAME={pod}");
    let is_program = |first: &[u8]| first.rsplit(|byte| *byte == b'/').next() == Some(program.as_bytes());
    let mut found = Vec::new();
    for entry in std::fs::read_dir("/proc").ok()?.flatten() {
        let Some(pid) = entry.file_name().to_str().and_then(|text| text.parse::<u32>().ok()) else { continue };
        let path = entry.path();
        let read = |file: &str| std::fs::read(path.join(file)).unwrap_or_default();
        let command = read("cmdline");
        if command.split(|byte| *byte == 0).next().is_some_and(is_program)
            && read("environ").split(|byte| *byte == 0).any(|variable| variable == wanted.as_bytes())
        {
            // The start time is the 20th field after the parenthesized name.
            let stat = String::from_utf8_lossy(&read("stat")).into_owned();
            let started = stat.rsplit(')').next().and_then(|rest| rest.split_whitespace().nth(19)?.parse::<u64>().ok());
            found.extend(started.map(|started| (started, pid)));
        }
    }
    found.into_iter().min().map(|(_, pid)| pid)
}

/// Waits until [`process`] finds the process.
#[track_caller]
pub fn wait_for_process(pod: &str, program: &str) -> u32 {
    eventually("the process is there", LONG, || process(pod, program))
}

/// Returns the PID of a pod's running redleader.
#[track_caller]
pub fn redleader(pod: &str) -> u32 {
    process(pod, "redleader").expect("the pod's redleader")
}

/// Sends a signal to an existing process.
#[track_caller]
pub fn signal(pid: u32, signal: Signal) {
    let pid = Pid::from_raw(i32::try_from(pid).expect("process ids are small")).expect("not zero");
    kill_process(pid, signal).expect("the process is there");
}

/// Makes a replica resign through its control socket, which is faster than `kubectl exec` and needs no API server.
pub fn resign(pid: u32, cooldown: &str) {
    let exe = format!("/proc/{pid}/exe");
    let mut command = Command::new("nsenter");
    command.args(["-t", &pid.to_string(), "-n", &exe, "resign", "--for", cooldown, "--timeout", "0s"]);
    must_succeed("resign", command.output().expect("nsenter is there"));
}
