//! The watch on the replica's own pod.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use k8s_openapi::api::core::v1;
use serde_json::Value;
use tokio::sync::watch;

use super::pod::Pod;
use super::settings::PodName;
use crate::api_server::client::{Api, Objects, REQUEST_LIMIT};
use crate::api_server::failure::{Failure, within};
use crate::api_server::watching::keep_watching;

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

    /// Reads the pod, because a watch can be minutes behind without an error.
    pub(super) async fn refresh(&self) -> Result<(), Failure> {
        let version = || self.latest.borrow().as_ref().and_then(Pod::version);
        let before = version();

        // The client's own timeout begins only after any `Retry-After`. This one is longer, so that the client still
        // notices a dead connection.
        let found = within(2 * REQUEST_LIMIT, "get the pod", self.pods().find(&self.name.name)).await?;

        // The watch may have overtaken the request.
        if let Some(pod) = self.identify(found)
            && (version() == before || version() < pod.version())
        {
            self.latest.send_replace(Some(pod));
        }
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
