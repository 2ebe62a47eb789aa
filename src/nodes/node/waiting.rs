//! Requests that wait for a connection or for their turn on it, and the moments at which something is due.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap};

use redleader_core::moment::Moment;
use redleader_core::name::Owner;
use redleader_core::reply::Operation;

use super::connection::ConnectionId;
use super::request::{Lane, Pending, cleans_up};
use crate::nodes::lock::LockId;

/// Numbers the waiting requests in their order.
pub(super) type Ticket = u64;

/// After a burst, no more room is kept than for so many.
const USUAL: usize = 1024;

/// What is due at some moment, if it is still open by then.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Due {
    /// A waiting request has had its time.
    Waiting(Ticket),
    /// A request in flight has had its time.
    Flight(ConnectionId, u64),
    /// The connection may have been silent for too long.
    Silence(ConnectionId, u64),
    /// A replaced connection is closed.
    Close(ConnectionId),
    /// The server behind the connection is asked who it is.
    Check(ConnectionId),
    /// The server is asked for its eviction policy.
    Policy(ConnectionId),
}

/// By whom a waiting request is found.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Whose {
    Lock(LockId, bool),
    /// By the value in the key, which belongs to one attempt.
    Plain(Owner),
}

impl Whose {
    fn of(pending: &Pending) -> Option<Self> {
        match (pending.lane(), &pending.ask.what) {
            (Some((lock, lane)), _) => Some(Self::Lock(lock, lane == Lane::Release)),
            (None, Operation::Plain(plain)) => Some(Self::Plain(plain.value.clone())),
            (None, _) => None,
        }
    }
}

/// The requests, and everything that is due.
#[derive(Debug, Default)]
pub(super) struct Waiting {
    requests: BTreeMap<Ticket, Pending>,
    /// With a node away, every lock has something here, and looks for its own.
    owners: BTreeSet<(Whose, Ticket)>,
    tickets: Ticket,
    due: BinaryHeap<Reverse<(Moment, Due)>>,
}

impl Waiting {
    pub(super) fn push(&mut self, pending: Pending) {
        self.tickets += 1;
        self.alarm(pending.deadline, Due::Waiting(self.tickets));
        self.owners.extend(Whose::of(&pending).map(|whose| (whose, self.tickets)));
        self.requests.insert(self.tickets, pending);
    }

    pub(super) fn len(&self) -> usize {
        self.requests.len()
    }

    /// The tickets in their order.
    pub(super) fn tickets(&self) -> Vec<Ticket> {
        self.requests.keys().copied().collect()
    }

    /// The tickets of one lock: its releases, then its round.
    pub(super) fn tickets_of(&self, lock: LockId) -> Vec<Ticket> {
        self.find(&Whose::Lock(lock, true)).chain(self.find(&Whose::Lock(lock, false))).collect()
    }

    pub(super) fn get(&self, ticket: Ticket) -> Option<&Pending> {
        self.requests.get(&ticket)
    }

    pub(super) fn take(&mut self, ticket: Ticket) -> Option<Pending> {
        let pending = self.requests.remove(&ticket)?;
        if let Some(whose) = Whose::of(&pending) {
            self.owners.remove(&(whose, ticket));
        }
        Some(pending)
    }

    /// The round of a lock that waits.
    pub(super) fn take_round(&mut self, lock: LockId) -> Option<Pending> {
        let ticket = self.find(&Whose::Lock(lock, false)).next()?;
        self.take(ticket)
    }

    /// The oldest release of a lock that has this many.
    pub(super) fn take_surplus(&mut self, lock: LockId, most: usize) -> Option<Pending> {
        let tickets: Vec<Ticket> = self.find(&Whose::Lock(lock, true)).collect();
        tickets.first().copied().filter(|_| tickets.len() >= most).and_then(|ticket| self.take(ticket))
    }

    /// Acquires of plain locks that this release cleans up.
    pub(super) fn take_cleaned_up(&mut self, release: &Pending) -> Vec<Pending> {
        let Operation::Plain(release) = &release.ask.what else { return Vec::new() };
        let is_cleaned_up = |ticket: &Ticket| {
            let older = self.get(*ticket).map(|pending| &pending.ask.what);
            matches!(older, Some(Operation::Plain(plain)) if cleans_up(release, plain))
        };
        let tickets: Vec<Ticket> = self.find(&Whose::Plain(release.value.clone())).filter(is_cleaned_up).collect();
        tickets.into_iter().filter_map(|ticket| self.take(ticket)).collect()
    }

    pub(super) fn has_plain(&self) -> bool {
        self.owners.last().is_some_and(|(whose, _)| matches!(whose, Whose::Plain(_)))
    }

    fn find(&self, whose: &Whose) -> impl Iterator<Item = Ticket> + '_ {
        self.owners.range((whose.clone(), 0)..=(whose.clone(), Ticket::MAX)).map(|(_, ticket)| *ticket)
    }

    /// Notes that something is due.
    pub(super) fn alarm(&mut self, at: Moment, due: Due) {
        self.due.push(Reverse((at, due)));
    }

    /// Takes the next thing that is due at `now`.
    pub(super) fn next_due(&mut self, now: Moment) -> Option<Due> {
        self.due.peek().filter(|Reverse((at, _))| *at <= now)?;
        self.due.pop().map(|Reverse((_, due))| due)
    }

    /// When the next thing is due. What is answered by now is forgotten: that is nearly everything.
    pub(super) fn first_due(&mut self, is_unanswered: impl Fn(ConnectionId, u64) -> bool) -> Option<Moment> {
        loop {
            let Reverse((at, due)) = *self.due.peek()?;
            let is_open = match due {
                Due::Waiting(ticket) => self.requests.contains_key(&ticket),
                Due::Flight(id, serial) | Due::Silence(id, serial) => is_unanswered(id, serial),
                Due::Close(_) | Due::Check(_) | Due::Policy(_) => true,
            };
            if is_open {
                return Some(at);
            }
            self.due.pop();
            if self.due.capacity() > USUAL && self.due.len() < self.due.capacity() / 4 {
                self.due.shrink_to(USUAL);
            }
        }
    }
}
