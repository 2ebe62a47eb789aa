//! The error types of Redsync locks.

use std::error::Error;
use std::fmt;
use std::io;

use thiserror::Error;

use crate::backend::redis::list::NodesError;
use crate::backend::redis::url::NodeUrlError;
use redleader_core::reply::Kind;

/// An error while creating a [`Redsync`](crate::redsync::Redsync).
#[derive(Error)]
#[non_exhaustive]
pub enum SetupError {
    /// The list of nodes is empty; see [`NodesError::NoNodes`].
    #[error("{}", NodesError::NoNodes)]
    NoNodes,
    /// A node URL is invalid; see [`NodesError::Url`].
    #[error("node {number} of the list {source}")]
    Url {
        /// Position of the URL in the list, starting at 1.
        number: usize,
        /// The parse error.
        source: NodeUrlError,
    },
    /// A node is listed twice; see [`NodesError::Twice`].
    #[error("{}", NodesError::Twice(.0.clone()))]
    Twice(String),
    /// A thread, timer or socket cannot be created.
    #[error("cannot start the locks' thread: {0}")]
    System(#[from] io::Error),
}

crate::util::error_format::debug_as_display!(SetupError);

impl From<NodesError> for SetupError {
    fn from(error: NodesError) -> Self {
        match error {
            NodesError::NoNodes => Self::NoNodes,
            NodesError::Url { number, source } => Self::Url { number, source },
            NodesError::Twice(name) => Self::Twice(name),
        }
    }
}

/// An error while locking, extending, unlocking or checking a [`Mutex`](crate::redsync::Mutex).
///
/// Errors that come from nodes include the node names. If several variants apply, the first one is returned.
#[derive(Error)]
#[non_exhaustive]
pub enum MutexError {
    /// A quorum of nodes has another value. This is go-redsync's `ErrTaken`.
    #[error("the lock `{lock}` is taken on {}", list(.nodes))]
    #[non_exhaustive]
    Taken {
        /// The lock's name.
        lock: String,
        /// The nodes with another value.
        nodes: Box<[String]>,
    },
    /// A quorum of nodes does not have the key: it expired, was deleted, or was never set. This is go-redsync's
    /// `ErrLockAlreadyExpired` for an unlock; go-redsync's extend does not distinguish it from *taken*.
    #[error("the lock `{lock}` has expired on {}", list(.nodes))]
    #[non_exhaustive]
    Expired {
        /// The lock's name.
        lock: String,
        /// The nodes without the key.
        nodes: Box<[String]>,
    },
    /// A quorum granted the lock, but its validity (the expiry minus the drift) had passed when the replies arrived.
    #[error("the quorum of {} for the lock `{lock}` came too late to count: raise the expiry", list(.nodes))]
    #[non_exhaustive]
    Late {
        /// The lock's name.
        lock: String,
        /// The nodes that granted it.
        nodes: Box<[String]>,
    },
    /// So many nodes failed that the others cannot form a quorum.
    #[error("too many nodes failed for the lock `{lock}`: {}", list(.failed))]
    #[non_exhaustive]
    Nodes {
        /// The lock's name.
        lock: String,
        /// The nodes that failed, with their errors.
        failed: Box<[NodeError]>,
    },
    /// No outcome has a quorum: the vote is split, or mixed with failures.
    #[error("no quorum for the lock `{lock}`: {} of {required} granted{}", .granted.len(), other_votes(.taken, .expired, .failed))]
    #[non_exhaustive]
    NoQuorum {
        /// The lock's name.
        lock: String,
        /// The size of a quorum.
        required: usize,
        /// The nodes that granted it. After a failed lock, they have been cleaned up.
        granted: Box<[String]>,
        /// The nodes with another value.
        taken: Box<[String]>,
        /// The nodes without the key.
        expired: Box<[String]>,
        /// The nodes that failed, with their errors.
        failed: Box<[NodeError]>,
    },
    /// The call was cancelled, and has started its cleanup.
    #[error("locking `{lock}` was cancelled{}", cleanup_suffix(.nodes))]
    #[non_exhaustive]
    Cancelled {
        /// The lock's name.
        lock: String,
        /// The nodes that had not confirmed the cleanup when the call returned.
        nodes: Box<[String]>,
    },
    /// There is no value to extend, unlock or check: lock first, or set `Options::value`.
    #[error("the lock `{lock}` was not locked here and has no value: lock it first")]
    #[non_exhaustive]
    NotLocked {
        /// The lock's name.
        lock: String,
    },
    /// The number of tries is zero, so no request was sent.
    #[error("the lock `{lock}` has no tries: set at least one")]
    #[non_exhaustive]
    NoTries {
        /// The lock's name.
        lock: String,
    },
    /// The value function failed or returned an empty value, so no request was sent.
    #[error("cannot make a value for the lock `{lock}`: {source}")]
    #[non_exhaustive]
    Value {
        /// The lock's name.
        lock: String,
        /// The function's error.
        source: Box<dyn Error + Send + Sync>,
    },
    /// A timer cannot be created.
    #[error("cannot set a timer for the lock `{lock}`: {source}")]
    #[non_exhaustive]
    System {
        /// The lock's name.
        lock: String,
        /// The system's error.
        source: io::Error,
    },
}

crate::util::error_format::debug_as_display!(MutexError);

impl MutexError {
    /// Returns the lock's name.
    #[must_use]
    pub fn lock(&self) -> &str {
        match self {
            Self::Taken { lock, .. }
            | Self::Expired { lock, .. }
            | Self::Late { lock, .. }
            | Self::Nodes { lock, .. }
            | Self::NoQuorum { lock, .. }
            | Self::Cancelled { lock, .. }
            | Self::NotLocked { lock }
            | Self::NoTries { lock }
            | Self::Value { lock, .. }
            | Self::System { lock, .. } => lock,
        }
    }

    /// Returns the nodes that failed, with their errors.
    #[must_use]
    pub fn failed(&self) -> &[NodeError] {
        match self {
            Self::Nodes { failed, .. } | Self::NoQuorum { failed, .. } => failed,
            Self::Taken { .. }
            | Self::Expired { .. }
            | Self::Late { .. }
            | Self::Cancelled { .. }
            | Self::NotLocked { .. }
            | Self::NoTries { .. }
            | Self::Value { .. }
            | Self::System { .. } => &[],
        }
    }
}

/// The failure of one node.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("{node} ({})", kind.as_str())]
#[non_exhaustive]
pub struct NodeError {
    /// `host:port` or the socket's path, then `/N` for a database other than 0. Never a password.
    pub node: String,
    /// The kind of failure.
    pub kind: Kind,
}

fn list(items: &[impl fmt::Display]) -> String {
    items.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
}

fn other_votes(taken: &[String], expired: &[String], failed: &[NodeError]) -> String {
    let mut text = String::new();
    for (what, nodes) in [("taken on", list(taken)), ("expired on", list(expired)), ("failed:", list(failed))] {
        if !nodes.is_empty() {
            text.push_str(&format!("; {what} {nodes}"));
        }
    }
    text
}

fn cleanup_suffix(nodes: &[String]) -> String {
    if nodes.is_empty() { String::new() } else { format!("; being cleaned up on {}", list(nodes)) }
}
