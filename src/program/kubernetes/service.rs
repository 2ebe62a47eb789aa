//! `--kube-service-selector`: follows whether the replica's pod is in its Service.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;

use super::membership::{Exclusion, Membership};
use super::pod::Pod;
use super::rejection::{Rejection, is_rejection};
use super::selector::Selector;
use super::watched_pod::WatchedPod;
use crate::api_code::Code;
use crate::api_server::failure::Failure;
use crate::clock::{self, Moment};

/// A view of the replica's pod for the automatic handovers.
#[derive(Clone, Debug)]
pub(crate) struct ServiceView {
    selector: Selector,
    pod: Arc<WatchedPod>,
    latest: watch::Receiver<Option<Pod>>,
    label: Rejection,
    condition: Rejection,
    /// The time at which the deletion was first seen. Counting from it needs no comparison of wall clocks.
    deleted_at: Option<Moment>,
}

impl ServiceView {
    pub(super) fn new(selector: Selector, pod: Arc<WatchedPod>, label: Rejection, condition: Rejection) -> Self {
        Self { selector, latest: pod.subscribe(), pod, label, condition, deleted_at: None }
    }

    /// Returns the pod's membership in the Service, or `None` while that is unknown.
    pub(crate) fn membership(&mut self, now: Moment) -> Option<Membership> {
        let latest = self.latest.borrow_and_update();
        if self.pod.is_gone() {
            return Some(Membership::unfit(Exclusion::Deleted));
        }

        let Some(pod) = latest.as_ref() else {
            // With an invalid token the watch never starts, and only the rejected label tells.
            let rejection = self.label.reason();
            let lacks_role = self.selector.has_role() && rejection.is_some();
            let exclusion = Some(Exclusion::RoleMissing);
            return lacks_role.then(|| Membership { exclusion, rejection, ..Membership::default() });
        };

        if pod.is_deleted() {
            let grace_period = pod.metadata.deletion_grace_period_seconds.unwrap_or_default().unsigned_abs();
            if now.since(*self.deleted_at.get_or_insert(now)) >= Duration::from_secs(grace_period) {
                return Some(Membership::unfit(Exclusion::Deleted));
            }
        }

        let mut membership = Membership::of(pod, &self.selector);
        membership.rejection = match membership.exclusion {
            Some(Exclusion::RoleMissing) => self.label.reason(),
            Some(Exclusion::NotReady(_)) if pod.awaits_condition() => self.condition.reason(),
            Some(_) | None => None,
        };
        Some(membership)
    }

    /// Reads the pod. After a success, [`Self::membership`] is known to be current.
    pub(crate) async fn confirm(&mut self) -> Result<(), Failure> {
        let Err(failure) = self.pod.refresh().await else { return Ok(()) };

        let Membership { exclusion, rejection, .. } = self.membership(clock::now()).unwrap_or_default();
        let is_explained = if matches!(exclusion, Some(Exclusion::Terminating | Exclusion::Deleted)) {
            // The token is bound to the pod, and ends with it.
            failure.code == Code::Unauthorized
        } else {
            rejection.is_some() && is_rejection(&failure)
        };
        if is_explained { Ok(()) } else { Err(failure) }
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
