//! A dead leader whose pod still exists with the leader label. Failover must not wait for the pod's deletion.

use rustix::process::Signal;
use serde_json::{Value, json};

use crate::case::Case;
use crate::cluster::{Cluster, seconds_since};
use crate::pod::{process, redleader, report, role, signal};
use crate::release::{LONG, PUBLISHED, Release};
use test_support::figures::figure;
use test_support::wait::{boot_ms, eventually, wait_until};

pub const CASES: &[Case] = &[Case::new(
    "outage-stuck-pods",
    stuck_pods,
    "a killed leader's pod stays Terminating or Failed: a successor leads within TTL plus retry and clears its label",
)];

/// Longer than a busy kubelet takes to stop the pod.
const TTL: f64 = 8.0;
/// A standby's retry interval after a rejected acquire, plus a margin for a busy host.
const RETRY: f64 = TTL / 4.0 + 0.5;

fn stuck_pods(cluster: &Cluster) {
    let release =
        Release::new(cluster, "api-outage-stuck", &[&PUBLISHED[..], &["ttl=8s", "nodeTimeout=600ms"]].concat());
    release.install();
    for (what, stop_pod) in [("Terminating", terminate as StopPod), ("Failed", fail as StopPod)] {
        let dead = kill_leader(&release, what, stop_pod);
        let path = release.pod_path(&dead);
        cluster.patch(&path, &json!({"metadata": {"finalizers": null}}));
        release.cluster.kubectl(&["delete", "pod", "-n", &release.name, &dead, "--ignore-not-found"]);
        wait_until("the pod is gone", LONG, || release.cluster.get(&path).is_none());
    }
    release.uninstall();
}

/// A function that terminates the pod at this API path, but keeps its object.
type StopPod = fn(&Release<'_>, &str);

fn terminate(release: &Release<'_>, path: &str) {
    release.cluster.request("DELETE", path, "").expect("the API server answers");
}

/// Imitates a kubelet eviction, which stops the containers for good but keeps the pod.
fn fail(release: &Release<'_>, path: &str) {
    release.cluster.patch(path, &json!({"spec": {"activeDeadlineSeconds": 1}}));
}

fn kill_leader(release: &Release<'_>, what: &str, stop_pod: StopPod) -> String {
    let dead = release.settle(3);
    release.wait_published(&dead);
    wait_until("the leader is an endpoint", LONG, || is_endpoint(release, &dead));
    let path = release.pod_path(&dead);
    release.cluster.patch(&path, &json!({"metadata": {"finalizers": ["example.com/stays"]}}));
    let pid = redleader(&dead);
    // Pause it first. Killed earlier, it would be restarted. Killed later, it would have stepped down, because it gets
    // SIGTERM once the app has exited.
    signal(pid, Signal::STOP);
    // A paused process sends no extends, so the other replicas see it as dead from here on.
    let killed = boot_ms();
    stop_pod(release, &path);
    wait_until("the kubelet ends the pod", LONG, || process(&dead, "web").is_none());
    signal(pid, Signal::KILL);
    let has_role = |wanted: &str| role(&release.cluster.get(&path).expect("the pod still exists")) == Some(wanted);
    let mut unrouted = false;
    let mut gone = None;
    let mut sample = |found: Option<String>| {
        let is_routed = is_endpoint(release, &dead);
        gone = if is_routed { None } else { gone.or(Some(seconds_since(killed))) };
        unrouted |= !is_routed && has_role("leader");
        found
    };
    // The replacement pod takes part in the election too.
    let next = eventually("another pod leads", LONG, || sample(release.leader().filter(|pod| *pod != dead)));
    let led = seconds_since(killed);
    eventually("the dead leader's label is cleared", LONG, || {
        sample(has_role("standby").then(String::new)).map(|_| ())
    });
    let cleared = seconds_since(killed);
    wait_until("the new leader is an endpoint", LONG, || {
        assert!(!is_endpoint(release, &dead), "the dead leader is still an endpoint");
        is_endpoint(release, &next)
    });
    let gone = gone.expect("the dead leader leaves the Service");
    let text =
        format!("new leader after {led:.1} s, endpoint removed after {gone:.1} s, label cleared after {cleared:.1} s");
    figure(&format!("kill -9 of a leader whose pod stays, {what}"), &text);
    assert!(led <= TTL + RETRY, "{led} s");
    assert!(gone < led, "traffic to the dead one until {gone} s, another leads after {led} s");
    assert!(unrouted, "the pod must leave the Service before its label is cleared");
    check(release, &path, what);
    dead
}

/// Checks that the pod still exists in the expected state, and that the kill ended it instead of a graceful shutdown.
fn check(release: &Release<'_>, path: &str, what: &str) {
    let pod = eventually("the pod's containers stop", LONG, || {
        let pod = release.cluster.get(path).expect("the pod still exists");
        let is_over = if what == "Failed" { pod["status"]["phase"] == "Failed" } else { report(&pod).is_none() };
        is_over.then_some(pod)
    });
    assert_eq!(pod["metadata"]["deletionTimestamp"].is_null(), what == "Failed", "{pod}");
    let killed = eventually("the kubelet reports the sidecar's exit", LONG, || {
        let pod = release.cluster.get(path).expect("the pod still exists");
        let mut containers = pod["status"]["initContainerStatuses"].as_array().into_iter().flatten();
        let ours = containers.find(|container| container["name"] == "redleader")?;
        (!ours["state"]["terminated"].is_null()).then(|| ours.clone())
    });
    assert_eq!(killed["state"]["terminated"]["exitCode"], 137, "{killed}");
    assert_eq!(killed["restartCount"], 0, "{killed}");
}

/// Returns true if the Service sends requests to this pod.
fn is_endpoint(release: &Release<'_>, pod: &str) -> bool {
    let is_ready_pod =
        |endpoint: &Value| endpoint["targetRef"]["name"] == pod && endpoint["conditions"]["ready"] == true;
    let slices = release.cluster.list(&release.endpoint_slices_path());
    slices.iter().any(|slice| slice["endpoints"].as_array().is_some_and(|all| all.iter().any(is_ready_pod)))
}
