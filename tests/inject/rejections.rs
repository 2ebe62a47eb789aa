//! Input that cannot be made safe or working. Each error names the object, the field and the remedy in one line.

use serde_json::{Value, json};

use crate::app::{App, MANIFESTS, rejection};

const REQUIRED: &str = "requiredDuringSchedulingIgnoredDuringExecution";

#[test]
fn workloads_that_something_else_scales_or_selects() {
    let spec = |spec| App::new().patch("Deployment", json!({"spec": spec}));
    spec(json!({"replicas": 2})).is_rejected(&[], &["Deployment wiki", "spec.replicas", "set it to 1"]);
    spec(json!({"paused": true})).is_rejected(&[], &["spec.paused", "remove it"]);
    let owned = App::new().patch("Deployment", json!({"metadata": {"ownerReferences": [{"controller": true}]}}));
    owned.is_rejected(&[], &["metadata.ownerReferences"]);
    for (kind, target) in [
        ("HorizontalPodAutoscaler", json!({"kind": "Deployment", "name": "wiki"})),
        ("ScaledObject", json!({"name": "wiki"})),
    ] {
        let scaled = App::new().add("example.com/v1", kind, json!({"spec": {"scaleTargetRef": target}}));
        scaled.is_rejected(&[], &[kind, "spec.scaleTargetRef", "remove this autoscaler"]);
    }
    let vertical = |mode: &str| {
        let spec = json!({"targetRef": {"kind": "Deployment", "name": "wiki"}, "updatePolicy": {"updateMode": mode}});
        App::new().add("autoscaling.k8s.io/v1", "VerticalPodAutoscaler", json!({"spec": spec}))
    };
    vertical("Recreate").is_rejected(&[], &["VerticalPodAutoscaler other", "spec.targetRef"]);
    vertical("Off").inject(&[]).says("VerticalPodAutoscaler other makes recommendations");
    let same_labels = json!({"spec": {"template": {"metadata": {"labels": {"app": "wiki", "part": "cache"}}}}});
    let with = |group, kind| App::new().add(group, kind, same_labels.clone());
    with("apps/v1", "Deployment").is_rejected(&["--workload", "wiki"], &["Deployment other", "would wait for them"]);
    with("batch/v1", "Job").inject(&[]);
    let by_number = with("apps/v1", "DaemonSet").with_service_ports(json!([{"port": 8080}]));
    by_number.is_rejected(&[], &["Service wiki", "spec.selector", "DaemonSet other"]);
}

#[test]
fn input_that_has_redleader_or_one_of_its_names() {
    App::new()
        .inject(&[])
        .is_rejected(&[], &["Deployment wiki", "already injected", "pass the original", "helm template"]);
    App::new().with_pod(json!({"initContainers": [{"name": "redleader"}]})).is_rejected(&[], &["already injected"]);
    let taken = json!({"metadata": {"name": "wiki-ha"}});
    App::new().add("v1", "Service", taken.clone()).is_rejected(&[], &["Service wiki-ha", "rename"]);
    App::new().add("v1", "ConfigMap", taken).inject(&[]);
    let lease = App::new().add("coordination.k8s.io/v1", "Lease", json!({"metadata": {"name": "wiki"}}));
    lease.is_rejected(&[], &["Lease wiki", "--env REDLEADER_LEASE=NAME"]);
    lease.inject(&["--env", "REDLEADER_LEASE=wiki-lock"]);
    App::new()
        .with_pod(json!({"volumes": {"1": {"name": "redleader-bin"}}}))
        .is_rejected(&[], &["redleader-bin", "rename"]);
    let port = json!({"ports": {"1": {"name": "redleader", "containerPort": 1}}});
    App::new().with_container(port).is_rejected(&[], &["port name redleader"]);
    App::new().patch("Deployment", json!({"metadata": {"name": "a".repeat(61)}})).is_rejected(&[], &["metadata.name"]);
}

#[test]
fn ports_that_the_proxy_cannot_carry() {
    App::new().with_pod(json!({"hostNetwork": true})).is_rejected(&[], &["hostNetwork", "use a Service"]);
    App::new().with_container(json!({"ports": {"0": {"hostPort": 80}}})).is_rejected(&[], &["hostPort 80"]);
    App::new().with_service_ports(json!({"0": {"protocol": "UDP"}})).is_rejected(&[], &["Service wiki", "UDP port 80"]);
    let headless = App::new().patch("Service", json!({"spec": {"clusterIP": "None"}}));
    headless.is_rejected(&[], &["Service wiki", "spec.clusterIP", "add a Service with a new name", "stays headless"]);
    let usual = json!({"spec": App::new().get("Service", "wiki")["spec"]});
    headless.add("v1", "Service", usual).inject(&[]).says("clients of the headless Service wiki");
    let first_pod = json!({"spec": {"selector": {"statefulset.kubernetes.io/pod-name": "wiki-0"}}});
    App::new().stateful(json!({})).patch("Service", first_pod).is_rejected(&[], &["Service wiki", "spec.selector"]);
    let many: Vec<Value> = (1..=257).map(|port| json!({"port": port})).collect();
    App::new().with_service_ports(many.into()).is_rejected(&[], &["257 ports", "the limit is 256"]);
    App::new().is_rejected(&["--port", "http:80"], &["--port", "use one of 8080"]);
}

#[test]
fn commands_and_hooks_that_would_not_work_under_the_wrapper() {
    let inspect = ["no command", "Entrypoint", "StopSignal", "docker image inspect", "registry.example/wiki:1"];
    App::new().with_container(json!({"command": null})).is_rejected(&[], &inspect);
    for pasted in [r#"["/entrypoint.sh"]"#, "[/entrypoint.sh]", "[/bin/sh,-c,wiki]", "null"] {
        App::new().is_rejected(&["--", pasted, "null"], &["CMD", "separate words"]);
    }
    App::new().inject(&["--", "[", "-e", "/data", "]"]);
    App::new().is_rejected(&["--", "/init"], &["s6-overlay", "own command after `--`"]);
    for (hook, script) in [("preStop", "sleep 5; flush"), ("postStart", "sleep 5")] {
        let lifecycle = json!({hook: {"exec": {"command": ["sh", "-c", script]}}});
        App::new().with_container(json!({"lifecycle": lifecycle})).is_rejected(&[], &[hook, "remove it"]);
    }
    let unknown_port = json!({"livenessProbe": {"httpGet": {"port": "web"}}});
    App::new().with_container(unknown_port).is_rejected(&[], &["livenessProbe", "port"]);
}

#[test]
fn other_containers_that_may_harm_the_leader() {
    let writer = json!({"name": "chown", "volumeMounts": [{"name": "data", "mountPath": "/data"}]});
    let with_writer = App::new().with_pod(json!({"initContainers": [writer]}));
    for app in [with_writer.clone(), with_writer.clone().stateful(json!({}))] {
        app.is_rejected(&[], &["container chown", "volume data", "--allow-on-standbys chown"]);
        assert_eq!(app.inject(&["--allow-on-standbys", "chown"]).pod()["initContainers"][0], writer);
    }
    with_writer.is_rejected(&["--allow-on-standbys", "chwon"], &["no other container chwon", "use chown"]);
    let read_only = json!({"initContainers": {"0": {"volumeMounts": {"0": {"readOnly": true}}}}});
    with_writer.with_pod(read_only).is_rejected(&[], &["container chown", "the leader's app runs: move"]);

    let probed = App::new().with_pod(json!({"containers": {"1": {"name": "exporter", "livenessProbe": {}}}}));
    probed.is_rejected(&[], &["--container", "app, exporter"]);
    probed.is_rejected(&["--container", "app"], &["container exporter", "livenessProbe"]);

    let mounts = json!([{"name": "data", "mountPath": "/data"}]);
    let probe = json!({"tcpSocket": {"port": 80}});
    let both = probed.with_pod(json!({"containers": {"1": {"volumeMounts": mounts, "readinessProbe": probe}}}));
    both.is_rejected(&["--container", "app"], &["volume data", "readinessProbe", "livenessProbe", "Ready"]);
    let allowed = both.inject(&["--container", "app", "--allow-on-standbys", "exporter"]);
    allowed.warns(&["standbys never become Ready", "readinessProbe or livenessProbe", "exporter"]);
}

#[test]
fn storage_and_scheduling_that_fit_only_one_pod() {
    App::new()
        .with_access_mode("ReadWriteOncePod")
        .is_rejected(&[], &["claim data", "ReadWriteOncePod", "move the data"]);
    App::new().with_pod(json!({"volumes": [{"name": "data", "iscsi": {}}]})).is_rejected(&[], &["iscsi volume data"]);
    let deleting = json!({"persistentVolumeClaimRetentionPolicy": {"whenScaled": "Delete"}});
    App::new().stateful(deleting).is_rejected(&[], &["StatefulSet wiki", "whenScaled", "Retain"]);
    App::new().with_pod(json!({"nodeName": "a"})).is_rejected(&[], &["nodeName", "nodeSelector"]);

    let rule =
        |app: &str| json!([{"labelSelector": {"matchLabels": {"app": app}}, "topologyKey": "kubernetes.io/hostname"}]);
    let apart_from = |app| App::new().with_pod(json!({"affinity": {"podAntiAffinity": {REQUIRED: rule(app)}}}));
    apart_from("wiki").is_rejected(&[], &["podAntiAffinity", "make it preferred"]);
    let apart_from_database = apart_from("db").inject(&[]);
    assert_eq!(apart_from_database.pod()["affinity"]["podAntiAffinity"][REQUIRED][0], rule("db")[0]);
    apart_from_database.warns(&["1.32 to 1.36", "five minutes"]);
    App::new().inject(&[]).does_not_say("1.32 to 1.36");
    for windows in [json!({"os": {"name": "windows"}}), json!({"nodeSelector": {"kubernetes.io/os": "windows"}})] {
        App::new().with_pod(windows).is_rejected(&[], &["windows", "only on Linux"]);
    }
    let spread = App::new().with_pod(json!({"topologySpreadConstraints": rule("wiki")}));
    assert_eq!(spread.inject(&[]).pod()["topologySpreadConstraints"], rule("wiki"));
    spread.with_access_mode("ReadWriteOnce").is_rejected(&[], &["topologySpreadConstraints", "ScheduleAnyway"]);
}

#[test]
fn permissions_of_the_default_service_account() {
    let binding = json!({"subjects": [{"kind": "ServiceAccount", "name": "default"}]});
    let app = App::new().add("rbac.authorization.k8s.io/v1", "RoleBinding", binding);
    app.inject(&[]);
    app.with_pod(json!({"serviceAccountName": null})).is_rejected(&[], &["RoleBinding other", "subjects"]);
}

#[test]
fn settings_that_run_would_reject_or_that_break_the_pod() {
    for (setting, words) in [
        ("REDLEADER_TTL=2s", ["REDLEADER_TTL", "at least 5s with REDLEADER_LEASE"]),
        ("REDLEADER_REDIS=http://a", ["REDLEADER_REDIS", "redis://"]),
        ("REDLEADER_TLL=9s", ["--env", "did you mean REDLEADER_TTL?"]),
        ("TITLE=a", ["--env", "REDLEADER_NAME=VALUE"]),
        ("REDLEADER_LISTEN=127.0.0.1:9797", ["REDLEADER_LISTEN", "all addresses"]),
        ("REDLEADER_LISTEN=:8080", ["REDLEADER_LISTEN", "the app's port"]),
        ("REDLEADER_CONTROL=off", ["REDLEADER_CONTROL", "preStop"]),
        ("REDLEADER_PROXY=http:1=2", ["REDLEADER_PROXY", "--port"]),
        ("REDLEADER_LEASE=other/wiki", ["REDLEADER_LEASE", "namespace"]),
        ("REDLEADER_KUBE_LABEL=$(A)", ["REDLEADER_KUBE_LABEL", "literal"]),
    ] {
        App::new().is_rejected(&["--env", setting], &words);
    }
    for setting in ["REDLEADER_REDIS=redis://a,redis://:S3cr3t@b", "REDLEADER_REDIS_PASSWORD=S3cr3t"] {
        let error = rejection(MANIFESTS.as_bytes(), &["--env", setting]);
        assert!(error.contains("from a Secret") && !error.contains("S3cr3t"), "{error}");
    }
    let too_long = App::new().with_pod(json!({"terminationGracePeriodSeconds": 1_000_000}));
    too_long.is_rejected(&[], &["REDLEADER_STOP_TIMEOUT", "the pod's terminationGracePeriodSeconds"]);
    for flags in
        [["--image", "a b"], ["--kind", "daemonset"], ["--replicas", "-1"], ["--port", "80"], ["--access-mode", "x"]]
    {
        App::new().is_rejected(&flags, &flags[..1]);
    }
}

#[test]
fn all_problems_are_reported_at_once_and_a_wrong_type_is_never_overwritten() {
    let app = App::new().with_pod(json!({"hostNetwork": true})).with_container(json!({"command": Value::Null}));
    assert_eq!(rejection(app.json().as_bytes(), &["--env", "REDLEADER_TTL=x"]).lines().count(), 3);
    let map = App::new().with_container(json!({"env": {"TITLE": "a"}}));
    map.is_rejected(&[], &["Deployment wiki", "spec.template.spec.containers[0].env must be a list"]);
}

#[test]
fn a_grpc_probe_is_rejected_unless_a_check_replaces_it() {
    let with_grpc = |field: &str| App::new().with_container(json!({field: {"httpGet": null, "grpc": {"port": 9000}}}));
    for field in ["startupProbe", "readinessProbe", "livenessProbe"] {
        with_grpc(field).is_rejected(&[], &[field, "is a grpc probe", "exec", "tcpSocket"]);
        with_grpc(field).without("Service").is_rejected(&[], &[field, "is a grpc probe"]);
    }

    let replaced = with_grpc("livenessProbe").inject(&["--env=REDLEADER_LIVENESS_CHECK=exec:grpc_health_probe"]);
    assert_eq!(replaced.setting("LIVENESS_CHECK"), "exec:grpc_health_probe");
}
