//! A lock that is extended in the background until it is released or lost.

use std::fmt;
use std::future::{Future, poll_fn};
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use tokio::sync::oneshot;

use crate::clock::{self, Moment};

use super::bare_lock::Mutex;
use super::error::MutexError;
use super::extender::{Extender, Loss, ValidityWatch};

/// A lock that is extended in the background until it is released. The extend interval is one second, or a third of the
/// expiry if that is shorter.
///
/// Most programs only need [`LockHolder::run`]. Extends run on a dedicated thread, so busy application threads do not
/// delay them. Dropping the holder releases the lock in the background; if the program exits right away, the key stays
/// until it expires. [`LockHolder::release`] waits for the replies.
#[must_use = "dropping it releases the lock"]
pub struct LockHolder {
    name: Arc<str>,
    value: String,
    release_sender: oneshot::Sender<ReleaseRequest>,
    validity: ValidityWatch,
}

/// A request to release the lock, which carries the result back.
type ReleaseRequest = oneshot::Sender<Result<(), MutexError>>;

impl LockHolder {
    /// Takes over a mutex that was just locked.
    pub(super) fn keep(mutex: &Mutex) -> Result<Self, MutexError> {
        let (extender, validity) = Extender::of(mutex)?;
        let name = mutex.lock.name.clone();
        let value = extender.value.clone();

        let (release_sender, release_receiver) = oneshot::channel();
        mutex.lock.connections.spawn(extend_and_release(extender, release_receiver));
        Ok(Self { name, value, release_sender, validity })
    }

    /// Returns the lock's name, which is its key.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns the value of the key.
    #[must_use]
    pub fn value(&self) -> &str {
        &self.value
    }

    /// Returns the time on the boot clock at which the lock is lost unless another extend succeeds, or `None` if it is
    /// already lost.
    #[must_use]
    pub fn until(&self) -> Option<Moment> {
        self.validity.until().ok()
    }

    /// Returns the time left until [`LockHolder::until`], or zero if the lock is lost.
    #[must_use]
    pub fn valid_for(&self) -> Duration {
        self.until().map_or(Duration::ZERO, |until| until.since(clock::now()))
    }

    /// Returns true if the lock is lost. This reads the boot clock, so it is correct even after a suspend.
    #[must_use]
    pub fn is_lost(&self) -> bool {
        self.validity.until().is_err()
    }

    /// Returns a future that resolves when the lock is lost, or immediately if it already is. If the holder is released
    /// or dropped, it resolves with [`Loss::Deadline`]. The future does not borrow the holder, so it can be moved to a
    /// task.
    pub fn lost(&self) -> impl Future<Output = Loss> + Send + 'static {
        self.validity.lost()
    }

    /// Runs `work` under the lock, and then releases it. If the lock is lost, `work` is dropped at its next `.await`.
    ///
    /// `work` is resumed only while the lock is valid. Code between two `.await`s cannot be stopped, so `Ok` does not
    /// prove that blocking work ended in time.
    ///
    /// # Errors
    /// Fails with the [`Loss`] that cancelled the work.
    pub async fn run<T>(self, work: impl Future<Output = T>) -> Result<T, Loss> {
        // After a pause of the process, this task can run before the extender has reported the loss. The clock is
        // therefore read before each poll of the work.
        let expired = poll_fn(|_| self.validity.until().err().map_or(Poll::Pending, Poll::Ready));

        let done = tokio::select! {
            biased;
            loss = self.lost() => Err(loss),
            loss = expired => Err(loss),
            output = work => Ok(output),
        };

        // A failed release does not affect the result; the key expires.
        let _ = self.release().await;
        done
    }

    /// Stops extending, deletes the key wherever it still has this holder's value, and waits for the replies. A lock
    /// that was already lost is not an error.
    ///
    /// # Errors
    /// Fails with [`MutexError::Nodes`] or [`MutexError::NoQuorum`] if the key may stay on some nodes until it expires.
    pub async fn release(self) -> Result<(), MutexError> {
        match self.release_lock().await {
            Err(MutexError::Taken { .. } | MutexError::Expired { .. }) => Ok(()),
            released => released,
        }
    }

    /// Like [`LockHolder::release`], but fails if the lock was already lost.
    ///
    /// # Errors
    /// Same as [`Mutex::unlock`].
    pub async fn release_lock(self) -> Result<(), MutexError> {
        let (sender, done) = oneshot::channel();
        let gone = || MutexError::Cancelled { lock: self.name.to_string(), nodes: Box::default() };
        self.release_sender.send(sender).map_err(|_| gone())?;
        done.await.unwrap_or_else(|_| Err(gone()))
    }
}

impl fmt::Debug for LockHolder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LockHolder").field("name", &self.name).field("until", &self.until()).finish_non_exhaustive()
    }
}

/// Runs the task behind a holder. Only this task sends requests for the lock, so that no extend follows the release.
async fn extend_and_release(mut extender: Extender, mut release_receiver: oneshot::Receiver<ReleaseRequest>) {
    let ended = tokio::select! {
        biased;
        ended = &mut release_receiver => ended,
        // Keep the remaining keys until the work has ended, because they may still block other programs.
        () = extender.extend_until_lost() => release_receiver.await,
    };

    match ended {
        Ok(caller) => {
            // The key is deleted even if the caller has stopped waiting.
            let _ = caller.send(extender.lock.unlock(&extender.value).await);
        }
        Err(_) => extender.lock.send_release(&extender.value),
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::watch;

    use super::*;
    use crate::redsync::extender::Validity;

    /// Runs work that yields once, at which point the lock's deadline becomes `until`. The channel stands in for an
    /// extender that has not run since a pause of the process, which a real one cannot be made to do.
    async fn resume_with_deadline(until: Moment) -> Result<&'static str, Loss> {
        let (publisher, validity) = watch::channel(Validity::Until(clock::now() + Duration::from_secs(3600)));
        let validity = ValidityWatch(validity);
        let (release_sender, _) = oneshot::channel();
        let holder = LockHolder { name: "job".into(), value: String::new(), release_sender, validity };

        let work = async {
            publisher.send_replace(Validity::Until(until));
            tokio::task::yield_now().await;
            "written"
        };
        holder.run(work).await
    }

    #[tokio::test]
    async fn work_does_not_resume_after_the_deadline_even_if_the_loss_is_not_reported_yet() {
        assert_eq!(resume_with_deadline(clock::now()).await, Err(Loss::Deadline));
    }

    #[tokio::test]
    async fn work_resumes_before_the_deadline() {
        assert_eq!(resume_with_deadline(clock::now() + Duration::from_secs(3600)).await, Ok("written"));
    }
}
