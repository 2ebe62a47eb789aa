//! Mirrors the lock in a `coordination.k8s.io/v1` Lease, so that `kubectl get lease` shows the leader.
//!
//! The mirror is informational and does not affect the election. It is written only when a leadership begins or ends,
//! so `renewTime` is the time of the last transition.

use std::time::Duration;

use k8s_openapi::api::apps::v1::ReplicaSet;
use k8s_openapi::api::coordination::v1::{Lease, LeaseSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{MicroTime, ObjectMeta, OwnerReference};
use kube::core::PartialObjectMeta;
use kube::core::params::Patch;
use serde_json::{Value, json};
use tracing::warn;

use super::pod::{Pod, TOKEN, controller_of};
use super::publisher::{Publish, PublisherContext};
use super::snapshot::{Lead, Snapshot};
use crate::api_server::client::Objects;
use crate::api_server::failure::Failure;
use crate::api_server::notation::{LOCK, timestamp};
use crate::api_server::permission::{self, Permission};
use crate::clock::wall_clock;
use crate::metrics::publishing::Code;
use redleader_core::name::Replica;
use redleader_core::reply::Token;

/// The annotation with the UID of the pod that last wrote the Lease, since two pods may have the same identity.
const POD_UID: &str = "redleader.dev/pod-uid";
/// The annotation in which an earlier leader notifies the Lease's holder that it is still leading.
pub(super) const RIVAL: &str = "redleader.dev/rival";

/// The publisher of the mirror Lease.
#[derive(Clone, Debug)]
pub(super) struct LeaseMirror {
    name: String,
    pub(super) replica: Replica,
    /// The lock's TTL.
    pub(super) ttl: Duration,
}

impl LeaseMirror {
    pub(super) const fn new(name: String, replica: Replica, ttl: Duration) -> Self {
        Self { name, replica, ttl }
    }

    fn leases(context: &PublisherContext) -> Objects<'_> {
        context.api.objects::<Lease>(Some(&context.pod.namespace))
    }

    /// Gets the Lease, or returns `None` if it does not exist.
    pub(super) async fn find(&self, context: &PublisherContext) -> Result<Option<LeaseView>, Failure> {
        let lease = Self::leases(context).find::<Lease>(&self.name).await?;
        lease.map(|lease| self.view(&lease)).transpose()
    }

    /// Patches the Lease. The `resourceVersion` in the patch makes it fail if the Lease has changed.
    pub(super) async fn patch(&self, context: &PublisherContext, patch: Value) -> Result<(), Failure> {
        Self::leases(context).patch::<Lease>(&self.name, &Patch::Merge(patch)).await.map(drop)
    }

    /// Returns true if the Lease has both this replica's identity and this pod's UID.
    pub(super) fn is_ours(&self, context: &PublisherContext, lease: &LeaseView) -> bool {
        lease.holder == self.replica.identity.as_str() && lease.pod_uid.as_ref() == Some(&context.pod.uid)
    }
}

impl Publish for LeaseMirror {
    /// The current leadership. With `None`, the Lease must not name this replica.
    type State = Option<Lead>;

    fn desired(&self, snapshot: &Snapshot) -> Option<Lead> {
        snapshot.lead.clone()
    }

    async fn send(&self, context: &PublisherContext, desired: &Option<Lead>) -> Result<Option<u64>, Failure> {
        let patch = match (self.find(context).await?, desired) {
            (Some(lease), Some(lead)) => self.claim_patch(context, &lease, lead),
            (Some(lease), None) => self.release_patch(context, &lease),
            (None, Some(lead)) => {
                self.create(context, lead).await?;
                None
            }
            (None, None) => None,
        };
        if let Some(patch) = patch {
            self.patch(context, patch).await?;
        }
        Ok(None)
    }
}

/// The relevant fields of a mirror Lease.
pub(super) struct LeaseView {
    pub(super) version: Option<String>,
    pub(super) holder: String,
    transitions: i32,
    pub(super) token: Token,
    pod_uid: Option<String>,
    /// The value of the [`RIVAL`] annotation.
    pub(super) rival: Option<String>,
}

impl LeaseMirror {
    fn view(&self, lease: &Lease) -> Result<LeaseView, Failure> {
        let annotation = |name: &str| lease.metadata.annotations.as_ref().and_then(|all| all.get(name));
        if annotation(LOCK).map(String::as_str) != Some(self.replica.lock.as_str()) {
            let whose =
                annotation(LOCK).map_or("is not redleader's".to_owned(), |lock| format!("mirrors the lock {lock}"));
            let text =
                format!("--kube-lease: the Lease {} exists and {whose}: choose another name, or delete it", self.name);
            return Err(Failure::new(Code::Other, text));
        }

        let spec = lease.spec.clone().unwrap_or_default();
        Ok(LeaseView {
            version: lease.metadata.resource_version.clone(),
            holder: spec.holder_identity.unwrap_or_default(),
            transitions: spec.lease_transitions.unwrap_or(0),
            token: annotation(TOKEN).and_then(|token| token.parse().ok()).unwrap_or(0),
            pod_uid: annotation(POD_UID).cloned(),
            rival: annotation(RIVAL).cloned(),
        })
    }

    /// Returns the patch that makes this replica the holder, or `None` if it already is or a later leader holds the
    /// Lease.
    fn claim_patch(&self, context: &PublisherContext, lease: &LeaseView, lead: &Lead) -> Option<Value> {
        let identity = self.replica.identity.as_str();
        let is_ours = self.is_ours(context, lease);
        if lease.token > lead.token || lease.token == lead.token && is_ours {
            return None;
        }

        if lease.holder == identity && !is_ours {
            let holder = &lease.holder;
            let reason = "the Lease names a pod with our identity and another uid";
            warn!(holder, reason, "identities are not unique");
        }

        let spec = self.spec(lead, lease.transitions.saturating_add(1));
        let metadata = ObjectMeta { resource_version: lease.version.clone(), ..self.metadata(context, lead) };
        let mut patch = json!({"metadata": metadata, "spec": spec});
        if lease.rival.is_some() {
            // The annotation was addressed to the previous holder.
            patch["metadata"]["annotations"][RIVAL] = Value::Null;
        }
        Some(patch)
    }

    /// Returns the patch that clears the holder, or `None` if this replica is not the holder.
    fn release_patch(&self, context: &PublisherContext, lease: &LeaseView) -> Option<Value> {
        let spec = LeaseSpec {
            holder_identity: Some(String::new()),
            renew_time: Some(MicroTime(timestamp(wall_clock::now()))),
            ..LeaseSpec::default()
        };
        let is_ours = self.is_ours(context, lease);
        is_ours.then(|| json!({"metadata": {"resourceVersion": lease.version}, "spec": spec}))
    }

    async fn create(&self, context: &PublisherContext, lead: &Lead) -> Result<(), Failure> {
        let owner = workload(context).await?;
        let lease = Lease {
            metadata: ObjectMeta {
                name: Some(self.name.clone()),
                namespace: Some(context.pod.namespace.clone()),
                owner_references: owner.map(|owner| vec![owner]),
                ..self.metadata(context, lead)
            },
            spec: Some(self.spec(lead, 0)),
        };
        Self::leases(context).create::<Lease>(&lease).await.map(drop)
    }

    fn metadata(&self, context: &PublisherContext, lead: &Lead) -> ObjectMeta {
        let annotations = [
            (LOCK, self.replica.lock.to_string()),
            (TOKEN, lead.token.to_string()),
            (POD_UID, context.pod.uid.clone()),
        ];
        ObjectMeta {
            annotations: Some(annotations.map(|(name, value)| (name.to_owned(), value)).into()),
            ..ObjectMeta::default()
        }
    }

    fn spec(&self, lead: &Lead, transitions: i32) -> LeaseSpec {
        LeaseSpec {
            holder_identity: Some(self.replica.identity.to_string()),
            lease_duration_seconds: Some(whole_seconds(self.ttl)),
            acquire_time: Some(MicroTime(timestamp(lead.since))),
            renew_time: Some(MicroTime(timestamp(wall_clock::now()))),
            lease_transitions: Some(transitions),
            ..LeaseSpec::default()
        }
    }
}

/// Rounds the TTL up to whole seconds. The API rejects 0, and a shorter Lease would appear free too early.
fn whole_seconds(ttl: Duration) -> i32 {
    let seconds = ttl.as_secs() + u64::from(ttl.subsec_nanos() > 0);
    i32::try_from(seconds).unwrap_or(i32::MAX).max(1)
}

/// Returns the pod's workload as the owner for garbage collection of the Lease, if RBAC permissions allow the lookup. A
/// ReplicaSet is resolved to its own owner, because old ReplicaSets are deleted after a few rollouts.
async fn workload(context: &PublisherContext) -> Result<Option<OwnerReference>, Failure> {
    let api = &context.api;
    let namespace = &context.pod.namespace;
    if !permission::is_granted(api, namespace, &Permission::GET_PODS).await? {
        return Ok(None);
    }

    let Some(pod) = context.pods().find::<Pod>(&context.pod.name).await? else { return Ok(None) };
    let Some(owner) = pod.controller() else { return Ok(None) };
    // Skip the Node that owns a static pod, and another pod that has the same name.
    if owner.kind == "Node" || pod.metadata.uid.as_ref() != Some(&context.pod.uid) {
        return Ok(None);
    }
    if owner.kind != "ReplicaSet" || !owner.api_version.starts_with("apps/") {
        return Ok(Some(reference(owner)));
    }

    if !permission::is_granted(api, namespace, &Permission::GET_REPLICASETS).await? {
        return Ok(None);
    }
    let set = api.objects::<ReplicaSet>(Some(namespace)).find::<PartialObjectMeta<ReplicaSet>>(&owner.name).await?;
    Ok(Some(reference(set.as_ref().and_then(|set| controller_of(&set.metadata)).unwrap_or(owner))))
}

/// Returns an owner reference without `controller` and `blockOwnerDeletion`.
fn reference(owner: &OwnerReference) -> OwnerReference {
    OwnerReference { block_owner_deletion: None, controller: None, ..owner.clone() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_ttl_is_rounded_up_to_at_least_one_second() {
        for (millis, seconds) in [(100, 1), (500, 1), (1000, 1), (1500, 2), (8000, 8), (90_000, 90), (5_400_000, 5400)]
        {
            assert_eq!(whole_seconds(Duration::from_millis(millis)), seconds, "{millis} ms");
        }
    }
}
