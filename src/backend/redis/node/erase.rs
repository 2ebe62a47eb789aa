//! Deletes the keys of a lock that is no longer used.

use crate::backend::redis::error::Failure;
use crate::backend::redis::node::dial::Budget;
use crate::backend::redis::node::handshake::batch::{accepted, call};
use crate::backend::redis::node::handshake::connect;
use crate::backend::redis::node::settings::NodeSettings;
use redleader_core::name::LockName;
use redleader_core::reply::Kind;

/// Deletes the lock's key and its state from one node, on a separate connection.
///
/// The state has no expiry, because fencing tokens must never decrease. Use this only for a temporary lock whose
/// candidates have all exited. The next lock with this name starts with a quarantine on the node.
///
/// # Errors
/// Fails if the node is unreachable within its connect timeout, or rejects the command.
pub(crate) async fn erase(settings: &NodeSettings, lock: &LockName) -> Result<(), Failure> {
    let budget = Budget::new(settings.connect_timeout);
    let mut wire = connect(settings).await?;
    let keys = [lock.as_str(), &lock.state_key()];
    let reply = budget.wait(Kind::Timeout, "deleting the lock's keys", call(&mut wire, "DEL", &keys)).await?;
    accepted("DEL", &reply).map(drop)
}
