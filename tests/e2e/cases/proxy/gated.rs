//! The proxy in gated pods. Requests may fail during a handover, but clients follow the leader, and no apps overlap.

use serde_json::json;

use super::followers::{self, Followers, follow_the_leaders};
use super::handovers::{DELETE, Event, PROXY, PROXY_BEHIND_ROUTE, ROLLOUT, upgrade};
use crate::case::in_parallel;
use crate::cases::gated::app::App;
use crate::cases::network::{ON_ENFORCING_NODE, OPEN_POLICY, assert_connectivity, start_pods};
use crate::cases::tutorial::readme::create_service;
use crate::cases::unreachable::shared::{GATED, LEASE};
use crate::clients::Clients;
use crate::cluster::Cluster;
use crate::pod;
use crate::traefik::Traefik;
use test_support::{Report, assert_safe, boot_ms, figure};

/// The period of the README's probe, which is the default.
const README_PROBE: &str = "app.readinessProbe.periodSeconds=10";

pub const RESIGN: Event = ("resign", |release, leader| {
    pod::resign(pod::redleader(leader), "5s");
    release.pods().len()
});
pub const EVENTS: [Event; 3] = [RESIGN, DELETE, ROLLOUT];

fn prepare<'a>(cluster: &'a Cluster, name: &str, values: &[&str]) -> App<'a> {
    followers::build(cluster);
    let server = format!("replicas=2,app.image={}", followers::IMAGE);
    App::new(cluster, name, &[&[README_PROBE, &server], values].concat())
}

fn install<'a>(cluster: &'a Cluster, name: &str, values: &[&str]) -> App<'a> {
    let app = prepare(cluster, name, values);
    app.release.install();
    app
}

/// Takes a release through each event, with clients of this address, and removes it.
fn check(mut app: App<'_>, address: &str) {
    let pods = run_events(&mut app, address);
    finish(app, &pods);
}

/// Takes a release through each event, and returns the pods in the order in which they answered at this address.
fn run_events(app: &mut App<'_>, address: &str) -> Vec<String> {
    let name = app.release.name.clone();
    let clients = Followers::start(app.release.cluster, address);

    for (event, cause) in EVENTS {
        let former = app.release.settle(2);
        clients.wait_for(&former);

        let began = boot_ms();
        cause(&mut app.release, &former);
        let successor = app.release.next_leader(&[&former]);
        clients.wait_for(&successor);

        let [requests, events] = clients.gaps_since(began);
        figure(&format!("{name} x {event}"), &format!("no response for {requests:.1?}, no event for {events:.1?}"));
    }

    followers::finish([clients])
}

/// Removes a release, asserts that these pods answered in the order of their leaderships, and returns those.
fn finish(app: App<'_>, pods: &[String]) -> Report {
    let name = app.release.name.clone();
    let report = app.finish();
    assert_safe!(follow_the_leaders(pods, &report), "{name}: {pods:?} answered in {:#?}", report.terms);
    assert!(pods.len() > EVENTS.len(), "{name}: {pods:?}");
    report
}

fn check_service(app: App<'_>) {
    let service = app.release.service();
    check(app, &service);
}

/// Also calls two Services of the user's own, which exist before the install.
pub fn readme_install(cluster: &Cluster) {
    let mut app = prepare(cluster, "proxy-gated", &[GATED, PROXY, "proxy.port=8000"]);
    let services = [("by-name", json!("app")), ("by-number", json!(8000))]
        .map(|(name, target_port)| (name, create_service(&app.release, name, &json!({}), &target_port)));
    app.release.install();
    let clients = services.map(|(name, address)| (name, Clients::start(&address)));

    let service = app.release.service();
    let pods = run_events(&mut app, &service);
    let leader = app.release.settle(2);
    let requests = clients.map(|(name, clients)| {
        clients.wait_for(&leader);
        (name, clients.finish())
    });

    let report = finish(app, &pods);
    for (name, requests) in requests {
        figure(&format!("proxy-gated, the Service {name}"), &requests.to_string());
        requests.assert_only_leaders_answered(name, &report);
    }
}

pub fn without_rollout_handover(cluster: &Cluster) {
    let wrapper = "wrap.enabled=true,app.command={/server}";
    in_parallel([("proxy-gated-wrap", wrapper), ("proxy-gated-lease", LEASE)], |(name, values)| {
        check_service(install(cluster, name, &[GATED, PROXY, "rolloutHandover=false", values]));
    });
}

pub fn behind_an_ingress(cluster: &Cluster) {
    let route = "ingress.enabled=true,ingress.hosts[0].host=localhost";
    let mut app = install(cluster, "proxy-gated-ingress", &[GATED, route]);
    let traefik = Traefik::start(cluster, &app.release.name);

    upgrade(&mut app.release, PROXY_BEHIND_ROUTE);
    check(app, &traefik.address().replace("127.0.0.1", "localhost"));
}

pub fn under_a_network_policy(cluster: &Cluster) {
    let app = install(cluster, "proxy-gated-policy", &[GATED, PROXY, OPEN_POLICY, ON_ENFORCING_NODE]);
    start_pods(&app.release, [("stranger", "may: nothing")]);
    cluster.part("start", "policies");

    // The clients run on the Kubernetes node, which no policy restricts, so a pod tries the Service too.
    let leader = app.release.leading().expect("Helm has waited for a leader");
    let peer_port = format!("{}:9798", pod::address(&leader));
    assert_connectivity(&app.release, &[("stranger", peer_port, false), ("stranger", app.release.service(), true)]);

    check_service(app);
    cluster.part("stop", "policies");
}

/// Shows the fault of a bypass that Helm has not seen, and that the check of the other cases can fail.
pub fn numeric_target_port(cluster: &Cluster) {
    let app = install(cluster, "proxy-gated-numeric", &[GATED, PROXY]);
    let own = create_service(&app.release, "own", &json!({}), &json!(8080));

    let former = app.release.settle(2);
    let bypassing = Followers::start(cluster, &own);
    bypassing.wait_for(&former);

    let successor = app.release.hand_over(&former);
    let proxied = Followers::start(cluster, &app.release.service());
    proxied.wait_for(&successor);
    bypassing.wait_for(&former);

    let pods = followers::finish([bypassing, proxied]);
    assert!(!follow_the_leaders(&pods, &app.finish()), "{pods:?}");
}
