//! The output of the state machine.

use crate::app_fault::AppFault;
use redleader_core::name::Identity;

/// The reason for a handover.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Cause {
    /// The app's probe fails after the app grace.
    AppUnready,
    /// The app has been missing or failing since before the election.
    AppBroken,
    /// The pod is not in the Service.
    Unreachable,
    Rollout,
}

impl Cause {
    pub(crate) const fn as_str(self) -> &'static str {
        match self {
            Self::AppUnready | Self::AppBroken => "app-unready",
            Self::Unreachable => "unreachable",
            Self::Rollout => "rollout",
        }
    }
}

/// The decision to hand over.
#[derive(Debug)]
pub(crate) struct Handover {
    /// The successor, unless the standbys are unknown.
    pub(crate) to: Option<Identity>,
    pub(crate) cause: Cause,
}

/// An event for the log.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Event {
    Unreachable(AppFault),
    Reachable,
    Unconfirmed { reason: String },
    RevisionSkipped { revision: String, reason: String },
}
