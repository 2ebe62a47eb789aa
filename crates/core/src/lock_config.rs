//! The settings that all replicas of a lock share.

use std::sync::Arc;

use crate::backend_kind::BackendKind;
use crate::timing::Timing;

/// The nodes and durations of a lock. Elections of one process on the same nodes share one instance.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct LockConfig {
    /// The kind of backend that stores the lock.
    pub backend: BackendKind,
    /// The nodes' names, in the configured order. Their number determines the quorum.
    pub nodes: Vec<String>,
    /// The fingerprint of this replica's node list.
    pub list: Arc<str>,
    /// All durations.
    pub timing: Timing,
}
