//! The README's monitoring command against the pods of each mode, and of the sidecar guide's manifest.
//!
//! The pods are never scheduled, and have the address of a replica on the host. The case `readme` scrapes real ones.

use serde_json::{Value, json};

use super::operator::{CHART, OperatorCrds, check_overview, start_prometheus};
use crate::cases::gated::guide;
use crate::cluster::{Cluster, must_succeed, package};
use crate::release::{LONG, NO_PROXY, chart, render};
use test_support::tutorial::Step;
use test_support::wait::eventually;
use test_support::{ReplicaOptions, Servers};

const NAMESPACE: &str = "chart-scrape";
const RELEASES: [(&str, &str); 8] = [
    ("all", "mode=all"),
    ("alone", "app.image=,app.port=null"),
    ("gate", "mode=gate"),
    ("label", "mode=label"),
    ("lease", "lease.enabled=true"),
    ("proxy", "proxy.enabled=true"),
    ("readiness", "mode=readiness"),
    ("wrap", "wrap.enabled=true,app.command={app}"),
];

pub fn each_is_scraped_once(cluster: &Cluster) {
    let servers = Servers::start(1);
    let replica = ReplicaOptions::new("job", "leader", &servers.urls()).start();
    let address = replica.address();
    let (host, port) = address.rsplit_once(':').expect("a port");
    // With API_ONLY, no controller creates the default service account.
    cluster.kubectl(&["create", "namespace", NAMESPACE]);
    cluster.kubectl(&["create", "serviceaccount", "app", "-n", NAMESPACE]);
    let has_own_monitor = ("injected", r"podLabels.redleader\.dev/workload=app");
    for (name, values) in RELEASES.into_iter().chain([has_own_monitor]) {
        let values = format!("fullnameOverride={name},listen=:{port},app.image=app,app.port=8080,{NO_PROXY},{values}");
        let manifest = render(cluster, &chart(), &[name, "--set", &values]).unwrap_or_else(|err| panic!("{err}"));
        create_pods(cluster, &manifest, host);
    }
    create_pods(cluster, &guide::documented().replace("9797", port), host);
    let mut expected = Vec::from(RELEASES.map(|(name, _)| name));
    expected.push("my-app");
    expected.sort_unstable();

    let _crds = OperatorCrds::install(cluster);
    let steps = Step::all(include_str!("../../../../README.md"));
    let install = steps.iter().find(|step| step.commands.contains(CHART)).expect("the README installs the chart");
    let mut helm = cluster.command("helm");
    helm.args(install.commands.split_whitespace().skip(1).filter(|word| *word != "\\"));
    let notes =
        must_succeed("helm install", helm.args(["-n", NAMESPACE]).current_dir(package()).output().expect("helm runs"));
    assert!(!notes.contains("folder"), "the stack's Grafana ignores the folder annotation: {notes}");

    let prometheus = start_prometheus(cluster, NAMESPACE, NAMESPACE);
    check_overview(&prometheus, NAMESPACE, "job", "leader");
    let mut scraped = eventually("each release is scraped", LONG, || {
        let targets = prometheus.api("/api/v1/targets")["activeTargets"].as_array()?.clone();
        let pods = targets.iter().map(|target| target["labels"]["pod"].as_str().expect("a pod").to_owned());
        (targets.len() >= expected.len()).then(|| pods.collect::<Vec<_>>())
    });
    scraped.sort();
    assert_eq!(scraped, expected);
    cluster.kubectl(&["delete", "namespace", NAMESPACE, "--wait=false"]);
}

/// Creates one pod for each workload in the manifest.
fn create_pods(cluster: &Cluster, manifest: &str, address: &str) {
    let objects = redleader::internals::inject::objects(manifest).expect("the manifest is YAML");
    for workload in objects.iter().filter(|object| object["spec"]["template"].is_object()) {
        create_pod(cluster, workload, address);
    }
}

fn create_pod(cluster: &Cluster, workload: &Value, address: &str) {
    let name = workload["metadata"]["name"].as_str().expect("a name");
    let mut pod = workload["spec"]["template"].clone();
    pod["metadata"]["name"] = name.into();
    pod["spec"]["schedulerName"] = "none".into();
    pod["spec"]["serviceAccountName"] = "app".into();

    let pods = format!("/api/v1/namespaces/{NAMESPACE}/pods");
    let created = cluster.request("POST", &pods, &pod.to_string());
    assert!(matches!(created, Some((201, _))), "{name}: {created:?}");
    cluster.patch(&format!("{pods}/{name}/status"), &json!({"status": {"podIP": address}}));
}
