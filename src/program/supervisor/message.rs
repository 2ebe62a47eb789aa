//! The messages between the wrapper and its watchdog and reaper. Each message is one packet on a socket pair.

use rustix::process::Signal;
use serde::{Deserialize, Serialize};

use super::cgroup::Cgroup;
use super::inherited::Inherited;
use super::policy::StopTarget;
use super::stop_plan::StopTimes;
use crate::clock::Moment;
use crate::program::cli::Environment;
use redleader_core::reply::Token;

/// The lock release that the reaper performs if the wrapper dies. The first packet to the reaper carries it, with the
/// child's cgroup and the watchdog's end of its channel. A second packet cancels it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct PendingRelease {
    /// The environment variables that configure `release-lock`.
    pub(super) environment: Environment,
    /// The fencing token of the leadership that the child is started for.
    pub(super) token: Token,
}

/// The settings that the watchdog needs to start the child. This is its first packet, which also carries the child's
/// standard input.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Setup {
    pub(super) times: Times,
    /// The signal for processes that the child leaves behind when it exits, and the time until SIGKILL in microseconds.
    pub(super) stop_signal: i32,
    pub(super) leftover_timeout_us: u64,
    /// The signal for the child if no new deadline arrives in time.
    pub(super) lost_signal: i32,
    pub(super) stop_target: StopTarget,
    /// The child's cgroup, if the system allows one.
    pub(super) cgroup: Option<Cgroup>,
    pub(super) log_level: String,
    pub(super) is_log_json: bool,
    /// The process state that the wrapper inherited, to be restored for the child.
    pub(super) inherited: Inherited,
}

/// The serialized form of [`StopTimes`], in microseconds of boot time.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct Times {
    stop_at: u64,
    kill_at: u64,
}

impl From<StopTimes> for Times {
    fn from(StopTimes { stop_at, kill_at }: StopTimes) -> Self {
        Self { stop_at: stop_at.as_micros(), kill_at: kill_at.as_micros() }
    }
}

impl From<Times> for StopTimes {
    fn from(Times { stop_at, kill_at }: Times) -> Self {
        Self { stop_at: Moment::from_micros(stop_at), kill_at: Moment::from_micros(kill_at) }
    }
}

/// An order from the wrapper to the watchdog.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) enum Order {
    /// The deadline has changed: use these stop times.
    SetTimes(Times),
    /// Send this signal to the child now, and SIGKILL no later than `kill_at` (microseconds of boot time).
    Stop { signal: i32, kill_at: u64, urgency: Urgency },
    /// Forward this signal to the child.
    Forward(i32),
}

/// The time that a stop has.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Urgency {
    /// The lock is still being extended, so the child has its stop timeout.
    Planned,
    /// The lock is lost, or is about to be.
    Immediate,
}

/// A report from the watchdog to the wrapper.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Report {
    /// The acknowledgement of an order. Its absence reveals a hung watchdog.
    Received,
    /// The child is running, and leads the process group with this ID.
    Started(i32),
    /// The child could not be started.
    Failed(String),
    /// The child was suspended by this signal.
    Suspended(i32),
    /// The child has exited.
    Ended(Status),
    /// No new deadline arrived in time, so the watchdog is stopping the child.
    TimedOut,
    /// The child and all its descendants are gone.
    Finished,
}

/// The exit status of a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Status {
    /// The process exited with this code.
    Code(i32),
    /// The process was killed by this signal.
    Signal(i32),
}

impl Status {
    /// Returns the exit code as a shell reports it: 128 + n for signal n.
    pub(super) fn code(self) -> u8 {
        match self {
            Self::Code(code) => u8::try_from(code).unwrap_or(u8::MAX),
            Self::Signal(signal) => u8::try_from(128 + signal).unwrap_or(u8::MAX),
        }
    }
}

/// Converts a signal number from a packet to a signal.
pub(super) fn signal_of(number: i32) -> Signal {
    // The wrapper sends only named signals. For any other number, stop the child.
    Signal::from_named_raw(number).unwrap_or(Signal::TERM)
}
