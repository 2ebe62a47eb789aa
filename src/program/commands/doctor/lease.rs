//! The checks for the Lease backend.

use std::io;

use crate::api_server::{Api, LeaseLock};
use crate::program::commands::doctor::finding::{Finding, Problem};
use crate::program::commands::observe::{NodeState, Observation};
use crate::program::commands::query::LockReader;
use crate::program::config::Target;
use redleader_core::reply::{Cause, Kind};
use redleader_core::timing::{Short, Timing};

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

    let node = &seen.nodes[0];
    let timing = &target.timing;
    let api = Api::connect(&lease.cluster).map_err(io::Error::other)?.for_lock(timing.round_timeout());

    let mut findings = Vec::new();
    if let Ok(Some(missing)) = lease.missing_permissions(&api, &["watch"]).await {
        findings.push(Finding::at(&node.node, Problem::LeaseWatch, missing));
    }

    // Writes are tried only after the RBAC check and the read, so that one cause gets one finding.
    if let Ok(Some(missing)) = lease.missing_permissions(&api, &["get", "update", "create"]).await {
        findings.push(Finding::at(&node.node, Problem::LeasePermissions, missing));
    } else if let Some(kind) = node.error {
        findings.push(failed_read(node, kind));
    } else {
        findings.extend(check_dry_run(lease, &api, node, timing).await);

        // A dry run does not show whether etcd accepts writes. A holder that still extends the Lease proves it.
        let is_renewed = seen.holder().is_some_and(|held| held.left + timing.round_timeout() > node.ttl);
        if !is_renewed && let Some(failure) = lease.storage_error(&api, timing.quarantine()).await {
            findings.push(Finding::at(&node.node, Problem::LeaseWrite, failure.text));
        }
    }

    findings.extend(check_duration(node, timing));
    Ok((seen, findings))
}

/// Builds the finding for a Lease that could not be read.
fn failed_read(node: &NodeState, kind: Kind) -> Finding {
    // --connect-timeout does not limit a call to the API server.
    let kind = if kind == Kind::Timeout { Kind::Exact(Cause::SlowReply) } else { kind };
    let detail = node.detail.as_ref().map(|detail| format!(": {detail}")).unwrap_or_default();
    Finding::at(&node.node, Problem::Void(kind), format!("{}{detail}", kind.cause()))
}

/// Checks that the API server accepts a write, and fast enough for an extend after a conflict.
async fn check_dry_run(lease: &LeaseLock, api: &Api, node: &NodeState, timing: &Timing) -> Option<Finding> {
    let latency = match lease.try_write(api).await {
        Ok(latency) => latency,
        Err(failure) => return Some(Finding::at(&node.node, Problem::LeaseWrite, failure.text)),
    };
    if latency * TRIPS <= timing.node_timeout() {
        return None;
    }

    let limit = Short(timing.node_timeout());
    let what = format!("a write takes {} ms, and the node timeout is {limit}", latency.as_millis());
    Some(Finding::at(&node.node, Problem::SlowApi, what))
}

/// Checks that a holder other than redleader uses a duration of at least the TTL.
fn check_duration(node: &NodeState, timing: &Timing) -> Option<Finding> {
    let is_foreign = node.owner.as_ref().is_some_and(|owner| owner.identity().is_none());
    if !is_foreign || node.ttl >= timing.ttl() {
        return None;
    }

    let what = format!("another client holds it for {}, and --ttl is {}", Short(node.ttl), Short(timing.ttl()));
    Some(Finding::at(&node.node, Problem::ShortDuration, what))
}
