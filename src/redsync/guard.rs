//! A guard that extends a [`Mutex`] in the background, and unlocks it when it is dropped.

use std::fmt;
use std::future::{Future, poll_fn};
use std::ops::Deref;
use std::pin::pin;
use std::sync::{self, Arc, PoisonError};
use std::task::Poll;
use std::time::Duration;

use tokio::sync::oneshot;

use super::bare_lock::Mutex;
use super::error::MutexError;
use super::extender::{Extender, Loss, ValidityWatch};
use crate::clock::{self, Moment};

impl Mutex {
    /// Locks like [`Mutex::lock`], and returns a guard that extends the lock until it is dropped, and then unlocks.
    ///
    /// # Errors
    /// Same as [`Mutex::lock`].
    pub async fn guard(&mut self) -> Result<MutexGuard<'_>, MutexError> {
        self.lock().await?;

        let (extender, validity) = Extender::of(self)?;
        let task = ExtendTask::spawn(extender);
        Ok(MutexGuard { mutex: self, validity, task, is_released: false })
    }
}

/// A locked [`Mutex`] that is extended in the background, like a [`LockHolder`](super::LockHolder). Dropping it unlocks
/// in the background; [`MutexGuard::unlock`] waits for the replies.
///
/// The lock can still be lost if its nodes fail, and a guard cannot stop your work. Check [`MutexGuard::valid_for`],
/// wait for [`MutexGuard::lost`], or use [`LockHolder::run`](super::LockHolder::run), which cancels the work.
#[must_use = "dropping it unlocks"]
pub struct MutexGuard<'a> {
    mutex: &'a mut Mutex,
    validity: ValidityWatch,
    task: ExtendTask,
    /// True once a quorum has confirmed the release. Until then, a drop sends it, or sends it again.
    is_released: bool,
}

impl MutexGuard<'_> {
    /// Returns the time on the boot clock at which the lock is lost unless another extend succeeds, or `None` if it is
    /// already lost. Unlike [`Mutex::until`], it includes the background extends.
    #[must_use]
    pub fn until(&self) -> Option<Moment> {
        let until = self.validity.until().ok()?;
        self.mutex.until.max(Some(until))
    }

    /// Returns the time left until [`MutexGuard::until`], or zero if the lock is lost.
    #[must_use]
    pub fn valid_for(&self) -> Duration {
        self.until().map_or(Duration::ZERO, |until| until.since(clock::now()))
    }

    /// Returns a future that resolves when the lock is lost; see [`LockHolder::lost`](super::LockHolder::lost).
    pub fn lost(&self) -> impl Future<Output = Loss> + Send + use<> {
        self.validity.lost()
    }

    /// Extends the lock now, in addition to the background extends; see [`Mutex::extend`].
    ///
    /// # Errors
    /// Same as [`Mutex::extend`]. It never succeeds after a loss, because the background extends have then ended.
    pub async fn extend(&mut self) -> Result<(), MutexError> {
        self.mutex.extend().await?;

        if self.validity.until().is_err() {
            return Err(MutexError::Late { lock: self.name().to_owned(), nodes: Box::default() });
        }
        Ok(())
    }

    /// Unlocks and waits for the replies; see [`Mutex::unlock`].
    ///
    /// # Errors
    /// Same as [`Mutex::unlock`].
    pub async fn unlock(mut self) -> Result<(), MutexError> {
        self.task.stop();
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
        self.task.stop();
        if !self.is_released {
            self.mutex.abandon();
        }
    }
}

impl fmt::Debug for MutexGuard<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("MutexGuard").field("name", &self.name()).field("until", &self.until()).finish_non_exhaustive()
    }
}

/// The task that extends a guard's lock.
///
/// Unlike a holder's task, it does not release the lock: the mutex can be locked again as soon as its guard is gone, so
/// the guard has to send the release before that.
struct ExtendTask {
    /// The sender whose drop ends the task. The task locks it during each poll.
    running: Arc<sync::Mutex<Option<oneshot::Sender<()>>>>,
}

impl ExtendTask {
    fn spawn(mut extender: Extender) -> Self {
        let (sender, stopped) = oneshot::channel();
        let running = Arc::new(sync::Mutex::new(Some(sender)));
        let task = Self { running: Arc::clone(&running) };

        let connections = Arc::clone(&extender.lock.connections);
        connections.spawn(async move {
            let mut extending = pin!(extender.extend_until_lost());
            let extend_unless_stopped = poll_fn(|cx| {
                let running = running.lock().unwrap_or_else(PoisonError::into_inner);
                if running.is_some() { extending.as_mut().poll(cx) } else { Poll::Ready(()) }
            });

            tokio::select! {
                _ = stopped => {}
                () = extend_unless_stopped => {}
            }
        });
        task
    }

    /// Ends the task. No extend is sent after this returns, so none can follow a release and set the key again.
    fn stop(&self) {
        *self.running.lock().unwrap_or_else(PoisonError::into_inner) = None;
    }
}
