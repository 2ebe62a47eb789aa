//! The [`Mutex`]: a Redsync lock that the caller extends and unlocks.

use std::fmt;
use std::future::{Future, pending};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use super::attempt::Lock;
use super::connections::{Connections, RoundRequest};
use super::error::MutexError;
use super::options::Options;
use crate::clock::{self, Moment};
use crate::util::random;
use redleader_core::reply::{NodeIndex, Step};

/// A named lock that is not reentrant. After [`Mutex::lock`], it is not extended automatically, and dropping it does not
/// unlock it; [`Mutex::guard`] does both.
pub struct Mutex {
    pub(super) lock: Lock,
    pub(super) value: Option<String>,
    pub(super) until: Option<Moment>,
}

impl Mutex {
    pub(super) fn new(connections: Arc<Connections>, name: Arc<str>) -> Self {
        let order = (0..connections.names().len()).collect();
        let lock = Lock { connections, order, name, options: Options::new() };
        Self { lock, value: None, until: None }
    }

    /// Replaces all options, and sets the mutex's value to that of [`Options::value`].
    #[must_use]
    pub fn with(mut self, options: Options) -> Self {
        let mut order: Vec<NodeIndex> = (0..self.lock.connections.names().len()).collect();
        if options.is_shuffled {
            shuffle(&mut order);
        }
        self.lock.order = order.into();
        self.value = options.value.clone();
        self.lock.options = options;
        self
    }

    /// Returns the lock's name, which is its key.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.lock.name
    }

    /// Returns the value of the last successful lock, or else the one from [`Options::value`]. Unlocking does not clear
    /// it.
    #[must_use]
    pub fn value(&self) -> Option<&str> {
        self.value.as_deref()
    }

    /// Returns the end of the lock's validity on the boot clock: the expiry minus the drift, counted from before the
    /// last successful lock or extend was sent. Returns `None` before a lock, and from the start of an unlock.
    #[must_use]
    pub const fn until(&self) -> Option<Moment> {
        self.until
    }

    /// Returns the time left until [`Mutex::until`], or zero if that has passed or is `None`.
    #[must_use]
    pub fn valid_for(&self) -> Duration {
        self.until.map_or(Duration::ZERO, |until| until.since(clock::now()))
    }

    /// Acquires the lock, retrying as configured in the options.
    ///
    /// Each try sends requests to all nodes in parallel. If it gets no quorum in time, it cleans up all nodes before
    /// the next try. The future can be dropped at any time; keys that it has set are then deleted.
    ///
    /// # Errors
    /// Fails with the error of the last try: [`MutexError::Taken`], [`MutexError::Nodes`], [`MutexError::NoQuorum`] or
    /// [`MutexError::Late`]. [`MutexError::NoTries`] and [`MutexError::Value`] occur before any request is sent.
    pub async fn lock(&mut self) -> Result<(), MutexError> {
        self.acquire(self.lock.options.tries, pending()).await
    }

    /// Like [`Mutex::lock`], but tries only once.
    ///
    /// # Errors
    /// Same as [`Mutex::lock`].
    pub async fn try_lock(&mut self) -> Result<(), MutexError> {
        self.acquire(1, pending()).await
    }

    /// Like [`Mutex::lock`], but gives up when `cancel` resolves, as go-redsync's `LockContext` does. Unlike dropping
    /// the future, this waits for the cleanup.
    ///
    /// # Errors
    /// Same as [`Mutex::lock`]. Fails with [`MutexError::Cancelled`] within one try's timeout after `cancel` resolves.
    pub async fn lock_unless(&mut self, cancel: impl Future<Output = ()>) -> Result<(), MutexError> {
        self.acquire(self.lock.options.tries, cancel).await
    }

    /// Deletes the key on each node where it has this mutex's value. There are no retries; on a node that fails, the
    /// key stays until it expires.
    ///
    /// The validity ends at once, even if this fails or is cancelled, because its requests may still arrive. For the
    /// same reason, do not rely on a later [`Mutex::extend`]; lock again instead.
    ///
    /// # Errors
    /// Fails with [`MutexError::Expired`], [`MutexError::Taken`], [`MutexError::Nodes`] or [`MutexError::NoQuorum`] if
    /// no quorum had the value. Matching keys are still deleted. Fails with [`MutexError::NotLocked`] if the mutex has
    /// no value.
    pub async fn unlock(&mut self) -> Result<(), MutexError> {
        // A release that times out or is cancelled can still delete the key.
        self.until = None;

        self.lock.unlock(self.locked_value()?).await
    }

    /// Resets the expiry on each node where the key has this mutex's value. There are no retries.
    ///
    /// # Errors
    /// Fails like [`Mutex::unlock`] without a quorum, or with [`MutexError::Late`]. [`Mutex::until`] is then unchanged,
    /// and nodes that did extend keep the new expiry.
    pub async fn extend(&mut self) -> Result<(), MutexError> {
        let value = self.locked_value()?;
        let request = self.lock.request(value, self.lock.extend_step(), self.lock.connections.node_timeout());
        let votes = self.lock.connections.ask(&request, self.lock.wait_until()).await;
        let until = self.lock.granted_until(&votes);
        if until.is_some_and(|until| clock::now() < until) {
            self.until = until;
            return Ok(());
        }
        Err(votes.into_error(&self.lock.name, self.lock.connections.names()))
    }

    /// Checks that the key has this mutex's value on a quorum of nodes. See [`Mutex::until`] for the remaining
    /// validity.
    ///
    /// # Errors
    /// Fails like [`Mutex::unlock`] without a quorum.
    pub async fn valid(&self) -> Result<(), MutexError> {
        let value = self.locked_value()?;
        let request = self.lock.request(value, Step::Compare, self.lock.connections.node_timeout());
        self.lock.settle(&request).await
    }

    /// Unlocks in the background.
    pub(super) fn abandon(&mut self) {
        self.until = None;
        if let Some(value) = &self.value {
            self.lock.send_release(value);
        }
    }

    fn locked_value(&self) -> Result<&str, MutexError> {
        self.value().ok_or_else(|| MutexError::NotLocked { lock: self.name().to_owned() })
    }

    async fn acquire(&mut self, tries: u32, cancel: impl Future<Output = ()>) -> Result<(), MutexError> {
        if tries == 0 {
            return Err(MutexError::NoTries { lock: self.name().to_owned() });
        }

        let (value, until) = self.lock.acquire(tries, pin!(cancel)).await?;
        self.value = Some(value);
        self.until = Some(until);
        Ok(())
    }
}

impl Lock {
    /// Deletes the key where it has this value.
    pub(super) async fn unlock(&self, value: &str) -> Result<(), MutexError> {
        self.settle(&self.request(value, Step::Release, self.connections.node_timeout())).await
    }

    async fn settle(&self, request: &RoundRequest<'_>) -> Result<(), MutexError> {
        let votes = self.connections.ask(request, self.wait_until()).await;
        if votes.is_granted() { Ok(()) } else { Err(votes.into_error(&self.name, self.connections.names())) }
    }
}

impl fmt::Debug for Mutex {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Mutex").field("name", &self.name()).field("until", &self.until).finish_non_exhaustive()
    }
}

fn shuffle(order: &mut [NodeIndex]) {
    for at in (1..order.len()).rev() {
        let other = usize::try_from(random::below(at as u64 + 1)).unwrap_or(0);
        order.swap(at, other);
    }
}
