//! A guard that unlocks a [`Mutex`] when it is dropped.

use std::fmt;
use std::ops::Deref;

use super::bare_lock::Mutex;
use super::error::MutexError;

impl Mutex {
    /// Locks like [`Mutex::lock`], and returns a guard that unlocks when it is dropped.
    ///
    /// # Errors
    /// Same as [`Mutex::lock`].
    pub async fn guard(&mut self) -> Result<MutexGuard<'_>, MutexError> {
        self.lock().await?;
        Ok(MutexGuard { mutex: self, is_released: false })
    }
}

/// A locked [`Mutex`]. Dropping it unlocks in the background; [`MutexGuard::unlock`] waits for the replies.
///
/// The guard does not extend the lock. Finish within [`Mutex::valid_for`], or call [`MutexGuard::extend`].
#[must_use = "dropping it unlocks"]
pub struct MutexGuard<'a> {
    mutex: &'a mut Mutex,
    /// True once a quorum has confirmed the release. Until then, a drop sends it, or sends it again.
    is_released: bool,
}

impl MutexGuard<'_> {
    /// Extends the lock; see [`Mutex::extend`].
    ///
    /// # Errors
    /// Same as [`Mutex::extend`].
    pub async fn extend(&mut self) -> Result<(), MutexError> {
        self.mutex.extend().await
    }

    /// Unlocks and waits for the replies; see [`Mutex::unlock`].
    ///
    /// # Errors
    /// Same as [`Mutex::unlock`].
    pub async fn unlock(mut self) -> Result<(), MutexError> {
        self.mutex.unlock().await?;
        self.is_released = true;
        Ok(())
    }
}

impl Deref for MutexGuard<'_> {
    type Target = Mutex;

    fn deref(&self) -> &Mutex {
        self.mutex
    }
}

impl Drop for MutexGuard<'_> {
    fn drop(&mut self) {
        if !self.is_released {
            self.mutex.abandon();
        }
    }
}

impl fmt::Debug for MutexGuard<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.mutex.fmt(f)
    }
}
