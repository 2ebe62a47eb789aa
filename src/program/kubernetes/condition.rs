//! Publishes the pod condition `redleader.dev/leader`, for `readinessGates` and `kubectl describe pod`.
//!
//! The `Ready` condition is owned by the kubelet, which computes it from probes and readiness gates. Only `stale_ready`
//! changes it, and only to false.

use std::sync::{Mutex, PoisonError};

use k8s_openapi::api::core::v1::PodCondition;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::core::params::Patch;
use serde_json::{Value, json};

use super::last_reply::SharedReply;
use super::pod::{CONDITION, DISPLACED, Pod, READY};
use super::publisher::{Publish, PublisherContext};
use super::snapshot::Snapshot;
use crate::api_server::failure::Failure;
use crate::api_server::notation::{camel_case, timestamp};
use crate::clock::wall_clock;
use redleader_core::reply::Token;

/// The condition without its `lastTransitionTime`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ConditionValue {
    status: String,
    reason: String,
    message: String,
}

impl ConditionValue {
    /// Returns the value that a successor sets on its predecessor's pod.
    fn displaced(message: String) -> Self {
        Self { status: "False".to_owned(), reason: DISPLACED.to_owned(), message }
    }
}

#[derive(Default)]
pub(super) struct Condition {
    /// The last status that was set, and its transition time.
    last: Mutex<Option<(String, Time)>>,
    pub(super) reply: SharedReply,
}

impl Condition {
    /// Returns the `lastTransitionTime` for `status`. A new reason with the same status is not a transition.
    fn transition_time(&self, context: &PublisherContext, status: &str) -> Time {
        let last = self.last.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((last, since)) = last.as_ref()
            && last == status
        {
            return since.clone();
        }

        let pod = context.own_pod.borrow();
        let shown = if last.is_none() { pod.as_ref().and_then(Pod::condition) } else { None };
        let shown = shown.filter(|shown| shown.status == status).and_then(|shown| shown.last_transition_time.clone());
        shown.unwrap_or_else(now)
    }
}

fn now() -> Time {
    Time(timestamp(wall_clock::now()))
}

impl Publish for Condition {
    type State = ConditionValue;

    fn desired(&self, snapshot: &Snapshot) -> ConditionValue {
        let (status, reason, message) = match (&snapshot.lead, &snapshot.ended) {
            (Some(lead), _) => ("True", "Elected".to_owned(), leader_message(lead.token)),
            (None, Some(ended)) => {
                let reason = ended.reason.as_str();
                let message = format!("stepped down ({reason}) from leading with token {}", ended.token);
                ("False", camel_case(reason), message)
            }
            (None, None) => ("False", "Standby".to_owned(), "has not led since it started".to_owned()),
        };
        ConditionValue { status: status.to_owned(), reason, message }
    }

    async fn send(&self, context: &PublisherContext, desired: &ConditionValue) -> Result<Option<u64>, Failure> {
        let since = self.transition_time(context, &desired.status);
        let pod = json!({"uid": context.pod.uid});
        let result = set(context, &context.pod.name, &pod, CONDITION, desired, since.clone()).await;
        self.reply.record(token_in(&desired.status, &desired.message), &result);

        let pod = result?;
        *self.last.lock().unwrap_or_else(PoisonError::into_inner) = Some((desired.status.clone(), since));
        Ok(pod.version())
    }

    fn observed(&self, pod: &Pod) -> Option<ConditionValue> {
        // A missing condition differs from every desired one.
        let PodCondition { status, reason, message, .. } = pod.condition().cloned().unwrap_or_default();
        Some(ConditionValue { status, reason: reason.unwrap_or_default(), message: message.unwrap_or_default() })
    }
}

/// Sets one condition with a strategic merge patch, which preserves the other conditions. `metadata` holds the
/// preconditions: the pod's UID and optionally its resource version.
async fn set(
    context: &PublisherContext,
    name: &str,
    metadata: &Value,
    condition_type: &str,
    value: &ConditionValue,
    since: Time,
) -> Result<Pod, Failure> {
    let ConditionValue { status, reason, message } = value.clone();
    let condition = PodCondition {
        type_: condition_type.to_owned(),
        status,
        reason: Some(reason),
        message: Some(message),
        last_transition_time: Some(since),
        ..PodCondition::default()
    };
    let patch = json!({"metadata": metadata, "status": {"conditions": [condition]}});
    context.pods().patch_status(name, &Patch::Strategic(patch)).await
}

/// Sets a previous leader's condition to false, unless its pod has changed since it was read.
pub(super) async fn clear(
    context: &PublisherContext,
    name: &str,
    pod: &Pod,
    token: Token,
    successor: Token,
) -> Result<Pod, Failure> {
    let message = format!("was displaced from leading with token {token} by one with token {successor}");
    set(context, name, &pod.preconditions(), CONDITION, &ConditionValue::displaced(message), now()).await
}

/// Sets a previous leader's `Ready` to false, unless its pod has changed since it was read.
pub(super) async fn mark_unready(
    context: &PublisherContext,
    name: &str,
    pod: &Pod,
    successor: Token,
) -> Result<(), Failure> {
    let message = format!("marked unready by redleader in {}, which leads with token {successor}", context.pod.name);
    set(context, name, &pod.preconditions(), READY, &ConditionValue::displaced(message), now()).await.map(drop)
}

const MESSAGE_PREFIX: &str = "leads with token ";

fn leader_message(token: Token) -> String {
    format!("{MESSAGE_PREFIX}{token}")
}

/// Parses the fencing token from the message of a condition whose status is true.
pub(super) fn token_of(condition: &PodCondition) -> Option<Token> {
    token_in(&condition.status, condition.message.as_ref()?)
}

fn token_in(status: &str, message: &str) -> Option<Token> {
    if status != "True" {
        return None;
    }
    message.strip_prefix(MESSAGE_PREFIX)?.parse().ok()
}
