//! Acquires a lock with retries, and cleans up after a failed or cancelled try.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use crate::clock::alarm::Alarm;
use crate::clock::{self, Moment};
use redleader_core::reply::{NodeIndex, Step};

use super::connections::{Connections, RoundRequest, WaitUntil};
use super::error::MutexError;
use super::options::Options;
use super::votes::Votes;

/// The lock and its options, shared by all calls of a mutex.
#[derive(Clone, Debug)]
pub(super) struct Lock {
    pub(super) connections: Arc<Connections>,
    pub(super) order: Arc<[NodeIndex]>,
    pub(super) name: Arc<str>,
    pub(super) options: Options,
}

/// A guard for a value that may be set on some nodes. Dropping it deletes the value there.
struct Claim<'a> {
    lock: &'a Lock,
    value: String,
}

impl Claim<'_> {
    /// Disarms the guard. The caller becomes responsible for the key.
    fn keep(mut self) -> String {
        std::mem::take(&mut self.value)
    }
}

impl Drop for Claim<'_> {
    fn drop(&mut self) {
        if !self.value.is_empty() {
            self.lock.send_release(&self.value);
        }
    }
}

impl Lock {
    /// Tries until the lock is taken, the tries are used up, or `cancel` resolves. Returns the value and the deadline.
    pub(super) async fn acquire(
        &self,
        tries: u32,
        mut cancel: Pin<&mut impl Future<Output = ()>>,
    ) -> Result<(String, Moment), MutexError> {
        let mut value = self.generate_value()?;
        let mut last = None;
        for attempt in 0..tries {
            if attempt > 0 {
                let pause = self.alarm(self.options.delay.before(attempt))?;
                tokio::select! {
                    biased;
                    () = &mut cancel => return Err(self.cancelled(&[])),
                    () = pause => {}
                }
            }

            let claim = Claim { lock: self, value };
            let step = Step::Acquire { ttl: self.options.expiry };
            let request = self.request(&claim.value, step, self.options.timeout());
            let votes = tokio::select! {
                biased;
                votes = self.connections.ask(&request, self.wait_until()) => votes,
                () = &mut cancel => return Err(self.cancel(claim).await),
            };
            if let Some(until) = self.granted_until(&votes)
                && clock::now() < until
            {
                return Ok((claim.keep(), until));
            }

            last = Some(votes);
            let request = self.request(&claim.value, Step::Release, self.options.timeout());
            let cleaned = self.connections.ask(&request, self.cleanup_wait_until()).await;
            value = claim.keep();
            // A node that did not reply may still set or delete the old value later.
            if cleaned.has_unknown() && attempt + 1 < tries {
                value = self.generate_value()?;
            }
        }

        Err(match last {
            Some(votes) => votes.into_error(&self.name, self.connections.names()),
            None => MutexError::NoTries { lock: self.name.to_string() },
        })
    }

    /// Cleans up after a cancellation. Waits at most for the timeout of a try; remaining releases are sent in the
    /// background.
    async fn cancel(&self, claim: Claim<'_>) -> MutexError {
        let value = claim.keep();
        let mut round = self.connections.ask(&self.request(&value, Step::Release, self.options.expiry), WaitUntil::All);
        let limit = match self.alarm(self.options.timeout()) {
            Ok(limit) => limit,
            Err(error) => return error,
        };
        let votes = tokio::select! {
            biased;
            votes = &mut round => votes,
            () = limit => round.so_far(),
        };
        self.cancelled(&votes.unanswered(self.connections.names()))
    }

    /// Returns the end of the validity that this round grants, or `None` if it has no quorum.
    pub(super) fn granted_until(&self, votes: &Votes) -> Option<Moment> {
        votes.until().map(|until| until - self.options.drift())
    }

    /// Sends a release to every node without waiting. Its timeout is the expiry, after which the key is gone anyway.
    pub(super) fn send_release(&self, value: &str) {
        drop(self.connections.ask(&self.request(value, Step::Release, self.options.expiry), WaitUntil::All));
    }

    /// Returns the condition that ends a round early. Once a quorum has granted, the slowest node does not matter.
    pub(super) const fn wait_until(&self) -> WaitUntil {
        if self.options.is_fail_fast { WaitUntil::Decided } else { WaitUntil::Granted }
    }

    const fn cleanup_wait_until(&self) -> WaitUntil {
        if self.options.is_fail_fast { WaitUntil::Decided } else { WaitUntil::All }
    }

    pub(super) fn generate_value(&self) -> Result<String, MutexError> {
        self.options.generate_value().map_err(|source| MutexError::Value { lock: self.name.to_string(), source })
    }

    pub(super) fn request<'a>(&'a self, value: &'a str, step: Step, timeout: Duration) -> RoundRequest<'a> {
        RoundRequest { order: &self.order, key: &self.name, value, step, timeout }
    }

    fn alarm(&self, after: Duration) -> Result<Alarm, MutexError> {
        let system = |source: io::Error| MutexError::System { lock: self.name.to_string(), source };
        Alarm::at(clock::now() + after).map_err(system)
    }

    fn cancelled(&self, nodes: &[String]) -> MutexError {
        MutexError::Cancelled { lock: self.name.to_string(), nodes: nodes.into() }
    }

    pub(super) const fn extend_step(&self) -> Step {
        Step::Extend { ttl: self.options.expiry, or_create: self.options.creates_on_extend }
    }
}
