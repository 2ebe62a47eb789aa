//! The error that aborts the demo.

use std::fmt::Display;
use std::io;
use std::time::Duration;

use thiserror::Error;

/// An error message for the user. There are no variants, because every error aborts the demo in the same way.
#[derive(Debug, Error)]
#[error("{0}")]
pub(super) struct DemoError(pub(super) String);

impl DemoError {
    /// Returns a `map_err` adapter that prefixes an IO error with `what`, such as "cannot start replica a".
    pub(super) fn io(what: impl Display) -> impl FnOnce(io::Error) -> Self {
        move |error| Self(format!("{what}: {error}"))
    }

    pub(super) fn timeout(what: &str, limit: Duration) -> Self {
        Self(format!("timed out after {} s, waiting until {what}", limit.as_secs()))
    }

    /// Creates the error for a violation of redleader's guarantees.
    pub(super) fn bug(what: &str) -> Self {
        Self(format!("{what}: this is a bug, please report it"))
    }
}
