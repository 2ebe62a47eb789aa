//! Sends a request exactly once. It gets another connection only if nothing of it was written.

use std::error::Error;
use std::rc::Rc;
use std::sync::Arc;

use hyper::body::{Body as _, Incoming};
use hyper::{Method, Request, Response, Version};
use tracing::debug;

use super::body::{Progress, Relayed};
use super::exchange::{Exchange, Interruption, Stage};
use super::headers;
use super::outgoing::{History, Outgoing};
use super::source::Source;
use super::wire::Wire;
use crate::clock;
use crate::program::proxy::admission::Route;
use crate::program::proxy::failure::{Cause, Failure, describe};
use crate::program::proxy::router::{MAX_PAUSE, MIN_PAUSE, Router};
use crate::program::proxy::settings::{Port, Protocol};
use crate::util::backoff::{Backoff, sleep};

/// The head of the response to a request that was sent, or the reason why there is none.
pub(super) type Head = Result<Response<Incoming>, Interruption>;

/// A request and its connection.
pub(super) struct Sent {
    pub(super) outgoing: Outgoing,
    pub(super) method: Method,
    pub(super) version: Version,
    has_body: bool,
    upload: Rc<Progress>,
}

impl Sent {
    /// Returns true if a close by the app, in place of a response, is passed on to the client, which then retries as it
    /// would without the proxy. curl and browsers would retry even a POST, so every other request gets a 502.
    pub(super) fn is_close_passed_on(&self) -> bool {
        self.outgoing.history == History::Reused && self.method.is_idempotent()
    }

    pub(super) fn is_forwarded(&self) -> bool {
        matches!(self.outgoing.upstream.admission.route, Route::Leader(_))
    }

    /// Returns true if the leader's proxy has written the response's head, and not the app itself.
    pub(super) fn is_answered_by_replica(&self) -> bool {
        self.outgoing.upstream.peer_protocol() == Some(Protocol::Http)
    }

    /// Returns the failure of a request that the app may have received.
    pub(super) fn lost(&self, error: impl Into<Box<dyn Error>>) -> Failure {
        Failure::new(Cause::ConnectionLost, self.outgoing.upstream.socket.address, error)
    }

    pub(super) fn exchange<'a>(&'a self, client: &'a Wire) -> Exchange<'a> {
        Exchange { client, server: &self.outgoing, method: &self.method, upload: &self.upload, has_body: self.has_body }
    }
}

/// The result of giving a request to one connection.
enum Attempt {
    Written(Head),
    /// The server had closed the connection before any of the request was written.
    Unsent(Request<Relayed>),
}

/// The parts of a session that send a request.
pub(super) struct Sender<'a> {
    pub(super) router: &'a Router,
    pub(super) client: &'a Rc<Wire>,
    pub(super) port: Port,
    pub(super) source: &'a mut Source,
}

impl Sender<'_> {
    /// Sends the request, and waits for the head of its response. A failure means that the app has not received it.
    pub(super) async fn send(self, request: Request<Incoming>) -> Result<(Sent, Head), Failure> {
        let since = clock::now();
        let mut backoff = Backoff::new(MIN_PAUSE);
        let mut first_unsent_at = None;
        let mut request = request.map(Relayed::new);

        loop {
            let outgoing = self.source.take(self.router, self.port, &self.client.socket, since).await?;
            let mut sent = Sent {
                outgoing,
                method: request.method().clone(),
                version: request.version(),
                has_body: !request.body().is_end_stream(),
                upload: request.body().progress(),
            };
            request = match attempt(&mut sent, request, self.client).await {
                Attempt::Written(head) => return Ok((sent, head)),
                Attempt::Unsent(request) => request,
            };

            // The request may have been held for longer than this before.
            let now = clock::now();
            if now.since(*first_unsent_at.get_or_insert(now)) >= self.router.context.hold.handover {
                let error = "the app closes each connection, or sends data, before the request: is it an HTTP server?";
                return Err(Failure::new(Cause::AppUnavailable, sent.outgoing.upstream.socket.address, error));
            }

            let history = sent.outgoing.history;
            self.source.retry(sent.outgoing);
            if history == History::New {
                sleep(backoff.pause(MAX_PAUSE)).await;
            }
        }
    }
}

async fn attempt(sent: &mut Sent, mut request: Request<Relayed>, client: &Wire) -> Attempt {
    // A close that hyper has not noticed yet would fail the request. The system call is saved only where the client
    // then gets the close instead of a 502, and retries.
    let is_close_passed_on = sent.is_close_passed_on();
    let outgoing = &mut sent.outgoing;
    if outgoing.sender.is_closed() || !is_close_passed_on && outgoing.upstream.socket.has_input() {
        return Attempt::Unsent(request);
    }

    request.headers_mut().insert(headers::TOKEN, outgoing.token.clone());
    request.body_mut().send_to(&outgoing.wire);
    outgoing.wire.expect_message();
    outgoing.wire.begin_output();
    let response = outgoing.sender.try_send_request(request);

    let exchange = sent.exchange(client);
    let mut err = tokio::select! {
        biased;
        responded = response => match responded {
            Ok(response) => return Attempt::Written(Ok(response)),
            Err(err) => err,
        },
        interruption = exchange.interruption(Stage::Head) => return Attempt::Written(Err(interruption)),
    };

    // hyper returns a request only if it has written none of it.
    match err.take_message() {
        Some(request) => {
            debug!(error = describe(err.error()), "the request gets a new connection");
            Attempt::Unsent(request)
        }
        None => Attempt::Written(Err(Interruption::Server(Arc::new(err.into_error())))),
    }
}
