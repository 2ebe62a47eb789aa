//! An app in mode `all`, with the values of the manual's example.

use serde_json::{Value, json};

use super::ticks::{TickLog, Ticks, next_tick};
use crate::cases::operations::manual;
use crate::cluster::{Cluster, WEB};
use crate::release::{LONG, Release};
use crate::witness::Witness;
use test_support::wait::wait_until;

/// The name of the Deployment and the Service without redleader.
pub const PLAIN: &str = "plain";

/// A release whose sidecars' logs and whose app's ticks are checked for two leaders.
pub struct Site<'a> {
    pub release: Release<'a>,
    pub witness: Witness,
    ticks: Ticks,
    replicas: usize,
}

/// Returns the values of the manual's example.
pub fn example_values() -> Value {
    serde_saphyr::from_str(&manual::yaml("guides/modes.md", "Serving on all replicas")).expect("the example is YAML")
}

impl<'a> Site<'a> {
    /// Prepares a release of the chart without installing it.
    pub fn new(cluster: &'a Cluster, name: &str, replicas: usize, values: &[&str]) -> Self {
        let count = format!("replicas={replicas}");
        let ticking = "app.port=8080,app.env[0].name=TICKS,app.env[0].value=on";
        let mut release = Release::new(cluster, name, &[&[&count, ticking], values].concat());
        release.add_values_file(&example_values().to_string());
        Self::watch(release, replicas, "app")
    }

    /// Begins to check the pods that a release will have. `container` is the name of the app's.
    pub fn watch(release: Release<'a>, replicas: usize, container: &str) -> Self {
        let witness = Witness::start(release.cluster, &release.name, "redleader");
        let ticks = Ticks::start(&release, container);
        Self { release, witness, ticks, replicas }
    }

    /// Waits until the rollout is over and all pods are Ready, and returns their names.
    #[track_caller]
    pub fn all_ready(&self) -> Vec<String> {
        self.release.rolled_out();
        wait_until("all pods are Ready", LONG, || self.release.ready().len() == self.replicas);
        self.release.ready()
    }

    /// Waits until all pods are Ready and the background work runs, and returns the leader.
    #[track_caller]
    pub fn at_work(&self) -> String {
        self.all_ready();
        next_tick(&self.release)
    }

    /// Runs commands for the release `my-app` on this one.
    #[track_caller]
    pub fn run(&self, commands: &str) -> String {
        manual::run(&self.release, commands)
    }

    /// Starts the same app without redleader, with the example's probe and hook.
    pub fn start_plain_deployment(&self) {
        let mut container = example_values()["app"].clone();
        container["name"] = "web".into();
        container["image"] = WEB.into();
        container["securityContext"] = json!({"allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]}});
        let security = json!({"runAsNonRoot": true, "seccompProfile": {"type": "RuntimeDefault"}});

        let labels = json!({"app": PLAIN});
        let pod = json!({"metadata": {"labels": labels},
            "spec": {"containers": [container], "securityContext": security}});
        let deployment = json!({"apiVersion": "apps/v1", "kind": "Deployment",
            "metadata": {"name": PLAIN, "namespace": self.release.name},
            "spec": {"replicas": self.replicas, "selector": {"matchLabels": labels}, "template": pod}});

        self.release.cluster.apply(&deployment.to_string());
        self.run(&format!("kubectl expose deployment {PLAIN} --port 8080"));
    }

    /// Removes the release, and returns its ticks and its leaderships.
    pub fn finish(self) -> (TickLog, test_support::Report) {
        let ticks = self.ticks.finish();
        let report = self.witness.finish();
        report.assert_clean(&self.release.name);
        self.release.cluster.kubectl(&["delete", "namespace", &self.release.name, "--wait=false"]);
        (ticks, report)
    }
}

/// Installs Redis nodes as the sidecar guide does, in the namespace of a release.
pub fn install_locks(release: &Release<'_>, count: usize) {
    let nodes = release.values.iter().filter(|value| value.starts_with("nodes.")).cloned().collect::<Vec<_>>();
    let values = format!("replicas=0,{},nodes.count={count}", nodes.join(","));
    manual::run(release, &format!("helm install locks charts/redleader --disable-openapi-validation --set {values}"));
}
