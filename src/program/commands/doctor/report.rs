//! The result of `doctor`, before it is formatted.

use std::time::Duration;

use crate::api_server::Origin;
use crate::backend::redis::node::probe::Info;
use crate::program::commands::doctor::change::Change;
use crate::program::commands::doctor::examine::ExaminedNode;
use crate::program::commands::doctor::finding::Finding;
use crate::program::commands::observe::Observation;
use crate::program::config::Target;

/// The data for the text and JSON output.
pub(super) struct Report<'a> {
    pub(super) target: &'a Target,
    pub(super) nodes: Vec<ExaminedNode>,
    /// The observed state of the lock.
    pub(super) seen: Observation,
    /// The duration of the clock measurement.
    pub(super) measured: Duration,
    /// The API server, if the Lease backend or a publisher uses one.
    pub(super) origin: Option<Origin>,
    pub(super) change: Option<Change>,
    pub(super) findings: Vec<Finding>,
}

/// Returns the server's name and version, such as `redis 7.0.15` or `valkey 9.1.2`.
pub(super) fn server(info: Info<'_>) -> Option<String> {
    let (name, version) = match (info.text("valkey_version"), info.text("redis_version")) {
        ("", version) => ("redis", version),
        (version, _) => ("valkey", version),
    };
    // The text comes from the server, and must not break the layout.
    let is_version = !version.is_empty() && version.len() <= 12 && version.bytes().all(|b| b.is_ascii_graphic());
    is_version.then(|| format!("{name} {version}"))
}
