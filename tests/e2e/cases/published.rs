//! Checks the published Leases and Events on a real API server.

use std::time::Duration;

use rustix::process::Signal;
use serde_json::{Value, json};

use crate::audit::{self, account_requests};
use crate::bench::{Bench, line_with, log, remove};
use crate::case::Case;
use crate::cluster::Cluster;
use crate::node::{ask, send_command};
use crate::pod::{leads, metric, name, pod_named, redleader, report, signal, slow_report, token, wait_next_leader};
use crate::release::{LONG, ONE_NODE, Release};
use test_support::assert_safe;
use test_support::figures::figure;
use test_support::wait::{boot_ms, eventually, let_time_pass, stays_true, wait_until};

pub const CASES: &[Case] = &[
    Case::new(
        "lease-mirror-seconds",
        whole_seconds,
        "TTLs of 500 ms, 1500 ms and 90 s are published in the Lease, rounded up to whole seconds",
    ),
    Case::new(
        "loss-events",
        losses,
        "leadership that expires during a pause, or is taken over, produces an Event with reason and token",
    ),
    Case::new(
        "duplicate-identity",
        duplicate_identity,
        "of two pods with the same identity only one leads, and the Lease publisher warns about it",
    ),
];

/// Each TTL, with the duration that its Lease must show.
const TTLS: [(&str, &str, u64); 4] =
    [("half", "500ms", 1), ("more", "1500ms", 2), ("long", "90s", 90), ("longest", "90m", 5400)];

fn whole_seconds(cluster: &Cluster) {
    let bench = Bench::new(cluster, "whole-seconds", &[]);
    for (instance, ttl, _) in TTLS {
        let (ttl, lease) = (format!("ttl={ttl}"), format!("publish.lease={instance}"));
        // Longer than the default, so that a busy host does not fail the case.
        let timeout = if instance == "half" { "nodeTimeout=100ms" } else { "nodeTimeout=150ms" };
        let grace = "terminationGracePeriodSeconds=6000";
        bench.instance(instance, &["replicas=1", "app.port=8080", "mode=label", &ttl, &lease, timeout, grace]);
    }
    wait_until("the node is Ready", LONG, || bench.release.nodes_ready() == 1);
    // Skip the quarantine, which would delay the first leaders by 99 s and 99 min.
    for instance in ["long", "longest"] {
        skip_quarantine(&bench.release, &format!("{{redleader:whole-seconds/{instance}}}:redleader"));
        // The replica would not check the lock again until the original quarantine ends.
        let pod = bench.pod_of(instance).expect("the instance's pod");
        cluster.kubectl(&["delete", "pod", "-n", "whole-seconds", &name(&pod)]);
    }
    for (instance, ttl, seconds) in TTLS {
        let lease = eventually("the Lease is there", LONG, || bench.release.lease(instance));
        assert_eq!(lease["spec"]["leaseDurationSeconds"], seconds, "{ttl}: {lease}");
        for time in ["acquireTime", "renewTime"] {
            let time = lease["spec"][time].as_str().expect("a timestamp");
            let (_, digits) = time.split_once('.').unwrap_or_else(|| panic!("{time} has no fraction"));
            assert_eq!((digits.len(), digits.ends_with('Z')), (7, true), "six digits and a Z: {time}");
        }
        let codes: Vec<u64> = account_requests(&audit::log(cluster), "whole-seconds", instance)
            .into_iter()
            .map(|(_, code)| code)
            .collect();
        let is_rejected = |code: &u64| matches!(code, 400 | 401 | 403 | 422);
        assert!(!codes.is_empty() && !codes.iter().any(is_rejected), "{ttl}: {codes:?}");
        figure("ttl of the Lease", &format!("{ttl} is {seconds} s, {} requests, none rejected", codes.len()));
        let table = cluster.kubectl(&["get", "lease", "-n", "whole-seconds", instance]);
        assert!(table.contains(bench.pod_of(instance).map(|pod| name(&pod)).unwrap_or_default().as_str()));
    }
    bench.remove();
}

/// Waits until the Redis node has seen a lock, and backdates the time at which it first did (SPECIFICATION.md,
/// rule 2).
fn skip_quarantine(release: &Release<'_>, state: &str) {
    let (password, node) = (release.password(), &release.node_addresses()[0]);
    let has_state = || ask(node, &password, &format!("HEXISTS {state} born")).trim() == "1";
    wait_until("the node has state for the lock", LONG, has_state);
    assert_eq!(ask(node, &password, &format!("HSET {state} born 1")).trim(), "0", "the field was there");
}

/// The TTL of the two cases below.
const TTL: Duration = Duration::from_secs(5);

fn losses(cluster: &Cluster) {
    let values = ["mode=label", "app.port=8080", "publish.events=true", "replicas=2", "ttl=5s"];
    let (release, paused) = Release::up(cluster, "c3", &values, 2);
    let pods = release.pods();
    let first = token(pod_named(&pods, &paused)).expect("the leader reports its state");
    signal(redleader(&paused), Signal::STOP);
    let_time_pass("leadership expires while the process is paused", TTL + Duration::from_secs(2));
    let other = wait_next_leader(&pods, &[&paused]);
    signal(redleader(&paused), Signal::CONT);
    let expired = event(
        &release,
        pod_named(&pods, &paused),
        &format!("stopped leading lock redleader:c3/c3: expired, token {first}"),
    );
    assert_eq!((&expired["type"], &expired["reason"]), (&json!("Warning"), &json!("LeaderSteppedDown")));
    let second = token(pod_named(&pods, &other)).expect("the leader reports its state");
    assert_safe!(first != second, "two leaderships share a token");
    event(&release, pod_named(&pods, &other), &format!("leads lock redleader:c3/c3 with token {second}"));
    assert_eq!(metric(pod_named(&pods, &paused), "stepdowns_total", &[("reason", "expired")]), 1.0);
    figure("leader stopped for 7 s, ttl 5 s", &format!("its Event, Warning: {}", expired["note"]));
    assert_eq!(release.restarts(), 0);
    lock_taken_over(&release, pod_named(&pods, &other), &second);
    remove(&release);
}

fn lock_taken_over(release: &Release<'_>, leader: &Value, token: &Value) {
    let (password, nodes) = (release.password(), release.node_addresses());
    let deadline = crate::pod::valid_until(leader);
    let began = boot_ms();
    for node in &nodes[..2] {
        send_command(node, &password, "SET redleader:c3/c3 somebody-else PX 3000\n");
    }
    let set = boot_ms();
    eventually("leadership ends", LONG, || report(leader).filter(|report| report["leading"] == false));
    let ended = boot_ms();
    let note = format!("stopped leading lock redleader:c3/c3: lost, token {token}");
    let lost = event(release, leader, &note);
    assert_eq!((&lost["type"], &lost["reason"]), (&json!("Warning"), &json!("LeaderSteppedDown")));
    let report = log(release, &name(leader));
    let line = line_with(&report, &["lost on a node", "held by other"]).unwrap_or_else(|| panic!("{report}"));
    let line: Value = serde_json::from_str(&line).expect("a log line is JSON");
    assert!(
        line["holder"] == "somebody-else" && line["node"].as_str().is_some_and(|node| node.contains(":6379")),
        "{line}"
    );
    let text = format!(
        "ended after {} ms, {} ms before the deadline; log: {} on {} by {}; Event: {}",
        ended - set,
        deadline.saturating_sub(ended),
        line["reason"],
        line["node"],
        line["holder"],
        lost["note"]
    );
    figure("a quorum taken over by another holder, ttl 5 s", &text);
    // The next extend starts within TTL/4, and its reply arrives within a node timeout.
    assert!(ended - began < 3000 && ended < deadline, "the leader stepped down too late");
    eventually("a leader is elected again", LONG, || release.leader());
}

/// Returns the Event on this pod with this note.
fn event(release: &Release<'_>, pod: &Value, note: &str) -> Value {
    let path = format!("/apis/events.k8s.io/v1/namespaces/{}/events", release.name);
    eventually(note, LONG, || {
        let uid = &pod["metadata"]["uid"];
        let mut events = release.cluster.list(&path).into_iter();
        events.find(|event| event["note"] == note && event["regarding"]["uid"] == *uid)
    })
}

/// Tests two pods with the same identity.
fn duplicate_identity(cluster: &Cluster) {
    let identity = ["extraEnv[0].name=REDLEADER_IDENTITY", "extraEnv[0].value=twin"];
    let values = [ONE_NODE, "app.port=8080", "publish.lease=twins", "replicas=2", "ttl=5s"];
    let (release, first) = Release::up(cluster, "same-identity", &[&values[..], &identity].concat(), 2);
    let pods = release.pods();
    let uid = |wanted: &str| pod_named(&pods, wanted)["metadata"]["uid"].as_str().expect("every pod has a UID");
    let shows = |pod: &str| {
        let lease = release.lease("twins")?;
        let has_uid = lease["metadata"]["annotations"]["redleader.dev/pod-uid"] == uid(pod);
        (has_uid && lease["spec"]["holderIdentity"] == "twin").then_some(())
    };
    eventually("the Lease names the first pod", LONG, || shows(&first));
    stays_true("only one of them leads", TTL, || {
        pods.iter().filter(|pod| slow_report(pod).is_some_and(|report| leads(&report))).count() == 1
    });
    signal(redleader(&first), Signal::STOP);
    let second = wait_next_leader(&pods, &[&first]);
    eventually("the Lease names the second pod", LONG, || shows(&second));
    let warning =
        eventually("a warning is logged", LONG, || line_with(&log(&release, &second), &["identities are not unique"]));
    signal(redleader(&first), Signal::CONT);
    let line: Value = serde_json::from_str(&warning).expect("a log line is JSON");
    assert_eq!(line["level"], "WARN", "{line}");
    eventually("the first pod steps down", LONG, || {
        report(pod_named(&pods, &first)).filter(|report| report["leading"] == false && report["holder"] == "twin")
    });
    stays_true("only one of them leads", TTL, || {
        let is_leader = |pod: &&Value| slow_report(pod).is_some_and(|report| leads(&report));
        pods.iter().filter(is_leader).map(name).eq([second.clone()])
    });
    assert!(shows(&second).is_some(), "the first pod overwrote the Lease");
    figure("two pods with one identity", &format!("one leads; {}: {}", line["message"], line["reason"]));
    remove(&release);
}
