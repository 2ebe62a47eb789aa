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

use super::failure::{Cause, Failure, HoldReason};
use super::settings::HoldLimits;
use crate::clock::{self, Moment};

/// The hold limit if the leader has no proxy, or lacks the port. Only another leader could serve the request.
const UNSUPPORTED_LIMIT: Duration = Duration::from_secs(1);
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
    /// The number of the first arrival after which every try was admitted or met a full listen backlog.
    only_backlog_from: Cell<Option<u64>>,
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

    /// Returns true if nothing but the app's listen backlog and the requests ahead have delayed this request.
    pub(super) fn is_delayed_only_by_backlog(&self) -> bool {
        self.queue.only_backlog_from.get().is_some_and(|first| first <= self.number)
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
        Self {
            held: RefCell::default(),
            waiting: RefCell::default(),
            arrivals: Cell::new(0),
            only_backlog_from: Cell::new(None),
            failure: watch::Sender::new(failure),
        }
    }

    pub(super) fn join(&self) -> Position<'_> {
        let number = self.arrivals.replace(self.arrivals.get() + 1);
        let woken = Rc::new(Notify::new());
        self.held.borrow_mut().insert(number, Rc::clone(&woken));
        Position { queue: self, number, woken }
    }

    /// Gives the two oldest waiting requests a turn.
    pub(super) fn note_admission(&self) {
        self.note_app_running();
        let held = self.held.borrow();
        let mut waiting = self.waiting.borrow_mut();
        for number in std::iter::from_fn(|| waiting.pop_first()).take(2) {
            held[&number].notify_one();
        }
    }

    /// Records the result of a try. The waiting requests are woken only if it may change their limit.
    pub(super) fn note_failure(&self, failure: Failure) {
        if failure.hold_reason == HoldReason::BacklogFull {
            self.note_app_running();
        } else {
            self.only_backlog_from.set(None);
        }
        self.failure.send_if_modified(|last| {
            let is_different = last.cause != failure.cause || last.hold_reason != failure.hold_reason;
            *last = failure;
            is_different
        });
    }

    fn note_app_running(&self) {
        self.only_backlog_from.update(|first| first.or(Some(self.arrivals.get())));
    }

    /// Waits until a try has failed for another reason than the one before.
    pub(super) async fn failure_changed(&self) {
        // The channel cannot close, because `self` is its sender.
        let _ = self.failure.subscribe().changed().await;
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
            let Failure { cause, hold_reason, .. } = *failures.borrow_and_update();
            if std::mem::replace(&mut was_handing_over, hold_reason == HoldReason::HandingOver) {
                counted_from = clock::now();
            }
            if hold_reason == HoldReason::AppStarting {
                limit = limits.handover + limits.start;
            }

            let longest = since + limit.max(HANDOVER_LIMIT);
            let end = match hold_reason {
                HoldReason::NoSuccessor => return,
                HoldReason::HandingOver => longest,
                HoldReason::PortMissing => since + UNSUPPORTED_LIMIT,
                _ if cause == Cause::LeaderWithoutProxy => since + UNSUPPORTED_LIMIT,
                HoldReason::Other | HoldReason::BacklogFull | HoldReason::AppStarting => {
                    longest.min(counted_from + limit)
                }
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
