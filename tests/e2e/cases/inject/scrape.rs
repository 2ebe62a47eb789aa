//! The guide's scrape of an injected app under a NetworkPolicy, and the dashboard's queries on the result.
//!
//! The Prometheus operator is distributed only as an image, so [`scrape_config`] stands in for it. Prometheus is real,
//! and runs in the network namespace of a pod with the label that the operator sets.

use std::time::Duration;

use super::server::write_manifests;
use super::shell::{Shell, commands};
use crate::cases::monitoring_charts::operator::{check_overview, scrape_config};
use crate::cases::network::{in_network_of, reaches, start_pods};
use crate::cluster::Cluster;
use crate::pod::{self, name};
use crate::release::{LONG, Release};
use test_support::Prometheus;
use test_support::wait::{eventually, wait_until};

const DENY_ALL: &str = "---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: deny-all}
spec: {podSelector: {}}
";

pub fn under_a_network_policy(cluster: &Cluster) {
    let release = Release::new(cluster, "inject-scrape", &[]);
    let monitoring = Release::new(cluster, "inject-scrape-monitoring", &[]);
    let shell = Shell::new(&release, "helm");
    let [apply] = commands("With plain manifests");
    let [install_monitoring] = commands("Monitoring");
    cluster.part("start", "policies");
    write_manifests(&shell, "first");
    // Policies are enforced on only one Kubernetes node.
    let on_first_node = r"s/^      containers:/      nodeSelector: {kubernetes.io\/hostname: node1}\n&/";
    shell.run(&format!("sed -i '{on_first_node}' app.yaml; echo '{DENY_ALL}' >> app.yaml; {apply}"));
    start_pods(&monitoring, [("stranger", "app: other"), ("prometheus", "app.kubernetes.io/name: prometheus")]);
    let leader = shell.settle("first");
    wait_until("other pods cannot read the metrics", LONG, || {
        !reaches(&monitoring, "stranger", &pod::endpoints(&leader))
    });

    let manifests = shell.run(&install_monitoring.replace("upgrade --install", "template"));
    let objects = redleader::internals::inject::objects(&manifests).expect("the chart renders YAML");
    let monitor = objects.iter().find(|object| object["kind"] == "PodMonitor").expect("a PodMonitor");
    assert_eq!(monitor["metadata"]["labels"]["release"], "kube-prometheus-stack");
    let config = scrape_config(cluster, &monitor["spec"], "inject-scrape");
    in_network_of(&monitoring, "prometheus", |netns| {
        let prometheus = Prometheus::start_in(netns, Duration::from_secs(2), &config);
        eventually("both replicas are scraped", LONG, || {
            prometheus.value(r#"sum(up{namespace="inject-scrape"})"#).filter(|up| *up == 2.0)
        });
        check_overview(&prometheus, "inject-scrape", "my-app", &name(&leader));
    });
    shell.run("kubectl delete deployment --all --wait=false");
    cluster.part("stop", "policies");
}
