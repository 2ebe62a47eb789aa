//! Derives a pod's membership in its Service from the API server's answers. It does no IO and reads no clock.

use std::time::Duration;

use super::condition::token_of;
use super::last_reply::{LastReply, is_rejection};
use super::membership::{Exclusion, Membership, Publication};
use super::pod::{LEADER, Pod};
use super::selector::Selector;
use super::settings::Settings;
use crate::api_server::failure::Failure;
use crate::clock::Moment;
use redleader_core::api_code::Code;
use redleader_core::reply::Token;

/// The API server's latest answers about the replica's pod.
#[derive(Clone, Debug)]
pub(crate) struct Answers<'a> {
    /// The pod's last state, or `None` if it has never been read.
    pub(crate) pod: Option<&'a Pod>,
    /// True if the pod no longer exists, or another pod has its name.
    pub(crate) is_gone: bool,
    pub(crate) label: LastReply,
    pub(crate) condition: LastReply,
}

/// The state that is kept between two answers.
#[derive(Clone, Debug)]
pub(crate) struct MembershipTracker {
    selector: Selector,
    /// The time at which the deletion was first seen. Counting from it needs no comparison of wall clocks.
    deleted_at: Option<Moment>,
    publishes_condition: bool,
    /// The token of this replica's leadership, and of the last one whose label or condition has been shown.
    leading: Option<Token>,
    published: Option<Token>,
}

impl MembershipTracker {
    /// Returns `None` without `--kube-service-selector`.
    pub(crate) fn of(settings: &Settings) -> Option<Self> {
        Some(Self {
            selector: settings.service_selector.clone()?,
            deleted_at: None,
            publishes_condition: settings.condition,
            leading: None,
            published: None,
        })
    }

    /// Returns the pod's membership in the Service, or `None` while that is unknown.
    pub(crate) fn membership(&mut self, answers: &Answers<'_>, now: Moment) -> Option<Membership> {
        let kubernetes_node = answers.pod.and_then(Pod::kubernetes_node);
        Some(Membership { kubernetes_node, ..self.relation(answers, now)? })
    }

    fn relation(&mut self, answers: &Answers<'_>, now: Moment) -> Option<Membership> {
        if answers.is_gone {
            return Some(Membership::unfit(Exclusion::Deleted));
        }

        let Some(pod) = answers.pod else {
            // With an invalid token the watch never starts, and only the rejected label tells.
            let rejection = answers.label.rejection.clone();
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
            Some(Exclusion::RoleMissing) => answers.label.rejection.clone(),
            Some(Exclusion::NotReady(_)) if pod.awaits_condition() => answers.condition.rejection.clone(),
            Some(_) | None => None,
        };
        Some(membership)
    }

    /// Returns the label or condition that the Service needs, unless a reply or the watch has shown it in the
    /// leadership of `token`. That of an earlier leadership proves nothing, because a successor may have cleared it.
    pub(crate) fn unpublished(&mut self, answers: &Answers<'_>, token: Option<Token>) -> Option<Publication> {
        self.leading = token;
        if token.is_none() || token == self.published {
            return None;
        }

        let needed = self.needed(answers.pod)?;
        let shown = match needed {
            Publication::Label => {
                let labelled = answers.pod.filter(|pod| pod.role() == Some(LEADER));
                [answers.label.published, labelled.and_then(Pod::token)]
            }
            Publication::Condition => {
                [answers.condition.published, answers.pod.and_then(Pod::condition).and_then(token_of)]
            }
        };
        if !shown.contains(&token) {
            return Some(needed);
        }

        self.published = token;
        None
    }

    fn needed(&self, pod: Option<&Pod>) -> Option<Publication> {
        if self.selector.has_role() {
            return Some(Publication::Label);
        }
        // Only the pod's spec tells whether the condition is a readiness gate, which is its usual purpose.
        pod.map_or(self.publishes_condition, Pod::has_gate).then_some(Publication::Condition)
    }

    /// Accepts the label or condition of an earlier leadership, in a pod that is known to be current.
    fn note_current(&mut self, pod: &Pod) {
        let suffices = match self.needed(Some(pod)) {
            Some(Publication::Label) => pod.role() == Some(LEADER),
            Some(Publication::Condition) => !pod.awaits_condition() || pod.is_ready(),
            None => true,
        };
        if suffices {
            self.published = self.leading;
        }
    }

    /// Takes the result of a GET of the pod, and succeeds if the membership is then known to be current.
    pub(crate) fn confirm(
        &mut self,
        result: Result<(), Failure>,
        answers: &Answers<'_>,
        now: Moment,
    ) -> Result<(), Failure> {
        let Err(failure) = result else {
            if let Some(pod) = answers.pod {
                self.note_current(pod);
            }
            return Ok(());
        };

        let Membership { exclusion, rejection, .. } = self.membership(answers, now).unwrap_or_default();
        let is_explained = if matches!(exclusion, Some(Exclusion::Terminating | Exclusion::Deleted)) {
            // The token is bound to the pod, and ends with it.
            failure.code == Code::Unauthorized
        } else {
            rejection.is_some() && is_rejection(&failure)
        };
        is_explained.ok_or(failure)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rejected_get_confirms_only_a_rejected_label() {
        let selector = Selector::parse("app=web,redleader.dev/role=leader").unwrap();
        let mut tracker = MembershipTracker {
            selector,
            deleted_at: None,
            publishes_condition: false,
            leading: None,
            published: None,
        };

        for (label, get, confirms) in [
            (Code::Unauthorized, Code::Unauthorized, true),
            (Code::Forbidden, Code::Forbidden, true),
            (Code::Forbidden, Code::Timeout, false),
            (Code::Timeout, Code::Forbidden, false),
        ] {
            let mut reply = LastReply::default();
            reply.record::<()>(Some(7), &Err(Failure::new(label, "patch the pod")));
            let answers = Answers { pod: None, is_gone: false, label: reply, condition: LastReply::default() };

            let result = tracker.confirm(Err(Failure::new(get, "get the pod")), &answers, Moment::default());
            assert_eq!(result.is_ok(), confirms, "{label:?}, {get:?}");
        }
    }
}
