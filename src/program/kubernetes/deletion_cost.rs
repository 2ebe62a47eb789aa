//! Publishes the annotation `controller.kubernetes.io/pod-deletion-cost`, so that a ReplicaSet deletes the leader last
//! when it scales down. A cost set by someone else is left unchanged.

use kube::core::params::Patch;
use serde_json::json;

use super::pod::{DELETION_COST, Pod};
use super::publisher::{Publish, PublisherContext};
use super::snapshot::Snapshot;
use crate::api_server::failure::Failure;

/// The leader's cost: above the default of 0, and below what a user would set to protect a pod.
pub(super) const LEADER_COST: &str = "1000";

pub(super) struct DeletionCost;

impl Publish for DeletionCost {
    type State = Option<String>;

    fn desired(&self, snapshot: &Snapshot) -> Option<String> {
        snapshot.lead.as_ref().map(|_| LEADER_COST.to_owned())
    }

    async fn send(&self, context: &PublisherContext, desired: &Option<String>) -> Result<Option<u64>, Failure> {
        let cached = context.own_pod.borrow().clone();
        let is_fresh = cached.is_none();
        // An empty patch reads the pod without needing the `get` permission.
        let empty_patch = Patch::Merge(json!({"metadata": {"uid": context.pod.uid}}));
        let pod: Pod = match cached {
            Some(pod) => pod,
            None => context.pods().patch(&context.pod.name, &empty_patch).await?,
        };
        let cost = pod.annotation(DELETION_COST);
        let is_foreign = cost.is_some_and(|cost| cost != LEADER_COST);
        if is_foreign || (is_fresh && cost == desired.as_ref()) {
            return Ok(pod.version());
        }
        context.patch_metadata(json!({"annotations": {DELETION_COST: desired}})).await
    }

    fn observed(&self, pod: &Pod) -> Option<Option<String>> {
        Some(pod.annotation(DELETION_COST).cloned())
    }
}
