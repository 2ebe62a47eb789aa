//! What happens to the replica when its work or its leadership ends.

use std::time::Duration;

use rustix::process::Signal;
use serde::{Deserialize, Serialize};

/// What happens when the child ends on its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OnExit {
    /// Release the lock, and exit with the child's code.
    Exit,
    /// Keep the lock, and restart the child after a pause. One that keeps failing costs the lock.
    Restart,
    /// Release the lock, and campaign again after a pause.
    Release,
}

/// A job that is started in many places and runs in one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Once {
    /// How long to wait while others hold the lock; `None`: for ever.
    pub wait_at_most: Option<Duration>,
    /// The exit code after that.
    pub if_held: u8,
    /// How long the lock is kept from the start of the child, even if that ends earlier.
    pub keep_for: Option<Duration>,
    /// The lock is kept after a failure, too.
    pub keeps_after_failure: bool,
}

/// Which processes get the stop signal. KILL always goes to all of them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum StopTarget {
    /// The program and all its descendants.
    All,
    /// The program, and its descendants only when it has ended.
    Program,
}

/// What happens when leadership is lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OnLost {
    /// Stop the child, and stay a standby.
    Stop,
    /// The same, with this signal in place of the stop signal.
    Signal(Signal),
    /// Stop the child, and exit with [`LeadershipLost`](crate::program::exit::ExitCode::LeadershipLost).
    Exit,
}
