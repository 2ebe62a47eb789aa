//! Gives a client the result of its request: the app's response, the way in which the app ended the connection, or a
//! response of the proxy's own.

use std::error::Error;
use std::rc::Rc;
use std::time::Duration;

use http_body_util::Either;
use hyper::body::{Bytes, Incoming};
use hyper::header::HeaderValue;
use hyper::{Response, Version};
use tracing::debug;

use super::body::Relayed;
use super::exchange::{Interruption, Stage, Upload};
use super::headers;
use super::inbox::let_hyper_run;
use super::response::{self, Close, Reply};
use super::sending::Sent;
use super::source::Source;
use super::wire::Wire;
use crate::clock::{self, Moment};
use crate::program::proxy::failure::{Cause, Failure, describe};
use crate::program::proxy::group::Phase;
use crate::program::proxy::log::Event;
use crate::program::proxy::router::Router;
use crate::program::proxy::settings::{Port, Protocol};
use crate::program::proxy::socket::Socket;
use crate::program::proxy::upstream::{Cut, Upstream};

/// The time for which a response that should be its connection's last waits for the rest of the request. It exceeds the
/// interval of a busy connection in `pace`, so a standby that has waited this long asks before its next request.
const UPLOAD_WAIT: Duration = Duration::from_millis(50);

/// The way in which the accepted connection has to end.
#[derive(Debug)]
pub(super) enum Ending {
    /// With a FIN after the last response.
    Linger,
    /// With a FIN at once, because it is idle.
    Close,
    /// With a reset, because a response is incomplete.
    Reset,
    /// As a stream, whose first bytes from the app have been read already.
    Upgrade(Upstream, Bytes),
}

/// The state of the accepted connection after a request.
#[derive(Debug)]
pub(super) enum After {
    /// hyper decides whether another request may follow.
    KeepAlive,
    End(Ending),
}

/// The sender of the requests.
#[derive(Debug)]
pub(super) enum Origin {
    /// A client on a proxy port, with its address for `X-Forwarded-For`.
    Client { address: HeaderValue, accepted_at: Moment },
    /// Another replica on the peer port, which has added that header already.
    Replica,
}

impl Origin {
    /// Creates the origin of a client's connection that has just been accepted.
    pub(super) fn client(socket: &Socket) -> Self {
        let address = HeaderValue::try_from(socket.address.ip().to_string()).expect("an IP address is a header value");
        Self::Client { address, accepted_at: clock::now() }
    }
}

/// The parts of a session that respond to a request.
pub(super) struct Responder<'a> {
    pub(super) router: &'a Router,
    pub(super) client: &'a Rc<Wire>,
    pub(super) port: Port,
    pub(super) origin: &'a Origin,
}

impl Responder<'_> {
    /// Passes on a response, and keeps the outgoing connection if the client's next request may use it.
    pub(super) async fn relay(
        &self,
        sent: Sent,
        mut response: Response<Incoming>,
        reply: Reply,
        source: &mut Source,
    ) -> After {
        let exchange = sent.exchange(self.client);
        let is_early = exchange.is_uploading();
        // The leader's `tcp` port admits a connection, and could not admit another request on it.
        let is_last =
            headers::is_last_response(&response) || sent.outgoing.upstream.peer_protocol() == Some(Protocol::Tcp);
        let is_upload_rejected = is_early && is_closed_by_app(&sent, &response);
        let stage = if headers::is_event_stream(response.headers()) { Stage::EventStream } else { Stage::Body };

        headers::prepare_response(&mut response);
        let is_reusable = !is_early && !is_last && sent.version == Version::HTTP_11;
        let should_reconnect = self.should_reconnect(&sent, is_reusable);
        if should_reconnect && !is_upload_rejected && !exchange.is_request_received() {
            Box::pin(exchange.await_request(UPLOAD_WAIT)).await;
        }

        // `Connection: close` makes curl and Node.js stop an upload, and report success. Only the app may ask for that.
        if is_upload_rejected || should_reconnect && exchange.is_request_received() {
            headers::announce_close(response.headers_mut());
        }
        if is_upload_rejected && matches!(self.origin, Origin::Replica) {
            headers::announce_close_by_app(response.headers_mut());
        }

        let mut response = response.map(Relayed::new);
        response.body_mut().send_to(self.client);
        // A client may read the response only after its upload, which must therefore go on.
        if !is_early {
            sent.outgoing.wire.read_for(self.client);
        }

        let download = response.body().progress();
        self.count_as_passed_on(&sent);
        reply.send(response.map(Either::Left));
        // Whatever happens next, the client gets the head. After a reset without one, curl would repeat the request.
        let_hyper_run().await;

        if let Err(interruption) = exchange.relay_body(&download, stage).await {
            self.abort(&sent, &interruption, stage);
            if let Interruption::Server(err) | Interruption::BadBody(err) = interruption {
                self.log_broken_response(&sent, err, stage);
            }
            return After::End(Ending::Reset);
        }

        if is_early {
            let upload = exchange.finish_upload().await;
            // The response came first, so it does not show that the app has read the rest.
            sent.outgoing.upstream.note_unanswered_input();
            return match upload {
                // A client that is never idle would otherwise stay until the exit cuts one of its uploads.
                Ok(Upload::Finished) if self.is_stopping_for_client() => After::End(Ending::Linger),
                Ok(Upload::Finished) => After::KeepAlive,
                Ok(Upload::GivenUp) => After::End(Ending::Linger),
                Err(cut) => {
                    self.abort(&sent, &Interruption::Cut(cut), Stage::Body);
                    After::End(Ending::Linger)
                }
            };
        }

        if is_reusable && !sent.outgoing.upstream.socket.is_half_closed() {
            source.keep(sent.outgoing);
        }
        After::KeepAlive
    }

    /// Returns true if this response should be the last one on the accepted connection. `is_reusable` is about the
    /// outgoing one.
    fn should_reconnect(&self, sent: &Sent, is_reusable: bool) -> bool {
        let is_ending = sent.outgoing.upstream.admission.group().phase() != Phase::Open;
        let needs_new_route = match self.origin {
            Origin::Client { accepted_at, .. } => sent.is_forwarded() && self.router.should_redirect(*accepted_at),
            // An open connection would admit the next request, for which there is no connection to the app.
            Origin::Replica => !is_reusable,
        };
        // A new connection takes a client to the leader, or gives a waiting client its turn.
        is_ending || needs_new_route || self.router.slots.is_contended()
    }

    fn is_stopping_for_client(&self) -> bool {
        matches!(self.origin, Origin::Client { .. }) && self.router.accepted.phase() != Phase::Open
    }

    /// Passes on a 101, after which the connection is a stream.
    pub(super) async fn upgrade(&self, sent: Sent, mut response: Response<Incoming>, reply: Reply) -> After {
        let address = sent.outgoing.upstream.socket.address;
        match sent.outgoing.upgrade().await {
            Ok((upstream, read_ahead)) => {
                self.router.context.metrics.requests(upstream.admission.outcome()).inc();
                headers::prepare_response(&mut response);
                reply.send(response.map(|body| Either::Left(Relayed::new(body))));
                After::End(Ending::Upgrade(upstream, read_ahead))
            }
            Err(err) => self.fail(&Failure::new(Cause::ConnectionLost, address, err), reply),
        }
    }

    /// Ends a request that was sent, but got no response from the app.
    pub(super) fn end_without_response(&self, sent: &Sent, interruption: Interruption, reply: Reply) -> After {
        self.abort(sent, &interruption, Stage::Head);

        let server = &sent.outgoing.upstream.socket;
        let is_silent = sent.outgoing.wire.message_began().is_none();
        let close = if server.fault_before_fin().is_some() { Close::Reset } else { Close::Fin };
        match interruption {
            Interruption::ClientGone => {
                self.count_as_passed_on(sent);
                After::End(Ending::Reset)
            }
            // The app has answered the client's FIN by closing, as it would without the proxy.
            Interruption::Server(err) if is_silent && server.is_half_closed() => {
                debug!(address = %server.address, error = describe(&err), "request abandoned");
                self.count_as_passed_on(sent);
                like_the_app(close)
            }
            Interruption::Server(err) if is_silent && sent.is_close_passed_on() => {
                self.pass_on_close(&sent.lost(err), close, reply)
            }
            Interruption::Server(err) => self.fail(&sent.lost(err), reply),
            Interruption::Cut(cut) => self.fail(&sent.lost(cut), reply),
            Interruption::BadBody(err) => self.fail(&Failure::bad_request(self.port, err), reply),
        }
    }

    /// Ends a request without a response, as the app has done, so that the client retries it.
    pub(super) fn pass_on_close(&self, failure: &Failure, close: Close, reply: Reply) -> After {
        self.router.report(failure, &self.client.socket);
        match self.origin {
            Origin::Client { .. } => like_the_app(close),
            Origin::Replica => {
                reply.send(close.report());
                After::KeepAlive
            }
        }
    }

    /// Prepares the reset of an unfinished request's connection, and accounts for the work that the app may still do.
    fn abort(&self, sent: &Sent, interruption: &Interruption, stage: Stage) {
        let upstream = &sent.outgoing.upstream;
        upstream.socket.reset_on_drop();
        upstream.note_unanswered_input();
        // The reset tells the app that the client has gone, which is input too.
        if matches!(
            interruption,
            Interruption::ClientGone | Interruption::Cut(Cut::AbandonedTooLong | Cut::DiscardLimit)
        ) {
            upstream.admission.note_unanswered_input(clock::now());
        }

        let Interruption::Cut(cut) = interruption else { return };
        let event = if stage == Stage::EventStream { Event::StreamClosed } else { Event::RequestCut };
        self.router.log.error(event, upstream.socket.address, cut, Some(self.client.socket.address));
        if event == Event::RequestCut {
            self.router.context.metrics.cut.inc();
            if *cut == Cut::StepDown {
                upstream.admission.group().cut_requests.update(|count| count + 1);
            }
        }
    }

    fn log_broken_response(&self, sent: &Sent, err: impl Error + 'static, stage: Stage) {
        let upstream = &sent.outgoing.upstream;
        let client = self.client.socket.address;
        if upstream.socket.is_half_closed() {
            debug!(address = %upstream.socket.address, error = describe(&err), "request abandoned");
        } else if stage == Stage::EventStream {
            // On a standby, this is how the leader's step-down ends a stream.
            self.router.log.error(Event::StreamClosed, upstream.socket.address, &err, Some(client));
        } else {
            self.router.log.failure(Event::RequestFailed, &sent.lost(err), client);
        }
    }

    /// Responds in place of the app. hyper then closes the connection.
    pub(super) fn fail(&self, failure: &Failure, reply: Reply) -> After {
        self.router.report(failure, &self.client.socket);
        reply.send(response::own(failure.cause));
        After::KeepAlive
    }

    fn count_as_passed_on(&self, sent: &Sent) {
        self.router.context.metrics.requests(sent.outgoing.upstream.admission.outcome()).inc();
    }
}

/// Returns true if the app has announced that it closes its connection after this response.
fn is_closed_by_app(sent: &Sent, response: &Response<Incoming>) -> bool {
    if sent.is_answered_by_replica() { headers::is_closing_at_leader(response) } else { headers::is_closing(response) }
}

const fn like_the_app(close: Close) -> After {
    After::End(match close {
        Close::Fin => Ending::Linger,
        Close::Reset => Ending::Reset,
    })
}
