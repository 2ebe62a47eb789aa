//! Advice in the messages, which each test then follows.

use serde_json::{Value, json};

use crate::app::{App, named, rejection};

const REDIS: [&str; 4] = ["--redis-secret", "nodes", "--env", "REDLEADER_REDIS=redis://a,redis://b,redis://c"];
const EVENTS: &str = "--env=REDLEADER_KUBE_EVENTS=on";
const USE_REDIS: &str = "stop any replicas first, and use Redis nodes with --redis-secret NAME --env REDLEADER_REDIS=";
const REMOVE_SETTINGS: &str = "remove the REDLEADER_KUBE_ settings";
const OWN_WORKLOAD: &str = "into a workload of its own";

fn with_default_account() -> App {
    App::new().with_pod(json!({"serviceAccountName": null}))
}

fn with_binding(app: App, account: &str) -> App {
    let subjects = json!([{"kind": "ServiceAccount", "name": account}]);
    app.add("rbac.authorization.k8s.io/v1", "RoleBinding", json!({"subjects": subjects}))
}

#[test]
fn a_pod_keeps_the_default_service_account_on_redis_nodes() {
    let bound = with_binding(with_default_account(), "default");
    bound.is_rejected(&[], &["RoleBinding other", "a service account of its own", "to keep default", USE_REDIS]);
    with_default_account().inject(&[]).warns(&["no longer apply", "to keep default", USE_REDIS]);

    let on_redis = bound.inject(&REDIS);
    assert_eq!(on_redis.pod()["serviceAccountName"], Value::Null);
    assert_eq!(on_redis.added("ServiceAccount"), &Value::Null);
    on_redis.does_not_say("to keep default");

    let with_own_account = with_binding(App::new(), "wiki").inject(&[]);
    assert_eq!(with_own_account.pod()["serviceAccountName"], "wiki");
    with_own_account.does_not_say("to keep default");
}

#[test]
fn the_advice_on_the_default_service_account_names_each_setting_that_needs_a_role() {
    let input = with_binding(with_default_account(), "default").json();
    let events_on_redis = [&REDIS[..], &[EVENTS]].concat();
    for (flags, names_redis, names_settings) in
        [(&[][..], true, false), (&[EVENTS], true, true), (&events_on_redis, false, true)]
    {
        let error = rejection(input.as_bytes(), flags);
        assert_eq!(error.contains(USE_REDIS), names_redis, "{error}");
        assert_eq!(error.contains(REMOVE_SETTINGS), names_settings, "{error}");
    }
}

#[test]
fn a_second_singleton_container_gets_its_own_lock_in_a_workload_of_its_own() {
    let mut worker = json!({"name": "worker", "image": "registry.example/worker:1", "command": ["/bin/worker"]});
    let in_one_pod = |worker: &Value| App::new().with_pod(json!({"containers": {"1": worker}}));
    in_one_pod(&worker).is_rejected(&["--container=app"], &["container worker", OWN_WORKLOAD, "another image"]);
    worker["volumeMounts"] = json!([{"name": "data", "mountPath": "/data"}]);
    in_one_pod(&worker).is_rejected(&["--container=app"], &["container worker", OWN_WORKLOAD]);

    let labels = json!({"app": "worker"});
    let volumes = json!([{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]);
    let template = json!({"metadata": {"labels": labels}, "spec": {"containers": [worker], "volumes": volumes}});
    let spec = json!({"selector": {"matchLabels": labels}, "template": template});
    let separate = App::new().add("apps/v1", "Deployment", json!({"metadata": {"name": "worker"}, "spec": spec}));
    let first = separate.inject(&["--workload=wiki"]);
    first.does_not_say(OWN_WORKLOAD);
    let both = first.inject(&["--workload=worker"]);
    both.does_not_say(OWN_WORKLOAD);

    for name in ["wiki", "worker"] {
        let pod = &both.get("Deployment", &format!("{name}-ha"))["spec"]["template"]["spec"];
        assert_eq!(named(&pod["containers"][0]["env"], "REDLEADER_LEASE")["value"], name);
    }
}

#[test]
fn without_a_service_the_summary_says_that_standbys_are_ready() {
    let without_service = App::new().without("Service").inject(&[]);
    without_service.says("standbys are Ready although they do not run the app");
    without_service.says("if a Service selects the pods, add it to the input");
    assert_eq!(without_service.container()["readinessProbe"], Value::Null);

    let with_service = App::new().inject(&[]);
    with_service.does_not_say("standbys are Ready");
    assert!(with_service.setting("PROXY").is_string());
}
