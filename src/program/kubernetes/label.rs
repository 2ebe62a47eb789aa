//! Publishes the label `redleader.dev/role`, and an annotation with the fencing token of the pod's last leadership.

use std::time::Duration;

use serde_json::json;

use super::last_reply::SharedReply;
use super::pod::{LEADER, Pod, ROLE, STANDBY, TOKEN};
use super::publisher::{Publish, PublisherContext};
use super::routing::Routing;
use super::snapshot::{Ended, Snapshot};
use crate::api_server::failure::Failure;
use redleader_core::event::StepDown;
use redleader_core::reply::Token;

/// The time that a terminating pod waits for its successor to clear its label. It delays only this process's exit.
const SUCCESSOR_WAIT: Duration = Duration::from_secs(1);

/// The role in the pod's label.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Role {
    /// Leader, with the annotated fencing token.
    Leader(Option<Token>),
    /// Standby.
    Standby,
    /// The label of the last leadership, or `standby` if the successor has already set that.
    Unchanged,
    /// No label, or a value that redleader never sets.
    Other,
}

pub(super) struct Label {
    pub(super) routing: Routing,
    pub(super) reply: SharedReply,
}

impl Publish for Label {
    type State = Role;

    fn desired(&self, snapshot: &Snapshot) -> Role {
        let otherwise = if snapshot.keeps_label { Role::Unchanged } else { Role::Standby };
        snapshot.lead.as_ref().map_or(otherwise, |lead| Role::Leader(Some(lead.token)))
    }

    fn needs_no_request(&self, desired: &Role) -> bool {
        *desired == Role::Unchanged
    }

    async fn send(&self, context: &PublisherContext, desired: &Role) -> Result<Option<u64>, Failure> {
        // A standby keeps its token annotation, which shows a successor that this pod's leadership is older.
        let mut metadata = json!({"labels": {ROLE: STANDBY}});

        let is_stopping = |ended: &Ended| ended.reason == StepDown::Shutdown;
        // The label can safely stay for a moment, because Services send no new requests to a terminating pod.
        if *desired == Role::Standby
            && context.snapshots.borrow().ended.as_ref().is_some_and(is_stopping)
            && context.own_pod.borrow().as_ref().is_some_and(Pod::is_deleted)
        {
            // The successor sets its own label, then clears this one. See `Predecessor::wait_for_own_endpoint`.
            context.wait_for_pod(SUCCESSOR_WAIT, |pod| pod.role() != Some(LEADER)).await;
        }

        let token = if let Role::Leader(token) = desired { *token } else { None };
        if let Some(token) = token {
            metadata["labels"][ROLE] = json!(LEADER);
            metadata["annotations"] = json!({TOKEN: token.to_string()});
            // Set this before the request, which may be applied even if no response arrives.
            self.routing.set(true);
        }

        let result = context.patch_metadata(metadata).await;
        self.reply.record(token, &result);
        result
    }

    fn confirmed(&self, state: &Role) {
        self.routing.set(*state != Role::Standby);
    }

    fn observed(&self, pod: &Pod) -> Option<Role> {
        Some(match pod.role() {
            Some(LEADER) => {
                self.routing.set(true);
                Role::Leader(pod.token())
            }
            Some(STANDBY) => Role::Standby,
            Some(_) | None => Role::Other,
        })
    }
}
