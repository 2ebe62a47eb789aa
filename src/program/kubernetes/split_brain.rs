//! Detects split brain through the mirror Lease. Replicas whose node lists have disjoint quorums cannot see each other
//! on any Redis node, so the Lease is the only state that they share.
//!
//! The later leader takes over the Lease, because it cannot distinguish a rival from a crashed predecessor. The earlier
//! leader polls the Lease, finds the other holder, and notifies it with the [`RIVAL`] annotation.

use std::time::Duration;

use serde_json::json;
use tracing::{info, warn};

use super::lease_mirror::{LeaseMirror, LeaseView, RIVAL};
use super::publisher::PublisherContext;
use super::snapshot::Lead;
use crate::api_server::failure::Failure;
use crate::api_server::notation::timestamp;
use crate::clock::wall_clock;
use crate::metrics::Metrics;
use crate::util::backoff::sleep;

/// The polling interval, in TTLs.
const POLL_EVERY_TTLS: u32 = 4;
/// The delay before reporting a rival. A process that was suspended needs a moment to notice that its own leadership
/// has ended.
const CONFIRM_AFTER: Duration = Duration::from_millis(500);
/// The number of polls without a sign of the rival after which it is considered gone. Its annotations are not
/// synchronized with our polls.
const QUIET_POLLS: u32 = 3;

/// Watches for a rival until the election has ended, and reports it in the metrics and the log.
pub(super) async fn watch(mirror: LeaseMirror, mut context: PublisherContext, metrics: Metrics) {
    loop {
        let lead = context.snapshots.borrow_and_update().lead.clone();
        let reader = context.clone();
        tokio::select! {
            () = watch_while_leading(&mirror, &reader, lead.as_ref(), &metrics) => {}
            changed = context.snapshots.changed() => {
                metrics.set_rival(false);
                if changed.is_err() {
                    return;
                }
            }
        }
    }
}

/// Polls the Lease during one leadership. Never returns: the caller drops the future when the leadership changes.
async fn watch_while_leading(mirror: &LeaseMirror, context: &PublisherContext, lead: Option<&Lead>, metrics: &Metrics) {
    let Some(lead) = lead else { return std::future::pending().await };
    let lock = &mirror.replica.lock;
    let mut last_note = None;
    let mut quiet = QUIET_POLLS;

    loop {
        sleep(mirror.ttl * POLL_EVERY_TTLS).await;
        // The Lease publisher already reports API server errors.
        let Ok(Some(lease)) = mirror.find(context).await else { continue };

        let is_ours = mirror.is_ours(context, &lease);
        let rival = if !is_ours && !lease.holder.is_empty() && lease.token > lead.token {
            sleep(CONFIRM_AFTER).await;
            // If this write conflicts with the rival's, the next poll tries again.
            let _ = annotate_rival(mirror, context, lead, &lease).await;
            Some(format!("{} {}", lease.holder, lease.token))
        } else {
            let note = lease.rival.filter(|note| is_ours && last_note.as_ref() != Some(note));
            last_note = note.clone().or(last_note);
            note
        };

        let was_seen = quiet < QUIET_POLLS;
        quiet = if rival.is_some() { 0 } else { quiet.saturating_add(1) };
        metrics.set_rival(quiet < QUIET_POLLS);

        match rival {
            Some(rival) if !was_seen => {
                let mut words = rival.split(' ');
                let holder = words.next();
                let token = words.next();
                let reason =
                    "the Lease shows another leader of this lock at the same time: compare --redis of all replicas";
                warn!(%lock, holder, token, reason, "lists differ");
            }
            None if quiet == QUIET_POLLS => info!(%lock, "the other leader is gone"),
            Some(_) | None => {}
        }
    }
}

/// Writes the [`RIVAL`] annotation. Its timestamp makes each value unique, which shows that this replica is still
/// leading.
async fn annotate_rival(
    mirror: &LeaseMirror,
    context: &PublisherContext,
    lead: &Lead,
    lease: &LeaseView,
) -> Result<(), Failure> {
    let note = format!("{} {} {}", mirror.replica.identity, lead.token, timestamp(wall_clock::now()));
    let metadata = json!({"resourceVersion": lease.version, "annotations": {RIVAL: note}});
    mirror.patch(context, json!({"metadata": metadata})).await
}
