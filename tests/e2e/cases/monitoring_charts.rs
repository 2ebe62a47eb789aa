//! Two releases installed alongside the redleader-monitoring chart.

mod modes;
pub mod operator;

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use crate::case::Case;
use crate::cluster::{Cluster, must_succeed, package};
use crate::release::{Release, chart, render};
use crate::released::root_of;
use test_support::Released;
use test_support::figures::figure;

pub const CASES: &[Case] = &[
    Case::new(
        "chart-coexistence",
        uninstall_keeps_other_releases,
        "uninstalling a release leaves the alerts and dashboards of other releases intact",
    ),
    Case::new("chart-monitors", monitors_select_their_own, "each monitor selects its own replicas, by port number"),
    Case::new("chart-scrape", modes::each_is_scraped_once, "the README's monitoring command scrapes every mode once")
        .soak_only(),
    Case::new(
        "chart-alerts",
        values_reach_the_rules,
        "the monitoring chart's values reach the rules, and unknown rule names are rejected",
    ),
    Case::new(
        "upgrade-monitoring",
        from_the_last_release,
        "the last release's monitoring chart upgrades and rolls back, and its instanceSelector can change",
    ),
];

const MONITORING: &str = "shared-monitoring";

fn uninstall_keeps_other_releases(cluster: &Cluster) {
    // This case needs no leader.
    let values = ["redis.addresses={127.0.0.1:1}", "replicas=0", "monitoring.dashboards.enabled=true"];
    let releases = ["shared-a", "shared-b"].map(|name| Release::new(cluster, name, &values));
    for release in &releases {
        release.install();
    }
    cluster.namespace(MONITORING);
    let monitoring = package().join("charts/redleader-monitoring");
    // The cluster does not need the Prometheus operator's CRDs.
    let mut install = cluster.command("helm");
    install.args(["install", MONITORING, "-n", MONITORING, "--set", "rules.enabled=false"]).arg(&monitoring);
    must_succeed("helm install", install.output().expect("helm runs"));

    let before = dashboards(cluster);
    assert_eq!(before.len(), 6, "expected two dashboards per release: {before:?}");
    releases[0].uninstall();
    let expected: BTreeMap<_, _> = before.into_iter().filter(|(_, owner)| owner != "shared-a").collect();
    assert_eq!(dashboards(cluster), expected);

    let rules = |path, name: &str, value| {
        let words = [name, "-n", name, "--set", value];
        let manifest = render(cluster, path, &words).unwrap_or_else(|err| panic!("{name}: {err}"));
        let rule = manifest.split("\n---\n").find(|object| object.contains("\nkind: PrometheusRule\n"));
        let lines = rule.unwrap_or_else(|| panic!("{name}: no rules")).lines();
        lines.filter(|line| line.starts_with("  name: ") || line.starts_with("  namespace: ")).collect::<String>()
    };
    let enabled = "monitoring.rules.enabled=true";
    let objects = BTreeSet::from([
        rules(&chart(), "shared-a", enabled),
        rules(&chart(), "shared-b", enabled),
        rules(&monitoring, MONITORING, "rules.enabled=true"),
    ]);
    assert_eq!(objects.len(), 3, "expected one PrometheusRule per release: {objects:?}");
    figure(
        "dashboards of several releases",
        &format!("of 6 dashboards, {} stay when one of three releases is removed", expected.len()),
    );
}

/// Returns the files that Grafana's sidecar would write to its folder, each with its source namespace.
fn dashboards(cluster: &Cluster) -> BTreeMap<String, String> {
    let (mut files, mut ids) = (BTreeMap::new(), BTreeSet::new());
    for map in cluster.list("/api/v1/configmaps?labelSelector=grafana_dashboard%3D1") {
        let owner = map["metadata"]["namespace"].as_str().unwrap_or_default();
        for (file, text) in map["data"].as_object().into_iter().flatten().filter(|_| owner.starts_with("shared-")) {
            let board: Value = serde_json::from_str(text.as_str().unwrap_or_default()).expect("a dashboard is JSON");
            assert!(ids.insert(board["uid"].to_string()), "{file}: Grafana has another dashboard with its uid");
            assert_eq!(files.insert(file.clone(), owner.to_owned()), None, "{file}: two releases write it");
        }
    }
    files
}

/// Defines a stub of the Grafana operator's CRD, including the rule that the selector is immutable.
fn define_grafana_dashboards(cluster: &Cluster) {
    let name = "grafanadashboards.grafana.integreatly.org";
    let labels = json!({"type": "object", "additionalProperties": {"type": "string"}});
    let selector = json!({"type": "object", "properties": {"matchLabels": labels},
        "x-kubernetes-validations": [{"rule": "self == oldSelf"}]});
    let spec = json!({"type": "object", "x-kubernetes-preserve-unknown-fields": true,
        "properties": {"instanceSelector": selector}});
    let version = json!({"name": "v1beta1", "served": true, "storage": true,
        "schema": {"openAPIV3Schema": {"type": "object", "properties": {"spec": spec}}}});
    let kind = json!({"apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
        "metadata": {"name": name}, "spec": {"group": "grafana.integreatly.org", "scope": "Namespaced",
        "names": {"kind": "GrafanaDashboard", "plural": "grafanadashboards"}, "versions": [version]}});
    cluster.apply(&kind.to_string());
    cluster.kubectl(&["wait", "--for=condition=Established", "crd", name, "--timeout=120s"]);
}

fn from_the_last_release(cluster: &Cluster) {
    let [old, new] = [&root_of(Released::newest()), package()].map(|root| root.join("charts/redleader-monitoring"));
    define_grafana_dashboards(cluster);
    let mut release = Release::new(cluster, "upgraded-monitoring", &[]);
    let select = |grafana: &str| format!("dashboards.operator.instanceSelector.grafana={grafana}");
    let usual = "rules.enabled=false,clusterLabel=dc,commonLabels.team=night,dashboards.operator.enabled=true";
    release.values = vec![usual.into(), select("a")];
    let read = |field: &str| {
        let path = format!("jsonpath={{.items[*].{field}}}");
        cluster.kubectl(&["get", "cm,grafanadashboards", "-n", "upgraded-monitoring", "-l", "team=night", "-o", &path])
    };
    must_succeed("helm install", release.put("install", &old, &[]));
    let before = read("metadata.uid");
    for (chart, flags) in [(&new, &["--reuse-values"][..]), (&old, &[])] {
        must_succeed("helm upgrade", release.put("upgrade", chart, flags));
        assert_eq!(read("metadata.uid"), before, "the same objects");
    }
    for grafana in ["b", "c"] {
        release.values.push(select(grafana));
        must_succeed("another selector", release.put("upgrade", &new, &[]));
        assert_eq!(read("spec.instanceSelector.matchLabels.grafana"), format!("{grafana} {grafana}"));
    }
    release.uninstall();
}

fn monitors_select_their_own(cluster: &Cluster) {
    let twice = package().join("tests/fixtures/two-monitors");
    let manifest = render(cluster, &twice, &["r"]).unwrap_or_else(|err| panic!("{err}"));
    let of_kind = |kind: &str| -> Vec<&str> {
        manifest.split("\n---\n").filter(|object| object.contains(&format!("\nkind: {kind}\n"))).collect()
    };
    // A Service's labels come before `spec:`, and a monitor's selector comes after `matchLabels:`.
    let labels = |part: Option<&str>| -> BTreeSet<String> {
        let lines = part.unwrap_or_default().lines().map(str::trim);
        lines.filter(|line| line.starts_with("app.kubernetes.io/")).map(str::to_owned).collect()
    };
    let (monitors, services) = (of_kind("ServiceMonitor"), of_kind("Service"));
    assert_eq!(monitors.len(), 2);
    for monitor in monitors {
        let selector = labels(monitor.split("matchLabels:").nth(1));
        let count =
            services.iter().filter(|service| selector.is_subset(&labels(service.split("\nspec:").next()))).count();
        assert_eq!((selector.is_empty(), count), (false, 1), "{monitor}");
    }
    let by_pod = render(cluster, &chart(), &["r", "--set", "monitoring.podMonitor.enabled=true"]);
    for (what, text) in [("Service", &manifest), ("PodMonitor", &by_pod.unwrap_or_else(|err| panic!("{err}")))] {
        assert!(text.contains("targetPort: 9797"), "{what}: a sidecar's port has to be selected by its number");
        assert!(!text.contains("targetPort: redleader"), "{what}");
    }
}

fn values_reach_the_rules(cluster: &Cluster) {
    let rendered = |value: &str| {
        render(
            cluster,
            &package().join("charts/redleader-monitoring"),
            &["m", "-s", "templates/rules.yaml", "--set", value],
        )
    };
    let all = |values| render(cluster, &package().join("charts/redleader-monitoring"), &["m", "--set", values]);
    let default = all("").expect("the chart renders");
    assert!(!default.contains("kind: PodMonitor"), "by default, no pod is scraped a second time");
    assert!(
        all("rules=null,dashboards=null").is_ok_and(|empty| empty == default),
        "empty sections have their defaults"
    );
    for (value, expected) in [
        ("clusterLabel=dc", "by (dc, namespace, lock)"),
        ("clusterLabel=dc", "and on (dc) "),
        ("rules.runbookUrl=https://git.example/r/", ": https://git.example/r/docs/runbooks/RedleaderNoLeader.md\n"),
        ("rules.additionalRuleLabels.team=night", "team: night\n"),
        ("rules.additionalRuleLabels.statefulset=a", "statefulset: a\n"),
        ("rules.additionalRuleLabels.cluster=a,clusterLabel=dc", "cluster: a\n"),
        ("rules.severity.RedleaderNoLeader=page", "severity: page\n"),
        ("rules.for.RedleaderNodeDown=37m", "for: 37m\n"),
        ("rules.thresholds.elections=12", "redleader_elections:increase15m > 12\n"),
        ("rules.thresholds.missedHours=2", "> time() - 7200\n"),
    ] {
        let manifest = rendered(value).unwrap_or_else(|err| panic!("{value}: {err}"));
        assert!(manifest.contains(expected), "{value}: {manifest}");
        assert!(!default.contains(expected), "{value}");
    }
    for (value, expected) in [
        ("rules.exclude={RedleaderNodesDown}", "rules.exclude: there is no rule RedleaderNodesDown"),
        ("rules.exclude={namespace_lock:redleader_leaders:count}", "leave out both or none"),
        ("rules.for.RedleaderNodesDown=1m", "rules.for: there is no alert RedleaderNodesDown"),
        ("rules.for.RedleaderNodeDown=soon", "rules.for.RedleaderNodeDown must be a duration"),
        ("rules.additionalRuleLabels.namespace=shop", "rules.additionalRuleLabels.namespace: the rules tell"),
        ("rules.additionalRuleLabels.node=a", "route by a label of your own"),
        ("rules.additionalRuleLabels.dc=a,clusterLabel=dc", "externalLabels"),
        ("rules.labls.release=kps", "labls"),
    ] {
        let err = rendered(value).expect_err(value);
        assert!(err.contains(expected), "{value}: {err}");
    }
}
