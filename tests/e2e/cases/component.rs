//! The deploy directory, which adds the sidecar to apps that use neither the chart nor the injector.

pub mod access;
pub mod kustomization;
mod rendering;

use std::path::Path;
use std::thread;

use serde_json::{Value, json};

use self::kustomization::{
    LIMITS, NODES, POLICY, POLICY_KINDS, blocks, build, copy_deploy, delete_policy, documented, edit_file, replaced,
};
use crate::bench::Bench;
use crate::case::{Case, sample};
use crate::cluster::{Cluster, IMAGE, feed, is_oldest_kubernetes, must_succeed, package};
use crate::foreign::{APP, VALUES, created, helm, uninstall};
use crate::pod::{name, ready, role};
use crate::release::{LONG, Release, dry_run, render};
use crate::released::root_of;
use crate::witness::Witness;
use crate::workload::Workload;
use test_support::Released;
use test_support::wait::{eventually, wait_until};

pub const CASES: &[Case] = &[
    Case::new("component-files", files, "the values files of deploy give valid pods"),
    Case::new("component-all", plain_election, "with the component `all`, every pod is Ready and one leads")
        .soak_only(),
    Case::new(
        "component-access",
        access::check,
        "the components and the sidecar guide grant only the named account, which cannot change an unrelated pod",
    ),
    Case::new(
        "component-app",
        deployment_in_both_modes,
        "with `label` and `readiness`, a Deployment has one leader through handover, crash, rollout and deletion",
    ),
    Case::new(
        "component-running",
        running_release,
        "server-side apply adds the sidecar to a `helm create` release, and upgrades keep it, without two leaders",
    )
    .soak_only(),
    Case::new(
        "component-rendering",
        rendering::check,
        "`label` needs a named account; the components patch only annotated Rollouts, and honour disableNameSuffixHash",
    ),
    Case::new(
        "component-neighbours",
        neighbours,
        "two apps in one namespace keep their locks and RBAC limits through a component upgrade and rollback",
    )
    .soak_only(),
];

/// Compares the files in deploy with those that the fixture chart renders from the library and the injector's defaults.
fn files(cluster: &Cluster) {
    values_are_pods(cluster);
    let values = "--set=redleader.app.resources.limits.cpu=1";
    let own = render(cluster, &package().join("tests/fixtures/own-chart"), &[values]).expect("the chart renders");
    let own = dry_run(cluster, "default", &own, &[]).expect("the API server accepts the manifest");
    let pod =
        &own.iter().find(|object| object["kind"] == "Deployment").expect("a Deployment")["spec"]["template"]["spec"];
    let fixed = json!({"cpu": "100m", "memory": "32Mi"});
    assert_eq!(
        pod["initContainers"][0]["resources"],
        json!({"requests": fixed, "limits": fixed}),
        "the library's default resources"
    );
}

/// Checks that the API server accepts the containers and volumes in the values for third-party charts.
fn values_are_pods(cluster: &Cluster) {
    for (file, containers, target) in [
        ("extra-init-containers", "extraInitContainers", "initContainers"),
        ("init-containers", "initContainers", "initContainers"),
        ("sidecars", "sidecars", "containers"),
    ] {
        let text =
            std::fs::read_to_string(package().join(format!("deploy/values/{file}.yaml"))).expect("a values file");
        let spec =
            text.replace(&format!("\n{containers}:"), &format!("\n{target}:")).replace("\nextraVolumes:", "\nvolumes:");
        let spec: String = spec.lines().map(|line| format!("  {line}\n")).collect();
        let app = if target == "containers" { "" } else { "  containers: [{name: app, image: app}]\n" };
        let pod = format!("apiVersion: v1\nkind: Pod\nmetadata: {{name: one}}\nspec:\n{spec}{app}");
        let pods = dry_run(cluster, "default", &pod, &[]).unwrap_or_else(|err| panic!("{file}: {err}"));
        assert_eq!(pods[0]["spec"][target][0]["name"], "redleader", "{file}");
    }
}

/// Builds the README's kustomization for a mode, with these manifests and a release's Redis nodes.
pub fn kustomized(release: &Release<'_>, mode: &str, manifests: &[Value]) -> String {
    let mut example = documented(mode);
    // Kubernetes 1.29 has no admission policies, and its kubectl cannot build `named`: see deploy/README.md.
    if is_oldest_kubernetes() {
        example = replaced(example, &[(", redleader/deploy/named", "")]).replace(LIMITS, "");
    }
    kustomized_from(package(), release, manifests, &example)
}

/// Builds a kustomization with the components of a source tree and a release's Redis nodes.
fn kustomized_from(source: &Path, release: &Release<'_>, manifests: &[Value], example: &str) -> String {
    let example = replaced(example.to_owned(), &[(NODES, &release.node_urls())]);
    must_succeed("kustomize", build(source, release, &release.password(), manifests, &example))
}

/// Returns a pod template for the test app that complies with the namespace's Pod Security level.
pub fn template(account: &str) -> Value {
    json!({
        "metadata": {"labels": {"app": "my-app"}},
        "spec": {
            "serviceAccountName": account,
            "securityContext": {"runAsNonRoot": true, "runAsUser": 1000, "seccompProfile": {"type": "RuntimeDefault"}},
            "containers": [{
                "name": "app", "image": "localhost/web:1", "imagePullPolicy": "Never", "ports": [{"containerPort": 8080}],
                "securityContext": {"allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]}},
            }],
        },
    })
}

/// Returns the test app's Service, which the component points at the leader.
pub fn service() -> Value {
    json!({
        "apiVersion": "v1", "kind": "Service",
        "metadata": {"name": "my-app", "labels": {"redleader.dev/route": "leader"}},
        "spec": {"selector": {"app": "my-app"}, "ports": [{"port": 8080}]},
    })
}

/// Returns the test app's ServiceAccount.
pub fn account() -> Value {
    json!({
        "apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": "my-app"},
        "automountServiceAccountToken": false,
    })
}

/// Returns the ServiceAccount, Deployment and Service of an app.
pub fn manifests(name: &str, replicas: u8) -> Vec<Value> {
    let template = template("my-app");
    let deployment = json!({
        "apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "my-app"},
        "spec": {"replicas": replicas, "selector": {"matchLabels": {"app": "my-app"}}, "template": template},
    });
    serde_json::from_str(&json!([account(), deployment, service()]).to_string().replace("my-app", name)).expect("JSON")
}

fn plain_election(cluster: &Cluster) {
    let bench = Bench::new(cluster, "component-all", &[]);
    let release = &bench.release;
    let witness = Witness::start(cluster, &release.name, "redleader");
    cluster.apply(&kustomized(release, "all", &manifests("my-app", 2)));

    assert_plain_election(&Workload { release, selector: "app%3Dmy-app" }, 2);
    witness.finish().assert_clean("the component all, by the logs");
    bench.remove();
}

/// Asserts that a workload's pods elect a leader and hand over, while all of them are Ready and have no role label.
pub fn assert_plain_election(app: &Workload<'_>, pods: usize) {
    let first = app.settle(pods);
    wait_until("every pod is Ready", LONG, || ready(&app.pods()).len() == pods);

    app.hand_over(&first);
    let pods = app.pods();
    assert_eq!(ready(&pods).len(), pods.len(), "the former leader is still Ready");
    assert!(pods.iter().all(|pod| role(pod).is_none()), "{pods:?}");
}

fn deployment_in_both_modes(cluster: &Cluster) {
    let manifests = manifests("my-app", 3);
    // The `kinds-` cases also run the component `label`.
    let modes = [("component-label", "label"), ("component-ready", "readiness")];
    let modes = sample("component-app with the component label", modes, |(_, mode)| *mode == "readiness");
    thread::scope(|scope| {
        for (name, mode) in modes {
            let manifests = &manifests;
            scope.spawn(move || test_workload(cluster, name, mode, "deployment", manifests, 3));
        }
    });
}

/// Tests a workload of this kind with this mode's component, from its first pod to its deletion.
pub fn test_workload(cluster: &Cluster, name: &str, mode: &str, kind: &str, manifests: &[Value], pods: usize) {
    let bench = Bench::new(cluster, name, &[]);
    let release = &bench.release;
    let mut witness = Witness::start(cluster, name, "redleader");
    cluster.apply(&kustomized(release, mode, manifests));
    let app = Workload { release, selector: "app%3Dmy-app" };
    app.settle(pods);
    let owner = format!("{kind}/my-app");
    app.run_lifecycle(&release.service_named("my-app"), &mut witness, || {
        cluster.kubectl(&["set", "image", "-n", name, &owner, "app=localhost/web:2"]);
        app.rolled_out("localhost/web:2", pods);
    });
    cluster.kubectl(&["delete", "-n", name, &owner]);
    app.gone();
    witness.finish().assert_clean(&format!("{kind} with the component {mode}, by the logs"));
    if !is_oldest_kubernetes() {
        delete_policy(release, "my-app");
    }
    bench.remove();
}

/// Follows the section of deploy/README.md about running workloads.
fn running_release(cluster: &Cluster) {
    let bench = Bench::new(cluster, "component-running", &[]);
    let (release, namespace) = (&bench.release, "component-running");
    let (chart, mut values) = (created(cluster, namespace), VALUES.map(str::to_owned).to_vec());
    must_succeed("install", helm(cluster, "install", APP, &chart, namespace, &values));

    let target = copy_deploy(package(), release, &release.password());
    let root = target.join("redleader");
    std::fs::rename(target.join("password"), root.join("password")).expect("the directory is writable");
    for mode in ["all", "label"] {
        let image = concat!("redleader:", env!("CARGO_PKG_VERSION"));
        edit_file(&root.join(format!("deploy/{mode}/pod.yaml")), &[(image, IMAGE)]);
    }
    let access = root.join("deploy/label/access.yaml");
    let text = std::fs::read_to_string(&access).expect("a manifest");
    let (without_last_line, _) = text.trim_end().rsplit_once('\n').expect("several lines");
    std::fs::write(&access, without_last_line.replace("name: \"\"", "name: my-app")).expect("the file is writable");

    let section = "Patching a running workload";
    let [settings, all, label] = &blocks(package(), section, "sh")[..] else { panic!("expected three blocks") };
    let (function, settings) = settings.split_once('\n').expect("the first line defines a function");
    let run = |commands: &str| {
        let commands = commands.replace("kubectl ", &format!("\"$KUBECTL\" -n {namespace} "));
        let mut shell = cluster.command("sh");
        shell.args(["-ec", &format!("{function}\n{}", commands.replace(NODES, &release.node_urls()))]);
        shell.env("KUBECTL", cluster.root().join("kubernetes/kubectl"));
        must_succeed("the commands", shell.current_dir(&root).output().expect("a shell"));
        cluster.kubectl(&["rollout", "status", "-n", namespace, &format!("deployment/{APP}"), "--timeout=120s"]);
    };
    let mut witness = Witness::start(cluster, namespace, "redleader");
    let app = Workload { release, selector: "app.kubernetes.io%2Finstance%3Dmy-app" };
    run(&format!("{settings}{all}"));
    assert_plain_election(&app, 3);

    run(label);
    access::assert_restricted(release, APP, POLICY);
    let names = cluster.kubectl(&["get", "configmaps,secrets,roles,rolebindings", "-n", namespace, "-o", "name"]);
    assert!(!names.contains("/redleader"), "a name would collide with another app's: {names}");
    let service = target.join("service.yaml");
    std::fs::write(&service, &blocks(package(), section, "yaml")[0]).expect("the directory is writable");
    cluster.kubectl(&["apply", "-n", namespace, "-f", &service.to_string_lossy()]);

    app.run_lifecycle(&release.service_named("my-app-leader"), &mut witness, || {
        values.push("image.tag=2".into());
        must_succeed("upgrade", helm(cluster, "upgrade", APP, &chart, namespace, &values));
    });
    uninstall(cluster, APP, namespace);
    app.gone();
    witness.finish().assert_clean("a release with the sidecar by server-side apply, by the logs");
    cluster.kubectl(&["delete", POLICY_KINDS, POLICY]);
    bench.remove();
}

/// Parses a manifest's objects, including kinds that the cluster does not have.
pub fn objects(cluster: &Cluster, manifest: &str) -> Vec<Value> {
    let mut command = cluster.command("kubectl");
    let report = must_succeed("label", feed(command.args(["label", "--local", "-ojson", "-f-", "read=yes"]), manifest));
    serde_json::Deserializer::from_str(&report).into_iter().map(|object| object.expect("JSON")).collect()
}

/// Waits until an app's only pod has been replaced, leads its own lock and has the leader label. Returns that pod.
#[track_caller]
fn leads_alone(app: &Workload<'_>, before: &Value) -> Value {
    let pod = eventually("a new pod has the leader's label", LONG, || match app.all_pods().as_slice() {
        [pod] if pod["metadata"]["uid"] != before["metadata"]["uid"] && role(pod) == Some("leader") => {
            Some(pod.clone())
        }
        _ => None,
    });
    let lock = format!("redleader:{}/{}", app.release.name, app.selector.trim_start_matches("app%3D"));
    assert_eq!(eventually("the pod answers", LONG, || app.release.leader_json(&name(&pod)))["lock"], lock);
    pod
}

fn neighbours(cluster: &Cluster) {
    let last = root_of(Released::newest());
    let namespace = "component-two";
    let bench = Bench::new(cluster, namespace, &[]);
    let release = &bench.release;
    let witness = Witness::start(cluster, namespace, "redleader");
    let render = |source: &Path, app: &str, example: &str| {
        kustomized_from(source, release, &manifests(app, 1), &example.replace("my-app", app))
    };
    let [one, two] = ["app%3Done", "app%3Dtwo"].map(|selector| Workload { release, selector });
    let old_example = blocks(&last, "Routing to the leader", "yaml").remove(0);
    let old = render(&last, "one", &old_example).replace(IMAGE, &Released::newest().image());
    cluster.apply(&old);
    let first = leads_alone(&one, &Value::Null);

    // The witness checks a single lock, so the other app's sidecar gets a different name.
    let adapted = replaced(blocks(package(), "Notes for every sidecar", "yaml").remove(0), &[("patches:\n", "")]);
    let renamed = "      - {op: replace, path: /spec/template/spec/initContainers/0/name, value: neighbour}";
    let example = documented("label");
    let neighbour = render(package(), "two", &format!("{example}{adapted}{renamed}"));
    // The last release's kustomization works with the new component.
    let upgraded = replaced(old_example, &[(Released::newest().version, env!("CARGO_PKG_VERSION"))]);
    cluster.apply(&render(package(), "one", &upgraded));
    cluster.apply(&neighbour);
    let (second, other) = (leads_alone(&one, &first), leads_alone(&two, &Value::Null));
    let sidecar = &other["spec"]["initContainers"][0];
    assert!(sidecar["securityContext"]["runAsUser"].is_null(), "{sidecar}");
    assert_eq!(sidecar["resources"]["requests"], sidecar["resources"]["limits"]);
    let who = format!("Impersonate-User: system:serviceaccount:{namespace}:one");
    let path = format!("{}?dryRun=All", release.pod_path(&name(&other)));
    let report = cluster.patch_as(&who, &path, &json!({"metadata": {"labels": {"redleader.dev/role": "standby"}}}));
    assert!(report.expect_err("patching another app's pod is denied").contains(POLICY));

    must_succeed("delete", feed(cluster.command("kubectl").args(["delete", "-f-"]), &neighbour));
    assert_eq!(release.evict(&name(&second)), 201);
    let third = leads_alone(&one, &second);
    cluster.apply(&old);
    leads_alone(&one, &third);
    cluster.kubectl(&["delete", "-n", namespace, "deployment/one"]);
    one.gone();
    witness.finish().assert_clean("an app alongside another, by the logs");
    delete_policy(release, "one");
    bench.remove();
}
