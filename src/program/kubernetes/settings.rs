//! The publisher settings.

use super::selector::Selector;
use crate::api_server::{Cluster, ConnectError, Origin};

/// The enabled publishers and the pod that they update.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Settings {
    /// The replica's own pod.
    pub pod: PodName,
    /// Enables the label `redleader.dev/role` and the annotation `redleader.dev/token`.
    pub label: bool,
    /// Enables the pod condition `redleader.dev/leader`.
    pub condition: bool,
    /// Enables Events on the pod.
    pub events: bool,
    /// Enables the annotation `controller.kubernetes.io/pod-deletion-cost`.
    pub deletion_cost: bool,
    /// Keeps a gated former leader Ready until its successor is.
    pub stays_ready: bool,
    /// The name of the Lease that mirrors the lock, if any.
    pub lease: Option<String>,
    /// The selector of the Service in which the leader's pod has to be, if any.
    pub service_selector: Option<Selector>,
    /// The way to reach the API server.
    pub cluster: Cluster,
}

impl Settings {
    /// Returns the pod's server and namespace, and where they came from.
    ///
    /// # Errors
    /// Same as `Cluster::origin`.
    pub fn origin(&self) -> Result<Origin, ConnectError> {
        Ok(self.cluster.origin()?.in_namespace(&self.pod.namespace, "--pod-namespace"))
    }
}

/// A reference to a pod. The UID distinguishes it from a later pod with the same name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PodName {
    /// The pod name.
    pub name: String,
    /// The pod's namespace.
    pub namespace: String,
    /// The pod's UID.
    pub uid: String,
}
