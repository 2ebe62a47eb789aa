//! Compares the output with what kubectl reads, and with what the chart adds. These tests need no cluster.

use std::path::PathBuf;
use std::process::Command;

use proptest::strategy::Strategy as _;
use serde_json::{Value, json};

use crate::app::{App, IMAGE, feed, named};
use crate::properties::{assert_fields_kept, config, runner, with_unknown_fields, yaml_value};
use test_support::{cache, setting};

/// Runs a program that `scripts/e2e/setup` has installed, and returns its output.
fn tool(program: &str, arguments: &[&str], input: &str) -> String {
    let directory = setting("REDLEADER_KUBE").map_or_else(|| cache().join("kube/bin"), PathBuf::from);
    let versions = std::fs::read_dir(&directory).expect("scripts/e2e/setup has run").map(|entry| entry.unwrap().path());
    let path = versions.chain([directory]).map(|place| place.join(program)).find(|path| path.is_file());
    let mut command = Command::new(path.expect("scripts/e2e/setup has installed it"));
    let output = feed(command.env("KUBECONFIG", "/dev/null").args(arguments), input.as_bytes());
    assert!(output.status.success(), "{}\n{input}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}

fn read_by_kubectl(manifests: &str) -> App {
    let json = tool("kubectl", &["patch", "--local", "--type=merge", "-p", "{}", "-o", "json", "-f", "-"], manifests);
    let objects = serde_json::Deserializer::from_str(&json).into_iter().map(Result::unwrap).collect();
    App { objects, summary: String::new() }
}

#[test]
#[ignore = "needs kubectl"]
fn changed_documents_mean_the_same_to_kubectl() {
    let many = proptest::collection::vec(yaml_value(), 100).no_shrink();
    let result = runner("kubectl", 5).run(&many, |values| {
        let input = with_unknown_fields(&format!("[{}]", values.join(", ")));
        let output = redleader::program::inject::inject(&input, &config()).unwrap().manifests;
        assert_fields_kept(&read_by_kubectl(&input), &read_by_kubectl(&output));
        Ok(())
    });
    result.unwrap();
}

/// Returns the chart's objects for the sample app, with these further values.
fn from_chart(more: &[&str]) -> App {
    let original = App::new();
    let container = &original.get("Deployment", "wiki")["spec"]["template"]["spec"]["containers"][0];
    let mut app = json!({"port": 8080});
    for field in ["image", "command", "args", "env", "readinessProbe", "livenessProbe", "resources"] {
        app[field] = container[field].clone();
    }
    let (repository, tag) = IMAGE.split_once(':').unwrap();
    let values = json!({
        "fullnameOverride": "wiki-ha", "image": {"repository": repository, "tag": tag}, "app": app,
        "stopTimeout": "30s",
        "wrap": {"enabled": true, "exitOnFailure": true, "onExit": "release", "stopTarget": "program"},
        "proxy": {"enabled": true, "drainTimeout": "5s"},
    });
    let arguments = ["template", "wiki", "charts/redleader", "--no-hooks", "-f", "-"];
    App::parse(&tool("helm", &[&arguments[..], more].concat(), &values.to_string()))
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
#[ignore = "needs Helm"]
fn the_additions_are_those_of_the_chart() {
    let chart = from_chart(&["--set", "lease.enabled=true"]);
    let ours = App::new().with_pod(json!({"automountServiceAccountToken": false})).inject(&[]);
    for field in ["command", "args", "startupProbe", "livenessProbe", "readinessProbe", "lifecycle"] {
        assert_eq!(ours.container()[field], chart.container()[field], "{field}");
    }
    // The chart repeats defaults of the binary, and publishes what needs permissions on pods.
    let defaults = [("TTL", "15s"), ("CLOCK_MARGIN", "10%"), ("HANDOVER_DELAY", "0s"), ("LOG_LEVEL", "info")];
    let only_in_chart =
        [&defaults[..], &[("LOCK", "wiki-ha"), ("KUBE_LABEL", "on"), ("KUBE_DELETION_COST", "on")]].concat();
    only_in_chart.iter().for_each(|(name, value)| assert_eq!(chart.setting(name), value, "{name}"));
    let is_shared =
        |name: &str| name != "data" && only_in_chart.iter().all(|(own, _)| name != format!("REDLEADER_{own}"));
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

#[test]
#[ignore = "needs Helm"]
fn each_publisher_gets_the_permissions_that_the_chart_gives_it() {
    let values = "redis.addresses={a},publish.condition=true,publish.events=true,publish.lease=mirror";
    let settings = [
        "REDIS=redis://a",
        "KUBE_LABEL=on",
        "KUBE_DELETION_COST=on",
        "KUBE_CONDITION=on",
        "KUBE_EVENTS=on",
        "KUBE_LEASE=mirror",
    ];
    let flags = settings.map(|setting| format!("--env=REDLEADER_{setting}"));
    let ours = App::new().inject(&flags.each_ref().map(String::as_str));
    assert_eq!(ours.added("Role")["rules"], from_chart(&["--set", values]).added("Role")["rules"]);
}
