//! The waits in a pod's `preStop` hooks, which keep the app and the proxy running until both are no longer needed.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::State;
use axum::http::StatusCode;
use axum::response::Response;
use tokio::sync::Semaphore;

use super::endpoints::Endpoints;
use super::response::line;
use crate::clock::Moment;
use crate::util::backoff::sleep;
use redleader_core::leadership::Leadership;
use redleader_core::leadership::State::SteppingDown;

/// The time for which the app's hook waits for the sidecar's hook, which needs a new process, to announce the handover.
const ANNOUNCED_WITHIN: Duration = Duration::from_secs(5);

/// The limit of concurrent waits on `--listen`, so that they cannot use up the connections that probes need.
static WAITS: Semaphore = Semaphore::const_new(64);

/// Serves `/drained`, for the app's container. It changes nothing, because `--listen` is unauthenticated.
pub(super) async fn drained(State(endpoints): State<Arc<Endpoints>>) -> Response {
    limited(async {
        tokio::join!(announced(&endpoints), sleep(endpoints.routing_delay));
        handover_ended(&endpoints).await
    })
    .await
}

/// Serves `/finished`, for the container of a gated app. It answers as soon as no task keeps the replica leading and
/// the pod does not stay Ready, because only the app's SIGTERM ends the connections that bypass the proxy.
pub(super) async fn finished(State(endpoints): State<Arc<Endpoints>>) -> Response {
    limited(async {
        announced(&endpoints).await;
        while_true(&endpoints, |leadership, now| endpoints.finish_time_left(leadership, now).is_some()).await;

        // The pod is Ready only while the app runs.
        tokio::select! {
            () = endpoints.planned_handover.stay_ready.ended() => {}
            () = endpoints.findings.failure() => {}
        }
        state(&endpoints)
    })
    .await
}

/// Answers after the routing delay, and not before a planned handover or a step-down has ended.
pub(super) async fn wait(endpoints: &Endpoints) -> Response {
    sleep(endpoints.routing_delay).await;
    handover_ended(endpoints).await
}

/// Waits for the sidecar's hook to announce a handover that needs the app. The kubelet starts the hooks of both
/// containers together, so the app's can come first.
async fn announced(endpoints: &Endpoints) {
    let planned_handover = &endpoints.planned_handover;
    let announcement = while_true(endpoints, |leadership, now| {
        let token = endpoints.watch.leading().map(|belief| belief.token);
        let may_wait = |token| planned_handover.stay_ready.is_enabled() || planned_handover.has_tasks(token);
        token.is_some_and(may_wait) && endpoints.finish_time_left(leadership, now).is_none()
    });

    tokio::select! {
        () = announcement => {}
        // The kubelet also runs the hook before it restarts a failed app, and then no handover is planned.
        () = endpoints.findings.failure() => {}
        () = sleep(ANNOUNCED_WITHIN) => {}
    }
}

/// Answers when no planned handover or step-down is in progress.
async fn handover_ended(endpoints: &Endpoints) -> Response {
    while_true(endpoints, |leadership, now| {
        leadership.state(now) == SteppingDown || endpoints.finish_time_left(leadership, now).is_some()
    })
    .await;
    state(endpoints)
}

async fn limited(answer: impl Future<Output = Response>) -> Response {
    match WAITS.try_acquire() {
        Ok(_permit) => answer.await,
        Err(_) => line(StatusCode::SERVICE_UNAVAILABLE, "too many requests are waiting: try again"),
    }
}

/// Waits until the condition is false, or the election has ended.
async fn while_true(endpoints: &Endpoints, condition: impl Fn(&Leadership, Moment) -> bool) {
    let mut watch = endpoints.watch.clone();
    loop {
        let (leadership, now) = endpoints.leadership();
        if !condition(&leadership, now) || !watch.changed().await {
            return;
        }
    }
}

fn state(endpoints: &Endpoints) -> Response {
    let (leadership, now) = endpoints.leadership();
    line(StatusCode::OK, endpoints.reason(&leadership, now))
}
