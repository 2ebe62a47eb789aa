//! The wait in a pod's `preStop` hooks, which keeps the app and the proxy running until both are no longer needed.

use std::sync::Arc;

use axum::extract::State;
use axum::http::StatusCode;
use axum::response::Response;
use tokio::sync::Semaphore;

use super::endpoints::Endpoints;
use super::response::line;
use crate::util::backoff::sleep;
use redleader_core::leadership::State::SteppingDown;

/// The limit of concurrent waits on `--listen`, so that they cannot use up the connections that probes need.
static WAITS: Semaphore = Semaphore::const_new(64);

/// Serves `/drained`, for the app's container. It changes nothing, because `--listen` is unauthenticated.
pub(super) async fn drained(State(endpoints): State<Arc<Endpoints>>) -> Response {
    match WAITS.try_acquire() {
        Ok(_permit) => wait(&endpoints).await,
        Err(_) => line(StatusCode::SERVICE_UNAVAILABLE, "too many requests are waiting: try again"),
    }
}

/// Answers after the routing delay, and not before a step-down has ended.
pub(super) async fn wait(endpoints: &Endpoints) -> Response {
    sleep(endpoints.routing_delay).await;
    let mut watch = endpoints.watch.clone();
    let is_stepping_down = || {
        let (leadership, now) = endpoints.leadership();
        leadership.state(now) == SteppingDown
    };
    while is_stepping_down() && watch.changed().await {}
    let (leadership, now) = endpoints.leadership();
    line(StatusCode::OK, endpoints.reason(&leadership, now))
}
