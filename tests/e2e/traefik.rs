//! Traefik as the ingress controller of one namespace.
//!
//! It runs as a host process in the cluster's network, watches the real API server, and connects to pod addresses as it
//! does from a pod. Apart from its update check and its default certificate, it has the default configuration.

use std::path::PathBuf;
use std::sync::Once;

use serde_json::json;

use crate::caller::get;
use crate::cluster::{Cluster, cache, package};
use crate::release::{LONG, Release};
use test_support::wait::eventually;
use test_support::{Port, Process};

/// The host name that the guide's values route.
pub const HOST_NAME: &str = "app.example.com";

/// A running Traefik, which is killed on drop.
pub struct Traefik {
    _process: Process,
    port: Port,
}

impl Traefik {
    /// Starts a controller for the Ingresses in a namespace. Call it before you install Traefik's own objects.
    pub fn start(cluster: &Cluster, namespace: &str) -> Self {
        static INSTALLED: Once = Once::new();
        INSTALLED.call_once(|| install_definitions(cluster, "traefik.yaml"));
        Self::with_providers(cluster, namespace, &["kubernetesingress", "kubernetescrd"])
    }

    /// Starts a controller for a release that is not installed yet, and gives the release the guide's values.
    pub fn in_front_of(release: &mut Release<'_>) -> Self {
        let values = std::fs::read_to_string(package().join("examples/apps/traefik.yaml")).expect("the guide's values");
        release.add_values_file(&values.replace("apps-", &format!("{}-", release.name)));
        Self::start(release.cluster, &release.name)
    }

    /// Starts a controller for the HTTPRoutes in a namespace, and creates the Gateway `traefik` there.
    pub fn as_gateway(cluster: &Cluster, namespace: &str) -> Self {
        install_gateway_api(cluster);
        let traefik = Self::with_providers(cluster, namespace, &["kubernetesgateway"]);
        let version = "gateway.networking.k8s.io/v1";
        let class = json!({"apiVersion": version, "kind": "GatewayClass", "metadata": {"name": "traefik"},
            "spec": {"controllerName": "traefik.io/gateway-controller"}});
        let listener = json!({"name": "http", "protocol": "HTTP", "port": traefik.port.number()});
        let gateway = json!({"apiVersion": version, "kind": "Gateway",
            "metadata": {"name": "traefik", "namespace": namespace},
            "spec": {"gatewayClassName": "traefik", "listeners": [listener]}});
        cluster.apply(&format!("{class}\n{gateway}"));
        traefik
    }

    fn with_providers(cluster: &Cluster, namespace: &str, providers: &[&str]) -> Self {
        let port = Port::claim();
        let mut command = cluster.command("ingress/traefik");
        command.args(["--global.checknewversion=false", "--global.sendanonymoususage=false"]);
        command.arg(format!("--entrypoints.web.address={}", port.address()));
        command.args(providers.iter().map(|provider| format!("--providers.{provider}.namespaces={namespace}")));
        command.arg(format!("--providers.file.filename={}", default_certificate(cluster, namespace).display()));
        command.arg("--providers.file.watch=false");
        let process = Process::start("traefik", command);
        eventually("Traefik listens", LONG, || {
            assert!(process.ended().is_none(), "Traefik has exited; scripts/e2e/setup installs it");
            get(&port.address(), "/")
        });
        Self { _process: process, port }
    }

    /// Returns the address of the entry point, which accepts HTTP/1.1 and HTTP/2 without TLS.
    pub fn address(&self) -> String {
        self.port.address()
    }
}

/// Writes a configuration with a default certificate, and returns its path. Without one, Traefik generates an RSA key
/// before it applies each change of the endpoints, which on a busy host takes longer than the routing delay.
fn default_certificate(cluster: &Cluster, namespace: &str) -> PathBuf {
    let root = cluster.root();
    let certificate = json!({"certFile": root.join("pki/api.crt"), "keyFile": root.join("pki/api.key")});
    let configuration = json!({"tls": {"stores": {"default": {"defaultCertificate": certificate}}}});
    let file = root.join(format!("{namespace}-traefik-certificate.yaml"));
    std::fs::write(&file, configuration.to_string()).expect("a writable directory");
    file
}

/// Installs the CRDs of the Gateway API on first use.
pub fn install_gateway_api(cluster: &Cluster) {
    static INSTALLED: Once = Once::new();
    INSTALLED.call_once(|| install_definitions(cluster, "gateway-api.yaml"));
}

/// Installs the CRDs in a file from `scripts/e2e/setup`.
fn install_definitions(cluster: &Cluster, file: &str) {
    // The Gateway API's file also has an admission policy, which has no condition to wait for.
    let all = std::fs::read_to_string(cache().join("ingress").join(file)).expect("scripts/e2e/setup has installed it");
    let definitions = all.split("\n---\n").filter(|document| document.contains("\nkind: CustomResourceDefinition\n"));
    let path = cluster.root().join(file);
    std::fs::write(&path, Vec::from_iter(definitions).join("\n---\n")).expect("the cluster's directory is writable");

    let path = path.to_string_lossy();
    // The CRDs are too large for the annotation of a client-side apply.
    cluster.kubectl(&["apply", "--server-side", "--validate=false", "-f", &path]);
    cluster.kubectl(&["wait", "--for=condition=Established", "--timeout=60s", "-f", &path]);
}
