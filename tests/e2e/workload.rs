//! A workload of any kind that has the sidecar. Its pods are found by a label selector.

use serde_json::{Value, json};

use crate::bench::{line_with, log};
use crate::caller::{Caller, call};
use crate::cluster::must_succeed;
use crate::pod::{self, name, report};
use crate::release::{LONG, Release};
use crate::witness::Witness;
use test_support::wait::{eventually, wait_until};

const WITHOUT_APP: &str = "without-app";

/// The pods that share one lock.
pub struct Workload<'a> {
    /// The release that provides the Redis nodes and the namespace.
    pub release: &'a Release<'a>,
    /// The URL-encoded label selector: `KEY%3DVALUE`.
    pub selector: &'static str,
}

impl Workload<'_> {
    /// Returns all pods, including terminating ones.
    pub fn all_pods(&self) -> Vec<Value> {
        let path = format!("/api/v1/namespaces/{}/pods?labelSelector={}", self.release.name, self.selector);
        self.release.cluster.list(&path)
    }

    /// Returns the pods that are not terminating.
    pub fn pods(&self) -> Vec<Value> {
        self.all_pods().into_iter().filter(|pod| pod["metadata"]["deletionTimestamp"].is_null()).collect()
    }

    /// Waits until there are this many pods, all of them answer, and one leads. Returns the leader.
    #[track_caller]
    pub fn settle(&self, count: usize) -> String {
        eventually("all pods run and one leads", LONG, || {
            let pods = self.pods();
            let have_started = pods.len() == count && pods.iter().all(|pod| report(pod).is_some());
            have_started.then(|| pod::leading(&pods).map(name)).flatten()
        })
    }

    /// Waits until this many pods have this image, and all others are terminating.
    #[track_caller]
    pub fn rolled_out(&self, image: &str, count: usize) {
        wait_until("every pod has the new image", LONG, || {
            let pods = self.pods();
            let has_it = |pod: &Value| pod["spec"]["containers"][0]["image"] == image;
            pods.len() == count && pods.iter().all(has_it)
        });
    }

    /// Waits until no pod is left.
    #[track_caller]
    pub fn gone(&self) {
        wait_until("all pods are gone", LONG, || self.all_pods().is_empty());
    }

    /// Makes this leader resign, and waits for the next leader.
    #[track_caller]
    pub fn hand_over(&self, leader: &str) -> String {
        must_succeed("resign", self.release.exec(leader, "redleader", &["/redleader", "resign", "--for", "5s"]));
        pod::wait_next_leader(&self.pods(), &[leader])
    }

    /// Starts a copy of a pod whose app's image is missing.
    fn start_without_app(&self, like: &str) {
        let mut spec = self.release.pod(like).expect("the pod exists")["spec"].clone();
        spec["containers"][0]["image"] = "localhost/web:none".into();
        spec["hostname"] = WITHOUT_APP.into();
        let metadata = json!({"name": WITHOUT_APP, "namespace": self.release.name});
        let pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec});
        self.release.cluster.apply(&pod.to_string());
        eventually("the new pod reports the holder", LONG, || {
            self.release.leader_json(WITHOUT_APP).filter(|report| report["holder"].is_string())
        });
        eventually("the new pod logs that its app is missing", LONG, || {
            line_with(&log(self.release, WITHOUT_APP), &["app not detected"])
        });
    }

    /// Takes the workload through a handover alongside a pod without its app, a crash, an eviction, and the rollout
    /// that `roll_out` starts. Asserts that two pods never answer its Service at the same time.
    pub fn run_lifecycle(&self, service: &str, witness: &mut Witness, roll_out: impl FnOnce()) {
        let count = self.pods().len();
        let first = self.settle(count);
        answers(service, &first);
        let caller = Caller::start(service);
        self.start_without_app(&first);
        let second = self.hand_over(&first);
        assert_eq!(self.release.evict(WITHOUT_APP), 201);
        answers(service, &second);
        witness.killed(&second, self.release.kill(&second, "redleader"));
        let third = self.settle(count);
        answers(service, &third);
        let uid = |pod: &str| self.release.pod(pod).map(|pod| pod["metadata"]["uid"].clone());
        let before = uid(&third);
        assert_eq!(self.release.evict(&third), 201, "the leader is evicted");
        wait_until("the pod is gone", LONG, || uid(&third) != before);
        answers(service, &self.settle(count));
        roll_out();
        answers(service, &self.settle(count));
        let seen = caller.finish();
        assert!(seen.names().len() >= 3, "expected at least three leaders: {:?}", seen.names());
    }
}

/// Waits until the Service reaches this pod.
#[track_caller]
fn answers(service: &str, leader: &str) {
    eventually("the leader answers the Service", LONG, || call(service).filter(|name| name == leader));
}
