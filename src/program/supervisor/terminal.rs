//! Moves a child to the terminal's foreground. Only the foreground process group may read from the terminal or change
//! its settings.

use std::fs::File;

use nix::sys::signal::{SigSet, SigmaskHow, Signal, killpg};
use nix::unistd::{Pid, getpgrp, tcgetpgrp, tcsetpgrp};

/// A guard that keeps the child in the foreground. Dropping it returns the terminal to the wrapper.
#[derive(Debug)]
pub(super) struct Foreground {
    terminal: File,
    group: Pid,
}

impl Foreground {
    /// Moves the process group to the foreground and continues it. Returns `None` if the wrapper itself is not in the
    /// foreground.
    pub(super) fn give_to(group: i32) -> Option<Self> {
        let terminal = File::open("/dev/tty").ok()?;
        let group = Pid::from_raw(group);
        if tcgetpgrp(&terminal) != Ok(getpgrp()) {
            return None;
        }
        tcsetpgrp(&terminal, group).ok()?;
        let foreground = Self { terminal, group };
        killpg(group, Signal::SIGCONT).ok()?;
        Some(foreground)
    }

    /// Returns the terminal to the wrapper, and sends its process group the signal of a Ctrl-C or Ctrl-Z that reached
    /// only the child.
    pub(super) fn return_with(self, signal: Signal) {
        let group = self.group;
        drop(self);
        let _ = killpg(getpgrp(), signal);
        // The wrapper may ignore Ctrl-Z, and the child must not stay suspended while this replica leads.
        let _ = killpg(group, Signal::SIGCONT);
    }
}

impl Drop for Foreground {
    fn drop(&mut self) {
        // The shell may have taken over the terminal in the meantime.
        if tcgetpgrp(&self.terminal) != Ok(self.group) {
            return;
        }
        // `tcsetpgrp` stops a background process unless SIGTTOU is blocked.
        if let Ok(mask) = SigSet::from(Signal::SIGTTOU).thread_swap_mask(SigmaskHow::SIG_BLOCK) {
            let _ = tcsetpgrp(&self.terminal, getpgrp());
            let _ = mask.thread_set_mask();
        }
    }
}
