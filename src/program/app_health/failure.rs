//! The errors of a health check.

use std::io;
use std::process::ExitStatus;
use std::time::Duration;

use axum::http::StatusCode;
use thiserror::Error;

use super::cause::CheckFault;
use crate::program::http::client::ClientError;

/// One failed run of a check.
#[derive(Debug)]
pub(super) struct FailedCheck {
    pub(super) failure: Failure,
    /// The end of a command's output, if it has written any.
    pub(super) output: Option<String>,
}

impl From<FailedCheck> for CheckFault {
    fn from(FailedCheck { failure, output }: FailedCheck) -> Self {
        Self { reason: failure.to_string(), output }
    }
}

/// The reason why a health check failed.
#[derive(Debug, Error)]
#[non_exhaustive]
pub(crate) enum Failure {
    /// The check took longer than its timeout.
    #[error("no answer within {}", humantime::format_duration(*.0))]
    Timeout(Duration),
    /// The URL's host name cannot be resolved.
    #[error("cannot resolve the host name: {0}")]
    Name(io::Error),
    /// The TCP connection failed.
    #[error("cannot connect: {0}")]
    Connect(io::Error),
    /// The TLS handshake failed.
    #[error("the TLS handshake failed: {0}")]
    Tls(io::Error),
    /// A redirect cannot be followed.
    #[error("cannot follow a redirect, because {0}")]
    Redirect(&'static str),
    /// The response is missing, is not HTTP, or has oversized headers.
    #[error("no valid HTTP response: {0}")]
    Http(#[from] ClientError),
    /// The response status is not among those that pass.
    #[error("status {}", .0.as_u16())]
    Status(StatusCode),
    /// The file does not exist or cannot be accessed.
    #[error("cannot access the file: {0}")]
    File(io::Error),
    /// The command cannot be started.
    #[error("cannot run the command: {0}")]
    Run(io::Error),
    /// The command exited with a failure status.
    #[error("the command ended with {0}")]
    Exit(ExitStatus),
}
