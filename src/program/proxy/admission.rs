//! A leader's permission to send one client's bytes to its app, and the ways in which that permission ends.

use std::time::Duration;

use tokio::sync::watch;

use super::group::{Group, Member};
use crate::clock::{self, Moment};
use crate::driver::watch::Watch;
use crate::metrics::proxy::Outcome;
use redleader_core::leadership::Belief;
use redleader_core::reply::Token;

/// The time for which the app is assumed to work on its last input, unless a complete response shows that it has
/// finished.
pub(crate) const WORK_LIMIT: Duration = Duration::from_secs(1);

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
        !self.is_before(|belief| belief.deadline)
    }

    /// Returns true if a request that starts now still has the whole grace to finish.
    pub(super) fn has_grace(&self) -> bool {
        self.is_before(|belief| belief.work_until)
    }

    fn is_before(&self, end: fn(&Belief) -> Moment) -> bool {
        match &self.route {
            Route::App(watch) => upcoming(watch, self.token, |belief| Some(end(belief))).is_some(),
            // The leader checks its own times.
            Route::Leader(_) => true,
        }
    }

    /// Keeps the lock while the app may be working on input that it got at this time, even after the connection has
    /// closed.
    pub(super) fn note_unanswered_input(&self, sent_at: Moment) {
        self.group().busy_until.update(|until| until.max(sent_at + WORK_LIMIT));
    }
}

/// Returns the time that `end` takes from the leadership with this token, unless that time has passed.
pub(super) fn upcoming(watch: &Watch, token: Token, end: impl Fn(&Belief) -> Option<Moment>) -> Option<Moment> {
    loop {
        let time = end(&watch.belief_of(token)?)?;
        // The clock comes second, so that a freeze between the two reads cannot hide that the time has passed.
        if clock::now() < time {
            return Some(time);
        }
        // An extend between them may have moved the time. If it has not, it has passed for good (rule 12).
        if end(&watch.belief_of(token)?)? == time {
            return None;
        }
    }
}
