//! One install of a server, with or without `inject`, for the cases that drain or remove a Kubernetes node.

use std::thread;
use std::time::Duration;

use serde_json::{Value, json};

use super::server::import_image;
use super::shell::{APP, Shell, commands};
use crate::cases::events::LOST;
pub use crate::cases::events::SURVIVOR;
use crate::cases::recipes::volume;
use crate::cluster::Cluster;
use crate::pod::{self, name};
use crate::pooled_client::Client;
use crate::release::{LONG, Release};
use test_support::wait::{eventually, let_time_pass};

/// The taint with which an administrator fences a lost Kubernetes node.
pub const FENCE: &str = "node.kubernetes.io/out-of-service";
/// Longer than the six minutes after which Kubernetes replaces a pod on a lost node.
const PATIENCE: Duration = Duration::from_mins(10);

/// The storage of the app.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Storage {
    /// The original is a Deployment with the strategy `Recreate`, and its pods ignore the fence.
    NoClaim,
    /// The original is a StatefulSet with a ReadWriteOnce claim.
    Claim,
}

/// An install in its own namespace. Its workload has the namespace's name, so that its pods' names are unique.
pub struct Subject<'a> {
    pub shell: Shell<'a>,
    storage: Storage,
    /// The arguments of `inject`, or `None` for the single pod.
    flags: Option<String>,
    start_ms: u32,
}

impl<'a> Subject<'a> {
    /// Prepares an app that needs this long to start.
    pub fn new(release: &'a Release<'a>, storage: Storage, flags: Option<String>, start_ms: u32) -> Self {
        import_image(release.cluster);
        if storage == Storage::Claim {
            volume(release, "data", "ReadWriteOnce");
        }
        Self { shell: Shell::new(release, "helm"), storage, flags, start_ms }
    }

    pub fn name(&self) -> &str {
        &self.shell.release.name
    }

    pub fn is_injected(&self) -> bool {
        self.flags.is_some()
    }

    /// Installs or upgrades the app.
    pub fn apply(&self, revision: u32) {
        let claim = json!({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "data"},
            "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}});
        let (kind, of_kind, of_storage) = match self.storage {
            Storage::NoClaim => (
                "Deployment",
                "strategy: {type: Recreate}",
                format!(
                    "volumes: [{{name: data, emptyDir: {{}}}}]\n      tolerations: [{{key: {FENCE}, operator: Exists}}]"
                ),
            ),
            Storage::Claim => (
                "StatefulSet",
                "serviceName: my-app",
                "volumes: [{name: data, persistentVolumeClaim: {claimName: data}}]".to_owned(),
            ),
        };
        let mut manifests = include_str!("subject.yaml")
            .replace("OF_KIND", of_kind)
            .replace("OF_STORAGE", &of_storage)
            .replace("KIND", kind)
            .replace("NAME", self.name())
            .replace("REVISION", &revision.to_string())
            .replace("START_MS", &self.start_ms.to_string());
        if self.storage == Storage::Claim {
            manifests += &format!("---\n{claim}\n");
        }
        self.shell.directory.write("app.yaml", &manifests);
        let [with_inject] = commands("With plain manifests");
        let apply = self.flags.as_ref().map(|flags| with_inject.replace("-- /entrypoint.sh", flags));
        self.shell.run(apply.as_deref().unwrap_or("kubectl apply -f app.yaml"));
    }

    /// Waits until only Ready pods of this revision exist and the app answers, and returns the pod that runs it.
    pub fn settle(&self, revision: u32) -> Value {
        let revision = revision.to_string();
        let is_current = |pod: &Value| {
            let metadata = &pod["metadata"];
            metadata["annotations"]["revision"] == revision && metadata["deletionTimestamp"].is_null()
        };
        let count = if self.is_injected() { 2 } else { 1 };
        eventually(&format!("{} is steady", self.name()), PATIENCE, || {
            let_time_pass("more frequent requests would slow the control plane down", Duration::from_millis(200));
            let pods = self.shell.workload().all_pods();
            if pods.len() != count || !pods.iter().all(is_current) || pod::ready(&pods).len() != count {
                return None;
            }
            self.client(pod::SLOW_TIMEOUT).get("/").ok()?;
            if self.is_injected() { pod::leading(&pods).cloned() } else { pods.first().cloned() }
        })
    }

    /// Returns a client of the app's Service.
    pub fn client(&self, timeout: Duration) -> Client {
        Client::new(&self.shell.release.service_named(APP), timeout)
    }

    /// Returns the names of the pods on a Kubernetes node.
    pub fn pods_on(&self, node: &str) -> Vec<String> {
        self.shell.workload().pods().iter().filter(|pod| pod["spec"]["nodeName"] == node).map(name).collect()
    }

    pub fn remove(&self) {
        self.shell.run("kubectl delete deployment,statefulset --all --wait=false");
    }

    fn can_spread(&self) -> bool {
        self.is_injected() && self.storage == Storage::NoClaim
    }

    /// Moves pods off a cordoned Kubernetes node, until it has no more than this many.
    fn leave(&self, node: &str, remaining: usize, revision: u32) {
        let surplus: Vec<String> = self.pods_on(node).into_iter().skip(remaining).collect();
        if !surplus.is_empty() {
            self.shell.run(&format!("kubectl delete pod {}", surplus.join(" ")));
            self.settle(revision);
        }
    }
}

/// Calls `work` for all items at once, and returns the results in order.
pub fn in_parallel<T: Send, R: Send>(items: impl IntoIterator<Item = T>, work: impl Fn(T) -> R + Sync) -> Vec<R> {
    thread::scope(|scope| {
        let threads: Vec<_> = items.into_iter().map(|item| scope.spawn(|| work(item))).collect();
        threads
            .into_iter()
            .map(|thread| thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
            .collect()
    })
}

/// Moves each app to the Kubernetes node that will be drained or lost, and a standby to the other one if it can spread.
pub fn place(cluster: &Cluster, subjects: &[Subject<'_>], revision: u32) {
    let cordon = Cordon::new(cluster, SURVIVOR);
    in_parallel(subjects, |subject| subject.leave(SURVIVOR, usize::from(subject.can_spread()), revision));
    drop(cordon);

    let _cordon = Cordon::new(cluster, LOST);
    in_parallel(subjects.iter().filter(|subject| subject.can_spread()), |subject| {
        subject.leave(LOST, 1, revision);
        eventually("the leader is on the other Kubernetes node", LONG, || {
            let leader = subject.settle(revision);
            if leader["spec"]["nodeName"] == LOST {
                return Some(());
            }
            pod::resign(pod::redleader(&name(&leader)), "5s");
            None
        });
    });
    for subject in subjects {
        assert_eq!(subject.settle(revision)["spec"]["nodeName"], LOST, "{}", subject.name());
    }
}

/// Drains the subjects from their Kubernetes node, which stays cordoned until the result is dropped.
pub fn drain(cluster: &Cluster) -> Cordon<'_> {
    let cordon = Cordon::new(cluster, LOST);
    let timeout = format!("--timeout={}s", LONG.as_secs());
    cluster.kubectl(&["drain", LOST, "--delete-emptydir-data", "--pod-selector=drained=yes", &timeout]);
    cordon
}

/// A Kubernetes node that gets no new pods until this is dropped.
pub struct Cordon<'a> {
    cluster: &'a Cluster,
    node: &'static str,
}

impl<'a> Cordon<'a> {
    pub fn new(cluster: &'a Cluster, node: &'static str) -> Self {
        cluster.kubectl(&["cordon", node]);
        Self { cluster, node }
    }

    /// Leaves only the Kubernetes node that will be drained or lost for new pods.
    pub fn of_survivor(cluster: &'a Cluster) -> Self {
        Self::new(cluster, SURVIVOR)
    }
}

impl Drop for Cordon<'_> {
    fn drop(&mut self) {
        self.cluster.kubectl(&["uncordon", self.node]);
    }
}
