//! PodDisruptionBudgets. The cluster case `inject-drain` drains a Kubernetes node under one.

use serde_json::{Value, json};

use crate::app::App;

const BLOCKS: &str = "blocks every drain";

fn with_budget(app: App, fields: &Value) -> App {
    let spec = json!({"spec": {"selector": {"matchLabels": {"app": "wiki"}}}});
    app.add("policy/v1", "PodDisruptionBudget", spec).patch("PodDisruptionBudget", json!({"spec": fields}))
}

fn on_one_node() -> App {
    App::new().with_access_mode("ReadWriteOnce")
}

fn budget(app: &App) -> &Value {
    &app.get("PodDisruptionBudget", "other")["spec"]
}

#[test]
fn a_budget_is_added_only_if_none_selects_the_pods() {
    let with = |selector| App::new().add("policy/v1", "PodDisruptionBudget", json!({"spec": {"selector": selector}}));
    let expression = |operator| json!({"matchExpressions": [{"key": "app", "operator": operator, "values": ["wiki"]}]});
    assert_eq!(with(expression("In")).inject(&[]).added("PodDisruptionBudget"), &Value::Null);
    assert!(with(expression("NotIn")).inject(&[]).added("PodDisruptionBudget").is_object());
}

#[test]
fn a_budget_that_allowed_the_eviction_of_the_single_pod_allows_that_of_all_replicas_on_one_node() {
    for maximum in [json!(1), json!("1%"), json!("50%")] {
        for flags in [&[][..], &["--kind", "statefulset"], &["--replicas", "0"], &["--replicas", "3"]] {
            let output = with_budget(on_one_node(), &json!({"maxUnavailable": maximum})).inject(flags);
            assert_eq!(budget(&output)["maxUnavailable"], "100%", "{maximum} with {flags:?}");
            output.says("PodDisruptionBudget other gets maxUnavailable 100%");
            output.does_not_say(BLOCKS);
        }
    }
}

#[test]
fn any_other_budget_stays_and_gets_a_warning_if_it_blocks_drains() {
    let labels = json!({"metadata": {"labels": {"app": "wiki"}}});
    let with_job =
        on_one_node().add("batch/v1", "CronJob", json!({"spec": {"jobTemplate": {"spec": {"template": labels}}}}));
    for (app, fields, blocks) in [
        (on_one_node(), json!({"minAvailable": 1}), true),
        (on_one_node(), json!({"minAvailable": "50%"}), true),
        (on_one_node(), json!({"maxUnavailable": 0}), true),
        (on_one_node(), json!({"maxUnavailable": 1, "selector": {"matchLabels": null}}), true),
        (with_job, json!({"maxUnavailable": 1}), true),
        (on_one_node(), json!({"minAvailable": 0}), false),
        (on_one_node(), json!({"maxUnavailable": 2}), false),
        (App::new(), json!({"maxUnavailable": 1}), false),
        (App::new(), json!({"minAvailable": 1}), false),
        (App::new(), json!({"maxUnavailable": 0}), true),
        (App::new(), json!({"minAvailable": "100%"}), true),
    ] {
        let input = with_budget(app, &fields);
        let output = input.inject(&[]);
        assert_eq!(budget(&output), budget(&input));
        assert_eq!(output.summary.contains(BLOCKS), blocks, "{fields}: {}", output.summary);
    }
}

#[test]
fn replicas_that_select_one_node_by_name_can_all_be_evicted() {
    let host = |operator: &str, names: &[&str]| json!({"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": operator, "values": names}]});
    let any_of = |terms: &[Value]| {
        let required = json!({"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": terms}});
        json!({"affinity": {"nodeAffinity": required}})
    };
    for (pod, is_named) in [
        (json!({"nodeSelector": {"kubernetes.io/hostname": "a"}}), true),
        (any_of(&[host("In", &["a"])]), true),
        (any_of(&[json!({"matchFields": [{"key": "metadata.name", "operator": "In", "values": ["a"]}]})]), true),
        (any_of(&[host("In", &["a", "b"])]), false),
        (any_of(&[host("In", &["a"]), host("In", &["b"])]), false),
        (any_of(&[host("NotIn", &["a"])]), false),
        (json!({"nodeSelector": {"disk": "ssd"}}), false),
    ] {
        let app = App::new().with_pod(pod.clone());
        for (input, name) in [(app.clone(), "wiki-ha"), (with_budget(app, &json!({"maxUnavailable": 1})), "other")] {
            let output = input.inject(&[]);
            let maximum = &output.get("PodDisruptionBudget", name)["spec"]["maxUnavailable"];
            if is_named {
                assert_eq!(maximum, "100%", "{pod}");
                output.says("down until you uncordon a");
                output.does_not_say("takes over");
            } else {
                assert_eq!(maximum, 1, "{pod}");
                output.says(&format!("otherwise the PodDisruptionBudget {name} blocks the drain"));
            }
        }
    }
}
