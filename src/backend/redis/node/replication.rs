//! Keeps a sole Redis node that has Redis replicas from voting.
//!
//! A network partition can leave the leader with the old primary while a Redis replica is promoted, and then both
//! servers grant the lock. With several nodes, that changes only one vote. The check ends once it has passed, so a Redis
//! replica that attaches later deposes no leader.

use super::handshake::Server;
use super::settings::NodeSettings;
use crate::backend::redis::error::Failure;
use redleader_core::backend_kind::BackendKind;
use redleader_core::reply::{Kind, RunId};

/// The state of the check for one node. All elections of a process on that node share it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ReplicationCheck {
    /// No handshake has succeeded yet.
    Pending,
    /// This server had Redis replicas, so the check is repeated.
    Failed(RunId),
    /// The check has passed, or does not apply.
    Over,
}

impl ReplicationCheck {
    /// Checks the server of a new connection, and returns the reason why it has no vote, if any.
    pub(super) fn examine(&mut self, server: &Server) -> Option<Failure> {
        if *self == Self::Over {
            return None;
        }

        if server.redis_replicas > 0 {
            *self = Self::Failed(server.run);
            return Some(Failure::new(
                Kind::Replicated,
                format!("INFO shows connected_slaves:{}", server.redis_replicas),
            ));
        }

        // During a failover, both primaries can be without Redis replicas, so only the old one may pass.
        if server.was_promoted && matches!(*self, Self::Failed(run) if run != server.run) {
            // A primary that restarts from its RDB file looks promoted too.
            let text = "it has failed over or restarted: restart this process once no former primary runs";
            return Some(Failure::new(Kind::Replicated, text));
        }

        *self = Self::Over;
        None
    }

    pub(super) const fn has_failed(self) -> bool {
        matches!(self, Self::Failed(_))
    }
}

/// Returns true if an election on these nodes needs the check.
pub(crate) fn is_checked(nodes: &[NodeSettings]) -> bool {
    BackendKind::Redis.is_single_redis_node(nodes.len()) && !nodes[0].url.may_be_replicated
}

/// Turns the check off for an election on these nodes.
pub(crate) fn allow(nodes: &mut [NodeSettings]) {
    for node in nodes {
        node.url.may_be_replicated = true;
    }
}
