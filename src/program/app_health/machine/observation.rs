//! The input of the state machine.

use crate::clock::Moment;
use crate::program::app_health::cause::{CheckFault, FaultCause};
use crate::program::app_health::presence::Presence;
use redleader_core::reply::Token;

/// The replica's state at the time of an observation.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ReplicaState {
    pub(crate) now: Moment,
    /// The token of this replica's leadership, unless that has begun to end.
    pub(crate) token: Option<Token>,
    pub(crate) is_draining: bool,
    /// True if the replica is draining, or its pod is terminating.
    pub(crate) is_ending: bool,
}

/// A fact about the app.
#[derive(Clone, Debug)]
pub(crate) enum Observation {
    /// Only the replica's state has changed.
    Nothing,
    /// The result of `--app-ready`.
    Health(Result<(), CheckFault>),
    /// The result of `--app-detect`.
    Presence(Presence),
    /// True if the replica is unfit or suspect, so that its pod may get no traffic as the leader.
    CampaignsLast(bool),
    /// True if app detection has a reason why the pod would not serve, even if a health check passes.
    DetectedUnready(bool),
    /// CMD has started, or a sidecar's gate has opened.
    Started,
    /// The startup check has passed, or there is none.
    StartupPassed,
    /// A proxied port is open, and the startup check and the readiness check have passed.
    Serving,
    /// One of those is missing.
    NotServing(FaultCause),
    /// The app has closed its proxied ports, or another process has opened them.
    PortsClosed,
    /// The result of `--liveness-check`.
    Liveness(Result<(), CheckFault>),
    /// CMD has exited, for any reason.
    Exited,
    /// CMD's exit was its own. The error is the exit code, if it counts as a failure.
    Outcome(Result<(), u8>),
}
