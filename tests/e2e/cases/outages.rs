//! An API server that is slow, throttles, hangs or refuses connections, and connections that are silently dropped.

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::Value;

use crate::api_proxy::{ApiFault, ApiProxy, RequestCounts};
use crate::audit::{self, account_entries, verb_and_resource};
use crate::case::Case;
use crate::cases::api::{COOLDOWN, report_recovery};
use crate::cluster::{Cluster, seconds_since};
use crate::extend_times::{ExtendTimes, Intervals};
use crate::firewall::Firewall;
use crate::pod::{
    address, failed_extends, leads_with_token, metric, name, pending, pod_named, redleader, resign, role, token,
    wait_next_leader,
};
use crate::poller::Poller;
use crate::release::{LONG, PUBLISHED, Release};
use test_support::figures::figure;
use test_support::wait::{boot_ms, eventually, stays_true, wait_until};

pub const CASES: &[Case] = &[
    Case::new(
        "outage-slow-api",
        slow,
        "a 4 s API latency costs no extend or leadership, and published state recovers within 10 s",
    )
    .soak_only(),
    Case::new(
        "outage-api-errors",
        faults,
        "20 TTLs of stalls, 429, 409, 500 and refused connections delay no extend; only the latest state is published",
    )
    .soak_only(),
    Case::new(
        "outage-dead-connection",
        dropped_connections,
        "silently dropped API connections are replaced, and the label is correct within 30 s",
    )
    .soak_only(),
];

/// A short TTL, and a node timeout that suits a busy host. The least delayed of the three Redis nodes is measured.
const TIMING: [&str; 3] = ["ttl=3s", "nodeTimeout=600ms", "nodes.count=3"];
const TTL: Duration = Duration::from_secs(3);
/// The extend interval: TTL/4.
const INTERVAL_MILLIS: u64 = 750;
/// Observation time for both the steady and the slow phase: 26 extends per Redis node.
const OBSERVATION_TIME: Duration = Duration::from_secs(20);
/// The response delay. A publisher's timeout is 5 s.
const SLOW: Duration = Duration::from_secs(4);

fn release_behind<'a>(cluster: &'a Cluster, name: &str, proxy: &ApiProxy) -> Release<'a> {
    let mut release = Release::new(cluster, name, &[&PUBLISHED[..], &TIMING].concat());
    release.values.extend(proxy.values());
    release
}

fn slow(cluster: &Cluster) {
    let proxy = ApiProxy::open(cluster, 7443);
    let release = release_behind(cluster, "api-outage-slow", &proxy);
    release.install();
    let leader = release.settle(3);
    release.wait_published(&leader);
    let pods = release.pods();
    let pod = pod_named(&pods, &leader);
    let steady = Extends::of(&release, pod);
    proxy.set(ApiFault::Slow(SLOW));
    let names: Vec<String> = pods.iter().map(name).collect();
    let all: Vec<&str> = names.iter().map(String::as_str).collect();
    // Remove the labels, so that the replicas have something to publish.
    unlabel(&release, &all);
    let slow = Extends::of(&release, pod);
    assert_eq!(slow.token, steady.token, "leadership is unchanged");
    slow.check(&steady, "answers of the API server after 4 s");
    wait_until("the label is restored despite the slow API server", LONG, || {
        release.role(&leader).as_deref() == Some("leader")
    });
    resign(redleader(&leader), COOLDOWN);
    let next = wait_next_leader(&pods, &[&leader]);
    unlabel(&release, &all);
    proxy.set(ApiFault::None);
    let healed_at = boot_ms();
    release.wait_published(&next);
    report_recovery("API server slow, leadership moved", healed_at);
    release.uninstall();
}

fn unlabel(release: &Release<'_>, pods: &[&str]) {
    release.cluster.kubectl(&[&["label", "-n", &release.name, "pods"], pods, &["redleader.dev/role-"]].concat());
}

/// Statistics of a leader's extends over a period.
struct Extends {
    token: Value,
    count: f64,
    mean: f64,
    intervals: Intervals,
}

impl Extends {
    fn of(release: &Release<'_>, pod: &Value) -> Self {
        let times = ExtendTimes::of(release, pod);
        let token = token(pod).expect("the leader reports its state");
        let before = Counts::of(pod);
        stays_true("leadership is unchanged", OBSERVATION_TIME, || leads_with_token(pod, &token));
        let after = Counts::of(pod);
        assert_eq!(after.failed, before.failed, "an extend failed");
        let intervals = times.finish();
        let count = after.count - before.count;
        let mean = (after.sum - before.sum) / count * 1000.0;
        Self { token, count, mean, intervals }
    }

    fn check(&self, steady: &Self, what: &str) {
        let text = |of: &Self| format!("{} extends of {:.1} ms, {}", of.count, of.mean, format_interval(&of.intervals));
        figure(what, &format!("{}; before it {}", text(self), text(steady)));
        check_interval(&self.intervals);
        assert!((self.count - steady.count).abs() <= 2.0, "the number of extends changed");
        assert!(self.mean < steady.mean + 50.0, "extends became slower");
    }
}

/// The allowed increase of the extend interval.
const MAX_ADDED_MILLIS: f64 = 50.0;

fn check_interval(found: &Intervals) {
    let interval = INTERVAL_MILLIS as f64;
    let (p50, p99) = (found.percentile(50), found.percentile(99));
    assert!(p50 < interval + MAX_ADDED_MILLIS, "p50 {p50} ms");
    // Time that the election spent waiting for a CPU is not caused by the API server.
    let max = interval + MAX_ADDED_MILLIS + found.waited_within(INTERVAL_MILLIS);
    assert!(p99 < max, "p99 {p99} ms, at most {max} ms");
}

fn format_interval(found: &Intervals) -> String {
    let (p50, p99, waited) = (found.percentile(50), found.percentile(99), found.waited_within(INTERVAL_MILLIS));
    format!("every {p50:.0} ms, p99 {p99:.0} ms of {} (at most {waited:.0} ms without a CPU)", found.count())
}

/// The leader's own extend counters.
struct Counts {
    count: f64,
    sum: f64,
    failed: BTreeMap<String, f64>,
}

impl Counts {
    fn of(pod: &Value) -> Self {
        Self {
            count: metric(pod, "extend_duration_seconds_count", &[]),
            sum: metric(pod, "extend_duration_seconds_sum", &[]),
            failed: failed_extends(pod),
        }
    }
}

/// Each fault, with its duration in TTLs.
const FAULTS: [(ApiFault, u32); 5] = [
    (ApiFault::Stalled(Duration::from_secs(30)), 8),
    // Clients may wait 50% longer than `Retry-After`.
    (ApiFault::Status(429, 5), 4),
    (ApiFault::Status(409, 0), 2),
    (ApiFault::Status(500, 0), 2),
    (ApiFault::Refused, 4),
];

fn faults(cluster: &Cluster) {
    let proxy = ApiProxy::open(cluster, 7444);
    let release = release_behind(cluster, "api-outage-faults", &proxy);
    release.install();
    let first = release.settle(3);
    release.wait_published(&first);
    let pods = release.pods();
    let steady = Extends::of(&release, pod_named(&pods, &first));
    let version = cluster.get(&release.pods_path("replica")).expect("pods")["metadata"]["resourceVersion"].clone();
    proxy.set(FAULTS[0].0);
    let before = account_entries(&audit::log(cluster), &release.name, &release.name).len();
    resign(redleader(&first), COOLDOWN);
    let second = wait_next_leader(&pods, &[&first]);
    resign(redleader(&second), COOLDOWN);
    let leader = wait_next_leader(&pods, &[&first, &second]);

    lead_through(&release, &proxy, (pod_named(&pods, &first), pod_named(&pods, &leader)), &steady);
    check_in_flight(&proxy, &pods);
    let reached = account_entries(&audit::log(cluster), &release.name, &release.name).split_off(before);
    assert!(
        !reached.iter().any(is_write),
        "a write has passed the proxy: {:?}",
        reached.iter().map(verb_and_resource).collect::<Vec<_>>()
    );

    proxy.set(ApiFault::None);
    let healed_at = boot_ms();
    release.wait_published(&leader);
    report_recovery("API server stalled, throttled and unreachable", healed_at);
    stays_true("no stale state is published", LATE_WRITE_WINDOW, || release.check_published(&leader).is_some());
    check_history(&release, [&first, &second, &leader], &version, before);
    release.uninstall();
}

/// Checks the leader and a former leader under each fault.
fn lead_through(release: &Release<'_>, proxy: &ApiProxy, (stepped_down, pod): (&Value, &Value), steady: &Extends) {
    let routez = Poller::start(stepped_down, "/routez");
    let (began, ready) = (boot_ms(), Poller::start(pod, "/readyz"));
    let (times, counts) = (ExtendTimes::of(release, pod), Counts::of(pod));
    let token = token(pod).expect("the leader reports its state");
    for (fault, ttls) in FAULTS {
        proxy.set(fault);
        stays_true(&format!("the pod leads under {fault:?}"), TTL * ttls, || leads_with_token(pod, &token));
        assert_eq!(pending(pod), 1.0, "{fault:?}");
    }
    let led = seconds_since(began);
    assert!(led >= (TTL * 20).as_secs_f64());
    let (intervals, after) = (times.finish(), Counts::of(pod));
    assert_eq!(after.failed, counts.failed, "an extend failed");
    let (_, replies) = routez.finish();
    assert!(replies.iter().all(|reply| reply.status == 503), "a former leader must report 503: {replies:?}");
    let (_, replies) = ready.finish();
    assert!(replies.iter().all(|reply| reply.status == 200), "{replies:?}");
    let (now, before) = (format_interval(&intervals), format_interval(&steady.intervals));
    let text =
        format!("{led:.0} s of one leadership, extends {now}; before it {before}; {} times ready", replies.len());
    figure("calls that stall, 429, 409, 500, refused connections", &text);
    check_interval(&intervals);
}

/// The maximum concurrent requests per replica, which is one for each task in `src/program/kubernetes.rs`: label,
/// condition, deletion cost, Lease, split brain, Event, predecessor, its stale readiness, watch and routine read. The
/// check of the permissions ends before the faults begin.
const MAX_CONCURRENT: usize = 10;

fn check_in_flight(proxy: &ApiProxy, pods: &[Value]) {
    let counts: Vec<RequestCounts> = pods.iter().map(|pod| proxy.request_counts(address(pod))).collect();
    let peak = counts.iter().map(|counts| counts.peak).max().unwrap_or_default();
    let total: usize = counts.iter().map(|counts| counts.total).sum();

    let text = format!("at most {peak} of one replica at a time, {total} of all three so far");
    figure("calls that stall, 429, 409, 500, refused connections: requests that wait", &text);
    assert!((1..=MAX_CONCURRENT).contains(&peak), "{counts:?}");
}

/// The time during which an unanswered request could still be applied.
const LATE_WRITE_WINDOW: Duration = Duration::from_secs(6);
/// A state is published once after the outage, and once more if an earlier unanswered request could overwrite it.
const MAX_WRITES: usize = 2;

/// Checks in the pods' history that only the latest state was published, and in the audit log that it was written once
/// or twice.
fn check_history(release: &Release<'_>, [first, second, leader]: [&String; 3], version: &Value, before: usize) {
    let roles = history(release, version);
    let of = |pod: &String| roles.iter().filter(|(of, _)| of == pod).map(|(_, role)| role.as_str()).collect::<Vec<_>>();
    assert!(of(first).ends_with(&["standby"]) && !of(first).contains(&""), "{roles:?}");
    assert!(!of(second).contains(&"leader"), "a stale leader label was published: {roles:?}");
    assert!(of(leader).ends_with(&["leader"]), "{roles:?}");
    let lines = account_entries(&audit::log(release.cluster), &release.name, &release.name);
    let mut write_counts = BTreeMap::new();
    for line in &lines[before..] {
        let pod = &line["user"]["extra"]["authentication.kubernetes.io/pod-name"][0];
        // Do not count a new leader's writes that clear its predecessors.
        let is_own = line["objectRef"]["resource"] != "pods" || line["objectRef"]["name"] == *pod;
        // The API server logs 504 for a request that the client has abandoned, which must then be sent again.
        let is_answered = line["responseStatus"]["code"] != 504;
        if is_write(line) && is_own && is_answered {
            *write_counts.entry((pod.as_str().unwrap_or_default().to_owned(), verb_and_resource(line))).or_insert(0) +=
                1;
        }
    }
    let states = write_counts.iter().filter(|((_, what), _)| what.as_str() != "create events");
    // The audit log does not tell the label from the deletion cost.
    let per_state =
        states.map(|((_, what), &count)| if what == "patch pods" { usize::div_ceil(count, 2) } else { count });
    let max = per_state.max().expect("at least one write");
    let writes: usize = write_counts.values().sum();
    figure("writes after the outage", &format!("{writes} writes of 3 replicas, each state at most {max} times"));
    assert!(max <= MAX_WRITES, "{write_counts:?}");
}

fn is_write(line: &Value) -> bool {
    matches!(line["verb"].as_str(), Some("patch" | "create"))
}

/// Returns all pod roles that the API server has stored since this resource version, in order.
fn history(release: &Release<'_>, version: &Value) -> Vec<(String, String)> {
    let version = version.as_str().expect("a resource version");
    let path = format!("{}&watch=1&timeoutSeconds=1&resourceVersion={version}", release.pods_path("replica"));
    let (status, lines) = release.cluster.request("GET", &path, "").expect("the API server answers");
    assert_eq!(status, 200, "{lines}");
    let events = lines.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
    let role_of = |event: &Value| role(&event["object"]).unwrap_or_default().to_owned();
    events.map(|event| (name(&event["object"]), role_of(&event))).collect()
}

/// Silently drops the connections of all replicas at the moment when leadership moves.
fn dropped_connections(cluster: &Cluster) {
    let (release, first) = Release::up(cluster, "api-outage-dead-flow", &PUBLISHED, 3);
    release.wait_published(&first);
    let pods = release.pods();
    let firewalls: Vec<(Firewall, usize)> = pods.iter().map(|pod| Firewall::across_open_flows(address(pod))).collect();
    let flows: Vec<usize> = firewalls.iter().map(|(_, flows)| *flows).collect();
    assert!(flows.iter().all(|flows| *flows > 0), "every replica watches its pod: {flows:?}");
    resign(redleader(&first), COOLDOWN);
    let next = wait_next_leader(&pods, &[&first]);
    let won = boot_ms();
    wait_until("the new leader has the label", LONG, || release.role(&next).as_deref() == Some("leader"));
    let labelled = seconds_since(won);
    release.wait_published(&next);
    let all = seconds_since(won);
    let timeouts = metric(pod_named(&pods, &next), "publish_errors_total", &[("code", "timeout")]);
    let text = format!("label after {labelled:.1} s, all state after {all:.1} s, {timeouts} requests timed out");
    figure("silently dropped API connections", &text);
    assert!(all < 30.0, "{all} s");
    assert!(timeouts >= 1.0, "no request was made on a dead connection");

    // A replica with nothing to publish notices the drop only at its next routine read.
    unlabel(&release, &[&first, &next]);
    let began = boot_ms();
    eventually("the watch reconnects and restores the label", LONG, || release.check_published(&next));
    figure("watch after the drop", &format!("a removed label is restored in {:.1} s", seconds_since(began)));
    drop(firewalls);
    release.uninstall();
}
