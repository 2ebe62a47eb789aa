//! The pause of a Python task with `fast_handover=True` at `resign` and in rollouts, for the performance page.

use std::time::Duration;

use super::python_image;
use super::site::example_values;
use crate::cluster::{Cluster, must_succeed, package, script, set_up_python};
use crate::container_logs::{ContainerLog, ContainerLogs};
use crate::release::{LONG, Release};
use crate::witness::Witness;
use test_support::executions::{Execution, overlapping};
use test_support::wait::{let_time_pass, wait_until, wall_micros};
use test_support::{TempDir, assert_safe, figure};

const IMAGE: &str = "localhost/idle-task:1";
const REPLICAS: usize = 3;
const RESIGNATIONS: usize = 5;
const ROLLOUTS: usize = 4;

/// The name of each release, and its server. Each has two workers.
const SERVERS: [(&str, &str); 2] = [
    ("all-fast-coroutine", "{uvicorn,asgi:app,--host=0.0.0.0,--port=8080,--workers=2,--no-access-log}"),
    ("all-fast-thread", "{gunicorn,wsgi:app,--config=wsgi.py,--bind=:8080,--workers=2,--no-control-socket}"),
];

/// Builds the image while a registry is reachable.
pub fn install() {
    set_up_python();
    image_archive();
}

fn image_archive() -> String {
    let site = TempDir::new();
    for file in ["asgi.py", "execution.py", "idle.py", "wsgi.py"] {
        std::fs::copy(package().join("tests/programs/python-work").join(file), site.join(file))
            .expect("the app's file");
    }
    python_image::build(IMAGE, &site, &["fastapi", "gunicorn", "uvicorn"])
}

pub fn pauses(cluster: &Cluster) {
    script("cluster", &["import", &image_archive()]);
    for (name, command) in SERVERS {
        measure(cluster, name, command);
    }
}

fn measure(cluster: &Cluster, name: &str, command: &str) {
    let app = format!("replicas={REPLICAS},app.port=8080,app.image={IMAGE},podSecurityContext.runAsUser=1000");
    let mut release = Release::new(cluster, name, &[&app, &format!("app.command={command}")]);
    release.add_values_file(&example_values().to_string());
    let witness = Witness::start(cluster, name, "redleader");
    let logs = ContainerLogs::start(cluster, name, "app");
    release.install();

    for _ in 0..RESIGNATIONS {
        release.hand_over(&wait_until_at_work(&release));
    }
    wait_until_at_work(&release);

    let rollouts_began = wall_micros();
    for revision in 0..ROLLOUTS {
        must_succeed("the rollout", release.upgrade(&[&format!("podAnnotations.revision=r{revision}")], &[]));
        wait_until_at_work(&release);
    }

    let mut tasks = Vec::from_iter(logs.finish().iter().flat_map(ContainerLog::executions));
    tasks.sort_by_key(|task| task.start);
    assert_safe!(overlapping(&tasks).is_empty(), "{name}: two tasks ran at once: {tasks:?}");
    witness.finish().assert_clean(name);
    // A task without an end would hide an overlap.
    assert!(tasks.iter().rev().skip(1).all(|task| task.end > task.start), "{name}: a task was killed: {tasks:?}");

    let (at_resign, in_rollouts) = tasks.split_at(tasks.partition_point(|task| task.start < rollouts_began));
    let in_rollouts = [&at_resign[at_resign.len() - 1..], in_rollouts].concat();
    figure(&format!("{name}, resign"), &format!("the task paused for {:?} ms", pauses_between(at_resign)));
    figure(
        &format!("{name}, {ROLLOUTS} rollouts"),
        &format!("the task paused for {:?} ms", pauses_between(&in_rollouts)),
    );
    cluster.kubectl(&["delete", "namespace", name, "--wait=false"]);
}

/// Returns the time from the end of each task to the start of the next, in whole milliseconds.
fn pauses_between(tasks: &[Execution]) -> Vec<u64> {
    tasks.windows(2).map(|pair| (pair[1].start - pair[0].end) / 1000).collect()
}

/// Waits until all pods are Ready and the leader's task runs, and returns the leader.
#[track_caller]
fn wait_until_at_work(release: &Release<'_>) -> String {
    release.rolled_out();
    wait_until("all pods are Ready", LONG, || release.ready().len() == REPLICAS);

    let leader = release.next_leader(&[]);
    wait_until("the leader's task runs", LONG, || {
        let log = release.cluster.kubectl(&["-n", &release.name, "logs", &leader, "-c", "app"]);
        let last = log.lines().rfind(|line| line.starts_with("start ") || line.starts_with("end "));
        last.is_some_and(|line| line.starts_with("start "))
    });

    let_time_pass("the pod that has resigned campaigns again", Duration::from_secs(5));
    leader
}
