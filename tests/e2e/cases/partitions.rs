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

    // Three observers run until the end: the pollers of /routez, the caller of the Service, and the routing samples.
    let firewall = Firewall::around(address(isolated_pod));
    let pollers: Vec<Poller> = pods.iter().map(|pod| Poller::start(pod, "/routez")).collect();
    let service = release.service();
    let caller = Caller::start(&service);
    let mut routed = Routed::default();

    // The leader resigns, but cannot remove its own label.
    let resigned_at = boot_ms();
    resign(redleader(&isolated), COOLDOWN);
    let successor = eventually("another pod leads", LONG, || {
        routed.sample(&release);
        leading(&pods).map(name).filter(|pod| *pod != isolated)
    });

    let has_role = |pod: &str, role: &str| release.role(pod).as_deref() == Some(role);
    wait_until("the successor clears the label", LONG, || {
        routed.sample(&release);
        has_role(&isolated, "standby") && has_role(&successor, "leader")
    });
    let cleared = seconds_since(resigned_at);
    figure("leader partitioned from the API", &format!("label cleared {cleared:.1} s after resign"));

    // The successor serves for as long as the partition lasts.
    wait_until("the successor answers", LONG, || {
        routed.sample(&release);
        call(&service).as_ref() == Some(&successor)
    });
    stays_true("the partitioned pod reports a pending label", partition_length(), || {
        routed.sample(&release);
        pending(isolated_pod) == 1.0
    });

    let healed_at = boot_ms();
    drop(firewall);
    wait_until("the healed pod publishes its state", LONG, || {
        routed.sample(&release);
        let is_published = pending(isolated_pod) == 0.0 && routez(isolated_pod) == Some(200);
        is_published && reason(&release, &isolated) == "Resign"
    });
    report_recovery("partitioned leader, after healing", healed_at);

    // Finishing the caller asserts that no two pods answered at once.
    caller.finish();
    routed.check();

    let polled: Vec<(String, Vec<Reply>)> = pollers.into_iter().map(Poller::finish).collect();
    let elected_at = logged_at(&release, &successor, "elected");
    for (pod, replies) in &polled {
        if *pod == isolated {
            check_partitioned_routez(replies, elected_at, healed_at);
        } else {
            assert!(replies.iter().all(|reply| reply.status == 200), "{pod}: {replies:?}");
        }
    }

    release.wait_published(&successor);
    release.uninstall();
}

/// Samples of the pods that receive traffic: those that have the leader label and report that they are ready.
#[derive(Default)]
struct Routed {
    samples: usize,
    /// The number of samples in which no pod received traffic.
    empty_samples: usize,
}

impl Routed {
    fn sample(&mut self, release: &Release<'_>) {
        // The reads are not atomic. Only pods that pass each check twice have received traffic at the same time.
        let mut routed = labelled_as_leader(release);
        routed.retain(|pod| routez(pod) == Some(200));
        routed.retain(|pod| routez(pod) == Some(200));
        let still_labelled: Vec<String> = labelled_as_leader(release).iter().map(name).collect();
        let routed: Vec<String> = routed.iter().map(name).filter(|pod| still_labelled.contains(pod)).collect();
        assert_safe!(routed.len() <= 1, "several pods get traffic: {routed:?}");

        self.samples += 1;
        if routed.is_empty() {
            self.empty_samples += 1;
        }
    }

    fn check(&self) {
        let Self { samples, empty_samples } = self;
        figure("partitioned leader, routing", &format!("never two pods in {samples} samples, none in {empty_samples}"));
        assert!(empty_samples < samples, "no pod ever got traffic");
    }
}

fn labelled_as_leader(release: &Release<'_>) -> Vec<Value> {
    release.pods().into_iter().filter(|pod| role(pod) == Some("leader")).collect()
}

/// Checks that `/routez` of the partitioned pod returns 503 from before its successor's election until the partition
/// heals.
fn check_partitioned_routez(replies: &[Reply], elected_at: u64, healed_at: u64) {
    let first = replies.iter().find(|reply| reply.status == 503).expect("a 503 response");
    assert!(first.received < elected_at, "503 at {first:?}, the successor won at {elected_at}");

    let is_during_partition = |reply: &&Reply| reply.sent >= first.sent && reply.received <= healed_at;
    let during_partition: Vec<&Reply> = replies.iter().filter(is_during_partition).collect();
    for reply in &during_partition {
        assert_eq!(reply.status, 503, "{reply:?}, partitioned until {healed_at}");
    }

    let last = during_partition.last().expect("a response during the partition");
    let lead = elected_at - first.received;
    let held = last.received - first.received;
    let count = during_partition.len();
    let text = format!("503 from {lead} ms before the successor's win on, {count} answers in {held} ms");
    figure("partitioned leader, /routez", &text);
}

/// Returns the time of the last log line with this message.
fn logged_at(release: &Release<'_>, pod: &str, message: &str) -> u64 {
    let log = release.cluster.kubectl(&["logs", "-n", &release.name, pod, "-c", "redleader"]);
    let mut lines = log.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());

    let last = lines.rfind(|line| line["message"] == message);
    last.and_then(|line| line["boot_ms"].as_u64()).unwrap_or_else(|| panic!("{pod} logs {log}"))
}

/// Time limit from a leader's step-down to its exit: 2 s for the last writes to the unreachable API server, plus a
/// margin for a busy host.
const MAX_EXIT_MILLIS: u64 = 5 * 2000;

fn shutdown_while_partitioned(cluster: &Cluster) {
    let (release, isolated) = Release::up(cluster, "api-outage-leaving", &PUBLISHED, 3);
    release.wait_published(&isolated);
    let pods = release.pods();
    let isolated_pod = pod_named(&pods, &isolated);
    let process = format!("/proc/{}", redleader(&isolated));

    let firewall = Firewall::around(address(isolated_pod));
    let poller = Poller::start(isolated_pod, "/readyz");
    release.cluster.kubectl(&["delete", "pod", "-n", &release.name, &isolated, "--wait=false"]);

    let successor = wait_next_leader(&pods, &[&isolated]);
    wait_until("the process exits", LONG, || !std::path::Path::new(&process).exists());
    let exited_at = boot_ms();

    // The last ready response marks the step-down.
    let (_, replies) = poller.finish();
    let ready_replies = replies.iter().filter(|reply| reply.status == 200);
    let led_until = ready_replies.map(|reply| reply.received).max().expect("a 200 response");
    let gap = logged_at(&release, &successor, "elected").saturating_sub(led_until);
    let exit = exited_at - led_until;
    figure(
        "SIGTERM of a leader partitioned from the API server",
        &format!("successor elected {gap} ms and process exited {exit} ms after the last ready response"),
    );

    // An unreleased key would remain for at least 6 s, which is the TTL minus the extend interval.
    assert!(gap < 4000, "{gap} ms");
    assert!(exit < MAX_EXIT_MILLIS, "{exit} ms");

    drop(firewall);
    release.settle(3);
    release.wait_published(&successor);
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
