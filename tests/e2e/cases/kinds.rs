//! Workloads other than Deployments, with the Kustomize component's sidecar.

use std::time::SystemTime;

use serde_json::{Value, json};

use crate::bench::Bench;
use crate::case::Case;
use crate::cases::component::kustomization::delete_policy;
use crate::cases::component::{account, kustomized, service, template, test_workload};
use crate::cluster::{Cluster, NODE};
use crate::pod::{condition, name};
use crate::release::{LONG, Release};
use crate::witness::Witness;
use crate::workload::Workload;
use test_support::wait::{eventually, wait_until};

pub const CASES: &[Case] = &[
    Case::new(
        "kinds-statefulset",
        stateful_set,
        "an ordered StatefulSet with volumes has one leader through handover, crash, drain and rollout",
    ),
    Case::new("kinds-daemonset", daemon_set, "a DaemonSet has one leader through handover, crash, drain and rollout")
        .soak_only(),
    Case::new("kinds-jobs", jobs, "two concurrent Jobs of a CronJob work in turn and both finish, even if one crashes"),
];

fn stateful_set(cluster: &Cluster) {
    let namespace = "kinds-stateful";
    for pod in 0..3 {
        let place = cluster.root().join(format!("volume-{pod}"));
        cluster.apply(
            &json!({
                "apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": format!("{namespace}-{pod}")},
                "spec": {
                    "capacity": {"storage": "1Mi"}, "accessModes": ["ReadWriteOnce"], "storageClassName": namespace,
                    "hostPath": {"path": place, "type": "DirectoryOrCreate"},
                },
            })
            .to_string(),
        );
    }
    let mut template = template("my-app");
    template["spec"]["containers"][0]["volumeMounts"] = json!([{"name": "data", "mountPath": "/data"}]);
    let set = json!({
        "apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": "my-app"},
        "spec": {
            "replicas": 3, "serviceName": "my-app-pods", "selector": {"matchLabels": {"app": "my-app"}},
            "template": template,
            "volumeClaimTemplates": [{
                "metadata": {"name": "data"},
                "spec": {
                    "accessModes": ["ReadWriteOnce"], "storageClassName": namespace,
                    "resources": {"requests": {"storage": "1Mi"}},
                },
            }],
        },
    });
    let governing = json!({
        "apiVersion": "v1", "kind": "Service", "metadata": {"name": "my-app-pods"},
        "spec": {"clusterIP": "None", "selector": {"app": "my-app"}},
    });
    test_workload(cluster, namespace, "label", "statefulset", &[account(), set, governing, service()], 3);
    cluster.kubectl(&[
        "delete",
        "persistentvolume",
        &format!("{namespace}-0"),
        &format!("{namespace}-1"),
        &format!("{namespace}-2"),
        "--wait=false",
    ]);
}

fn daemon_set(cluster: &Cluster) {
    let set = json!({
        "apiVersion": "apps/v1", "kind": "DaemonSet", "metadata": {"name": "my-app"},
        "spec": {"selector": {"matchLabels": {"app": "my-app"}}, "template": template("my-app")},
    });
    test_workload(cluster, "kinds-daemon", "label", "daemonset", &[account(), set, service()], 2);
}

/// A script that waits until its replica leads, works for three seconds and exits.
const WORK: &str = "until printf 'GET /readyz HTTP/1.0\\r\\n\\r\\n' | socat - TCP:127.0.0.1:9797 | { read -r _ code _; \
                    [ \"$code\" = 200 ]; }; do sleep 1; done; echo works; sleep 3; echo ends";

fn jobs(cluster: &Cluster) {
    let bench = Bench::new(cluster, "kinds-jobs", &[]);
    let release = &bench.release;
    let witness = Witness::start(cluster, &release.name, "redleader");
    let mut template = template("my-app");
    template["spec"]["restartPolicy"] = "Never".into();
    let app = &mut template["spec"]["containers"][0];
    app["image"] = NODE.into();
    app["command"] = json!(["sh", "-c", WORK]);
    let nightly = json!({
        "apiVersion": "batch/v1", "kind": "CronJob", "metadata": {"name": "my-app"},
        "spec": {"schedule": "0 3 * * *", "jobTemplate": {"spec": {"template": template}}},
    });
    cluster.apply(&kustomized(release, "label", &[account(), nightly]));
    for job in ["one", "two"] {
        cluster.kubectl(&["create", "job", "-n", &release.name, job, "--from=cronjob/my-app"]);
    }
    let app = Workload { release, selector: "app%3Dmy-app" };
    let first = app.settle(2);
    wait_until("the first Job starts its work", LONG, || app_log(release, &first).len() == 1);
    release.kill(&first, "sh");
    for job in ["one", "two"] {
        eventually("the job ends", LONG, || {
            let job: Value = cluster.get(&format!("/apis/batch/v1/namespaces/{}/jobs/{job}", release.name))?;
            (condition(&job, "Complete") == Some("True")).then_some(())
        });
    }
    let mut all: Vec<LogEntry> = app.pods().iter().flat_map(|pod| app_log(release, &name(pod))).collect();
    all.sort();
    let order: Vec<&str> = all.iter().map(|(_, _, word)| word.as_str()).collect();
    assert_eq!(order, ["works", "works", "ends", "works", "ends"], "the Jobs must work in turn: {all:?}");
    assert!(all[1].1 == all[2].1 && all[3].1 == all[4].1, "{all:?}");
    witness.finish().assert_clean("jobs by the logs");
    delete_policy(release, "my-app");
    bench.remove();
}

/// A log entry: time, pod and message.
type LogEntry = (SystemTime, String, String);

fn app_log(release: &Release<'_>, pod: &str) -> Vec<LogEntry> {
    let log = release.cluster.kubectl(&["logs", "-n", &release.name, pod, "-c", "app", "--timestamps"]);
    let line = |line: &str| {
        let (at, word) = line.split_once(' ')?;
        Some((humantime::parse_rfc3339(at).ok()?, pod.to_owned(), word.to_owned()))
    };
    log.lines().map(|text| line(text).unwrap_or_else(|| panic!("{text}"))).collect()
}
