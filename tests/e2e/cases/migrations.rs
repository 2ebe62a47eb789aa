//! The migrations of docs/guides/migration.md and their rollback, with real go-redsync and real ShedLock.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::inject::shell::Shell;
use super::planned_handover::job_images;
use crate::case::Case;
use crate::cluster::{Cluster, HOST, IMAGE, NODE, image, package, set_up};
use crate::container_logs::ContainerLogs;
use crate::pod::name;
use crate::release::{LONG, Release};
use test_support::executions::{Execution, overlapping};
use test_support::go_client::go_app_binary;
use test_support::job_clients::{assert_each_tick_once, named};
use test_support::markdown::code_block;
use test_support::wait::{wait_until, wall_micros};
use test_support::{Postgres, assert_safe, figure};

pub const CASES: &[Case] = &[
    Case::new(
        "go-migration",
        from_go_redsync,
        "an app with two mutexes moves to the chart and back, and no job overlaps",
    )
    .after_installing(|| set_up(&[]))
    .soak_only(),
    Case::new("shedlock-migration", from_shedlock, "so does a Spring Boot service with ShedLock")
        .after_installing(job_images::install)
        .soak_only(),
];

/// The port of ShedLock's database, which differs from that of the other cases.
const DATABASE_PORT: u16 = 5433;

/// An app in its three versions, whose images are `localhost/NAME/my-app:VERSION`.
struct Migration {
    name: &'static str,
    jobs: &'static [&'static str],
    /// The server of the old lock, if it runs in the cluster.
    old_servers: Vec<Value>,
}

impl Migration {
    fn image(&self, version: &str) -> String {
        format!("localhost/{}/my-app:{version}", self.name)
    }
}

/// The guide's steps, each with the release of the app that then runs the jobs.
const STEPS: [(&str, &str); 3] =
    [("Keep the mutexes for one release", "2"), ("Delete the mutexes", "3"), ("Rolling back", "1")];

fn from_go_redsync(cluster: &Cluster) {
    let server =
        json!({"name": "redis", "image": NODE, "command": ["redis-server", "--save", "", "--protected-mode", "no"]});
    let spec = json!({"selector": {"app": "old-redis"}, "ports": [{"port": 6379}]});
    let service = json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": "old-redis"}, "spec": spec});
    let old_servers = vec![deployment("old-redis", 1, server), service];
    let migration = Migration { name: "go-migration", jobs: &["invoices", "reminders"], old_servers };

    let root = cluster.root().join("go-migration-image");
    std::fs::create_dir_all(&root).expect("a writable directory");
    std::fs::copy(go_app_binary(), root.join("app")).expect("scripts/setup has built the app");
    for (version, mode) in [("1", "mutexes"), ("2", "both"), ("3", "election")] {
        image(&migration.image(version), &root, &format!("/app {mode} old-redis:6379"));
    }

    migrate_and_roll_back(cluster, &migration);
}

fn from_shedlock(cluster: &Cluster) {
    let postgres = Postgres::listening_on(HOST, DATABASE_PORT);
    postgres.query(
        "CREATE TABLE shedlock (name varchar(64) PRIMARY KEY, lock_until timestamp NOT NULL,
                                locked_at timestamp NOT NULL, locked_by varchar(255) NOT NULL)",
    );
    let migration = Migration { name: "shedlock-migration", jobs: &["invoices"], old_servers: Vec::new() };

    // Version 1 has Spring's default scheduler, which waits for a job at SIGTERM, so that ShedLock can unlock.
    let database = format!("--spring.datasource.url=jdbc:postgresql://{HOST}:{DATABASE_PORT}/postgres?user=postgres");
    let images = ["1", "2", "3"].map(|version| {
        let threads = format!("--spring.threads.virtual.enabled={}", version != "1");
        (migration.image(version), format!("shedlock-{version} {threads} {database}"))
    });
    job_images::spring(cluster, migration.name, &images);

    let executions = migrate_and_roll_back(cluster, &migration);
    assert_each_tick_once(&executions);
}

/// Runs the commands of the guide, which both migrations share, and returns the executions of the jobs.
fn migrate_and_roll_back(cluster: &Cluster, migration: &Migration) -> Vec<Execution> {
    let release = Release::new(cluster, migration.name, &[]);
    let shell = Shell::new(&release, "helm");
    let logs = ContainerLogs::start(cluster, &release.name, "app");

    let (repository, tag) = IMAGE.split_once(':').expect("the image has a tag");
    let values = json!({
        "image": {"tag": tag, "pullPolicy": "Never"},
        "nodes": {"count": 1, "image": NODE, "command": "redis-server"},
        "app": {"imagePullPolicy": "Never"},
    });
    shell.directory.write("my-values.yaml", &values.to_string());
    let old_app = deployment("my-old-app", 3, json!({"name": "app", "image": migration.image("1")}));
    let items = [migration.old_servers.clone(), vec![old_app]].concat();
    shell.directory.write("old.json", &json!({"apiVersion": "v1", "kind": "List", "items": items}).to_string());
    shell.run("kubectl apply -f old.json");
    wait_for_jobs(&shell, migration, "1");

    for (heading, version) in STEPS {
        let commands = code_block(package().join("docs/guides/migration.md"), heading, "sh");
        let commands = commands.replace("registry.example/redleader", repository);
        shell.run(&commands.replace("registry.example/my-app:", &migration.image("")));
        wait_for_jobs(&shell, migration, version);

        // A team's next upgrade passes its values file, and so drops whatever the guide's command has set.
        if version == "3" {
            let images = format!("image.repository={repository},app.image={}", migration.image("3"));
            shell.run(&format!("helm upgrade my-app charts/redleader --values my-values.yaml --set {images}"));
            wait_for_jobs(&shell, migration, version);
        }
    }

    shell.run("kubectl delete -f old.json");
    let executions = Vec::from_iter(logs.finish().iter().flat_map(|log| log.executions()));
    for job in migration.jobs {
        check(migration.name, job, &named(&executions, job));
    }
    executions
}

fn deployment(name: &str, replicas: u8, mut container: Value) -> Value {
    container["imagePullPolicy"] = json!("Never");
    container["securityContext"] = json!({
        "runAsNonRoot": true, "runAsUser": 1000, "allowPrivilegeEscalation": false,
        "capabilities": {"drop": ["ALL"]}, "seccompProfile": {"type": "RuntimeDefault"},
    });
    let template = json!({"metadata": {"labels": {"app": name}}, "spec": {"containers": [container]}});
    let spec = json!({"replicas": replicas, "selector": {"matchLabels": {"app": name}}, "template": template});
    json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": name}, "spec": spec})
}

/// Waits until pods with this version of the app have begun each job again.
fn wait_for_jobs(shell: &Shell<'_>, migration: &Migration, version: &str) {
    let Release { cluster, name: namespace, .. } = shell.release;
    let since = wall_micros();
    let has_version = |pod: &Value| pod["spec"]["containers"][0]["image"] == migration.image(version);

    wait_until(&format!("version {version} runs each job"), LONG, || {
        let logs = ContainerLogs::start(cluster, namespace, "app");
        let pods = cluster.list(&format!("/api/v1/namespaces/{namespace}/pods"));
        let pods = Vec::from_iter(pods.iter().filter(|pod| has_version(pod)).map(name));

        let mut recent = Vec::from_iter(logs.finish().iter().flat_map(|log| log.executions()));
        recent.retain(|execution| execution.start > since && pods.contains(&execution.pod));
        migration.jobs.iter().all(|job| recent.iter().any(|execution| execution.id.starts_with(job)))
    });
}

fn check(name: &str, job: &str, executions: &[Execution]) {
    assert_safe!(overlapping(executions).is_empty(), "{job}: {:?}", overlapping(executions));

    let pods = BTreeSet::from_iter(executions.iter().map(|execution| &execution.pod)).len();
    assert!(pods > STEPS.len(), "{job} has run in only {pods} pods");

    let pause = executions.array_windows().map(|[earlier, later]| later.start - earlier.end).max().unwrap_or_default();
    let summary = format!("{} runs in {pods} pods, with pauses of up to {} ms", executions.len(), pause / 1000);
    figure(&format!("{name}, {job}"), &summary);
}
