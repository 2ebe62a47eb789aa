//! Requests from the rest of the process to the election. They arrive through one bounded channel.

use std::time::Duration;

use crate::event::StepDown;
use crate::name::Identity;
use crate::reply::Token;

/// The time for which a replica lets the others campaign first after [`Request::Yield`].
pub const LOWEST_PRIORITY_FOR: Duration = Duration::from_secs(30);

/// A replica's ability to do the leader's work. Unlike [`Request::Health`], it never prevents a campaign, because some
/// apps become ready only after their replica is elected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Readiness {
    /// The replica can work.
    Ready,
    /// There is no evidence either way. The replica campaigns last.
    Unknown,
    /// The replica cannot work. It campaigns last, and as the leader it steps down after each app grace.
    NotReady,
}

/// A request to the election.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Request {
    /// The guarded work of this leadership has stopped. A leader that has not begun to step down does so now.
    WorkStopped(Token),
    /// The guarded work of this leadership was killed but is still running. Keep the lock until it has stopped.
    WorkSurvives(Token),
    /// Step down, and do not campaign during a cooldown. An involuntary reason ends the extends, even those of a
    /// step-down that has begun.
    Resign {
        /// The reason to report.
        reason: StepDown,
        /// The time during which no attempt starts.
        cooldown: Duration,
    },
    /// Resign, and briefly reserve the lock for another replica.
    HandOver {
        /// The successor.
        to: Identity,
        /// The time during which no attempt starts.
        cooldown: Duration,
    },
    /// Step down gracefully, and let all other replicas campaign first for [`LOWEST_PRIORITY_FOR`]. A standby ignores
    /// this.
    Yield {
        /// The replica that should lead next.
        to: Option<Identity>,
    },
    /// Release the lock in this leadership's step-down without the handover delay. Promises and work still delay it.
    SkipHandoverDelay(Token),
    /// This replica's ability to do the leader's work.
    Readiness(Readiness),
    /// Stop campaigning, and keep a lock that is held.
    Drain,
    /// Campaign again after [`Request::Drain`], and end the cooldown of a [`Request::Resign`].
    Undrain,
    /// Check the lock now, because a user or a held request is waiting for the next leader. This does not shorten the
    /// back-off after a lost attempt. Like any input, it also continues a step-down whose promise was withdrawn.
    Check,
    /// The app's health.
    Health(bool),
    /// Step down gracefully, release the lock, and finish.
    Shutdown,
}
