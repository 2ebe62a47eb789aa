//! `--stop-target auto`: sends the stop signal once to each process that no other process will stop.
//!
//! A process that handles the signal stops its own children, in its own order, and a second signal would cut their work
//! short. A process therefore gets the signal when its parent has exited or ignores it. The watchdog cannot know what a
//! handler does, so shortly before SIGKILL it signals all the others, except those that have started since and may be a
//! part of the shutdown.

use std::collections::HashSet;
use std::fs;
use std::time::Duration;

use rustix::process::{Pid, Signal, getpid, kill_process};
use tracing::warn;

use super::descendants;
use super::inherited::is_ignored;
use super::stop_plan::StopTimes;
use crate::clock::Moment;

/// The interval for finding adopted processes, of which the kernel does not notify a subreaper.
const POLL_EVERY: Duration = Duration::from_millis(20);
/// The longest time before SIGKILL at which the remaining processes get the signal. The chart's default stop timeout is
/// the kubelet's 30 s plus this time.
const MAX_TIME_FOR_REST: Duration = Duration::from_secs(5);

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
            let is_delivered = deliver(pid, self.signal);
            if !is_delivered || !may_pass_on {
                pending.extend(children);
            }
        }
    }

    /// Returns the time at which every remaining process gets the signal: shortly before `kill_at`, or earlier if the
    /// lock is about to be lost. Each extend moves `times`.
    fn reaches_all_at(&self, kill_at: Moment, times: StopTimes) -> Moment {
        let time_for_rest = (kill_at.since(self.began) / 5).min(MAX_TIME_FOR_REST);
        (kill_at - time_for_rest).min(times.stop_at)
    }

    /// Signals every process that is older than the stop and has had no signal from the watchdog, once that is due.
    pub(super) fn signal_rest(&mut self, kill_at: Moment, times: StopTimes, now: Moment) {
        if self.has_reached_all || now < self.reaches_all_at(kill_at, times) {
            return;
        }
        self.has_reached_all = true;

        let mut pids = Vec::new();
        for pid in descendants::pids() {
            if self.earlier.contains(&pid) && self.signalled.insert(pid) && deliver(pid, self.signal) {
                pids.push(pid.as_raw_nonzero().to_string());
            }
        }

        if !pids.is_empty() {
            let reason = if times.stop_at.min(kill_at) <= now {
                "the leadership ends before --stop-timeout does, so SIGKILL is near"
            } else {
                "SIGKILL is near: raise --stop-timeout if CMD stops them itself, and otherwise set --stop-target all"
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

/// Sends the signal, and returns false if the process has exited or belongs to another user.
fn deliver(pid: Pid, signal: Signal) -> bool {
    let is_delivered = kill_process(pid, signal).is_ok();
    // The process may have been suspended since the stop began, for example because it needs the terminal.
    let _ = kill_process(pid, Signal::CONT);
    is_delivered
}

/// Returns false for a process that ignores the signal, and therefore cannot stop its children.
fn may_pass_on(pid: Pid, signal: Signal) -> bool {
    // A file that cannot be read belongs to a process that has exited or is hidden, and proves nothing.
    let status = fs::read(format!("/proc/{}/status", pid.as_raw_nonzero())).unwrap_or_default();
    !is_ignored(&String::from_utf8_lossy(&status), signal.as_raw())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_rest_is_signalled_in_the_last_fifth_and_at_most_five_seconds_before_sigkill() {
        let at = |seconds: u64| Moment::default() + Duration::from_secs(seconds);
        let cascade = Cascade {
            signal: Signal::TERM,
            began: at(100),
            signalled: HashSet::new(),
            earlier: HashSet::new(),
            daemons: Vec::new(),
            has_reached_all: false,
        };
        let extended = StopTimes { stop_at: at(1000), kill_at: at(1001) };

        for (stop_timeout, expected) in [(0, 0), (10, 8), (25, 20), (35, 30), (300, 295)] {
            assert_eq!(cascade.reaches_all_at(at(100 + stop_timeout), extended), at(100 + expected));
        }
    }
}
