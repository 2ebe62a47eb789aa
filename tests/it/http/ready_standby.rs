//! The app's probes in a sidecar, and the leader's handover to a ready standby.

mod reports;
mod rollouts;
mod surroundings;

use std::net::TcpListener;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use serde_json::{Value, json};

use test_support::{
    Checker, Released, Replica, ReplicaOptions, Responder, SLOW, Servers, boot_ms, redleader, redleader_at, stays_true,
    wait_until,
};

const GRACE: Duration = Duration::from_secs(4);
const SETTINGS: &str = "--ttl 3s --node-timeout 500ms --app-ready-every 100ms --app-grace 4s --app-detect on";

/// A web server that answers 200 on some paths, and 503 on all others. Dropping it closes its port.
/// The body of `/cut` ends early.
struct App {
    port: u16,
    passing: Arc<Mutex<Vec<&'static str>>>,
    _server: Responder,
}

impl App {
    fn start(passing: &[&'static str]) -> Self {
        let passing = Arc::new(Mutex::new(passing.to_vec()));
        let paths = Arc::clone(&passing);
        let server = Responder::start(move |request, stream| {
            let passes = paths.lock().unwrap().iter().any(|path| request.starts_with(&format!("GET {path} ")));
            let status = if passes { 200 } else { 503 };
            Responder::send(stream, status, request.starts_with("GET /cut ").into(), "");
        });
        Self { port: server.address.port(), passing, _server: server }
    }

    fn pass(&self, paths: &[&'static str]) {
        *self.passing.lock().unwrap() = paths.to_vec();
    }

    fn probe(&self, path: &str, initial_delay: u64) -> String {
        let get = json!({"port": self.port, "path": path});
        json!({"httpGet": get, "periodSeconds": 1, "failureThreshold": 2, "initialDelaySeconds": initial_delay})
            .to_string()
    }

    fn sidecar(&self, nodes: &Servers, identity: &str) -> ReplicaOptions {
        self.sidecar_on(&nodes.urls(), identity)
    }

    fn sidecar_on(&self, urls: &[String], identity: &str) -> ReplicaOptions {
        without_probes(urls, identity).args(["--app-readiness-probe", &self.probe("/ready", 0)])
    }
}

fn without_probes(urls: &[String], identity: &str) -> ReplicaOptions {
    ReplicaOptions::new("probed", identity, urls).args(SETTINGS.split(' '))
}

/// Returns a replica's row in the output of this binary's `replicas`, or null.
fn row_by(binary: &std::path::Path, nodes: &Servers, identity: &str) -> Value {
    let output =
        redleader_at(binary, &["replicas", "--lock=probed", "-o=json", "--redis", &nodes.urls().join(",")], &[]);
    let listing: Value = serde_json::from_str(&output.stdout).unwrap();
    listing["replicas"].as_array().unwrap().iter().find(|row| row["identity"] == identity).cloned().unwrap_or_default()
}

fn is_ready(nodes: &Servers, replica: &Replica) -> bool {
    row_by(&test_support::binary(), nodes, replica.identity())["ready"] == true
}

fn wait_until_ready(nodes: &Servers, replica: &Replica) {
    wait_until("the replica is ready", SLOW, || is_ready(nodes, replica));
}

#[test]
#[ignore = "needs redis"]
fn an_unready_leader_hands_over_to_the_best_ready_standby_after_one_app_grace() {
    let nodes = Servers::start(3);
    let [first, second, working] = [(); 3].map(|()| App::start(&["/ready"]));
    let broken = App::start(&[]);
    let a = first.sidecar(&nodes, "a").start();
    a.wait_elected(1, SLOW);
    let b = second.sidecar(&nodes, "b").args(["--priority=medium"]).start();
    let low = working.sidecar(&nodes, "low").args(["--priority=low"]).start();
    let unready = broken.sidecar(&nodes, "unready").args(["--priority=high"]).start();
    let unhealthy = working.sidecar(&nodes, "unhealthy").args(["--priority=high", "--app-ready=file:/absent"]).start();
    wait_until_ready(&nodes, &b);
    wait_until_ready(&nodes, &low);

    first.pass(&[]);
    let elected = b.wait_elected(1, SLOW);
    second.pass(&[]);
    let successor = low.wait_elected(1, SLOW);

    assert!(Duration::from_millis(successor.at() - elected.at()) >= GRACE);
    let handover = a.wait_for_message("handing over to a ready standby", 1, SLOW);
    assert_eq!([handover.text("to"), handover.text("cause")], ["b", "app-unready"]);
    assert_eq!(a.metric("automatic_handovers_total", &[("cause", "app-unready")]), 1.0);
    assert_eq!(a.metric("stepdowns_total", &[("reason", "resign")]), 1.0);
    assert_eq!(unready.wait_for_message("app not detected", 1, SLOW).text("error"), "status 503");
    Checker::check_replicas([&a, &b, &low, &unready, &unhealthy]).assert_clean("handovers to ready standbys");
}

#[test]
#[ignore = "needs redis"]
fn a_failed_probe_alone_ends_no_leadership_but_a_closed_port_does() {
    let nodes = Servers::start(1);
    let [own, other] = [(); 2].map(|()| App::start(&[]));
    let a = own.sidecar(&nodes, "a").start();
    a.wait_elected(1, SLOW);
    let b = other.sidecar(&nodes, "b").start();
    stays_true("the leader has no ready standby", 2 * GRACE, || a.leads());

    drop(own);
    b.wait_elected(1, SLOW);
    assert_eq!(a.wait_for_message("stepped down", 1, SLOW).text("reason"), "app-unhealthy");
}

#[test]
#[ignore = "needs redis"]
fn a_draining_leader_keeps_the_lock_while_its_app_is_unready() {
    let nodes = Servers::start(1);
    let [own, other] = [(); 2].map(|()| App::start(&["/ready"]));
    let a = own.sidecar(&nodes, "a").start();
    a.wait_elected(1, SLOW);
    let b = other.sidecar(&nodes, "b").start();
    wait_until_ready(&nodes, &b);

    a.command(&["drain"]);
    own.pass(&[]);
    stays_true("the leader drains", 2 * GRACE, || a.leads());
}

#[test]
#[ignore = "needs redis"]
fn a_replica_is_ready_only_after_its_startup_probe_and_the_delay_of_the_kubelet() {
    let nodes = Servers::start(1);
    let starting = App::start(&["/ready"]);
    let started = App::start(&["/ready", "/started"]);
    let began = boot_ms();
    let a = starting.sidecar(&nodes, "a").args(["--app-startup-probe", &starting.probe("/started", 0)]).start();
    let b = started.sidecar(&nodes, "b").args(["--app-startup-probe", &started.probe("/started", 5)]).start();

    wait_until_ready(&nodes, &b);
    assert!(boot_ms() - began >= 7000, "the initial delay, and one period of each probe");
    assert!(!is_ready(&nodes, &a));
    starting.pass(&["/ready", "/started"]);
    wait_until_ready(&nodes, &a);
}

#[test]
#[ignore = "needs release"]
fn a_sidecar_of_the_last_release_takes_the_lock_and_hands_it_back() {
    let nodes = Servers::start(1);
    let [own, other] = [(); 2].map(|()| App::start(&["/ready"]));
    let sidecar = |app: &App, name| {
        app.sidecar(&nodes, name).args(["--revision", name, "--app-startup-probe", &app.probe("/ready", 0)])
    };
    let new = sidecar(&own, "new").start();
    new.wait_elected(1, SLOW);
    let binary = Released::newest().binary().expect("scripts/build-binaries has built it");
    let old = sidecar(&other, "old").binary(binary.clone()).start();

    // Each version reads the row of the other.
    for (reader, identity) in [(test_support::binary(), "old"), (binary, "new")] {
        wait_until("the replica is ready", SLOW, || row_by(&reader, &nodes, identity)["ready"] == true);
        let row = row_by(&reader, &nodes, identity);
        assert_eq!(row["revision"], identity);
        assert_eq!(row.get("appFault"), Some(&Value::Null));
    }

    own.pass(&[]);
    old.wait_elected(1, SLOW);
    own.pass(&["/ready"]);
    other.pass(&[]);
    new.wait_elected(2, SLOW);
    Checker::check_replicas([&new, &old]).assert_clean("handovers between releases");
}

#[test]
fn settings_with_which_no_handover_could_happen_are_rejected() {
    for (words, expected) in [
        ("--kube-service-selector=app", "--kube-service-selector: must"),
        ("--kube-service-selector=app=web", "--kube-service-selector: needs --pod-name"),
        ("--kube-service-selector=redleader.dev/role=leader", "needs --kube-label"),
        ("--kube-service-selector=redleader.dev/role=standby", "never selects the leader"),
        ("--revision=a", "--revision: needs --app-detect"),
        ("--revision= --app-detect=on", "--revision"),
        ("--revision=a\tb --app-detect=on", "--revision"),
        ("--revision=a --app-detect=on -- true", "--revision: is for a sidecar"),
        ("--app-readiness-probe=http://localhost:8080/ready", "must be a Kubernetes Probe in JSON"),
        (r#"--app-readiness-probe={"grpc":{"port":1}}"#, "must be an httpGet or tcpSocket probe"),
        (r#"--app-startup-probe={"exec":{"command":["a"]}}"#, "must be an httpGet or tcpSocket probe"),
        (r#"--app-startup-probe={"tcpSocket":{"port":1}} -- true"#, "--app-startup-probe: is for a sidecar"),
    ] {
        let line = format!("run --lock=a --redis=unix:///absent {words}");
        let output = redleader(&Vec::from_iter(line.split(' ')), &[]);
        assert!(output.code != 0 && output.stderr.contains(expected), "{words}: {output:?}");
    }
}
