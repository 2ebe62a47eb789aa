//! A model of the publishers of the role label and of the condition, which succeed and fail together.

use std::time::Duration;

use super::fault::Fault;
use super::pod::PodFacts;
use crate::api_server::failure::Failure;
use crate::clock::Moment;
use crate::program::kubernetes::last_reply::LastReply;
use redleader_core::api_code::Code;
use redleader_core::reply::Token;

/// The timeout of a request to the API server.
pub(super) const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// The longest pauses between two tries.
const PAUSE: Duration = Duration::from_secs(4);
pub(super) const PAUSE_AFTER_REJECTION: Duration = Duration::from_secs(30);

#[derive(Debug)]
pub(super) struct Publisher {
    /// The token of the leadership to publish, or `None` for a standby.
    desired: Option<Token>,
    /// The time of the next patch, or `None` if the API server has confirmed the desired state.
    patch_at: Option<Moment>,
    /// The state behind `/routez`. A previous container may have left the label behind.
    pub(super) may_be_labelled: bool,
    pub(super) reply: LastReply,
}

impl Publisher {
    pub(super) fn new(now: Moment) -> Self {
        Self { desired: None, patch_at: Some(now), may_be_labelled: true, reply: LastReply::default() }
    }

    /// Sends a patch if one is due.
    pub(super) fn publish(&mut self, desired: Option<Token>, pod: &mut PodFacts, now: Moment) {
        if self.desired != desired {
            self.desired = desired;
            self.patch_at = Some(now);
        }
        if self.patch_at.is_none_or(|at| now < at) {
            return;
        }

        self.may_be_labelled |= desired.is_some();
        let (code, pause) = if pod.has(Fault::ApiOutage) {
            (Code::Connect, PAUSE)
        } else if pod.has(Fault::PodLosesApi) || pod.has(Fault::PatchesTimeOut) {
            (Code::Timeout, REQUEST_TIMEOUT + PAUSE)
        } else if pod.has(Fault::PatchesRejected) {
            (Code::Forbidden, PAUSE_AFTER_REJECTION)
        } else {
            return self.apply(pod);
        };
        self.reply.record::<()>(desired, &Err(Failure::new(code, "patch the pod")));
        self.patch_at = Some(now + pause);
    }

    fn apply(&mut self, pod: &mut PodFacts) {
        pod.object.published = self.desired;
        pod.object.has_role = true;
        self.may_be_labelled = self.desired.is_some();
        self.reply.record(self.desired, &Ok(()));
        self.patch_at = None;
    }
}
