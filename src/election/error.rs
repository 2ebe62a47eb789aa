//! The error type of [`Elector`](super::Elector).

use std::io;
use std::sync::Arc;

use thiserror::Error;

use super::counts::MetricsError;
use super::timing::TimingError;
use crate::backend::redis::list::NodesError;
use crate::backend::redis::url::NodeUrlError;
use crate::driver::ElectionError;
use redleader_core::name::NameError;

/// An error while starting or running an election.
#[derive(Error)]
#[non_exhaustive]
pub enum ElectorError {
    /// The lock's name is not valid.
    #[error("the lock {0}")]
    Lock(NameError),
    /// The replica's identity is not valid.
    #[error("the identity {0}")]
    Identity(NameError),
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
    /// The Lease's name or timing is invalid, or there is no usable service account or kubeconfig.
    #[error("the Lease: {0}")]
    Lease(String),
    /// The durations are unsafe, individually or in combination.
    #[error("{}", .0.iter().map(ToString::to_string).collect::<Vec<_>>().join("; "))]
    Timing(Vec<TimingError>),
    /// A thread or timer cannot be created, or the system's random number generator failed.
    #[error("cannot set up the election: {0}")]
    System(#[from] io::Error),
    /// The metrics cannot be set up.
    #[error("cannot set up the metrics: {0}")]
    Metrics(MetricsError),
    /// The election ended unexpectedly.
    #[error(transparent)]
    Election(Arc<ElectionError>),
    /// [`Elector::shutdown`](super::Elector::shutdown) was called.
    #[error("the elector was shut down")]
    Ended,
}

crate::util::error_format::debug_as_display!(ElectorError);

impl From<NodesError> for ElectorError {
    fn from(error: NodesError) -> Self {
        match error {
            NodesError::NoNodes => Self::NoNodes,
            NodesError::Url { number, source } => Self::Url { number, source },
            NodesError::Twice(name) => Self::Twice(name),
        }
    }
}

#[cfg(feature = "metrics")]
impl From<prometheus::Error> for ElectorError {
    fn from(error: prometheus::Error) -> Self {
        Self::Metrics(MetricsError(error.to_string()))
    }
}
