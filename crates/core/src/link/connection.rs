//! The requests in flight on one connection, and their timeouts. A connection is *silent* if a request has timed out
//! and nothing at all has arrived for a whole timeout (rule 16).

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use super::pending::{Holder, Lane, LockIndex, Pending};
use crate::moment::Moment;
use crate::reply::{Kind, Op, RunId};

/// The minimum number of round trips without data before a connection counts as silent.
const MIN_TRIPS: u32 = 3;
/// The capacity to which a queue shrinks after a burst.
pub(super) const IDLE_CAPACITY: usize = 64;

/// The caller's ID for an open connection.
pub type ConnectionId = usize;

/// The properties of a server, as read during the handshake.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Peer {
    /// The server run.
    pub run: RunId,
    /// The replication ID. Two servers share it if one is a replica of the other.
    pub replid: u64,
    /// True if the server may evict a lock's keys.
    pub evicts: bool,
    /// The reason why the server has no vote in elections. Plain locks can still use it.
    pub unfit: Option<Kind>,
    /// The round trip of the handshake.
    pub trip: Duration,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Connection<T> {
    pub(super) id: ConnectionId,
    pub(super) peer: Peer,
    /// The start of the dial, before the DNS lookup. The address led to this server at that time or later.
    pub(super) dialled_at: Moment,
    /// Set once the connection is replaced. It closes at this time, or later when no request on it is awaited any more.
    pub(super) closes_at: Option<Moment>,
    /// The time at which data last arrived while an answer was outstanding.
    pub(super) last_received: Moment,
    pub(super) flights: VecDeque<Flight<T>>,
    /// The serial number of the first flight.
    first: usize,
    /// The deadlines of the awaited flights, with their serial numbers.
    deadlines: BTreeSet<(Moment, usize)>,
    /// The earliest time at which each timed-out flight proves that the connection is silent.
    silences: BTreeSet<(Moment, usize)>,
    /// The busy lanes of each election, by the index of its lock.
    busy: Vec<Busy>,
    /// The unanswered acquires, tracked only after the connection is replaced.
    acquires: BTreeSet<Holder>,
}

/// The lanes of one election that have a request in flight.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct Busy {
    round: bool,
    release: bool,
}

/// A request that was written and has no answer yet.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Flight<T> {
    pub(super) pending: Pending<T>,
    /// The time just before the write. A grant's validity runs from here (rule 10).
    pub(super) sent: Moment,
    /// False if the answer is to be dropped. The flight stays in the queue, because answers are matched by their order.
    pub(super) is_awaited: bool,
}

impl<T: Clone> Connection<T> {
    pub(super) fn new(id: ConnectionId, peer: Peer, dialled_at: Moment) -> Self {
        Self {
            id,
            peer,
            dialled_at,
            closes_at: None,
            last_received: Moment::default(),
            flights: VecDeque::new(),
            first: 0,
            deadlines: BTreeSet::new(),
            silences: BTreeSet::new(),
            busy: Vec::new(),
            acquires: BTreeSet::new(),
        }
    }

    pub(super) fn push(&mut self, now: Moment, pending: Pending<T>) {
        self.note_in_flight(&pending, true);
        self.deadlines.insert((pending.deadline, self.first + self.flights.len()));
        self.flights.push_back(Flight { pending, sent: now, is_awaited: true });
    }

    /// Removes and returns the flight whose answer has arrived.
    pub(super) fn pop(&mut self, now: Moment) -> Option<Flight<T>> {
        let flight = self.flights.pop_front()?;
        self.note_in_flight(&flight.pending, false);
        self.deadlines.remove(&(flight.pending.deadline, self.first));
        self.first += 1;
        self.last_received = now;

        if self.flights.is_empty() {
            // Reset an idle connection, so that the model checker recognises equivalent states as equal.
            self.first = 0;
            self.last_received = Moment::default();
            self.silences.clear();
            self.flights.shrink_to(IDLE_CAPACITY);
        }

        Some(flight)
    }

    pub(super) fn is_busy(&self, lane: &Lane) -> bool {
        match *lane {
            Lane::Round(lock) => self.busy.get(lock).is_some_and(|busy| busy.round),
            Lane::Release(lock) => self.busy.get(lock).is_some_and(|busy| busy.release),
            // A plain lock may have any number of requests in flight.
            Lane::Plain(_) => false,
        }
    }

    /// Returns true if this connection was replaced and has not answered the acquire that `release` cleans up.
    pub(super) fn has_unanswered_acquire(&self, release: &Pending<T>) -> bool {
        !self.acquires.is_empty() && release.holder().is_some_and(|holder| self.acquires.contains(&holder))
    }

    pub(super) fn retire(&mut self, closes_at: Moment) {
        self.closes_at = Some(closes_at);
        self.silences.clear();
        let acquires = self.flights.iter().filter(|flight| flight.pending.request.what.op() == Op::Acquire);
        self.acquires.extend(acquires.filter_map(|flight| flight.pending.holder()));
    }

    /// Abandons the next request that has timed out. Returns the request and the time at which it was sent.
    pub(super) fn take_expired(&mut self, now: Moment) -> Option<(Pending<T>, Moment)> {
        let serial = pop_due(&mut self.deadlines, now)?;
        let flight = &mut self.flights[serial - self.first];
        flight.is_awaited = false;
        if self.closes_at.is_none() {
            self.silences.insert((now, serial));
        }

        Some((flight.pending.clone(), flight.sent))
    }

    /// Abandons and returns the requests that may be resent on another connection.
    pub(super) fn take_repeatable(&mut self, now: Moment) -> Vec<Pending<T>> {
        let mut taken = Vec::new();
        for (serial, Flight { pending, is_awaited, .. }) in (self.first..).zip(&mut self.flights) {
            if *is_awaited && pending.may_repeat && now < pending.deadline {
                *is_awaited = false;
                self.deadlines.remove(&(pending.deadline, serial));
                taken.push(Pending { may_repeat: false, ..pending.clone() });
            }
        }

        taken
    }

    /// Returns the tag of an unanswered request that proves the connection silent: nothing has arrived for that
    /// request's whole timeout.
    pub(super) fn find_silence(&mut self, now: Moment) -> Option<T> {
        while let Some(serial) = pop_due(&mut self.silences, now) {
            let Some(at) = serial.checked_sub(self.first) else { continue };
            let Flight { pending, sent, .. } = &self.flights[at];
            let timeout = pending.deadline.since(pending.queued_at).max(self.peer.trip * MIN_TRIPS);
            let silent_at = self.last_received.max(*sent) + timeout;
            if silent_at <= now {
                return Some(pending.tag.clone());
            }
            self.silences.insert((silent_at, serial));
        }

        None
    }

    pub(super) fn is_finished(&self, now: Moment) -> bool {
        self.deadlines.is_empty() && self.closes_at.is_some_and(|at| at <= now)
    }

    pub(super) fn poll_timeout(&self) -> Option<Moment> {
        let first = self.deadlines.first().into_iter().chain(self.silences.first()).min();
        first.map(|(at, _)| *at).or(self.closes_at)
    }

    fn busy_mut(&mut self, lock: LockIndex) -> &mut Busy {
        if self.busy.len() <= lock {
            self.busy.resize(lock + 1, Busy::default());
        }
        &mut self.busy[lock]
    }

    fn note_in_flight(&mut self, pending: &Pending<T>, is_in_flight: bool) {
        match pending.lane {
            Lane::Round(lock) => self.busy_mut(lock).round = is_in_flight,
            Lane::Release(lock) => self.busy_mut(lock).release = is_in_flight,
            Lane::Plain(_) => {}
        }

        if self.closes_at.is_some()
            && pending.request.what.op() == Op::Acquire
            && let Some(holder) = pending.holder()
        {
            if is_in_flight {
                self.acquires.insert(holder)
            } else {
                self.acquires.remove(&holder)
            };
        }
    }
}

fn pop_due(timers: &mut BTreeSet<(Moment, usize)>, now: Moment) -> Option<usize> {
    let (at, _) = timers.first()?;
    if now < *at {
        return None;
    }

    timers.pop_first().map(|(_, serial)| serial)
}
