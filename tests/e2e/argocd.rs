//! The real Argo CD, for one release.
//!
//! Its three servers are host processes in the cluster's network, and use the real API server. They have the default
//! configuration, except that they listen on loopback addresses, without TLS or a login.

mod application;

use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::sync::Once;

use serde_json::{Value, json};

use crate::cluster::{Cluster, cache, must_succeed, package};
use crate::release::LONG;
pub use application::Application;
use test_support::{Port, Process, Servers, TempDir, eventually};

/// The one binary, which is each server and the CLI.
const PROGRAM: &str = "argocd/argocd";
/// Argo CD's image has Helm 3.
const HELM: &str = "helm-3.15";

/// A running Argo CD, which is killed on drop.
pub struct ArgoCd {
    /// The namespace of its configuration and its Applications.
    namespace: String,
    home: PathBuf,
    api: Port,
    processes: Vec<Process>,
    _ports: Vec<Port>,
    _cache: Servers,
}

impl ArgoCd {
    fn start(cluster: &Cluster, namespace: String) -> Self {
        for program in [PROGRAM, HELM] {
            assert!(cache().join(program).exists(), "{program} is missing: scripts/e2e/setup installs it");
        }

        let home = cluster.root().join(&namespace);
        create_home(cluster, &home, &namespace);
        create_objects(cluster, &namespace);

        let [api, repository, unused, api_metrics, repository_metrics, controller_metrics] =
            [(); 6].map(|()| Port::claim());
        let redis = Servers::start(1);
        let start = |name: &str, metrics: &Port, flags: &str| {
            let mut command = command(cluster, &home);
            command.env("ARGOCD_BINARY_NAME", name).args(flags.split(' '));
            command.args(["--redis", &redis.addresses()[0], "--metrics-port", &metrics.number().to_string()]);
            Process::start(name, command)
        };

        let listen = |port: &Port| format!("--address=127.0.0.1 --metrics-address=127.0.0.1 --port={}", port.number());
        let to_repository = format!("--repo-server={} --repo-server-plaintext", repository.address());
        let server =
            format!("{} {to_repository} --insecure --disable-auth --dex-server={}", listen(&api), unused.address());
        let mut processes = vec![
            start("argocd-repo-server", &repository_metrics, &format!("{} --disable-tls", listen(&repository))),
            start("argocd-server", &api_metrics, &server),
        ];

        // The server creates this project later. Without it, the controller ignores an Application for minutes.
        let project = format!("/apis/argoproj.io/v1alpha1/namespaces/{namespace}/appprojects/default");
        eventually("Argo CD has its default project", LONG, || cluster.get(&project));

        let controller = format!("{to_repository} --commit-server={}", unused.address());
        processes.push(start("argocd-application-controller", &controller_metrics, &controller));

        let ports = vec![repository, unused, api_metrics, repository_metrics, controller_metrics];
        Self { namespace, home, api, processes, _ports: ports, _cache: redis }
    }

    /// Runs the CLI.
    fn run(&self, cluster: &Cluster, words: &[&str]) -> Output {
        let mut command = command(cluster, &self.home);
        command.args(words).args(["--plaintext", "--server", &self.api.address()]).output().expect("argocd runs")
    }

    #[track_caller]
    fn assert_running(&self) {
        for process in &self.processes {
            assert!(process.ended().is_none(), "a server of Argo CD has exited: {:?}", process.stderr().last());
        }
    }
}

/// Returns the command of a server or the CLI, which keeps all its files in `home`.
fn command(cluster: &Cluster, home: &Path) -> Command {
    let mut command = cluster.command(PROGRAM);
    let path = test_support::setting("PATH").expect("PATH is set");
    command.env("PATH", format!("{}:{path}", home.join("bin").display()));
    command.env("HOME", home).env("TMPDIR", home).env("KUBECONFIG", home.join("kubeconfig"));
    command.env("ARGOCD_FAKE_IN_CLUSTER", "true").env("ARGOCD_GPG_ENABLED", "false");

    for name in ["ASK_PASS_SOCK", "PLUGINSOCKFILEPATH", "TLS_DATA_PATH", "SSH_DATA_PATH"] {
        command.env(format!("ARGOCD_{name}"), home.join(name));
    }
    command
}

fn create_home(cluster: &Cluster, home: &Path, namespace: &str) {
    std::fs::create_dir_all(home.join("bin")).expect("the directory is writable");
    std::os::unix::fs::symlink(cache().join(HELM), home.join("bin/helm")).expect("the directory is writable");

    // Argo CD takes its namespace from the context.
    let admin = std::fs::read_to_string(cluster.root().join("admin.kubeconfig")).expect("the cluster is running");
    let kubeconfig = admin.replace("context: {", &format!("context: {{namespace: {namespace}, "));
    std::fs::write(home.join("kubeconfig"), kubeconfig).expect("the directory is writable");
}

/// Creates the objects that Argo CD needs to start.
fn create_objects(cluster: &Cluster, namespace: &str) {
    static INSTALLED: Once = Once::new();
    INSTALLED.call_once(|| {
        ["Application", "AppProject", "ApplicationSet"].into_iter().for_each(|kind| define(cluster, kind))
    });

    cluster.namespace(namespace);
    let labels = json!({"app.kubernetes.io/part-of": "argocd"});
    let metadata = |name: &str| json!({"name": name, "namespace": namespace, "labels": labels});
    cluster.apply(&json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata("argocd-cm")}).to_string());

    // A server that generates this key itself exits if its cache lacks that write, and nothing here restarts it.
    let key = json!({"server.secretkey": "only for tests"});
    let secret =
        json!({"apiVersion": "v1", "kind": "Secret", "metadata": metadata("argocd-secret"), "stringData": key});
    cluster.apply(&secret.to_string());
}

/// Installs a CRD without a schema, because the package has none. It therefore rejects no misspelt field.
fn define(cluster: &Cluster, kind: &str) {
    let plural = format!("{}s", kind.to_lowercase());
    let name = format!("{plural}.argoproj.io");
    let schema = json!({"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": true}});
    let spec = json!({
        "group": "argoproj.io",
        "scope": "Namespaced",
        "names": {"kind": kind, "plural": plural},
        "versions": [{"name": "v1alpha1", "served": true, "storage": true, "schema": schema}],
    });

    let version = "apiextensions.k8s.io/v1";
    let definition =
        json!({"apiVersion": version, "kind": "CustomResourceDefinition", "metadata": {"name": name}, "spec": spec});
    cluster.apply(&definition.to_string());
    cluster.kubectl(&["wait", "--for=condition=Established", "--timeout=60s", &format!("crd/{name}")]);
}

/// The health check for Deployments.
#[derive(Clone, Copy)]
pub enum HealthCheck {
    BuiltIn,
    Documented,
}

impl HealthCheck {
    /// Returns the status that Argo CD gives a Deployment. This needs none of its servers.
    pub fn status(self, cluster: &Cluster, deployment: &Value) -> String {
        let files = TempDir::new();
        let settings = match self {
            Self::BuiltIn => files.write("argocd-cm.yaml", "metadata: {name: argocd-cm}"),
            Self::Documented => package().join("examples/readiness/argocd-cm.yaml"),
        };

        let mut command = cluster.command(PROGRAM);
        command.args(["admin", "settings", "resource-overrides", "health", "--argocd-cm-path"]).arg(settings);
        command.arg(files.write("deployment.json", &deployment.to_string()));

        let report = must_succeed("argocd admin", command.output().expect("argocd runs"));
        report.lines().find_map(|line| line.strip_prefix("STATUS: ")).expect("a status").to_owned()
    }
}
