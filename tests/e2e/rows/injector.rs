//! The chart redleader-injector, which adds the sidecar to pods of charts that know nothing of it.

use std::thread;

use serde_json::{Value, json};

use crate::bench::{Bench, remove};
use crate::cluster::{Cluster, IMAGE, package, succeed};
use crate::figures::figure;
use crate::foreign::{APP, VALUES, created, helm, uninstall};
use crate::pod::{name, role};
use crate::release::{LONG, Release, dry_run, render};
use crate::row::{Row, Stage};
use crate::rows::component::template;
use crate::rows::policies;
use crate::wait::eventually;
use crate::witness::Witness;
use crate::workload::Workload;

pub const ROWS: &[Row] = &[
    Row {
        name: "injector-app",
        shows: "the chart of `helm create` has one leader by labels alone: hand-over, crash, rollout, uninstall, never two",
        stage: Stage::Together,
        run: an_app,
    },
    Row {
        name: "injector-limits",
        shows: "no sidecar, no pod, with the reason; without the injector running pods go on; others are left alone",
        stage: Stage::Admission,
        run: limits,
    },
];

/// Helm's release, and the namespace of its ConfigMap.
const INJECTOR: &str = "redleader-injector";

/// `helm install` of the injector for the nodes and pods of these namespaces, the first of which has the nodes.
fn install(cluster: &Cluster, namespaces: &[&str]) {
    let nodes = namespaces[0];
    let node = |number: u8| format!("{nodes}-node-{number}.{nodes}:6379");
    let (image, tag) = IMAGE.split_once(':').expect("it has a tag");
    let values = [
        format!("image.repository={image}"),
        format!("image.tag={tag}"),
        "image.pullPolicy=Never".into(),
        format!("redis.addresses={{{},{},{}}}", node(0), node(1), node(2)),
        format!("redis.existingSecret={nodes}-nodes"),
        format!("namespaces={{{}}}", namespaces.join(",")),
        "ttl=6s".into(),
    ];
    let chart = package().join("charts").join(INJECTOR);
    succeed("the injector", helm(cluster, "install", INJECTOR, &chart, nodes, &values));
    eventually("its policies are in force", LONG, || {
        let ours = pod(Some("x"), &json!({}));
        admitted(cluster, nodes, &ours).ok().filter(Value::is_array).and(admitted(cluster, "default", &ours).err())
    });
}

/// Takes away what the injector leaves for running pods, by the command of its README.
fn clean(cluster: &Cluster) {
    let readme = std::fs::read_to_string(package().join("charts").join(INJECTOR).join("README.md")).expect("a README");
    let (_, command) = readme.split_once("kubectl delete ").expect("it says how to delete the rest");
    let command = command.split("```").next().expect("it ends").replace('\\', " ");
    let words: Vec<&str> = ["delete"].into_iter().chain(command.split_whitespace()).collect();
    let said = cluster.kubectl(&words);
    assert!(said.contains("redleader-injected") && said.contains("redleader-roles"), "{said}");
}

fn an_app(cluster: &Cluster) {
    let bench = Bench::new(cluster, "injector", &[]);
    let release = &bench.release;
    install(cluster, &[&release.name]);
    let (chart, mut values) = (created(cluster, &release.name), VALUES.map(str::to_owned).to_vec());
    values.push("podLabels.redleader\\.dev/inject=my-app".into());
    let mut witness = Witness::start(cluster, &release.name, "redleader");
    succeed("install", helm(cluster, "install", APP, &chart, &release.name, &values));
    cluster.kubectl(&["label", "service", "-n", &release.name, APP, "redleader.dev/route=leader"]);
    let web = Workload { release, selector: "redleader.dev%2Finject%3Dmy-app" };
    web.goes_through_all(&release.service_named(APP), &mut witness, || {
        values.push("image.tag=2".into());
        succeed("upgrade", helm(cluster, "upgrade", APP, &chart, &release.name, &values));
    });
    uninstall(cluster, APP, &release.name);
    web.gone();
    witness.finish().assert_clean("injected sidecars by their logs");
    uninstall(cluster, INJECTOR, &release.name);
    clean(cluster);
    bench.remove();
}

fn limits(cluster: &Cluster) {
    let bench = Bench::new(cluster, "limits", &[]);
    cluster.namespace(GUARDED);
    install(cluster, &[&bench.release.name, GUARDED]);
    thread::scope(|scope| {
        scope.spawn(|| guarded(cluster));
        scope.spawn(|| values(cluster, &bench.release.name));
        scope.spawn(|| seven(&bench.release));
        sidecars(&bench.release);
    });
    without_sidecar(&bench.release);
    bench.remove();
}

/// Values that cannot work are refused, with the value and what to do.
fn values(cluster: &Cluster, namespace: &str) {
    let chart = package().join("charts").join(INJECTOR);
    let nodes = "redis.addresses={a,b,c}";
    for (words, why) in [
        (&["--set", "mode=label"][..], "redis.addresses is missing"),
        (
            &["--set", nodes, "--kube-version", "1.35.0"],
            "needs Kubernetes 1.36, and this is v1.35.0: use the Kustomize",
        ),
        (&["--set", nodes, "--set", "mode=gate"], "/mode"),
        (
            &["--set", nodes, "--set", "settings.REDLEADER_LOCK=x"],
            "leave it out, since each pod's label names its lock",
        ),
        (&["--set", nodes, "--set", "settings.REDLEADER_TTL=9s"], "use the value ttl"),
        (&["--set", nodes, "--set", "settings.REDLEADER_KUBE_EVENTS=true"], "/settings/REDLEADER_KUBE_EVENTS"),
        (&["--set", nodes, "--set", "ttl=4s"], "raise ttl above 5.5s"),
    ] {
        let said = render(cluster, &chart, words).expect_err("it cannot work");
        assert!(said.contains(why), "{words:?}: {said}");
    }
    let output = helm(cluster, "upgrade", INJECTOR, &chart, namespace, &[nodes.to_owned()]);
    let said = String::from_utf8_lossy(&output.stderr).into_owned();
    assert!(said.contains("the list of nodes changes by 6") && said.contains("allReplicasStopped=true"), "{said}");
}

const GUARDED: &str = "limits-guarded";

/// All that the right to patch pods reaches, tried with an account of a namespace that has it from the injector.
fn guarded(cluster: &Cluster) {
    let policy = "redleader-roles";
    let release = policies::under_policy(cluster, GUARDED, &["mode=label", "ttl=4s"], policy);
    policies::nothing_else(&release, policy, &format!("redleader-roles.{GUARDED}"));
    remove(&release);
}

/// A pod with this label, if there is one, and these annotations.
fn pod(lock: Option<&str>, annotations: &Value) -> Value {
    json!({
        "apiVersion": "v1", "kind": "Pod",
        "metadata": {"name": "one", "labels": {"redleader.dev/inject": lock}, "annotations": annotations},
        "spec": template()["spec"],
    })
}

/// What the API server makes of a pod: its init containers, or why not.
fn admitted(cluster: &Cluster, namespace: &str, pod: &Value) -> Result<Value, String> {
    let pods = dry_run(cluster, namespace, &pod.to_string(), &[])?;
    Ok(pods[0]["spec"]["initContainers"].clone())
}

/// The value of a variable of a sidecar, which is there once.
fn variable<'a>(containers: &'a Value, name: &str) -> &'a str {
    let variables = containers[0]["env"].as_array().expect("it has some").iter();
    let found: Vec<&Value> = variables.filter(|variable| variable["name"] == name).collect();
    let [one] = found.as_slice() else { panic!("{name}: {found:?}") };
    one["value"].as_str().expect("a value")
}

/// What labels and annotations make of pods.
fn sidecars(release: &Release<'_>) {
    let own = release.name.as_str();
    assert_eq!(admitted(release.cluster, own, &pod(None, &json!({}))), Ok(Value::Null), "a pod without the label");
    for (lock, annotations, name, value) in [
        ("007", json!({}), "REDLEADER_LOCK", "redleader:limits/007"),
        (
            "x",
            json!({"redleader.dev/REDLEADER_LOCK": "a \"lock\": of {its} own'"}),
            "REDLEADER_LOCK",
            "a \"lock\": of {its} own'",
        ),
        ("x", json!({"redleader.dev/REDLEADER_TTL": "7s"}), "REDLEADER_TTL", "7s"),
        ("x", json!({"redleader.dev/REDLEADER_APP_GRACE": "2m"}), "REDLEADER_APP_GRACE", "2m"),
        ("x", json!({}), "REDLEADER_APP_DETECT", "on"),
        ("x", json!({"redleader.dev/mode": "readiness"}), "REDLEADER_APP_DETECT", "8080"),
        ("x", json!({"redleader.dev/REDLEADER_APP_DETECT": "off"}), "REDLEADER_APP_DETECT", "off"),
        ("x", json!({}), "REDLEADER_HANDOVER_DELAY", "1500ms"),
        ("x", json!({"redleader.dev/mode": "readiness"}), "REDLEADER_HANDOVER_DELAY", "3s"),
    ] {
        let containers = admitted(release.cluster, own, &pod(Some(lock), &annotations)).expect("it gets its sidecar");
        assert_eq!(variable(&containers, name), value, "{annotations}");
    }
    let moved = json!({"redleader.dev/REDLEADER_LISTEN": ":9898"});
    let moved = admitted(release.cluster, own, &pod(Some("x"), &moved)).expect("it gets its sidecar");
    assert_eq!(moved[0]["ports"][0]["containerPort"], 9898, "{moved}");
    for (namespace, lock, annotations, why) in [
        (own, "", json!({}), "it names the lock"),
        (
            own,
            "x",
            json!({"redleader.dev/mode": "gate"}),
            "set the annotation redleader.dev/mode to label or readiness",
        ),
        (own, "x", json!({"redleader.dev/REDLEADER_LISTEN": "off"}), "REDLEADER_LISTEN has no port"),
        ("default", "x", json!({}), "add default to the value namespaces"),
    ] {
        let said =
            admitted(release.cluster, namespace, &pod(Some(lock), &annotations)).expect_err("it gets no sidecar");
        assert!(said.contains(why), "{said}");
    }
    let mut hasty = pod(Some("x"), &json!({}));
    hasty["spec"]["terminationGracePeriodSeconds"] = 5.into();
    let pods = dry_run(release.cluster, own, &hasty.to_string(), &[]).expect("it gets its sidecar");
    assert_eq!(pods[0]["spec"]["terminationGracePeriodSeconds"], 24, "time for the end of an election");
    let unready = pod(Some("x"), &json!({"redleader.dev/mode": "readiness"}));
    assert!(admitted(release.cluster, "default", &unready).is_ok(), "mode readiness needs no right");
}

/// Starts a workload whose lock has a name like a number.
fn seven(release: &Release<'_>) {
    let deployment = json!({
        "apiVersion": "apps/v1", "kind": "Deployment",
        "metadata": {"name": "seven", "namespace": release.name, "labels": {"app": "seven"}},
        "spec": {
            "replicas": 2, "selector": {"matchLabels": {"app": "seven"}},
            "template": {"metadata": {"labels": {"app": "seven", "redleader.dev/inject": "007"}}, "spec": template()["spec"]},
        },
    });
    release.cluster.apply(&deployment.to_string());
}

/// That workload runs, while its settings break and the injector goes away.
fn without_sidecar(release: &Release<'_>) {
    let cluster = release.cluster;
    let seven = Workload { release, selector: "app%3Dseven" };
    let first = seven.settle(2);
    let token = release.leader_json(&first).expect("it leads")["token"].clone();

    let settings = format!("/api/v1/namespaces/{}/configmaps/{INJECTOR}", release.name);
    cluster.patch(&settings, &json!({"data": {"image": null}}));
    refused(release, "redleader-injector has no image");
    cluster.kubectl(&["delete", "configmap", "-n", &release.name, INJECTOR]);
    refused(release, INSTALL);
    cluster.kubectl(&["scale", "-n", &release.name, "deployment/seven", "--replicas=3"]);
    for (owner, word) in [("deployment", "ReplicaFailure"), ("replicaset", INSTALL)] {
        eventually("the owner says why", LONG, || {
            cluster.kubectl(&["describe", owner, "-n", &release.name, "-l", "app=seven"]).contains(word).then_some(())
        });
    }
    uninstall(cluster, INJECTOR, &release.name);
    refused(release, INSTALL);
    assert_eq!(seven.pods().len(), 2, "no pod without a sidecar");
    let said = release.leader_json(&first).expect("it runs");
    assert!(said["leading"] == true && said["token"] == token, "running pods go on: {said}");
    let second = seven.hand_over(&first);
    eventually("the label follows", LONG, || {
        let leaders = seven.pods().into_iter().filter(|pod| role(pod) == Some("leader"));
        (leaders.map(|pod| name(&pod)).collect::<Vec<_>>() == [second.clone()]).then_some(())
    });
    clean(cluster);
    figure("injector removed", "running pods go on and hand over; new ones are refused");
}

const INSTALL: &str = "install the chart redleader-injector";

/// Waits until a labelled pod is refused for this reason: a policy sees a change a moment later.
#[track_caller]
fn refused(release: &Release<'_>, why: &str) {
    eventually("it is refused", LONG, || {
        admitted(release.cluster, &release.name, &pod(Some("x"), &json!({}))).err().filter(|said| said.contains(why))
    });
}
