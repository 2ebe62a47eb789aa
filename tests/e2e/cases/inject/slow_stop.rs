//! An app that is slow to stop, and the checks that two instances of it never run at once.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Once;
use std::time::Duration;

use serde_json::Value;

use super::shell::{APP, Shell, commands, is_replica};
use crate::caller::call;
use crate::cases::recipes::volume;
use crate::cluster::{Cluster, copy_with_libraries, image, package, which};
use crate::pod::name;
use crate::release::{LONG, Release};
use test_support::root_files::copy;
use test_support::wait::eventually;
use test_support::{Repeated, assert_safe};

/// The kind of the original workload.
#[derive(Clone, Copy, Debug)]
pub enum Kind {
    Deployment,
    StatefulSet,
}

/// The app of the chart in this directory. Dropping it asserts that its instances did not overlap.
pub struct SlowApp<'a> {
    shell: &'a Shell<'a>,
    kind: Kind,
    stop_seconds: u32,
    log: PathBuf,
    /// Collects the pods that were scheduled while originals and replicas both were.
    mixed_pods: Option<Repeated<BTreeSet<String>>>,
}

impl<'a> SlowApp<'a> {
    /// Creates the app's image, volume and `values.yaml`.
    pub fn prepare(shell: &'a Shell<'a>, kind: Kind, stop_seconds: u32) -> Self {
        static IMPORTED: Once = Once::new();
        let Release { cluster, name: namespace, .. } = shell.release;
        IMPORTED.call_once(|| import(cluster));
        let claim = match kind {
            Kind::Deployment => "data",
            Kind::StatefulSet => "data-my-app-0",
        };
        let log = volume(shell.release, claim, "ReadWriteOnce").join("log");
        // A new lock's quarantine could hide an early start from the log, so check the scheduler's decisions too.
        let pods = cluster.getter(&format!("/api/v1/namespaces/{namespace}/pods?labelSelector=app%3D{APP}"));
        let mixed_pods = Repeated::start(Duration::from_millis(500), move |mixed: &mut BTreeSet<String>| {
            let pods = pods().and_then(|list| list["items"].as_array().cloned()).unwrap_or_default();
            let pods: Vec<Value> = pods.into_iter().filter(may_run_app).collect();
            if pods.iter().any(is_replica) && !pods.iter().all(is_replica) {
                mixed.extend(pods.iter().map(name));
            }
        });
        let app = Self { shell, kind, stop_seconds, log, mixed_pods: Some(mixed_pods) };
        app.write_values("first");
        app
    }

    /// Writes the values of a revision.
    pub fn write_values(&self, revision: &str) {
        let values = format!("kind: {:?}\nstopSeconds: {}\nrevision: {revision}\n", self.kind, self.stop_seconds);
        self.shell.directory.write("values.yaml", &values);
    }

    /// Writes the app's manifests to `app.yaml`.
    pub fn write_manifests(&self) {
        self.shell.run("helm template my-app ./my-chart -f values.yaml --no-hooks > app.yaml");
    }

    /// Waits until the pod without redleader serves.
    #[track_caller]
    pub fn wait_original(&self) {
        self.wait_serving(&self.shell.settle_original());
    }

    /// Waits until the leader of this revision serves, and returns its name.
    #[track_caller]
    pub fn wait_leader(&self, revision: &str) -> String {
        let leader = name(&self.shell.settle(revision));
        self.wait_serving(&leader);
        leader
    }

    /// Asserts that this pod's app had the time to finish its stop.
    #[track_caller]
    pub fn assert_stopped(&self, pod: &str) {
        let last = self.instances().into_iter().rfind(|instance| instance.starts_with(&format!("{pod}@")));
        let line = format!("{} stopped\n", last.expect("the pod has run the app"));
        assert!(self.text().contains(&line), "the app in {pod} was killed");
    }

    /// Runs the guide's removal commands, and asserts that the leader stops and only the original [`objects`] remain.
    #[track_caller]
    pub fn remove_redleader(&self, commands: [&str; 2], leader: &str, original: &str) {
        for command in commands {
            self.shell.run(command);
        }
        self.wait_original();
        self.assert_stopped(leader);
        assert_eq!(objects(self.shell), original);
    }

    /// Removes the original workload without waiting for its app's stop.
    pub fn discard(self) {
        self.shell.run("kubectl delete deployment,statefulset --all --wait=false");
    }

    #[track_caller]
    fn wait_serving(&self, pod: &str) {
        let service = self.shell.release.service_named(APP);
        eventually("the app answers its Service", LONG, || call(&service).filter(|answer| answer == pod));
        let is_last = |instance: &String| instance.starts_with(&format!("{pod}@"));
        eventually("the app writes to the shared log", LONG, || self.instances().pop().filter(is_last));
    }

    /// Returns the log's writers in order, with one entry for each uninterrupted run of lines.
    fn instances(&self) -> Vec<String> {
        let text = self.text();
        let mut writers: Vec<String> = text.lines().filter_map(|line| Some(line.split_once(' ')?.0.into())).collect();
        writers.dedup();
        writers
    }

    fn text(&self) -> String {
        std::fs::read_to_string(&self.log).unwrap_or_default()
    }
}

impl Drop for SlowApp<'_> {
    fn drop(&mut self) {
        let mixed = self.mixed_pods.take().map(Repeated::finish).unwrap_or_default();
        let instances = self.instances();
        let distinct: BTreeSet<&String> = instances.iter().collect();
        assert_safe!(distinct.len() == instances.len(), "two instances ran at once: {instances:?}");
        assert_safe!(mixed.is_empty(), "original pods and replicas were scheduled at once: {mixed:?}");
    }
}

/// Returns true if a pod of the app is on a Kubernetes node and has not ended.
fn may_run_app(pod: &Value) -> bool {
    let has_ended = matches!(pod["status"]["phase"].as_str(), Some("Succeeded" | "Failed"));
    pod["spec"]["nodeName"].is_string() && !has_ended && name(pod) != "my-app-test"
}

fn import(cluster: &Cluster) {
    let root = cluster.root().join("slow-stop-image");
    for program in ["bash", "sleep"] {
        copy_with_libraries(&which(program), &root, &format!("bin/{program}"));
    }
    copy(&cluster.root().join("web/web"), &root.join("web"));
    copy(&package().join("tests/e2e/cases/inject/entrypoint.sh"), &root.join("entrypoint.sh"));
    image("localhost/slow-stop:1", &root, "/entrypoint.sh");
}

/// Follows the guide for plain manifests, from a running original to a running original.
pub fn install_and_remove(cluster: &Cluster, namespace: &str, kind: Kind) {
    let release = Release::new(cluster, namespace, &[]);
    let shell = Shell::new(&release, "helm");
    let app = SlowApp::prepare(&shell, kind, 20);
    let [apply] = commands("With plain manifests");
    let [check] = commands("Checking before you apply");
    let [stop, _, remove] = commands("Removing redleader");
    app.write_manifests();
    shell.run("kubectl apply -f app.yaml");
    app.wait_original();
    let (original, before) = (shell.settle_original(), objects(&shell));

    shell.run(&check);
    assert_eq!(objects(&shell), before, "the dry run creates nothing");
    shell.run(&apply);
    let leader = app.wait_leader("first");
    app.assert_stopped(&original);
    let pods = shell.workload().pods();
    assert_eq!(pods[0]["spec"]["nodeName"], pods[1]["spec"]["nodeName"], "the claim is ReadWriteOnce");

    app.remove_redleader([&stop, &remove], &leader, &before);
    app.discard();
}

/// Lists the namespace's objects of each kind that `inject` could leave behind.
pub fn objects(shell: &Shell<'_>) -> String {
    let kinds =
        "deployment,statefulset,service,poddisruptionbudget,networkpolicy,role,rolebinding,serviceaccount,lease";
    shell.run(&format!("kubectl get {kinds} -o name"))
}
