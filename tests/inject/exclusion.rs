//! The pods that the scheduler keeps apart, according to their required anti-affinity.

use serde_json::Value;

use crate::app::App;
use crate::stored::stored;

const NODES: &str = "--env=REDLEADER_REDIS=redis://a,redis://b,redis://c";
const MORE_NODES: &str = "--env=REDLEADER_REDIS=redis://a,redis://b,redis://c,redis://d,redis://e";
const SECRET: &str = "--redis-secret=nodes";
const OTHER_LOCK: &str = "--env=REDLEADER_LOCK=other";

/// Returns the template of the added pods, with the label that a Deployment gives them.
fn pod_of(output: &App) -> Value {
    let mut template = output.added("Deployment")["spec"]["template"].clone();
    template["metadata"]["labels"]["pod-template-hash"] = "abc".into();
    template
}

fn pod(flags: &[&str]) -> Value {
    pod_of(&stored("deployment").inject(&[flags, &["--port=tcp:8080"]].concat()))
}

fn rules(pod: &Value) -> &[Value] {
    pod["spec"]["affinity"]["podAntiAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"].as_array().unwrap()
}

fn selects(selector: &Value, labels: &Value) -> bool {
    let has_label = |(key, value): (&String, &Value)| labels[key] == *value;
    let holds = |expression: &Value| {
        let label = &labels[expression["key"].as_str().unwrap()];
        match expression["operator"].as_str().unwrap() {
            "Exists" => !label.is_null(),
            "DoesNotExist" => label.is_null(),
            "NotIn" => !expression["values"].as_array().unwrap().contains(label),
            other => panic!("the operator {other}"),
        }
    };
    selector["matchLabels"].as_object().unwrap().iter().all(has_label)
        && selector["matchExpressions"].as_array().unwrap().iter().all(holds)
}

fn exclude_each_other(one: &Value, other: &Value) -> bool {
    let repels =
        |pod, other: &Value| rules(pod).iter().any(|it| selects(&it["labelSelector"], &other["metadata"]["labels"]));
    repels(one, other) || repels(other, one)
}

#[test]
fn pods_on_different_locks_exclude_each_other() {
    let locks: [&[&str]; 6] = [
        &[],
        &["--env=REDLEADER_LEASE=other"],
        &["--env=REDLEADER_LEASE=third"],
        &[NODES],
        &[NODES, OTHER_LOCK],
        &[NODES, SECRET, "--env=REDLEADER_LOCK=third"],
    ];
    let pods = locks.map(pod);
    for (at, one) in pods.iter().enumerate() {
        for (other_at, other) in pods.iter().enumerate() {
            assert_eq!(exclude_each_other(one, other), at != other_at, "{:?} and {:?}", locks[at], locks[other_at]);
        }
    }

    for other in [&[][..], &[NODES, SECRET, OTHER_LOCK]] {
        assert!(exclude_each_other(&pod(&[NODES, SECRET]), &pod(other)), "{other:?}");
    }
}

#[test]
fn an_added_redis_node_and_an_earlier_release_still_roll() {
    assert!(!exclude_each_other(&pod(&[NODES]), &pod(&[MORE_NODES])));
    assert!(!exclude_each_other(&pod(&[NODES, SECRET]), &pod(&[MORE_NODES, SECRET])));

    assert!(!exclude_each_other(&pod(&[]), &pod_of(&stored("deployment-on-lease"))));
    assert!(!exclude_each_other(&pod(&[NODES]), &pod_of(&stored("deployment-on-redis"))));
}

/// Another value would keep the pods of an upgrade Pending.
#[test]
fn the_label_of_a_lock_never_changes() {
    let label = |flags| pod(flags)["metadata"]["labels"]["redleader.dev/lock-id"].clone();
    assert_eq!([label(&[]), label(&[NODES])], ["lease-0b1d31a1", "redis-74d8367d"]);
}

#[test]
fn the_documented_installs_have_one_rule_and_the_others_a_warning() {
    for flags in [&[][..], &[NODES, SECRET]] {
        assert_eq!(rules(&pod(flags)).len(), 1, "{flags:?}");
    }
    App::new().inject(&[NODES]).warns(&["five minutes", "delete the Pending replicas"]);
}
