//! Routes release announcements from Pub/Sub channels to the locks that wait for them.
//!
//! Each node has one listener (`node/subscription.rs`), which subscribes to the channels of all locks.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::Waker;

use futures_util::task::AtomicWaker;
use tokio::sync::Notify;

use crate::backend::lock::LockId;
use crate::replica::replica_info::{Describe, ReplicaInfo};
use redleader_core::name::LockName;

/// The state shared by the client and all listeners.
#[derive(Debug, Default)]
pub(crate) struct Wakes {
    state: Mutex<State>,
    client: AtomicWaker,
    /// The numbers of the latest requests for the list of replicas that this process has answered.
    pub(crate) answered: tokio::sync::Mutex<VecDeque<u64>>,
}

#[derive(Debug, Default)]
struct State {
    candidates: BTreeMap<LockName, Vec<Candidate>>,
    woken: Vec<LockId>,
    listeners: Vec<Arc<Listener>>,
}

/// A lock, and its replica if it belongs to an election.
type Candidate = (LockId, Option<Box<dyn Describe>>);

/// The pending subscription changes of one node's listener.
#[derive(Debug, Default)]
pub(crate) struct Listener {
    /// `None` while disconnected. A new connection subscribes to all channels.
    changes: Mutex<Option<Changes>>,
    changed: Notify,
}

/// Locks that were added (true) or removed (false).
type Changes = BTreeMap<LockName, bool>;

impl Wakes {
    pub(crate) fn listener(&self) -> Arc<Listener> {
        let listener = Arc::new(Listener::default());
        self.lock().listeners.push(Arc::clone(&listener));
        listener
    }

    pub(crate) fn add(&self, name: &LockName, lock: LockId, replica: Option<Box<dyn Describe>>) {
        let mut state = self.lock();
        // Nearly every lock has one candidate in a process.
        let locks = state.candidates.entry(name.clone()).or_insert_with(|| Vec::with_capacity(1));
        locks.push((lock, replica));
        if locks.len() == 1 {
            state.listeners.iter().for_each(|listener| listener.note(name, true));
        }
    }

    pub(crate) fn remove(&self, name: &LockName, lock: LockId) {
        let mut state = self.lock();
        let Some(locks) = state.candidates.get_mut(name) else { return };
        locks.retain(|(known, _)| *known != lock);
        if locks.is_empty() {
            state.candidates.remove(name);
            state.listeners.iter().for_each(|listener| listener.note(name, false));
        }
    }

    /// Returns the number of candidates for the lock in this process.
    pub(crate) fn count(&self, name: &LockName) -> usize {
        self.lock().candidates.get(name).map_or(0, Vec::len)
    }

    /// Returns this process's replicas on `channel`.
    pub(crate) fn replicas(&self, channel: &str) -> Vec<ReplicaInfo> {
        let state = self.lock();
        let locks = LockName::of_channel(channel).and_then(|name| state.candidates.get(name));
        locks.into_iter().flatten().filter_map(|(_, replica)| Some(replica.as_ref()?.describe())).collect()
    }

    /// Returns all locks for a newly connected listener, and starts recording changes for it.
    pub(crate) fn begin(&self, listener: &Listener) -> Vec<LockName> {
        let state = self.lock();
        *listener.lock() = Some(Changes::new());
        state.candidates.keys().cloned().collect()
    }

    /// Wakes the locks on `channel` after a release was announced.
    pub(crate) fn wake(&self, channel: &str) {
        let mut state = self.lock();
        let State { candidates, woken, .. } = &mut *state;
        let locks = LockName::of_channel(channel).and_then(|name| candidates.get(name));
        woken.extend(locks.into_iter().flatten().map(|(lock, _)| *lock));
        drop(state);
        self.client.wake();
    }

    /// Returns the locks woken since the last call, and registers `waker` for the next wake-up.
    pub(crate) fn take(&self, waker: &Waker) -> Vec<LockId> {
        self.client.register(waker);
        let mut woken = std::mem::take(&mut self.lock().woken);
        // Every node announces the same release.
        woken.sort_unstable();
        woken.dedup();
        woken
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Listener {
    /// Stops recording changes after a disconnect.
    pub(crate) fn end(&self) {
        *self.lock() = None;
    }

    /// Waits for changes.
    pub(crate) async fn changes(&self) -> Changes {
        loop {
            let changes = self.lock().as_mut().map(std::mem::take).unwrap_or_default();
            if !changes.is_empty() {
                return changes;
            }
            self.changed.notified().await;
        }
    }

    fn note(&self, name: &LockName, is_needed: bool) {
        if let Some(changes) = &mut *self.lock() {
            changes.insert(name.clone(), is_needed);
            self.changed.notify_one();
        }
    }

    fn lock(&self) -> MutexGuard<'_, Option<Changes>> {
        self.changes.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
