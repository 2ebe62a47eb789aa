//! The errors of `run`, and their exit codes.

use std::io;
use std::sync::Arc;

use thiserror::Error;

use crate::api_server::ConnectError;
use crate::driver::ElectionError;
use crate::program::commands::connect;
use crate::program::http::BindError;
use crate::program::output::exit::ExitCode;
use crate::program::supervisor::CommandError;
use redleader_core::backend_kind::BackendKind;

/// The reason why `run` failed.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum RunError {
    /// An address cannot be bound.
    #[error(transparent)]
    Bind(#[from] BindError),
    /// The election cannot work with this configuration, or has failed.
    #[error("{}", with_flag(.0, *.1))]
    Election(Arc<ElectionError>, BackendKind),
    /// The backend client cannot be set up.
    #[error("{}", connect::explain(.0).1)]
    Nodes(io::Error),
    /// The Kubernetes API client cannot be set up.
    #[error("--kube-*: {0}")]
    Kubernetes(#[from] ConnectError),
    /// A thread, runtime, signal handler or socket cannot be set up.
    #[error("cannot set up {0}: {1}")]
    System(&'static str, io::Error),
    /// The metrics cannot be registered.
    #[error("cannot register the metrics: {0}")]
    Metrics(#[from] prometheus::Error),
    /// CMD or a hook cannot run.
    #[error(transparent)]
    Command(#[from] CommandError),
    /// The wrapper has failed.
    #[error("cannot supervise the child: {0}")]
    Wrapper(io::Error),
    /// A component ended unexpectedly, or did not stop in time.
    #[error("{0}")]
    Part(&'static str),
}

/// Formats an election error with the flag that configured the backend, which the election does not know.
fn with_flag(error: &ElectionError, backend: BackendKind) -> String {
    match error {
        ElectionError::Refused(err) if backend == BackendKind::Lease => format!("--lease: {err}"),
        ElectionError::Refused(err) => format!("no quorum can ever vote as configured (--redis): {err}"),
        ElectionError::System(_) | ElectionError::Lost(_) => error.to_string(),
    }
}

impl RunError {
    /// Returns the exit code for this error.
    #[must_use]
    pub fn exit_code(&self) -> ExitCode {
        match self {
            Self::Bind(_) | Self::Kubernetes(_) => ExitCode::Refused,
            Self::Election(err, _) if matches!(**err, ElectionError::Refused(_)) => ExitCode::Refused,
            Self::Nodes(err) => connect::explain(err).0,
            Self::Command(err) => err.exit_code(),
            Self::Election(..) | Self::System(..) | Self::Metrics(_) | Self::Wrapper(_) | Self::Part(_) => {
                ExitCode::Failed
            }
        }
    }
}
