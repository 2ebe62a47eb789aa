//! A stand-in for the Prometheus Operator with the default selectors of kube-prometheus-stack.
//!
//! The CRDs and Prometheus are real. Debian builds it without Kubernetes service discovery, so the targets are static.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use serde_json::{Value, json};

use crate::cluster::{Cluster, cache, package};
use crate::pod::name;
use crate::release::LONG;
use test_support::Prometheus;
use test_support::figures::figure;
use test_support::wait::{eventually, wait_until};

/// The path of the monitoring chart in the repository.
pub const CHART: &str = "charts/redleader-monitoring";

const KINDS: [&str; 3] = ["podmonitors", "servicemonitors", "prometheusrules"];

/// The operator's CRDs, which are deleted on drop. Only one case has them at a time.
pub struct OperatorCrds<'a> {
    cluster: &'a Cluster,
    _exclusive: MutexGuard<'static, ()>,
}

impl<'a> OperatorCrds<'a> {
    /// Installs the CRDs, and waits until the API server serves them.
    pub fn install(cluster: &'a Cluster) -> Self {
        static IN_USE: Mutex<()> = Mutex::new(());
        let crds = Self { cluster, _exclusive: IN_USE.lock().unwrap_or_else(PoisonError::into_inner) };

        for kind in KINDS {
            // Use server-side apply, because the CRDs are too large for the last-applied annotation.
            let file = cache().join(format!("monitoring/{kind}.yaml"));
            cluster.kubectl(&["apply", "--server-side", "-f", &file.to_string_lossy()]);
            let name = format!("crd/{kind}.monitoring.coreos.com");
            cluster.kubectl(&["wait", "--for=condition=Established", &name, "--timeout=60s"]);
        }
        crds
    }
}

impl Drop for OperatorCrds<'_> {
    fn drop(&mut self) {
        for kind in KINDS {
            self.cluster.try_kubectl(&["delete", &format!("crd/{kind}.monitoring.coreos.com")]);
        }
    }
}

/// Starts a Prometheus with the objects that the stack would select in `namespace`. It scrapes only the pods in the
/// namespace `apps`, so that it does not disturb other cases.
pub fn start_prometheus(cluster: &Cluster, namespace: &str, apps: &str) -> Prometheus {
    let dashboards = format!("/api/v1/namespaces/{namespace}/configmaps?labelSelector=grafana_dashboard%3D1");
    assert_eq!(cluster.list(&dashboards).len(), 2, "the dashboards that Grafana's sidecar selects");
    let [monitor, rules] = ["podmonitors", "prometheusrules"].map(|kind| {
        let path = format!("/apis/monitoring.coreos.com/v1/namespaces/{namespace}/{kind}");
        let selected = cluster.list(&format!("{path}?labelSelector=release%3Dkube-prometheus-stack"));
        assert_eq!(selected.len(), 1, "the {kind} that Prometheus selects");
        selected[0]["spec"].clone()
    });

    let configuration = scrape_config(cluster, &monitor, apps) + "rule_files: [rules.yaml]\n";
    Prometheus::start(Duration::from_secs(2), &configuration, &[("rules.yaml", &rules.to_string())])
}

/// Returns a job with a PodMonitor's targets in one namespace, and the labels that the operator gives them.
pub fn scrape_config(cluster: &Cluster, monitor: &Value, namespace: &str) -> String {
    assert_eq!(monitor["namespaceSelector"], json!({"any": true}));
    let endpoint = &monitor["podMetricsEndpoints"][0];
    let selector = label_selector(&monitor["selector"]);
    let pods = cluster.list(&format!("/api/v1/namespaces/{namespace}/pods?labelSelector={selector}"));

    let mut targets = Vec::new();
    for pod in &pods {
        let Some(address) = pod["status"]["podIP"].as_str() else { continue };
        // Prometheus discovers the ports of init containers too, and so those of a native sidecar.
        let lists = ["containers", "initContainers"].map(|list| pod["spec"][list].as_array());
        for container in lists.into_iter().flatten().flatten() {
            let ports = container["ports"].as_array().into_iter().flatten();
            for port in ports.filter(|port| port["name"] == endpoint["port"]) {
                let labels = json!({"namespace": namespace, "pod": name(pod), "container": container["name"]});
                targets.push(json!({"targets": [format!("{address}:{}", port["containerPort"])], "labels": labels}));
            }
        }
    }
    format!("- {}\n", json!({"job_name": "monitor", "metrics_path": endpoint["path"], "static_configs": targets}))
}

fn label_selector(selector: &Value) -> String {
    assert!(selector["matchLabels"].is_null(), "unsupported: {selector}");
    let requirement = |expression: &Value| {
        let key = expression["key"].as_str().expect("a key");
        match expression["operator"].as_str() {
            Some("In") => format!("{key}%3D{}", expression["values"][0].as_str().expect("a value")),
            Some("Exists") => key.to_owned(),
            Some("DoesNotExist") => format!("!{key}"),
            _ => panic!("unsupported: {expression}"),
        }
    };
    selector["matchExpressions"].as_array().expect("expressions").iter().map(requirement).collect::<Vec<_>>().join(",")
}

/// Waits until the queries of the Overview dashboard return this leader and an extend latency.
pub fn check_overview(prometheus: &Prometheus, namespace: &str, lock: &str, leader: &str) {
    let file = package().join(CHART).join("files/dashboards/overview.json");
    let dashboard: Value = serde_json::from_str(&std::fs::read_to_string(file).expect("the dashboard")).expect("JSON");
    let [holder, latency] = ["Lock holder", "Extend latency"].map(|title| {
        let panel = dashboard["panels"].as_array().expect("panels").iter().find(|panel| panel["title"] == title);
        let query = panel.expect("the panel")["targets"][0]["expr"].as_str().expect("a query").to_owned();
        let variables = [("$cluster", ""), ("$job", ".*"), ("$namespace", namespace), ("$lock", lock)];
        variables.iter().fold(query, |query, (variable, value)| query.replace(variable, value))
    });

    wait_until(
        "the panel names only the leader",
        LONG,
        || matches!(&prometheus.query(&holder)[..], [(labels, _)] if labels["holder"] == leader),
    );
    let latency = eventually("the panel has a latency", LONG, || prometheus.value(&latency));
    assert!(latency > 0.0, "{latency}");
    figure(&format!("Overview in {namespace}"), &format!("the holder is {leader}, and an extend takes {latency:.4} s"));
}
