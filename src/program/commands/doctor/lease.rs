//! The checks for the Lease backend.

use std::io;

use crate::api_server::{Api, LeaseLock};
use crate::program::commands::doctor::finding::{Finding, Problem};
use crate::program::commands::observe::Observation;
use crate::program::commands::query::LockReader;
use crate::program::config::Target;
use redleader_core::reply::{Cause, Kind};
use redleader_core::timing::Short;

/// The number of round trips that an extend takes after a conflict.
const TRIPS: u32 = 3;

/// Reads the Lease, and checks RBAC permissions, a write as a dry run, and the current holder's duration.
pub(super) async fn check(lease: &LeaseLock, target: &Target) -> io::Result<(Observation, Vec<Finding>)> {
    let mut reader = LockReader::start(target.clone())?;
    let mut seen = reader.observe(None).await;
    if seen.reachable() > 0 {
        // Measure again, because the first round trip included the TLS handshake.
        seen = reader.observe(None).await;
    }
    let (node, timing) = (&seen.nodes[0], &target.timing);
    let mut findings = Vec::new();
    let mut add = |problem, what: String| findings.push(Finding::at(&node.node, problem, what));
    let api = Api::connect(&lease.cluster).map_err(io::Error::other)?.for_lock(timing.round_timeout());
    if let Ok(Some(missing)) = lease.missing_permissions(&api, &["watch"]).await {
        add(Problem::LeaseWatch, missing);
    }
    if let Ok(Some(missing)) = lease.missing_permissions(&api, &["get", "update", "create"]).await {
        add(Problem::LeasePermissions, missing);
    } else if let Some(kind) = node.error {
        // --connect-timeout does not limit a call to the API server.
        let kind = if kind == Kind::Timeout { Kind::Exact(Cause::SlowReply) } else { kind };
        let detail = node.detail.as_ref().map(|detail| format!(": {detail}")).unwrap_or_default();
        add(Problem::Void(kind), format!("{}{detail}", kind.cause()));
    } else {
        match lease.try_write(&api).await {
            Err(failure) => add(Problem::LeaseWrite, failure.text),
            Ok(write) if write * TRIPS > timing.node_timeout() => {
                let limit = Short(timing.node_timeout());
                add(
                    Problem::SlowApi,
                    format!("a write takes {} ms, and the node timeout is {limit}", write.as_millis()),
                );
            }
            Ok(_) => {}
        }
        // A holder that still extends the Lease proves that etcd accepts writes.
        let is_renewed = seen.holder().is_some_and(|held| held.left + timing.round_timeout() > node.ttl);
        if !is_renewed && let Some(failure) = lease.storage_error(&api, timing.quarantine()).await {
            add(Problem::LeaseWrite, failure.text);
        }
    }
    if node.owner.as_ref().is_some_and(|owner| owner.identity().is_none()) && node.ttl < timing.ttl() {
        let (theirs, ours) = (Short(node.ttl), Short(timing.ttl()));
        add(Problem::ShortDuration, format!("another client holds it for {theirs}, and --ttl is {ours}"));
    }
    Ok((seen, findings))
}
