//! A readiness gate that flips constantly while another controller writes the same pods' status.

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use serde_json::{Value, json};

use crate::bench::{line_with, log, remove};
use crate::case::Case;
use crate::cluster::{Cluster, seconds_since};
use crate::pod::{
    LEADER, ROLE, condition, condition_of, leading, name, pod_named, redleader, resign, role, shows_leader, token,
};
use crate::release::{LONG, ONE_NODE, Release};
use test_support::figures::figure;
use test_support::scale;
use test_support::wait::{boot_ms, eventually, let_time_pass, wait_until};

pub const CASES: &[Case] = &[Case::new(
    "concurrent-pod-writers",
    two_writers,
    "a gate flips repeatedly alongside another writer: no write is lost, Ready follows, Events are limited",
)];

/// Returns the number of handovers. Each one flips the gates of both pods.
fn handovers() -> usize {
    scale().pick(40, 250)
}

/// The documented burst of Events per replica. After the burst, the limit is one per minute.
const EVENT_BURST: u64 = 10;
/// A condition of another controller.
const OTHER: &str = "example.com/other";

fn two_writers(cluster: &Cluster) {
    let values = [
        "fullnameOverride=web",
        "app.port=8080",
        "mode=gate",
        ONE_NODE,
        "replicas=2",
        "ttl=4s",
        "grace=500ms",
        "handoverDelay=100ms",
        "publish.label=true",
        "publish.events=true",
    ];
    let release = Release::new(cluster, "team-a", &values);
    let began = boot_ms();
    release.install();
    release.settle(2);
    eventually("both gates are correct", LONG, || gates_are_right(&release));

    let written = flip_alongside_writer(&release);
    figure("the other writer", &format!("{written} writes of a condition, each found again, none lost"));
    eventually("Ready follows the gate", LONG, || ready_is_right(&release));
    events_are_rate_limited(&release, (boot_ms() - began) / 1000);

    external_edits_are_reverted(&release);
    eventually("Ready follows the gate", LONG, || ready_is_right(&release));

    role_is_namespaced(&release);
    remove(&release);
}

/// Flips the gates while the other controller writes. Returns the number of its writes.
fn flip_alongside_writer(release: &Release<'_>) -> u64 {
    let stop = AtomicBool::new(false);

    std::thread::scope(|scope| {
        let writer = scope.spawn(|| write_concurrently(release, &stop));
        // The scope waits for the writer, so the writer must stop after a panic too.
        let flipped = catch_unwind(AssertUnwindSafe(|| flip(release)));
        stop.store(true, Ordering::Relaxed);

        let written = writer.join().expect("the other writer loses no write");
        if let Err(panic) = flipped {
            resume_unwind(panic);
        }
        written
    })
}

/// Hands over leadership repeatedly, and waits each time until the conditions and labels of both pods match.
fn flip(release: &Release<'_>) {
    let began = boot_ms();
    let pods = release.pods();
    let processes: BTreeMap<String, u32> = pods.iter().map(|pod| (name(pod), redleader(&name(pod)))).collect();

    let mut seen = 0;
    for _ in 0..handovers() {
        let leader = eventually("a leader is elected", LONG, || leading(&pods).map(name));
        let old_token = token(pod_named(&pods, &leader));
        resign(processes[&leader], "200ms");

        let next = eventually("there is another leadership", LONG, || {
            leading(&pods).map(name).filter(|next| token(pod_named(&pods, next)) != old_token)
        });

        wait_until("the gates show the new leader", LONG, || {
            if gates_show(release, &next).is_some() {
                seen += 1;
                return true;
            }
            // Stop retrying if another pod has taken over in the meantime.
            leading(&pods).is_some_and(|pod| name(pod) != next)
        });
    }

    let text = format!("{seen} of {} handovers seen in both gates, in {:.0} s", handovers(), seconds_since(began));
    figure("gate", &text);
    assert!(2 * seen > handovers(), "{text}");
}

/// Returns the pods if each one's condition and label match the state that its redleader reports.
fn gates_are_right(release: &Release<'_>) -> Option<Vec<Value>> {
    let leader = release.leader()?;
    let pods = gates_show(release, &leader)?;
    // Leadership may have moved in the meantime.
    (release.leader()? == leader).then_some(pods)
}

/// Returns the pods if their conditions and labels show this leader.
fn gates_show(release: &Release<'_>, leader: &str) -> Option<Vec<Value>> {
    let pods = release.pods();
    (pods.len() == 2 && pods.iter().all(|pod| shows_leader(pod, leader))).then_some(pods)
}

/// Checks that each pod's Ready condition matches its gate.
fn ready_is_right(release: &Release<'_>) -> Option<()> {
    let follows = |pod: &Value| condition(pod, "Ready") == condition(pod, LEADER);
    gates_are_right(release)?.iter().all(follows).then_some(())
}

/// Acts as another controller, which alternately patches its condition and replaces the whole status. It is the
/// condition's only writer, so it must always read back its last write. Returns the number of writes.
fn write_concurrently(release: &Release<'_>, stop: &AtomicBool) -> u64 {
    let paths: Vec<String> = release.pods().iter().map(|pod| release.pod_path(&name(pod))).collect();

    let mut written = 0;
    while !stop.load(Ordering::Relaxed) {
        for path in &paths {
            written += 1;
            let message = written.to_string();

            // The writes alternate between two pods, so each pod gets both kinds.
            if written % 4 < 2 {
                merge_other(release, path, &message);
            } else {
                replace_other(release, path, &message);
            }

            let pod = release.cluster.get(path).expect("the pod is there");
            let status = &pod["status"];
            assert_eq!(other(&pod), Some(message.as_str()), "the other controller's condition is lost: {status}");
        }

        let_time_pass("pause between writes", Duration::from_millis(50));
    }
    written
}

fn other(pod: &Value) -> Option<&str> {
    condition_of(pod, OTHER)?["message"].as_str()
}

fn merge_other(release: &Release<'_>, path: &str, message: &str) {
    patch_status(release, path, &json!({"type": OTHER, "status": "True", "message": message}));
}

/// Merges one condition into a pod's status, and returns the updated pod.
fn patch_status(release: &Release<'_>, path: &str, condition: &Value) -> Value {
    release.cluster.patch(&format!("{path}/status"), &json!({"status": {"conditions": [condition]}}))
}

fn replace_other(release: &Release<'_>, path: &str, message: &str) {
    eventually("the update succeeds without a conflict", LONG, || {
        let mut pod = release.cluster.get(path)?;
        let conditions = pod["status"]["conditions"].as_array_mut()?;
        conditions.retain(|condition| condition["type"] != OTHER);
        conditions.push(json!({"type": OTHER, "status": "True", "message": message}));

        let (status, answer) = release.cluster.request("PUT", &format!("{path}/status"), &pod.to_string())?;
        assert!(matches!(status, 200 | 409), "{answer}");
        (status == 200).then_some(())
    });
}

/// Checks that the Events stay within the documented rate, and that each is in its pod's namespace and refers to that
/// pod.
fn events_are_rate_limited(release: &Release<'_>, seconds: u64) {
    const CONTROLLER: &str = "redleader.dev/redleader";

    let pods = release.pods();
    let all_events = release.cluster.list("/apis/events.k8s.io/v1/events");
    let core_events = release.cluster.list("/api/v1/namespaces/team-a/events");

    let mut counts = Vec::new();
    for pod in &pods {
        let pod_name = name(pod);
        let uid = &pod["metadata"]["uid"];

        let is_ours =
            |event: &&Value| event["reportingController"] == CONTROLLER && event["regarding"]["name"] == pod_name;
        let events: Vec<&Value> = all_events.iter().filter(is_ours).collect();
        for event in &events {
            assert_eq!(event["metadata"]["namespace"], "team-a", "{event}");
            assert_eq!(event["regarding"]["kind"], "Pod", "{event}");
            assert_eq!(event["regarding"]["uid"], *uid, "{event}");
        }
        counts.push(events.len() as u64);

        // `kubectl describe` reads the Events through the older API.
        let is_ours_in_core = |event: &&Value| {
            let object = &event["involvedObject"];
            event["reportingComponent"] == CONTROLLER && object["kind"] == "Pod" && object["uid"] == *uid
        };
        let in_core = core_events.iter().filter(is_ours_in_core).count();
        assert_eq!(in_core, events.len(), "the core/v1 API has the same Events");
        let printed = release.cluster.kubectl(&["describe", "pod", "-n", "team-a", &pod_name]);
        assert!(printed.contains("LeaderElected") && printed.contains("LeaderSteppedDown"), "{printed}");

        // A concurrent change by the other replica to its own pod must not be logged as an error.
        assert_eq!(line_with(&log(release, &pod_name), &["cannot publish", "422"]), None);
    }

    let most = EVENT_BURST + seconds / 60;
    let transitions = 2 * handovers();
    let text = format!("{transitions} transitions of two replicas in {seconds} s: {counts:?} Events, limit {most}");
    figure("Events of a flapping leadership", &text);
    assert!(counts.iter().all(|count| (EVENT_BURST..=most).contains(count)), "{counts:?}");
}

/// Checks that external changes to the condition and label are reverted.
fn external_edits_are_reverted(release: &Release<'_>) {
    let leader = release.leader().expect("a leader is elected");
    let path = release.pod_path(&leader);

    let label = |value: Value| release.cluster.patch(&path, &json!({"metadata": {"labels": {ROLE: value}}}));
    let edits: [(&str, &dyn Fn() -> Value); 4] = [
        ("condition deleted", &|| patch_status(release, &path, &json!({"$patch": "delete", "type": LEADER}))),
        ("condition False", &|| patch_status(release, &path, &json!({"type": LEADER, "status": "False"}))),
        ("label deleted", &|| label(Value::Null)),
        ("label standby", &|| label(json!("standby"))),
    ];

    for (what, edit) in edits {
        let edited = edit();
        let is_unchanged = condition(&edited, LEADER) == Some("True") && role(&edited) == Some("leader");
        assert!(!is_unchanged, "{what}: the edit did nothing");

        let began = boot_ms();
        eventually(what, LONG, || gates_are_right(release));
        figure("reverting external changes", &format!("{what}: {} ms", boot_ms() - began));
    }
}

/// Checks that the RBAC permissions apply only in the release's namespace.
fn role_is_namespaced(release: &Release<'_>) {
    for kind in ["roles", "rolebindings"] {
        let all = release.cluster.list(&format!("/apis/rbac.authorization.k8s.io/v1/{kind}"));
        let ours: Vec<&Value> = all.iter().filter(|object| name(object) == "web").collect();
        assert_eq!(ours.len(), 1, "{ours:?}");
        assert_eq!(ours[0]["metadata"]["namespace"], "team-a", "{ours:?}");
    }

    let cluster_bindings = release.cluster.list("/apis/rbac.authorization.k8s.io/v1/clusterrolebindings");
    let binds_our_account = |binding: &Value| binding["subjects"].to_string().contains("\"team-a\"");
    assert!(!cluster_bindings.iter().any(binds_our_account), "unexpected ClusterRoleBinding");
}
