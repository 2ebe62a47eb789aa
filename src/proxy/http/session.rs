//! Serves the requests of one accepted connection, one after the other. Each request is admitted separately, so a kept
//! connection follows the leader.
//!
//! A session does not run inside hyper's service, because it has to go on after its client has gone.

use std::error::Error;
use std::rc::Rc;

use http_body_util::Either;
use hyper::body::{Bytes, Incoming};
use hyper::header::{HeaderValue, UPGRADE};
use hyper::{StatusCode, Version};
use tokio::sync::oneshot;
use tokio::time::timeout;
use tracing::debug;

use super::body::Relayed;
use super::exchange::{Interruption, Stage, Upload};
use super::headers;
use super::idle::{self, Expiry};
use super::inbox::{Inbox, Received, let_hyper_run};
use super::limits::HEAD_LIMIT;
use super::response::{self, Response};
use super::sending::{Sender, Sent};
use super::source::Source;
use super::wire::Wire;
use crate::clock;
use crate::proxy::admission::Route;
use crate::proxy::failure::{Cause, Failure, describe};
use crate::proxy::group::Phase;
use crate::proxy::log::Event;
use crate::proxy::router::Router;
use crate::proxy::settings::Port;
use crate::proxy::socket::DELIVERY_LIMIT;
use crate::proxy::upstream::{Cut, Upstream};

/// The sender of the requests.
#[derive(Debug)]
pub(super) enum Origin {
    /// A client on a proxy port, with its address for `X-Forwarded-For`.
    Client(HeaderValue),
    /// Another replica on the peer port, which has added that header already.
    Replica,
}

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
enum After {
    /// hyper decides whether another request may follow.
    KeepAlive,
    End(Ending),
}

/// The state of one accepted connection.
pub(super) struct Session<'a> {
    pub(super) router: &'a Router,
    pub(super) client: &'a Rc<Wire>,
    pub(super) port: Port,
    pub(super) origin: Origin,
    pub(super) source: Source,
}

impl Session<'_> {
    /// Serves requests until the connection has to end.
    pub(super) async fn run(mut self, inbox: &Inbox) -> Ending {
        let ending = loop {
            let received = match self.wait_while_idle(inbox).await {
                Ok(received) => received,
                Err(ending) => break ending,
            };
            // An idle connection does not need the memory of an exchange.
            if let After::End(ending) = Box::pin(self.serve_while_busy(received, inbox)).await {
                break ending;
            }
        };
        // A step-down must not wait for a client that is slow to read the rest.
        drop(self.source);
        let client = self.client;
        match ending {
            Ending::Linger => client.flushed().await,
            Ending::Reset => {
                let delivered = async {
                    client.flushed().await;
                    client.socket.sent().await;
                };
                if timeout(DELIVERY_LIMIT, delivered).await.is_err() {
                    debug!(client = %client.socket.address, "the last bytes of a broken response were not read in time");
                }
            }
            Ending::Close | Ending::Upgrade(..) => {}
        }
        ending
    }

    /// Serves requests for as long as they follow each other closely enough to share a connection to the app.
    async fn serve_while_busy(&mut self, mut received: Received, inbox: &Inbox) -> After {
        loop {
            if let After::End(ending) = self.serve(received).await {
                return After::End(ending);
            }
            // Pipelined requests are not sent for a client that could not get their responses.
            if self.client.socket.fault().is_some() {
                return After::End(Ending::Reset);
            }
            self.client.expect_message();
            match self.wait_with_connection(inbox).await {
                Some(next) => received = next,
                None => return After::KeepAlive,
            }
        }
    }

    /// Waits for the next request, but only while there is an unused connection to the app.
    async fn wait_with_connection(&mut self, inbox: &Inbox) -> Option<Received> {
        tokio::select! {
            biased;
            received = inbox.take() => received,
            () = self.source.expire() => None,
        }
    }

    async fn wait_while_idle(&mut self, inbox: &Inbox) -> Result<Received, Ending> {
        // A replica's call begins with a connection to the app.
        if let Some(received) = self.wait_with_connection(inbox).await {
            return Ok(received);
        }
        let expiry = tokio::select! {
            biased;
            received = inbox.take() => return received.ok_or(Ending::Linger),
            expiry = idle::expired(self.client, self.router) => expiry,
        };
        if expiry == Expiry::SlowHead {
            let error = format!("the request's head was not complete within {HEAD_LIMIT:?}");
            self.router.report(&self.bad_request(error), &self.client.socket);
        }
        Err(Ending::Close)
    }

    async fn serve(&mut self, Received { mut request, reply }: Received) -> After {
        if let Err(err) = headers::validate(&request) {
            return self.fail(&self.bad_request(err), reply);
        }
        let client_address = match &self.origin {
            Origin::Client(address) => Some(address),
            Origin::Replica => None,
        };
        headers::prepare_request(&mut request, client_address);
        let may_upgrade = request.headers().contains_key(UPGRADE);
        let sender = Sender { router: self.router, client: self.client, port: self.port, source: &mut self.source };
        let (sent, head) = match sender.send(request).await {
            Ok(sent) => sent,
            Err(failure) => return self.fail(&failure, reply),
        };
        match head {
            Ok(response) if response.status() != StatusCode::SWITCHING_PROTOCOLS => {
                self.relay(sent, response, reply).await
            }
            Ok(response) if may_upgrade => self.upgrade(sent, response, reply).await,
            Ok(_) => {
                sent.outgoing.upstream.note_unanswered_input();
                self.fail(&lost(&sent, "the app switched protocols although the request asked for no upgrade"), reply)
            }
            Err(interruption) => self.end_without_response(&sent, interruption, reply),
        }
    }

    /// Passes on a response, and keeps the connection to the app if the client's next request may use it.
    async fn relay(
        &mut self,
        sent: Sent,
        mut response: hyper::Response<Incoming>,
        reply: oneshot::Sender<Response>,
    ) -> After {
        let exchange = sent.exchange(self.client);
        let is_early = exchange.is_uploading();
        let is_last = headers::is_last_response(&response);
        let stage = if headers::is_event_stream(response.headers()) { Stage::EventStream } else { Stage::Body };
        headers::prepare_response(&mut response);
        // A client should stop an upload that the app will not read.
        if is_early && is_last || self.should_reconnect(&sent) {
            headers::announce_close(response.headers_mut());
        }
        let mut response = response.map(Relayed::new);
        response.body_mut().send_to(self.client);
        let download = response.body().progress();
        self.count_as_passed_on(&sent);
        respond(reply, response.map(Either::Left));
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
            return match exchange.finish_upload().await {
                Ok(Upload::Finished) => After::KeepAlive,
                Ok(Upload::GivenUp) => After::End(Ending::Linger),
                Err(cut) => {
                    self.abort(&sent, &Interruption::Cut(cut), Stage::Body);
                    After::End(Ending::Linger)
                }
            };
        }
        let is_half_closed = sent.outgoing.upstream.socket.is_half_closed();
        if !is_last && !is_half_closed && sent.version == Version::HTTP_11 {
            self.source.keep(sent.outgoing);
        }
        After::KeepAlive
    }

    /// Returns true if this response should be the last one on the accepted connection.
    fn should_reconnect(&self, sent: &Sent) -> bool {
        let admission = &sent.outgoing.upstream.admission;
        let is_leading = matches!(admission.route, Route::App(_)) && admission.group().phase() == Phase::Open;
        // A new connection takes a client to the leader, or gives a waiting client its turn. A call has one request.
        !is_leading || self.router.slots.is_contended() || matches!(self.origin, Origin::Replica)
    }

    async fn upgrade(
        &self,
        sent: Sent,
        mut response: hyper::Response<Incoming>,
        reply: oneshot::Sender<Response>,
    ) -> After {
        let address = sent.outgoing.upstream.socket.address;
        match sent.outgoing.upgrade().await {
            Ok((upstream, read_ahead)) => {
                self.router.context.metrics.requests(upstream.admission.outcome()).inc();
                headers::prepare_response(&mut response);
                respond(reply, response.map(|body| Either::Left(Relayed::new(body))));
                After::End(Ending::Upgrade(upstream, read_ahead))
            }
            Err(err) => self.fail(&Failure::new(Cause::ConnectionLost, address, err), reply),
        }
    }

    /// Ends a request that was sent, but got no response from the app.
    fn end_without_response(&self, sent: &Sent, interruption: Interruption, reply: oneshot::Sender<Response>) -> After {
        self.abort(sent, &interruption, Stage::Head);
        let server = &sent.outgoing.upstream.socket;
        let is_silent = sent.outgoing.wire.message_began().is_none();
        let like_the_app = if server.fault_before_fin().is_some() { Ending::Reset } else { Ending::Linger };
        match interruption {
            Interruption::ClientGone => {
                self.count_as_passed_on(sent);
                After::End(Ending::Reset)
            }
            // The app has answered the client's FIN by closing, as it would without the proxy.
            Interruption::Server(err) if is_silent && server.is_half_closed() => {
                debug!(address = %server.address, error = describe(&err), "request abandoned");
                self.count_as_passed_on(sent);
                After::End(like_the_app)
            }
            Interruption::Server(err) if is_silent && sent.is_close_passed_on() => {
                self.router.report(&lost(sent, err), &self.client.socket);
                After::End(like_the_app)
            }
            Interruption::Server(err) => self.fail(&lost(sent, err), reply),
            Interruption::Cut(cut) => self.fail(&lost(sent, cut), reply),
            Interruption::BadBody(err) => self.fail(&self.bad_request(err), reply),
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
            self.router.log.failure(Event::RequestFailed, &lost(sent, err), client);
        }
    }

    /// Responds in place of the app. hyper then closes the connection.
    fn fail(&self, failure: &Failure, reply: oneshot::Sender<Response>) -> After {
        self.router.report(failure, &self.client.socket);
        respond(reply, response::own(failure.cause));
        After::KeepAlive
    }

    fn count_as_passed_on(&self, sent: &Sent) {
        self.router.context.metrics.requests(sent.outgoing.upstream.admission.outcome()).inc();
    }

    fn bad_request(&self, error: impl Into<Box<dyn Error>>) -> Failure {
        Failure::new(Cause::BadRequest, self.port.listen_address(), error)
    }
}

fn lost(sent: &Sent, error: impl Into<Box<dyn Error>>) -> Failure {
    Failure::new(Cause::ConnectionLost, sent.outgoing.upstream.socket.address, error)
}

fn respond(reply: oneshot::Sender<Response>, response: Response) {
    // If hyper has given up the connection, it has reported why, and the dropped body reports its own end.
    drop(reply.send(response));
}
