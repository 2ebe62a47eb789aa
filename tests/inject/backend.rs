//! The choice of the lock.

use serde_json::{Value, json};

use crate::app::{App, named, rejection};

const NODES: &str = "--env=REDLEADER_REDIS=redis://a,redis://b,redis://c";

#[test]
fn the_redis_secret_is_mounted_and_fixes_the_backend_in_the_selector() {
    let with_env = App::new().inject(&[NODES]);
    let labels = json!({"app": "wiki", "redleader.dev/workload": "wiki-ha", "redleader.dev/backend": "redis"});
    for (flag, kind) in [("--kind=deployment", "Deployment"), ("--kind=statefulset", "StatefulSet")] {
        let output = App::new().inject(&[NODES, "--redis-secret", "nodes", flag]);
        let spec = &output.added(kind)["spec"];
        assert_eq!(spec["selector"]["matchLabels"], labels);
        assert_eq!(spec["template"]["metadata"]["labels"]["redleader.dev/backend"], "redis");
        let pod = &spec["template"]["spec"];
        assert_eq!(named(&pod["volumes"], "redleader-redis")["secret"]["secretName"], "nodes");
        assert_eq!(output.added("Role"), &Value::Null);
    }
    // Without the flag, an existing install keeps its selector.
    assert_eq!(
        with_env.added("Deployment")["spec"]["selector"],
        App::new().inject(&[]).added("Deployment")["spec"]["selector"]
    );
}

#[test]
fn the_redis_secret_needs_addresses_and_must_be_the_only_password() {
    App::new().is_rejected(&["--redis-secret", "nodes"], &["--redis-secret", "--env REDLEADER_REDIS="]);
    let flags = [NODES, "--redis-secret", "other"];
    let own = json!({"env": [{"name": "REDLEADER_REDIS_PASSWORD", "valueFrom": {"secretKeyRef": {"key": "a"}}}]});
    App::new().with_container(own).is_rejected(&flags, &["--redis-secret and REDLEADER_REDIS_PASSWORD", "remove one"]);
    let with_key = |key: &str| App::new().add("v1", "Secret", json!({"stringData": {key: "S3cr3t"}}));
    with_key("redis-password").is_rejected(&flags, &["Secret other has no key password"]);
    with_key("password").inject(&flags);

    let taken = App::new().with_pod(json!({"volumes": {"1": {"name": "redleader-redis"}}}));
    taken.is_rejected(&flags, &["redleader-redis", "rename"]);
    taken.inject(&[NODES]);
    let error = rejection(App::new().json().as_bytes(), &[NODES, "--redis-secret", "S3cr3t!"]);
    assert!(error.contains("--redis-secret: must be the name of a Secret") && !error.contains("S3cr3t"), "{error}");
}

#[test]
fn a_role_that_names_the_lease_of_the_lock_gets_a_warning() {
    let with = |kind, resource: &str| {
        let rule = json!({"resources": [resource], "resourceNames": ["wiki"], "verbs": ["update"]});
        App::new().add("rbac.authorization.k8s.io/v1", kind, json!({"rules": [rule]}))
    };
    for kind in ["Role", "ClusterRole"] {
        let output = with(kind, "leases").inject(&[]);
        output.warns(&[&format!("{kind} other names the Lease wiki"), "REDLEADER_LEASE", "stop all replicas"]);
        assert_eq!(output.setting("LEASE"), "wiki");
    }
    with("Role", "leases").inject(&["--env=REDLEADER_LEASE=wiki-lock"]).does_not_say("names the Lease");
    with("Role", "leases").inject(&[NODES]).does_not_say("names the Lease");
    with("Role", "configmaps").inject(&[]).does_not_say("names the Lease");
}

#[test]
fn a_selector_that_the_user_sets_gets_its_permissions() {
    let output = App::new().inject(&[NODES, "--env=REDLEADER_KUBE_SERVICE_SELECTOR=app=wiki"]);
    assert_eq!(
        output.added("Role")["rules"],
        json!([{"apiGroups": [""], "resources": ["pods"], "verbs": ["get", "watch"]}])
    );
}
