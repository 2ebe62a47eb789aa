//! The input of the state machine.

use crate::app_fault::AppFault;
use crate::clock::Moment;
use crate::program::app_health::readiness::{AppCondition, Finding};
use crate::program::kubernetes::{Exclusion, Membership};
use redleader_core::leadership::Leadership;
use redleader_core::name::Identity;

/// The holder of the lock.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) enum Holder {
    /// This replica, whose leadership has not begun to end.
    This { elected_at: Moment },
    /// Another replica, with the owner value of its leadership.
    Other(String),
    #[default]
    Unknown,
}

impl Holder {
    /// Returns the holder as the replica with this identity sees it.
    pub(crate) fn of(leadership: &Leadership, identity: &Identity, now: Moment) -> Self {
        match (leadership.belief(now), leadership.holder(now)) {
            (Some(belief), _) if leadership.is_leading(now) => Self::This { elected_at: belief.since },
            (None, Some(holder)) if holder.owner.identity() != Some(identity.as_str()) => {
                Self::Other(holder.owner.as_str().to_owned())
            }
            _ => Self::Unknown,
        }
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
    pub(crate) app: AppCondition,
    /// True if a check or a proxied port shows that the app does not serve.
    pub(crate) has_app_fault: bool,
    /// The pod's membership in its Service, if the selector and the pod are known.
    pub(crate) pod: Option<Membership>,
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

    pub(super) fn is_in_service(&self) -> bool {
        self.pod.is_some() && self.exclusion().is_none()
    }

    /// Returns true if the state of the app explains an exclusion. The rules for a failing app apply then, but they
    /// leave a terminating app alone, for which nothing may wait beyond the termination grace period.
    pub(super) fn is_waiting_for_app(&self) -> bool {
        let is_undetected = matches!(self.app.finding, Finding::Failing | Finding::Pending | Finding::AwaitsKubelet);
        (is_undetected || self.has_app_fault) && self.exclusion() != Some(&Exclusion::Deleted)
    }
}
