//! The limit on accepted connections. At the limit, idle connections make room for new ones.

use std::cell::Cell;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{AcquireError, Notify, OwnedSemaphorePermit, Semaphore};

use crate::util::backoff::sleep;

/// The idle time after which a connection may be closed to make room. A busier client would probably be sending its
/// next request at that moment.
pub(super) const MIN_IDLE: Duration = Duration::from_secs(1);

/// One connection's share of a limit.
pub(super) type Slot = OwnedSemaphorePermit;

/// The slots of all proxy ports and the peer port.
#[derive(Debug)]
pub(super) struct Slots {
    free: Arc<Semaphore>,
    /// The number of listeners that have accepted a connection, and wait for its slot.
    waiting: Cell<usize>,
    /// The queue of idle connections, with the oldest first.
    idle: Notify,
}

impl Slots {
    pub(super) fn new(count: usize) -> Self {
        Self { free: Arc::new(Semaphore::new(count)), waiting: Cell::new(0), idle: Notify::new() }
    }

    pub(super) fn is_full(&self) -> bool {
        self.free.available_permits() == 0
    }

    /// Returns true if a new connection is waiting for a slot.
    pub(super) fn is_contended(&self) -> bool {
        self.waiting.get() > 0
    }

    /// Takes a slot. If none is free, it asks the oldest idle connection to close.
    pub(super) async fn acquire(&self) -> Result<Slot, AcquireError> {
        if self.is_full() {
            self.idle.notify_one();
        }
        self.waiting.update(|waiting| waiting + 1);
        let slot = Arc::clone(&self.free).acquire_owned().await;
        self.waiting.update(|waiting| waiting - 1);
        slot
    }

    /// Waits until a connection should give up its slot. `idle_for` returns the time for which it has been idle.
    pub(super) async fn wanted(&self, idle_for: impl Fn() -> Duration) {
        loop {
            while !self.is_contended() {
                self.idle.notified().await;
            }
            let missing = MIN_IDLE.saturating_sub(idle_for());
            if missing.is_zero() {
                return;
            }
            // The next connection in the queue may have been idle for longer.
            self.idle.notify_one();
            sleep(missing).await;
        }
    }
}
