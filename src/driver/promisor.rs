//! Promises an election's validity to apps, and withdraws it again (protocol rule 27).
//!
//! This is the only change to an election that does not go through its request queue. A promise must be recorded under
//! the mutex with which its validity was read, so that no release can come between them.

use std::sync::Arc;
use std::time::Duration;

use super::promise::Source;
use super::shared::Shared;
use super::view::View;
use crate::clock::{self, Moment};
use redleader_core::leadership::Leadership;
use redleader_core::promise::PromiseId;
use redleader_core::reply::Token;

/// The handle with which an election's validity is promised. It is cheap to clone.
#[derive(Clone, Debug)]
pub struct Promisor {
    shared: Arc<Shared<dyn View>>,
}

impl Promisor {
    pub(super) const fn new(shared: Arc<Shared<dyn View>>) -> Self {
        Self { shared }
    }

    /// Returns the leadership and the time, and promises its validity for at most `limit`.
    pub(crate) fn promise(&self, limit: Duration, source: Source, id: Option<PromiseId>) -> (Arc<Leadership>, Moment) {
        let mut latest = self.shared.latest();
        let leadership = latest.leadership();
        let now = clock::now();

        let validity = leadership.valid_for(now).min(limit);
        let longest = latest.view.promised_until();
        if !validity.is_zero() {
            latest.view.promise(now + validity, id);
        }
        if latest.view.promised_until() > longest {
            latest.promised_by = source;
        }

        (leadership, now)
    }

    /// Ends the promise `id` of the leadership `token`. Returns true if a step-down was waiting for it, so that the
    /// election needs an input.
    pub(crate) fn withdraw(&self, id: PromiseId, token: Token) -> bool {
        self.shared.latest().view.withdraw(id, token)
    }
}
