//! A leader that is partitioned from the API server. The other replicas must be unaffected, and no traffic may be
//! routed to it.

use std::time::Duration;

use serde_json::Value;

use crate::caller::{Caller, call};
use crate::case::Case;
use crate::cases::api::{COOLDOWN, report_recovery};
use crate::cluster::{Cluster, seconds_since};
use crate::firewall::Firewall;
use crate::pod::{
    LEADER, address, condition_of, get, leading, name, pending, pod_named, redleader, resign, role, wait_next_leader,
};
use crate::poller::{Poller, Reply};
use crate::release::{LONG, PUBLISHED, Release};
use test_support::figures::figure;
use test_support::wait::{boot_ms, eventually, stays_true, wait_until};
use test_support::{assert_safe, scale};

pub const CASES: &[Case] = &[
    Case::new(
        "outage-partition",
        partitioned_leader,
        "a leader partitioned from the API server gets no traffic, and its successor clears its label",
    ),
    Case::new(
        "outage-shutdown",
        shutdown_while_partitioned,
        "a leader partitioned from the API server releases the lock promptly and exits within its limit",
    )
    .soak_only(),
];

/// Returns the duration of the partition.
fn partition_length() -> Duration {
    Duration::from_secs(scale().pick(15, 300))
}

fn partitioned_leader(cluster: &Cluster) {
    let (release, isolated) = Release::up(cluster, "api-outage-cut", &PUBLISHED, 3);
    release.wait_published(&isolated);
    let pods = release.pods();
    let isolated_pod = pod_named(&pods, &isolated);
    wait_until("/routez returns 200 on every pod", LONG, || pods.iter().all(|pod| routez(pod) == Some(200)));
    let firewall = Firewall::around(address(isolated_pod));
    let pollers: Vec<Poller> = pods.iter().map(|pod| Poller::start(pod, "/routez")).collect();
    let service = release.service();
    let (caller, began) = (Caller::start(&service), boot_ms());
    resign(redleader(&isolated), COOLDOWN);
    let mut routed = Routed::default();
    let next = eventually("another pod leads", LONG, || {
        routed.sample(&release);
        leading(&pods).map(name).filter(|pod| *pod != isolated)
    });
    wait_until("the successor clears the label", LONG, || {
        routed.sample(&release);
        let has_role = |pod: &str, role: &str| release.role(pod).as_deref() == Some(role);
        has_role(&isolated, "standby") && has_role(&next, "leader")
    });
    let cleared = seconds_since(began);
    figure("leader partitioned from the API", &format!("label cleared {cleared:.1} s after resign"));
    wait_until("the successor answers", LONG, || {
        routed.sample(&release);
        call(&service).as_ref() == Some(&next)
    });
    stays_true("the partitioned pod reports a pending label", partition_length(), || {
        routed.sample(&release);
        pending(isolated_pod) == 1.0
    });
    let back = boot_ms();
    drop(firewall);
    wait_until("the healed pod publishes its state", LONG, || {
        routed.sample(&release);
        let is_published = pending(isolated_pod) == 0.0 && routez(isolated_pod) == Some(200);
        is_published && reason(&release, &isolated) == "Resign"
    });
    report_recovery("partitioned leader, after healing", back);
    caller.finish();
    routed.check();
    let polled: Vec<(String, Vec<Reply>)> = pollers.into_iter().map(Poller::finish).collect();
    check_routez(&release, (&isolated, &next), &polled, back);
    release.wait_published(&next);
    release.uninstall();
}

/// Samples of the pods that receive traffic: those that have the leader label and report that they are ready.
#[derive(Default)]
struct Routed {
    samples: usize,
    none: usize,
}

impl Routed {
    fn sample(&mut self, release: &Release<'_>) {
        let labelled =
            || -> Vec<Value> { release.pods().into_iter().filter(|pod| role(pod) == Some("leader")).collect() };
        // Read the labels before and after the probes, to prove that two pods received traffic at the same time.
        let before = labelled();
        let once: Vec<&Value> = before.iter().filter(|pod| routez(pod) == Some(200)).collect();
        let twice: Vec<String> = once.iter().filter(|pod| routez(pod) == Some(200)).map(|pod| name(pod)).collect();
        let after: Vec<String> = labelled().iter().map(name).collect();
        let both: Vec<&String> = twice.iter().filter(|pod| after.contains(pod)).collect();
        assert_safe!(both.len() <= 1, "several pods get traffic: {both:?}");
        self.samples += 1;
        self.none += usize::from(both.is_empty());
    }

    fn check(&self) {
        let Self { samples, none } = self;
        figure("partitioned leader, routing", &format!("never two pods in {samples} samples, none in {none}"));
        assert!(none < samples, "no pod ever got traffic");
    }
}

/// Checks that `/routez` of the partitioned pod returns 503 from before its successor's election until `back`, and that
/// the other pods return 200.
fn check_routez(release: &Release<'_>, (isolated, next): (&str, &str), polled: &[(String, Vec<Reply>)], back: u64) {
    let won = logged_at(release, next, "elected");
    for (pod, replies) in polled {
        if pod != isolated {
            assert!(replies.iter().all(|reply| reply.status == 200), "{pod}: {replies:?}");
            continue;
        }
        let down = replies.iter().find(|reply| reply.status == 503).expect("a 503 response");
        let during_partition = replies.iter().filter(|reply| reply.sent >= down.sent && reply.received <= back);
        let (mut count, mut last) = (0, 0);
        for reply in during_partition {
            assert_eq!(reply.status, 503, "{reply:?}, partitioned until {back}");
            (count, last) = (count + 1, reply.received);
        }
        assert!(down.received < won, "503 at {down:?}, the successor won at {won}");
        let (before, held) = (won - down.received, last - down.received);
        let text = format!("503 from {before} ms before the successor's win on, {count} answers in {held} ms");
        figure("partitioned leader, /routez", &text);
    }
}

/// Returns the time of the last log line with this message.
fn logged_at(release: &Release<'_>, pod: &str, message: &str) -> u64 {
    let log = release.cluster.kubectl(&["logs", "-n", &release.name, pod, "-c", "redleader"]);
    let lines = log.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
    let mut of_message = lines.filter(|line| line["message"] == message);
    of_message.next_back().and_then(|line| line["boot_ms"].as_u64()).unwrap_or_else(|| panic!("{pod} logs {log}"))
}

/// Time limit from a leader's step-down to its exit: 2 s for the last writes to the unreachable API server, plus a
/// margin for a busy host.
const MAX_EXIT_MILLIS: u64 = 5 * 2000;

fn shutdown_while_partitioned(cluster: &Cluster) {
    let (release, isolated) = Release::up(cluster, "api-outage-leaving", &PUBLISHED, 3);
    release.wait_published(&isolated);
    let pods = release.pods();
    let pid = redleader(&isolated);
    let firewall = Firewall::around(address(pod_named(&pods, &isolated)));
    let poller = Poller::start(pod_named(&pods, &isolated), "/readyz");
    release.cluster.kubectl(&["delete", "pod", "-n", &release.name, &isolated, "--wait=false"]);
    let next = wait_next_leader(&pods, &[&isolated]);
    wait_until("the process exits", LONG, || !std::path::Path::new(&format!("/proc/{pid}")).exists());
    let exited = boot_ms();
    let (_, replies) = poller.finish();
    let led =
        replies.iter().filter(|reply| reply.status == 200).map(|reply| reply.received).max().expect("a 200 response");
    let won = logged_at(&release, &next, "elected");
    let (gap, exit) = (won.saturating_sub(led), exited - led);
    figure(
        "SIGTERM of a leader partitioned from the API server",
        &format!("successor elected {gap} ms and process exited {exit} ms after the last ready response"),
    );
    // An unreleased key would remain for at least 6 s, which is the TTL minus the extend interval.
    assert!(gap < 4000, "{gap} ms");
    assert!(exit < MAX_EXIT_MILLIS, "{exit} ms");
    drop(firewall);
    release.settle(3);
    release.wait_published(&next);
    release.uninstall();
}

fn routez(pod: &Value) -> Option<u16> {
    get(pod, "/routez").map(|(status, _)| status)
}

/// Returns the reason in a pod's leader condition.
fn reason(release: &Release<'_>, pod: &str) -> String {
    let pod = release.pod(pod).expect("the object exists");
    let condition = condition_of(&pod, LEADER).unwrap_or_else(|| panic!("{pod}"));
    condition["reason"].as_str().unwrap_or_default().to_owned()
}
