//! `--stop-target auto`: sends the stop signal once to each process that no other process will stop.
//!
//! A server or an init stops its own children, in its own order, and a second signal would cut their work short. A
//! shell does not. The watchdog cannot know what a process does with a signal, so it ends by signalling all the others,
//! except those that have started since and may be a part of the shutdown.

use std::collections::HashSet;
use std::ffi::OsStr;
use std::fs;
use std::os::unix::ffi::OsStrExt as _;
use std::path::Path;
use std::time::Duration;

use rustix::process::{Pid, Signal, getpid, kill_process};
use tracing::warn;

use super::descendants;
use super::inherited::is_ignored;
use super::stop_plan::StopTimes;
use crate::clock::Moment;

/// The interval for finding adopted processes, of which the kernel does not notify a subreaper.
const POLL_EVERY: Duration = Duration::from_millis(20);
const SHELLS: [&str; 9] = ["sh", "ash", "bash", "dash", "ksh", "ksh93", "mksh", "yash", "zsh"];

/// One stop of the child and its descendants.
#[derive(Debug)]
pub(super) struct Cascade {
    signal: Signal,
    began: Moment,
    signalled: HashSet<Pid>,
    /// The processes that ran when the stop began.
    earlier: HashSet<Pid>,
    /// The daemons that the child had detached before the stop. It may need them until it has exited.
    daemons: Vec<Pid>,
    has_reached_all: bool,
}

impl Cascade {
    /// Begins the stop. `child` is `None` if it has exited.
    pub(super) fn begin(child: Option<Pid>, signal: Signal, now: Moment) -> Self {
        let earlier = descendants::pids().into_iter().collect();
        let mut cascade = Self {
            signal,
            began: now,
            signalled: HashSet::new(),
            earlier,
            daemons: Vec::new(),
            has_reached_all: false,
        };

        if let Some(child) = child
            && may_pass_on(child, signal)
        {
            cascade.daemons = descendants::children_of(getpid());
            cascade.daemons.retain(|pid| *pid != child);
        }

        // The child comes first, so that it gets its signal even if /proc hides it.
        cascade.signal_trees(child.into_iter().collect());
        cascade.signal_adopted(child.is_none());
        cascade
    }

    /// Signals the processes whose parent has exited.
    pub(super) fn signal_adopted(&mut self, has_child_exited: bool) {
        if has_child_exited {
            self.daemons.clear();
        }
        let mut adopted = descendants::children_of(getpid());
        adopted.retain(|pid| !self.daemons.contains(pid));
        self.signal_trees(adopted);
    }

    /// Signals each of these processes, and the children of one that does not pass the signal on, by the same rule.
    fn signal_trees(&mut self, mut pending: Vec<Pid>) {
        while let Some(pid) = pending.pop() {
            if !self.signalled.insert(pid) {
                continue;
            }
            // Read both first, because a trap may start commands that must not get the signal.
            let children = descendants::children_of(pid);
            let may_pass_on = may_pass_on(pid, self.signal);
            let is_delivered = kill_process(pid, self.signal).is_ok();
            if !is_delivered || !may_pass_on {
                pending.extend(children);
            }
        }
    }

    /// Returns the time at which every remaining process gets the signal: halfway to `kill_at`, or earlier if the lock
    /// is about to be lost. Each extend moves `times`.
    fn reaches_all_at(&self, kill_at: Moment, times: StopTimes) -> Moment {
        (self.began + kill_at.since(self.began) / 2).min(times.stop_at)
    }

    /// Signals every process that is older than the stop and has had no signal from the watchdog, once that is due.
    pub(super) fn signal_rest(&mut self, kill_at: Moment, times: StopTimes, now: Moment) {
        if self.has_reached_all || now < self.reaches_all_at(kill_at, times) {
            return;
        }
        self.has_reached_all = true;

        let mut pids = Vec::new();
        for pid in descendants::pids() {
            if self.earlier.contains(&pid) && self.signalled.insert(pid) && kill_process(pid, self.signal).is_ok() {
                pids.push(pid.as_raw_nonzero().to_string());
            }
        }

        if !pids.is_empty() {
            let reason = if times.stop_at.min(kill_at) <= now {
                "the leadership ends before --stop-timeout does, so SIGKILL is near"
            } else {
                "half of the time until SIGKILL is over: if CMD stops them itself, set --stop-target program or raise \
                 --stop-timeout"
            };
            warn!(pids = pids.join(","), reason, "signalling the remaining processes");
        }
    }

    /// Returns the time of the next step.
    pub(super) fn wakes_at(&self, kill_at: Moment, times: StopTimes, now: Moment) -> Moment {
        let next_poll = now + POLL_EVERY;
        if self.has_reached_all { next_poll } else { next_poll.min(self.reaches_all_at(kill_at, times)) }
    }
}

/// Returns false for a process that is known not to stop its children: a shell, or one that ignores the signal.
fn may_pass_on(pid: Pid, signal: Signal) -> bool {
    let directory = Path::new("/proc").join(pid.as_raw_nonzero().to_string());
    // A file that cannot be read belongs to a process that has exited or is hidden, and proves nothing.
    let status = fs::read(directory.join("status")).unwrap_or_default();
    let command_line = fs::read(directory.join("cmdline")).unwrap_or_default();
    let executable = fs::read_link(directory.join("exe")).unwrap_or_default();
    // Only the first argument tells BusyBox's shell from its other programs.
    let program = OsStr::from_bytes(command_line.split(|byte| *byte == 0).next().unwrap_or_default());
    !is_shell(&executable)
        && !is_shell(Path::new(program))
        && !is_ignored(&String::from_utf8_lossy(&status), signal.as_raw())
}

fn is_shell(program: &Path) -> bool {
    // A login shell's name begins with a dash.
    program.file_name().and_then(OsStr::to_str).is_some_and(|name| SHELLS.contains(&name.trim_start_matches('-')))
}
