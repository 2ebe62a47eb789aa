//! Serves `/leader/stream`, which sends the report as a server-sent event on connect and after each change.

use std::convert::Infallible;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::http::{HeaderValue, StatusCode};
use axum::response::Response;
use futures_util::FutureExt as _;
use futures_util::stream;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::endpoints::Endpoints;
use super::response::{line, respond};
use crate::clock::BootTimer;
use crate::driver::watch::Watch;
use crate::program::output::lines::Lines;

/// The maximum number of concurrent streams. Each holds a timer and a connection until its client disconnects.
pub(super) const MAX_STREAMS: usize = 64;

/// The interval of keep-alive comments on an idle stream, which detect closed connections.
const KEEP_ALIVE: Duration = Duration::from_secs(15);

pub(super) fn answer(endpoints: Arc<Endpoints>, validity: Duration, streams: &Arc<Semaphore>) -> Response {
    let Ok(permit) = Arc::clone(streams).try_acquire_owned() else {
        return line(
            StatusCode::SERVICE_UNAVAILABLE,
            format_args!("{MAX_STREAMS} streams are already open: use /leader instead"),
        );
    };

    let feed = match Feed::new(endpoints, validity, permit) {
        Ok(feed) => feed,
        Err(error) => return line(StatusCode::SERVICE_UNAVAILABLE, format_args!("cannot start a timer: {error}")),
    };
    let events = stream::unfold(feed, async |mut feed| {
        let text = feed.next().await?;
        Some((Ok::<_, Infallible>(text), feed))
    });

    let mut response = respond(StatusCode::OK, "text/event-stream", Body::from_stream(events));
    // Otherwise nginx holds events back until its buffer is full.
    response.headers_mut().insert("x-accel-buffering", HeaderValue::from_static("no"));
    response
}

struct Feed {
    watch: Watch,
    endpoints: Arc<Endpoints>,
    /// The maximum validity that an event may promise.
    validity: Duration,
    timer: BootTimer,
    started: bool,
    _permit: OwnedSemaphorePermit,
}

impl Feed {
    fn new(endpoints: Arc<Endpoints>, validity: Duration, permit: OwnedSemaphorePermit) -> io::Result<Self> {
        let watch = endpoints.watch.clone();
        Ok(Self { watch, endpoints, validity, timer: BootTimer::new()?, started: false, _permit: permit })
    }

    /// Waits for the next event. Returns `None` when the election has ended.
    async fn next(&mut self) -> Option<String> {
        if !self.started {
            self.started = true;
            // The first event includes all earlier changes, so mark them as seen.
            let _ = self.watch.changed().now_or_never();
            return Some(self.event());
        }
        let wake_at = self.watch.leadership().next_turn(self.watch.now());
        match tokio::time::timeout(KEEP_ALIVE, self.watch.turned(&self.timer, wake_at)).await {
            Ok(Ok(true)) => Some(self.event()),
            Ok(Ok(false) | Err(_)) => None,
            Err(_) => Some(":\n\n".to_owned()),
        }
    }

    fn event(&self) -> String {
        let report = self.endpoints.promise(None, self.validity);
        format!("data: {}\n", Lines::json(&report))
    }
}
