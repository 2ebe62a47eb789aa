//! Clears the label and the condition of a previous leader's pod, which cannot do so itself if it is partitioned.
//!
//! The previous owner value identifies the pod, provided that identities are pod names. A label or condition is cleared
//! only if its fencing token is lower than ours and the pod has not changed since it was read. This protects a pod that
//! leads again, and a new pod with the same name.

use std::time::Duration;

use kube::core::params::Patch;
use serde_json::{Value, json};
use tracing::info;

use super::condition;
use super::deletion_cost::LEADER_COST;
use super::pod::{DELETION_COST, LEADER, Pod, ROLE, STANDBY};
use super::publisher::{Publish, PublisherContext};
use super::settings::Settings;
use super::snapshot::{LABEL_OVERLAP, Snapshot};
use crate::api_server::failure::Failure;
use crate::api_server::notation::is_object_name;
use redleader_core::reply::Token;

/// The maximum time that a replica without a proxy waits for its own label before it clears its predecessor's.
const OWN_LABEL_WAIT: Duration = Duration::from_millis(500);

/// The pods of previous leaders, and the fencing token of their successor.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Displaced {
    pub(super) names: Vec<String>,
    pub(super) successor: Token,
}

impl Displaced {
    /// Returns `None` unless the replica in the pod `own_name` leads, and has seen another pod lead before.
    pub(super) fn of(snapshot: &Snapshot, own_name: &str) -> Option<Self> {
        let lead = snapshot.lead.as_ref()?;
        let names = lead.displaced.iter().filter(|name| is_object_name(name) && *name != own_name);
        let names: Vec<String> = names.cloned().collect();
        (!names.is_empty()).then_some(Self { names, successor: lead.token })
    }
}

pub(super) struct Predecessor {
    pub(super) settings: Settings,
    pub(super) has_proxy: bool,
}

impl Publish for Predecessor {
    /// The pods to clear, or `None` if this replica has not displaced another leader.
    type State = Option<Displaced>;

    fn desired(&self, snapshot: &Snapshot) -> Option<Displaced> {
        Displaced::of(snapshot, &self.settings.pod.name)
    }

    fn needs_no_request(&self, desired: &Option<Displaced>) -> bool {
        desired.is_none()
    }

    async fn send(&self, context: &PublisherContext, desired: &Option<Displaced>) -> Result<Option<u64>, Failure> {
        let Some(Displaced { names, successor }) = desired else { return Ok(None) };
        if self.settings.label {
            self.wait_for_own_endpoint(context, *successor).await;
        }
        let mut result = Ok(None);
        for name in names {
            if let Err(failure) = self.clear(context, name, *successor).await {
                result = Err(failure);
            }
        }
        result
    }
}

impl Predecessor {
    /// Waits, for a limited time, until the replica's pod can take its predecessor's place in a Service.
    ///
    /// The successor must be labelled first. If the predecessor's label were removed just before, the EndpointSlice
    /// controller would find its cache stale at the second change, and add the successor to the Service a second late.
    async fn wait_for_own_endpoint(&self, context: &PublisherContext, token: Token) {
        let is_labelled = |pod: &Pod| pod.role() == Some(LEADER) && pod.token() == Some(token);
        if self.has_proxy {
            // Until then, the predecessor is the Service's only endpoint, and forwards requests to this replica.
            context.wait_for_pod(LABEL_OVERLAP, |pod| is_labelled(pod) && pod.is_ready()).await;
        } else {
            context.wait_for_pod(OWN_LABEL_WAIT, is_labelled).await;
        }
    }

    /// Clears the named pod's label and condition if their token is lower than `successor`.
    async fn clear(&self, context: &PublisherContext, name: &str, successor: Token) -> Result<(), Failure> {
        let Some(mut pod) = context.pods().find::<Pod>(name).await? else { return Ok(()) };
        let mut result = Ok(());

        if self.settings.label
            && pod.role() == Some(LEADER)
            && let Some(token) = pod.token()
            && token < successor
        {
            match context.pods().patch(name, &Patch::Merge(self.cleared(&pod))).await {
                Ok(changed) => {
                    info!(holder = name, token, "the displaced leader's label is cleared");
                    pod = changed;
                }
                Err(failure) => result = Err(failure),
            }
        }

        if self.settings.condition {
            clear_condition(context, name, pod, successor).await?;
        }

        result
    }

    /// Returns the patch that labels a pod as a standby. It fails if the pod has changed since it was read.
    fn cleared(&self, pod: &Pod) -> Value {
        let mut metadata = pod.preconditions();
        metadata["labels"] = json!({ROLE: STANDBY});
        if self.settings.deletion_cost && pod.annotation(DELETION_COST).is_some_and(|cost| cost == LEADER_COST) {
            metadata["annotations"] = json!({DELETION_COST: null});
        }
        json!({"metadata": metadata})
    }
}

/// Clears the pod's condition if its token is lower than `successor`, and returns the pod as it is afterwards.
pub(super) async fn clear_condition(
    context: &PublisherContext,
    name: &str,
    pod: Pod,
    successor: Token,
) -> Result<Pod, Failure> {
    let older = pod.condition().and_then(condition::token_of).filter(|token| *token < successor);
    let Some(token) = older else { return Ok(pod) };

    let changed = condition::clear(context, name, &pod, token, successor).await?;
    info!(holder = name, token, "the displaced leader's condition is cleared");
    Ok(changed)
}
