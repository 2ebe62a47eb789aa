//! A gRPC app with the values of examples/apps/grpc.yaml, and a client without a retry policy.
//!
//! In about one of a hundred handovers, Traefik fails a call by itself: Go's HTTP/2 client closes the body of a request
//! that meets a GOAWAY, and then sends it on a new connection. That failure has the status 500.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::OnceLock;

use super::gated::EVENTS;
use super::handovers::{PORT, PROXY, upgrade};
use super::servers::settled_leader;
use crate::cases::unreachable::shared::GATED;
use crate::cluster::{Cluster, image, must_succeed, package};
use crate::container_logs::{ContainerLog, ContainerLogs};
use crate::pod::name;
use crate::release::{LONG, ONE_NODE, Release};
use crate::traefik::Traefik;
use crate::witness::Witness;
use test_support::executions::{duplicated, overlapping, parse};
use test_support::figures::figure;
use test_support::wait::eventually;
use test_support::{Process, assert_safe, go_build};

const IMAGE: &str = "localhost/grpc:1";
const ROUTES: [&str; 2] = ["kube-proxy", "Traefik"];

pub fn deletion_and_rollout(cluster: &Cluster) {
    let mut release = prepare(cluster, "proxy-grpc", &[]);
    release.leave_proxy_unset();
    release.files.push(package().join("examples/apps/grpc.yaml"));
    let traefik = Traefik::start(cluster, &release.name);
    let witness = Witness::start(cluster, &release.name, "redleader");
    let logs = ContainerLogs::start(cluster, &release.name, "app");
    release.install();
    let leader = settle(&release);

    let clients = [release.service(), traefik.address()].map(|address| start_client(cluster, &address));
    // Calls fail until kube-proxy and Traefik have their routes.
    let mut counted = clients.each_ref().map(wait_served);
    let mut problems = Vec::new();
    let mut count = |event: &str| {
        for ((client, route), from) in clients.iter().zip(ROUTES).zip(&mut counted) {
            let to = wait_served(client);
            let calls = &client.stdout()[std::mem::replace(from, to)..to];
            let failed: Vec<_> = calls.iter().map(|line| &line.text).filter(|text| !is_ok(text)).collect();
            let summary = format!("{} of {} calls failed", failed.len(), calls.len());
            figure(&format!("proxy-grpc x {event} through {route}"), &summary);
            problems.extend(failed.first().map(|first| format!("{event} through {route}: {summary}: {first}")));
        }
    };
    cluster.kubectl(&["delete", "pod", "-n", &release.name, &leader, "--wait=false"]);
    assert_ne!(settle(&release), leader);
    count("deletion of the leader");
    upgrade(&mut release, "podAnnotations.turn=second");
    settle(&release);
    count("rollout");

    drop(clients);
    release.uninstall();
    witness.finish().assert_clean("proxy-grpc by the logs");
    check_executions(&release.name, &logs.finish());
    assert!(problems.is_empty(), "{}", problems.join("\n"));
}

/// Calls may fail during each handover, but the client must reach the successor.
pub fn with_gated_pods(cluster: &Cluster) {
    let mut release = prepare(cluster, "proxy-gated-grpc", &[GATED, PORT, PROXY, "proxy.protocol=tcp,replicas=2"]);
    let witness = Witness::start(cluster, &release.name, "redleader");
    let logs = ContainerLogs::start(cluster, &release.name, "app");
    release.install();
    let client = start_client(cluster, &release.service());

    for (event, cause) in EVENTS {
        let former = release.settle(2);
        let from = wait_served(&client);
        cause(&mut release, &former);
        release.next_leader(&[&former]);

        let to = wait_served(&client);
        let failed = client.stdout()[from..to].iter().filter(|line| !is_ok(&line.text)).count();
        figure(&format!("{} x {event}", release.name), &format!("{failed} of {} calls failed", to - from));
    }

    drop(client);
    release.uninstall();
    witness.finish().assert_clean(&release.name);
    check_executions(&release.name, &logs.finish());
}

/// Prepares a release of the gRPC server.
fn prepare<'a>(cluster: &'a Cluster, name: &str, values: &[&str]) -> Release<'a> {
    program(cluster);
    let image = format!("app.image={IMAGE}");
    Release::new(cluster, name, &[&[&image, "app.command={/app,work,:8080}", ONE_NODE], values].concat())
}

fn start_client(cluster: &Cluster, address: &str) -> Process {
    let mut command = Command::new(program(cluster));
    command.args(["call", "cancel", address]);
    Process::start("gRPC client", command)
}

/// Returns the program that is both server and client, and imports its image on first use.
fn program(cluster: &Cluster) -> &'static Path {
    static PROGRAM: OnceLock<PathBuf> = OnceLock::new();
    PROGRAM.get_or_init(|| import(cluster))
}

/// Builds `tests/programs/proxy-app`, imports its image, and returns the program.
fn import(cluster: &Cluster) -> PathBuf {
    let root = cluster.root().join("grpc-image");
    let mut go = go_build();
    go.arg("-o").arg(root.join("app"));
    go.current_dir(package().join("tests/programs/proxy-app"));
    must_succeed("go build", go.output().expect("go is there"));
    image(IMAGE, &root, "/app");
    root.join("app")
}

fn settle(release: &Release<'_>) -> String {
    name(&eventually("the release is steady", LONG, || settled_leader(release, 3)))
}

fn is_ok(report: &str) -> bool {
    report.split(' ').nth(1) == Some("200")
}

/// Waits until a client has made 30 further calls of which none failed, and returns its number of calls.
fn wait_served(client: &Process) -> usize {
    const CALLS: usize = 30;
    let earlier = client.stdout().len();
    eventually("the client is served", LONG, || {
        let reports = client.stdout();
        let latest = reports[earlier..].last_chunk::<CALLS>()?;
        latest.iter().all(|line| is_ok(&line.text)).then_some(reports.len())
    })
}

/// Asserts that no call ran twice, and that none began while the app of another pod was working.
fn check_executions(name: &str, logs: &[ContainerLog]) {
    let mut calls: Vec<_> = logs.iter().flat_map(|log| parse(&log.pod, &log.lines)).collect();
    assert_safe!(duplicated(&calls).is_empty(), "calls ran twice: {:?}", duplicated(&calls));
    assert!(overlapping(&calls).is_empty(), "another pod worked during {:?}", overlapping(&calls));
    calls.sort_by_key(|call| call.start);
    let changes = calls.windows(2).filter(|pair| pair[0].pod != pair[1].pod).count();
    assert!(changes >= 2, "the logs show {changes} handovers");
    figure(name, &format!("none of {} calls ran twice or overlapped in {changes} handovers", calls.len()));
}
