//! Voluntary handovers under load.

use std::time::Duration;

use rustix::process::Signal;
use serde_json::json;

use super::servers::{Server, steady};
use crate::cluster::{Cluster, must_succeed};
use crate::endpoint_watch::EndpointWatch;
use crate::load::{CALLERS, Load, PATIENCE, Tally};
use crate::pod::{self, name};
use crate::release::{LONG, ONE_NODE, Release};
use crate::witness::Witness;
use test_support::figures::figure;
use test_support::wait::{boot_ms, eventually, let_time_pass, wait_until};
use test_support::{Scale, scale};

/// A backend's name, and the value that selects it.
pub type Backend = (&'static str, &'static str);

pub const REDIS: Backend = ("redis", "nodes.count=3");
pub const LEASE: Backend = ("lease", "lease.enabled=true");

pub const PROXY: &str = "proxy.enabled=true";
/// The values that turn the proxy on behind an Ingress or an HTTPRoute.
pub const PROXY_BEHIND_ROUTE: &str = "proxy.enabled=true,proxy.forwardedFor=keep";
pub const PORT: &str = "app.port=8080";

/// An event's name, and a function that causes it for this leader. The function returns the new number of replicas.
pub type Event = (&'static str, fn(&mut Release<'_>, &str) -> usize);

pub const RESIGN: Event = ("resign", resign);
pub const DELETE: Event = ("deletion of the leader", delete);
pub const EVICT: Event = ("eviction of the leader", evict);
pub const ROLLOUT: Event = ("rollout", |release, _| upgrade(release, &format!("podAnnotations.turn=at-{}", boot_ms())));
pub const ROLLBACK: Event = ("helm rollback", roll_back);
const SCALE_DOWN: Event = ("scale-down that removes the leader", scale_down);

/// Runs every event with SCALE=soak. Otherwise the two backends share the events, and the rollout stands for the
/// rollback.
pub fn on_a_backend(cluster: &Cluster, (backend, value): Backend, server: Server) {
    let release = server.release(cluster, &format!("proxy-{backend}-{}", server.name()), &[PROXY, PORT, value]);
    let events: &[Event] = match scale() {
        Scale::Soak => &[RESIGN, DELETE, EVICT, ROLLOUT, ROLLBACK, SCALE_DOWN],
        Scale::Ci if backend == REDIS.0 => &[RESIGN, EVICT, SCALE_DOWN],
        Scale::Ci => &[DELETE, ROLLOUT],
    };
    check(release, "redleader", events, 0);
}

pub fn wrapped(cluster: &Cluster) {
    let release = Server::NodeJs.release(cluster, "proxy-wrap", &[PROXY, PORT, ONE_NODE, "wrap.enabled=true"]);
    check(release, "app", resign_and_delete(), 0);
}

/// The proxy cannot see requests on a `tcp` port, so a caller may send one on a connection that is being closed.
/// That happens at the step-down, and again when a terminating pod closes the connections that it forwards.
pub fn tcp(cluster: &Cluster) {
    let values = [PROXY, ONE_NODE, "app.ports[0].name=data,app.ports[0].port=8080,app.ports[0].proxy=tcp"];
    check(Server::Go.release(cluster, "proxy-tcp", &values), "redleader", resign_and_delete(), 2 * CALLERS);
}

/// In a rollout, a new replica can win the lock before the kubelet has reported its pod as Ready.
pub fn late_successor(cluster: &Cluster) {
    let probe = "app.readinessProbe.httpGet.port=8080,app.readinessProbe.periodSeconds=1";
    let values = [PROXY, PORT, ONE_NODE, probe, "appReady.detect=false"];
    let event: Event = ("resignation to a pod that is not Ready", resign_to_unready_pod);
    check(Server::Go.release(cluster, "proxy-late-successor", &values), "redleader", &[event], 0);
}

/// Leaves the resignation to SCALE=soak, because a deletion begins with the same step-down.
fn resign_and_delete() -> &'static [Event] {
    scale().pick(&[DELETE], &[RESIGN, DELETE])
}

/// Installs a release whose redleader runs in `container`, and takes it through the events.
fn check(mut release: Release<'_>, container: &str, events: &[Event], max_failed: usize) {
    let witness = Witness::start(release.cluster, &release.name, container);
    release.install();
    let mut problems = Vec::new();
    for event in events {
        steady(&release, 3);
        let what = format!("{} x {}", release.name, event.0);
        let endpoints = EndpointWatch::start(&release);
        let tally = under_load(&mut release, event);
        let not_ready = endpoints.periods_without("ready").into_iter().max().unwrap_or(Duration::ZERO);
        figure(&what, &format!("{tally}; only a terminating endpoint for {} ms", not_ready.as_millis()));
        tally.assert_exclusive(&what);
        if tally.failed() > max_failed {
            problems.push(format!("{what}: {tally}"));
        }
        // kube-proxy uses a terminating endpoint that is still serving, if no endpoint is ready.
        let missing = endpoints.periods_without("serving");
        if !missing.is_empty() {
            problems.push(format!("{what}: the Service had no endpoint for {missing:?}"));
        }
    }
    release.uninstall();
    witness.finish().assert_clean(&format!("{} by the logs", release.name));
    assert!(problems.is_empty(), "{}", problems.join("\n"));
}

/// Calls the Service from before an event until the release is steady again, which is after the old pods have gone.
pub fn under_load(release: &mut Release<'_>, (event, cause): &Event) -> Tally {
    let before = steady(release, 3);
    let token = release.leader_json(&before).expect("the leader reports its state")["token"].clone();
    let load = Load::start(release, PATIENCE);
    let replicas = cause(release, &before);
    let after = steady(release, replicas);
    load.wait_served();
    let tally = load.finish();
    assert_ne!(release.leader_json(&after).expect("a report")["token"], token, "{event} caused no handover");
    tally
}

fn resign(release: &mut Release<'_>, leader: &str) -> usize {
    pod::resign(pod::redleader(leader), "5s");
    release.next_leader(&[leader]);
    let_time_pass("the former leader keeps its label for at most this long", Duration::from_secs(5));
    3
}

/// Pauses the standbys' apps, so that their readiness probes fail until a second after the successor has its label.
fn resign_to_unready_pod(release: &mut Release<'_>, leader: &str) -> usize {
    let standbys = release.pods().into_iter().map(|pod| name(&pod)).filter(|pod| pod != leader);
    let apps: Vec<u32> = standbys.map(|pod| pod::wait_for_process(&pod, "server")).collect();
    apps.iter().for_each(|app| pod::signal(*app, Signal::STOP));
    wait_until("only the leader is Ready", LONG, || release.ready() == [leader]);
    pod::resign(pod::redleader(leader), "5s");
    let successor = release.next_leader(&[leader]);
    eventually("the successor has its label", LONG, || release.role(&successor).filter(|role| role == "leader"));
    let_time_pass("the successor could clear the former leader's label", Duration::from_secs(1));
    apps.iter().for_each(|app| pod::signal(*app, Signal::CONT));
    3
}

fn delete(release: &mut Release<'_>, leader: &str) -> usize {
    release.cluster.kubectl(&["delete", "pod", "-n", &release.name, leader, "--wait=false"]);
    3
}

fn evict(release: &mut Release<'_>, leader: &str) -> usize {
    wait_until("the eviction is allowed", LONG, || release.evict(leader) == 201);
    3
}

/// Upgrades a release with a value that replaces its pods.
pub fn upgrade(release: &mut Release<'_>, value: &str) -> usize {
    replace_pods(release, |release| must_succeed("helm upgrade", release.upgrade(&[value], &[])))
}

fn roll_back(release: &mut Release<'_>, _: &str) -> usize {
    release.values.pop();
    replace_pods(release, |release| release.helm(&["rollback"]))
}

/// Runs a Helm command, and waits until all earlier pods are gone.
pub fn replace_pods(release: &mut Release<'_>, helm: impl FnOnce(&mut Release<'_>) -> String) -> usize {
    let old: Vec<String> = release.pods().iter().map(name).collect();
    helm(release);
    wait_until("all pods are replaced", LONG, || old.iter().all(|pod| release.pod(pod).is_none()));
    3
}

/// Removes the leader and a standby together. The ReplicaSet keeps the pod with the highest deletion cost.
fn scale_down(release: &mut Release<'_>, leader: &str) -> usize {
    let survivor = release.pods().iter().map(name).find(|pod| pod != leader).expect("a standby");
    let cost = json!({"metadata": {"annotations": {"controller.kubernetes.io/pod-deletion-cost": "2147483647"}}});
    release.cluster.patch(&release.pod_path(&survivor), &cost);
    release.scale(1);
    1
}
