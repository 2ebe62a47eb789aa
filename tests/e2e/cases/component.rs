//! The deploy directory, which adds the sidecar to apps that use neither the chart nor the injector.

use std::path::{Path, PathBuf};
use std::thread;

use serde_json::{Value, json};

use crate::bench::Bench;
use crate::case::{Case, sample};
use crate::cluster::{Cluster, IMAGE, feed, must_succeed, package};
use crate::foreign::{APP, VALUES, created, helm, uninstall};
use crate::pod::{name, role};
use crate::release::{LONG, Release, dry_run, render};
use crate::released::root_of;
use crate::witness::Witness;
use crate::workload::Workload;
use test_support::Released;
use test_support::figures::setting;
use test_support::wait::eventually;

pub const CASES: &[Case] = &[
    Case::new("component-files", files, "the values files of deploy give valid pods"),
    Case::new(
        "component-app",
        deployment_in_both_modes,
        "with either Kustomize component, a Deployment has one leader through handover, crash, rollout and deletion",
    ),
    Case::new(
        "component-running",
        running_release,
        "server-side apply adds the sidecar to a `helm create` release, and upgrades keep it, without two leaders",
    )
    .soak_only(),
    Case::new(
        "component-rendering",
        rendering,
        "the component patches only an annotated Argo Rollout, and honours disableNameSuffixHash",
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

/// The Redis nodes in the examples of deploy/README.md.
const NODES: &str = "redis://redis-a:6379,redis://redis-b:6379,redis://redis-c:6379";

/// Renders the kustomization from deploy/README.md with these manifests and a release's Redis nodes.
pub fn kustomized(release: &Release<'_>, mode: &str, manifests: &[Value]) -> String {
    // The kubectl of the oldest Kubernetes cannot render the component `named`: see deploy/README.md.
    let is_oldest = setting("KUBERNETES").is_some_and(|version| version == "oldest");
    let edit = |text| if is_oldest { replaced(text, &[(", redleader/deploy/named", "")]) } else { text };
    kustomized_from(package(), release, mode, manifests, edit)
}

/// Like [`kustomized`], but uses the README and component of another source tree, and edits the kustomization.
fn kustomized_from(
    source: &Path,
    release: &Release<'_>,
    mode: &str,
    manifests: &[Value],
    edit: impl Fn(String) -> String,
) -> String {
    let readme = std::fs::read_to_string(source.join("deploy/README.md")).expect("a README");
    let mut examples = readme.split("```yaml\n").skip(1).filter_map(|rest| rest.split("```").next());
    let (example, account) = (examples.next().expect("a kustomization"), examples.next().expect("a patch"));
    let has_account = mode == "label" && manifests.iter().any(|object| object["kind"] == "ServiceAccount");
    let example = if has_account { format!("{example}{account}") } else { example.to_owned() };
    let example = replaced(example, &[(NODES, &release.node_urls()), ("deploy/label", &format!("deploy/{mode}"))]);
    std::fs::write(work_dir(release).join("password"), release.password()).expect("the directory is writable");
    kustomized_with(source, release, manifests, &edit(example))
}

/// Runs `kubectl kustomize` on a README example, in a release's namespace.
pub fn kustomized_with(source: &Path, release: &Release<'_>, manifests: &[Value], example: &str) -> String {
    let (cluster, target) = (release.cluster, work_dir(release));
    let copy = target.join("redleader");
    must_succeed("cp", cluster.command("cp").arg("-r").arg(source.join("deploy")).arg(copy).output().expect("cp"));
    let (image, tag) = IMAGE.split_once(':').expect("the image has a tag");
    let version = if source == package() { env!("CARGO_PKG_VERSION") } else { Released::newest().version };
    let tags = [version, tag].map(|tag| format!("newTag: {tag}"));
    let ours = [("registry.example/redleader", image), (&tags[0], &tags[1]), ("shop", &release.name)];
    std::fs::write(target.join("kustomization.yaml"), replaced(example.to_owned(), &ours))
        .expect("the directory is writable");
    let list = json!({"apiVersion": "v1", "kind": "List", "items": manifests});
    std::fs::write(target.join("app.yaml"), list.to_string()).expect("the directory is writable");
    cluster.kubectl(&["kustomize", &target.to_string_lossy()])
}

fn work_dir(release: &Release<'_>) -> PathBuf {
    let target = release.cluster.root().join(format!("kustomize-{}", release.name));
    std::fs::create_dir_all(target.join("redleader")).expect("the directory is writable");
    target
}

fn replaced(text: String, pairs: &[(&str, &str)]) -> String {
    pairs.iter().fold(text, |text, (old, new)| {
        assert!(text.contains(old), "{old}: {text}");
        text.replace(old, new)
    })
}

/// Returns a pod template for the test app that complies with the namespace's Pod Security level.
pub fn template() -> Value {
    json!({
        "metadata": {"labels": {"app": "my-app"}},
        "spec": {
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

/// Returns the ServiceAccount, Deployment and Service of an app.
pub fn manifests(name: &str, replicas: u8) -> Vec<Value> {
    let account = json!({"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": "my-app"}});
    let mut template = template();
    template["spec"]["serviceAccountName"] = "my-app".into();
    let deployment = json!({
        "apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "my-app"},
        "spec": {"replicas": replicas, "selector": {"matchLabels": {"app": "my-app"}}, "template": template},
    });
    serde_json::from_str(&json!([account, deployment, service()]).to_string().replace("my-app", name)).expect("JSON")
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
    bench.remove();
}

/// Follows the section of deploy/README.md about running workloads.
fn running_release(cluster: &Cluster) {
    let bench = Bench::new(cluster, "component-running", &[]);
    let (release, namespace) = (&bench.release, "component-running");
    let (chart, mut values) = (created(cluster, namespace), VALUES.map(str::to_owned).to_vec());
    must_succeed("install", helm(cluster, "install", APP, &chart, namespace, &values));

    let target = cluster.root().join("running");
    let files = target.join("deploy/label");
    std::fs::create_dir_all(&files).expect("the directory is writable");
    for file in ["defaults.yaml", "access.yaml", "pod.yaml"] {
        let text = std::fs::read_to_string(package().join("deploy/label").join(file)).expect("a manifest");
        let text = text.replace("name: default, namespace: default", &format!("name: {APP}, namespace: {namespace}"));
        let image = concat!("redleader:", env!("CARGO_PKG_VERSION"));
        std::fs::write(files.join(file), text.replace(image, IMAGE)).expect("the directory is writable");
    }
    std::fs::write(target.join("password"), release.password()).expect("the directory is writable");
    let readme = std::fs::read_to_string(package().join("deploy/README.md")).expect("a README");
    let section = readme.split("## Patching a running workload").nth(1).expect("a section");
    let example = |kind: &str| section.split(&format!("```{kind}\n")).nth(1).and_then(|rest| rest.split("```").next());
    let mut witness = Witness::start(cluster, namespace, "redleader");
    let commands = example("sh").expect("commands").replace("kubectl ", &format!("\"$KUBECTL\" -n {namespace} "));
    let kubectl = cluster.root().join("kubernetes/kubectl");
    let mut shell = cluster.command("sh");
    shell.args(["-ec", &commands.replace(NODES, &release.node_urls())]).env("KUBECTL", kubectl);
    must_succeed("the commands", shell.current_dir(&target).output().expect("a shell"));
    cluster.kubectl(&["rollout", "status", "-n", namespace, &format!("deployment/{APP}"), "--timeout=120s"]);
    let names = cluster.kubectl(&["get", "configmaps,secrets,roles,rolebindings", "-n", namespace, "-o", "name"]);
    assert!(!names.contains("/redleader"), "a name would collide with another app's: {names}");
    let service = target.join("service.yaml");
    std::fs::write(&service, example("yaml").expect("a Service")).expect("the directory is writable");
    cluster.kubectl(&["apply", "-n", namespace, "-f", &service.to_string_lossy()]);

    let app = Workload { release, selector: "app.kubernetes.io%2Finstance%3Dmy-app" };
    app.run_lifecycle(&release.service_named("my-app-leader"), &mut witness, || {
        values.push("image.tag=2".into());
        must_succeed("upgrade", helm(cluster, "upgrade", APP, &chart, namespace, &values));
    });
    uninstall(cluster, APP, namespace);
    app.gone();
    witness.finish().assert_clean("a release with the sidecar by server-side apply, by the logs");
    bench.remove();
}

/// Parses a manifest's objects, including kinds that the cluster does not have.
fn objects(cluster: &Cluster, manifest: &str) -> Vec<Value> {
    let mut command = cluster.command("kubectl");
    let report = must_succeed("label", feed(command.args(["label", "--local", "-ojson", "-f-", "read=yes"]), manifest));
    serde_json::Deserializer::from_str(&report).into_iter().map(|object| object.expect("JSON")).collect()
}

fn rendering(cluster: &Cluster) {
    let release = Release::new(cluster, "component-rendering", &[]);
    rollouts(&release);
    hash_suffixes(&release);
    nothing_is_overwritten(&release);
    cluster.kubectl(&["delete", "namespace", &release.name, "--wait=false"]);
}

/// Renders the README's first example, which needs no Redis nodes to be running.
fn rendered(release: &Release<'_>, manifests: &[Value], edit: impl Fn(&str) -> String) -> Vec<Value> {
    let readme = std::fs::read_to_string(package().join("deploy/README.md")).expect("a README");
    let mut examples = readme.split("```yaml\n").skip(1).filter_map(|rest| rest.split("```").next());
    let (example, account) = (examples.next().expect("a kustomization"), examples.next().expect("a patch"));
    std::fs::write(work_dir(release).join("password"), "secret").expect("the directory is writable");
    objects(release.cluster, &kustomized_with(package(), release, manifests, &edit(&format!("{example}{account}"))))
}

/// `disableNameSuffixHash` applies to the app's ConfigMap and Secret, and with `named` or `lease` to all objects.
fn hash_suffixes(release: &Release<'_>) {
    let names = |components: &str, is_disabled: bool| {
        let all = rendered(release, &manifests("my-app", 1), |text| {
            let text = text.replace(", redleader/deploy/named", components);
            let text = text.replace("literals:\n", "literals:\n      - REDLEADER_LEASE=my-app\n");
            format!("{text}generatorOptions: {{disableNameSuffixHash: {is_disabled}}}")
        });
        let is_ours = |it: &&Value| ["ConfigMap", "Secret", "RoleBinding"].iter().any(|kind| it["kind"] == *kind);
        all.iter().filter(is_ours).map(name).collect::<Vec<_>>()
    };
    let plain = ["my-app-redleader", "my-app-redleader", "my-app-redleader-defaults", "my-app-redleader"];
    for component in [", redleader/deploy/named", ", redleader/deploy/lease"] {
        assert_eq!(names(component, true), plain);
        let hashed = names(component, false);
        assert!(hashed.len() == 4 && hashed.iter().all(|name| !plain.contains(&name.as_str())), "{hashed:?}");
    }
    assert_eq!(names("", true).iter().filter(|name| *name == "redleader").count(), 2, "ConfigMap and Secret");
}

/// Checks that kustomizations without `named` do not overwrite each other's objects.
fn nothing_is_overwritten(release: &Release<'_>) {
    let all = [("one", "label"), ("two", "label"), ("three", "readiness")].map(|(app, mode)| {
        rendered(release, &manifests(app, 1), |text| {
            // Mode readiness has no RoleBinding to patch.
            let text = if mode == "label" { text } else { text.split("patches:").next().expect("a first part") };
            text.replace("my-app", app).replace("label, redleader/deploy/named", mode)
        })
    });
    for one in all.iter().flatten() {
        let same = all.iter().flatten().filter(|other| other["kind"] == one["kind"] && name(other) == name(one));
        same.for_each(|other| assert_eq!(one, other));
    }
}

/// Checks that an annotated Argo Rollout is patched like a Deployment, unless it has a `workloadRef`. Other Rollouts
/// must stay unchanged.
fn rollouts(release: &Release<'_>) {
    let mut all = manifests("my-app", 1);
    all[1]["spec"]["template"]["spec"]["volumes"] = json!([{"name": "own", "emptyDir": {}}]);
    let (plain, referring) = (all[1]["spec"].clone(), json!({"workloadRef": {"kind": "Deployment", "name": "my-app"}}));
    for (name, spec) in [("own", &plain), ("referring", &referring), ("other", &plain)] {
        let mut metadata = json!({"name": name});
        if name != "other" {
            metadata["annotations"] = json!({"redleader.dev/sidecar-in": "template"});
        }
        all.push(json!({"apiVersion": "argoproj.io/v1alpha1", "kind": "Rollout", "metadata": metadata, "spec": spec}));
    }
    let all = rendered(release, &all, str::to_owned);
    let spec = |kind: &str, of: &str| &all.iter().find(|it| it["kind"] == kind && name(it) == of).expect(of)["spec"];
    assert_eq!(spec("Rollout", "own"), spec("Deployment", "my-app"));
    assert_eq!(spec("Rollout", "referring"), &referring);
    assert_eq!(spec("Rollout", "other"), &plain);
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
    let (last, namespace) = (root_of(Released::newest()), "component-two");
    let limits = package().join("deploy/label/limits.yaml");
    cluster.kubectl(&["apply", "-f", &limits.to_string_lossy()]);
    let bench = Bench::new(cluster, namespace, &[]);
    let release = &bench.release;
    let witness = Witness::start(cluster, namespace, "redleader");
    let render = |source: &Path, app: &str, more: &str| {
        kustomized_from(source, release, "label", &manifests(app, 1), |text| text.replace("my-app", app) + more)
    };
    let [one, two] = ["app%3Done", "app%3Dtwo"].map(|selector| Workload { release, selector });
    let old = render(&last, "one", "").replace(IMAGE, &Released::newest().image());
    cluster.apply(&old);
    let first = leads_alone(&one, &Value::Null);

    // The witness checks a single lock, so the other app's sidecar gets a different name.
    let readme = std::fs::read_to_string(package().join("deploy/README.md")).expect("a README");
    let adapted =
        readme.split("```yaml\npatches:\n").nth(2).and_then(|rest| rest.split("```").next()).expect("a patch");
    let renamed = "      - {op: replace, path: /spec/template/spec/initContainers/0/name, value: neighbour}";
    let neighbour = render(package(), "two", &format!("{adapted}{renamed}"));
    cluster.apply(&render(package(), "one", ""));
    cluster.apply(&neighbour);
    let (second, other) = (leads_alone(&one, &first), leads_alone(&two, &Value::Null));
    let sidecar = &other["spec"]["initContainers"][0];
    assert!(sidecar["securityContext"]["runAsUser"].is_null(), "{sidecar}");
    assert_eq!(sidecar["resources"]["requests"], sidecar["resources"]["limits"]);
    let who = format!("Impersonate-User: system:serviceaccount:{namespace}:one");
    let path = format!("{}?dryRun=All", release.pod_path(&name(&other)));
    let report = cluster.patch_as(&who, &path, &json!({"metadata": {"labels": {"redleader.dev/role": "standby"}}}));
    assert!(report.expect_err("patching another app's pod is denied").contains("redleader-limits"));

    must_succeed("delete", feed(cluster.command("kubectl").args(["delete", "-f-"]), &neighbour));
    assert_eq!(release.evict(&name(&second)), 201);
    let third = leads_alone(&one, &second);
    cluster.apply(&old);
    leads_alone(&one, &third);
    cluster.kubectl(&["delete", "-n", namespace, "deployment/one"]);
    one.gone();
    witness.finish().assert_clean("an app alongside another, by the logs");
    bench.remove();
    cluster.kubectl(&["delete", "-f", &limits.to_string_lossy()]);
}
