//! The result of app detection on which automatic handovers depend.

use crate::clock::Moment;

/// An app's ability to serve as the leader.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum AppReadiness {
    /// The app is present and healthy, so its pod is Ready whenever the replica leads.
    Ready,
    /// The app runs, but its readiness probe or startup probe does not pass.
    ProbeFailed,
    /// The app is missing, unhealthy or terminating, or the kubelet may not have seen its probe pass yet.
    #[default]
    Unconfirmed,
}

/// The app's readiness, and the time of its last change.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct AppCondition {
    pub(crate) readiness: AppReadiness,
    pub(crate) since: Moment,
}
