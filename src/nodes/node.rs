//! One node: its connections, and exactly one reply for every request (protocol rules 14 to 16).
//!
//! All locks of the process share one connection, on which commands and answers keep their order. Nothing here waits: the
//! client asks, and polls for what has come. There is no policy and nothing is repeated, with three exceptions:
//! * the complete script, if the server does not know it or does not support EVALSHA;
//! * a script that found another run's marker and may replace it by now (rule 2);
//! * a release whose connection ended before the answer came (rule 15).

mod answer;
mod connection;
mod credentials;
mod dial;
mod erase;
mod handshake;
mod lanes;
mod line;
mod opened;
mod opening;
mod policy;
pub mod probe;
pub(crate) mod request;
mod resolver;
mod settings;
pub(crate) mod subscription;
mod tls;
pub mod usage;
mod waiting;
mod wire;

use std::collections::VecDeque;
use std::task::{Context, Poll};
use std::time::Duration;

use tokio::sync::watch;
use tracing::debug;

use crate::clock::{self, Moment};
use crate::nodes::error::Failure;
use crate::nodes::lock::{LockId, Locks};
use crate::nodes::script::Scripts;
use redleader_core::reply::{AttemptId, Kind, NodeEvent, NodeIndex, Operation, Outcome, RunId};

use connection::{Connection, ConnectionId, Flight, Form};
pub(crate) use dial::Reached;
pub use erase::erase;
use opening::Opening;
pub use request::Heard;
use request::{Asker, Lane, Pending};
pub use settings::{NodeSettings, Password, TlsFiles};
pub use tls::{TlsFileError, TlsFileFault};
use waiting::{Due, Waiting};

/// Releases of one lock that may wait for their turn. A node with that many is hung, and the oldest is the least useful.
const RELEASES: usize = 4;

/// Operations of plain locks that may be unanswered. More than anybody has locks: the node is away, and they fail at once.
const PLAIN: usize = 65_536;

/// If a connect fails at once, requests fail without another one until so long after its beginning. Thousands of locks may
/// ask for the node.
const FAILED_FOR: Duration = Duration::from_millis(10);

/// Answers that are read in one go.
const AT_ONCE: usize = 64;

/// Connections that were replaced and are still open.
const RETIRED: usize = 2;

/// One node's connections, and what waits for them.
pub(crate) struct Node {
    index: NodeIndex,
    name: String,
    settings: NodeSettings,
    opening: Opening,
    /// A lock has joined: the connection is kept open.
    is_needed: bool,
    connections: ConnectionId,
    current: Option<Connection>,
    /// Connections that were silent. They take the releases that follow their unanswered acquires, until they are closed.
    retired: VecDeque<Connection>,
    waiting: Waiting,
    /// The last thing that was told of the connection, for locks that join later.
    told: Option<NodeEvent>,
    /// The run that the last connection led to.
    last_run: Option<RunId>,
    /// The last connection ended while it was idle: only what the next connect finds is worth reporting.
    ended_idle: bool,
    /// The latest failure, for the log.
    pub(crate) said: Option<Failure>,
    reached: watch::Sender<Option<Reached>>,
}

/// What all nodes work with.
#[derive(Default)]
pub(crate) struct Around {
    pub(crate) locks: Locks,
    /// What they have heard, and nobody has taken yet.
    pub(crate) heard: VecDeque<Heard>,
    /// Plain locks use the connections too.
    pub(crate) has_plain: bool,
}

impl Node {
    /// A node that is not connected, and where it will be reached.
    pub(crate) fn new(index: NodeIndex, settings: NodeSettings) -> (Self, watch::Receiver<Option<Reached>>) {
        let (reached, watcher) = watch::channel(None);
        let node = Self {
            index,
            name: settings.url.name(),
            settings,
            opening: Opening::default(),
            is_needed: false,
            connections: 0,
            current: None,
            retired: VecDeque::new(),
            waiting: Waiting::default(),
            told: None,
            last_run: None,
            ended_idle: false,
            said: None,
            reached,
        };
        (node, watcher)
    }

    /// Another lock uses the node, with its own patience. It is told what is known.
    pub(crate) fn join(&mut self, around: &mut Around, lock: LockId, settings: &NodeSettings) {
        self.is_needed = true;
        self.settings.connect_timeout = self.settings.connect_timeout.max(settings.connect_timeout);
        self.settings.redial = self.settings.redial.min(settings.redial);
        if let Some(event) = &self.told {
            around.heard.push_back(Heard::Node(Some(lock), event.clone()));
        }
    }

    /// Takes a request. It is written by the next [`Self::poll`] or [`Self::flush`] if the connection has room for it.
    pub(crate) fn ask(&mut self, around: &mut Around, pending: Pending) {
        self.make_room(around, &pending);
        match self.route(&pending) {
            Some(connection) => self.write(around, connection, pending, Form::default()),
            None if pending.lane().is_none() && self.backlog() >= PLAIN => {
                self.give_up(around, pending, Outcome::Failed(Kind::Timeout));
            }
            None if self.has_just_failed() => {
                self.give_up(around, pending, Outcome::Failed(self.why_waiting()));
                return;
            }
            None => self.wait(pending),
        }
        if self.current.is_none() {
            self.dial(around);
        }
    }

    fn has_just_failed(&self) -> bool {
        let is_away = self.current.is_none() && self.said.is_some() && !self.opening.is_busy();
        is_away && clock::now() < self.opening.began() + FAILED_FOR
    }

    /// Keeps the connection open from here on.
    pub(crate) const fn keep_open(&mut self) {
        self.is_needed = true;
    }

    /// Ends requests that this one replaces.
    fn make_room(&mut self, around: &mut Around, pending: &Pending) {
        match pending.lane() {
            Some((lock, Lane::Round)) => {
                if let Some(older) = self.waiting.take_round(lock) {
                    self.give_up(around, older, Outcome::Unsent);
                }
            }
            Some((lock, Lane::Release)) => {
                if let Some(oldest) = self.waiting.take_surplus(lock, RELEASES) {
                    self.give_up(around, oldest, Outcome::Failed(Kind::Timeout));
                }
            }
            // An acquire that was not written needs no clean-up, and must not be written after it.
            None => {
                for older in self.waiting.take_cleaned_up(pending) {
                    self.give_up(around, older, Outcome::Unsent);
                }
            }
        }
    }

    /// How many requests have no answer yet.
    pub(crate) fn backlog(&self) -> usize {
        self.waiting.len() + self.current.as_ref().map_or(0, Connection::flights)
    }

    /// The connection that can take a request at once.
    fn route(&self, pending: &Pending) -> Option<ConnectionId> {
        // A release follows its unanswered acquire (rule 15).
        let is_behind = |old: &&Connection| match (pending.lane(), &pending.ask.what) {
            (Some((lock, Lane::Release)), _) => old.acquires(lock, pending.ask.attempt),
            (None, Operation::Plain(plain)) => old.has_unanswered(plain),
            (Some((_, Lane::Round)) | None, _) => false,
        };
        let target = self.retired.iter().find(is_behind).or(self.current.as_ref())?;
        let is_free = pending.lane().is_none_or(|(lock, lane)| !target.is_busy(lock, lane));
        is_free.then_some(target.id)
    }

    fn write(&mut self, around: &mut Around, id: ConnectionId, pending: Pending, form: Form) {
        let live = match pending.asker {
            Asker::Lock(lock) => around.locks.get(lock),
            Asker::Plain(_) => None,
        };
        let lane = pending.lane();
        let is_over = lane.is_some() && pending.is_over(live.and_then(|lock| lock.live));
        let Some(connection) = connection_of(&mut self.current, &mut self.retired, id) else {
            return self.wait(pending);
        };
        if is_over {
            return self.give_up(around, pending, Outcome::Unsent);
        }
        if lane.is_some() && connection.hides_failover {
            return self.give_up(around, pending, Outcome::Failed(Kind::UnseenFailover));
        }
        let deadline = pending.deadline;
        let plain = Scripts::plain();
        let serial = connection.push(pending, live.map_or(&plain, |lock| &lock.scripts), form);
        self.waiting.alarm(deadline, Due::Flight(id, serial));
    }

    fn wait(&mut self, pending: Pending) {
        self.waiting.push(pending);
    }

    /// Answers the round of a lock that waits, if it belongs to an attempt that is over.
    pub(crate) fn drop_dead(&mut self, around: &mut Around, lock: LockId, live: Option<AttemptId>) {
        if let Some(pending) = self.waiting.take_round(lock) {
            if pending.is_over(live) {
                self.give_up(around, pending, Outcome::Unsent);
            } else {
                self.wait(pending);
            }
        }
    }

    /// Whether a release has its own connection, which is still open.
    fn is_carried(&self, pending: &Pending) -> bool {
        self.route(pending).is_some_and(|id| self.retired.iter().any(|connection| connection.id == id))
    }

    /// Whether a connect has to be begun by the task that polls.
    pub(crate) const fn starts(&self) -> bool {
        self.opening.is_new()
    }

    /// Answers a request that was never written.
    fn give_up(&mut self, around: &mut Around, pending: Pending, outcome: Outcome) {
        let now = clock::now();
        around.heard.push_back(pending.reply(self.index, now, now, outcome));
    }

    /// Writes what waits and can be written now.
    fn write_waiting(&mut self, around: &mut Around) {
        for ticket in self.waiting.tickets() {
            self.write_ticket(around, ticket);
        }
    }

    fn write_ticket(&mut self, around: &mut Around, ticket: waiting::Ticket) {
        let Some(id) = self.waiting.get(ticket).and_then(|pending| self.route(pending)) else { return };
        if let Some(pending) = self.waiting.take(ticket) {
            self.write(around, id, pending, Form::default());
        }
    }

    /// Sends what was asked. What the other side does not take at once follows when it does: `cx` is woken then.
    pub(crate) fn flush(&mut self, cx: &mut Context<'_>) {
        for connection in self.current.iter_mut().chain(&mut self.retired) {
            // An error shows at the next read.
            let _ = connection.poll_write(cx);
        }
    }

    /// Hears what there is to hear. `cx` is woken when there is more.
    pub(crate) fn poll(&mut self, around: &mut Around, cx: &mut Context<'_>) {
        loop {
            self.poll_connections(around, cx);
            // Last, for the end of a connection may have begun it.
            let Poll::Ready(opened) = self.opening.poll(cx) else { return };
            self.handle_opened(around, opened);
        }
    }

    /// Those who asked come to their turn before all has been read: it may be thousands of answers.
    fn poll_connections(&mut self, around: &mut Around, cx: &mut Context<'_>) {
        let ids: Vec<ConnectionId> = self.current.iter().chain(&self.retired).map(|connection| connection.id).collect();
        for id in ids {
            while around.heard.len() < AT_ONCE
                && let Some(connection) = connection_of(&mut self.current, &mut self.retired, id)
            {
                match connection.poll_answer(cx) {
                    Poll::Ready(Ok(answered)) => self.handle_answer(around, id, answered),
                    Poll::Ready(Err(failure)) => self.handle_end(around, id, failure),
                    Poll::Pending => break,
                }
            }
        }
    }

    /// Handles the end of a connection. Servers close connections that are idle for long. That is not worth reporting if a
    /// new one can be made.
    fn handle_end(&mut self, around: &mut Around, id: ConnectionId, failure: Failure) {
        let is_idle = |connection: &mut Connection| connection.id == id && connection.flights() == 0;
        if failure.kind == Kind::Connect && self.current.take_if(is_idle).is_some() {
            debug!(node = self.name, "the server has closed an idle connection: it is dialled again");
            self.ended_idle = true;
            return self.dial(around);
        }
        self.close(around, id, &failure);
    }

    /// Ends a connection at once. The outcome of what was in flight is unknown, and it is not sent again.
    fn close(&mut self, around: &mut Around, id: ConnectionId, failure: &Failure) {
        let is_current = self.current.as_ref().is_some_and(|connection| connection.id == id);
        let closed = if is_current {
            self.current.take()
        } else {
            let at = self.retired.iter().position(|connection| connection.id == id);
            at.and_then(|at| self.retired.remove(at))
        };
        let Some(mut connection) = closed else { return };
        debug!(node = self.name, kind = failure.kind.as_str(), text = failure.text, "connection closed");
        for Flight { asked, sent, .. } in connection.take_flights() {
            if let Some(pending) = asked.into_awaited() {
                self.give_back(around, pending, sent, failure.kind);
            }
        }
        if is_current {
            self.said = Some(failure.clone());
            if self.waiting.len() > 0 {
                self.dial(around);
            }
            self.tell(around, NodeEvent::Down { node: self.index, kind: failure.kind });
        }
    }

    /// Answers what was in flight on a connection that has ended: it may or may not have taken effect. A release may be
    /// sent once more, since sending it twice does no harm.
    fn give_back(&mut self, around: &mut Around, mut pending: Pending, sent: Moment, kind: Kind) {
        let now = clock::now();
        let is_release = matches!(pending.ask.what, Operation::Release { .. });
        if is_release && kind == Kind::Connect && !pending.is_repeated && now < pending.deadline {
            pending.is_repeated = true;
            self.wait(pending);
        } else {
            around.heard.push_back(pending.reply(self.index, sent, now, Outcome::Failed(kind)));
        }
    }

    /// Does what is due at `now`.
    pub(crate) fn expire(&mut self, around: &mut Around, now: Moment) {
        while let Some(due) = self.waiting.next_due(now) {
            match due {
                Due::Waiting(ticket) => {
                    if let Some(pending) = self.waiting.take(ticket) {
                        let kind = if matches!(pending.ask.what, Operation::Release { .. }) {
                            Kind::Timeout
                        } else {
                            self.why_waiting()
                        };
                        self.give_up(around, pending, Outcome::Failed(kind));
                    }
                }
                Due::Flight(id, serial) => self.expire_flight(around, now, id, serial),
                Due::Silence(id, serial) => self.check_silence(around, now, id, serial),
                Due::Close(id) => self.close_retired(around, now, id),
                Due::Check(id) => self.check_server(id),
                Due::Policy(id) => self.ask_policy(around, id),
            }
        }
        if self.is_needed && self.current.is_none() && now >= self.redials_at() {
            self.dial(around);
        }
    }

    /// A request has had its time. Others on the connection are not touched (rule 16).
    fn expire_flight(&mut self, around: &mut Around, now: Moment, id: ConnectionId, serial: u64) {
        let Some(connection) = connection_of(&mut self.current, &mut self.retired, id) else { return };
        let silent_at = connection.silent_at(serial);
        let Some((pending, sent)) = connection.expire(serial) else { return };
        debug!(node = self.name, op = pending.op().as_str(), kind = Kind::Timeout.as_str(), "a request timed out");
        around.heard.push_back(pending.reply(self.index, sent, now, Outcome::Failed(Kind::Timeout)));
        if let Some(silent_at) = silent_at {
            self.waiting.alarm(silent_at.max(now), Due::Silence(id, serial));
        }
    }

    /// Replaces the connection if nothing was heard on it since a request that has timed out (rule 16).
    fn check_silence(&mut self, around: &mut Around, now: Moment, id: ConnectionId, serial: u64) {
        let Some(connection) = self.current.take_if(|connection| connection.id == id) else { return };
        let lock = connection.lane_of(serial).map(|(lock, _)| lock);
        let Some(silent_at) = connection.silent_at(serial).filter(|_| connection.is_unanswered(serial)) else {
            self.current = Some(connection);
            return;
        };
        if now < silent_at {
            self.waiting.alarm(silent_at, Due::Silence(id, serial));
            self.current = Some(connection);
            return;
        }
        debug!(node = self.name, "nothing is heard on the connection: it is replaced");
        self.retire(around, now, connection);
        self.said = Some(Failure::new(Kind::Timeout, "the request before was not answered"));
        self.dial(around);
        let down = NodeEvent::Down { node: self.index, kind: Kind::Timeout };
        if let Some(lock) = lock {
            around.heard.push_back(Heard::Node(Some(lock), down));
        }
    }

    fn retire(&mut self, around: &mut Around, now: Moment, mut connection: Connection) {
        connection.closes_at = Some(now + self.settings.node_timeout);
        self.waiting.alarm(now + self.settings.node_timeout, Due::Close(connection.id));
        if self.retired.len() == RETIRED
            && let Some(id) = self.retired.front().map(|oldest| oldest.id)
        {
            self.close(around, id, &Failure::new(Kind::Timeout, "others were silent after it"));
        }
        self.retired.push_back(connection);
    }

    /// Closes a connection that was replaced, once nobody waits for anything on it.
    fn close_retired(&mut self, around: &mut Around, now: Moment, id: ConnectionId) {
        let Some(connection) = self.connection_ref(id) else { return };
        match connection.awaited().map(|pending| pending.deadline).max().filter(|last| now < *last) {
            Some(last) => self.waiting.alarm(last, Due::Close(id)),
            None => self.close(around, id, &Failure::new(Kind::Timeout, "it was replaced after a silence")),
        }
    }

    fn check_server(&mut self, id: ConnectionId) {
        let (every, timeout) = (self.settings.redial, self.settings.node_timeout);
        if let Some(connection) = self.current.as_mut().filter(|connection| connection.id == id) {
            connection.check_server(timeout);
            self.waiting.alarm(clock::now() + every, Due::Check(id));
        }
    }

    /// Why a round was not written in time. Without a connection, the reason is the end of the last one or of the last
    /// connect; that the next connect takes its time is no news.
    fn why_waiting(&self) -> Kind {
        self.said.as_ref().filter(|_| self.current.is_none()).map_or(Kind::Timeout, |failure| failure.kind)
    }

    /// When something is due though nothing comes.
    pub(crate) fn next_due(&mut self) -> Option<Moment> {
        let connections = [&self.current].into_iter().flatten().chain(&self.retired);
        let is_open = |id: ConnectionId, serial: u64| {
            connections.clone().any(|connection| connection.id == id && connection.is_unanswered(serial))
        };
        let next = self.waiting.first_due(is_open);
        let is_away = self.is_needed && self.current.is_none() && !self.opening.is_busy();
        let redial = is_away.then(|| self.redials_at());
        next.into_iter().chain(redial).min()
    }

    /// Tells every lock, but not again and again that the node is away.
    fn tell(&mut self, around: &mut Around, event: NodeEvent) {
        let is_known = matches!(event, NodeEvent::Down { .. }) && self.told.as_ref() == Some(&event);
        if !is_known {
            self.told = Some(event.clone());
            around.heard.push_back(Heard::Node(None, event));
        }
    }

    /// Whether a plain lock waits for an answer.
    pub(crate) fn has_plain(&self) -> bool {
        let open = self.current.iter().chain(&self.retired).flat_map(Connection::awaited);
        self.waiting.has_plain() || open.into_iter().any(|pending| pending.lane().is_none())
    }

    fn connection_ref(&self, id: ConnectionId) -> Option<&Connection> {
        self.current.iter().chain(&self.retired).find(|connection| connection.id == id)
    }
}

fn connection_of<'a>(
    current: &'a mut Option<Connection>,
    retired: &'a mut VecDeque<Connection>,
    id: ConnectionId,
) -> Option<&'a mut Connection> {
    current.iter_mut().chain(retired).find(|connection| connection.id == id)
}
