//! Values that apply to every object of the chart, checked with the API server.

use std::path::{Path, PathBuf};

use serde_json::{Value, json};

use crate::case::Case;
use crate::cases::rendering::served;
use crate::cluster::{Cluster, must_succeed, package};
use crate::pod::name;
use crate::release::{chart, render};
use test_support::figures::figure;

pub const CASES: &[Case] = &[
    Case::new(
        "chart-everywhere",
        common_values_reach_every_object,
        "common labels, annotations, registry and pod fields reach every object and pod",
    ),
    Case::new(
        "chart-twice",
        duplicate_env_vars,
        "a duplicate environment variable gets its last value, and the API server accepts it",
    ),
    Case::new(
        "chart-names",
        any_name,
        "any release name, version and alias gives valid names and labels, and selects only its own pods",
    ),
];

const NAMESPACE: &str = "chart-values-2";

/// Returns all objects of the chart after a server-side dry run.
fn objects(
    cluster: &Cluster,
    chart: &Path,
    release: &str,
    values: &Value,
    flags: &[&str],
) -> Result<Vec<Value>, String> {
    let values = values.to_string();
    served(cluster, NAMESPACE, &render(cluster, chart, &[release, "-n", NAMESPACE, "--set-json", &values])?, flags)
}

/// Returns the metadata and spec of a pod, or of a workload's pod template.
fn pod_of(object: &Value) -> Option<&Value> {
    let template = &object["spec"]["template"];
    if object["kind"] == "Pod" { Some(object) } else { template.is_object().then_some(template) }
}

/// Returns all nested values, at any depth.
fn descendants(value: &Value) -> Vec<&Value> {
    let members = value.as_object().into_iter().flat_map(|members| members.values());
    let items = value.as_array().into_iter().flatten();
    let deeper = members.chain(items).flat_map(descendants);
    std::iter::once(value).chain(deeper).collect()
}

fn common_values_reach_every_object(cluster: &Cluster) {
    cluster.namespace(NAMESPACE);
    let values = json!({
        "global": {"imageRegistry": "mirror.example/all"},
        "commonLabels": {"team": "1"}, "commonAnnotations": {"example.com/cost": "true"},
        "podSpec": {"schedulerName": "default-scheduler", "dnsPolicy": "Default"},
        "errands": {"podLabels": {"errand": "yes"}}, "nodes": {"podLabels": {"node": "yes"}, "priorityClassName": ""},
        "app": {"image": "example/app:1", "port": 8080, "serviceAccountToken": true,
            "ports": [{"name": "grpc", "port": 9090, "servicePort": 90, "proxy": "tcp"}]},
        "proxy": {"enabled": true}, "admissionPolicy": {"enabled": true},
        "extraContainers": [{"name": "more", "image": "mirror.example/all/more:1", "securityContext":
            {"allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]}}}],
        "leadershipFile": "/run/leadership/leader.json",
        "networkPolicy": {"enabled": true, "appFrom": "all"},
        "publish": {"lease": "a", "condition": true, "events": true},
        "extraObjects": [
            {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "{{ .Release.Name }}-more",
                "labels": {"team": "1"}, "annotations": {"example.com/cost": "true"}},
                "data": {"text": "1{{ .Release.Revision }}", "other": "20161216"}}],
        "replicas": null,
    });
    let all = objects(cluster, &chart(), "r", &values, &[]).expect("the API server accepts the objects");
    let (mut pods, mut images) = (0, Vec::new());
    for object in &all {
        let what = format!("{} {}", object["kind"], name(object));
        let places = [Some(object), pod_of(object)];
        for place in places.into_iter().flatten() {
            assert_eq!(place["metadata"]["labels"]["team"], "1", "{what}");
            assert_eq!(place["metadata"]["annotations"]["example.com/cost"], "true", "{what}");
        }
        if let Some(pod) = pod_of(object) {
            pods += 1;
            assert_eq!(pod["spec"]["dnsPolicy"], "Default", "{what}");
            let component = &pod["metadata"]["labels"]["app.kubernetes.io/component"];
            let own = if component == "replica" { "team" } else { component.as_str().expect("a component") };
            assert!(pod["metadata"]["labels"][own].is_string(), "{what} lacks its component's labels");
        }
        images.extend(descendants(object).into_iter().filter_map(|value| value["image"].as_str()));
    }
    assert!(images.iter().all(|image| image.starts_with("mirror.example/all/")), "{images:?}");
    let of = |kind: &str, end: &str| {
        let found = all.iter().find(|object| object["kind"] == kind && name(object).ends_with(end));
        found.unwrap_or_else(|| panic!("no {kind} …{end}"))
    };
    assert_eq!(of("ConfigMap", "-more")["data"], json!({"text": "11", "other": "20161216"}), "strings stay strings");
    assert_eq!(of("Service", "r-redleader")["spec"]["ports"][1]["port"], 90);
    for workload in [of("Deployment", "r-redleader"), of("StatefulSet", "-nodes")] {
        let spec = workload["spec"]["template"]["spec"].to_string();
        assert!(
            ["kubernetes.io/hostname", "topology.kubernetes.io/zone"].iter().all(|key| spec.contains(key)),
            "{spec}"
        );
    }
    let deployment = &of("Deployment", "r-redleader")["spec"];
    let token = "/var/run/secrets/kubernetes.io/serviceaccount";
    assert!(deployment["template"]["spec"]["containers"][0]["volumeMounts"].to_string().contains(token), "no token");
    assert!(deployment.to_string().contains("\"expirationSeconds\":3600"), "the token expires after an hour");
    figure("common values", &format!("{} objects and {pods} pods have the common values", all.len()));
}

/// Server-side apply rejects duplicate names in a list.
fn duplicate_env_vars(cluster: &Cluster) {
    cluster.namespace(NAMESPACE);
    let twice = json!([{"name": "POD_NAME", "value": "mine"}, {"name": "REDLEADER_LOG_LEVEL", "value": "debug"}]);
    for wrap in [false, true] {
        let values = json!({"extraEnv": twice, "wrap": {"enabled": wrap}, "nodes": {"existingSecret": "a"},
            "proxy": {"enabled": false}, "admissionPolicy": {"enabled": true},
            "app": {"image": "example/app:1", "port": 8080, "command": ["/app"], "env": [
                {"name": "POD_NAME", "value": "the app's"}, {"name": "REDLEADER_URL", "value": "there"}]}});
        let all = objects(cluster, &chart(), "r", &values, &["--server-side"]).expect("no duplicate names");
        let deployment = all.iter().find(|object| object["kind"] == "Deployment").expect("a Deployment");
        let pod = &deployment["spec"]["template"]["spec"];
        let ours = if wrap { &pod["containers"][0] } else { &pod["initContainers"][0] };
        let value = |name: &str| {
            let found = ours["env"].as_array().into_iter().flatten().find(|variable| variable["name"] == name);
            found.expect("the object exists")["value"].clone()
        };
        assert_eq!(value("REDLEADER_LOG_LEVEL"), "debug");
        assert_eq!(value("POD_NAME"), if wrap { "the app's" } else { "mine" });

        // Control: the API server rejects a name that is rendered twice.
        let manifest = render(cluster, &chart(), &["r", "-n", NAMESPACE, "--set-json", &values.to_string()]).unwrap();
        let with_duplicate = manifest.replace("REDLEADER_LOG_LEVEL", "POD_NAME");
        let err = served(cluster, NAMESPACE, &with_duplicate, &["--server-side"]).expect_err("a duplicate name");
        assert!(err.contains("duplicate"), "{err}");
    }
    figure("duplicate environment variables", "each is rendered once, with the last value");
}

fn any_name(cluster: &Cluster) {
    cluster.namespace(NAMESPACE);
    let values = json!({"app": {"image": "example/app:1", "port": 8080}, "proxy": {"enabled": true},
        "networkPolicy": {"enabled": true, "appFrom": "all"}});
    let long = "1-release.with-a.name-that-is-as-long-as-names-may-be";
    for release in ["v1.2", "20161216", long] {
        objects(cluster, &chart(), release, &values, &[]).unwrap_or_else(|err| panic!("{release}: {err}"));
    }
    // A version may contain characters that a label may not.
    let directory = cluster.root().join("chart-names");
    std::fs::create_dir_all(&directory).expect("the directory is writable");
    let mut pack = cluster.command("helm");
    pack.args(["package", "--app-version", "1.0.0+build.7", "--version", "1.0.0+7", "-d"]).arg(&directory);
    must_succeed("helm package", pack.arg(package().join("tests/fixtures/own-chart")).output().expect("helm runs"));
    objects(cluster, &directory.join("own-chart-1.0.0+7.tgz"), "r", &json!({}), &[]).expect("a version with a +");
    check_alias_selectors(cluster, &aliases(&directory), &values);
    figure("names", "dots, digits, a version with a + and two aliases are accepted");
}

/// Creates a parent chart that includes ours twice.
fn aliases(directory: &Path) -> PathBuf {
    let parent = directory.join("parent");
    std::fs::create_dir_all(parent.join("charts")).expect("the directory is writable");
    let version = env!("CARGO_PKG_VERSION");
    let mut text = "apiVersion: v2\nname: parent\nversion: 0.1.0\ndependencies:\n".to_owned();
    for alias in ["cart", "mail"] {
        text += &format!("  - {{name: redleader, alias: {alias}, version: {version}, repository: \"\"}}\n");
    }
    std::fs::write(parent.join("Chart.yaml"), text).expect("the directory exists");
    let link = parent.join("charts/redleader");
    if !link.exists() {
        std::os::unix::fs::symlink(chart(), link).expect("the directory exists");
    }
    parent
}

/// Checks that each selector matches only the pods of its own alias.
fn check_alias_selectors(cluster: &Cluster, parent: &Path, values: &Value) {
    let all = objects(cluster, parent, "r", &json!({"cart": values, "mail": values}), &[]).expect("two aliases");
    let pods: Vec<&Value> = all.iter().filter_map(pod_of).map(|pod| &pod["metadata"]["labels"]).collect();
    let mut selectors = 0;
    for object in &all {
        let own = if name(object).contains("cart") { "cart" } else { "mail" };
        for selector in selectors_in(&object["spec"]) {
            let is_selected =
                |labels: &&&Value| selector.as_object().into_iter().flatten().all(|(key, value)| labels[key] == *value);
            let names: Vec<&Value> =
                pods.iter().filter(is_selected).map(|labels| &labels["app.kubernetes.io/name"]).collect();
            assert!(names.iter().all(|name| **name == own), "{} of {own} selects {names:?}", object["kind"]);
            selectors += 1;
        }
    }
    assert!(selectors > 10, "{selectors} selectors");
}

/// Returns all label selectors in a spec. A Service's selector has no `matchLabels`.
fn selectors_in(spec: &Value) -> Vec<&Value> {
    let found = descendants(spec).into_iter().flat_map(|value| [&value["matchLabels"], &value["selector"]]);
    found.filter(|selector| selector.is_object() && selector["matchLabels"].is_null()).collect()
}
