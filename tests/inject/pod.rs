//! The added Deployment and its pod.

use serde_json::{Value, json};

use crate::app::{App, MANIFESTS, command, feed, named};

#[test]
fn the_original_only_loses_its_replica_and_the_new_pods_wait_for_it() {
    let input = App::new();
    let output = input.inject(&[]);
    let stopped = input.patch("Deployment", json!({"spec": {"replicas": 0}}));
    assert_eq!(output.get("Deployment", "wiki"), stopped.get("Deployment", "wiki"));

    let spec = &output.added("Deployment")["spec"];
    let mut labels = json!({"app": "wiki", "redleader.dev/workload": "wiki-ha"});
    assert_eq!(spec["selector"]["matchLabels"], labels);
    labels["redleader.dev/lock-id"] = "lease-0b1d31a1".into();
    assert_eq!(spec["template"]["metadata"]["labels"], labels);
    assert_eq!(spec["replicas"], 2);
    assert_eq!(spec["strategy"]["rollingUpdate"], json!({"maxSurge": "100%", "maxUnavailable": 0}));
    let expressions = json!([
        {"key": "redleader.dev/workload", "operator": "DoesNotExist"},
        {"key": "pod-template-hash", "operator": "Exists"},
    ]);
    let selector = json!({"matchLabels": {"app": "wiki"}, "matchExpressions": expressions});
    let terms = &output.pod()["affinity"]["podAntiAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"];
    assert_eq!(*terms, json!([{"labelSelector": selector, "topologyKey": "kubernetes.io/os"}]));
    output.says("a rollout runs 4 pods, which request 1000m of CPU and 2048Mi of memory");
}

#[test]
fn replicas_follow_the_flag_or_a_stopped_original() {
    let stopped = App::new().patch("Deployment", json!({"spec": {"replicas": 0}}));
    assert_eq!(stopped.inject(&[]).added("Deployment")["spec"]["replicas"], 0);
    assert_eq!(stopped.inject(&["--replicas", "3"]).added("Deployment")["spec"]["replicas"], 3);
}

#[test]
fn an_exported_workload_passes_on_nothing_that_the_server_has_set() {
    let annotations = json!({"deployment.kubernetes.io/revision": "3", "meta.helm.sh/release-name": "w", "team": "a"});
    let metadata = json!({"namespace": "shop", "uid": "1", "resourceVersion": "7", "annotations": annotations});
    let output = App::new().patch("Deployment", json!({"metadata": metadata, "status": {"replicas": 1}})).inject(&[]);
    let labels = json!({"app": "wiki", "redleader.dev/workload": "wiki-ha"});
    let expected = json!({"name": "wiki-ha", "namespace": "shop", "labels": labels, "annotations": {"team": "a"}});
    assert_eq!(output.added("Deployment")["metadata"], expected);
    assert_eq!(output.added("Deployment")["status"], Value::Null);
    assert_eq!(output.added("RoleBinding")["subjects"][0]["namespace"], "shop");
    output.says("the next upgrade of the Helm release w undoes these changes");
}

#[test]
fn no_rewritten_object_keeps_its_resource_version() {
    let version = json!({"metadata": {"resourceVersion": "7"}});
    let policy = json!({"spec": {"ingress": [{"ports": [{"port": 8080}]}]}});
    let budget = json!({"spec": {"maxUnavailable": 1, "selector": {"matchLabels": {"app": "wiki"}}}});
    let app = App::new().with_service_ports(json!([{"port": 8080}])).with_access_mode("ReadWriteOnce");
    let app = app.add("networking.k8s.io/v1", "NetworkPolicy", policy).add("policy/v1", "PodDisruptionBudget", budget);
    let kinds = ["Deployment", "Service", "NetworkPolicy", "PodDisruptionBudget", "PersistentVolumeClaim"];
    let output = kinds.iter().fold(app, |app, kind| app.patch(kind, version.clone())).inject(&[]);
    assert!(!output.json().contains("resourceVersion"), "{}", output.json());
}

#[test]
fn all_added_objects_get_the_sync_wave_and_none_a_policy_that_keeps_it() {
    let annotations = json!({
        "argocd.argoproj.io/sync-wave": "-1",
        "argocd.argoproj.io/sync-options": "Prune=false,ServerSideApply=true",
        "helm.sh/resource-policy": "keep",
        "kustomize.toolkit.fluxcd.io/prune": "disabled",
    });
    let app = App::new().patch("Deployment", json!({"metadata": {"annotations": annotations}}));
    let app = app.with_pod(json!({"serviceAccountName": null}));
    let output = app.add("networking.k8s.io/v1", "NetworkPolicy", json!({"spec": {}})).inject(&[]);
    let mut expected = json!({"argocd.argoproj.io/sync-wave": "-1"});
    for kind in ["ServiceAccount", "Role", "RoleBinding", "Service", "NetworkPolicy", "PodDisruptionBudget"] {
        assert_eq!(output.added(kind)["metadata"]["annotations"], expected, "{kind}");
    }
    expected["argocd.argoproj.io/sync-options"] = "ServerSideApply=true".into();
    assert_eq!(output.added("Deployment")["metadata"]["annotations"], expected);
    assert_eq!(output.get("Deployment", "wiki")["metadata"]["annotations"], annotations);
    output.says("helm.sh/resource-policy does not keep wiki-ha from being deleted");
}

#[test]
fn the_pods_select_linux_nodes() {
    let output = App::new().with_pod(json!({"nodeSelector": {"disk": "ssd"}})).inject(&[]);
    assert_eq!(output.pod()["nodeSelector"], json!({"disk": "ssd", "kubernetes.io/os": "linux"}));
}

#[test]
fn the_default_container_of_kubectl_is_the_app() {
    let app = App::new().with_pod(json!({"containers": {"1": {"name": "worker", "command": ["/work"]}}}));
    let app = app.with_pod_annotations(json!({"kubectl.kubernetes.io/default-container": "app"}));
    assert_eq!(app.inject(&["--allow-on-standbys", "worker"]).container()["args"][0], "/bin/wiki");
    let output = app.inject(&["--container", "worker", "--allow-on-standbys", "app"]);
    assert_eq!(output.pod()["containers"][1]["args"], json!(["/work"]));
}

#[test]
fn the_arguments_follow_the_command_which_stays_text() {
    assert_eq!(App::new().inject(&[]).container()["args"], json!(["/bin/wiki", "--data", "/data"]));
    let output = App::new().with_container(json!({"command": null})).inject(&["--", "sh", "-c", "echo $(date) $$"]);
    assert_eq!(output.container()["args"], json!(["sh", "-c", "echo $$(date) $$$$", "--data", "/data"]));
    App::new().inject(&["--", "/other"]).says("replaces the command of the container app");
}

#[test]
fn the_app_stops_as_under_the_kubelet() {
    let usual = App::new().inject(&[]);
    assert_eq!((usual.setting("STOP_TARGET"), usual.setting("STOP_TIMEOUT")), (&json!("program"), &json!("30s")));
    let slow = App::new().with_pod(json!({"terminationGracePeriodSeconds": 600})).inject(&[]);
    assert_eq!(slow.setting("STOP_TIMEOUT"), "600s");
    // The pod outlasts its own app's stop, and holds requests during that of another leader.
    assert!(slow.pod()["terminationGracePeriodSeconds"].as_u64().unwrap() > 1200);

    for hook in [
        json!({"sleep": {"seconds": 12}}),
        json!({"exec": {"command": ["/bin/sleep", "12"]}}),
        json!({"exec": {"command": ["sh", "-c", "sleep 12s\n"]}}),
    ] {
        let lifecycle = json!({"preStop": hook, "stopSignal": "SIGQUIT"});
        let output = App::new().with_container(json!({"lifecycle": lifecycle})).inject(&[]);
        assert_eq!(
            (output.setting("ROUTING_DELAY"), output.setting("STOP_SIGNAL")),
            (&json!("12s"), &json!("SIGQUIT"))
        );
    }
}

#[test]
fn probes_become_checks_on_the_port_of_the_app() {
    let output = App::new().inject(&[]);
    let on = |path| json!({"path": path, "port": 8080});
    assert_eq!(output.check("LIVENESS_CHECK"), json!({"httpGet": on("/healthz"), "initialDelaySeconds": 60}));
    assert_eq!(output.check("READINESS_CHECK"), json!({"httpGet": on("/ready")}));
    assert_eq!(output.check("PROXY_STARTUP_CHECK"), Value::Null);
    output.says("the app has 90s to start");

    let startup = json!({"exec": {"command": ["test", "$(TITLE)", "$$(TITLE)", "$(OTHER)", "$X"]}});
    let output = App::new().with_container(json!({"startupProbe": startup})).inject(&[]);
    let escaped = json!(["test", "Café", "$$(TITLE)", "$$(OTHER)", "$$X"]);
    assert_eq!(output.check("PROXY_STARTUP_CHECK")["exec"]["command"], escaped);
    assert_eq!(output.check("READINESS_CHECK"), json!({"httpGet": on("/ready")}));
}

#[test]
fn a_check_keeps_the_grace_period_of_its_probe() {
    let probe = json!({"tcpSocket": {"port": 8080}, "terminationGracePeriodSeconds": 2});
    let app = App::new().with_container(json!({"livenessProbe": null}));
    let output = app.with_container(json!({"startupProbe": probe, "livenessProbe": probe})).inject(&[]);
    assert_eq!((output.check("PROXY_STARTUP_CHECK"), output.check("LIVENESS_CHECK")), (probe.clone(), probe));
}

#[test]
fn an_invalid_readiness_probe_is_named() {
    let app = App::new().with_container(json!({"readinessProbe": {"httpGet": {"port": "unknown"}}}));
    app.is_rejected(&[], &["REDLEADER_READINESS_CHECK", "the pod's readinessProbe"]);
}

#[test]
fn a_failure_ends_the_container_unless_the_user_has_chosen_a_policy() {
    for (flags, exit_on_failure, on_exit) in [
        (&[][..], json!("on"), "release"),
        (&["--env=REDLEADER_ON_EXIT=release"], Value::Null, "release"),
        (&["--env=REDLEADER_ON_EXIT=restart"], Value::Null, "restart"),
        (&["--env=REDLEADER_EXIT_ON_FAILURE=off"], json!("off"), "release"),
    ] {
        for app in [App::new(), App::new().without("Service")] {
            let output = app.inject(flags);
            assert_eq!(output.setting("EXIT_ON_FAILURE"), &exit_on_failure, "{flags:?}");
            assert_eq!(output.setting("ON_EXIT"), on_exit, "{flags:?}");
        }
    }
}

#[test]
fn the_drain_is_short_whatever_the_grace_period() {
    let app = App::new().with_pod(json!({"terminationGracePeriodSeconds": 300}));
    assert_eq!(app.inject(&[]).setting("PROXY_DRAIN_TIMEOUT"), "5s");
    assert_eq!(app.inject(&["--env=REDLEADER_PROXY_DRAIN_TIMEOUT=1m"]).setting("PROXY_DRAIN_TIMEOUT"), "1m");
    assert_eq!(app.without("Service").inject(&[]).setting("PROXY_DRAIN_TIMEOUT"), &Value::Null);
}

#[test]
fn the_tag_of_the_image_changes_nothing_else() {
    let with_tag = |tag: &str| {
        let image = format!("redleader:{tag}");
        let output = App::new().inject(&["--image", &image]);
        json!([output.objects, output.summary]).to_string().replace(&image, "IMAGE")
    };
    for tag in ["0.5.0", "v0.6", "0.6.0@sha256:0123"] {
        assert_eq!(with_tag(tag), with_tag("latest"));
    }
}

#[test]
fn without_a_service_the_pods_get_only_the_wrapper() {
    let output = App::new().without("Service").inject(&[]);
    assert_eq!((output.setting("PROXY"), output.added("Service")), (&Value::Null, &Value::Null));
    assert_eq!(output.container()["readinessProbe"], Value::Null);
    for check in ["LIVENESS_CHECK", "READINESS_CHECK"] {
        assert_eq!(output.check(check)["httpGet"]["host"], "$(POD_PROBE_IP)");
    }
    assert_eq!(named(&output.container()["env"], "POD_PROBE_IP")["valueFrom"]["fieldRef"]["fieldPath"], "status.podIP");
}

#[test]
fn settings_come_from_the_flag_the_container_and_its_sources() {
    let env = json!([{"name": "POD_NAME", "value": "mine"}, {"name": "REDLEADER_ON_EXIT", "value": "restart"},
        {"name": "REDLEADER_TTL", "value": "20s"}]);
    let output = App::new().with_container(json!({"env": env})).inject(&["--env", "REDLEADER_TTL=30s"]);
    assert_eq!((output.setting("TTL"), output.setting("ON_EXIT")), (&json!("30s"), &json!("restart")));
    assert_eq!(named(&output.container()["env"], "POD_NAME")["value"], "mine");

    let from_secret = json!([{"name": "REDLEADER_REDIS", "valueFrom": {"secretKeyRef": {"name": "r", "key": "u"}}},
        {"name": "REDLEADER_REDIS_CA_FILE", "value": "/only/in/the/pod"}]);
    let source = json!([{"secretRef": {"name": "other"}, "prefix": "REDLEADER_"}]);
    let secret = json!({"stringData": {"REDIS": "redis://a"}});
    for app in [
        App::new().with_container(json!({"env": from_secret})),
        App::new().with_container(json!({"envFrom": source})).add("v1", "Secret", secret),
    ] {
        let output = app.inject(&[]);
        assert_eq!(output.setting("LOCK"), "redleader:$(REDLEADER_POD_NAMESPACE)/wiki");
        assert_eq!((output.setting("LEASE"), output.added("Role")), (&Value::Null, &Value::Null));
    }
}

#[test]
fn the_environment_of_the_command_itself_changes_nothing() {
    let plain = feed(&mut command(&[]), MANIFESTS.as_bytes());
    let variables = [("REDLEADER_TTL", "x"), ("REDLEADER_REDIS", "redis://a"), ("KUBECONFIG", "/dev/stdin")];
    let output = feed(command(&[]).envs(variables), MANIFESTS.as_bytes());
    assert!(output.status.success() && output.stdout == plain.stdout, "{output:?}");
    assert!(String::from_utf8_lossy(&output.stderr).contains("REDLEADER_REDIS is set for this command, and not for"));
}

#[test]
fn the_role_covers_only_the_lease_unless_a_setting_publishes() {
    let leases = |verbs: Value| json!({"apiGroups": ["coordination.k8s.io"], "resources": ["leases"], "verbs": verbs});
    let mut own = leases(json!(["get", "watch", "update"]));
    own["resourceNames"] = json!(["wiki"]);
    let output = App::new().inject(&[]);
    assert_eq!(output.added("Role")["rules"], json!([leases(json!(["create"])), own]));
    assert_eq!(output.added("RoleBinding")["subjects"], json!([{"kind": "ServiceAccount", "name": "wiki"}]));
    assert_eq!(output.added("ServiceAccount"), &Value::Null);
    let labelled = App::new().inject(&["--env", "REDLEADER_KUBE_LABEL=on"]);
    assert_eq!(labelled.added("Role")["rules"][0]["resources"], json!(["pods"]));
}

#[test]
fn the_default_service_account_is_replaced() {
    for name in [Value::Null, json!("default")] {
        let output = App::new().with_pod(json!({"serviceAccountName": name})).inject(&[]);
        assert_eq!(output.pod()["serviceAccountName"], "wiki-ha");
        assert_eq!(output.added("RoleBinding")["subjects"][0]["name"], "wiki-ha");
        assert!(output.added("ServiceAccount").is_object());
        output.warns(&["the cloud identity, the pull secrets and RBAC permissions of default no longer apply"]);
    }
}

#[test]
fn a_token_is_mounted_only_if_the_pod_may_lack_one() {
    let off = json!({"automountServiceAccountToken": false});
    let on = json!({"automountServiceAccountToken": true});
    let hook = json!({"metadata": {"annotations": {"helm.sh/hook": "pre-install"}}});
    let lasting = json!({"metadata": {"name": "wiki"}, "automountServiceAccountToken": false});
    for (app, seconds) in [
        (App::new(), Value::Null),
        (App::new().patch("ServiceAccount", off.clone()).with_pod(on), Value::Null),
        (App::new().patch("ServiceAccount", off.clone()), json!(3600)),
        (App::new().with_pod(off), json!(3600)),
        (App::new().without("ServiceAccount"), json!(3607)),
        (App::new().patch("ServiceAccount", hook.clone()), json!(3607)),
        (App::new().patch("ServiceAccount", hook).add("v1", "ServiceAccount", lasting), json!(3600)),
    ] {
        let output = app.inject(&[]);
        let token = &named(&output.pod()["volumes"], "redleader-token")["projected"]["sources"][0];
        assert_eq!(token["serviceAccountToken"]["expirationSeconds"], seconds);
        assert_eq!(named(&output.container()["volumeMounts"], "redleader-token").is_null(), seconds.is_null());
    }
}

#[test]
fn the_installer_and_the_capabilities_fit_the_pod() {
    let as_root = App::new().with_pod(json!({"securityContext": {"runAsUser": 0}})).inject(&[]);
    assert_eq!(as_root.pod()["initContainers"][0]["securityContext"]["runAsNonRoot"], Value::Null);
    assert_eq!(App::new().inject(&[]).pod()["initContainers"][0]["securityContext"]["runAsNonRoot"], true);

    for (given, expected) in [
        (json!({"drop": ["ALL"]}), json!({"drop": ["ALL"]})),
        (json!({"drop": ["all"], "add": ["SETUID"]}), json!({"drop": ["all"], "add": ["SETUID", "KILL"]})),
        (json!({"drop": ["KILL", "MKNOD"]}), json!({"drop": ["MKNOD"], "add": ["KILL"]})),
    ] {
        let output = App::new().with_container(json!({"securityContext": {"capabilities": given}})).inject(&[]);
        assert_eq!(output.container()["securityContext"]["capabilities"], expected);
    }
}

#[test]
fn a_second_workload_can_be_injected_into_the_output() {
    let mut other = App::new().get("Deployment", "wiki").clone();
    other["metadata"]["name"] = "worker".into();
    other["spec"]["selector"]["matchLabels"]["app"] = "worker".into();
    other["spec"]["template"]["metadata"]["labels"]["app"] = "worker".into();
    let both = App::new().add("apps/v1", "Deployment", other);
    both.is_rejected(&[], &["--workload", "deployment/wiki, deployment/worker"]);
    let output = both.inject(&["--workload", "wiki"]).inject(&["--workload", "Deployment/worker"]);
    assert!(output.added("Deployment").is_object() && output.get("Deployment", "worker-ha").is_object());
}
