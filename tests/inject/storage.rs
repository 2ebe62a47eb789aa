//! Volumes, and the placement and disruption budget that follow from them.

use serde_json::{Value, json};

use crate::app::{App, named};

/// Returns true if the replicas share a Kubernetes node, after checking that all parts of the output agree on that.
fn is_on_one_node(output: &App) -> bool {
    let together = &output.pod()["affinity"]["podAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"][0];
    let is_together = together["topologyKey"] == "kubernetes.io/hostname";
    assert_eq!(output.pod()["topologySpreadConstraints"].is_null(), is_together);
    assert_eq!(output.added("PodDisruptionBudget").is_null(), is_together);
    assert_eq!(output.summary.contains("the app is down until you fence that node"), is_together);
    is_together
}

#[test]
fn the_volumes_decide_where_the_replicas_run() {
    let volume = |source: &str| App::new().with_pod(json!({"volumes": [{"name": "data", source: {"path": "/a"}}]}));
    let read_only = json!({"volumeMounts": {"0": {"readOnly": true}}});
    assert!(!is_on_one_node(&App::new().inject(&[])));
    assert!(is_on_one_node(&App::new().with_access_mode("ReadWriteOnce").inject(&[])));
    assert!(is_on_one_node(&volume("hostPath").inject(&[])));
    assert!(!is_on_one_node(&volume("hostPath").with_container(read_only).inject(&[])));
    assert!(!is_on_one_node(&volume("nfs").inject(&[])));
    let scratch = volume("emptyDir").inject(&[]);
    assert!(!is_on_one_node(&scratch));
    scratch.says("each replica has its own volume data");

    let elsewhere = App::new().without("PersistentVolumeClaim");
    elsewhere.is_rejected(&[], &["the claim data is not in the input", "--access-mode"]);
    assert!(is_on_one_node(&elsewhere.inject(&["--access-mode", "RWO"])));
    assert!(!is_on_one_node(&elsewhere.inject(&["--access-mode", "ReadWriteMany"])));
}

#[test]
fn a_stateful_set_hands_over_its_existing_claim() {
    for (spec, claim) in [(json!({}), "data-wiki-0"), (json!({"ordinals": {"start": 3}}), "data-wiki-3")] {
        let output = App::new().stateful(spec).inject(&[]);
        assert_eq!(named(&output.pod()["volumes"], "data")["persistentVolumeClaim"]["claimName"], claim);
        assert!(is_on_one_node(&output));
        assert!(output.pod()["affinity"].to_string().contains("statefulset.kubernetes.io/pod-name"));
        assert_eq!(output.get("StatefulSet", "wiki")["spec"]["replicas"], 0);
        output.says("exists only if the original has run once");
    }
}

#[test]
fn a_standby_does_not_change_the_owner_of_live_data_unless_the_pod_asks_for_it() {
    assert_eq!(App::new().inject(&[]).pod()["securityContext"]["fsGroupChangePolicy"], "OnRootMismatch");
    let always = App::new().with_pod(json!({"securityContext": {"fsGroupChangePolicy": "Always"}}));
    assert_eq!(always.inject(&[]).pod()["securityContext"]["fsGroupChangePolicy"], "Always");
}

#[test]
fn an_access_mode_that_has_no_effect_is_named() {
    let flags = ["--access-mode", "ReadWriteMany"];
    for app in [App::new().with_access_mode("ReadWriteOnce"), App::new().stateful(json!({}))] {
        let output = app.inject(&flags);
        assert!(is_on_one_node(&output));
        output.warns(&["--access-mode is ignored for the claim data", "is ReadWriteOnce in the input"]);
    }
    App::new().with_pod(json!({"volumes": null})).inject(&flags).warns(&["--access-mode is ignored", "no claim"]);
    App::new().inject(&flags).does_not_say("is ignored");
    App::new().without("PersistentVolumeClaim").inject(&flags).does_not_say("is ignored");
}

#[test]
fn every_other_container_is_named_with_the_shared_volumes_that_it_can_write() {
    let mounts = json!([{"name": "data", "mountPath": "/data"}]);
    let with = |source: Value| {
        let mut volume = source;
        volume["name"] = "data".into();
        let others = json!({"volumes": [volume], "containers": {"1": {"name": "cron", "volumeMounts": mounts}}});
        App::new().with_pod(others)
    };
    for source in [json!({"csi": {"driver": "smb"}}), json!({"azureFile": {}}), json!({"ofNextYear": {"a": 1}})] {
        with(source).is_rejected(&["--container=app"], &["container cron", "can write to the shared volume data"]);
    }
    for source in [json!({}), json!({"emptyDir": {}}), json!({"configMap": {}}), json!({"csi": {"readOnly": true}})] {
        with(source).is_rejected(&["--container=app"], &["container cron", "the leader's app runs: move"]);
    }
}

#[test]
fn an_empty_dir_gets_a_warning_if_the_app_can_write_to_nothing_else() {
    let only = App::new().with_pod(json!({"volumes": [{"name": "data", "emptyDir": {}}]}));
    only.inject(&[]).warns(&["its own volume data", "stale", "PersistentVolumeClaim"]);

    let read_only = only.with_container(json!({"volumeMounts": {"0": {"readOnly": true}}}));
    let with_claim = App::new()
        .with_pod(json!({"volumes": {"1": {"name": "tmp", "emptyDir": {}}}}))
        .with_container(json!({"volumeMounts": {"1": {"name": "tmp", "mountPath": "/tmp"}}}));
    for app in [read_only, with_claim] {
        app.inject(&[]).says("minor differences: each replica has its own volume");
    }
}

#[test]
fn a_host_path_gets_a_warning_unless_the_pod_names_its_node() {
    const WARNING: &str = "without the files of the hostPath volume data";
    let app = App::new().with_pod(json!({"volumes": [{"name": "data", "hostPath": {"path": "/a"}}]}));
    let selecting = |selector: Value| app.clone().with_pod(json!({"nodeSelector": selector})).inject(&[]);
    selecting(json!({"kubernetes.io/os": "linux"})).warns(&[WARNING]);
    let pinned = selecting(json!({"kubernetes.io/hostname": "a"}));
    pinned.does_not_say(WARNING);
    assert_eq!(pinned.added("PodDisruptionBudget"), &Value::Null);
}
