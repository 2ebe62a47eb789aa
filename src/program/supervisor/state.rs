//! The state of the running work, shared between the wrapper, signal handling and shutdown.

use std::cell::Cell;

use crate::clock::Moment;

/// The state of the running work. Only the wrapper's thread accesses it.
#[derive(Debug, Default)]
pub(crate) struct WorkState {
    /// The PID of CMD while it runs.
    pub(super) main: Cell<Option<i32>>,
    /// The last time that CMD received a signal that it may treat as a stop request.
    pub(super) stop_requested_at: Cell<Option<Moment>>,
    /// True if CMD has exited on such a signal, which ends the wrapper too.
    pub has_stopped_on_signal: Cell<bool>,
    /// True while a process is still alive after SIGKILL.
    pub survives: Cell<bool>,
}
