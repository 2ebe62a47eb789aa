//! The input of the state machine.

use crate::clock::Moment;
use crate::program::app_health::readiness::{AppCondition, Finding};
use crate::program::auto_handover::rules::{Rules, Standbys};
use crate::program::kubernetes::{Exclusion, Membership, Publication};
use crate::replica::app_fault::AppFault;
use redleader_core::leadership::Leadership;
use redleader_core::name::Identity;
use redleader_core::reply::Token;

/// The holder of the lock.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) enum Holder {
    /// This replica, whose leadership has not begun to end.
    This { elected_at: Moment, token: Token },
    /// Another replica, with the owner value of its leadership.
    Other(String),
    #[default]
    Unknown,
}

impl Holder {
    /// Returns the holder as the replica with this identity sees it.
    pub(crate) fn of(leadership: &Leadership, identity: &Identity, now: Moment) -> Self {
        match (leadership.belief(now), leadership.holder(now)) {
            (Some(belief), _) if leadership.is_leading(now) => {
                Self::This { elected_at: belief.since, token: belief.token }
            }
            (None, Some(holder)) if holder.owner.identity() != Some(identity.as_str()) => {
                Self::Other(holder.owner.as_str().to_owned())
            }
            _ => Self::Unknown,
        }
    }

    /// Returns the token of this replica's leadership, if it has one.
    pub(crate) const fn own_token(&self) -> Option<Token> {
        if let Self::This { token, .. } = self { Some(*token) } else { None }
    }
}

/// The replica's state at one time.
#[derive(Clone, Debug, Default)]
pub(crate) struct Situation {
    pub(crate) now: Moment,
    pub(crate) holder: Holder,
    pub(crate) is_draining: bool,
    /// True if the replica is draining, or its pod is terminating.
    pub(crate) is_ending: bool,
    /// True if this leader has announced a handover to its app's tasks.
    pub(crate) is_handover_planned: bool,
    pub(crate) app: AppCondition,
    /// True if a check or a proxied port shows that the app does not serve.
    pub(crate) has_app_fault: bool,
    /// The pod's membership in its Service, if the selector and the pod are known.
    pub(crate) pod: Option<Membership>,
    /// The label or condition that the Service needs, if the API server has not shown it in this leadership.
    pub(crate) unpublished: Option<Publication>,
    pub(crate) api_unavailable_at: Option<Moment>,
}

impl Situation {
    /// Returns the reason why the pod is not in the Service, if that is known.
    pub(super) fn exclusion(&self) -> Option<&Exclusion> {
        self.pod.as_ref()?.exclusion.as_ref()
    }

    /// Describes the exclusion, with its remedy.
    pub(super) fn fault(&self) -> Option<AppFault> {
        let exclusion = self.exclusion()?;
        let mut cause = format!("not in the Service, because {exclusion}");
        if let Some(rejection) = &self.pod.as_ref()?.rejection {
            cause = format!("{cause}; {rejection}");
        }
        Some(AppFault { advice: Some(exclusion.advice().to_owned()), ..AppFault::new(cause) })
    }

    /// Describes the fault of a leader that cannot read its pod, if its Service cannot have selected it.
    pub(super) fn unpublished_fault(&self) -> Option<AppFault> {
        let cause = format!("not in the Service, because {}", self.unpublished?.describe_missing());
        let advice = "restore the pod's access to the API server; the log has the error".to_owned();
        Some(AppFault { advice: Some(advice), ..AppFault::new(cause) })
    }

    /// Returns true if the pod is not in the Service, or only a watch that may be out of date says that it is.
    pub(super) fn seems_excluded(&self) -> bool {
        self.exclusion().is_some() || self.unpublished.is_some()
    }

    pub(super) fn is_in_service(&self) -> bool {
        self.pod.is_some() && !self.seems_excluded()
    }

    pub(super) fn kubernetes_node(&self) -> Option<&String> {
        self.pod.as_ref()?.kubernetes_node.as_ref()
    }

    /// Returns the way in which the state of the app affects the time of an unreachable leader.
    pub(super) fn app_effect(&self, rules: &Rules) -> AppEffect {
        // The rules for a failing app leave a terminating one alone, and nothing may wait for it beyond the termination
        // grace period.
        if self.exclusion() == Some(&Exclusion::Deleted) {
            return AppEffect::Nothing;
        }
        if self.has_app_fault {
            return AppEffect::Pauses;
        }

        // A check that passes has switched off the step-downs of app detection. That leaves the handover to a ready
        // standby, which only follows a probe, and on a Lease only a restart in this leadership.
        let is_left_to_check = rules.is_checked_sidecar && self.exclusion() != Some(&Exclusion::Terminating);
        let is_on_lease = rules.standbys == Standbys::Unlisted;

        match self.app.finding {
            Finding::Working | Finding::Unknown => AppEffect::Nothing,
            Finding::Missing if is_left_to_check => AppEffect::UsualWait,
            Finding::KubeletProbeFailed | Finding::Restarting if is_left_to_check && is_on_lease => AppEffect::LongWait,
            Finding::Missing
            | Finding::KubeletProbeFailed
            | Finding::Restarting
            | Finding::OwnProbeFailed
            | Finding::Pending
            | Finding::AwaitsKubelet => AppEffect::Pauses,
        }
    }
}

/// The effect of the app's state on the time of an unreachable leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum AppEffect {
    Nothing,
    /// The app explains the exclusion, and the rules for a failing app apply instead.
    Pauses,
    /// A container or port is missing, and no other rule applies.
    UsualWait,
    /// A probe fails, and no other rule applies. Load can do that to each leader in turn, so the wait is longer.
    LongWait,
}
