//! Leadership continues while the Kubernetes API is slow, down, partitioned or failing, and the correct state is
//! published afterwards. The tests use a fake API server.

use std::time::Duration;

use test_support::{
    Checker, FakeApiFault, FakeKubernetes, Replica, SOON, Servers, boot_ms, eventually, figure, let_time_pass,
    longest_stall, measure_stalls, percentile, stays_true, wait_until,
};

/// The recovery time after an outage: one request, the longest backoff, and a margin for a busy host.
const RECOVERY: Duration = Duration::from_secs(20);
const TIMING: [&str; 4] = ["--ttl", "3s", "--node-timeout", "600ms"];
/// The extend interval of `TIMING`, plus the node timeout within which a request has to reach the node.
const MAX_EXTEND_INTERVAL_MS: u64 = 750 + 600;
const ALL_PUBLISHERS: [&str; 6] =
    ["--kube-label", "--kube-condition", "--kube-events", "--kube-deletion-cost", "--kube-lease", "web"];

fn start(kubernetes: &FakeKubernetes, nodes: &Servers, lock: &str, pod: &str, flags: &[&str]) -> Replica {
    kubernetes.add_pod(pod);
    kubernetes.replica(lock, pod, &nodes.urls(), &[&TIMING, flags].concat()).start()
}

fn is_published(replica: &Replica) -> bool {
    replica.metric("publish_pending", &[]) == 0.0
}

fn routez(replica: &Replica) -> u16 {
    replica.get("/routez").map_or(0, |response| response.status)
}

/// Returns the intervals between a leader's extends, as measured by the server.
fn intervals(monitor: &test_support::Monitor) -> Vec<f64> {
    let requests = monitor.requests();
    let extends: Vec<u64> =
        requests.iter().filter(|line| line.name.starts_with("EVAL")).map(|line| line.server_us).collect();
    extends.windows(2).map(|pair| (pair[1] - pair[0]) as f64 / 1000.0).collect()
}

/// Reported against another project: <https://github.com/kubernetes-sigs/controller-runtime/issues/3092>
#[test]
#[ignore = "needs namespaces"]
fn leadership_is_unaffected_by_an_api_that_hangs_throttles_or_is_down_fake() {
    let (kubernetes, nodes) = (FakeKubernetes::start(), Servers::start(1));
    let a = start(&kubernetes, &nodes, "outage", "a", &ALL_PUBLISHERS);
    a.wait_elected(1, SOON);
    wait_until("everything is published", SOON, || is_published(&a));

    measure_stalls();
    let began = boot_ms();
    let monitor = nodes[0].monitor();
    let before = kubernetes.count();
    // Keep changing the pod, so that there is always an update to send.
    kubernetes.set_fault(FakeApiFault::Status(429, Some(4)));
    for api_fault in
        [FakeApiFault::Status(429, Some(4)), FakeApiFault::Hang, FakeApiFault::Reset, FakeApiFault::Status(500, None)]
    {
        kubernetes.edit(&test_support::pod_path("a"), |pod| {
            pod["metadata"]["labels"] = serde_json::json!({"app": "web"});
            pod["metadata"]["annotations"] = serde_json::json!({});
        });
        kubernetes.set_fault(api_fault);
        let held = Duration::from_secs(5);
        stays_true(&format!("it leads under {api_fault:?}"), held, || a.leads());
    }

    let intervals = intervals(&monitor);
    let longest = percentile(&intervals, 100).unwrap();
    let text = format!("at most {longest:.0} ms");
    figure("extends every 750 ms under an API that hangs, throttles, resets (fake)", &text);
    let stall = longest_stall(began, boot_ms());
    assert!(longest <= (MAX_EXTEND_INTERVAL_MS + stall) as f64, "{intervals:?}, with a host stall of {stall} ms");
    assert_eq!(a.logged("elected").len(), 1);

    // Only the latest state is sent. Each of the two publishers has one request in flight, in addition to the watch.
    let sent = kubernetes.asked_from(before).len();
    figure("requests in 20 s of outages, two publishers with pending updates (fake)", &sent.to_string());
    assert!(sent < 60, "{sent} requests");
    assert_eq!(a.metric("publish_pending", &[("target", "label")]), 1.0);
    assert!(a.metric("publish_errors_total", &[("target", "label")]) > 0.0);

    kubernetes.set_fault(FakeApiFault::Healthy);
    let back = boot_ms();
    wait_until("the right state is published afterwards", RECOVERY, || {
        is_published(&a) && kubernetes.role("a") == "leader"
    });
    figure("from API server recovery to the correct label (fake)", &format!("{} ms", boot_ms() - back));
}

/// This includes the watch, which restarts after a 429.
#[test]
#[ignore = "needs namespaces"]
fn every_request_respects_retry_after_fake() {
    const RETRY_AFTER: u32 = 6;
    let (kubernetes, nodes) = (FakeKubernetes::start(), Servers::start(1));
    kubernetes.set_fault(FakeApiFault::Status(429, Some(RETRY_AFTER)));
    let a = start(&kubernetes, &nodes, "throttled", "a", &ALL_PUBLISHERS);
    a.wait_elected(1, SOON);
    let times = || kubernetes.asked_from(0).iter().map(|asked| asked.at).collect::<Vec<u64>>();
    // The first requests are in flight at the same time.
    let began = eventually("it sends a request", SOON, || times().first().copied());
    let is_later = |at: &u64| *at > began + 1500;
    let next = eventually("it retries", SOON, || times().into_iter().find(is_later));
    let pause = next - began;
    figure("from a 429 with Retry-After: 6 to the next request (fake)", &format!("{pause} ms"));
    assert!(pause >= u64::from(RETRY_AFTER) * 1000, "{:?}", times());
    kubernetes.set_fault(FakeApiFault::Healthy);
    wait_until("everything is published", Duration::from_secs(40), || is_published(&a));
}

#[test]
#[ignore = "needs namespaces"]
fn the_latest_state_wins_under_hangs_of_ten_seconds_fake() {
    let (kubernetes, nodes) = (FakeKubernetes::start(), Servers::start(1));
    let a = start(&kubernetes, &nodes, "latest", "a", &ALL_PUBLISHERS[..2]);
    a.wait_elected(1, SOON);
    wait_until("everything is published", SOON, || is_published(&a));
    // The server applies every request at once, and answers too late.
    kubernetes.set_fault(FakeApiFault::Slow(Duration::from_secs(10)));
    let before = kubernetes.count();
    for n in 2..=6 {
        assert_eq!(a.command(&["resign", "--for", "100ms"]).code, 0);
        a.wait_elected(n, SOON);
    }
    let token = a.logged("elected").last().unwrap().number("token").unwrap();
    // Each state is sent once when it changes, and no old state is sent again.
    let labels: Vec<_> = kubernetes
        .asked_from(before)
        .into_iter()
        .filter(|asked| asked.method == "PATCH" && !asked.path.ends_with("/status"))
        .collect();
    assert!(labels.len() <= 11, "{labels:?}");
    kubernetes.set_fault(FakeApiFault::Healthy);
    wait_until("the latest state is published", RECOVERY, || is_published(&a));
    let (annotated, message) = (token.to_string(), format!("leads with token {token}"));
    let is_right = || {
        kubernetes.role("a") == "leader"
            && kubernetes.pod("a")["metadata"]["annotations"]["redleader.dev/token"] == annotated
            && kubernetes.condition("a", "redleader.dev/leader")["message"] == message
    };
    stays_true("no old state is published after it", Duration::from_secs(2), is_right);
}

/// Reported against another project: <https://github.com/hashicorp/vault/issues/18117>
#[test]
#[ignore = "needs namespaces"]
fn a_partitioned_leader_is_cleared_by_its_successor_and_gets_no_traffic_fake() {
    let (kubernetes, nodes) = (FakeKubernetes::start(), Servers::start(1));
    let a = start(&kubernetes, &nodes, "partition", "a", &ALL_PUBLISHERS);
    a.wait_elected(1, SOON);
    let b = start(&kubernetes, &nodes, "partition", "b", &ALL_PUBLISHERS);
    wait_until("b sees a as the holder", SOON, || b.leader_json()["holder"] == "a");
    wait_until("everything is published", SOON, || is_published(&a) && is_published(&b));
    assert_eq!((routez(&a), routez(&b)), (200, 200));

    kubernetes.partition("a");
    assert_eq!(a.command(&["resign", "--for", "60s"]).code, 0);
    b.wait_elected(1, SOON);
    assert_eq!(routez(&a), 503, "its pod may still be labelled");
    wait_until("the successor clears its label", SOON, || {
        kubernetes.role("a") == "standby" && kubernetes.role("b") == "leader"
    });
    assert_eq!(a.metric("publish_pending", &[("target", "label")]), 1.0);
    wait_until("it retries", SOON, || {
        a.metric("publish_errors_total", &[("target", "label"), ("code", "timeout")]) >= 2.0
    });
    assert_eq!((routez(&a), routez(&b)), (503, 200));

    kubernetes.reconnect();
    wait_until("it publishes its own state again", RECOVERY, || is_published(&a) && routez(&a) == 200);
    let condition = kubernetes.condition("a", "redleader.dev/leader");
    assert_eq!((condition["status"].as_str(), condition["reason"].as_str()), (Some("False"), Some("Resign")));
    assert_eq!(kubernetes.role("b"), "leader");
    Checker::check_replicas([&a, &b]).assert_clean("a leader that is partitioned from the API (fake)");
}

#[test]
#[ignore = "needs namespaces"]
fn a_step_down_is_published_after_twenty_errors_in_a_row_fake() {
    let (kubernetes, nodes) = (FakeKubernetes::start(), Servers::start(1));
    let a = start(&kubernetes, &nodes, "errors", "a", &ALL_PUBLISHERS[..1]);
    a.wait_elected(1, SOON);
    wait_until("it is published", SOON, || is_published(&a));
    for (n, status) in [(1, 409), (2, 429), (3, 500), (4, 503)] {
        kubernetes.set_fault(FakeApiFault::Status(status, None));
        assert_eq!(a.command(&["resign", "--for", "1500ms"]).code, 0);
        let code = if status >= 500 { "5xx".to_owned() } else { status.to_string() };
        let failures = || a.metric("publish_errors_total", &[("target", "label"), ("code", &code)]);
        let known = failures();
        wait_until("publishing fails four times", SOON, || failures() >= known + 4.0);
        kubernetes.set_fault(FakeApiFault::Healthy);
        a.wait_elected(n + 1, SOON);
        wait_until("it is published", RECOVERY, || is_published(&a) && kubernetes.role("a") == "leader");
    }
}

/// Without the `watch` permission, the replica does not see that the server applied a request that timed out.
#[test]
#[ignore = "needs namespaces"]
fn a_label_that_is_set_late_is_corrected_without_a_watch_and_routes_nothing_fake() {
    let (kubernetes, nodes) = (FakeKubernetes::start(), Servers::start(1));
    kubernetes.deny("watch pods");
    let a = start(&kubernetes, &nodes, "late", "a", &ALL_PUBLISHERS[..1]);
    a.wait_elected(1, SOON);
    wait_until("it is published", SOON, || is_published(&a));
    assert_eq!(a.command(&["resign", "--for", "1s"]).code, 0);
    wait_until("it is published", SOON, || kubernetes.role("a") == "standby");
    kubernetes.set_fault(FakeApiFault::Late(Duration::from_secs(3)));
    let before = kubernetes.count();
    a.wait_elected(2, SOON);
    wait_until("the label is sent", SOON, || kubernetes.asked_from(before).iter().any(|asked| asked.method == "PATCH"));
    kubernetes.set_fault(FakeApiFault::Healthy);
    assert_eq!(a.command(&["resign", "--for", "60s"]).code, 0);
    // The server sets the label of the last leadership only now.
    wait_until("the old label is set", SOON, || kubernetes.role("a") == "leader");
    wait_until("the label is corrected", SOON, || {
        let is_labelled = kubernetes.role("a") == "leader";
        assert!(!is_labelled || routez(&a) == 503 || kubernetes.role("a") != "leader", "a standby receives traffic");
        !is_labelled && routez(&a) == 200
    });
}

/// Reported against another project: <https://github.com/kubernetes/client-go/issues/374>
#[test]
#[ignore = "needs namespaces"]
fn a_silently_dropped_connection_is_replaced_fake() {
    let (kubernetes, nodes) = (FakeKubernetes::start(), Servers::start(1));
    let a = start(&kubernetes, &nodes, "dropped", "a", &ALL_PUBLISHERS[..1]);
    a.wait_elected(1, SOON);
    wait_until("it is published", SOON, || is_published(&a));
    kubernetes.freeze_connections();
    let began = boot_ms();
    assert_eq!(a.command(&["resign", "--for", "60s"]).code, 0);
    wait_until("the label is right", SOON, || kubernetes.role("a") == "standby");
    figure("from a step-down on a dead connection to the right label (fake)", &format!("{} ms", boot_ms() - began));
    // The watch had a dead connection as well.
    let edit = |pod: &mut serde_json::Value| pod["metadata"]["labels"]["redleader.dev/role"] = "leader".into();
    kubernetes.edit(&test_support::pod_path("a"), edit);
    wait_until("the watch sees external changes again", SOON, || kubernetes.role("a") == "standby");
}

#[test]
#[ignore = "needs namespaces"]
fn an_api_that_hangs_delays_no_release_and_no_exit_beyond_its_bound_fake() {
    let (kubernetes, nodes) = (FakeKubernetes::start(), Servers::start(1));
    // Neither the release nor the next win may wait for the API server.
    let a = start(&kubernetes, &nodes, "exit", "a", &ALL_PUBLISHERS);
    a.wait_elected(1, SOON);
    let b = start(&kubernetes, &nodes, "exit", "b", &[]);
    wait_until("b sees a as the holder", SOON, || b.leader_json()["holder"] == "a");
    wait_until("everything is published", SOON, || is_published(&a));
    kubernetes.set_fault(FakeApiFault::Hang);
    let began = boot_ms();
    a.term();
    let stepped = a.wait_for_message("stepped down", 1, SOON).number("boot_ms").unwrap();
    let won = b.wait_elected(1, SOON).number("boot_ms").unwrap();
    assert_eq!(a.wait_exit(SOON), 0);
    let exited = boot_ms() - began;
    let (gap, down) = (won.saturating_sub(stepped), stepped.saturating_sub(began));
    figure(
        "SIGTERM under an API that hangs (fake)",
        &format!("stepped down after {down} ms, the next leader {gap} ms later, exit after {exited} ms"),
    );
    // Publishing the end may take 2 s, and the release is not part of that.
    assert!((2000..10_000).contains(&exited), "{exited} ms");
    assert!(won < began + exited, "the next leader had to wait for the exit");
    a.wait_for_message("final state not published to Kubernetes in time", 1, SOON);
}

#[test]
#[ignore = "needs namespaces"]
fn routez_is_503_while_a_standby_may_be_labelled_fake() {
    let (kubernetes, nodes) = (FakeKubernetes::start(), Servers::start(1));
    let leader = start(&kubernetes, &nodes, "routez", "leader", &[]);
    leader.wait_elected(1, SOON);
    assert_eq!(routez(&leader), 200, "nothing is published");
    kubernetes.set_fault(FakeApiFault::Hang);
    let a = start(&kubernetes, &nodes, "routez", "a", &ALL_PUBLISHERS[..1]);
    wait_until("it sees the holder", SOON, || a.leader_json()["holder"] == "leader");
    // An earlier run of its container may have left the label.
    stays_true("/routez returns 503", Duration::from_secs(1), || routez(&a) == 503);
    let body = a.get("/routez").unwrap().body;
    assert_eq!(body, "the pod may be labelled as the leader; standby: held by leader\n");
    kubernetes.set_fault(FakeApiFault::Healthy);
    wait_until("/routez returns 200", RECOVERY, || routez(&a) == 200);
    assert_eq!(kubernetes.role("a"), "standby");
    kubernetes.edit(&test_support::pod_path("a"), |pod| {
        pod["metadata"]["labels"]["redleader.dev/role"] = "leader".into();
    });
    wait_until("a label that somebody else set is corrected", SOON, || {
        kubernetes.role("a") == "standby" && routez(&a) == 200
    });
    leader.term();
    a.wait_elected(1, SOON);
    assert_eq!(routez(&a), 200);
    let_time_pass("the leadership continues", Duration::from_millis(100));
    assert_eq!(routez(&a), 200);
}

#[test]
#[ignore = "needs namespaces"]
fn routez_is_503_until_a_quorum_has_answered_once_fake() {
    let kubernetes = FakeKubernetes::start();
    let nodes = Servers::start(3);
    nodes.iter().skip(1).for_each(test_support::Server::stop);
    let labelled = start(&kubernetes, &nodes, "first-quorum", "a", &["--kube-label", "--quarantine=1h"]);
    let unlabelled = start(&kubernetes, &nodes, "first-quorum", "b", &["--quarantine=1h"]);
    wait_until("the label is published", SOON, || kubernetes.role("a") == "standby");
    stays_true("/routez returns 503", Duration::from_secs(1), || routez(&labelled) == 503);
    assert_eq!(routez(&unlabelled), 200);

    nodes[1].cont();
    wait_until("a quorum in quarantine is enough", SOON, || routez(&labelled) == 200);

    nodes[1].stop();
    eventually("the quorum is lost", RECOVERY, || (labelled.get("/healthz").ok()?.status == 503).then_some(()));
    assert_eq!(routez(&labelled), 200);
}
