//! The state that an election shares with other threads. Its `Publisher` changes it, each `Watch` reads it, and the
//! `Promisor` adds promises to it.

use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::sync::Notify;

use super::error::ElectionError;
use super::history::History;
use super::promise::{Promise, Source};
use super::view::View;
use crate::clock::{self, Moment};
use redleader_core::leadership::Leadership;

/// The result of an election: `Ok` after a requested shutdown, and otherwise the error that ended it.
pub type End = Result<(), Arc<ElectionError>>;

/// The shared state, in one allocation, because a process may have thousands of elections.
#[derive(Debug)]
pub(super) struct Shared<V: ?Sized> {
    pub(super) changed: Notify,
    pub(super) last_tick_us: AtomicU64,
    pub(super) history: History,
    latest: Mutex<Latest<V>>,
}

#[derive(Debug)]
pub(super) struct Latest<V: ?Sized> {
    /// Number of changes so far.
    pub(super) count: u64,
    /// True if waiting readers have not been woken for the latest change.
    pub(super) must_notify: bool,
    /// The result of the election, once it has ended.
    pub(super) end: Option<End>,
    /// The snapshot for readers, cached until the next change.
    pub(super) shown: Option<Arc<Leadership>>,
    pub(super) last_error: Option<Box<LastError>>,
    /// The source of the longest ordinary promise. Before the first, only a recovered lock has one.
    pub(super) promised_by: Source,
    pub(super) view: V,
}

/// The error of the last failed request.
#[derive(Clone, Debug)]
pub(super) struct LastError {
    pub(super) message: String,
    pub(super) at: Moment,
}

/// The state of an election, relative to what one reader has seen.
pub(super) enum Change {
    Unseen,
    /// The reader has seen every change so far.
    Pending,
    /// The reader has seen every change, and the election has ended.
    Ended,
}

impl<V: View + ?Sized> Latest<V> {
    pub(super) fn leadership(&mut self) -> Arc<Leadership> {
        Arc::clone(self.shown.get_or_insert_with(|| Arc::new(self.view.leadership())))
    }

    /// Returns the promise that keeps a voluntary step-down from releasing the lock, if any.
    pub(super) fn awaited_promise(&self, now: Moment) -> Option<Promise> {
        let reason = self.view.belief()?.stepping_down?;
        if !reason.is_voluntary() {
            return None;
        }

        // An ordinary promise comes first, because the release waits for it in any case.
        let ordinary = self.view.promised_until().map(|until| (until, self.promised_by));
        let withdrawable = self.view.withdrawable_until().map(|until| (until, Source::WithdrawableRequest));
        let (until, source) = ordinary.into_iter().chain(withdrawable).find(|(until, _)| now < *until)?;
        Some(Promise { left: until.since(now), source })
    }
}

impl<V> Shared<V> {
    pub(super) fn new(view: V) -> Self {
        Self {
            changed: Notify::new(),
            last_tick_us: AtomicU64::new(clock::now().as_micros()),
            history: History::default(),
            latest: Mutex::new(Latest {
                count: 0,
                must_notify: false,
                end: None,
                shown: None,
                last_error: None,
                promised_by: Source::DeadProcess,
                view,
            }),
        }
    }
}

impl<V: ?Sized> Shared<V> {
    /// Locks the state. Poisoning is ignored: even after a panic, the visible leadership expires at its deadline.
    pub(super) fn latest(&self) -> MutexGuard<'_, Latest<V>> {
        self.latest.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Compares a reader's change count with the current one, and updates it.
    pub(super) fn take_change(&self, seen: &mut u64) -> Change {
        let latest = self.latest();
        if latest.count != *seen {
            *seen = latest.count;
            Change::Unseen
        } else if latest.end.is_some() {
            Change::Ended
        } else {
            Change::Pending
        }
    }
}
