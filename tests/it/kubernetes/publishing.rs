//! The state that is published to Kubernetes when leaderships begin and end, on a fake API server.

use std::time::Duration;

use serde_json::{Value as Json, json};

use test_support::{
    FakeKubernetes, Replica, ReplicaOptions, SOON, Servers, boot_ms, eventually, figure, lease_path, let_time_pass,
    pod_path, stays_true, wait_until,
};

/// Long enough for a busy host.
const TIMING: [&str; 4] = ["--ttl", "3s", "--node-timeout", "600ms"];
const ALL_PUBLISHERS: [&str; 6] =
    ["--kube-label", "--kube-condition", "--kube-events", "--kube-deletion-cost", "--kube-lease", "web"];

const COST: &str = "controller.kubernetes.io/pod-deletion-cost";

fn start(kubernetes: &FakeKubernetes, nodes: &Servers, lock: &str, pod: &str, flags: &[&str]) -> Replica {
    kubernetes.add_pod(pod);
    kubernetes.replica(lock, pod, &nodes.urls(), &[&TIMING, flags].concat()).start()
}

fn annotation(kubernetes: &FakeKubernetes, pod: &str, name: &str) -> Json {
    kubernetes.pod(pod)["metadata"]["annotations"][name].clone()
}

fn is_published(replica: &Replica) -> bool {
    replica.metric("publish_pending", &[]) == 0.0
}

/// Returns the reasons and notes of all Events on a pod, in order of creation.
fn events(kubernetes: &FakeKubernetes, pod: &str) -> Vec<(String, String)> {
    let events = kubernetes.events().into_iter().filter(|event| event["regarding"]["name"] == pod);
    let text = |event: &Json, field: &str| event[field].as_str().unwrap_or_default().to_owned();
    events.map(|event| (text(&event, "reason"), text(&event, "note"))).collect()
}

#[test]
#[ignore = "needs namespaces"]
fn everything_is_published_and_a_steady_state_writes_nothing_fake() {
    let (kubernetes, nodes) = (FakeKubernetes::start(), Servers::start(3));
    let a = start(&kubernetes, &nodes, "steady", "a", &ALL_PUBLISHERS);
    let token = a.wait_elected(1, SOON).number("token").unwrap();
    let b = start(&kubernetes, &nodes, "steady", "b", &ALL_PUBLISHERS);
    wait_until("everything is published", SOON, || is_published(&a) && is_published(&b));
    wait_until("both have checked their permissions", SOON, || {
        let checked = |replica: &Replica| !replica.logged("the service account may do all that is needed").is_empty();
        checked(&a) && checked(&b)
    });

    let pod_a = kubernetes.pod("a");
    assert_eq!((kubernetes.role("a").as_str(), kubernetes.role("b").as_str()), ("leader", "standby"));
    assert_eq!(pod_a["metadata"]["labels"]["app"], "web", "an unrelated label was removed: {pod_a}");
    assert_eq!(annotation(&kubernetes, "a", "redleader.dev/token"), token.to_string());
    assert_eq!(annotation(&kubernetes, "a", COST), "1000");
    assert_eq!(annotation(&kubernetes, "b", COST), Json::Null);
    let condition = kubernetes.condition("a", "redleader.dev/leader");
    assert_eq!((&condition["status"], &condition["reason"]), (&json!("True"), &json!("Elected")), "{condition}");
    assert_eq!(condition["message"], format!("leads with token {token}"));
    assert_eq!(kubernetes.condition("b", "redleader.dev/leader")["status"], "False");
    assert_eq!(kubernetes.condition("a", "Ready")["status"], "True", "the kubelet's condition is unchanged");
    let lease = kubernetes.lease("web");
    assert_eq!(lease["spec"]["holderIdentity"], "a", "{lease}");
    assert_eq!(lease["spec"]["leaseTransitions"], 0);
    assert_eq!(lease["metadata"]["annotations"]["redleader.dev/lock"], "steady");
    for time in ["acquireTime", "renewTime"] {
        let time = lease["spec"][time].as_str().unwrap();
        let (_, digits) = time.split_once('.').unwrap();
        assert_eq!((digits.len(), digits.ends_with('Z')), (7, true), "six digits and a Z: {time}");
    }
    let recorded = ("LeaderElected".to_owned(), format!("leads lock steady with token {token}"));
    assert_eq!(events(&kubernetes, "a"), [recorded]);

    let before = kubernetes.count();
    let quiet = Duration::from_secs(6);
    stays_true("it leads", quiet, || a.leads());
    let mut asked = kubernetes.asked_from(before);
    // The leader reads the Lease every four TTLs to detect a second leader.
    asked.retain(|asked| (asked.method.as_str(), asked.path.as_str()) != ("GET", lease_path("web").as_str()));
    // On a slow host, each replica's routine read of its pod falls into this time.
    for pod in ["a", "b"] {
        if let Some(read) = asked.iter().position(|asked| asked.method == "GET" && asked.path == pod_path(pod)) {
            asked.remove(read);
        }
    }
    assert!(asked.is_empty(), "a steady state of {quiet:?} sent: {asked:?}");
    figure("writes to the Kubernetes API in a steady state (fake)", &format!("0 in {} s", quiet.as_secs()));

    let before = kubernetes.count();
    assert_eq!(a.command(&["resign", "--for", "60s"]).code, 0);
    let next = b.wait_elected(1, SOON).number("token").unwrap();
    wait_until("the handover is published", SOON, || {
        let is_done = is_published(&a) && is_published(&b) && kubernetes.role("a") == "standby";
        is_done && kubernetes.role("b") == "leader" && kubernetes.lease("web")["spec"]["holderIdentity"] == "b"
    });
    let sent = kubernetes.asked_from(before).len();
    figure("requests to the Kubernetes API for one handover, all publishers on (fake)", &sent.to_string());
    assert!(sent <= 20, "{:?}", kubernetes.asked_from(before));
    assert_eq!(annotation(&kubernetes, "a", COST), Json::Null);
    assert_eq!(annotation(&kubernetes, "b", COST), "1000");
    let condition = kubernetes.condition("a", "redleader.dev/leader");
    assert_eq!((&condition["status"], &condition["reason"]), (&json!("False"), &json!("Resign")), "{condition}");
    assert_eq!(kubernetes.lease("web")["spec"]["leaseTransitions"], 1);
    let recorded = events(&kubernetes, "a");
    let expected = format!("stopped leading lock steady: resign, token {token}");
    assert_eq!(recorded.last(), Some(&("LeaderSteppedDown".to_owned(), expected)), "{recorded:?}");
    assert_eq!(
        events(&kubernetes, "b"),
        [("LeaderElected".to_owned(), format!("leads lock steady with token {next}"))]
    );
}

#[test]
#[ignore = "needs namespaces"]
fn a_foreign_deletion_cost_is_preserved_fake() {
    let (kubernetes, nodes) = (FakeKubernetes::start(), Servers::start(1));
    let set_cost = |all: Json| kubernetes.edit(&pod_path("a"), |pod| pod["metadata"]["annotations"] = all.clone());
    kubernetes.add_pod("a");
    set_cost(json!({COST: "-5"}));
    let a = kubernetes.replica("cost", "a", &nodes.urls(), &[&TIMING[..], &ALL_PUBLISHERS].concat()).start();
    wait_until("it leads, and has published that", SOON, || kubernetes.role("a") == "leader" && is_published(&a));
    assert_eq!(annotation(&kubernetes, "a", COST), "-5");
    set_cost(json!({}));
    wait_until("the leader has its own cost", SOON, || annotation(&kubernetes, "a", COST) == "1000");
}

/// Reported against another project: <https://github.com/sgl-project/rbg/pull/324>
#[test]
#[ignore = "needs namespaces"]
fn foreign_fields_are_preserved_and_edits_of_our_fields_are_reverted_fake() {
    let (kubernetes, nodes) = (FakeKubernetes::start(), Servers::start(1));
    let a = start(&kubernetes, &nodes, "edits", "a", &ALL_PUBLISHERS);
    a.wait_elected(1, SOON);
    wait_until("everything is published", SOON, || is_published(&a));
    let mut worst = 0;
    let mut assert_reverted = |what: &str, edit: &dyn Fn(&mut Json), is_right: &dyn Fn() -> bool| {
        wait_until("the pod is correct before the edit", SOON, is_right);
        let began = boot_ms();
        kubernetes.edit(&pod_path("a"), edit);
        wait_until(what, SOON, is_right);
        worst = worst.max(boot_ms() - began);
    };
    let is_leader = || kubernetes.role("a") == "leader";
    let labels = |pod: &mut Json| pod["metadata"]["labels"] = json!({"app": "web"});
    assert_reverted("a removed label is restored", &labels, &is_leader);
    let role = |pod: &mut Json| pod["metadata"]["labels"]["redleader.dev/role"] = json!("standby");
    assert_reverted("a changed label is reverted", &role, &is_leader);
    let annotations = |pod: &mut Json| pod["metadata"]["annotations"] = json!({});
    assert_reverted("removed annotations are restored", &annotations, &|| {
        annotation(&kubernetes, "a", COST) == "1000"
            && annotation(&kubernetes, "a", "redleader.dev/token") != Json::Null
    });
    let conditions = |pod: &mut Json| pod["status"]["conditions"] = json!([{"type": "Ready", "status": "True"}]);
    assert_reverted("a removed condition is restored", &conditions, &|| {
        kubernetes.condition("a", "redleader.dev/leader")["status"] == "True"
    });
    figure("longest time to revert an external edit (fake)", &format!("{worst} ms"));

    // Another controller writes conditions while ours changes.
    for flip in 1..=10 {
        kubernetes.edit(&pod_path("a"), |pod| {
            let other = json!({"type": "other", "status": "True", "message": flip.to_string()});
            let all = pod["status"]["conditions"].as_array_mut().unwrap();
            all.retain(|condition| condition["type"] != "other");
            all.push(other);
        });
        assert_eq!(a.command(&["resign", "--for", "100ms"]).code, 0);
        a.wait_elected(flip + 1, SOON);
    }
    wait_until("the last flip is published", SOON, || {
        let is_true = kubernetes.condition("a", "redleader.dev/leader")["status"] == "True";
        is_published(&a) && is_true && is_leader()
    });
    assert_eq!(kubernetes.condition("a", "other")["message"], "10");
    assert_eq!(kubernetes.condition("a", "Ready")["status"], "True");
    // The transitions take less than a minute. The rate limit allows a burst of 10 Events, and then one per minute.
    let recorded = events(&kubernetes, "a").len();
    assert!((10..=12).contains(&recorded), "{recorded} events of 21 transitions");
    figure("Events of 21 transitions within a minute (fake)", &recorded.to_string());
}

/// Reported against another project: <https://github.com/operator-framework/operator-lib/issues/156>
#[test]
#[ignore = "needs namespaces"]
fn the_label_of_a_dead_leader_is_cleared_by_its_successor_fake() {
    let (kubernetes, nodes) = (FakeKubernetes::start(), Servers::start(1));
    let a = start(&kubernetes, &nodes, "dead-leader", "a", &ALL_PUBLISHERS);
    let token = a.wait_elected(1, SOON).number("token").unwrap();
    let b = start(&kubernetes, &nodes, "dead-leader", "b", &ALL_PUBLISHERS);
    wait_until("b sees a as the holder", SOON, || b.leader_json()["holder"] == "a");
    wait_until("everything is published", SOON, || is_published(&a) && is_published(&b));

    let killed = a.kill9();
    b.wait_elected(1, SOON);
    wait_until("the dead leader's label and condition are cleared", SOON, || {
        let is_cleared = kubernetes.condition("a", "redleader.dev/leader")["reason"] == "Displaced";
        kubernetes.role("a") == "standby" && is_cleared
    });
    figure("from kill -9 of the leader to its label cleared, ttl 3 s (fake)", &format!("{} ms", boot_ms() - killed));
    assert_eq!(annotation(&kubernetes, "a", COST), Json::Null);
    assert_eq!(annotation(&kubernetes, "a", "redleader.dev/token"), token.to_string());
    assert_eq!(kubernetes.role("b"), "leader");
    assert_eq!(kubernetes.condition("a", "Ready")["status"], "True");
}

#[test]
#[ignore = "needs namespaces"]
fn only_a_pod_with_a_smaller_token_is_cleared_fake() {
    let (kubernetes, nodes) = (FakeKubernetes::start(), Servers::start(1));
    let a = start(&kubernetes, &nodes, "smaller", "a", &ALL_PUBLISHERS[..2]);
    a.wait_elected(1, SOON);
    let b = start(&kubernetes, &nodes, "smaller", "b", &ALL_PUBLISHERS[..2]);
    wait_until("b sees a as the holder", SOON, || b.leader_json()["holder"] == "a");
    wait_until("everything is published", SOON, || is_published(&a) && is_published(&b));
    a.kill9();
    // Meanwhile its pod has the token of a later leadership.
    let later = 9_000_000_000_000_000_u64;
    kubernetes.edit(&pod_path("a"), |pod| {
        pod["metadata"]["annotations"]["redleader.dev/token"] = json!(later.to_string());
        pod["status"]["conditions"] = json!([
            {"type": "redleader.dev/leader", "status": "True", "message": format!("leads with token {later}")}
        ]);
    });
    b.wait_elected(1, SOON);
    wait_until("b has checked its predecessor", SOON, || is_published(&b));
    let asked = kubernetes.asked_from(0);
    assert!(asked.iter().any(|asked| asked.pod == "b" && asked.method == "GET" && asked.path == pod_path("a")));
    let touched =
        asked.iter().any(|asked| asked.pod == "b" && asked.method == "PATCH" && asked.path.contains("pods/a"));
    assert!(!touched, "{asked:?}");
    assert_eq!(kubernetes.role("a"), "leader");
}

#[test]
#[ignore = "needs namespaces"]
fn another_pod_of_the_same_name_is_left_alone_fake() {
    let (kubernetes, nodes) = (FakeKubernetes::start(), Servers::start(1));
    let a = start(&kubernetes, &nodes, "same-name", "a", &ALL_PUBLISHERS[..1]);
    a.wait_elected(1, SOON);
    wait_until("it is published", SOON, || kubernetes.role("a") == "leader");
    kubernetes.edit(&pod_path("a"), |pod| {
        pod["metadata"]["uid"] = json!("another");
        pod["metadata"]["labels"] = json!({"redleader.dev/role": "leader"});
    });
    assert_eq!(a.command(&["resign", "--for", "60s"]).code, 0);
    wait_until("the patch is rejected with 422", SOON, || {
        a.metric("publish_errors_total", &[("target", "label"), ("code", "422")]) > 0.0
    });
    assert_eq!(kubernetes.role("a"), "leader");
    assert_eq!(a.metric("publish_pending", &[("target", "label")]), 1.0);
}

#[test]
#[ignore = "needs namespaces"]
fn a_loss_is_an_event_of_its_own_with_reason_and_token_fake() {
    let (kubernetes, nodes) = (FakeKubernetes::start(), Servers::start(1));
    let a = start(&kubernetes, &nodes, "loss", "a", &["--kube-events"]);
    let first = a.wait_elected(1, SOON).number("token").unwrap();
    wait_until("it is published", SOON, || events(&kubernetes, "a").len() == 1);
    a.stop();
    let_time_pass("the leadership expires while the process is stopped", Duration::from_millis(4000));
    a.cont();
    let second = a.wait_elected(2, SOON).number("token").unwrap();
    let recorded = eventually("all events are published", SOON, || {
        let recorded = events(&kubernetes, "a");
        (recorded.len() == 3).then_some(recorded)
    });
    let reasons: Vec<&str> = recorded.iter().map(|(reason, _)| reason.as_str()).collect();
    assert_eq!(reasons, ["LeaderElected", "LeaderSteppedDown", "LeaderElected"], "{recorded:?}");
    assert_eq!(recorded[1].1, format!("stopped leading lock loss: expired, token {first}"));
    assert_eq!(recorded[2].1, format!("leads lock loss with token {second}"));

    // Another client takes the key.
    for node in nodes.iter() {
        node.cli(&["SET", "loss", "somebody", "PX", "1500"]);
    }
    let recorded = eventually("the loss is published", SOON, || events(&kubernetes, "a").into_iter().nth(3));
    assert_eq!(recorded, ("LeaderSteppedDown".to_owned(), format!("stopped leading lock loss: lost, token {second}")));
    let loss = kubernetes.events().into_iter().find(|event| event["note"] == recorded.1).unwrap();
    assert_eq!(loss["type"], "Warning");
}

/// Reported against another project: <https://github.com/sorintlab/stolon/pull/453>
#[test]
#[ignore = "needs namespaces"]
fn an_event_is_in_the_pods_namespace_and_about_it_fake() {
    let (kubernetes, nodes) = (FakeKubernetes::start(), Servers::start(1));
    let a = start(&kubernetes, &nodes, "event", "a", &["--kube-events"]);
    a.wait_elected(1, SOON);
    let event = eventually("it is published", SOON, || kubernetes.events().into_iter().next());
    assert_eq!(event["metadata"]["namespace"], "team-a");
    let regarding = json!({"apiVersion": "v1", "kind": "Pod", "name": "a", "namespace": "team-a", "uid": "uid-of-a"});
    assert_eq!(event["regarding"], regarding);
    assert_eq!(event["apiVersion"], "events.k8s.io/v1");
}

/// Reported against another project: <https://github.com/ome-projects/ome/pull/913>
/// Reported against another project: <https://github.com/kubernetes-sigs/controller-runtime/issues/445>
#[test]
#[ignore = "needs namespaces"]
fn a_lease_has_whole_seconds_and_the_locks_name_fake() {
    let (kubernetes, nodes) = (FakeKubernetes::start(), Servers::start(1));
    let replicas: Vec<(Replica, &str, u64)> = [("500ms", 1), ("1500ms", 2)]
        .into_iter()
        .map(|(ttl, seconds)| {
            kubernetes.add_pod(ttl);
            let args = ["--ttl", ttl, "--node-timeout", "100ms", "--kube-lease", ttl];
            let lock = format!("ttl-{ttl}");
            (kubernetes.replica(&lock, ttl, &nodes.urls(), &args).start(), ttl, seconds)
        })
        .collect();
    for (replica, ttl, seconds) in &replicas {
        replica.wait_elected(1, SOON);
        let lease =
            eventually("the Lease exists", SOON, || Some(kubernetes.lease(ttl)).filter(|lease| !lease.is_null()));
        assert_eq!(lease["spec"]["leaseDurationSeconds"], *seconds, "{lease}");
        assert_eq!(lease["metadata"]["annotations"]["redleader.dev/lock"], format!("ttl-{ttl}"));
        assert_eq!(replica.metric("publish_errors_total", &[("code", "422")]), 0.0);
    }
}

#[test]
#[ignore = "needs namespaces"]
fn a_foreign_lease_is_left_alone_fake() {
    let (kubernetes, nodes) = (FakeKubernetes::start(), Servers::start(1));
    let foreign = json!({"kind": "Lease", "metadata": {"name": "web"}, "spec": {"holderIdentity": "controller",
        "leaseDurationSeconds": 15}});
    kubernetes.put(&lease_path("web"), foreign);
    let before = kubernetes.lease("web");
    let a = start(&kubernetes, &nodes, "foreign", "a", &["--kube-lease", "web"]);
    a.wait_elected(1, SOON);
    let line = a.wait_for_message("cannot publish; retrying", 1, SOON);
    assert!(line.text("reason").contains("the Lease web exists and is not redleader's"), "{line:?}");
    assert_eq!(kubernetes.lease("web"), before);
    assert_eq!(a.metric("publish_pending", &[("target", "lease")]), 1.0);
    assert!(a.leads());
}

#[test]
#[ignore = "needs namespaces"]
fn a_lease_is_owned_by_the_workload_if_rbac_allows_it_fake() {
    let (kubernetes, nodes) = (FakeKubernetes::start(), Servers::start(1));
    let owned = |kind: &str, name: &str| json!([{"apiVersion": "apps/v1", "kind": kind, "name": name, "uid": format!("uid-of-{name}"), "controller": true}]);
    let set =
        json!({"kind": "ReplicaSet", "metadata": {"name": "web-5d", "ownerReferences": owned("Deployment", "web")}});
    kubernetes.put("/apis/apps/v1/namespaces/team-a/replicasets/web-5d", set);
    for (pod, denied, owner) in [
        ("in-deployment", "", json!("web")),
        ("in-stateful-set", "", json!("db")),
        ("without-rbac", "get replicasets", Json::Null),
        ("without-a-pod", "get pods", Json::Null),
        ("bare", "", Json::Null),
    ] {
        kubernetes.add_pod(pod);
        kubernetes.edit(&pod_path(pod), |object| match pod {
            "bare" => {}
            "in-stateful-set" => object["metadata"]["ownerReferences"] = owned("StatefulSet", "db"),
            _ => object["metadata"]["ownerReferences"] = owned("ReplicaSet", "web-5d"),
        });
        kubernetes.allow_all();
        kubernetes.deny(denied);
        let a = kubernetes.replica(pod, pod, &nodes.urls(), &[&TIMING[..], &["--kube-lease", pod]].concat()).start();
        let lease =
            eventually("the Lease exists", SOON, || Some(kubernetes.lease(pod)).filter(|lease| !lease.is_null()));
        assert_eq!(lease["metadata"]["ownerReferences"][0]["name"], owner, "{pod}: {lease}");
        let forbidden = kubernetes.asked_from(0).into_iter().filter(|asked| asked.status == 403).count();
        assert_eq!(forbidden, 0, "{pod}");
        drop(a);
    }
}

#[test]
#[ignore = "needs namespaces"]
fn equal_identities_are_warned_of_where_the_lease_shows_them_fake() {
    let (kubernetes, nodes) = (FakeKubernetes::start(), Servers::start(1));
    let args = |uid: &'static str| {
        ["--pod-name", "a", "--pod-namespace", "team-a", "--pod-uid", uid, "--kube-lease", "web", "--ttl", "3s"]
    };
    kubernetes.add_pod("a");
    let options =
        |uid| kubernetes.in_pod(uid, ReplicaOptions::new("same-identity", "host", &nodes.urls()).args(args(uid)));
    let a = options("uid-1").start();
    a.wait_elected(1, SOON);
    wait_until("it is published", SOON, || is_published(&a));
    let b = options("uid-2").start();
    wait_until("b sees that a holds the lock", SOON, || b.leader_json()["holder"] == "host");
    assert!(!b.leads(), "the same identity is not the same owner");
    a.kill9();
    b.wait_elected(1, SOON);
    b.wait_for_message("identities are not unique", 1, SOON);
    wait_until("the Lease names the other pod", SOON, || {
        kubernetes.lease("web")["metadata"]["annotations"]["redleader.dev/pod-uid"] == "uid-2"
    });
}

#[test]
#[ignore = "needs namespaces"]
fn no_secret_is_published_or_logged_fake() {
    let kubernetes = FakeKubernetes::start();
    let nodes: Vec<_> = (0..1)
        .map(|_| {
            let options = test_support::ServerOptions::new().password("p@ss/w:rd#S3cr3t");
            test_support::Server::start(test_support::Flavour::Redis70, options)
        })
        .collect();
    let urls: Vec<String> = nodes.iter().map(|node| format!("redis://{}", node.address())).collect();
    kubernetes.add_pod("a");
    let args = [&TIMING[..], &ALL_PUBLISHERS, &["--log-level", "trace"]].concat();
    let a = kubernetes.replica("job", "a", &urls, &args).env("REDLEADER_REDIS_PASSWORD", "p@ss/w:rd#S3cr3t").start();
    a.wait_elected(1, SOON);
    wait_until("everything is published", SOON, || is_published(&a));
    a.term();
    assert_eq!(a.wait_exit(SOON), 0);
    let published: Vec<Json> = kubernetes.asked_from(0).into_iter().map(|asked| asked.body).collect();
    let log: Vec<Json> = a.log().into_iter().map(|line| line.json).collect();
    let recorded = format!("{published:?} {log:?}");
    assert!(published.len() > 5 && log.len() > 5);
    for secret in ["S3cr3t", "t0ken"] {
        assert!(!recorded.contains(secret), "{secret} in {recorded}");
    }
}

#[test]
#[ignore = "needs namespaces"]
fn the_final_state_is_published_on_sigterm_fake() {
    let (kubernetes, nodes) = (FakeKubernetes::start(), Servers::start(1));
    let a = start(&kubernetes, &nodes, "end", "a", &ALL_PUBLISHERS);
    wait_until("the Lease names it", SOON, || kubernetes.lease("web")["spec"]["holderIdentity"] == "a");
    wait_until("everything is published", SOON, || is_published(&a));
    let began = boot_ms();
    a.term();
    assert_eq!(a.wait_exit(SOON), 0);
    figure("from SIGTERM to exit, all publishers on (fake)", &format!("{} ms", boot_ms() - began));
    assert_eq!(kubernetes.role("a"), "standby");
    assert_eq!(kubernetes.lease("web")["spec"]["holderIdentity"], "");
    assert_eq!(kubernetes.condition("a", "redleader.dev/leader")["reason"], "Shutdown");
    assert_eq!(events(&kubernetes, "a").len(), 2);
    assert!(a.logged("final state not published to Kubernetes in time").is_empty());
}

/// Two node lists without a common node produce two leaders. This is not prevented, and only the Lease reveals it.
#[test]
#[ignore = "needs namespaces"]
fn two_leaders_under_one_lease_are_both_warned_fake() {
    let (kubernetes, nodes) = (FakeKubernetes::start(), Servers::start(2));
    let leaders: Vec<Replica> = ["a", "b"]
        .into_iter()
        .zip(nodes.urls())
        .map(|(pod, url)| {
            kubernetes.add_pod(pod);
            let args = ["--ttl", "500ms", "--node-timeout", "100ms", "--kube-lease", "web"];
            let replica = kubernetes.replica("apart", pod, &[url], &args).start();
            replica.wait_elected(1, SOON);
            wait_until("it is published", SOON, || is_published(&replica));
            replica
        })
        .collect();
    for (leader, other) in leaders.iter().zip(["b", "a"]) {
        let line = leader.wait_for_message("lists differ", 1, SOON);
        assert_eq!((line.text("level"), line.text("holder")), ("WARN", other), "{line:?}");
        assert_eq!(leader.metric("list_mismatch", &[]), 1.0);
    }
    stays_true("both keep reporting it", Duration::from_secs(6), || {
        leaders.iter().all(|leader| leader.metric("list_mismatch", &[]) == 1.0)
    });
    leaders[1].term();
    assert_eq!(leaders[1].wait_exit(SOON), 0);
    wait_until("list_mismatch returns to 0", SOON, || leaders[0].metric("list_mismatch", &[]) == 0.0);
    assert_eq!(leaders[0].logged("lists differ").len(), 1);
}
