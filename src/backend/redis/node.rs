//! IO for one Redis node.
//!
//! The core's [`Link`] decides when to connect and which request to write on which connection. This module performs
//! those actions and reports the results, without blocking.

mod connection;
mod credentials;
mod dial;
mod erase;
mod handshake;
mod opening;
pub(crate) mod probe;
mod publish;
pub(crate) mod replication;
pub(crate) mod request;
mod resolver;
mod role;
mod settings;
pub(crate) mod subscription;
mod tls;
pub(crate) mod usage;
mod wire;

use std::collections::VecDeque;
use std::sync::Arc;
use std::task::{Context, Poll};

use tokio::sync::{mpsc, watch};
use tracing::debug;

use crate::backend::lock::{LockId, Locks};
use crate::backend::redis::error::Failure;
use crate::backend::redis::script::Scripts;
use crate::clock::{self, Moment, millis};
use redleader_core::link::{Action, Connected, Link, Peer};
use redleader_core::reply::{Kind, NodeEvent, NodeIndex, Op, Outcome, Reply};

use connection::{Connection, Incoming};
pub(crate) use dial::Reached;
pub(crate) use erase::erase;
use opening::{Opened, Opening};
use publish::{Publication, Publisher};
use replication::ReplicationCheck;
pub(crate) use request::ClientEvent;
use request::{ErrorDetail, PlainReply, Requester, Tag};
use resolver::Fallback;
pub use settings::{NodeSettings, Password, TlsFiles};
pub(crate) use tls::{TlsFileError, TlsFileFault};

/// Reading pauses after this many events, so that their locks make progress during a burst of replies.
const MAX_UNHANDLED: usize = 64;

/// One node's link and sockets.
pub(crate) struct Node {
    /// The connection state machine. Call [`Self::perform_actions`] after each input.
    pub(crate) link: Link<Tag>,
    /// True if the link has requested a connect, which only the polling task can start.
    pub(crate) wants_dial: bool,
    /// True if a connect has succeeded since the client last reset this.
    pub(crate) has_new_connection: bool,
    /// True if plain locks use the node. The connection is then kept even if the node cannot vote in elections.
    pub(crate) serves_plain: bool,
    pub(crate) replication: ReplicationCheck,
    pub(crate) settings: NodeSettings,
    /// The address of the last successful connect.
    pub(crate) reached: watch::Sender<Option<Reached>>,
    /// The handle with which the subscription publishes its answers.
    pub(crate) publisher: Publisher,
    publications: mpsc::Receiver<Publication>,
    index: NodeIndex,
    name: String,
    opening: Opening,
    connections: Vec<Connection>,
    last_failure: ErrorDetail,
}

impl Node {
    /// Creates a disconnected node.
    pub(crate) fn new(index: NodeIndex, settings: NodeSettings) -> Self {
        let (publisher, publications) = Publisher::channel();
        Self {
            link: Link::new(index, settings.node_timeout),
            wants_dial: false,
            has_new_connection: false,
            serves_plain: false,
            replication: ReplicationCheck::Over,
            reached: watch::Sender::new(None),
            publisher,
            publications,
            index,
            name: settings.url.name(),
            settings,
            opening: Opening::default(),
            connections: Vec::new(),
            last_failure: None,
        }
    }

    /// Performs the link's pending actions. Writes are buffered until [`Self::flush`].
    pub(crate) fn perform_actions(&mut self, events: &mut VecDeque<ClientEvent>) {
        while let Some(action) = self.link.poll_action() {
            match action {
                Action::Dial => self.wants_dial = true,
                Action::Write(id, what, tag) => {
                    let is_replaced = self.link.current() != Some(id);
                    if let Some(connection) = self.connections.iter_mut().find(|connection| connection.id == id) {
                        connection.write(&what, &tag, is_replaced);
                    }
                }
                Action::Close(id) => self.connections.retain(|connection| connection.id != id),
                Action::Reply(reply, tag) => events.push_back(self.route_reply(reply, tag.requester)),
                Action::Report(event) => events.push_back(self.report(None, event)),
                Action::Silent(event, tag) => {
                    debug!(node = self.name, "nothing is heard on the connection: it is replaced");
                    self.last_failure = None;
                    if let Requester::Lock(lock, _) = tag.requester {
                        events.push_back(self.report(Some(lock), event));
                    }
                }
            }
        }
    }

    /// Writes the buffered requests. If a socket is full, `cx` is woken when it becomes writable.
    pub(crate) fn flush(&mut self, cx: &mut Context<'_>) {
        for connection in &mut self.connections {
            // The next read reports any error.
            let _ = connection.poll_flush(cx);
        }
    }

    /// Handles the timeouts that are due at `now`.
    pub(crate) fn handle_timeout(&mut self, now: Moment, locks: &Locks, events: &mut VecDeque<ClientEvent>) {
        // Only a handshake repeats the check. It needs no timer, because an election keeps checking its lock.
        if self.replication.has_failed() && !locks.is_empty() && self.opening.began + self.settings.redial <= now {
            self.link.refresh(now);
        }

        self.link.handle_timeout(now);
        self.perform_actions(events);

        let redial = self.settings.redial;
        if let Some(current) = self.current_mut() {
            current.handle_timeout(now, redial, !locks.is_empty());
        }
    }

    /// Returns the time at which [`Self::handle_timeout`] must be called next.
    pub(crate) fn poll_timeout(&self) -> Option<Moment> {
        let connection_timeout = self.current().map(Connection::poll_timeout);
        connection_timeout.into_iter().chain(self.link.poll_timeout()).min()
    }

    /// Reads replies and advances a pending connect. Unless `events` is full, `cx` is woken when there is more to do.
    pub(crate) fn poll(&mut self, cx: &mut Context<'_>, locks: &Locks, events: &mut VecDeque<ClientEvent>) {
        while (events.len() < MAX_UNHANDLED && self.read(cx)) || self.dial(cx, locks, events) {
            self.perform_actions(events);
        }

        while let Poll::Ready(Some(publication)) = self.publications.poll_recv(cx) {
            // Without a connection, the dropped receipt reports the failure.
            if let Some(current) = self.current_mut() {
                current.publish(publication);
            }
        }

        self.flush(cx);
    }

    /// Wraps a node event for one lock, or for all if `lock` is `None`, and attaches the error detail.
    pub(crate) fn report(&self, lock: Option<LockId>, event: NodeEvent) -> ClientEvent {
        let detail = if let NodeEvent::Down { kind, .. } = event { self.detail(kind) } else { None };
        ClientEvent::Node(lock, event, detail)
    }

    /// Returns the connection for new requests, which is the newest, or `None` while the link has none.
    fn current(&self) -> Option<&Connection> {
        if self.link.current().is_some() { self.connections.last() } else { None }
    }

    fn current_mut(&mut self) -> Option<&mut Connection> {
        if self.link.current().is_some() { self.connections.last_mut() } else { None }
    }

    /// Wraps a reply for its requester, and attaches the error detail.
    fn route_reply(&self, reply: Reply, requester: Requester) -> ClientEvent {
        let mut detail = None;
        if let Outcome::Failed(kind) = reply.outcome {
            detail = self.detail(kind);
            self.log_failed_request(&reply, kind, detail.as_deref());
        }

        match requester {
            Requester::Lock(lock, _) => ClientEvent::Reply(lock, reply, detail),
            Requester::Plain(listener) => ClientEvent::Plain(PlainReply { listener, reply }),
        }
    }

    /// Logs a failed request, unless it failed immediately.
    fn log_failed_request(&self, reply: &Reply, kind: Kind, detail: Option<&Failure>) {
        if reply.received <= reply.sent {
            return;
        }

        let text = detail.map(|failure| failure.text.as_str());
        let elapsed_ms = millis(reply.received.since(reply.sent));
        let message = if kind == Kind::Timeout { "a request timed out" } else { "no vote" };
        debug!(node = self.name, op = reply.op.as_str(), kind = kind.as_str(), elapsed_ms, text, "{message}");
    }

    /// Returns the last failure if it is of this kind. Otherwise its text describes a different error.
    fn detail(&self, kind: Kind) -> ErrorDetail {
        self.last_failure.clone().filter(|failure| failure.kind == kind)
    }

    /// Passes the next value from any connection to the link. Returns false if none is ready.
    fn read(&mut self, cx: &mut Context<'_>) -> bool {
        let next = |connection: &mut Connection| match connection.poll_read(cx, &self.link) {
            Poll::Ready(incoming) => Some((connection.id, incoming)),
            Poll::Pending => None,
        };
        let Some((id, incoming)) = self.connections.iter_mut().find_map(next) else { return false };

        let now = clock::now();
        match incoming {
            Incoming::Answer(response, detail) => {
                if detail.is_some() {
                    self.last_failure = detail;
                }
                self.link.handle_answer(now, id, response, true);
            }
            Incoming::OtherServer(response) => {
                let text = "a different server now answers on this connection, as after a failover";
                self.note_closed(Failure::new(Kind::Connect, text));
                match response {
                    Some(response) => self.link.handle_answer(now, id, response, false),
                    None => self.link.close(now, id, Kind::Connect),
                }
            }
            Incoming::Evicts(evicts) => self.link.handle_evicts(now, id, evicts),
            Incoming::Other => self.link.handle_heard(now, id),
            Incoming::Closed(failure) => {
                self.link.handle_closed(now, id, failure.kind);
                self.note_closed(failure);
            }
        }
        true
    }

    fn note_closed(&mut self, failure: Failure) {
        debug!(node = self.name, kind = failure.kind.as_str(), text = failure.text, "connection closed");
        self.last_failure = Some(Arc::new(failure));
    }

    /// Starts or polls a connect, and passes its result to the link. Returns true if the connect has finished.
    fn dial(&mut self, cx: &mut Context<'_>, locks: &Locks, events: &mut VecDeque<ClientEvent>) -> bool {
        if std::mem::take(&mut self.wants_dial) {
            // The handshake uses the keys of a lock, so that a missing ACL permission is detected immediately.
            let scripts = locks.any().cloned().unwrap_or_else(Scripts::plain);
            self.opening.begin(self.settings.clone(), scripts, self.dns_fallback());
        }

        let Poll::Ready(opened) = self.opening.poll(cx) else { return false };
        let now = clock::now();
        let took = now.since(self.opening.began);
        let op = Op::Connect.as_str();
        let elapsed_ms = millis(took);

        if let Err(failure) = self.handle_opened(now, opened) {
            let kind = failure.kind;
            debug!(node = self.name, op, kind = kind.as_str(), elapsed_ms, text = failure.text, "no connection");
            self.last_failure = Some(Arc::new(failure));
            self.link.handle_dial_failed(now, kind);
        } else {
            debug!(node = self.name, op, elapsed_ms, "connected");
            events.push_back(ClientEvent::Connected(self.index, took));
        }
        true
    }

    /// Returns the working connection's address if the next connect only renews that connection, so that a DNS outage
    /// deposes no leader (protocol rule 29).
    fn dns_fallback(&self) -> Option<Fallback> {
        let max_age = self.settings.max_connection_age?;
        self.link.current()?;
        let Some(Reached::Tcp(address)) = *self.reached.borrow() else { return None };

        // The rest of the connect needs time too, and the new connection ages from the start of the lookup.
        let after = (self.settings.connect_timeout / 2).min(max_age / 4);
        Some(Fallback { address, after })
    }

    /// Adds a new connection and reports it to the link. Fails if the connect has failed, or the server is unusable.
    fn handle_opened(&mut self, now: Moment, opened: Opened) -> Result<(), Failure> {
        let (wire, reached, server) = opened?;

        // A server that hides its failovers cannot vote in elections, but plain locks can still use it.
        let fault = if server.hides_failover {
            let failure = Failure::new(Kind::UnseenFailover, "INFO shows no master_replid");
            if !self.serves_plain {
                return Err(failure);
            }
            Some(failure)
        } else {
            self.replication.examine(&server)
        };
        let unfit = fault.as_ref().map(|failure| failure.kind);
        self.last_failure = fault.map(Arc::new);

        let id = self.connections.last().map_or(0, |last| last.id + 1);
        let peer = Peer { run: server.run, replid: server.replid, evicts: server.evicts, unfit, trip: server.trip };
        self.connections.push(Connection::new(now, id, wire, server, self.settings.redial));
        let connected = self.link.handle_connected(now, id, peer);
        self.has_new_connection = true;

        // Reconnect the subscription too, unless nothing has failed, and the server and its address are the same.
        self.reached.send_if_modified(|known| {
            let is_other_address = known.as_ref() != Some(&reached);
            *known = Some(reached);
            match connected {
                Connected::Anew => true,
                Connected::Replacement => is_other_address,
                // Renewals may alternate between the addresses of one server, which is no reason to reconnect.
                Connected::Renewal => false,
            }
        });
        Ok(())
    }
}
