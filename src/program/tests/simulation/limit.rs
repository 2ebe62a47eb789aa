//! The exceptions from the checks. The manual states each.

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Limit {
    /// The app fails while its pod stays in the Service, and no probe or check notices.
    Unobserved,
    /// A leader that is drained by hand keeps the lock, because its app may still be working.
    Draining,
    /// Without the selector, a leader does not notice that its pod is not in the Service.
    NoSelector,
    /// A leader without access to the API server does not notice changes of its pod.
    NoApiAccess,
    /// A standby without access to the API server may not know that it is ready.
    StandbyWithoutApi,
    /// On a Lease, a probe that the sidecar runs itself ends no leadership.
    OwnProbeOnLease,
    /// A `file:` check ends the leadership of a replica that drains.
    FileCheck,
    /// A plain `resign` does not move the lock to a suspect.
    ResignToSuspect,
    /// A suspect has no precedence in an election over a replica whose app fails.
    SuspectGoesLast,
    /// A leader whose app has recovered needs a new confirmation until it reports an exclusion.
    ReportGap,
    /// A deleted pod reports nothing within its termination grace period.
    Terminating,
    /// A standby cannot know of some faults before it has led, so each replica may need one turn.
    OneTurnEach,
    /// A replica whose app fails whenever it leads does not become suspect, so an unreachable leader keeps trying it.
    FailingSuccessor,
    /// A standby whose health check passes campaigns as usual, although its app's port is closed.
    CheckOverrulesPort,
    /// Without the condition, only its own kubelet takes a gated former leader out of the Service.
    NoCondition,
    /// The same holds if the successor cannot patch that pod.
    PatchFails,
    /// The same holds if the successor has not seen that pod lead.
    UnseenPredecessor,
    /// Two revisions take turns while neither has a ready standby of its own.
    RevisionsTakeTurns,
    /// No rollout hands over to a revision that has not entered the Service, or has not taken the lock.
    SkippedRevision,
}

impl Limit {
    pub(super) const ALL: [Self; 19] = [
        Self::Unobserved,
        Self::Draining,
        Self::NoSelector,
        Self::NoApiAccess,
        Self::StandbyWithoutApi,
        Self::OwnProbeOnLease,
        Self::FileCheck,
        Self::ResignToSuspect,
        Self::SuspectGoesLast,
        Self::ReportGap,
        Self::Terminating,
        Self::OneTurnEach,
        Self::FailingSuccessor,
        Self::CheckOverrulesPort,
        Self::NoCondition,
        Self::PatchFails,
        Self::UnseenPredecessor,
        Self::RevisionsTakeTurns,
        Self::SkippedRevision,
    ];

    /// Returns the page and the heading under which the manual states the limit.
    pub(super) const fn section(self) -> (&'static str, &'static str) {
        match self {
            Self::Unobserved | Self::Draining | Self::NoSelector => {
                ("docs/guides/automatic-handovers.md", "When it keeps the lock")
            }
            Self::NoApiAccess | Self::ResignToSuspect => {
                ("docs/guides/automatic-handovers.md", "When the leader gets no traffic")
            }
            Self::StandbyWithoutApi | Self::SuspectGoesLast => ("BEHAVIOUR.md", "Limits of the Service check"),
            Self::Terminating => ("docs/reference/metrics.md", "Unready replicas"),
            Self::ReportGap => ("BEHAVIOUR.md", "Reports of an unreachable leader"),
            Self::OwnProbeOnLease => ("docs/guides/lease-backend.md", "Automatic handovers on a Lease"),
            Self::FileCheck | Self::CheckOverrulesPort => ("docs/reference/checks.md", "Health check"),
            Self::OneTurnEach | Self::FailingSuccessor => ("BEHAVIOUR.md", "Unfit and suspect replicas"),
            Self::NoCondition | Self::PatchFails | Self::UnseenPredecessor => {
                ("BEHAVIOUR.md", "Former leader that stays in the Service")
            }
            Self::RevisionsTakeTurns => ("BEHAVIOUR.md", "Handovers in a rollout"),
            Self::SkippedRevision => ("BEHAVIOUR.md", "Rollouts whose pods never become Ready"),
        }
    }
}
