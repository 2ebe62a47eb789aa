//! The recipes in examples/apps: real applications with their data on a shared volume, behind kube-proxy and Traefik.

pub mod apps;

use std::collections::BTreeSet;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::time::Duration;

use serde_json::json;

use super::proxy::handovers::{DELETE, EVICT, LEASE, RESIGN, ROLLOUT};
use super::proxy::servers::settled_leader;
use crate::case::Case;
use crate::cluster::{Cluster, package};
use crate::pod::name;
use crate::pooled_client::Client;
use crate::release::{LONG, ONE_NODE, Release};
use crate::traefik::Traefik;
use crate::witness::Witness;
use apps::{App, CHEAP_PUSHES, Store};
use test_support::Repeated;
use test_support::figures::figure;
use test_support::fixed_rate::FixedRate;
use test_support::markdown::code_block;
use test_support::wait::eventually;

pub const CASES: &[Case] = &[
    Case::new(
        "recipe-slow-start",
        slow_start,
        "an app that needs 40 s to start fails no request and loses no write in a voluntary handover",
    )
    .soak_only(),
    Case::new(
        "recipe-pushgateway",
        |cluster| behind_an_ingress(cluster, "recipe-pushgateway", App::Pushgateway, &[ONE_NODE]),
        "Pushgateway fails no request and loses no write in a voluntary handover, through kube-proxy and Traefik",
    )
    .soak_only(),
    Case::new(
        "recipe-node-red",
        |cluster| behind_an_ingress(cluster, "recipe-node-red", App::NodeRed, &[]),
        "Node-RED fails no request and loses no write in a voluntary handover, through kube-proxy and Traefik",
    )
    .after_installing(|| drop(App::NodeRed.install()))
    .soak_only(),
    Case::new(
        "recipe-gitea",
        |cluster| behind_an_ingress(cluster, "recipe-gitea", App::Gitea, &[]),
        "Gitea fails no request and loses no write in a voluntary handover, through kube-proxy and Traefik",
    )
    .after_installing(|| drop(App::Gitea.install()))
    .soak_only(),
    Case::new(
        "recipe-lease-gateway",
        behind_a_gateway,
        "Pushgateway on a Lease fails no request and loses no write, through kube-proxy and an HTTPRoute",
    )
    .soak_only(),
    Case::new(
        "recipe-read-write-once",
        on_one_node,
        "the guide's values for a ReadWriteOnce volume keep all replicas on one Kubernetes node",
    )
    .soak_only(),
];

/// Requests a second, on each route.
const RATE: u64 = 10;

fn behind_an_ingress(cluster: &Cluster, name: &str, app: App, values: &[&str]) {
    let mut release = prepare(cluster, name, app, values);
    let traefik = Traefik::in_front_of(&mut release);
    check(release, app, &traefik);
}

fn slow_start(cluster: &Cluster) {
    let command = format!(r#"app.command={{/bin/sh,-c,sleep 40; exec /bin/pushgateway {CHEAP_PUSHES} "$@",sh}}"#);
    behind_an_ingress(cluster, "recipe-slow-start", App::Pushgateway, &[ONE_NODE, &command]);
}

fn behind_a_gateway(cluster: &Cluster) {
    let values = [LEASE.1, "httpRoute.enabled=true,httpRoute.parentRefs[0].name=traefik,proxy.forwardedFor=keep"];
    let release = prepare(cluster, "recipe-lease-gateway", App::Pushgateway, &values);
    let traefik = Traefik::as_gateway(cluster, &release.name);
    check(release, App::Pushgateway, &traefik);
}

fn on_one_node(cluster: &Cluster) {
    let mut release = prepare(cluster, "recipe-read-write-once", App::Pushgateway, &[ONE_NODE]);
    let values = code_block("docs/guides/process-wrapper.md", "Where the data lives", "yaml");
    release.add_values_file(&values.replace("my-app", &release.name));
    let traefik = Traefik::in_front_of(&mut release);
    let pods = cluster.getter(&release.pods_path("replica"));
    let nodes = Repeated::start(Duration::from_millis(500), move |nodes: &mut BTreeSet<String>| {
        let pods = pods().and_then(|list| list["items"].as_array().cloned()).unwrap_or_default();
        nodes.extend(pods.iter().filter_map(|pod| pod["spec"]["nodeName"].as_str().map(str::to_owned)));
    });
    check(release, App::Pushgateway, &traefik);
    assert_eq!(nodes.finish().len(), 1, "the number of Kubernetes nodes that ran a replica");
}

/// Prepares a release with the recipe's values, and the claim that they name.
fn prepare<'a>(cluster: &'a Cluster, name: &str, app: App, values: &[&str]) -> Release<'a> {
    let image = format!("app.image={}", app.image(cluster));
    let mut release = Release::new(cluster, name, &[&image]);
    release.leave_proxy_unset();
    if matches!(app, App::Pushgateway) {
        release.values.push(format!("app.command={{/bin/pushgateway,{CHEAP_PUSHES}}}"));
    }
    release.values.extend(values.iter().map(|value| (*value).to_owned()));
    release.files.push(package().join(format!("examples/apps/{}.yaml", app.name())));
    let claim = format!("{}-data", app.name());
    app.seed(&volume(&release, &claim, "ReadWriteMany"));
    let claim = json!({"apiVersion": "v1", "kind": "PersistentVolumeClaim",
        "metadata": {"name": claim, "namespace": name},
        "spec": {"accessModes": ["ReadWriteMany"], "resources": {"requests": {"storage": "1Gi"}}}});
    cluster.apply(&claim.to_string());
    release
}

/// Creates the volume for a claim. Both Kubernetes nodes run on this host, so they share a hostPath volume.
pub fn volume(release: &Release<'_>, claim: &str, access_mode: &str) -> PathBuf {
    let directory = release.cluster.root().join(format!("{}-volume", release.name));
    std::fs::create_dir(&directory).expect("a writable directory");
    // The kubelet does not apply fsGroup to a hostPath volume.
    std::fs::set_permissions(&directory, PermissionsExt::from_mode(0o777)).expect("the directory is ours");
    let volume = json!({"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": release.name},
        "spec": {"accessModes": [access_mode], "capacity": {"storage": "1Gi"}, "hostPath": {"path": directory},
            "claimRef": {"namespace": release.name, "name": claim}}});
    release.cluster.apply(&volume.to_string());
    directory
}

/// Installs the release, and writes through both routes during each kind of voluntary handover.
fn check(mut release: Release<'_>, app: App, traefik: &Traefik) {
    let witness = Witness::start(release.cluster, &release.name, "app");
    release.install();
    let mut leader = settle(&release);
    let mut routes = Routes::new(&release.service(), traefik);
    let store = app.open(&release, &leader, routes.client());

    let events = [RESIGN, DELETE, EVICT, ROLLOUT];
    for (event, cause) in events {
        routes.write_during(&format!("{} x {event}", release.name), &store, || {
            cause(&mut release, &leader);
            leader = settle(&release);
        });
    }

    routes.assert_no_failure_or_loss(&release.name, &store);
    release.uninstall();
    let report = witness.finish();
    report.assert_clean(&format!("{} by the logs", release.name));
    assert_eq!(report.handovers, events.len(), "each event, even a rollout, has one handover: {:#?}", report.terms);
}

/// Clients of an application through kube-proxy and through Traefik, and the results of their writes.
pub struct Routes {
    clients: [(&'static str, Client); 2],
    acknowledged: Vec<u64>,
    problems: Vec<String>,
}

impl Routes {
    /// Creates the clients, and waits until the application answers both.
    pub fn new(service: &str, traefik: &Traefik) -> Self {
        let clients = [("kube-proxy", Client::new(service, LONG)), ("Traefik", Client::new(&traefik.address(), LONG))];
        let routes = Self { clients, acknowledged: Vec::new(), problems: Vec::new() };
        routes.wait_answering();
        routes
    }

    /// Waits until the application answers through both routes.
    pub fn wait_answering(&self) {
        for (route, client) in &self.clients {
            eventually(&format!("the app answers through {route}"), LONG, || client.get("/").ok());
        }
    }

    /// Returns the client that uses kube-proxy.
    pub fn client(&self) -> &Client {
        &self.clients[0].1
    }

    /// Writes through both routes from before an event until after it.
    pub fn write_during(&mut self, what: &str, store: &Store, event: impl FnOnce()) {
        let all_callers = self.clients.each_ref().map(|(route, client)| (route, writers(store, client)));
        all_callers.iter().for_each(|(_, callers)| callers.wait_served());
        event();
        all_callers.iter().for_each(|(_, callers)| callers.wait_served());
        for (route, callers) in all_callers {
            let what = format!("{what} through {route}");
            let calls = callers.finish();
            figure(&what, &calls.to_string());
            self.problems.extend((calls.failed() > 0).then(|| format!("{what}: {calls}")));
            self.acknowledged.extend(calls.successes().map(|call| call.id));
        }
    }

    /// Asserts that every write so far has succeeded and is stored.
    #[track_caller]
    pub fn assert_no_failure_or_loss(&self, what: &str, store: &Store) {
        let lost = store.lost(self.client(), &self.acknowledged);
        figure(what, &format!("{} of {} acknowledged writes are lost", lost.len(), self.acknowledged.len()));
        assert!(lost.is_empty(), "acknowledged writes are lost: {lost:?}");
        assert!(self.problems.is_empty(), "{}", self.problems.join("\n"));
    }
}

fn writers(store: &Store, client: &Client) -> FixedRate {
    let store = store.clone();
    client.unconnected().at_fixed_rate(RATE, move |client, id| store.write(client, id))
}

fn settle(release: &Release<'_>) -> String {
    name(&eventually("the release has settled", LONG, || settled_leader(release, 3)))
}
