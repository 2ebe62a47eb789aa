//! The properties that every history must have.

/// The property that a history has violated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Property {
    OneLeader,
    /// If some replica would give the Service a working endpoint, the Service gets one in time.
    Serves,
    /// A healthy leader that begins to drain keeps the lock until its app exits.
    DrainKeepsLock,
    /// A leader loses the lock only for a cause that has lasted its wait.
    LockStays,
    /// A replica that is unfit, or whose app visibly fails, does not win against a healthy one.
    HealthyWins,
    /// Once the leader is in the Service, every other pod leaves it in time.
    OneEndpoint,
    /// A successor makes a pod unready only if standbys are unready, and it can take the traffic itself.
    PatchIsHarmless,
    /// In a rollout, the lock moves in time to another revision that is ready, and then stays.
    RollsOut,
    /// Without a fault, `resign` moves the lock to a standby that is not suspect.
    ResignMoves,
    /// A planned handover serves until the task has ended or the finish timeout is over, and no longer.
    JobFinishes,
    /// Handovers with the cause `unreachable` are rare.
    HandoverRate,
    /// A leader reports itself unready if its pod lacks a label or condition, and not while it serves. No replica
    /// does so while it drains.
    Reports,
}

#[derive(Debug)]
pub(super) struct Violation {
    pub(super) property: Property,
    pub(super) text: String,
}

pub(super) type Verdict = Result<(), Violation>;

pub(super) fn ensure(holds: bool, property: Property, text: impl FnOnce() -> String) -> Verdict {
    if holds { Ok(()) } else { Err(Violation { property, text: text() }) }
}
