//! The state machine for the connections to one Redis node: request ordering, timeouts and reconnects (protocol rules
//! 14 to 16, and 29).
//!
//! All locks of a process share one pipelined connection, on which requests and answers keep their order. Every request
//! gets exactly one reply. The caller owns the sockets. After each input it performs all actions from
//! [`Link::poll_action`], and it calls [`Link::handle_timeout`] at [`Link::poll_timeout`].

mod connection;
mod duplicates;
mod pending;
mod waiting;

use std::collections::VecDeque;
use std::time::Duration;

use crate::moment::Moment;
use crate::reply::{AttemptId, Kind, NodeEvent, NodeIndex, NodeRequest, Op, Operation, Outcome, Reply, RunId};
use connection::{Connection, Flight, IDLE_CAPACITY};
pub use connection::{ConnectionId, Peer};
pub use duplicates::Duplicates;
use pending::Lane;
pub use pending::{LockIndex, Pending};
use waiting::Waiting;

/// The maximum number of queued releases per lock. A node with this many is hung, and the oldest release is the least
/// useful.
const MAX_RELEASES: usize = 4;
/// The number of unanswered requests at which the node counts as unavailable. Requests of plain locks then fail instead
/// of queueing.
const MAX_BACKLOG: usize = 65_536;
/// The maximum number of replaced connections that stay open.
const MAX_REPLACED: usize = 2;
/// The minimum time between dials after a failure, because thousands of locks may send requests to the node.
const MIN_DIAL_PAUSE: Duration = Duration::from_millis(10);
/// A connection is renewed after this fraction (1/N) of its maximum age. That is less than the default extend interval,
/// so each extend opens the connection for the next one, and none waits for a handshake.
const RENEWAL_DIVISOR: u32 = 3;

/// The connections to one node, and the requests that wait for them. `T` is the caller's tag on a request.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Link<T> {
    node: NodeIndex,
    /// The minimum time for which a replaced connection stays open.
    linger: Duration,
    /// The longest pause between two dials, or `None` until a lock needs the node.
    redial: Option<Duration>,
    /// The open connections, oldest first. The last is the current connection, unless it was replaced too.
    connections: Vec<Connection<T>>,
    waiting: Waiting<T>,
    /// The live attempt or leadership of each lock, or 0.
    live: Vec<AttemptId>,
    /// The maximum age of a connection for each lock's acquires and extends. Empty unless this is a single Redis node.
    max_ages: Vec<Option<Duration>>,
    is_dialling: bool,
    dialled_at: Moment,
    /// The error that explains why there is no current connection, or why it could not be renewed.
    failure: Option<Kind>,
    /// The server run that closed the last connection while it was idle.
    closed_idle: Option<RunId>,
    last_event: Option<NodeEvent>,
    actions: VecDeque<Action<T>>,
}

/// The relation of a new connection to the previous one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Connected {
    /// It is the first one, follows a failure, or has reached another server.
    Anew,
    /// It replaces an idle or working connection to the same server.
    Replacement,
    /// It does so only because the previous one is too old to vote (rule 29).
    Renewal,
}

/// An action that the caller must perform.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Action<T> {
    /// Connect, then call [`Link::handle_connected`] or [`Link::handle_dial_failed`].
    Dial,
    /// Write a request after the earlier requests on this connection.
    Write(ConnectionId, Operation, T),
    /// Close this connection.
    Close(ConnectionId),
    /// Deliver the single reply to a request.
    Reply(Reply, T),
    /// Report this event to every lock.
    Report(NodeEvent),
    /// Report this event only to the lock whose request found the connection silent. No request of another lock has
    /// failed.
    Silent(NodeEvent, T),
}

/// The effect of an answer on its request.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Response<T> {
    /// The request is done.
    Done(Outcome),
    /// The node needs the request in another form. It is written again on the same connection, with this tag.
    Again(T),
}

/// The age of a connection, relative to the limit for one request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Age {
    Fresh,
    /// The connection takes the request, while its successor is opened.
    DueForRenewal,
    /// The request needs a new connection.
    TooOld,
}

impl<T: Clone> Link<T> {
    /// Creates a link without a connection.
    #[must_use]
    pub fn new(node: NodeIndex, node_timeout: Duration) -> Self {
        Self {
            node,
            linger: node_timeout,
            redial: None,
            connections: Vec::new(),
            waiting: Waiting::new(),
            live: Vec::new(),
            max_ages: Vec::new(),
            is_dialling: false,
            dialled_at: Moment::default(),
            failure: None,
            closed_idle: None,
            last_event: None,
            actions: VecDeque::new(),
        }
    }

    /// Keeps a connection open from now on. A lost connection is redialled at each request, and after `redial` at the
    /// latest.
    pub fn keep_open(&mut self, now: Moment, redial: Duration) {
        if self.redial.replace(redial).is_none() {
            self.dial(now);
        }
    }

    /// Writes a lock's acquires and extends only on a connection whose dial began at most `max_age` ago, because the
    /// address may lead to another server by now (rule 29).
    pub fn limit_age(&mut self, lock: LockIndex, max_age: Duration) {
        self.max_ages.resize(self.max_ages.len().max(lock + 1), None);
        self.max_ages[lock] = Some(max_age);
    }

    /// Returns true if the link routinely replaces working connections, because a lock limits their age.
    const fn renews_connections(&self) -> bool {
        !self.max_ages.is_empty()
    }

    /// Sets a lock's live attempt or leadership. Acquires and extends of any other attempt are no longer written.
    pub fn set_live(&mut self, now: Moment, lock: LockIndex, attempt: Option<AttemptId>) {
        self.live.resize(self.live.len().max(lock + 1), 0);
        self.live[lock] = attempt.unwrap_or(0);

        while let Some(over) = self.waiting.take_if(&Lane::Round(lock), |round| round.is_over(&self.live)) {
            self.reply(over, now, now, Outcome::Unsent);
        }
    }

    /// Writes or queues a request.
    pub fn ask(&mut self, now: Moment, pending: Pending<T>) {
        while let Some(older) = self.waiting.take_if(&pending.lane, |older| pending.supersedes(older)) {
            self.reply(older, now, now, Outcome::Unsent);
        }

        if matches!(pending.lane, Lane::Release(_))
            && self.waiting.in_lane(&pending.lane).count() >= MAX_RELEASES
            && let Some(oldest) = self.waiting.take_if(&pending.lane, |_| true)
        {
            self.reply(oldest, now, now, Outcome::Failed(Kind::Timeout));
        }

        // A request without a connection would dial again, so directly after a failure it gets the same error.
        if let Some(kind) = self.failure
            && !self.is_dialling
            && now < self.dialled_at + MIN_DIAL_PAUSE
            && self.route(&pending).is_none()
        {
            return self.reply(pending, now, now, Outcome::Failed(kind));
        }

        self.write_or_wait(now, pending);
    }

    /// Handles a successful dial. Returns how the new connection relates to the previous one.
    pub fn handle_connected(&mut self, now: Moment, id: ConnectionId, peer: Peer) -> Connected {
        let is_renewal = self.renews_connections() && self.current().is_some();
        self.is_dialling = false;
        self.failure = None;

        let node = self.node;
        let Peer { run, replid, evicts, .. } = peer;
        let closed_idle = self.closed_idle.take();
        if closed_idle.is_some_and(|before| before != run) {
            // The idle connection ended because of a restart.
            self.report(NodeEvent::Down { node, kind: Kind::Connect });
        }

        // A renewal that finds the same server must not wake the locks, of which there may be thousands.
        let event = match peer.unfit {
            Some(kind) => NodeEvent::Down { node, kind },
            None => NodeEvent::Up { node, run, replid, evicts },
        };
        if !is_renewal || self.last_event.as_ref() != Some(&event) {
            self.report(event);
        }

        // The server may never read the replaced connections again (rule 15).
        let releases: Vec<_> = self.connections.iter_mut().flat_map(|old| old.take_repeatable(now)).collect();

        // After `refresh`, the previous connection has served until now.
        let refreshed = self.peer().map(|before| before.run);
        if refreshed.is_some() {
            self.retire_current(now);
        }

        // An unused time is left out, so that the model checker recognises equivalent states as equal.
        let dialled_at = if self.renews_connections() { self.dialled_at } else { Moment::default() };
        self.connections.push(Connection::new(id, peer, dialled_at));
        for pending in releases.into_iter().chain(self.waiting.take_all()) {
            self.write_or_wait(now, pending);
        }

        if closed_idle.or(refreshed) != Some(run) {
            Connected::Anew
        } else if is_renewal {
            Connected::Renewal
        } else {
            Connected::Replacement
        }
    }

    /// Handles a failed dial, and fails the requests that waited for it.
    pub fn handle_dial_failed(&mut self, now: Moment, kind: Kind) {
        self.is_dialling = false;
        if self.current().is_some() {
            // Only a refresh has failed, and the connection that it would have replaced still works.
            return self.handle_renewal_failed(now, kind);
        }

        self.failure = Some(kind);
        self.closed_idle = None;

        for pending in self.waiting.take_all() {
            self.reply(pending, now, now, Outcome::Failed(kind));
        }

        self.report(NodeEvent::Down { node: self.node, kind });
    }

    /// Fails the requests for which the current connection is too old.
    fn handle_renewal_failed(&mut self, now: Moment, kind: Kind) {
        if !self.renews_connections() {
            return;
        }

        self.failure = Some(kind);
        let current = self.connections.len() - 1;
        for pending in self.waiting.take_all() {
            if self.age_for(now, current, &pending) == Age::TooOld {
                self.reply(pending, now, now, Outcome::Failed(kind));
            } else {
                self.waiting.push(pending);
            }
        }
    }

    /// Handles the answer to the oldest request on a connection. The answer counts only if it comes from the server
    /// that the connection was made to, because another server may lack a grant (rule 2).
    pub fn handle_answer(&mut self, now: Moment, id: ConnectionId, response: Response<T>, is_same_server: bool) {
        if !is_same_server {
            return self.close(now, id, Kind::Connect);
        }

        let Some(at) = self.position(id) else { return };
        let Some(Flight { pending, sent, is_awaited, .. }) = self.connections[at].pop(now) else { return };
        let lane = pending.lane.clone();

        match response {
            // The request has timed out or was resent, and must not get a second reply.
            _ if !is_awaited => {}
            Response::Again(tag) => self.write(now, at, Pending { tag, ..pending }),
            Response::Done(Outcome::Failed(kind)) if needs_new_connection(kind) => {
                self.reply(pending, sent, now, Outcome::Failed(kind));
                self.close(now, id, kind);
            }
            Response::Done(outcome) => self.reply(pending, sent, now, outcome),
        }

        // Even an answer that came too late frees the lane for the next request of its lock.
        if let Some((_, next)) = self.waiting.in_lane(&lane).next()
            && let Some(at) = self.route(next)
            && let Some(next) = self.waiting.take_if(&lane, |_| true)
        {
            self.write(now, at, next);
        }
    }

    /// Records that data other than a complete answer arrived, so the connection is not silent.
    pub fn handle_heard(&mut self, now: Moment, id: ConnectionId) {
        if let Some(at) = self.position(id) {
            self.connections[at].last_received = now;
        }
    }

    /// Updates whether the server may evict keys, which can change while the connection stays open.
    pub fn handle_evicts(&mut self, now: Moment, id: ConnectionId, evicts: bool) {
        self.handle_heard(now, id);

        if self.current() == Some(id)
            && let Some(NodeEvent::Up { node, run, replid, evicts: before }) = self.last_event
            && evicts != before
        {
            self.report(NodeEvent::Up { node, run, replid, evicts });
        }
    }

    /// Handles a closed connection. Servers close idle connections, which is not reported if the next dial finds the
    /// same server.
    pub fn handle_closed(&mut self, now: Moment, id: ConnectionId, kind: Kind) {
        let may_be_idle = kind == Kind::Connect && self.current() == Some(id);
        let Some(idle) = self.connections.pop_if(|current| may_be_idle && current.flights.is_empty()) else {
            return self.close(now, id, kind);
        };

        self.closed_idle = Some(idle.peer.run);
        self.actions.push_back(Action::Close(id));
        self.dial(now);
    }

    /// Runs the timers that are due. A timeout fails only its own request (rule 16).
    pub fn handle_timeout(&mut self, now: Moment) {
        while let Some(pending) = self.waiting.take_expired(now) {
            // While reconnecting, fail a round with the original connection error instead of a timeout.
            let kind = match pending.lane {
                Lane::Round(_) | Lane::Plain(_) => self.failure.unwrap_or(Kind::Timeout),
                Lane::Release(_) => Kind::Timeout,
            };
            self.reply(pending, now, now, Outcome::Failed(kind));
        }

        for at in 0..self.connections.len() {
            while let Some((pending, sent)) = self.connections[at].take_expired(now) {
                self.reply(pending, sent, now, Outcome::Failed(Kind::Timeout));
            }
        }

        while let Some(id) = self.connections.iter().find(|old| old.is_finished(now)).map(|old| old.id) {
            self.close(now, id, Kind::Timeout);
        }

        if let Some(tag) = self.connections.last_mut().and_then(|current| current.find_silence(now)) {
            self.replace(now);
            self.actions.push_back(Action::Silent(NodeEvent::Down { node: self.node, kind: Kind::Timeout }, tag));
        }

        if self.redials_at().is_some_and(|at| at <= now) {
            self.dial(now);
        }
    }

    /// Replaces the current connection because it is silent. Requests in flight on it can still be answered (rule 16).
    pub fn replace(&mut self, now: Moment) {
        if self.current().is_none() {
            return;
        }

        self.retire_current(now);
        self.failure = Some(Kind::Timeout);
        self.dial(now);
    }

    /// Replaces a working connection, because the address may lead to another server by now. That connection takes
    /// requests until the new one is open, and stays if the dial fails (rule 16).
    pub fn refresh(&mut self, now: Moment) {
        if !self.is_dialling {
            self.start_dial(now);
        }
    }

    /// Stops using the current connection for new requests. There must be one.
    fn retire_current(&mut self, now: Moment) {
        let replaced = self.connections.len() - 1;
        self.connections[replaced].retire(now + self.linger);
        if replaced == MAX_REPLACED {
            self.close(now, self.connections[0].id, Kind::Timeout);
        }
    }

    /// Closes a connection immediately. Requests in flight may or may not have taken effect (rule 14).
    pub fn close(&mut self, now: Moment, id: ConnectionId, kind: Kind) {
        let Some(at) = self.position(id) else { return };
        let mut closed = self.connections.remove(at);
        self.actions.push_back(Action::Close(id));

        if kind == Kind::Connect {
            // Only releases are resent, because they are idempotent (rule 16).
            for release in closed.take_repeatable(now) {
                self.write_or_wait(now, release);
            }
        }

        for flight in closed.flights.into_iter().filter(|flight| flight.is_awaited) {
            self.reply(flight.pending, flight.sent, now, Outcome::Failed(kind));
        }

        // The end of a replaced connection says nothing about the node.
        let was_current = closed.closes_at.is_none();
        if was_current {
            self.failure = Some(kind);
            self.report(NodeEvent::Down { node: self.node, kind });
            if self.waiting.len() > 0 {
                self.dial(now);
            }
        }
    }

    /// Returns the next action, if any.
    #[must_use]
    pub fn poll_action(&mut self) -> Option<Action<T>> {
        if self.actions.is_empty() {
            self.actions.shrink_to(IDLE_CAPACITY);
        }

        self.actions.pop_front()
    }

    /// Returns the time at which to call [`Self::handle_timeout`].
    #[must_use]
    pub fn poll_timeout(&self) -> Option<Moment> {
        let connections = self.connections.iter().filter_map(Connection::poll_timeout);
        connections.chain(self.waiting.poll_timeout()).chain(self.redials_at()).min()
    }

    /// Returns the connection that takes new requests.
    #[must_use]
    pub fn current(&self) -> Option<ConnectionId> {
        self.current_connection().map(|current| current.id)
    }

    /// Returns the server of the current connection.
    #[must_use]
    pub fn peer(&self) -> Option<Peer> {
        self.current_connection().map(|current| current.peer)
    }

    fn current_connection(&self) -> Option<&Connection<T>> {
        self.connections.last().filter(|last| last.closes_at.is_none())
    }

    /// Returns the request to which the next answer on this connection belongs.
    #[must_use]
    pub fn oldest(&self, id: ConnectionId) -> Option<(&Operation, &T)> {
        let Flight { pending, .. } = self.connections[self.position(id)?].flights.front()?;
        Some((&pending.request.what, &pending.tag))
    }

    /// Returns the last reported event, for locks that join later.
    #[must_use]
    pub const fn last_event(&self) -> Option<&NodeEvent> {
        self.last_event.as_ref()
    }

    /// Returns the number of requests that are queued or in flight on the current connection.
    #[must_use]
    pub fn backlog(&self) -> usize {
        self.waiting.len() + self.current_connection().map_or(0, |current| current.flights.len())
    }

    /// Returns the tags of all requests that have no reply yet.
    pub fn awaited(&self) -> impl Iterator<Item = &T> {
        let flights = self.connections.iter().flat_map(|open| &open.flights).filter(|flight| flight.is_awaited);
        flights.map(|flight| &flight.pending).chain(self.waiting.iter()).map(|pending| &pending.tag)
    }

    /// Returns the index of the connection that can take the request now (rule 15).
    fn route(&self, pending: &Pending<T>) -> Option<usize> {
        let current = if self.current().is_some() { Some(self.connections.len() - 1) } else { None };

        // A plain lock has no token to invalidate, so only the order of requests protects it from a late acquire.
        let needs_order = pending.is_plain();
        let at = if needs_order || current.is_none() { self.behind_acquire(pending).or(current)? } else { current? };
        if self.connections[at].is_busy(&pending.lane) { None } else { Some(at) }
    }

    /// Returns the index of the replaced connection on which a release would follow its unanswered acquire.
    fn behind_acquire(&self, pending: &Pending<T>) -> Option<usize> {
        if pending.request.what.op() != Op::Release {
            return None;
        }

        self.connections.iter().rposition(|old| old.has_unanswered_acquire(pending))
    }

    fn write_or_wait(&mut self, now: Moment, pending: Pending<T>) {
        match self.route(&pending) {
            Some(at) => self.write(now, at, pending),
            None if pending.is_plain() && self.backlog() >= MAX_BACKLOG => {
                self.reply(pending, now, now, Outcome::Failed(Kind::Timeout));
            }
            None => self.waiting.push(pending),
        }

        self.dial(now);
    }

    fn write(&mut self, now: Moment, at: usize, pending: Pending<T>) {
        if pending.is_over(&self.live) {
            return self.reply(pending, now, now, Outcome::Unsent);
        }

        let age = self.age_for(now, at, &pending);
        if age != Age::Fresh && now >= self.dialled_at + MIN_DIAL_PAUSE {
            self.refresh(now);
        }
        if age == Age::TooOld {
            return match self.failure {
                Some(kind) if !self.is_dialling => self.reply(pending, now, now, Outcome::Failed(kind)),
                Some(_) | None => self.waiting.push(pending),
            };
        }

        let connection = &mut self.connections[at];
        if let Some(kind) = connection.peer.unfit
            && !pending.is_plain()
        {
            return self.reply(pending, now, now, Outcome::Failed(kind));
        }

        self.actions.push_back(Action::Write(connection.id, pending.request.what.clone(), pending.tag.clone()));
        connection.push(now, pending);
    }

    /// Compares the age of a connection with the limit for this request (rule 29).
    fn age_for(&self, now: Moment, at: usize, pending: &Pending<T>) -> Age {
        let Lane::Round(lock) = pending.lane else { return Age::Fresh };
        let Some(&Some(max_age)) = self.max_ages.get(lock) else { return Age::Fresh };

        // A lock check is no vote. After a failed renewal it needs a new connection too, or its answer on the old one
        // would clear the node's error between two failing attempts.
        if !pending.asks_for_vote() && self.failure.is_none() {
            return Age::Fresh;
        }

        let age = now.since(self.connections[at].dialled_at);
        if age > max_age {
            Age::TooOld
        } else if age > max_age / RENEWAL_DIVISOR {
            Age::DueForRenewal
        } else {
            Age::Fresh
        }
    }

    fn reply(&mut self, pending: Pending<T>, sent: Moment, received: Moment, outcome: Outcome) {
        let NodeRequest { attempt, round, what } = pending.request;
        let reply = Reply { attempt, round, node: self.node, op: what.op(), sent, received, outcome };
        self.actions.push_back(Action::Reply(reply, pending.tag));
    }

    /// Reports an event. A node that stays down for the same reason is reported once.
    fn report(&mut self, event: NodeEvent) {
        if matches!(event, NodeEvent::Up { .. }) || self.last_event.as_ref() != Some(&event) {
            self.last_event = Some(event.clone());
            self.actions.push_back(Action::Report(event));
        }
    }

    /// Dials, unless there is a current connection or a dial is in progress.
    fn dial(&mut self, now: Moment) {
        if self.current().is_none() && !self.is_dialling {
            self.start_dial(now);
        }
    }

    fn start_dial(&mut self, now: Moment) {
        self.is_dialling = true;
        self.dialled_at = now;
        self.actions.push_back(Action::Dial);
    }

    fn redials_at(&self) -> Option<Moment> {
        if self.current().is_some() || self.is_dialling {
            return None;
        }

        self.redial.map(|pause| self.dialled_at + pause)
    }

    fn position(&self, id: ConnectionId) -> Option<usize> {
        self.connections.iter().position(|connection| connection.id == id)
    }
}

/// Returns true if reconnecting may fix this error: a new connection authenticates again, and the node's name may
/// resolve to another server.
fn needs_new_connection(kind: Kind) -> bool {
    matches!(
        kind.general(),
        Kind::Protocol | Kind::Auth | Kind::Readonly | Kind::Masterdown | Kind::Moved | Kind::Unsupported
    )
}
