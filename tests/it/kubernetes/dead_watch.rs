//! The routine read of the replica's pod. These tests use a fake API server, because a real one cannot drop the events
//! of a watch or fail only the reads. The cluster cases `dead-watch-` cut real connections.

use std::time::Duration;

use serde_json::json;

use test_support::{FakeApiFault, FakeKubernetes, Replica, SLOW, Servers, pod_path, stays_true, wait_until};

/// The longest pause between two reads.
const READ_PAUSE: Duration = Duration::from_secs(35);
/// That pause, a request's timeout, and as much again for the restart of the watch.
const HEALS_WITHIN: Duration = Duration::from_secs(45);

/// A leader that watches its pod.
struct Scene {
    leader: Replica,
    kubernetes: FakeKubernetes,
    _nodes: Servers,
}

impl Scene {
    fn start(flags: &[&str]) -> Self {
        let kubernetes = FakeKubernetes::start();
        let nodes = Servers::start(1);
        kubernetes.add_pod("a");

        let leader = kubernetes.replica("watched", "a", &nodes.urls(), flags).start();
        leader.wait_elected(1, SLOW);
        leader.wait_for_extend(SLOW);
        wait_until("the state is published", SLOW, || leader.metric("publish_pending", &[]) == 0.0);
        Self { leader, kubernetes, _nodes: nodes }
    }

    fn requests(&self, method: &str) -> usize {
        self.kubernetes.asked_from(0).iter().filter(|asked| asked.method == method).count()
    }
}

fn a_dead_watch_is_restarted(cut: fn(&FakeKubernetes)) {
    let scene = Scene::start(&["--kube-label"]);
    cut(&scene.kubernetes);

    // Only a working watch shows the second change before the next read.
    for limit in [HEALS_WITHIN, READ_PAUSE / 2] {
        scene.kubernetes.edit(&pod_path("a"), |pod| pod["metadata"]["labels"] = json!({"app": "web"}));
        wait_until("the label is restored", limit, || scene.kubernetes.role("a") == "leader");
    }
    assert_eq!(scene.requests("WATCH"), 2);
}

fn a_read_changes_nothing(fault: FakeApiFault) {
    let scene = Scene::start(&["--kube-label", "--kube-service-selector=app=web"]);
    let before = scene.kubernetes.count();
    let lines = scene.leader.log().len();
    scene.kubernetes.set_fault(fault);

    wait_until("the pod is read", HEALS_WITHIN, || scene.kubernetes.count() > before);
    stays_true("nothing follows the read", Duration::from_secs(6), || scene.kubernetes.count() == before + 1);

    for name in ["unready", "publish_pending", "publish_errors_total"] {
        assert_eq!(scene.leader.metric(name, &[]), 0.0, "{name}");
    }
    assert!(scene.leader.log_from(lines).iter().all(|line| line.text("level") == "DEBUG"));
}

fn the_deletion_cost_alone_reads_nothing() {
    let scene = Scene::start(&["--kube-deletion-cost"]);
    stays_true("the pod is not read", READ_PAUSE, || scene.requests("GET") == 0);
}

/// The cases only wait, so they share one test.
#[test]
#[ignore = "needs namespaces"]
fn a_routine_read_restarts_a_dead_watch_and_has_no_other_effect_fake() {
    std::thread::scope(|scope| {
        scope.spawn(|| a_dead_watch_is_restarted(FakeKubernetes::freeze_connections));
        scope.spawn(|| a_dead_watch_is_restarted(FakeKubernetes::freeze_watches));
        scope.spawn(|| a_read_changes_nothing(FakeApiFault::Healthy));
        scope.spawn(|| a_read_changes_nothing(FakeApiFault::Status(503, None)));
        scope.spawn(the_deletion_cost_alone_reads_nothing);
    });
}
