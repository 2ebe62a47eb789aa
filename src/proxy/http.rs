//! Serves one HTTP connection, from a client or from another replica. Each request is admitted separately, so a kept
//! connection follows the leader.

use std::convert::Infallible;
use std::pin::pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use axum::body::Body;
use hyper::body::Incoming;
use hyper::header::{CONNECTION, CONTENT_TYPE, HeaderValue, RETRY_AFTER};
use hyper::server::conn::http1::Builder;
use hyper::service::service_fn;
use hyper::upgrade::{self, OnUpgrade};
use hyper::{Request, Response, StatusCode};
use hyper_util::rt::TokioIo;

use super::body::{Detaching, ResponseBody};
use super::headers;
use super::router::{Cause, Router};
use super::settings::Port;
use super::socket::Socket;
use super::upstream::{MAX_HEAD_BYTES, Phase, Upstream, reach};
use crate::backoff::sleep;
use crate::clock::{self, Moment};
use crate::metrics::proxy::{Count, Outcome};

/// The timeout for a request head, from its first byte.
pub(super) const HEAD_LIMIT: Duration = Duration::from_secs(30);
/// The timeout of an idle connection. It exceeds those of clients and load balancers, so that they close first.
const IDLE_LIMIT: Duration = Duration::from_hours(1);
/// The time that a client gets to read the last response, or to send its last request when the proxy stops.
const CLOSE_LIMIT: Duration = Duration::from_secs(1);

/// An accepted connection.
pub(super) struct Client {
    pub(super) router: Arc<Router>,
    pub(super) socket: Socket,
    pub(super) port: Port,
    /// The client's IP address, or `None` for a replica on the peer port.
    pub(super) address: Option<HeaderValue>,
    /// On the peer port, the connection that was admitted for the only request.
    pub(super) admitted: Mutex<Option<Upstream>>,
}

/// The two sides of a connection after a 101 response.
type Upgrade = Mutex<Option<(OnUpgrade, OnUpgrade, Upstream)>>;

impl Client {
    pub(super) async fn serve(&self) {
        let (busy, upgrade) = (Arc::new(()), Upgrade::default());
        let service = service_fn(|request| Box::pin(self.answer(request, busy.clone(), &upgrade)));
        let mut builder = Builder::new();
        builder.max_buf_size(MAX_HEAD_BYTES).max_header_size(MAX_HEAD_BYTES).header_read_timeout(None);
        builder.preserve_header_case(true).title_case_headers(true).auto_date_header(false);
        let ended = {
            let mut served = pin!(builder.serve_connection(TokioIo::new(self.socket.clone()), service).with_upgrades());
            let stopping = async {
                reach(self.router.phase.subscribe(), Phase::Closing).await;
                sleep(CLOSE_LIMIT).await;
            };
            tokio::select! {
                biased;
                ended = served.as_mut() => ended,
                () = self.timed_out(&busy) => return,
                () = stopping => {
                    served.as_mut().graceful_shutdown();
                    served.await
                }
            }
        };
        if ended.as_ref().is_err_and(hyper::Error::is_parse) {
            self.router.context.metrics.count().outcome = Outcome::Rejected;
        }
        if let Some((client, server, upstream)) = take(&upgrade) {
            if let (Ok(client), Ok(server)) = (client.await, server.await) {
                Box::pin(upstream.relay(TokioIo::new(client), TokioIo::new(server))).await;
            }
        } else if ended.is_err_and(|error| error.is_user()) {
            // The response body broke off. An orderly close would make it look whole to an HTTP/1.0 client.
            self.socket.abort();
        } else {
            self.socket.clone().linger(CLOSE_LIMIT).await;
        }
    }

    /// Waits for a timeout between requests. hyper's own would close every idle connection after the head limit.
    async fn timed_out(&self, busy: &Arc<()>) {
        loop {
            sleep(HEAD_LIMIT / 6).await;
            let times = self.socket.times();
            let idle_until = times.read.max(times.written) + self.address.as_ref().map_or(HEAD_LIMIT, |_| IDLE_LIMIT);
            let limit = times.reading_since.map_or(idle_until, |since| since + HEAD_LIMIT);
            if Arc::strong_count(busy) == 1 && limit <= clock::now() {
                return;
            }
        }
    }

    async fn answer(
        &self,
        request: Request<Incoming>,
        busy: Arc<()>,
        upgrade: &Upgrade,
    ) -> Result<Response<Body>, Infallible> {
        let mut count = self.router.context.metrics.count();
        let mut response = match self.exchange(request, busy, &mut count).await {
            Ok((mut response, client)) => {
                if response.status() == StatusCode::SWITCHING_PROTOCOLS {
                    let (server, parts) = (upgrade::on(&mut response), response.body_mut().parts.take());
                    *upgrade.lock().unwrap_or_else(PoisonError::into_inner) =
                        parts.map(|(_, upstream)| (client, server, upstream));
                    return Ok(response.map(Body::new));
                }
                response.map(Body::new)
            }
            Err(cause) => {
                count.outcome = cause.outcome();
                own_answer(cause)
            }
        };
        // Closing moves a kept connection to the leader.
        if count.outcome != Outcome::Served || self.address.is_none() || !self.router.context.watch.is_leading() {
            response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
        }
        Ok(response)
    }

    /// Sends the request once. Also returns the client's side of an upgrade.
    async fn exchange(
        &self,
        mut request: Request<Incoming>,
        busy: Arc<()>,
        count: &mut Count<'_>,
    ) -> Result<(Response<ResponseBody>, OnUpgrade), Cause> {
        if !headers::is_valid(&request) {
            return Err(Cause::BadRequest);
        }
        headers::prepare_request(&mut request, self.address.as_ref());
        let may_upgrade = request.headers().contains_key(hyper::header::UPGRADE);
        let client = upgrade::on(&mut request);
        let since = clock::now();
        loop {
            let mut upstream = self.upstream(since).await?;
            count.outcome = upstream.outcome();
            request.headers_mut().insert(headers::TOKEN, upstream.token.into());
            let (limit, busy) = (upstream.group.finish_limit, busy.clone());
            let sent = upstream.sender.as_mut().ok_or(Cause::AppUnavailable)?.try_send_request(request);
            let received = async move { sent.await.map(|response| ResponseBody::attach(response, upstream, busy)) };
            match Detaching::run(received, limit).await {
                Ok(response) if may_upgrade || response.status() != StatusCode::SWITCHING_PROTOCOLS => {
                    return Ok((response, client));
                }
                Err(error) if is_bad_body(error.error()) => return Err(Cause::BadRequest),
                // hyper returns a request only if the connection had closed before any of it was written.
                Err(mut error) => request = error.take_message().ok_or(Cause::ConnectionLost)?,
                Ok(_) => return Err(Cause::ConnectionLost),
            }
            if clock::now().since(since) >= self.router.hold_limit() {
                return Err(Cause::AppUnavailable);
            }
        }
    }

    async fn upstream(&self, since: Moment) -> Result<Upstream, Cause> {
        if self.address.is_some() {
            return self.router.find(self.port, &self.socket, since).await;
        }
        // The request may arrive long after the `yes`, and must still have the whole grace to finish.
        let has_grace = |upstream: &Upstream| {
            self.router.context.watch.belief_of(upstream.token).is_some_and(|belief| clock::now() < belief.work_until)
        };
        take(&self.admitted).filter(has_grace).ok_or(Cause::LeaderUnavailable)
    }
}

fn take<T>(slot: &Mutex<Option<T>>) -> Option<T> {
    slot.lock().unwrap_or_else(PoisonError::into_inner).take()
}

/// Returns true if sending failed because the request's body could not be read from the client.
fn is_bad_body(error: &hyper::Error) -> bool {
    error.is_user() && std::error::Error::source(error).is_some_and(|source| source.is::<hyper::Error>())
}

/// Builds the proxy's own answer. A 503 means that the request was never sent, and a 502 that its outcome is unknown.
fn own_answer(cause: Cause) -> Response<Body> {
    let mut response = Response::new(Body::from(format!("redleader: {}\n", cause.as_str())));
    *response.status_mut() = match cause.outcome() {
        Outcome::Rejected => StatusCode::BAD_REQUEST,
        Outcome::Failed => StatusCode::BAD_GATEWAY,
        Outcome::Unavailable | Outcome::Abandoned | Outcome::Served | Outcome::Forwarded => {
            response.headers_mut().insert(RETRY_AFTER, HeaderValue::from_static("1"));
            StatusCode::SERVICE_UNAVAILABLE
        }
    };
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("text/plain; charset=utf-8"));
    response.headers_mut().insert("redleader-error", HeaderValue::from_static(cause.as_str()));
    response
}
