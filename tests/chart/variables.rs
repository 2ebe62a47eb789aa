//! Checks that each value whose rule names an environment variable reaches the binary. These tests need only Helm.

use serde_json::Value;

use crate::compatibility::{MAIN, OWN, main_chart_with, render, render_lines};

/// A wrapped app with the proxy, which accepts all values of one list at once.
const APP: &str = "mode=readiness,app.image=a,app.port=8080,app.command={a},wrap.enabled=true,proxy.enabled=true,\
                   admissionPolicy.enabled=true,terminationGracePeriodSeconds=600";

/// A value with a text that is not its default, its environment variable, and the text of that.
type Setting = (&'static str, &'static str, &'static str);

const ON_REDIS: &[Setting] = &[
    ("appReady.check=file:/ready", "APP_READY", "file:/ready"),
    ("appReady.every=2s", "APP_READY_EVERY", "2s"),
    ("appReady.failures=4", "APP_READY_FAILURES", "4"),
    ("appReady.grace=70s", "APP_GRACE", "70s"),
    ("clockMargin=11%", "CLOCK_MARGIN", "11%"),
    ("connectTimeout=3s", "CONNECT_TIMEOUT", "3s"),
    ("grace=4s", "GRACE", "4s"),
    ("handoverDelay=5s", "HANDOVER_DELAY", "5s"),
    ("leadershipFile=/run/role/leader.json", "LEADERSHIP_FILE", "/run/role/leader.json"),
    ("listen=:9700", "LISTEN", ":9700"),
    ("lock=shop", "LOCK", "shop"),
    ("logLevel=debug", "LOG_LEVEL", "debug"),
    ("maxFailedExtends=7", "MAX_FAILED_EXTENDS", "7"),
    ("nodeTimeout=600ms", "NODE_TIMEOUT", "600ms"),
    ("preferZones={a}", "PREFER_ZONE", "a"),
    ("proxy.drainTimeout=6s", "PROXY_DRAIN_TIMEOUT", "6s"),
    ("proxy.forwardedFor=keep", "PROXY_FORWARDED_FOR", "keep"),
    ("proxy.maxConnections=500", "PROXY_MAX_CONNECTIONS", "500"),
    ("proxy.routingDelay=7s", "ROUTING_DELAY", "7s"),
    ("proxy.startupCheck=/started", "PROXY_STARTUP_CHECK", "/started"),
    ("publish.condition=true", "KUBE_CONDITION", "on"),
    ("publish.deletionCost=true", "KUBE_DELETION_COST", "on"),
    ("publish.events=true", "KUBE_EVENTS", "on"),
    ("publish.label=true", "KUBE_LABEL", "on"),
    ("publish.lease=mirror", "KUBE_LEASE", "mirror"),
    ("quarantine=40s", "QUARANTINE", "40s"),
    ("redis.addresses={a:1}", "REDIS", "redis://a:1"),
    ("redis.allowReplicatedNode=true", "ALLOW_REPLICATED_NODE", "true"),
    ("redis.username=me", "REDIS_USERNAME", "me"),
    ("renewEvery=1s", "RENEW_EVERY", "1s"),
    ("stopTimeout=12s", "STOP_TIMEOUT", "12s"),
    ("ttl=30s", "TTL", "30s"),
    ("wrap.exitOnFailure=true", "EXIT_ON_FAILURE", "on"),
    ("wrap.hookTimeout=1500ms", "HOOK_TIMEOUT", "1500ms"),
    ("wrap.onElected=begin", "ON_ELECTED", "begin"),
    ("wrap.onExit=release", "ON_EXIT", "release"),
    ("wrap.onLost=exit", "ON_LOST", "exit"),
    ("wrap.onSteppedDown=end", "ON_STEPPED_DOWN", "end"),
    ("wrap.stopSignal=INT", "STOP_SIGNAL", "INT"),
    ("wrap.stopTarget=all", "STOP_TARGET", "all"),
];

const ON_LEASE: &[Setting] = &[("lease.enabled=true,redis.addresses=null,lease.name=shop", "LEASE", "shop")];

const IN_A_SIDECAR: &[Setting] =
    &[("wrap.enabled=false,finishTimeout=45s", "FINISH_TIMEOUT", "45s"), ("gated=true", "KUBE_STAY_READY", "on")];

/// The environment variables that share a rule with values, although no value has their text.
const WITHOUT_VALUE: &str = "ALLOW_UNSEEN_FAILOVER HANDOVER_BUDGET IDENTITY LIVENESS_CHECK READINESS_CHECK \
                             REDIS_CA_FILE REDIS_CERT_FILE REDIS_FILE REDIS_KEY_FILE REDIS_PASSWORD_FILE ZONE";

#[test]
#[ignore = "needs helm"]
fn each_value_renders_its_environment_variable() {
    for chart in [MAIN, OWN] {
        for settings in [ON_REDIS, ON_LEASE, IN_A_SIDECAR] {
            let values = Vec::from_iter(settings.iter().map(|(value, ..)| *value));
            let manifest = render(chart, &[&[APP], &values[..]].concat()).unwrap();

            for (value, variable, text) in settings {
                let expected = format!("name: REDLEADER_{variable} value: \"{text}\"");
                assert!(manifest.contains(&expected), "{chart}: {value} does not render {expected}; see pod/_env.tpl");
            }
        }
    }
}

#[test]
#[ignore = "needs helm"]
fn every_environment_variable_in_the_rule_of_a_value_is_tested() {
    let template = r#"rules: {{ (include "redleader.internal.valueRules" . | fromYaml).rules | toJson }}"#;
    let chart = main_chart_with("rules.yaml", template);
    let output = render_lines(chart.path().to_str().unwrap(), &["--show-only=templates/rules.yaml"]).unwrap();
    let rules: Vec<Value> = serde_json::from_str(output.split_once("\nrules: ").unwrap().1).unwrap();

    let of_values = rules.iter().filter(|rule| rule["values"].is_array());
    let variables = Vec::from_iter(of_values.filter_map(|rule| rule["variables"].as_array()).flatten());
    assert!(variables.len() > ON_REDIS.len(), "{variables:?}");

    let tested = ON_REDIS.iter().chain(ON_LEASE).chain(IN_A_SIDECAR).map(|(_, variable, _)| *variable);
    let known = Vec::from_iter(tested.chain(WITHOUT_VALUE.split(' ')));
    for variable in variables {
        assert!(known.contains(&variable.as_str().unwrap()), "add the value of {variable} to {}", file!());
    }
}
