//! Collects the reasons why the apps of a lock's replicas do not serve or work, for `status` and `doctor`.

use crate::backend::redis::node::subscription::callee::Callee;
use crate::program::commands::control;
use crate::program::commands::observe::Observation;
use crate::program::config::Target;
use crate::program::http::{ControlAddress, Faults, faults_of_replicas};

/// Asks all replicas through the Redis nodes that have answered. A Lease lists no replicas, so only the local one is
/// asked there.
pub(super) async fn of_replicas(target: &Target, seen: &Observation, control: Option<&ControlAddress>) -> Faults {
    if target.lease.is_none() {
        let answered = target.nodes.iter().zip(&seen.nodes).filter(|(_, state)| state.error.is_none());
        let nodes: Vec<_> = answered.map(|(node, _)| Callee::by_name(node)).collect();
        return faults_of_replicas(&target.lock, &nodes).await;
    }
    let Some(control) = control else { return Faults::default() };
    let faults = control::faults(control).await;
    if faults.lock == target.lock.as_str() { faults } else { Faults::default() }
}
