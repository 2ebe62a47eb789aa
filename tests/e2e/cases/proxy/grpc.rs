//! A gRPC app with the values of examples/apps/grpc.yaml, and a client without a retry policy.
//!
//! In about one of a hundred handovers, Traefik fails a call by itself: Go's HTTP/2 client closes the body of a request
//! that meets a GOAWAY, and then sends it on a new connection. That failure has the status 500.

use std::path::PathBuf;
use std::process::Command;

use super::handovers::upgrade;
use super::servers::settled_leader;
use crate::cluster::{Cluster, image, must_succeed, package};
use crate::container_logs::{ContainerLog, ContainerLogs};
use crate::pod::name;
use crate::release::{LONG, ONE_NODE, Release};
use crate::traefik::Traefik;
use crate::witness::Witness;
use test_support::executions::{duplicated, overlapping, parse};
use test_support::figures::figure;
use test_support::wait::eventually;
use test_support::{Process, assert_safe};

const IMAGE: &str = "localhost/grpc:1";
const ROUTES: [&str; 2] = ["kube-proxy", "Traefik"];

pub fn deletion_and_rollout(cluster: &Cluster) {
    let program = import(cluster);
    let image = format!("app.image={IMAGE}");
    let mut release = Release::new(cluster, "proxy-grpc", &[&image, "app.command={/app,work,:8080}", ONE_NODE]);
    release.files.push(package().join("examples/apps/grpc.yaml"));
    let traefik = Traefik::start(cluster, &release.name);
    let witness = Witness::start(cluster, &release.name, "redleader");
    let logs = ContainerLogs::start(cluster, &release.name, "app");
    release.install();
    let leader = settle(&release);

    let start = |address: &String| {
        let mut command = Command::new(&program);
        command.args(["call", "cancel", address]);
        Process::start("gRPC client", command)
    };
    let clients = [release.service(), traefik.address()].each_ref().map(start);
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
    check_executions(&logs.finish());
    assert!(problems.is_empty(), "{}", problems.join("\n"));
}

/// Builds `tests/programs/proxy-app`, imports its image, and returns the program.
fn import(cluster: &Cluster) -> PathBuf {
    let root = cluster.root().join("grpc-image");
    let mut go = Command::new("go");
    // These are the flags of scripts/setup, so gRPC is not compiled again.
    go.args(["build", "-buildvcs=false", "-trimpath", "-gcflags=all=-dwarf=false", "-o"]).arg(root.join("app"));
    go.current_dir(package().join("tests/programs/proxy-app")).env("CGO_ENABLED", "0");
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
fn check_executions(logs: &[ContainerLog]) {
    let mut calls: Vec<_> = logs.iter().flat_map(|log| parse(&log.pod, &log.lines)).collect();
    assert_safe!(duplicated(&calls).is_empty(), "calls ran twice: {:?}", duplicated(&calls));
    assert!(overlapping(&calls).is_empty(), "another pod worked during {:?}", overlapping(&calls));
    calls.sort_by_key(|call| call.start);
    let changes = calls.windows(2).filter(|pair| pair[0].pod != pair[1].pod).count();
    assert!(changes >= 2, "the logs show {changes} handovers");
    figure("proxy-grpc", &format!("none of {} calls ran twice or overlapped in {changes} handovers", calls.len()));
}
