//! `--kube-service-selector`: follows whether the replica's pod is in its Service.

use std::sync::Arc;

use tokio::sync::watch;

use super::last_reply::SharedReply;
use super::membership::{Membership, Publication};
use super::membership_tracker::{Answers, MembershipTracker};
use super::pod::Pod;
use super::watched_pod::WatchedPod;
use crate::api_server::failure::Failure;
use crate::clock::{self, Moment};
use redleader_core::reply::Token;

/// A view of the replica's pod for the automatic handovers.
#[derive(Clone, Debug)]
pub(crate) struct ServiceView {
    tracker: MembershipTracker,
    pod: Arc<WatchedPod>,
    latest: watch::Receiver<Option<Pod>>,
    label: SharedReply,
    condition: SharedReply,
}

impl ServiceView {
    pub(super) fn new(
        tracker: MembershipTracker,
        pod: Arc<WatchedPod>,
        label: SharedReply,
        condition: SharedReply,
    ) -> Self {
        Self { tracker, latest: pod.subscribe(), pod, label, condition }
    }

    /// Returns the pod's membership in the Service, or `None` while that is unknown.
    pub(crate) fn membership(&mut self, now: Moment) -> Option<Membership> {
        self.with_answers(|tracker, answers| tracker.membership(answers, now))
    }

    /// Returns the label or condition that the Service needs, unless it has been shown in the leadership of `token`.
    pub(crate) fn unpublished(&mut self, token: Option<Token>) -> Option<Publication> {
        self.with_answers(|tracker, answers| tracker.unpublished(answers, token))
    }

    /// Reads the pod. After a success, [`Self::membership`] is known to be current.
    pub(crate) async fn confirm(&mut self) -> Result<(), Failure> {
        let result = self.pod.refresh().await;
        self.with_answers(|tracker, answers| tracker.confirm(result, answers, clock::now()))
    }

    fn with_answers<T>(&mut self, decide: impl FnOnce(&mut MembershipTracker, &Answers<'_>) -> T) -> T {
        let latest = self.latest.borrow_and_update();
        let answers = Answers {
            pod: latest.as_ref(),
            is_gone: self.pod.is_gone(),
            label: self.label.get(),
            condition: self.condition.get(),
        };
        decide(&mut self.tracker, &answers)
    }

    /// Returns the last time at which the watch found the API server unavailable.
    pub(crate) fn api_unavailable_at(&self) -> Option<Moment> {
        self.pod.api.unavailable_at()
    }

    /// Waits until the pod has changed since the last call of [`Self::membership`].
    pub(crate) async fn changed(&mut self) {
        // The channel cannot close, because `self.pod` has its sender.
        let _ = self.latest.changed().await;
    }
}
