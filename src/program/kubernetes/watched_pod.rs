//! The watch on the replica's own pod, and the reads that reveal a dead watch.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use k8s_openapi::api::core::v1;
use serde_json::Value;
use tokio::sync::watch;
use tracing::debug;

use super::pod::Pod;
use super::settings::PodName;
use crate::api_server::client::{Api, Objects, REQUEST_LIMIT};
use crate::api_server::failure::{Failure, within};
use crate::api_server::watching::keep_watching;
use crate::util::backoff::{sleep, spread};

/// The shortest pause between two routine reads. With a restart of the watch, no minute has more than three requests.
const READ_EVERY: Duration = Duration::from_secs(30);
/// The longest random addition to that pause, which separates replicas that have started together.
const READ_JITTER: Duration = Duration::from_secs(5);

/// The replica's pod, as the API server last showed it.
#[derive(Debug)]
pub(super) struct WatchedPod {
    pub(super) api: Arc<Api>,
    name: PodName,
    /// The last state, which stays when the pod is gone.
    latest: watch::Sender<Option<Pod>>,
    is_gone: AtomicBool,
}

impl WatchedPod {
    pub(super) fn new(api: Arc<Api>, name: PodName) -> Self {
        Self { api, name, latest: watch::Sender::new(None), is_gone: AtomicBool::new(false) }
    }

    pub(super) fn subscribe(&self) -> watch::Receiver<Option<Pod>> {
        self.latest.subscribe()
    }

    /// Returns true if the pod no longer exists, or another pod has its name.
    pub(super) fn is_gone(&self) -> bool {
        self.is_gone.load(Ordering::Relaxed)
    }

    /// Returns true if the pod exists, and its last state satisfies the predicate.
    pub(super) fn satisfies(&self, predicate: impl Fn(&Pod) -> bool) -> bool {
        !self.is_gone() && self.latest.borrow().as_ref().is_some_and(predicate)
    }

    /// Waits until [`Self::satisfies`] returns true.
    pub(super) async fn wait_until(&self, predicate: impl Fn(&Pod) -> bool) {
        let mut changes = self.subscribe();
        // The channel cannot close, because `self` has its sender.
        while !self.satisfies(&predicate) && changes.changed().await.is_ok() {}
    }

    /// Watches the pod until the process exits.
    pub(super) async fn watch(self: Arc<Self>) {
        let on_change = |object: Option<Value>, _| {
            if let Some(pod) = self.identify(object.map(serde_json::from_value).transpose()?) {
                self.latest.send_replace(Some(pod));
            }
            Ok(())
        };
        keep_watching(&self.api, &self.pods(), &self.name.name, on_change).await;
    }

    /// Reads the pod periodically until the process exits.
    ///
    /// A watch whose connection has died without a reset looks like one on a pod that does not change. TCP keepalive
    /// cannot tell them apart, because a load balancer answers it, and short watches would cost the API server more.
    pub(super) async fn keep_reading(self: Arc<Self>) {
        loop {
            sleep(READ_EVERY + spread(READ_JITTER, 0.0)).await;

            // After a timeout, the client replaces all connections, including that of the watch.
            if let Err(failure) = self.refresh().await {
                debug!(reason = %failure, "a routine read of the pod has failed");
            }
        }
    }

    /// Reads the pod, because a watch can be minutes behind without an error. Restarts the watch if it is behind.
    pub(super) async fn refresh(&self) -> Result<(), Failure> {
        let version = || self.latest.borrow().as_ref().and_then(Pod::version);
        let before = version();

        // The client's own timeout begins only after any `Retry-After`. This one is longer, so that the client still
        // notices a dead connection.
        let found = within(2 * REQUEST_LIMIT, "get the pod", self.pods().find(&self.name.name)).await?;

        let Some(pod) = self.identify(found) else { return Ok(()) };

        let watched = version();
        let has_watch_overtaken = watched != before && watched >= pod.version();
        if has_watch_overtaken {
            return Ok(());
        }

        if watched != pod.version() {
            debug!("the watch has missed a change of the pod, and is restarted");
            self.api.restart_watches();
        }
        self.latest.send_replace(Some(pod));
        Ok(())
    }

    /// Returns the object if it is this replica's pod, and records whether it is.
    fn identify(&self, found: Option<Pod>) -> Option<Pod> {
        let own = found.filter(|pod| pod.metadata.uid.as_ref() == Some(&self.name.uid));
        self.is_gone.store(own.is_none(), Ordering::Relaxed);
        own
    }

    fn pods(&self) -> Objects<'_> {
        self.api.objects::<v1::Pod>(Some(&self.name.namespace))
    }
}
