//! The wrapper's handle to a child and its watchdog. It starts the processes, sends orders, receives reports, and
//! detects a watchdog that has died or hangs.

use std::collections::VecDeque;
use std::fs::File;
use std::io;
use std::os::fd::{AsFd as _, BorrowedFd};
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicI32, Ordering};

use rustix::process::{Pid, Signal, kill_process_group};
use tracing::error;

use super::channel::Channel;
use super::executable::Program;
use super::message::{Order, PendingRelease, Report, Setup, Urgency};
use super::stop_plan::{StopPlan, StopTimes};
use crate::clock::{self, Moment};
use crate::program::cli::{Environment, WATCHDOG};

/// The child's process group ID, or 0 if there is no child. It is global so that the panic hook can read it.
static GROUP: AtomicI32 = AtomicI32::new(0);

/// Kills the child's process group, if any, before this process exits after a failure. The watchdog kills the other
/// descendants.
pub(crate) fn kill_group_at_once() {
    if let Some(group) = Pid::from_raw(GROUP.swap(0, Ordering::SeqCst)) {
        let _ = kill_process_group(group, Signal::KILL);
    }
}

/// A child and its watchdog. Dropping this kills the child.
#[derive(Debug)]
pub(super) struct SupervisedChild {
    /// The reaper's PID. The wrapper collects its exit status together with those of orphans.
    pid: u32,
    channel: Channel,
    reaper: Channel,
    times: StopTimes,
    /// The SIGKILL time in the last stop order.
    kill_at: Option<Moment>,
    /// The send times of the orders that the watchdog has not acknowledged yet.
    unacknowledged: VecDeque<Moment>,
    /// The time of the watchdog's first report. It reads no order before it has started the child.
    first_report_at: Option<Moment>,
    /// True if the watchdog has died or hangs. The wrapper must then kill the remaining processes itself.
    is_watchdog_lost: bool,
    is_finished: bool,
}

impl SupervisedChild {
    /// Starts a reaper, which starts the watchdog, which starts `program` with the given standard input.
    pub(super) fn start(
        program: &Program,
        stdin: BorrowedFd<'_>,
        environment: &Environment,
        directory: Option<&Path>,
        setup: &Setup,
        pending_release: Option<&PendingRelease>,
    ) -> io::Result<Self> {
        let (channel, watchdog_socket) = Channel::pair()?;
        let (reaper, theirs) = Channel::pair()?;
        // Omit the pending release if it does not fit in a packet.
        let send = |pending_release: Option<&PendingRelease>| {
            reaper.send(&(&setup.cgroup, pending_release), Some(watchdog_socket.as_fd()))
        };
        send(pending_release).or_else(|_| send(None))?;

        let mut command = Command::new("/proc/self/exe");
        // Keep CMD and the cgroup path, which contains the unit's name, out of the arguments: `pkill -f JOB` must not
        // match the reaper.
        command.arg0("rl-reaper").args([WATCHDOG, "--reaper"]).args(setup.is_log_json.then_some("--json"));
        let command_line = [&[program.path.clone().into()], program.args.as_slice()].concat();
        // Use a separate process group, so that Ctrl-C in a terminal reaches only the wrapper.
        command.process_group(0).stdin(Stdio::from(File::from(theirs)));
        environment.apply(&mut command);
        // Enter the directory by path, because a deployment may have replaced it. Appending "." also checks the search
        // permission.
        if let Some(directory) = directory.filter(|directory| directory.join(".").is_dir()) {
            command.current_dir(directory);
        }

        let pid = command.spawn()?.id();
        let child = Self {
            pid,
            channel,
            reaper,
            times: setup.times.into(),
            kill_at: None,
            unacknowledged: VecDeque::new(),
            first_report_at: None,
            is_watchdog_lost: false,
            is_finished: false,
        };

        child.channel.send(setup, Some(stdin))?;
        child.channel.send_large(&command_line)?;
        Ok(child)
    }

    /// Records that the watchdog is due to send SIGKILL by `kill_at` without an order.
    pub(super) fn expect_kill(&mut self, kill_at: Moment) {
        self.kill_at.get_or_insert(kill_at);
    }

    /// Sends new stop times to the watchdog.
    pub(super) fn set_times(&mut self, times: StopTimes) {
        self.times = times;
        self.send(Order::SetTimes(times.into()));
    }

    /// Returns the stop times that were sent last.
    pub(super) const fn times(&self) -> StopTimes {
        self.times
    }

    /// Returns the time at which the watchdog counts as hung, because it has missed a SIGKILL or has not acknowledged
    /// an order.
    pub(super) fn hung_at(&self, plan: &StopPlan) -> Moment {
        let kill_at = self.kill_at.map_or(self.times.kill_at, |kill_at| kill_at.min(self.times.kill_at));
        let too_late = kill_at + plan.slack();
        let Some(&sent) = self.unacknowledged.front() else { return too_late };
        too_late.min(match self.first_report_at {
            Some(started) => sent.max(started) + plan.order_timeout(),
            None => sent + plan.start_timeout(),
        })
    }

    /// Orders the watchdog to send `signal` to the child now, and SIGKILL no later than `kill_at`.
    pub(super) fn stop(&mut self, signal: Signal, kill_at: Moment, urgency: Urgency) {
        self.kill_at = Some(kill_at);
        self.send(Order::Stop { signal: signal.as_raw(), kill_at: kill_at.as_micros(), urgency });
    }

    /// Forwards a signal to the child.
    pub(super) fn forward(&mut self, signal: Signal) {
        self.send(Order::Forward(signal.as_raw()));
    }

    /// Treats the watchdog as hung. From now on the wrapper kills the processes itself.
    pub(super) fn give_up_on_watchdog(&mut self) {
        if !self.is_watchdog_lost && !self.is_finished {
            self.take_over();
            error!(pid = self.pid, "the guardian is late: killing it and what it guards");
        }
    }

    /// Kills the child's process group. The caller kills the other descendants.
    fn take_over(&mut self) {
        self.is_watchdog_lost = true;
        kill_group_at_once();
    }

    /// Waits for the next report. Returns `None` if the watchdog is lost, in which case the caller must kill the
    /// remaining processes. Cancel safe.
    pub(super) async fn next_report(&mut self) -> Option<Report> {
        if self.is_watchdog_lost {
            return None;
        }
        let received = self.channel.receive().await;
        if let Ok(Some(report)) = received {
            self.record(&report);
            return Some(report);
        }
        self.take_over();
        match received {
            Ok(_) => error!(pid = self.pid, "the guardian is gone: killing what it left"),
            Err(err) => error!(pid = self.pid, reason = %err, "cannot read the guardian's report"),
        }
        None
    }

    fn record(&mut self, report: &Report) {
        self.first_report_at.get_or_insert_with(clock::now);
        match report {
            Report::Received => drop(self.unacknowledged.pop_front()),
            Report::Started(group) => GROUP.store(*group, Ordering::SeqCst),
            Report::Failed(_) | Report::Finished => {
                self.is_finished = true;
                GROUP.store(0, Ordering::SeqCst);
            }
            // The child's PID may soon be reused. The watchdog kills the rest of its process group.
            Report::Ended(_) => GROUP.store(0, Ordering::SeqCst),
            Report::Suspended(_) | Report::TimedOut => {}
        }
    }

    fn send(&mut self, order: Order) {
        if self.is_watchdog_lost || self.is_finished {
            return;
        }
        // If the socket buffer is full, the order is never acknowledged, and `hung_at` detects that.
        let _ = self.channel.send(&order, None);
        self.unacknowledged.push_back(clock::now());
    }
}

impl Drop for SupervisedChild {
    fn drop(&mut self) {
        // Cancel the pending release: the wrapper is alive and manages its lock itself. The send fails only if the
        // reaper is gone.
        let _ = self.reaper.send(&"revoked", None);
        if !self.is_finished {
            // The watchdog kills the other descendants when the channel closes.
            kill_group_at_once();
        }
    }
}
