//! Passes the process state that the wrapper inherited on to the child: ignored signals, blocked signals and the open
//! file limit.
//!
//! The wrapper's parent intends these for CMD. For example, `nohup` ignores SIGHUP, and a shell ignores SIGINT for
//! background jobs. An ignored signal stays ignored because neither wrapper nor watchdog installs a handler for it. The
//! rest is restored just before the child is executed ([`crate::program::commands::die_with_parent`]).
//!
//! Two signals always have their default disposition in the child: SIGCHLD, which is needed to wait for children, and
//! SIGPIPE, which the Rust runtime ignores before `main` starts.

use std::fs;
use std::io;

use nix::sys::signal::{SigSet, Signal as Named};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use serde::{Deserialize, Serialize};

/// A signal set in the format of /proc: signal n is bit n - 1.
type Mask = u64;

/// Returns true if the process with this text in `/proc/PID/status` ignores the signal.
pub(super) fn is_ignored(status: &str, signal: i32) -> bool {
    mask(status, "SigIgn:").is_some_and(|ignored| has(ignored, signal))
}

/// The state that this process inherited, saved before the process changes it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Inherited {
    ignored: Mask,
    blocked: Mask,
    /// The soft `RLIMIT_NOFILE`, or `None` if unlimited.
    open_files: Option<u64>,
}

impl Inherited {
    /// Reads the current state. Must be called on the main thread, before any signal handler is installed.
    #[must_use]
    pub(crate) fn read() -> Self {
        let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
        let mask = |name| mask(&status, name).unwrap_or_default();
        let open_files = getrlimit(Resource::Nofile).current;
        Self { ignored: mask("SigIgn:"), blocked: mask("SigBlk:"), open_files }
    }

    /// Returns true if the signal was ignored at startup, and must therefore stay ignored.
    #[must_use]
    pub(crate) fn ignores(&self, signal: i32) -> bool {
        has(self.ignored, signal)
    }

    /// Restores the open file limit and the signal mask, just before `exec`.
    ///
    /// # Errors
    /// Fails if the limit or the mask cannot be set.
    pub(crate) fn restore(&self) -> io::Result<()> {
        let maximum = getrlimit(Resource::Nofile).maximum;
        setrlimit(Resource::Nofile, Rlimit { current: self.open_files, maximum })?;
        let blocked: SigSet = Named::iterator().filter(|signal| has(self.blocked, *signal as i32)).collect();
        Ok(blocked.thread_set_mask()?)
    }
}

/// Unblocks all signals for this thread and the threads that it starts. A blocked SIGTERM would never be delivered.
///
/// # Errors
/// Fails if `pthread_sigmask` fails, which it does not for a valid mask.
pub(crate) fn unblock_signals() -> io::Result<()> {
    Ok(SigSet::empty().thread_set_mask()?)
}

const fn has(mask: Mask, signal: i32) -> bool {
    mask >> (signal - 1) & 1 == 1
}

fn mask(status: &str, name: &str) -> Option<Mask> {
    let line = status.lines().find_map(|line| line.strip_prefix(name))?;
    Mask::from_str_radix(line.trim(), 16).ok()
}

#[cfg(test)]
mod tests {
    use rustix::process::Signal;

    use super::*;

    #[test]
    fn signal_masks_are_parsed_from_proc_status() {
        let status = "Name:\tredleader\nSigBlk:\t0000000000000200\nSigIgn:\t0000000000001001\n";
        let ignored = mask(status, "SigIgn:").unwrap();
        assert!(has(ignored, Signal::HUP.as_raw()) && has(ignored, Signal::PIPE.as_raw()));
        assert!(!has(ignored, Signal::INT.as_raw()));
        assert_eq!(mask(status, "SigBlk:"), Some(1 << (Signal::USR1.as_raw() - 1)));
        assert_eq!(mask(status, "SigCgt:"), None);
    }
}
