//! The recipes for Spring Boot, NestJS and croner. Each has a job of 20 s, and short tasks that go on during the wait.

use super::job_images;
use super::jobs::{SITE, call};
use crate::cases::proxy::gated::EVENTS;
use crate::cases::proxy::handovers::PROXY;
use crate::cluster::Cluster;
use crate::container_logs::ContainerLogs;
use crate::release::{LONG, Release};
use crate::witness::Witness;
use test_support::executions::{Execution, overlapping};
use test_support::job_clients::{assert_each_tick_once, assert_finished_alongside, named};
use test_support::wait::{wait_until, wall_micros};
use test_support::{assert_safe, figure};

const MODE_ALL: &str = "mode=all,app.lifecycle.preStop.sleep.seconds=5";

pub fn spring_by_default(cluster: &Cluster) {
    with_spring(cluster, "spring-default", PROXY);
}

pub fn spring_in_mode_all(cluster: &Cluster) {
    with_spring(cluster, "spring-all", MODE_ALL);
}

pub fn nest_in_mode_all(cluster: &Cluster) {
    with_node(cluster, "nest-all", "nest");
}

pub fn croner_in_mode_all(cluster: &Cluster) {
    with_node(cluster, "croner-all", "croner-server");
}

fn with_spring(cluster: &Cluster, name: &str, values: &str) {
    job_images::spring(cluster, name, &[(format!("localhost/{name}:1"), "jobs".to_owned())]);
    each_event(cluster, name, values, &["clean-up", "relay"]);
}

fn with_node(cluster: &Cluster, name: &str, program: &str) {
    job_images::node(cluster, name, &format!("localhost/{name}:1"), program);
    each_event(cluster, name, MODE_ALL, &["clean-up"]);
}

/// Causes each event at the start of a job.
fn each_event(cluster: &Cluster, name: &str, values: &str, short: &[&str]) {
    let mut release = Release::new(cluster, name, &[SITE, values, &format!("app.image=localhost/{name}:1")]);
    let witness = Witness::start(cluster, name, "redleader");
    let logs = ContainerLogs::start(cluster, name, "app");
    release.install();
    let requests = call(&release.service());

    let mut interrupted = Vec::new();
    for (event, cause) in EVENTS {
        let leader = wait_for_job(&release);
        assert_eq!(release.restarts(), 0);
        interrupted.push(Interruption { event, pod: leader.clone(), at: wall_micros() });

        cause(&mut release, &leader);
        release.next_leader(&[&leader]);
    }
    wait_for_job(&release);
    requests.wait_served();
    let calls = requests.finish();

    let all = Vec::from_iter(logs.finish().iter().flat_map(|log| log.executions()));
    witness.finish().assert_clean(name);
    assert_safe!(overlapping(&all).is_empty(), "{name}: {:?}", overlapping(&all));
    assert_each_tick_once(&named(&all, "clean-up"));
    check_jobs(name, &all, &interrupted, short);

    figure(name, &calls.to_string());
    assert_eq!(calls.failed(), 0, "{calls}");
    cluster.kubectl(&["delete", "namespace", name, "--wait=false"]);
}

struct Interruption {
    event: &'static str,
    pod: String,
    at: u64,
}

/// Asserts that each job but the running one has finished, and that the short tasks went on after each event.
fn check_jobs(name: &str, all: &[Execution], interrupted: &[Interruption], short: &[&str]) {
    let jobs = named(all, "report");
    let (_running, earlier) = jobs.split_last().expect("a job has run");
    for job in earlier {
        assert_finished_alongside(job, job.start, all, short);
    }

    for Interruption { event, pod, at } in interrupted {
        let job = earlier.iter().find(|job| job.pod == *pod && (job.start..job.end).contains(at));
        let counts = assert_finished_alongside(job.expect("the event came during a job"), *at, all, short);
        figure(&format!("{name}, {event}"), &format!("the job finishes, while {short:?} begin {counts:?} times"));
    }
    figure(name, &format!("{} of {0} jobs finish", earlier.len()));
}

/// Waits until all pods are Ready and the leader's job is in its first seconds, and returns the leader.
fn wait_for_job(release: &Release<'_>) -> String {
    release.rolled_out();
    wait_until("all pods are Ready", LONG, || release.ready().len() == 3);

    let leader = release.next_leader(&[]);
    wait_until("a job begins", LONG, || {
        let log = release.cluster.kubectl(&["-n", &release.name, "logs", &leader, "-c", "app", "--since=2s"]);
        log.lines().any(|line| line.starts_with("start report:"))
    });
    leader
}
