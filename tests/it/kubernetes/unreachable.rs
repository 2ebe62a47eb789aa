//! `--kube-service-selector`. These tests use a fake API server, because they need a watch that misses a change, a
//! token that outlives its pod, and requests that hang. The cluster cases `unreachable-` have the real faults.

use std::net::TcpListener;

use serde_json::{Value, json};

use test_support::{
    Checker, FakeApiFault, FakeKubernetes, LONG, Replica, SLOW, Servers, pod_path, redleader, wait_until,
};

fn start(kubernetes: &FakeKubernetes, nodes: &Servers, pod: &str, flags: &[&str], edit: fn(&mut Value)) -> Replica {
    kubernetes.add_pod(pod);
    kubernetes.edit(&pod_path(pod), edit);
    let common = ["--ttl=3s", "--node-timeout=600ms", "--kube-service-selector=app=web"];
    kubernetes.replica("reachable", pod, &nodes.urls(), &[&common, flags].concat()).start()
}

#[test]
#[ignore = "needs namespaces"]
fn a_leader_finds_a_deletion_that_its_watch_has_missed_and_skips_an_unfit_standby_fake() {
    let kubernetes = FakeKubernetes::start();
    let nodes = Servers::start(1);
    let a = start(&kubernetes, &nodes, "a", &["--app-grace=10m"], |pod| pod["status"] = json!({}));
    a.wait_elected(1, SLOW);
    let copy = start(&kubernetes, &nodes, "copy", &["--priority=high"], |pod| pod["metadata"]["labels"] = json!({}));
    let b = start(&kubernetes, &nodes, "b", &["--priority=low"], |_| {});
    assert!(a.wait_for_message("leader not in the Service", 1, SLOW).text("reason").ends_with("not Ready"));

    kubernetes.remove(&pod_path("a"));
    b.wait_elected(1, LONG);
    assert_eq!(a.wait_for_message("handing over to a ready standby", 1, SLOW).text("to"), "b");
    assert!(a.readyz().1.contains("the pod is deleted"), "{:?}", a.readyz());
    assert_eq!(a.metric("automatic_handovers_total", &[("cause", "unreachable")]), 1.0);
    assert_eq!([&a, &copy, &b].map(|replica| replica.metric("unready", &[])), [1.0, 1.0, 0.0]);
    assert_eq!(Vec::from_iter(kubernetes.used_permissions(&["a", "b"])), ["get pods", "watch pods"]);

    // In an election, the unfit and the suspect replica go after one with a lower priority.
    let c = start(&kubernetes, &nodes, "c", &["--priority=low"], |_| {});
    c.wait_for_holder(&b, SLOW);
    wait_until("all replicas have subscribed", SLOW, || nodes.listening("reachable") == [4]);
    b.term();
    c.wait_elected(1, SLOW);
    assert!(copy.logged("elected").is_empty() && a.logged("elected").len() == 1);
    Checker::check_replicas([&a, &b, &c, &copy]).assert_clean("an unreachable leader");
}

#[test]
#[ignore = "needs namespaces"]
fn the_selector_alone_does_not_feed_app_detection_fake() {
    let kubernetes = FakeKubernetes::start();
    let nodes = Servers::start(1);
    let app = TcpListener::bind("127.0.0.1:0").unwrap();
    let detect = format!("--app-detect={}", app.local_addr().unwrap().port());
    let never_started = |pod: &mut Value| pod["spec"] = json!({"containers": [{"name": "app"}]});

    let alone = start(&kubernetes, &nodes, "alone", &[&detect], never_started);
    alone.wait_elected(1, SLOW);
    let labelled = start(&kubernetes, &nodes, "labelled", &[&detect, "--kube-label"], never_started);
    labelled.wait_for_message("app not detected", 1, SLOW);
    assert!(alone.logged("app not detected").is_empty());
}

#[test]
#[ignore = "needs namespaces"]
fn without_the_api_server_only_a_leader_that_has_not_been_published_reports_it_fake() {
    let kubernetes = FakeKubernetes::start();
    let nodes = Servers::start(1);
    let selector = "--kube-service-selector=app=web,redleader.dev/role=leader";
    let start = |pod| {
        kubernetes.add_pod(pod);
        let flags = ["--ttl=3s", "--node-timeout=600ms", "--kube-label"];
        kubernetes.replica("unpublished", pod, &nodes.urls(), &flags).args([selector]).start()
    };
    let status = || redleader(&["status", "--lock=unpublished", selector, "--redis", &nodes.urls()[0]], &[]);
    let a = start("a");
    a.wait_elected(1, SLOW);
    let b = start("b");
    wait_until("both pods have their roles", SLOW, || {
        [kubernetes.role("a"), kubernetes.role("b")] == ["leader", "standby"]
    });
    b.wait_for_holder(&a, SLOW);

    // The published leader fails to read its pod too.
    kubernetes.edit(&pod_path("a"), |pod| pod["status"] = json!({}));
    a.wait_for_message("leader not in the Service", 1, SLOW);
    kubernetes.set_fault(FakeApiFault::Hang);
    a.wait_for_message("cannot read the pod: keeping the lock", 1, LONG);
    wait_until("the published leader is silent", SLOW, || a.metric("unready", &[]) == 0.0);
    assert_eq!(status().code, 0);

    a.kill9();
    b.wait_elected(1, SLOW);
    wait_until("the successor reports itself unready", LONG, || b.metric("unready", &[]) == 1.0);
    let output = status();
    assert!(output.code == 1 && output.stdout.contains("published"), "{output:?}");
    assert_eq!([b.readyz().0, b.get("/routez").unwrap().status], [200, 200]);
    assert!(b.wait_for_message("cannot publish; retrying", 1, SLOW).text("hint").contains("webhook"));

    kubernetes.set_fault(FakeApiFault::Healthy);
    wait_until("the successor is in the Service", LONG, || b.metric("unready", &[]) == 0.0);
    assert_eq!(b.logged("elected").len(), 1);
    Checker::check_replicas([&a, &b]).assert_clean("an unpublished leader");
}
