//! The failures of the proxy. Each has a cause for the client, and an address and an error for the log.

use std::error::Error;
use std::net::SocketAddr;
use std::rc::Rc;

use super::settings::Port;
use crate::metrics::proxy::Outcome;
use redleader_core::labels;

labels! {
    /// The cause of a response by the proxy itself, for the header `Redleader-Error`.
    pub(super) enum Cause {
        NoLeader = "no-leader",
        LeaderUnavailable = "leader-unavailable",
        LeaderWithoutProxy = "leader-without-proxy",
        AppUnavailable = "app-unavailable",
        ClientGone = "client-gone",
        ConnectionLost = "connection-lost",
        BadRequest = "bad-request",
    }
}

impl Cause {
    pub(super) const fn outcome(self) -> Outcome {
        match self {
            Self::NoLeader | Self::LeaderUnavailable | Self::LeaderWithoutProxy | Self::AppUnavailable => {
                Outcome::Unavailable
            }
            Self::ClientGone => Outcome::Abandoned,
            Self::ConnectionLost => Outcome::Failed,
            Self::BadRequest => Outcome::Rejected,
        }
    }
}

/// The reason why a request is held, which determines for how long.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum HoldReason {
    /// The leader or its app is unavailable, and may recover or be replaced.
    Other,
    /// The leader's app is running, but its listen backlog is full.
    BacklogFull,
    /// The leader has no such proxy port, or its app serves and has never opened this port.
    PortMissing,
    /// The holder no longer leads, and keeps the lock until its work has stopped.
    HandingOver,
    /// The leader has reported that its app is starting.
    AppStarting,
    /// This replica stops, and the lock has been free for a TTL.
    NoSuccessor,
}

/// The reason why a request, or a connection on a `tcp` port, was not served.
#[derive(Clone, Debug)]
pub(super) struct Failure {
    pub(super) cause: Cause,
    /// The address of the app or the leader that failed, or else that of the proxy's own port.
    pub(super) address: SocketAddr,
    pub(super) error: Rc<dyn Error>,
    pub(super) hold_reason: HoldReason,
}

impl Failure {
    pub(super) fn new(cause: Cause, address: SocketAddr, error: impl Into<Box<dyn Error>>) -> Self {
        Self { cause, address, error: error.into().into(), hold_reason: HoldReason::Other }
    }

    pub(super) fn bad_request(port: Port, error: impl Into<Box<dyn Error>>) -> Self {
        Self::new(Cause::BadRequest, port.listen_address(), error)
    }
}

/// Formats an error with all its sources, because hyper's own text omits the error of the operating system.
pub(super) fn describe(error: &dyn Error) -> String {
    let mut text = error.to_string();
    let mut next = error.source();
    while let Some(source) = next {
        text = format!("{text}: {source}");
        next = source.source();
    }
    text
}
