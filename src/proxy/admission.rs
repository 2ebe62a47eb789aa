//! A leader's permission to send one client's bytes to its app, and the ways in which that permission ends.

use std::time::Duration;

use tokio::sync::watch;

use super::group::{Group, Member};
use crate::clock::{self, Moment};
use crate::driver::watch::Watch;
use crate::metrics::proxy::Outcome;
use redleader_core::reply::Token;

/// The time for which the app is assumed to work on its last input, unless a complete response shows that it has
/// finished.
pub(super) const WORK_LIMIT: Duration = Duration::from_secs(1);

/// The way to the leader's app.
#[derive(Debug)]
pub(super) enum Route {
    /// This replica leads, in the election that the watch shows.
    App(Watch),
    /// Another replica leads. The channel has the token of the latest known leadership.
    Leader(watch::Receiver<Token>),
}

/// The admission of a connection. A step-down waits until it has been dropped.
#[derive(Debug)]
pub(super) struct Admission {
    /// The fencing token of the leadership that has admitted the connection.
    pub(super) token: Token,
    pub(super) route: Route,
    pub(super) member: Member,
}

impl Admission {
    pub(super) fn group(&self) -> &Group {
        &self.member.group
    }

    pub(super) const fn outcome(&self) -> Outcome {
        match self.route {
            Route::App(_) => Outcome::Served,
            Route::Leader(_) => Outcome::Forwarded,
        }
    }

    /// Returns true if the app must get no more input. This reads the clock, because after a freeze a connection's
    /// task may run before the gate has closed.
    pub(super) fn is_past_deadline(&self) -> bool {
        match &self.route {
            Route::App(watch) => watch.belief_of(self.token).is_none_or(|belief| belief.deadline <= clock::now()),
            // The leader checks its own deadline.
            Route::Leader(_) => false,
        }
    }

    /// Returns true if a request that starts now still has the whole grace to finish.
    pub(super) fn has_grace(&self) -> bool {
        match &self.route {
            Route::App(watch) => watch.belief_of(self.token).is_some_and(|belief| clock::now() < belief.work_until),
            Route::Leader(_) => true,
        }
    }

    /// Keeps the lock while the app may be working on input that it got at this time, even after the connection has
    /// closed.
    pub(super) fn note_unanswered_input(&self, sent_at: Moment) {
        self.group().busy_until.update(|until| until.max(sent_at + WORK_LIMIT));
    }
}
