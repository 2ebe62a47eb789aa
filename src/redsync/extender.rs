//! Extends a lock in the background, and shares its validity with the holder or guard.

use std::future::Future;
use std::time::Duration;

use thiserror::Error;
use tokio::sync::watch;

use crate::clock::alarm::Alarm;
use crate::clock::{self, Moment};

use super::attempt::Lock;
use super::bare_lock::Mutex;
use super::connections::WaitUntil;
use super::error::MutexError;
use super::votes::Votes;

/// The reason why a held lock was lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum Loss {
    /// So many nodes have another value or no key that no extend can succeed.
    #[error("the lock was lost: it is taken or has expired on too many nodes")]
    Gone,
    /// The lock expired before an extend reached a quorum, because nodes failed or were unreachable.
    #[error("the lock was lost: too few nodes could be extended in time")]
    Deadline,
}

/// The longest time between two extends.
const PERIOD: Duration = Duration::from_secs(1);

/// The validity of a lock.
#[derive(Clone, Copy, Debug)]
pub(super) enum Validity {
    Until(Moment),
    Lost(Loss),
}

/// A read-only view of the validity that an [`Extender`] maintains.
pub(super) struct ValidityWatch(pub(super) watch::Receiver<Validity>);

impl ValidityWatch {
    /// Returns the end of the validity, or the reason for the loss. This reads the clock, so it is correct even if the
    /// extender has not run since a pause of the process.
    pub(super) fn until(&self) -> Result<Moment, Loss> {
        match *self.0.borrow() {
            Validity::Until(until) if clock::now() < until => Ok(until),
            Validity::Until(_) => Err(Loss::Deadline),
            Validity::Lost(loss) => Err(loss),
        }
    }

    /// Returns a future that resolves when the lock is lost, or with [`Loss::Deadline`] when the extender has ended.
    pub(super) fn lost(&self) -> impl Future<Output = Loss> + Send + use<> {
        let mut validity = self.0.clone();
        async move {
            match validity.wait_for(|validity| matches!(validity, Validity::Lost(_))).await.map(|validity| *validity) {
                Ok(Validity::Lost(loss)) => loss,
                Ok(Validity::Until(_)) | Err(_) => Loss::Deadline,
            }
        }
    }
}

/// The state of the task that extends one lock.
pub(super) struct Extender {
    pub(super) lock: Lock,
    pub(super) value: String,
    until: Moment,
    publisher: watch::Sender<Validity>,
}

impl Extender {
    /// Creates the extender of a mutex that was just locked.
    pub(super) fn of(mutex: &Mutex) -> Result<(Self, ValidityWatch), MutexError> {
        let (Some(value), Some(until)) = (mutex.value.clone(), mutex.until) else {
            return Err(MutexError::NotLocked { lock: mutex.name().to_owned() });
        };

        let (publisher, validity) = watch::channel(Validity::Until(until));
        Ok((Self { lock: mutex.lock.clone(), value, until, publisher }, ValidityWatch(validity)))
    }

    /// Extends the lock until it is lost, and then publishes the loss.
    pub(super) async fn extend_until_lost(&mut self) {
        let loss = self.extend().await;
        self.publisher.send_replace(Validity::Lost(loss));
    }

    async fn extend(&mut self) -> Loss {
        let period = PERIOD.min(self.lock.options.expiry / 3);
        let mut next = clock::now() + period;
        let Ok(mut alarm) = Alarm::at(next.min(self.until)) else { return Loss::Deadline };

        loop {
            (&mut alarm).await;
            let now = clock::now();
            if now >= self.until {
                return Loss::Deadline;
            }

            next = now + period;
            // Waits until the next extend is due, and never beyond the deadline.
            alarm.set(next.min(self.until));
            let request = self.lock.request(&self.value, self.lock.extend_step(), period);
            let votes = tokio::select! {
                biased;
                votes = self.lock.connections.ask(&request, WaitUntil::Decided) => votes,
                () = &mut alarm => continue,
            };

            if let Some(loss) = self.apply_votes(&votes) {
                return loss;
            }
            alarm.set(next.min(self.until));
        }
    }

    fn apply_votes(&mut self, votes: &Votes) -> Option<Loss> {
        let Some(until) = self.lock.granted_until(votes) else { return votes.is_lost().then_some(Loss::Gone) };
        self.until = self.until.max(until);
        self.publisher.send_replace(Validity::Until(self.until));
        None
    }
}
