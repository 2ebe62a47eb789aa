//! The settings that all replicas of a lock share.

use std::sync::Arc;

use crate::backend_kind::BackendKind;
use crate::timing::Timing;

/// The nodes and durations of a lock. Elections of one process on the same nodes share one instance.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct LockConfig {
    pub(crate) backend: BackendKind,
    pub(crate) nodes: Vec<String>,
    pub(crate) list: Arc<str>,
    pub(crate) timing: Timing,
}

impl LockConfig {
    /// Creates the settings, and adapts the timing to the backend. The number of `nodes` determines the quorum.
    #[must_use]
    pub fn new(backend: BackendKind, nodes: Vec<String>, list: Arc<str>, timing: &Timing) -> Self {
        let timing = timing.on_backend(backend, nodes.len());
        Self { backend, nodes, list, timing }
    }

    /// Returns the nodes' names, in the configured order.
    #[must_use]
    pub fn nodes(&self) -> &[String] {
        &self.nodes
    }

    /// Returns the fingerprint of this replica's node list.
    #[must_use]
    pub const fn list(&self) -> &Arc<str> {
        &self.list
    }

    /// Returns the durations that apply on this backend.
    #[must_use]
    pub const fn timing(&self) -> &Timing {
        &self.timing
    }
}
