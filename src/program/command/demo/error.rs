//! Why the demo stops before its end.

use std::io;
use std::time::Duration;

use thiserror::Error;

/// Why the demo stops before its end.
#[derive(Debug, Error)]
#[non_exhaustive]
pub(super) enum DemoError {
    /// There is no server program to start nodes with.
    #[error(
        "neither redis-server nor valkey-server is on the PATH: install one (apt-get install redis-server, dnf install \
         valkey, brew install redis), or use running Redis nodes with --redis"
    )]
    NoServer,
    /// Too few of the given nodes can vote.
    #[error("these nodes cannot form a quorum: {reachable} of {all} can vote, {required} required{faults}")]
    NoQuorum {
        /// Nodes that can vote.
        reachable: usize,
        /// All nodes.
        all: usize,
        /// The votes that a leader needs.
        required: usize,
        /// What is wrong with each of the other nodes.
        faults: String,
    },
    /// Something did not happen in time.
    #[error("timed out after {} s, waiting until {what}{reason}", limit.as_secs())]
    Timeout {
        /// What should have happened.
        what: String,
        /// The limit.
        limit: Duration,
        /// What a replica reports, if one was asked.
        reason: String,
    },
    /// A process exited too early.
    #[error("{name} exited unexpectedly; its last output: {last}")]
    Exited {
        /// The process.
        name: String,
        /// The last line that it wrote.
        last: String,
    },
    /// A replica did not exit with 0 after SIGTERM.
    #[error("{name} was stopped with SIGTERM, but ended with {status}")]
    BadExit {
        /// The replica.
        name: String,
        /// Its exit status.
        status: String,
    },
    /// redleader broke its promise.
    #[error("{0}: this is a bug, please report it")]
    Bug(String),
    /// Leadership changed although a quorum of nodes was available.
    #[error("{0}: this machine is too slow for this --ttl, so use a longer one")]
    TooSlow(String),
    /// A system call failed.
    #[error("{what}: {error}")]
    Io {
        /// What failed.
        what: String,
        /// Why.
        error: io::Error,
    },
    /// Stdout is closed.
    #[error("cannot write to stdout: {0}")]
    Stdout(io::Error),
    /// The user stopped the demo.
    #[error("{0}")]
    Interrupted(&'static str),
}

impl DemoError {
    /// For `map_err`: `what` is a sentence such as "cannot start replica a".
    pub(super) fn io(what: impl Into<String>) -> impl FnOnce(io::Error) -> Self {
        |error| Self::Io { what: what.into(), error }
    }
}
