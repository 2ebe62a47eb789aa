//! The Redis nodes through which a roll call or a request for the list of replicas is sent.

use std::sync::Arc;

use tokio::sync::watch;

use crate::backend::redis::node::dial::Reached;
use crate::backend::redis::node::settings::NodeSettings;
use redleader_core::leadership::Leadership;

/// A node to call.
#[derive(Debug)]
pub(crate) struct Callee {
    pub(super) settings: NodeSettings,
    /// The address that the election uses. It needs no DNS, and is the server that has the replicas' subscriptions.
    pub(super) reached: Option<Reached>,
}

impl Callee {
    /// Creates a node whose name has to be resolved, for a command without an election.
    pub(crate) fn by_name(settings: &NodeSettings) -> Self {
        Self { settings: settings.clone(), reached: None }
    }
}

/// The Redis nodes of a running election, each with the address of its last connection. A Lease has none.
#[derive(Clone, Debug)]
pub(crate) struct ElectionNodes(pub(crate) Arc<[(NodeSettings, watch::Receiver<Option<Reached>>)]>);

impl ElectionNodes {
    /// Returns the nodes that answer this replica. Any other would delay a call by its connect timeout.
    pub(crate) fn reachable(&self, leadership: &Leadership) -> Vec<Callee> {
        let mut callees = Vec::new();
        for ((settings, reached), view) in self.0.iter().zip(&leadership.nodes) {
            if view.up {
                callees.push(Callee { settings: settings.clone(), reached: reached.borrow().clone() });
            }
        }
        callees
    }
}
