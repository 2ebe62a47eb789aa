//! Delays a sidecar's lock release during pod termination if its app may still be running.
//!
//! The kubelet runs `drain` when it starts to terminate a pod, and sends SIGTERM to a sidecar after the app has exited.
//! If the app outlasts the termination grace period, the kubelet kills it and sends that SIGTERM at about the same
//! time, or a second earlier if the grace period is 1 s. In that case the sidecar keeps the lock until the app must be
//! dead. These timings are unreliable on a slow Kubernetes node, so the sidecar also waits for the app's port to close.

use std::collections::BTreeSet;
use std::io;
use std::time::Duration;

use tracing::info;

use super::sockets::open_ports;
use crate::clock::{self, BootTimer, Moment};
use crate::driver::watch::Watch;
use crate::util::backoff::sleep;

/// Slightly less than the shortest grace period, 1 s. A SIGTERM within this time of the drain means that the app has
/// exited.
const PROMPT_EXIT: Duration = Duration::from_millis(900);
/// The minimum time from the drain to the release. The kubelet gives an app at least 2 s, however short the grace
/// period is, and kills the sidecar after 3 s at the earliest.
const MIN_APP_LIFE: Duration = Duration::from_millis(2500);
/// The minimum time from SIGTERM to the release. The kubelet counts whole seconds, so it may kill the app a second
/// late. It kills a sidecar 2 s after SIGTERM.
const KILLED_WITHIN: Duration = Duration::from_secs(1);
/// The maximum wait for the app's port to close. It is longer than the kubelet lets a sidecar live, but still short if
/// only the sidecar is being stopped.
const PORT_CLOSED_WITHIN: Duration = Duration::from_secs(3);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// A tracker of the time at which this replica started draining.
pub(crate) struct PodTermination {
    drained: tokio::sync::watch::Receiver<Option<Moment>>,
    watch: Watch,
}

impl PodTermination {
    /// Starts tracking. Must be called inside a tokio runtime.
    pub(crate) fn watch(mut watch: Watch) -> Self {
        let (at, drained) = tokio::sync::watch::channel(None);
        let end = Self { drained, watch: watch.clone() };
        tokio::spawn(async move {
            while watch.changed().await {
                // A drain can be undone.
                at.send_modify(|at| *at = watch.leadership().draining.then(|| at.unwrap_or_else(clock::now)));
            }
        });
        end
    }

    /// Waits until an app that the kubelet may be killing is gone. Call this on SIGTERM.
    pub(crate) async fn outlive_app(&self, ports: &[u16]) -> io::Result<()> {
        let now = clock::now();
        let drained = *self.drained.borrow();
        if let Some(drained) = drained
            && now.since(drained) >= PROMPT_EXIT
            && self.watch.leadership().belief(now).is_some()
        {
            let reason = "the app may have used up the pod's grace period, and be about to be killed";
            info!(reason, "keeping the lock for 1 s more");
            let timer = BootTimer::new()?;
            timer.arm((now + KILLED_WITHIN).max(drained + MIN_APP_LIFE))?;
            timer.fired().await?;
        }

        let has_app = |open: &BTreeSet<u16>| ports.iter().any(|port| open.contains(port));
        let is_app_open = || !ports.is_empty() && open_ports(has_app).is_ok_and(|open| has_app(&open));
        while self.watch.is_leading() && clock::now().since(now) < PORT_CLOSED_WITHIN && is_app_open() {
            sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }
}
