//! One connection: commands are written in order, and answered in that order. All locks of the process share it.

use std::collections::VecDeque;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use redis::Value;
use tokio::io::AsyncWrite;

use crate::clock::{self, Moment};
use crate::nodes::error::Failure;
use crate::nodes::lock::LockId;
use crate::nodes::node::handshake::{Info, RunSource, Server, ServerIdentity, command, info_text};
use crate::nodes::node::lanes::Lanes;
use crate::nodes::node::line::Line;
use crate::nodes::node::request::{Lane, Pending, cleans_up};
use crate::nodes::node::wire::Wire;
use crate::nodes::plain;
use crate::nodes::script::Scripts;
use redleader_core::reply::{AttemptId, NodeRequest, Op, Operation, Plain, RunId, Step};

/// Silence is no sign before an answer could have come: so many round trips.
const TRIPS: u32 = 3;

/// Bytes to be written for which the room is kept.
const USUAL: usize = 64 * 1024;

/// Requests in flight for which the room is kept.
const USUAL_FLIGHTS: usize = 64;

/// Tells the connections of a node apart.
pub(super) type ConnectionId = u64;

/// How a script is sent.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Form {
    /// With its whole text, since the server may not know its SHA-1.
    pub(super) is_whole: bool,
    /// It may write the marker, since the server behind the connection is known to be the one that it names (protocol
    /// rule 2).
    pub(super) marks: bool,
}

/// What was written and has no answer yet. With thousands of locks there can be as many of these.
#[derive(Debug)]
pub(super) struct Flight {
    pub(super) asked: Asked,
    pub(super) sent: Moment,
    pub(super) form: Form,
    shape: Shape,
}

/// Who asked.
#[derive(Debug)]
pub(super) enum Asked {
    /// Somebody who waits for the answer.
    Awaited(Pending),
    /// Somebody who waits no more, since the request has timed out; or the connection itself.
    Unawaited {
        /// Whose next request waits for the answer.
        lane: Option<(LockId, Lane)>,
        /// An acquire of a plain lock: its release has to follow it (rule 15).
        acquire: Option<Plain>,
        /// How long the connection may be silent before the answer.
        patience: Duration,
    },
}

impl Asked {
    pub(super) const fn lane(&self) -> Option<(LockId, Lane)> {
        match self {
            Self::Awaited(pending) => pending.lane(),
            Self::Unawaited { lane, .. } => *lane,
        }
    }

    pub(super) const fn awaited(&self) -> Option<&Pending> {
        if let Self::Awaited(pending) = self { Some(pending) } else { None }
    }

    pub(super) fn into_awaited(self) -> Option<Pending> {
        if let Self::Awaited(pending) = self { Some(pending) } else { None }
    }
}

/// Of how many answers one consists.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Shape {
    One,
    /// A script between two checks of the server's identity, where it cannot check that itself.
    Bracketed,
    /// A list of this many.
    Survey(u8),
    /// The server's identity alone.
    Check,
    /// The section `memory` of INFO.
    Policy,
}

impl Shape {
    const fn replies(self) -> usize {
        let questions = ServerIdentity::QUESTIONS.len();
        match self {
            Self::One | Self::Policy => 1,
            Self::Bracketed => 1 + 2 * questions,
            Self::Survey(count) => count as usize,
            Self::Check => questions,
        }
    }
}

/// An answer, and what it answers.
pub(super) struct Answered {
    pub(super) serial: u64,
    pub(super) flight: Flight,
    /// `None`: another server answers than the one at the handshake.
    pub(super) reply: Option<Value>,
}

/// An open connection.
pub(super) struct Connection {
    pub(super) id: ConnectionId,
    /// The run of the server behind it.
    pub(super) run: RunId,
    /// A fail-over there could go unseen, so that it has no vote in elections (protocol rule 2).
    pub(super) hides_failover: bool,
    /// The server may evict the lock's keys, by its latest answer.
    pub(super) evicts: bool,
    /// It was replaced, and is closed at this moment (rule 16).
    pub(super) closes_at: Option<Moment>,
    /// NUMSUB is allowed, as far as is known.
    pub(super) may_count_subscribers: bool,
    /// EVALSHA works, as far as is known; otherwise every script is sent whole.
    pub(super) may_name_scripts: bool,
    /// The scripts of plain locks that the server has heard here.
    pub(super) knows_plain: Vec<Op>,
    /// The scripts whose text was written here, and the latest flight with it.
    taught: Vec<(Op, u64)>,
    line: Line,
    unwritten: Vec<u8>,
    written: usize,
    flights: VecDeque<Flight>,
    lanes: Lanes,
    /// The serial number of the first flight.
    first: u64,
    replies: Vec<Value>,
    told: RunSource,
    identity: ServerIdentity,
    /// The round trip of the handshake.
    trip: Duration,
}

impl Connection {
    pub(super) fn new(id: ConnectionId, wire: Wire, server: &Server) -> Self {
        Self {
            id,
            run: server.run,
            hides_failover: server.hides_failover,
            evicts: server.evicts,
            closes_at: None,
            may_count_subscribers: true,
            may_name_scripts: true,
            knows_plain: Vec::new(),
            taught: Vec::new(),
            line: Line::new(wire),
            unwritten: Vec::new(),
            written: 0,
            flights: VecDeque::new(),
            lanes: Lanes::default(),
            first: 0,
            replies: Vec::new(),
            told: server.told,
            identity: server.identity.clone(),
            trip: server.trip,
        }
    }

    /// Puts a request behind the others. [`Self::poll_write`] writes them. Returns its serial number.
    pub(super) fn push(&mut self, pending: Pending, scripts: &Scripts, form: Form) -> u64 {
        // Before the write: a vote's lease counts from here (rule 10).
        let sent = clock::now();
        let (form, shape) = self.encode(&pending.ask.what, scripts, form);
        let serial = self.first + self.flights.len() as u64;
        if form.is_whole {
            self.taught.retain(|(op, _)| *op != pending.op());
            self.taught.push((pending.op(), serial));
        }
        if let Some((lock, lane)) = pending.lane() {
            let acquires = matches!(pending.ask.what, Operation::Acquire(_)).then_some(pending.ask.attempt);
            self.lanes.fill(lock, lane, acquires);
        }
        self.flights.push_back(Flight { asked: Asked::Awaited(pending), sent, form, shape });
        serial
    }

    /// Whether this lock has a request of this kind in flight.
    pub(super) fn is_busy(&self, lock: LockId, lane: Lane) -> bool {
        self.lanes.is_busy(lock, lane)
    }

    /// Whether an acquire of this lock's attempt is unanswered here.
    pub(super) fn acquires(&self, lock: LockId, attempt: AttemptId) -> bool {
        self.lanes.acquires(lock, attempt)
    }

    /// Whether the server has been sent this script's text since that flight. When thousands of locks meet a server that does
    /// not know it, one text is enough.
    pub(super) fn is_taught_since(&self, op: Op, serial: u64) -> bool {
        self.taught.iter().any(|(known, with)| *known == op && serial < *with)
    }

    fn encode(&mut self, what: &Operation, scripts: &Scripts, form: Form) -> (Form, Shape) {
        if let Operation::Plain(step) = what {
            let is_whole = form.is_whole || !self.knows_plain.contains(&what.op()) || !self.may_name_scripts;
            plain::command(step, is_whole).write_packed_command(&mut self.unwritten);
            return (Form { is_whole, ..form }, Shape::One);
        }
        let told = self.told.argument(&self.identity, form.marks);
        let Some(call) = scripts.call(what, &told) else {
            let survey = scripts.survey(self.may_count_subscribers);
            self.unwritten.extend(survey.get_packed_pipeline());
            return (form, Shape::Survey(u8::try_from(survey.len()).unwrap_or(u8::MAX)));
        };
        // On a connection that is about to be closed there is no time left for a NOSCRIPT.
        let is_whole = form.is_whole || self.closes_at.is_some() || !self.may_name_scripts;
        let script = if is_whole { call.whole() } else { call.by_sha() };
        let form = Form { is_whole, ..form };
        if !self.is_bracketed(what) {
            script.write_packed_command(&mut self.unwritten);
            return (form, Shape::One);
        }
        self.ask_who();
        script.write_packed_command(&mut self.unwritten);
        self.ask_who();
        (form, Shape::Bracketed)
    }

    fn ask_who(&mut self) {
        for section in ServerIdentity::QUESTIONS {
            command("INFO", &[section]).write_packed_command(&mut self.unwritten);
        }
    }

    /// Asks whether the same server still answers.
    pub(super) fn check_server(&mut self, patience: Duration) {
        if self.closes_at.is_none() {
            self.ask_who();
            self.push_own(Shape::Check, patience);
        }
    }

    /// Asks for the eviction policy. The answer updates [`Self::evicts`].
    pub(super) fn ask_policy(&mut self, patience: Duration) {
        command("INFO", &["memory"]).write_packed_command(&mut self.unwritten);
        self.push_own(Shape::Policy, patience);
    }

    /// Notes a question of the connection itself.
    fn push_own(&mut self, shape: Shape, patience: Duration) {
        let asked = Asked::Unawaited { lane: None, acquire: None, patience };
        self.flights.push_back(Flight { asked, sent: clock::now(), form: Form::default(), shape });
    }

    /// A release is no vote, so it does not matter which server answers it.
    fn is_bracketed(&self, what: &Operation) -> bool {
        self.told == RunSource::Told
            && match what {
                Operation::Look { .. } | Operation::Observe { .. } | Operation::Acquire(_) | Operation::Extend(_) => {
                    true
                }
                Operation::Release { .. } | Operation::Survey | Operation::Plain(_) => false,
            }
    }

    /// Writes what is to be written, as far as the other side takes it.
    pub(super) fn poll_write(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        while self.written < self.unwritten.len() {
            let wrote = ready!(Pin::new(&mut self.line.wire).poll_write(cx, &self.unwritten[self.written..]))?;
            if wrote == 0 {
                return Poll::Ready(Err(io::ErrorKind::WriteZero.into()));
            }
            self.written += wrote;
            if self.written == self.unwritten.len() {
                self.unwritten.clear();
                // Scripts that are sent whole for thousands of locks make it large.
                self.unwritten.shrink_to(USUAL);
                self.written = 0;
                ready!(Pin::new(&mut self.line.wire).poll_flush(cx))?;
            }
        }
        Poll::Ready(Ok(()))
    }

    /// The next answer.
    pub(super) fn poll_answer(&mut self, cx: &mut Context<'_>) -> Poll<Result<Answered, Failure>> {
        loop {
            let reply = ready!(self.line.poll_value(cx))?;
            let Some(expected) = self.flights.front().map(|flight| flight.shape.replies()) else {
                // What a server says without being asked is the reason why it closes the connection.
                let Value::ServerError(error) = reply else { continue };
                return Poll::Ready(Err(Failure::from_server(&error)));
            };
            self.replies.push(reply);
            if self.replies.len() < expected {
                continue;
            }
            let Some(flight) = self.flights.pop_front() else { continue };
            if let Some((lock, lane)) = flight.asked.lane() {
                self.lanes.free(lock, lane);
            }
            if self.flights.is_empty() {
                self.flights.shrink_to(USUAL_FLIGHTS);
            }
            let serial = self.first;
            self.first += 1;
            let replies = std::mem::take(&mut self.replies);
            let reply = self.answer_of(flight.shape, replies);
            return Poll::Ready(Ok(Answered { serial, flight, reply }));
        }
    }

    /// One value from all answers to a request; `None` unless the server that gave it is the one at the handshake.
    fn answer_of(&mut self, shape: Shape, mut replies: Vec<Value>) -> Option<Value> {
        match shape {
            Shape::One => replies.pop(),
            Shape::Survey(_) => Some(Value::Array(replies)),
            Shape::Check => self.is_still(&replies).then_some(Value::Nil),
            Shape::Policy => {
                if let Some(Ok(memory)) = replies.first().map(info_text) {
                    self.evicts = Info(memory).evicts();
                }
                Some(Value::Nil)
            }
            Shape::Bracketed => {
                let after = replies.split_off(ServerIdentity::QUESTIONS.len() + 1);
                let answer = replies.pop()?;
                (self.is_still(&replies) && self.is_still(&after)).then_some(answer)
            }
        }
    }

    /// Whether these answers to [`ServerIdentity::QUESTIONS`] are the same server's.
    fn is_still(&mut self, answers: &[Value]) -> bool {
        let [server, replication] = answers else { return false };
        let (Ok(server), Ok(replication)) = (info_text(server), info_text(replication)) else { return false };
        self.identity.confirm(&Info(server), &Info(replication))
    }

    fn flight(&self, serial: u64) -> Option<&Flight> {
        self.flights.get(usize::try_from(serial.checked_sub(self.first)?).ok()?)
    }

    /// Takes a request whose time is up. Its answer is awaited all the same, since later ones come behind it.
    pub(super) fn expire(&mut self, serial: u64) -> Option<(Pending, Moment)> {
        let at = usize::try_from(serial.checked_sub(self.first)?).ok()?;
        let patience = self.patience(self.flights.get(at)?);
        let flight = self.flights.get_mut(at)?;
        let pending = flight.asked.awaited()?;
        let acquire = if let Operation::Plain(plain @ Plain { step: Step::Acquire { .. }, .. }) = &pending.ask.what {
            Some(plain.clone())
        } else {
            None
        };
        let unawaited = Asked::Unawaited { lane: pending.lane(), acquire, patience };
        let pending = std::mem::replace(&mut flight.asked, unawaited).into_awaited()?;
        Some((pending, flight.sent))
    }

    /// How long the connection may be silent before this one's answer.
    fn patience(&self, flight: &Flight) -> Duration {
        match &flight.asked {
            Asked::Awaited(pending) => pending.deadline.since(flight.sent).max(self.trip * TRIPS),
            Asked::Unawaited { patience, .. } => *patience,
        }
    }

    /// Whose request it is that is in flight under this number.
    pub(super) fn lane_of(&self, serial: u64) -> Option<(LockId, Lane)> {
        self.flight(serial)?.asked.lane()
    }

    /// Whether its answer has not come, even if nobody waits for it any more.
    pub(super) fn is_unanswered(&self, serial: u64) -> bool {
        self.flight(serial).is_some()
    }

    /// From when on the silence of the server counts as its end, while this request has no answer (rule 16).
    pub(super) fn silent_at(&self, serial: u64) -> Option<Moment> {
        self.flight(serial).map(|flight| flight.sent.max(self.line.heard()) + self.patience(flight))
    }

    /// Everything that is in flight.
    pub(super) fn take_flights(&mut self) -> VecDeque<Flight> {
        self.first += self.flights.len() as u64;
        std::mem::take(&mut self.flights)
    }

    /// Requests that are awaited.
    pub(super) fn awaited(&self) -> impl Iterator<Item = &Pending> {
        self.flights.iter().filter_map(|flight| flight.asked.awaited())
    }

    pub(super) fn flights(&self) -> usize {
        self.flights.len()
    }

    /// Whether an acquire of a plain lock is unanswered here that this release cleans up.
    pub(super) fn has_unanswered(&self, release: &Plain) -> bool {
        let acquire = |flight: &Flight| match &flight.asked {
            Asked::Awaited(Pending { ask: NodeRequest { what: Operation::Plain(plain), .. }, .. })
            | Asked::Unawaited { acquire: Some(plain), .. } => cleans_up(release, plain),
            Asked::Awaited(_) | Asked::Unawaited { .. } => false,
        };
        self.flights.iter().any(acquire)
    }
}
