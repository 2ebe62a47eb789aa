//! Runs kube-state-metrics against the cluster, to get its objects as Prometheus metrics.

use serde_json::Value;

use crate::caller::get_within;
use crate::cluster::Cluster;
use crate::pod::SLOW_TIMEOUT;
use crate::release::LONG;
use test_support::wait::eventually;
use test_support::{Port, Process};

/// The kinds that the alerts refer to, with their API paths.
const KINDS: [(&str, &str); 6] = [
    ("service", "api/v1"),
    ("pod", "api/v1"),
    ("deployment", "apis/apps/v1"),
    ("replicaset", "apis/apps/v1"),
    ("statefulset", "apis/apps/v1"),
    ("poddisruptionbudget", "apis/policy/v1"),
];

/// Returns the metrics of these namespaces, in the Prometheus text format.
///
/// Each call lists all objects again, so the result reflects only the current state.
pub fn state(cluster: &Cluster, namespaces: &[&str]) -> String {
    let [port, own] = [Port::claim(), Port::claim()];
    let mut command = cluster.command("kube-state-metrics");
    command.arg("--kubeconfig").arg(cluster.root().join("admin.kubeconfig"));
    command.args(["--host=127.0.0.1", "--telemetry-host=127.0.0.1", "--namespaces", &namespaces.join(",")]);
    command.arg(format!("--port={}", port.number())).arg(format!("--telemetry-port={}", own.number()));
    let process = Process::start("kube-state-metrics", command);
    let state = eventually("kube-state-metrics has read every object", LONG, || {
        let (_, text) = get_within(&port.address(), SLOW_TIMEOUT, "/metrics")?;
        let has_nodes = text.contains("\nkube_node_info{");
        (has_nodes && namespaces.iter().all(|namespace| is_complete(cluster, namespace, &text))).then_some(text)
    });
    process.kill();
    state
}

/// Returns true if all kinds are present. kube-state-metrics starts serving before it has listed them all.
fn is_complete(cluster: &Cluster, namespace: &str, text: &str) -> bool {
    KINDS.iter().all(|(kind, group)| {
        let objects: Vec<Value> = cluster.list(&format!("/{group}/namespaces/{namespace}/{kind}s"));
        let sample = format!("kube_{kind}_created{{namespace=\"{namespace}\"");
        text.lines().filter(|line| line.starts_with(&sample)).count() == objects.len()
    })
}
