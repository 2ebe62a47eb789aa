//! The held requests of one port. Only one of them probes the leader, however many are waiting.
//!
//! Each request that is admitted wakes two others. That empties a long queue in a few round trips, and stops by itself
//! if the app cannot take more connections. A try at a full listen backlog fails within milliseconds, so the probe
//! fills that backlog again before the app has emptied it.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use tokio::sync::{Notify, watch};
use tokio::time::timeout;

use super::failure::{Cause, Failure, Outlook};
use super::settings::HoldLimits;
use crate::clock::{self, Moment};

/// The hold limit if the leader has no proxy. By then a Service sends the client's next connection to that leader.
const WITHOUT_PROXY_LIMIT: Duration = Duration::from_secs(1);
/// The hold limit in a handover. Its duration follows from the flags of the leader, and not of the holding replica.
const HANDOVER_LIMIT: Duration = Duration::from_mins(2);

/// The permission to try the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Turn {
    /// Try once, because another request has just been admitted.
    Once,
    /// Keep trying on behalf of all held requests, as the oldest of them.
    Probe,
}

/// The state that the held requests of one port share.
#[derive(Debug)]
pub(super) struct Queue {
    /// All requests, by the number of their arrival.
    held: RefCell<BTreeMap<u64, Rc<Notify>>>,
    /// Those of them that are waiting for a turn. A request keeps its number after a failed try, so none is passed
    /// over.
    waiting: RefCell<BTreeSet<u64>>,
    arrivals: Cell<u64>,
    failure: watch::Sender<Failure>,
}

/// One request's position in the queue. Dropping it leaves the queue.
pub(super) struct Position<'a> {
    queue: &'a Queue,
    number: u64,
    woken: Rc<Notify>,
}

impl Position<'_> {
    /// Waits for a turn.
    pub(super) async fn turn(&self) -> Turn {
        if !self.is_oldest() {
            self.queue.waiting.borrow_mut().insert(self.number);
            self.woken.notified().await;
            self.queue.waiting.borrow_mut().remove(&self.number);
        }
        if self.is_oldest() { Turn::Probe } else { Turn::Once }
    }

    fn is_oldest(&self) -> bool {
        self.queue.held.borrow().keys().next() == Some(&self.number)
    }
}

impl Drop for Position<'_> {
    fn drop(&mut self) {
        let was_oldest = self.is_oldest();
        self.queue.waiting.borrow_mut().remove(&self.number);
        let mut held = self.queue.held.borrow_mut();
        held.remove(&self.number);
        if was_oldest && let Some(next) = held.values().next() {
            next.notify_one();
        }
    }
}

impl Queue {
    pub(super) fn new(failure: Failure) -> Self {
        let failure = watch::Sender::new(failure);
        Self { held: RefCell::default(), waiting: RefCell::default(), arrivals: Cell::new(0), failure }
    }

    pub(super) fn join(&self) -> Position<'_> {
        let number = self.arrivals.replace(self.arrivals.get() + 1);
        let woken = Rc::new(Notify::new());
        self.held.borrow_mut().insert(number, Rc::clone(&woken));
        Position { queue: self, number, woken }
    }

    /// Gives the two oldest waiting requests a turn.
    pub(super) fn note_admission(&self) {
        let held = self.held.borrow();
        let mut waiting = self.waiting.borrow_mut();
        for number in std::iter::from_fn(|| waiting.pop_first()).take(2) {
            held[&number].notify_one();
        }
    }

    /// Records the result of a try. The waiting requests are woken only if it may change their limit.
    pub(super) fn note_failure(&self, failure: Failure) {
        self.failure.send_if_modified(|last| {
            let is_different = last.cause != failure.cause || last.outlook != failure.outlook;
            *last = failure;
            is_different
        });
    }

    pub(super) fn last_failure(&self) -> Failure {
        self.failure.borrow().clone()
    }

    /// Waits until a request that arrived at `since` has been held for as long as it may be.
    pub(super) async fn expired(&self, since: Moment, limits: HoldLimits) {
        let mut failures = self.failure.subscribe();
        let mut limit = limits.handover;
        // The time of a handover does not count against the limit.
        let mut counted_from = since;
        let mut was_handing_over = false;
        loop {
            let Failure { cause, outlook, .. } = *failures.borrow_and_update();
            if std::mem::replace(&mut was_handing_over, outlook == Outlook::HandingOver) {
                counted_from = clock::now();
            }
            if outlook == Outlook::AppStarting {
                limit = limits.handover + limits.start;
            }
            let longest = since + limit.max(HANDOVER_LIMIT);
            let end = match outlook {
                Outlook::NoSuccessor => return,
                Outlook::HandingOver => longest,
                _ if cause == Cause::LeaderWithoutProxy => since + WITHOUT_PROXY_LIMIT,
                Outlook::Unknown | Outlook::AppStarting => longest.min(counted_from + limit),
            };
            let left = end.since(clock::now());
            if left.is_zero() {
                return;
            }
            // The next round compares the time again, so it does not matter which of the two has ended the wait.
            let _ = timeout(left, failures.changed()).await;
        }
    }
}
