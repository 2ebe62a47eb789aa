//! The requests with which a successor makes its predecessor unready. The API server is fake, so that each request is
//! visible, and no kubelet changes a pod. The cluster cases `former-…` show the effect on a real Service.

use std::time::Duration;

use serde_json::{Value as Json, json};

use test_support::{FakeApiFault, FakeKubernetes, Replica, SOON, Servers, pod_path, stays_true, wait_until};

const FLAGS: [&str; 6] = ["--ttl", "3s", "--node-timeout", "600ms", "--kube-label", "--kube-condition"];
const QUIET: Duration = Duration::from_secs(2);

/// A Ready leader in the gated pod `a`, and a standby in the unready pod `b`.
struct Pair {
    a: Replica,
    b: Replica,
    kubernetes: FakeKubernetes,
    _nodes: Servers,
}

impl Pair {
    fn start() -> Self {
        let kubernetes = FakeKubernetes::start();
        let nodes = Servers::start(1);
        let start = |pod: &str| {
            kubernetes.add_pod(pod);
            let gates = json!([{"conditionType": "redleader.dev/leader"}]);
            kubernetes.edit(&pod_path(pod), |pod| pod["spec"] = json!({"readinessGates": gates}));
            kubernetes.replica("gated", pod, &nodes.urls(), &FLAGS).start()
        };

        let a = start("a");
        a.wait_elected(1, SOON);
        let b = start("b");
        b.wait_for_holder(&a, SOON);

        let pair = Self { a, b, kubernetes, _nodes: nodes };
        pair.set_ready("b", "False");
        wait_until("both roles are published", SOON, || is_published(&pair.a) && is_published(&pair.b));
        pair
    }

    fn set_ready(&self, pod: &str, status: &str) {
        self.kubernetes.edit(&pod_path(pod), |pod| {
            let conditions = pod["status"]["conditions"].as_array_mut().unwrap();
            conditions.iter_mut().find(|condition| condition["type"] == "Ready").unwrap()["status"] = json!(status);
        });
    }

    fn is_ready(&self, pod: &str) -> bool {
        self.kubernetes.condition(pod, "Ready")["status"] == "True"
    }

    /// Kills the leader, and waits until its successor has published all that does not depend on `Ready`.
    fn fail_over(&self) {
        self.a.kill9();
        self.b.wait_elected(1, SOON);
        wait_until("the successor has cleared the label and the condition", SOON, || {
            let is_cleared = self.kubernetes.condition("a", "redleader.dev/leader")["reason"] == "Displaced";
            is_cleared && self.kubernetes.role("a") == "standby" && is_published(&self.b)
        });
    }

    /// Returns the bodies of the patches that contain `Ready`.
    fn patches(&self) -> Vec<Json> {
        let bodies = self.kubernetes.asked_from(0).into_iter().map(|asked| asked.body);
        bodies.filter(|body| body["status"].to_string().contains(r#""type":"Ready""#)).collect()
    }
}

fn is_published(replica: &Replica) -> bool {
    replica.metric("publish_pending", &[]) == 0.0
}

#[test]
#[ignore = "needs namespaces"]
fn a_predecessor_is_made_unready_once_and_only_after_its_successor_is_ready_fake() {
    let pair = Pair::start();
    pair.fail_over();
    stays_true("the only endpoint stays", QUIET, || pair.is_ready("a") && is_published(&pair.b));

    let version = pair.kubernetes.pod("a")["metadata"]["resourceVersion"].clone();
    pair.set_ready("b", "True");
    pair.b.wait_for_message("the former leader is marked unready", 1, SOON);

    let [patch] = &pair.patches()[..] else { panic!("{:?}", pair.patches()) };
    assert_eq!(patch["metadata"], json!({"uid": "uid-of-a", "resourceVersion": version}));
    assert_eq!(patch["status"]["conditions"].as_array().unwrap().len(), 1, "{patch}");
    assert!(!pair.is_ready("a") && pair.is_ready("b"));

    // The successor does not fight a kubelet that restores the condition.
    pair.set_ready("a", "True");
    let before = pair.kubernetes.count();
    stays_true("the steady state sends nothing", QUIET, || pair.kubernetes.count() == before);
}

#[test]
#[ignore = "needs namespaces"]
fn a_predecessor_that_its_kubelet_has_made_unready_gets_no_patch_fake() {
    let pair = Pair::start();
    pair.fail_over();
    pair.set_ready("a", "False");

    let before = pair.kubernetes.count();
    pair.set_ready("b", "True");
    wait_until("the successor reads the pod again", SOON, || pair.kubernetes.count() > before);
    stays_true("nothing follows that read", QUIET, || pair.kubernetes.count() == before + 1);
}

#[test]
#[ignore = "needs namespaces"]
fn a_denied_patch_is_logged_once_and_counts_as_no_error_fake() {
    let pair = Pair::start();
    pair.fail_over();
    let errors = pair.b.metric("publish_errors_total", &[]);

    pair.kubernetes.deny("patch pods/status");
    pair.set_ready("b", "True");
    let line = pair.b.wait_for_message("cannot mark the former leader unready", 1, SOON);
    assert_eq!(line.text("holder"), "a");

    stays_true("the patch is not repeated", QUIET, || pair.patches().len() == 1 && is_published(&pair.b));
    assert_eq!(pair.b.metric("publish_errors_total", &[]), errors);
}

#[test]
#[ignore = "needs namespaces"]
fn the_patch_follows_an_outage_of_the_api_server_fake() {
    let pair = Pair::start();
    pair.fail_over();

    pair.kubernetes.set_fault(FakeApiFault::Status(503, None));
    pair.set_ready("b", "True");
    wait_until("a request has failed", SOON, || pair.b.metric("publish_errors_total", &[("code", "5xx")]) > 0.0);

    pair.kubernetes.set_fault(FakeApiFault::Healthy);
    wait_until("the predecessor is unready", SOON, || !pair.is_ready("a"));
}
