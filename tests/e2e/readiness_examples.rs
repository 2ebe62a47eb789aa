//! Runs the files of examples/readiness against a release.

use std::path::PathBuf;

use serde_json::Value;

use crate::cluster::{feed, must_succeed, package};
use crate::release::Release;

/// The examples, for a release whose namespace has the same name.
pub struct Examples {
    directory: PathBuf,
}

impl Examples {
    /// Loads the examples, and substitutes this release's names for the documented ones.
    pub fn of(release: &Release<'_>) -> Self {
        let directory = release.cluster.root().join(format!("{}-examples", release.name));
        std::fs::create_dir_all(&directory).expect("the directory is writable");
        let example = |file: &str| {
            let path = package().join("examples/readiness").join(file);
            let text = std::fs::read_to_string(path).expect("the example is there");
            text.replace("\"default\"", &format!("\"{}\"", release.name)).replace("my-app-redleader", &release.name)
        };
        let check = example("argocd-cm.yaml");
        let check = check.split_once("apps_Deployment: |\n").expect("the ConfigMap has this key").1;
        std::fs::write(directory.join("health.lua"), check).expect("the directory is writable");
        let routes = example("alertmanager.yaml");
        std::fs::write(directory.join("alertmanager.yaml"), routes).expect("the directory is writable");
        Self { directory }
    }

    /// Returns an object's Argo CD health status with the documented health check.
    pub fn health(&self, release: &Release<'_>, object: &Value) -> String {
        let mut command = release.cluster.command("argo-health");
        let report =
            must_succeed("argo-health", feed(command.arg(self.directory.join("health.lua")), &object.to_string()));
        report.split(' ').next().expect("a status").to_owned()
    }

    /// Returns the receiver to which the documented Alertmanager configuration routes an alert with these labels.
    pub fn receiver(&self, release: &Release<'_>, labels: &[String]) -> String {
        let mut command = release.cluster.command("amtool");
        command.args(["config", "routes", "test", "--config.file"]).arg(self.directory.join("alertmanager.yaml"));
        let output = command.args(labels).output().expect("amtool is there");
        must_succeed("amtool", output).trim().to_owned()
    }
}
