//! The migration of docs/guides/migration.md and its rollback, with real go-redsync and two mutexes.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::inject::shell::Shell;
use crate::case::Case;
use crate::cluster::{Cluster, IMAGE, NODE, image, package, set_up};
use crate::container_logs::ContainerLogs;
use crate::pod::name;
use crate::release::{LONG, Release};
use test_support::executions::{Execution, overlapping};
use test_support::go_client::go_app_binary;
use test_support::markdown::code_block;
use test_support::wait::{wait_until, wall_micros};
use test_support::{assert_safe, figure};

pub const CASES: &[Case] = &[Case::new(
    "go-migration",
    migrate_and_roll_back,
    "an app with two go-redsync mutexes moves to the chart and back, and no job overlaps",
)
.after_installing(|| set_up(&[]))
.soak_only()];

const JOBS: [&str; 2] = ["invoices", "reminders"];

/// The guide's steps, each with the release of the app that then runs the jobs.
const STEPS: [(&str, &str); 3] =
    [("Keep the mutexes for one release", "2"), ("Delete the mutexes", "3"), ("Rolling back", "1")];

fn migrate_and_roll_back(cluster: &Cluster) {
    build_images(cluster);
    let release = Release::new(cluster, "go-migration", &[]);
    let shell = Shell::new(&release, "helm");
    let logs = ContainerLogs::start(cluster, &release.name, "app");

    let (repository, tag) = IMAGE.split_once(':').expect("the image has a tag");
    let values = json!({
        "image": {"tag": tag, "pullPolicy": "Never"},
        "nodes": {"count": 1, "image": NODE, "command": "redis-server"},
        "app": {"imagePullPolicy": "Never"},
    });
    shell.directory.write("my-values.yaml", &values.to_string());
    shell.directory.write("old.json", &old_objects().to_string());
    shell.run("kubectl apply -f old.json");
    wait_for_jobs(&shell, "1");

    for (heading, version) in STEPS {
        let commands = code_block(package().join("docs/guides/migration.md"), heading, "sh");
        shell.run(
            &commands.replace("registry.example/redleader", repository).replace("registry.example/", "localhost/"),
        );
        wait_for_jobs(&shell, version);

        // A team's next upgrade passes its values file, and so drops whatever the guide's command has set.
        if version == "3" {
            let images = format!("image.repository={repository},app.image=localhost/my-app:3");
            shell.run(&format!("helm upgrade my-app charts/redleader --values my-values.yaml --set {images}"));
            wait_for_jobs(&shell, version);
        }
    }

    shell.run("kubectl delete -f old.json");
    let executions = Vec::from_iter(logs.finish().iter().flat_map(|log| log.executions()));
    for job in JOBS {
        check(job, Vec::from_iter(executions.iter().filter(|execution| execution.id.starts_with(job)).cloned()));
    }
}

fn build_images(cluster: &Cluster) {
    let root = cluster.root().join("go-migration-image");
    std::fs::create_dir_all(&root).expect("a writable directory");
    std::fs::copy(go_app_binary(), root.join("app")).expect("scripts/setup has built the app");

    for (version, mode) in [("1", "mutexes"), ("2", "both"), ("3", "election")] {
        image(&format!("localhost/my-app:{version}"), &root, &format!("/app {mode} old-redis:6379"));
    }
}

/// Returns the app before the migration, and its Redis server.
fn old_objects() -> Value {
    let deployment = |name: &str, replicas: u8, mut container: Value| {
        container["imagePullPolicy"] = json!("Never");
        container["securityContext"] = json!({
            "runAsNonRoot": true, "runAsUser": 1000, "allowPrivilegeEscalation": false,
            "capabilities": {"drop": ["ALL"]}, "seccompProfile": {"type": "RuntimeDefault"},
        });
        let template = json!({"metadata": {"labels": {"app": name}}, "spec": {"containers": [container]}});
        let spec = json!({"replicas": replicas, "selector": {"matchLabels": {"app": name}}, "template": template});
        json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": name}, "spec": spec})
    };

    let server =
        json!({"name": "redis", "image": NODE, "command": ["redis-server", "--save", "", "--protected-mode", "no"]});
    let spec = json!({"selector": {"app": "old-redis"}, "ports": [{"port": 6379}]});
    let items = [
        deployment("old-redis", 1, server),
        json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": "old-redis"}, "spec": spec}),
        deployment("my-old-app", 3, json!({"name": "app", "image": "localhost/my-app:1"})),
    ];
    json!({"apiVersion": "v1", "kind": "List", "items": items})
}

/// Waits until pods with this version of the app have begun each job again.
fn wait_for_jobs(shell: &Shell<'_>, version: &str) {
    let Release { cluster, name: namespace, .. } = shell.release;
    let since = wall_micros();
    let has_version = |pod: &Value| pod["spec"]["containers"][0]["image"] == format!("localhost/my-app:{version}");

    wait_until(&format!("version {version} runs both jobs"), LONG, || {
        let logs = ContainerLogs::start(cluster, namespace, "app");
        let pods = cluster.list(&format!("/api/v1/namespaces/{namespace}/pods"));
        let pods = Vec::from_iter(pods.iter().filter(|pod| has_version(pod)).map(name));

        let mut recent = Vec::from_iter(logs.finish().iter().flat_map(|log| log.executions()));
        recent.retain(|execution| execution.start > since && pods.contains(&execution.pod));
        JOBS.iter().all(|job| recent.iter().any(|execution| execution.id.starts_with(job)))
    });
}

fn check(job: &str, mut executions: Vec<Execution>) {
    assert_safe!(overlapping(&executions).is_empty(), "{job}: {:?}", overlapping(&executions));

    executions.sort_by_key(|execution| execution.start);
    let pods = BTreeSet::from_iter(executions.iter().map(|execution| &execution.pod)).len();
    assert!(pods > STEPS.len(), "{job} has run in only {pods} pods");

    let pause = executions.array_windows().map(|[earlier, later]| later.start - earlier.end).max().unwrap_or_default();
    let summary = format!("{} runs in {pods} pods, with pauses of up to {} ms", executions.len(), pause / 1000);
    figure(&format!("go-migration, {job}"), &summary);
}
