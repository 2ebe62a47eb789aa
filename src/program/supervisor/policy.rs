//! The wrapper's settings: the commands to run, and the policies for a child's exit and for lost leadership.

use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

use rustix::process::Signal;
use serde::{Deserialize, Serialize};

/// The commands to run while leading, not yet resolved to files, and their policies.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Work {
    /// CMD and its arguments. Empty if there is no CMD.
    pub command: Vec<OsString>,
    /// The hook that runs before CMD. Empty if there is none.
    pub on_elected: Vec<OsString>,
    /// The hook that runs after CMD. Empty if there is none.
    pub on_stepped_down: Vec<OsString>,
    /// The timeout of a hook. `None` means half the grace period, or the app grace for the hook before CMD.
    pub hook_timeout: Option<Duration>,
    /// The policy for an exit of CMD.
    pub on_exit: OnExit,
    /// The policy for lost leadership.
    pub on_lost: OnLost,
    /// The settings for a run-once job.
    pub once: Once,
    /// The signal that stops CMD.
    pub stop_signal: Signal,
    /// The processes that receive the stop signal.
    pub stop_target: StopTarget,
    /// The limit of the stop timeout after a failure of CMD, if there is one.
    pub failure_stop_timeout: Option<Duration>,
    /// The path of the working directory.
    pub directory: Option<PathBuf>,
    /// The PATH for resolving commands.
    pub search_path: Option<OsString>,
}

impl Work {
    /// Returns true if the lock is no longer needed once all children are dead. That is false without CMD, because the
    /// work then runs elsewhere, and with `--keep-for`, because the held lock then records that the job has run.
    #[must_use]
    pub const fn ends_with_programs(&self) -> bool {
        !self.command.is_empty() && self.once.keep_for.is_none()
    }

    /// Returns the part of `stop_timeout` that applies after CMD has failed a check, closed its ports or exited.
    #[must_use]
    pub fn stop_timeout_after_failure(&self, stop_timeout: Duration) -> Duration {
        self.failure_stop_timeout.map_or(stop_timeout, |limit| limit.min(stop_timeout))
    }
}

/// The action to take when CMD exits on its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OnExit {
    /// Release the lock, and exit with CMD's exit code.
    Exit,
    /// Keep the lock, and restart CMD after a backoff. If CMD keeps failing, release the lock.
    Restart,
    /// Release the lock, and campaign again after a backoff.
    Release,
    /// Drain, hand over, and exit with a failure code. With this policy, `--exit-on-failure`, a failed check does the
    /// same.
    HandOver,
}

/// The settings for a run-once job, which is started on many hosts and must run on only one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Once {
    /// The maximum time to wait while another replica holds the lock. `None` means no limit.
    pub wait_at_most: Option<Duration>,
    /// The exit code if that wait times out.
    pub if_held: u8,
    /// The minimum time to hold the lock from the start of CMD, even if CMD exits earlier.
    pub keep_for: Option<Duration>,
    /// True if the lock is also kept after CMD fails.
    pub keeps_after_failure: bool,
}

/// The processes that receive the stop signal. SIGKILL always goes to all of them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum StopTarget {
    /// Each process that no other one stops, and shortly before SIGKILL all the others.
    Auto,
    /// The child and all its descendants.
    All,
    /// The child first, and its descendants only after it has exited.
    Program,
}

/// The action to take when leadership is lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OnLost {
    /// Stop CMD, and continue as a standby.
    Stop,
    /// Like `Stop`, but with this signal instead of the stop signal.
    Signal(Signal),
    /// Stop CMD, and exit with [`LeadershipLost`](crate::program::output::exit::ExitCode::LeadershipLost).
    Exit,
}
