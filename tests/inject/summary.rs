//! The order and the length of the summary.

use serde_json::{Value, json};

use crate::app::{App, MANIFESTS, command, feed};

#[test]
fn it_begins_with_the_three_outages_and_the_flag_that_improves_each() {
    let one_node = App::new().with_access_mode("ReadWriteOnce");
    let on_redis = ["--env=REDLEADER_REDIS=redis://a", "--redis-secret=nodes", "--kind=statefulset"];
    let lease = "stop any replicas first, and use Redis nodes with --redis-secret";
    for (app, flags, expected) in [
        (App::new(), &[][..], [lease, "a standby takes over", "a standby on another one takes over after about 15s"]),
        (App::new(), &["--replicas=1"], ["stops within 15s", "--replicas 2", "--replicas 2"]),
        (App::new(), &on_redis, ["keeps running", "a standby takes over", "a majority of the Redis nodes"]),
        (one_node.clone(), &[], [lease, "--kind statefulset", "the ReadWriteOnce claim data"]),
        (one_node, &on_redis, ["keeps running", "have moved together", "until you fence"]),
    ] {
        let summary = app.inject(flags).summary;
        let beginnings = ["in an API server outage: ", "in a drain ", "at the loss of a Kubernetes node: "];
        for ((line, beginning), words) in summary.lines().skip(1).zip(beginnings).zip(expected) {
            assert!(line.starts_with(beginning) && line.contains(words), "{words:?} in {line}");
        }
    }
}

#[test]
fn it_has_the_command_that_stops_the_app() {
    App::new().inject(&[]).says("kubectl scale deployment/wiki-ha --replicas=0");
    App::new().inject(&["--kind=statefulset"]).says("kubectl scale statefulset/wiki-ha --replicas=0");
}

/// The objects have the features of Bitnami's PostgreSQL chart with its default values.
#[test]
fn for_a_database_it_has_dangerous_warnings_first_and_at_most_15_entries() {
    let selector = json!({"matchLabels": {"app": "wiki"}});
    let probe = json!({"httpGet": null, "exec": {"command": ["pg_isready"]}});
    let resources = json!({"limits": {"cpu": "150m", "memory": "192Mi"}});
    let ports = json!([{"name": "tcp-postgresql", "port": 5432}]);
    let headless =
        json!({"clusterIP": "None", "publishNotReadyAddresses": true, "selector": {"app": "wiki"}, "ports": ports});
    let policy = json!({"podSelector": selector, "egress": [{}], "ingress": [{"ports": [{"port": 5432}]}]});
    let volumes = json!([{"name": "empty-dir", "emptyDir": {}}, {"name": "dshm", "emptyDir": {"medium": "Memory"}}]);
    let output = App::new()
        .with_container(json!({"readinessProbe": probe, "livenessProbe": probe, "resources": resources}))
        .with_pod(json!({"automountServiceAccountToken": false}))
        .with_service_ports(ports)
        .stateful(json!({}))
        .patch("StatefulSet", json!({"spec": {"template": {"spec": {"volumes": volumes}}}}))
        .add("v1", "Service", json!({"spec": headless}))
        .add("networking.k8s.io/v1", "NetworkPolicy", json!({"spec": policy}))
        .add("policy/v1", "PodDisruptionBudget", json!({"spec": {"selector": selector, "maxUnavailable": 1}}))
        .inject(&["--port=tcp:5432"]);

    let lines: Vec<&str> = output.summary.lines().skip(1).collect();
    assert!(lines.len() <= 15, "{}", output.summary);
    let in_order =
        ["pod's own address", "gets a service account token", "wiki-0 no longer", "headless", "minor differences"];
    for (line, words) in lines[3..].iter().zip(in_order) {
        assert!(line.contains(words), "{words:?} in {}", output.summary);
    }
    assert!(lines[7].contains("volumes empty-dir, dshm") && lines[7].contains("maxUnavailable 100%"), "{}", lines[7]);
}

#[test]
fn it_has_the_result_as_its_heading_and_fits_a_terminal() {
    let summary = String::from_utf8(feed(&mut command(&[]), MANIFESTS.as_bytes()).stderr).unwrap();
    assert!(summary.starts_with("injected: Deployment wiki gets 0 replicas"), "{summary}");
    assert!(summary.lines().all(|line| line.len() <= 80), "{summary}");
}

#[test]
fn it_has_a_start_limit_only_if_a_probe_enforces_one() {
    let app = App::new().with_container(json!({"livenessProbe": null}));
    app.inject(&[]).says("the app has unlimited time to start");
    let probe = json!({"tcpSocket": {"port": 8080}, "failureThreshold": 9});
    app.with_container(json!({"startupProbe": probe})).inject(&[]).says("the app has 90s to start");
}

#[test]
fn it_warns_of_a_dropped_update_strategy() {
    let with = |strategy| App::new().stateful(json!({"updateStrategy": strategy})).inject(&[]);
    with(json!({"type": "OnDelete"})).warns(&["OnDelete is dropped"]);
    with(json!({"rollingUpdate": {"partition": 1}})).warns(&["partition is dropped"]);
    with(json!({"type": "RollingUpdate", "rollingUpdate": {"partition": 0}})).does_not_say("is dropped");
}

#[test]
fn it_reserves_the_peer_port_for_the_replicas_whether_or_not_it_sees_a_policy() {
    let rules = json!({"spec": {"rules": [{"to": [{"operation": {"ports": ["8080"]}}]}]}});
    for app in [App::new(), App::new().add("security.istio.io/v1", "AuthorizationPolicy", rules)] {
        let output = app.inject(&[]);
        output.says("the replicas, and nobody else, reach each other on the peer port 9798");
        assert_eq!(output.summary.matches("peer port").count(), 1, "{}", output.summary);
    }
    App::new().without("Service").inject(&[]).does_not_say("peer port");
}

const LOST_PROTECTION: &str = "causes an outage until you roll back";

fn with_strategy(strategy: Value) -> App {
    with_default_strategy().patch("Deployment", json!({"spec": {"strategy": strategy}}))
}

fn with_default_strategy() -> App {
    App::new().patch("Deployment", json!({"spec": {"strategy": null}}))
}

#[test]
fn it_warns_if_a_rolling_update_kept_the_old_pod_while_the_new_one_crashed() {
    let startup_only = json!({"readinessProbe": null, "startupProbe": {"tcpSocket": {"port": 8080}}});
    for app in [
        with_default_strategy(),
        with_default_strategy().with_container(startup_only),
        with_default_strategy().without("Service"),
        with_default_strategy().patch("Deployment", json!({"spec": {"replicas": 0}})),
        with_strategy(json!({"type": "RollingUpdate"})),
        with_strategy(json!({"rollingUpdate": {"maxSurge": 1, "maxUnavailable": 0}})),
        with_strategy(json!({"rollingUpdate": {"maxSurge": "1%", "maxUnavailable": "99%"}})),
    ] {
        app.inject(&[]).warns(&["no longer keeps the old pod", LOST_PROTECTION]);
    }
    with_default_strategy().inject(&["--kind=statefulset"]).warns(&[LOST_PROTECTION]);
}

#[test]
fn it_does_not_warn_if_a_crashing_version_already_caused_an_outage() {
    for app in [
        with_strategy(json!({"type": "Recreate"})),
        with_strategy(json!({"rollingUpdate": {"maxUnavailable": 1}})),
        with_strategy(json!({"rollingUpdate": {"maxUnavailable": "100%"}})),
        // If both fields round to 0, Kubernetes lets one pod be unavailable.
        with_strategy(json!({"rollingUpdate": {"maxSurge": 0}})),
        with_strategy(json!({"rollingUpdate": {"maxSurge": "0%", "maxUnavailable": "50%"}})),
        with_default_strategy().with_container(json!({"readinessProbe": null})),
        App::new().stateful(json!({"updateStrategy": {"type": "RollingUpdate"}})),
    ] {
        app.inject(&[]).does_not_say(LOST_PROTECTION);
    }
}
