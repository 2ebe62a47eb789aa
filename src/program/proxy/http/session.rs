//! Serves the requests of one accepted connection, one after the other. Each request is admitted separately, so a kept
//! connection follows the leader.
//!
//! A session does not run inside hyper's service, because it has to go on after its client has gone.

use std::rc::Rc;

use hyper::StatusCode;
use hyper::header::UPGRADE;
use tracing::debug;

use super::headers;
use super::idle::{self, Expiry};
use super::inbox::{Inbox, Received};
use super::limits::HEAD_LIMIT;
use super::peer;
use super::responding::{After, Ending, Origin, Responder};
use super::response::{self, Close};
use super::sending::Sender;
use super::source::Source;
use super::wire::Wire;
use crate::program::proxy::delivery::{self, Output};
use crate::program::proxy::failure::{Cause, Failure, describe};
use crate::program::proxy::router::Router;
use crate::program::proxy::settings::Port;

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
                if delivery::wait(&client.socket, Output::Broken, delivered).await.is_err() {
                    debug!(client = %client.socket.address, "the end of a broken response was not read in time");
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
            () = self.source.expire(self.client) => None,
        }
    }

    async fn wait_while_idle(&mut self, inbox: &Inbox) -> Result<Received, Ending> {
        // A replica's connection begins with a connection to the app.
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
            self.router.report(&Failure::bad_request(self.port, error), &self.client.socket);
        }
        Err(Ending::Close)
    }

    async fn serve(&mut self, received: Received) -> After {
        let is_replica = matches!(self.origin, Origin::Replica);
        let peer = match &mut self.source {
            Source::Peer(peer) if is_replica && peer::is_admission_request(&received.request) => peer,
            Source::Peer(_) | Source::Router(_) => return self.pass_on(received).await,
        };
        let reply = received.reply;
        match peer.admit(self.router, self.port).await {
            Ok(()) => reply.send(response::empty(peer::ADMITTED)),
            Err(err) => {
                debug!(error = describe(&err), "another request of a standby is not admitted");
                reply.send(response::own(Cause::LeaderUnavailable));
            }
        }
        After::KeepAlive
    }

    async fn pass_on(&mut self, Received { mut request, reply }: Received) -> After {
        let Self { router, client, port, .. } = *self;
        let responder = Responder { router, client, port, origin: &self.origin };
        if let Err(err) = headers::validate(&request) {
            return responder.fail(&Failure::bad_request(port, err), reply);
        }

        let client_address = match &self.origin {
            Origin::Client { address, .. } => Some(address),
            Origin::Replica => None,
        };
        headers::prepare_request(&mut request, client_address, router.context.settings.forwarded_for);
        let may_upgrade = request.headers().contains_key(UPGRADE);

        let sender = Sender { router, client, port, source: &mut self.source };
        let (sent, head) = match sender.send(request).await {
            Ok(sent) => sent,
            Err(failure) => return responder.fail(&failure, reply),
        };

        if let Ok(response) = &head
            && sent.is_answered_by_replica()
            && let Some(close) = Close::reported_in(response)
        {
            return responder.pass_on_close(&sent.lost("the app has closed a reused connection"), close, reply);
        }
        match head {
            Ok(response) if response.status() != StatusCode::SWITCHING_PROTOCOLS => {
                responder.relay(sent, response, reply, &mut self.source).await
            }
            Ok(response) if may_upgrade => responder.upgrade(sent, response, reply).await,
            Ok(_) => {
                sent.outgoing.upstream.note_unanswered_input();
                responder
                    .fail(&sent.lost("the app switched protocols although the request asked for no upgrade"), reply)
            }
            Err(interruption) => responder.end_without_response(&sent, interruption, reply),
        }
    }
}
