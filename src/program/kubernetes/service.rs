//! `--kube-service-selector`: follows whether the replica's pod is in its Service.

use std::sync::Arc;

use tokio::sync::watch;

use super::membership::Membership;
use super::membership_tracker::{Answers, MembershipTracker};
use super::pod::Pod;
use super::rejection::Rejection;
use super::selector::Selector;
use super::watched_pod::WatchedPod;
use crate::api_server::failure::Failure;
use crate::clock::{self, Moment};

/// A view of the replica's pod for the automatic handovers.
#[derive(Clone, Debug)]
pub(crate) struct ServiceView {
    tracker: MembershipTracker,
    pod: Arc<WatchedPod>,
    latest: watch::Receiver<Option<Pod>>,
    label: Rejection,
    condition: Rejection,
}

impl ServiceView {
    pub(super) fn new(selector: Selector, pod: Arc<WatchedPod>, label: Rejection, condition: Rejection) -> Self {
        Self { tracker: MembershipTracker::new(selector), latest: pod.subscribe(), pod, label, condition }
    }

    /// Returns the pod's membership in the Service, or `None` while that is unknown.
    pub(crate) fn membership(&mut self, now: Moment) -> Option<Membership> {
        self.with_answers(|tracker, answers| tracker.membership(answers, now))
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
            label_rejection: self.label.reason(),
            condition_rejection: self.condition.reason(),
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
