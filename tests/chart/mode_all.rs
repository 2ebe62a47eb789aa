//! Checks the objects, the rejections and the notes of mode `all`. These tests need Helm, but no cluster.

use serde_json::{Value, json};

use crate::compatibility::{MAIN, OWN, render};
use crate::defaults::notes;
use crate::handover::object;
use crate::probes::{self, variable};
use test_support::example_chart;

const APP: &str = "mode=all,app.image=web,app.port=8080,proxy.enabled=false";
const INGRESS: &str = "ingress.enabled=true,ingress.hosts[0].host=app.example.com";
const ROUTE: &str = "httpRoute.enabled=true,httpRoute.parentRefs[0].name=gateway";

/// Returns the values of an app with a readiness probe and a preStop hook, with these further ones in place of theirs.
fn values(app: &Value, others: &Value) -> Value {
    let mut values = json!({"mode": "all", "wrap": {"enabled": false}, "app": {
        "readinessProbe": {"httpGet": {"port": 8080}},
        "lifecycle": {"preStop": {"sleep": {"seconds": 5}}},
    }});
    values["app"].as_object_mut().unwrap().extend(app.as_object().unwrap().clone());
    values.as_object_mut().unwrap().extend(others.as_object().unwrap().clone());
    values
}

#[test]
#[ignore = "needs helm"]
fn nothing_in_a_pod_waits_for_the_election() {
    for chart in [MAIN, OWN] {
        let output = probes::render(chart, &[&values(&json!({}), &json!({"rolloutHandover": true}))]).unwrap();
        let deployment = &object(&output, "kind: Deployment")["spec"];
        assert_eq!(deployment["strategy"], Value::Null);
        assert_eq!(deployment["progressDeadlineSeconds"], Value::Null);

        let pod = &deployment["template"]["spec"];
        assert_eq!(pod["readinessGates"], Value::Null);
        assert_eq!(pod["initContainers"][0]["name"], "redleader");
        assert_eq!(pod["initContainers"][0]["readinessProbe"], Value::Null);

        assert_eq!(variable(&output, "REDLEADER_HANDOVER_DELAY"), "0s");
        assert_eq!(variable(&output, "REDLEADER_APP_READINESS_PROBE")["httpGet"]["port"], 8080);
        for absent in ["REDLEADER_GRACE", "REDLEADER_REVISION", "REDLEADER_KUBE_", "serviceAccountToken"] {
            assert!(!pod.to_string().contains(absent), "{chart} has {absent}: {pod}");
        }
    }
}

#[test]
#[ignore = "needs helm"]
fn the_replicas_get_a_label_and_a_role_only_on_request() {
    for chart in [MAIN, OWN] {
        for (value, publishes) in [("publish.label=false", false), ("publish.label=true", true)] {
            let manifest = render(chart, &[APP, value, "wait.enabled=false,admissionPolicy.enabled=false"]).unwrap();
            assert_eq!(manifest.contains("REDLEADER_KUBE_LABEL"), publishes, "{chart}: {value}");
            assert_eq!(manifest.contains(r#"["get","watch","patch"]"#), publishes, "{chart}: {value}");
            assert!(!manifest.contains("redleader.dev/role") && !manifest.contains("SERVICE_SELECTOR"), "{manifest}");
        }
    }
}

#[test]
#[ignore = "needs helm"]
fn the_disruption_budget_and_the_strategy_are_those_of_mode_label() {
    for (values, has_budget) in [("replicas=2", true), ("replicas=1", false), ("pdb.enabled=false", false)] {
        assert_eq!(render(MAIN, &[APP, values]).unwrap().contains("templates/pdb.yaml"), has_budget, "{values}");
    }

    // The gated modes reject each of these.
    for values in ["pdb.enabled=true", "strategy.type=RollingUpdate", "ttl=2s", "rolloutHandover=true,replicas=101"] {
        render(MAIN, &[APP, values]).unwrap_or_else(|err| panic!("{values}: {err}"));
    }
}

#[test]
#[ignore = "needs helm"]
fn routes_lead_to_the_service_of_all_replicas() {
    for backend in ["ingress.backend=,httpRoute.backend=", "ingress.backend=replicas,httpRoute.backend=replicas"] {
        let manifest = render(MAIN, &[APP, INGRESS, ROUTE, backend]).unwrap();
        assert!(manifest.contains(r#"service: {name: "r-redleader", port: {number: 8080}}"#), "{manifest}");
        assert!(manifest.contains("kind: Service name: r-redleader port: 8080"), "{manifest}");
    }
}

#[test]
#[ignore = "needs helm"]
fn values_that_keep_requests_from_standbys_are_rejected_with_their_reason() {
    for chart in [MAIN, OWN] {
        for (values, reason) in [
            (&["proxy.enabled=true"][..], "the proxy passes requests only to the leader's app"),
            (&["wrap.enabled=true,app.command={a}"], "a standby would have no running app"),
            (&[INGRESS, "ingress.backend=leader"], "ingress.backend leader cannot be used in mode all"),
            (&[ROUTE, "httpRoute.backend=leader"], "httpRoute.backend leader cannot be used in mode all"),
        ] {
            let err = render(chart, &[&[APP], values].concat()).unwrap_err();
            assert!(err.contains(reason) && err.contains("or use mode label"), "{chart} {values:?}: {err}");
            render(chart, &[&[APP, "mode=label"], values].concat()).unwrap();
        }
    }
}

#[test]
#[ignore = "needs helm"]
fn the_notes_name_each_limit_only_where_it_applies() {
    const READY: &str = "Pods are Ready without a leader";
    const NO_PROBE: &str = "The app has no readiness probe";
    const NO_HOOK: &str = "The app has no preStop hook";
    const HANGS: &str = "a leader whose app hangs keeps the lock";

    let none = json!({});
    let on_lease = |key: &str, value: Value| json!({"redis": null, "lease": {"enabled": true}, key: value});
    let lease = on_lease("replicas", 3.into());
    let labelled = on_lease("publish", json!({"label": true}));
    let bare = json!({"readinessProbe": null, "lifecycle": null});

    for (app, others, expected) in [
        (&none, &none, &[READY][..]),
        (&json!({"readinessProbe": null}), &none, &[READY, NO_PROBE]),
        (&json!({"lifecycle": {"postStart": {"sleep": {"seconds": 1}}}}), &none, &[READY, NO_HOOK]),
        (&json!({"readinessProbe": null, "lifecycle": null, "port": null, "ports": []}), &none, &[READY]),
        (&none, &lease, &[READY, HANGS]),
        (&json!({"livenessProbe": {"httpGet": {"port": 8080}}}), &lease, &[READY]),
        (&none, &on_lease("appReady", json!({"check": "http://127.0.0.1:8080/"})), &[READY]),
        (&none, &labelled, &[READY]),
        (&bare, &labelled, &[READY, NO_PROBE, NO_HOOK, HANGS]),
        (&bare, &on_lease("mode", "label".into()), &[]),
        (&bare, &on_lease("mode", "readiness".into()), &[]),
    ] {
        let notes = notes(&values(app, others));
        let found = Vec::from_iter([READY, NO_PROBE, NO_HOOK, HANGS].into_iter().filter(|text| notes.contains(text)));
        assert_eq!(found, expected, "{app} {others}: {notes}");
    }
}

#[test]
#[ignore = "needs helm"]
fn the_notes_do_not_take_the_service_for_the_leader() {
    let unlabelled = notes(&values(&json!({}), &json!({})));
    assert!(unlabelled.contains("with the name that the first command prints"), "{unlabelled}");
    assert!(unlabelled.contains("exec LEADER_POD -c redleader -- /redleader resign"), "{unlabelled}");

    let labelled = notes(&values(&json!({}), &json!({"publish": {"label": true}})));
    assert!(labelled.contains("get pods -l redleader.dev/role=leader,") && !labelled.contains("LEADER_POD"));

    for notes in [unlabelled, labelled] {
        assert!(notes.contains("go to every Ready replica"), "{notes}");
        for text in ["svc/", "proxy.enabled", "wrap.enabled", "rolloutHandover", "gets no traffic"] {
            assert!(!notes.contains(text), "{text} in {notes}");
        }
    }
}

#[test]
#[ignore = "needs helm"]
fn the_example_chart_keeps_its_service_and_needs_no_role() {
    let chart = example_chart();
    let values = "redleader.mode=all,redleader.proxy.enabled=false,lifecycle.preStop.sleep.seconds=5";
    let manifest = render(chart.path().to_str().unwrap(), &[values]).unwrap();

    assert!(manifest.contains("preStop: sleep: seconds: 5"), "{manifest}");
    for absent in ["redleader.dev/role", "kind: Role", "REDLEADER_KUBE_", "strategy:"] {
        assert!(!manifest.contains(absent), "{absent} in {manifest}");
    }
}
