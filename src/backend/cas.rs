//! IO for a compare-and-swap (CAS) backend, such as a Kubernetes Lease.
//!
//! The core's [`CasBackend`] decides what to read and write. This module passes its calls to a [`Store`] and reports
//! the responses, without blocking.

use std::collections::VecDeque;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use tokio::sync::mpsc;

use crate::backend::lock::LockId;
use crate::backend::redis::error::Failure;
use crate::backend::redis::node::request::{ClientEvent, ErrorDetail};
use crate::clock;
use redleader_core::cas::{Action, Call, CallId, CasBackend, Response, Stored};
use redleader_core::timing::Timing;

/// Capacity of the queue of watch events. The next lock check makes up for a lost event.
const MAX_CHANGES: usize = 64;

/// An asynchronous operation of a store.
pub(crate) type Job<T> = Pin<Box<dyn Future<Output = T> + Send>>;

/// The result of a call: the response and the store's time in microseconds since the Unix epoch.
pub(crate) type Called = Result<(Response, u64), Failure>;

/// An event of a store's watch.
#[derive(Debug)]
pub struct Change {
    /// The state that `stored` directly replaced, if the same watch has shown it.
    pub previous: Option<Stored>,
    /// The new state, or `None` if the object was deleted.
    pub stored: Option<Stored>,
}

/// A store that holds one versioned object and supports conditional writes.
pub trait Store: Send + Sync {
    /// Sends one call, without retries.
    fn call(self: Arc<Self>, call: Call) -> Job<Called>;

    /// Watches the object and sends each new state to `changes`.
    fn watch(self: Arc<Self>, changes: mpsc::Sender<Change>) -> Job<()>;
}

/// A CAS backend with its store. It serves a single lock.
pub struct CasNode {
    pub(super) state: CasBackend,
    store: Arc<dyn Store>,
    lock: Option<LockId>,
    calls: Vec<(CallId, Job<Called>)>,
    changes: Option<mpsc::Receiver<Change>>,
    last_failure: ErrorDetail,
}

impl CasNode {
    /// Creates the backend. The store is not called until the lock sends a request.
    #[must_use]
    pub fn new(store: Arc<dyn Store>, timing: &Timing) -> Self {
        Self { state: CasBackend::new(timing), store, lock: None, calls: Vec::new(), changes: None, last_failure: None }
    }

    /// Registers the lock. If `wants_wakeups` is set, returns the store's watch, which the caller must spawn.
    pub(super) fn join(&mut self, lock: LockId, wants_wakeups: bool) -> Option<Job<()>> {
        self.lock = Some(lock);
        let (sender, changes) = mpsc::channel(MAX_CHANGES);
        self.changes = Some(changes);
        wants_wakeups.then(|| Arc::clone(&self.store).watch(sender))
    }

    /// Handles timeouts, responses and watch events. Wakes `cx` when there are more.
    pub(super) fn poll(&mut self, cx: &mut Context<'_>, events: &mut VecDeque<ClientEvent>) {
        let Some(lock) = self.lock else { return };
        self.state.handle_timeout(clock::now());

        loop {
            while let Some(action) = self.state.poll_action() {
                match action {
                    Action::Call(id, call) => self.calls.push((id, Arc::clone(&self.store).call(call))),
                    Action::Reply(reply) => events.push_back(ClientEvent::Reply(lock, reply, self.last_failure.take())),
                    Action::Report(event) => events.push_back(ClientEvent::Node(Some(lock), event, None)),
                    Action::Woken => events.push_back(ClientEvent::Woken(lock)),
                }
            }

            self.calls.retain(|(id, _)| self.state.awaits(*id));
            let finished = self.calls.iter_mut().find_map(|(id, call)| match call.as_mut().poll(cx) {
                Poll::Ready(called) => Some((*id, called)),
                Poll::Pending => None,
            });

            if let Some((id, called)) = finished {
                let called = called.map_err(|failure| self.last_failure.insert(Arc::new(failure)).kind);
                self.state.handle_response(clock::now(), id, called);
            } else if let Some(Poll::Ready(Some(change))) = self.changes.as_mut().map(|changes| changes.poll_recv(cx)) {
                if let Some((previous, next)) = change.previous.as_ref().zip(change.stored.as_ref()) {
                    self.state.handle_succession(previous, next);
                }
                self.state.handle_change(clock::now(), change.stored);
            } else {
                return;
            }
        }
    }
}
