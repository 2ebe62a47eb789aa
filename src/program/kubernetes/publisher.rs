//! The reconcile loop shared by the publishers. It sends the desired state until the API server confirms it, and again
//! after an external change.

use std::sync::Arc;
use std::time::Duration;

use k8s_openapi::api::core::v1;
use kube::core::params::Patch;
use serde_json::{Value, json};
use tokio::sync::watch;
use tracing::{debug, info, warn};

use super::pod::Pod;
use super::settings::PodName;
use super::snapshot::Snapshot;
use crate::api_server::client::{Api, Objects, REQUEST_LIMIT};
use crate::api_server::failure::Failure;
use crate::clock::{self, Moment};
use crate::metrics::PublisherMetrics;
use crate::metrics::publishing::{Code, Target};
use crate::util::backoff::{Backoff, sleep, spread};

/// The inputs shared by all publishers.
#[derive(Clone, Debug)]
pub(super) struct PublisherContext {
    pub(super) api: Arc<Api>,
    /// The replica's own pod.
    pub(super) pod: PodName,
    /// The leadership to publish. The channel closes when the election has ended.
    pub(super) snapshots: watch::Receiver<Snapshot>,
    /// The latest state of the replica's pod from the watch.
    pub(super) own_pod: watch::Receiver<Option<Pod>>,
}

impl PublisherContext {
    /// Returns a handle to the pods in the replica's namespace.
    pub(super) fn pods(&self) -> Objects<'_> {
        self.api.objects::<v1::Pod>(Some(&self.pod.namespace))
    }

    /// Waits up to `limit` until the replica's pod satisfies the predicate.
    pub(super) async fn wait_for_pod(&self, limit: Duration, predicate: impl Fn(&Pod) -> bool) {
        let mut own_pod = self.own_pod.clone();
        let _ = tokio::time::timeout(limit, own_pod.wait_for(|pod| pod.as_ref().is_some_and(&predicate))).await;
    }

    /// Patches the metadata of the replica's pod, and returns the resulting resource version.
    pub(super) async fn patch_metadata(&self, mut metadata: Value) -> Result<Option<u64>, Failure> {
        // The UID is a precondition, so that another pod with the same name is never patched.
        metadata["uid"] = json!(self.pod.uid);
        let pod: Pod = self.pods().patch(&self.pod.name, &Patch::Merge(json!({"metadata": metadata}))).await?;
        Ok(pod.version())
    }
}

/// A piece of state that is published to Kubernetes.
pub(super) trait Publish: Send + Sync {
    /// The published value, which is compared to detect changes.
    type State: Clone + PartialEq + Send + Sync;

    /// Returns the desired state for `snapshot`.
    fn desired(&self, snapshot: &Snapshot) -> Self::State;

    /// Returns true if the desired state always holds, so that nothing needs to be sent.
    fn needs_no_request(&self, _desired: &Self::State) -> bool {
        false
    }

    /// Sends the state. If it is stored on the replica's pod, returns the first resource version that contains it.
    fn send(
        &self,
        context: &PublisherContext,
        desired: &Self::State,
    ) -> impl Future<Output = Result<Option<u64>, Failure>> + Send;

    /// Called once the state is confirmed and no earlier request can still overwrite it.
    fn confirmed(&self, _state: &Self::State) {}

    /// Returns the state as observed on the replica's pod, or `None` if it is not stored there.
    fn observed(&self, _pod: &Pod) -> Option<Self::State> {
        None
    }
}

/// Reconciles the published state until the election has ended and the final state is published.
pub(super) async fn keep_published<P: Publish>(publish: P, mut context: PublisherContext, metrics: PublisherMetrics) {
    let mut retry = RetryState::new(metrics);
    let mut published = None;
    let mut version = None;
    // The time until which the server may still apply an abandoned request.
    let mut uncertain_until: Option<Moment> = None;

    // Wait for the first snapshot. An error means that the election has ended.
    let _ = context.snapshots.changed().await;
    loop {
        let desired = publish.desired(&context.snapshots.borrow_and_update());
        if publish.needs_no_request(&desired) {
            published = Some(desired.clone());
        }

        if published.as_ref() == Some(&desired) {
            retry.set_pending(false);
            if uncertain_until.is_none() {
                publish.confirmed(&desired);
            }

            let resend_after = uncertain_until.map_or(REQUEST_LIMIT, |until| until.since(clock::now()));
            tokio::select! {
                // The abandoned request may have been applied after the confirmed one, so send again.
                () = sleep(resend_after), if uncertain_until.is_some() => {
                    published = None;
                    uncertain_until = None;
                }
                changed = context.snapshots.changed() => if changed.is_err() {
                    return;
                },
                Ok(()) = context.own_pod.changed() => {
                    let pod = context.own_pod.borrow_and_update();
                    // Skip versions that predate our own change.
                    if let Some(pod) = pod.as_ref().filter(|pod| pod.version() >= version)
                        && let Some(observed) = publish.observed(pod)
                    {
                        published = Some(observed);
                    }
                }
            }
            continue;
        }

        retry.set_pending(true);
        // The published state is unknown until the server confirms the request.
        published = None;

        let attempt = async {
            let sent = publish.send(&context, &desired).await;
            match &sent {
                Ok(_) => retry.succeeded(),
                Err(failure) => sleep(retry.failed(failure)).await,
            }
            sent
        };
        let mut snapshots = context.snapshots.clone();
        let sent = tokio::select! {
            sent = attempt => Some(sent),
            // Abandon the request if the desired state changes.
            () = wait_for(&mut snapshots, |snapshot| publish.desired(snapshot) != desired) => None
        };

        match sent {
            Some(Ok(first_version)) => {
                published = Some(desired);
                version = first_version;
            }
            Some(Err(failure)) if failure.code.is_final() => {}
            Some(Err(_)) | None => uncertain_until = Some(clock::now() + REQUEST_LIMIT),
        }
    }
}

/// Waits for a new snapshot that matches. Never returns once the election has ended.
pub(super) async fn wait_for(snapshots: &mut watch::Receiver<Snapshot>, matches: impl Fn(&Snapshot) -> bool) {
    while snapshots.changed().await.is_ok() {
        if matches(&snapshots.borrow_and_update()) {
            return;
        }
    }
    std::future::pending().await
}

/// The initial backoff after a failure.
const PAUSE: Duration = Duration::from_millis(200);
/// The maximum backoff for transient failures. After an API server outage, the state is correct within two such pauses
/// and one request.
const MAX_PAUSE: Duration = Duration::from_secs(4);
/// The maximum backoff for failures that need an operator to act.
const MAX_PAUSE_FOR_OPERATOR: Duration = Duration::from_secs(30);

/// The number of consecutive conflicts tolerated without a warning. Reading the object again usually resolves them.
const USUAL_CONFLICTS: u32 = 5;

/// A publisher's retry state, which drives its backoff, metrics and log messages.
pub(super) struct RetryState {
    metrics: PublisherMetrics,
    backoff: Backoff,
    failures: u32,
    /// The last failure that was logged as a warning.
    warned_of: Option<Code>,
}

impl RetryState {
    pub(super) const fn new(metrics: PublisherMetrics) -> Self {
        Self { metrics, backoff: Backoff::new(PAUSE), failures: 0, warned_of: None }
    }

    /// Records whether a change is waiting to be published.
    pub(super) fn set_pending(&self, is_pending: bool) {
        self.metrics.pending(is_pending);
    }

    pub(super) fn succeeded(&mut self) {
        if self.warned_of.take().is_some() {
            info!(kind = self.metrics.target().as_str(), "published again");
        }
        self.failures = 0;
        self.backoff.reset();
    }

    /// Records a failure and returns the backoff. Only a new kind of failure is logged as a warning.
    pub(super) fn failed(&mut self, failure: &Failure) -> Duration {
        self.metrics.failed(failure.code);
        let kind = self.metrics.target().as_str();
        let is_usual = failure.code == Code::Conflict && self.failures != USUAL_CONFLICTS;
        // `Api` warns about a rejected token once for all publishers.
        let is_unusual = !is_usual && failure.code != Code::Unauthorized;
        if self.warned_of != Some(failure.code) && is_unusual {
            warn!(kind, reason = %failure, hint = hint(self.metrics.target(), failure), "cannot publish; retrying");
            self.warned_of = Some(failure.code);
        } else {
            debug!(kind, reason = %failure, "cannot publish; retrying");
        }
        self.failures = self.failures.saturating_add(1);
        pause(&mut self.backoff, failure)
    }
}

/// Returns the advice for a patch of a pod that has timed out. The server's own timeout is as long as the client's, so
/// it may answer 504 first. Longer timeouts would let a late write label a former leader.
fn hint(target: Target, failure: &Failure) -> Option<&'static str> {
    let is_on_pod = !matches!(target, Target::Lease | Target::Event);
    let may_be_timeout = matches!(failure.code, Code::Timeout | Code::Server);
    (is_on_pod && may_be_timeout).then_some(
        "if the API server works, look for a slow admission webhook on pods, and exempt these pods from it: a patch \
         must be admitted within 5 s",
    )
}

fn pause(backoff: &mut Backoff, failure: &Failure) -> Duration {
    let limit = if failure.code.needs_operator() { MAX_PAUSE_FOR_OPERATOR } else { MAX_PAUSE };
    // Add jitter, so that replicas do not all retry at once after an outage.
    spread(backoff.pause(limit), 0.75)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_double_up_to_a_limit() {
        for (code, failures, expected) in [
            (Code::Connect, 1, 200),
            (Code::Connect, 2, 400),
            (Code::Server, 5, 3200),
            (Code::Timeout, 6, 4000),
            (Code::Timeout, 1000, 4000),
            (Code::Forbidden, 1, 200),
            (Code::Forbidden, 20, 30_000),
        ] {
            let failure = Failure::new(code, "");
            let mut backoff = Backoff::new(PAUSE);
            let last = (0..failures).map(|_| pause(&mut backoff, &failure)).last().unwrap().as_millis();
            assert!((expected * 3 / 4..=expected).contains(&last), "{code:?} {failures}: {last}");
        }
    }
}
