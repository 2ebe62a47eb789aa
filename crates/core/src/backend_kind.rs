//! The kind of backend that stores the lock.

/// The kind of backend that stores the lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum BackendKind {
    /// A quorum of Redis nodes.
    Redis,
    /// A Kubernetes Lease, which the core treats as a single node.
    Lease,
}

/// The start of a Lease's node name. It is a stable identifier in the JSON and in metric labels, and not a message.
const LEASE_PREFIX: &str = "lease ";

impl BackendKind {
    /// Returns the node name of a Lease, which [`BackendKind::of`] recognises.
    #[must_use]
    pub fn lease_node(namespace: &str, name: &str) -> String {
        format!("{LEASE_PREFIX}{namespace}/{name}")
    }

    /// Returns the kind of backend that has these nodes.
    ///
    /// This is for readers of the `/leader` JSON and `Leadership`, whose released fields say nothing else
    /// about the backend. A Redis node is named by its address, and a Lease `lease NAMESPACE/NAME`.
    #[must_use]
    pub fn of<'a>(nodes: impl IntoIterator<Item = &'a str>) -> Self {
        if nodes.into_iter().any(|node| node.starts_with(LEASE_PREFIX)) { Self::Lease } else { Self::Redis }
    }

    /// Returns true if a backend of this kind with `nodes` nodes is a single Redis node. No other node can outvote it,
    /// so a failover or a move of its address needs rules of its own (rule 29).
    #[must_use]
    pub const fn is_single_redis_node(self, nodes: usize) -> bool {
        matches!(self, Self::Redis) && nodes == 1
    }
}
