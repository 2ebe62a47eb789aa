//! Sends requests such as resign or shutdown to an election. All elections of a thread share one bounded channel.

use std::sync::{Arc, OnceLock, Weak};

use thiserror::Error;
use tokio::sync::mpsc;
use tokio::sync::mpsc::error::TrySendError;

use crate::backend::lock::LockId;
use redleader_core::request::Request;

/// The identity of an election, which holds its lock id once it has started. It is dropped when the election ends.
#[derive(Debug, Default)]
pub(super) struct ElectionId {
    pub(super) lock: OnceLock<LockId>,
}

/// A request and its target election.
pub(super) type Addressed = (Weak<ElectionId>, Request);

/// A sender of requests to one election.
#[derive(Clone, Debug)]
pub struct Requests {
    election: Weak<ElectionId>,
    sender: mpsc::Sender<Addressed>,
}

/// The reason why a request was not accepted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum NotTaken {
    /// The election has ended.
    #[error("the election has ended")]
    Ended,
    /// The queue is full, because the event loop hangs.
    #[error("the election takes no requests")]
    Full,
}

/// A receiver that replaces an election in tests.
#[derive(Debug)]
pub struct Taken {
    requests: mpsc::Receiver<Addressed>,
    _election: Arc<ElectionId>,
}

impl Taken {
    /// Waits for the next request.
    pub async fn recv(&mut self) -> Option<Request> {
        self.requests.recv().await.map(|(_, request)| request)
    }

    /// Returns the next request, if there is one.
    pub fn try_recv(&mut self) -> Option<Request> {
        self.requests.try_recv().ok().map(|(_, request)| request)
    }
}

impl Requests {
    /// Creates a sender without an election, for tests. Its queue holds `capacity` requests.
    #[must_use]
    pub fn alone(capacity: usize) -> (Self, Taken) {
        let (sender, requests) = mpsc::channel(capacity);
        let election = Arc::new(ElectionId::default());
        (Self::new(sender, &election), Taken { requests, _election: election })
    }

    pub(super) fn new(sender: mpsc::Sender<Addressed>, election: &Arc<ElectionId>) -> Self {
        Self { election: Arc::downgrade(election), sender }
    }

    /// Sends a request, and waits if the queue is full.
    ///
    /// # Errors
    /// Fails if the election has ended.
    pub async fn send(&self, request: Request) -> Result<(), NotTaken> {
        self.check()?;
        self.sender.send((Weak::clone(&self.election), request)).await.map_err(|_| NotTaken::Ended)
    }

    /// Sends a request without waiting.
    ///
    /// # Errors
    /// Fails if the election has ended or the queue is full.
    pub fn try_send(&self, request: Request) -> Result<(), NotTaken> {
        self.check()?;
        self.sender.try_send((Weak::clone(&self.election), request)).map_err(|error| match error {
            TrySendError::Full(_) => NotTaken::Full,
            TrySendError::Closed(_) => NotTaken::Ended,
        })
    }

    fn check(&self) -> Result<(), NotTaken> {
        if self.election.strong_count() == 0 { Err(NotTaken::Ended) } else { Ok(()) }
    }
}
