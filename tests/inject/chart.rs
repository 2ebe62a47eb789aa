//! Compares the output with what the chart makes of the same app.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use crate::app::{App, IMAGE, named};
use crate::tools::tool;

/// Returns the chart's objects for an app. `values` are in the form of `--set`.
fn from_chart(original: &App, values: &str) -> App {
    let pod = &original.get("Deployment", "wiki")["spec"]["template"]["spec"];
    let mut app = json!({"port": 8080});
    for field in ["image", "command", "args", "env", "startupProbe", "readinessProbe", "livenessProbe", "resources"] {
        if let Some(value) = pod["containers"][0].get(field) {
            app[field] = value.clone();
        }
    }
    let (repository, tag) = IMAGE.split_once(':').unwrap();
    let common = json!({
        "fullnameOverride": "wiki-ha", "image": {"repository": repository, "tag": tag}, "app": app,
        "stopTimeout": format!("{}s", pod["terminationGracePeriodSeconds"].as_u64().unwrap_or(30)),
        "wrap": {"enabled": true, "exitOnFailure": true, "onExit": "release", "stopTarget": "program"},
        "proxy": {"drainTimeout": "5s"}, "admissionPolicy": {"enabled": false},
    });
    let arguments = ["template", "wiki", "charts/redleader", "--no-hooks", "-f", "-", "--set", values];
    App::parse(&tool("helm", &arguments, &common.to_string()))
}

/// An app with the same settings for `inject` and for the chart.
struct Case {
    name: &'static str,
    app: App,
    flags: &'static str,
    values: &'static str,
}

const NO_PROXY: &str = "no proxy";

fn cases() -> Vec<Case> {
    let case = |name, app, flags, values| Case { name, app, flags, values };
    let on_a_lease = "proxy.enabled=true,lease.enabled=true";
    let with_probes = |probe: Value| {
        let cleared = App::new().with_container(json!({"readinessProbe": null, "livenessProbe": null}));
        cleared.with_container(json!({"startupProbe": probe, "readinessProbe": probe, "livenessProbe": probe}))
    };
    let http = "--port=http:8080";
    let header = json!([{"name": "Cookie", "value": "a=$(TITLE)"}]);
    let https = json!({"httpGet": {"port": 8080, "scheme": "HTTPS", "httpHeaders": header}, "timeoutSeconds": 4});
    let exec = json!({"exec": {"command": ["test", "$(TITLE)", "$$(TITLE)", "$(OTHER)"]}, "failureThreshold": 9});
    let own_period = json!({"livenessProbe": {"terminationGracePeriodSeconds": 2}});
    let sleep = json!({"lifecycle": {"preStop": {"sleep": {"seconds": 12}}}});
    let redis = "--env=REDLEADER_REDIS=redis://a --redis-secret=nodes";
    vec![
        case("HTTP probes", App::new(), "", on_a_lease),
        case("no probes", with_probes(Value::Null), http, on_a_lease),
        case("TCP probes", with_probes(json!({"tcpSocket": {"port": "app"}, "periodSeconds": 2})), http, on_a_lease),
        case("HTTPS probes", with_probes(https), http, on_a_lease),
        case("exec probes", with_probes(exec), http, on_a_lease),
        case("a probe's grace period", App::new().with_container(own_period), "", on_a_lease),
        case("a slow stop", App::new().with_pod(json!({"terminationGracePeriodSeconds": 300})), "", on_a_lease),
        case(
            "a routing delay",
            App::new().with_container(sleep),
            "",
            "proxy.enabled=true,lease.enabled=true,proxy.routingDelay=12s",
        ),
        case("a long TTL", App::new(), "--env=REDLEADER_TTL=60s", "proxy.enabled=true,lease.enabled=true,ttl=60s"),
        case(
            NO_PROXY,
            App::new().without("Service").with_pod(json!({"terminationGracePeriodSeconds": 10})),
            "",
            "lease.enabled=true",
        ),
        case("Redis nodes", App::new(), redis, "proxy.enabled=true,redis.addresses={a},redis.existingSecret=nodes"),
        case(
            "all publishers",
            App::new(),
            "--env=REDLEADER_REDIS=redis://a --env=REDLEADER_KUBE_LABEL=on --env=REDLEADER_KUBE_DELETION_COST=on \
             --env=REDLEADER_KUBE_CONDITION=on --env=REDLEADER_KUBE_EVENTS=on --env=REDLEADER_KUBE_LEASE=mirror",
            "proxy.enabled=true,redis.addresses={a},publish.condition=true,publish.events=true,publish.lease=mirror",
        ),
    ]
}

/// A field in which `inject` is meant to differ from the chart.
struct Difference {
    field: &'static str,
    reason: &'static str,
    /// Returns true if a case with the first value from `inject` and the second from the chart has that reason.
    applies: fn(&Case, &Value, &Value) -> bool,
}

const INTENDED: [Difference; 5] = [
    Difference {
        field: "RBAC rules on pods",
        reason: "the chart's Service selects the leader by a label, and `inject` publishes nothing by default",
        applies: |case, ours, _| !case.flags.contains("KUBE_LABEL") && *ours == json!([]),
    },
    Difference {
        field: "terminationGracePeriodSeconds",
        reason: "`inject` uses the binary's own limits for the last steps of an exit, and the chart a fixed 2 s",
        applies: |_, ours, charts| ours.as_u64().unwrap().abs_diff(charts.as_u64().unwrap()) <= 2,
    },
    Difference {
        field: "terminationGracePeriodSeconds",
        reason: "without the proxy, the chart has a fixed default, and `inject` has the time that the stop needs",
        applies: |case, _, charts| case.name == NO_PROXY && *charts == 40,
    },
    Difference {
        field: "readinessProbe",
        reason: "the chart makes a Service for the app's port, and here no Service leads to the pods",
        applies: |case, ours, _| case.name == NO_PROXY && ours.is_null(),
    },
    Difference {
        field: "GRACE",
        reason: "the grace is the time for a Service to drop a pod, and here there is none",
        applies: |case, ours, _| case.name == NO_PROXY && ours.is_null(),
    },
];

/// Returns the probes, checks, RBAC rules, grace periods and password of the wrapped pod.
fn compared_fields(app: &App) -> BTreeMap<&'static str, Value> {
    let mut fields = BTreeMap::new();
    for field in ["startupProbe", "readinessProbe", "livenessProbe", "lifecycle"] {
        fields.insert(field, app.container()[field].clone());
    }
    for check in ["PROXY_STARTUP_CHECK", "READINESS_CHECK", "LIVENESS_CHECK"] {
        fields.insert(check, app.check(check));
    }
    for setting in ["STOP_TIMEOUT", "GRACE", "ROUTING_DELAY", "PROXY_DRAIN_TIMEOUT", "REDIS_PASSWORD_FILE"] {
        fields.insert(setting, app.setting(setting).clone());
    }
    fields.insert("terminationGracePeriodSeconds", app.pod()["terminationGracePeriodSeconds"].clone());
    fields.insert("the password's volume", named(&app.pod()["volumes"], "redleader-redis").clone());
    fields.insert("the password's mount", named(&app.container()["volumeMounts"], "redleader-redis").clone());
    let rules = app.added("Role")["rules"].as_array().cloned().unwrap_or_default();
    let (on_pods, others): (Vec<Value>, Vec<Value>) = rules.into_iter().partition(|it| it["resources"][0] == "pods");
    fields.insert("RBAC rules on pods", on_pods.into());
    fields.insert("other RBAC rules", comparable(&others.into()).into());
    fields
}

#[test]
#[ignore = "needs helm"]
fn probes_permissions_and_grace_periods_differ_from_the_chart_only_as_intended() {
    let mut unintended = Vec::new();
    let mut unused: BTreeSet<&str> = INTENDED.iter().map(|difference| difference.reason).collect();
    for case in cases() {
        let ours = compared_fields(&case.app.inject(&case.flags.split_whitespace().collect::<Vec<_>>()));
        let charts = compared_fields(&from_chart(&case.app, case.values));
        for (field, ours) in ours.iter().filter(|(field, ours)| **ours != charts[*field]) {
            let charts = &charts[field];
            match INTENDED.iter().find(|it| it.field == *field && (it.applies)(&case, ours, charts)) {
                Some(difference) => drop(unused.remove(difference.reason)),
                None => unintended.push(format!("{}: {field} is {ours}, and in the chart {charts}", case.name)),
            }
        }
    }
    assert!(unintended.is_empty(), "{}", unintended.join("\n"));
    assert!(unused.is_empty(), "these differences no longer exist: {unused:?}");
}

/// Returns JSON text without the names and defaults in which both are meant to differ.
fn comparable(value: &Value) -> String {
    let mut text = value.to_string().replace(r#""apiVersion":"v1","fieldPath""#, r#""fieldPath""#);
    for (ours, charts) in [("REDLEADER_POD_", "POD_"), (r#""wiki""#, r#""wiki-ha""#), ("direct-8080", "app-direct")] {
        text = text.replace(ours, charts);
    }
    text
}

fn sorted(list: &Value, is_kept: impl Fn(&str) -> bool) -> Vec<String> {
    let kept = list.as_array().unwrap().iter().filter(|item| is_kept(item["name"].as_str().unwrap()));
    let mut items: Vec<String> = kept.map(|item| comparable(item).replace(r#","protocol":"TCP""#, "")).collect();
    items.sort();
    items
}

#[test]
#[ignore = "needs helm"]
fn the_additions_are_those_of_the_chart() {
    let chart = from_chart(&App::new(), "lease.enabled=true,proxy.enabled=true,proxy.forwardedFor=keep");
    let ours = App::new().with_pod(json!({"automountServiceAccountToken": false})).inject(&[]);
    for field in ["command", "args"] {
        assert_eq!(ours.container()[field], chart.container()[field], "{field}");
    }
    // The chart repeats defaults of the binary, and publishes what needs permissions on pods.
    let defaults = [("TTL", "15s"), ("CLOCK_MARGIN", "10%"), ("HANDOVER_DELAY", "0s"), ("LOG_LEVEL", "info")];
    let only_in_chart =
        [&defaults[..], &[("LOCK", "wiki-ha"), ("KUBE_LABEL", "on"), ("KUBE_DELETION_COST", "on")]].concat();
    only_in_chart.iter().for_each(|(name, value)| assert_eq!(chart.setting(name), value, "{name}"));
    let is_shared = |name: &str| {
        name != "data"
            // The Service of an injected app selects all replicas, whose proxies forward to the leader.
            && name != "REDLEADER_KUBE_SERVICE_SELECTOR"
            && !name.starts_with("POD_SELECTOR_LABEL_")
            && only_in_chart.iter().all(|(own, _)| name != format!("REDLEADER_{own}"))
    };
    for field in ["env", "ports", "volumeMounts"] {
        assert_eq!(
            sorted(&ours.container()[field], is_shared),
            sorted(&chart.container()[field], is_shared),
            "{field}"
        );
    }
    assert_eq!(sorted(&ours.pod()["volumes"], is_shared), sorted(&chart.pod()["volumes"], is_shared));

    // The chart has two of the installer's settings in the pod's security context.
    let mut installer = named(&chart.pod()["initContainers"], "redleader-install").clone();
    for field in ["runAsNonRoot", "seccompProfile"] {
        installer["securityContext"][field] = chart.pod()["securityContext"][field].clone();
    }
    // The chart has a value for the installer's resources, and `inject` has no such flag.
    installer["resources"] = ours.container()["resources"].clone();
    assert_eq!(ours.pod()["initContainers"], json!([installer]));
    let annotations = |app: &App| app.added("Deployment")["spec"]["template"]["metadata"]["annotations"].clone();
    assert_eq!(annotations(&ours), annotations(&chart));
    assert_eq!(ours.added("Service")["spec"]["ports"], chart.get("Service", "wiki-ha-peers")["spec"]["ports"]);
    for field in ["maxUnavailable", "unhealthyPodEvictionPolicy"] {
        assert_eq!(ours.added("PodDisruptionBudget")["spec"][field], chart.added("PodDisruptionBudget")["spec"][field]);
    }
    let grace_period = |app: &App| app.pod()["terminationGracePeriodSeconds"].as_u64().unwrap();
    assert!(grace_period(&ours) >= grace_period(&chart), "{} and {}", grace_period(&ours), grace_period(&chart));
}
