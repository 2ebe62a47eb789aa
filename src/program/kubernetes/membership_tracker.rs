//! Derives a pod's membership in its Service from the API server's answers. It does no IO and reads no clock.

use std::time::Duration;

use super::membership::{Exclusion, Membership};
use super::pod::Pod;
use super::rejection::is_rejection;
use super::selector::Selector;
use crate::api_code::Code;
use crate::api_server::failure::Failure;
use crate::clock::Moment;

/// The API server's latest answers about the replica's pod.
#[derive(Clone, Debug)]
pub(crate) struct Answers<'a> {
    /// The pod's last state, or `None` if it has never been read.
    pub(crate) pod: Option<&'a Pod>,
    /// True if the pod no longer exists, or another pod has its name.
    pub(crate) is_gone: bool,
    pub(crate) label_rejection: Option<String>,
    pub(crate) condition_rejection: Option<String>,
}

/// The state that is kept between two answers.
#[derive(Clone, Debug)]
pub(crate) struct MembershipTracker {
    selector: Selector,
    /// The time at which the deletion was first seen. Counting from it needs no comparison of wall clocks.
    deleted_at: Option<Moment>,
}

impl MembershipTracker {
    pub(crate) const fn new(selector: Selector) -> Self {
        Self { selector, deleted_at: None }
    }

    /// Returns the pod's membership in the Service, or `None` while that is unknown.
    pub(crate) fn membership(&mut self, answers: &Answers<'_>, now: Moment) -> Option<Membership> {
        if answers.is_gone {
            return Some(Membership::unfit(Exclusion::Deleted));
        }

        let Some(pod) = answers.pod else {
            // With an invalid token the watch never starts, and only the rejected label tells.
            let rejection = answers.label_rejection.clone();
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
            Some(Exclusion::RoleMissing) => answers.label_rejection.clone(),
            Some(Exclusion::NotReady(_)) if pod.awaits_condition() => answers.condition_rejection.clone(),
            Some(_) | None => None,
        };
        Some(membership)
    }

    /// Takes the result of a GET of the pod, and succeeds if the membership is then known to be current.
    pub(crate) fn confirm(
        &mut self,
        result: Result<(), Failure>,
        answers: &Answers<'_>,
        now: Moment,
    ) -> Result<(), Failure> {
        let Err(failure) = result else { return Ok(()) };

        let Membership { exclusion, rejection, .. } = self.membership(answers, now).unwrap_or_default();
        let is_explained = if matches!(exclusion, Some(Exclusion::Terminating | Exclusion::Deleted)) {
            // The token is bound to the pod, and ends with it.
            failure.code == Code::Unauthorized
        } else {
            rejection.is_some() && is_rejection(&failure)
        };
        if is_explained { Ok(()) } else { Err(failure) }
    }
}
