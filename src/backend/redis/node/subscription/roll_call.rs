//! The roll call: asks on the lock's channel whether a replica with a given identity exists. It stores nothing.

use std::collections::BTreeSet;
use std::time::Duration;

use tokio::time::timeout;

use super::callee::Callee;
use super::caller::Caller;
use crate::clock;
use crate::util::random;
use redleader_core::name::{Identity, LockName};

/// Time for the replicas to respond on one node.
const REPLY_TIMEOUT: Duration = Duration::from_millis(300);
/// Timeout for all nodes together. It is shorter than the timeout of a control socket client.
const LIMIT: Duration = Duration::from_secs(3);
/// Every response goes to every subscriber, so the cost of a roll call is quadratic in their number.
const MAX_LISTENERS: usize = 100;

/// Returns the identities of all replicas if `wanted` is certainly not among them. Returns `None` if `wanted` responded
/// or any subscriber did not.
pub(crate) async fn identities_if_absent(
    wanted: &Identity,
    lock: &LockName,
    nodes: &[Callee],
) -> Option<BTreeSet<String>> {
    let calls = async {
        let mut all = BTreeSet::new();
        for node in nodes {
            all.extend(call(wanted, lock, node).await?);
        }
        (!all.is_empty()).then_some(all)
    };
    timeout(LIMIT, calls).await.ok()?
}

/// Runs the roll call on one node.
async fn call(wanted: &Identity, lock: &LockName, node: &Callee) -> Option<BTreeSet<String>> {
    let mut caller = Caller::connect(node, lock).await.ok()?;
    if caller.count_subscribers().await.ok()? > MAX_LISTENERS {
        return None;
    }

    let mut channels = caller.subscribe().await.ok()?;
    let number = random::number().ok()?;
    let receivers = caller.publish(&format!("call {number}")).await.ok()?;

    // This connection is a receiver too.
    let mut missing = receivers.checked_sub(1)?;
    let mut all = BTreeSet::new();
    let prefix = format!("here {number} ");
    let deadline = clock::now() + REPLY_TIMEOUT;

    // Wait until the deadline even if no response is missing, because a proxy may count only some of the receivers.
    while let Ok(received) = timeout(deadline.since(clock::now()), channels.next()).await {
        let [_, message] = received.ok()?.unwrap_or_default();
        let Some(identities) = message.strip_prefix(&prefix) else { continue };
        missing = missing.checked_sub(1)?;
        all.extend(identities.split(' ').filter(|word| Identity::parse(word).is_ok()).map(str::to_owned));
        if all.contains(wanted.as_str()) {
            return None;
        }
    }

    (missing == 0).then_some(all)
}
