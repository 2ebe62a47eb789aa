//! The watchdog: the child's parent process, which enforces the deadline even if the wrapper hangs or dies.
//!
//! The parent-death signal fires when the parent *thread* exits, so the main thread starts the child. The watchdog does
//! not know about locks: it only receives stop times and enforces them. It always signals first and logs afterwards.

use std::ffi::OsString;
use std::fs::File;
use std::io;
use std::os::fd::{AsFd as _, OwnedFd};
use std::os::unix::process::CommandExt as _;
use std::process::{Command, Stdio};
use std::time::Duration;

use rustix::process::{Pid, Signal, WaitStatus, getpid, kill_process, set_child_subreaper};
use rustix::thread::set_name;
use tokio::signal::unix::{Signal as SignalStream, SignalKind, signal};
use tracing::{error, warn};

use super::cascade::Cascade;
use super::channel::Channel;
use super::descendants;
use super::forward::FORWARDED;
use super::inherited::{Inherited, unblock_signals};
use super::message::{Order, Report, Setup, Status, Urgency, signal_of};
use super::panic::end_on_panic;
use super::policy::StopTarget;
use super::stop_plan::StopTimes;
use super::{reaper, stop_signals};
use crate::clock::{self, BootTimer, Moment};
use crate::program::cli::{DIE_WITH_PARENT, WatchdogArgs};
use crate::program::output::log::{self, LogFormat, LogSettings};

/// The watchdog's progress in stopping the child.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    Running,
    /// The child has received the stop signal, and is killed no later than `kill_at`.
    Stopping {
        kill_at: Moment,
    },
    Killing {
        since: Moment,
    },
}

/// Runs the watchdog, or the reaper with `--reaper`, until the child and all its descendants are gone.
///
/// # Errors
/// Fails if a system call fails, or if the wrapper exits before the child starts. All descendants are killed first.
pub fn supervise(args: &WatchdogArgs) -> io::Result<()> {
    let ended = if args.reaper { reaper::run(args) } else { run() };
    ended.inspect_err(|_| descendants::signal_all(None, false, Signal::KILL))
}

fn run() -> io::Result<()> {
    let inherited = Inherited::read();
    // Use a distinct name in process listings, where the kernel allows 15 bytes.
    set_name(c"redleader-watch")?;
    set_child_subreaper(Some(getpid()))?;
    // Install the hook before the child starts. From then on, every descendant is part of the work.
    end_on_panic(|| descendants::signal_all(None, false, Signal::KILL));

    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(async {
        let mut ended = signal(SignalKind::child())?;
        // A signal sent by process name or to a whole cgroup is meant for the wrapper, which then sends an order.
        let _handlers = ignore_signals(&inherited)?;
        unblock_signals()?;

        let channel = Channel::new(io::stdin().as_fd().try_clone_to_owned()?)?;
        let Some((setup, Some(stdin))) = channel.receive_with::<Setup>().await? else {
            return Err(io::Error::other("the wrapper is gone"));
        };

        let format = if setup.is_log_json { LogFormat::Json } else { LogFormat::Text };
        let level = setup.log_level.parse().map_err(io::Error::other)?;
        log::start(LogSettings { level, format }).map_err(io::Error::other)?;

        let command: Vec<OsString> = channel.receive_large().await?;
        let mut watchdog = Watchdog::start(&command, setup, stdin, channel)?;
        watchdog.watch(&mut ended).await
    })
}

/// Catches signals without acting on them. A signal that was ignored at startup needs no handler, and stays ignored in
/// the child.
fn ignore_signals(inherited: &Inherited) -> io::Result<Vec<SignalStream>> {
    let all = FORWARDED.into_iter().map(Signal::as_raw).chain(stop_signals::ALWAYS.map(|(_, number)| number));
    all.filter(|signal| !inherited.ignores(*signal)).map(|ignored| signal(SignalKind::from_raw(ignored))).collect()
}

struct Watchdog {
    channel: Channel,
    timer: BootTimer,
    setup: Setup,
    /// The child's PID, which is also its process group ID.
    program: Pid,
    is_reaped: bool,
    times: StopTimes,
    phase: Phase,
    /// The progress of a planned stop with `--stop-target auto`.
    cascade: Option<Cascade>,
    is_wrapper_gone: bool,
}

impl Watchdog {
    fn start(command: &[OsString], setup: Setup, stdin: OwnedFd, channel: Channel) -> io::Result<Self> {
        let times = StopTimes::from(setup.times);
        let timer = BootTimer::new()?;

        let started = if clock::now() < times.stop_at {
            spawn(command, &setup, stdin)
        } else {
            channel.send(&Report::TimedOut, None)?;
            Err(io::ErrorKind::TimedOut.into())
        };
        let program = match started {
            Ok(program) => program,
            Err(err) => {
                channel.send(&Report::Failed(err.to_string()), None)?;
                return Err(err);
            }
        };

        let is_wrapper_gone = channel.send(&Report::Started(program.as_raw_nonzero().get()), None).is_err();
        Ok(Self {
            channel,
            timer,
            setup,
            program,
            is_reaped: false,
            times,
            phase: Phase::Running,
            cascade: None,
            is_wrapper_gone,
        })
    }

    /// Supervises the child until it and all its descendants are gone.
    async fn watch(&mut self, ended: &mut SignalStream) -> io::Result<()> {
        loop {
            self.reap();
            if self.is_reaped && !descendants::has_children() {
                self.report(&Report::Finished);
                return Ok(());
            }

            self.enforce_times(clock::now());
            self.timer.arm(self.wakes_at(clock::now()))?;
            tokio::select! {
                biased;
                _ = ended.recv() => {}
                order = self.channel.receive::<Order>(), if !self.is_wrapper_gone => match order? {
                    Some(order) => self.handle_order(order),
                    None => self.is_wrapper_gone = true,
                },
                fired = self.timer.fired() => fired?,
            }
        }
    }

    fn reap(&mut self) {
        let mut has_ended = false;
        while let Some((pid, status)) = descendants::reap() {
            if pid != self.program {
                continue;
            }
            if let Some(signal) = status.stopping_signal() {
                self.report(&Report::Suspended(signal));
                continue;
            }
            self.is_reaped = true;
            self.report(&Report::Ended(status_of(status)));
            has_ended = true;
        }
        if has_ended && descendants::has_children() {
            self.stop_leftovers();
        }
    }

    /// Stops the background processes that the child left behind when it exited.
    fn stop_leftovers(&mut self) {
        if self.phase == Phase::Running {
            let pids = descendants::ids();
            let kill_at = clock::now() + Duration::from_micros(self.setup.leftover_timeout_us);
            self.stop(self.setup.stop_signal, kill_at, Urgency::Planned);
            let reason = "CMD or a hook ended before them: run lasting work as CMD, in the foreground";
            warn!(pids, reason, "stopping background processes");
        } else if self.setup.stop_target == StopTarget::Program {
            self.ask_to_stop(self.setup.stop_signal, Urgency::Planned);
        }
    }

    fn ask_to_stop(&mut self, signal: i32, urgency: Urgency) {
        let signal = signal_of(signal);
        match self.setup.stop_target {
            StopTarget::Auto if urgency == Urgency::Planned => {
                let child = (!self.is_reaped).then_some(self.program);
                self.cascade = Some(Cascade::begin(child, signal, clock::now()));
            }
            StopTarget::Program if !self.is_reaped => {
                let _ = kill_process(self.program, signal);
            }
            StopTarget::Auto | StopTarget::Program | StopTarget::All => {
                descendants::signal_all(Some(self.program), !self.is_reaped, signal);
            }
        }
        // A suspended process cannot handle the signal until it is continued.
        descendants::signal_all(Some(self.program), !self.is_reaped, Signal::CONT);
    }

    fn handle_order(&mut self, order: Order) {
        self.report(&Report::Received);
        match order {
            Order::SetTimes(times) => self.times = times.into(),
            Order::Stop { signal, kill_at, urgency } => self.stop(signal, Moment::from_micros(kill_at), urgency),
            Order::Forward(signal) if !self.is_reaped => {
                let _ = kill_process(self.program, signal_of(signal));
            }
            Order::Forward(_) => {}
        }
    }

    fn stop(&mut self, signal: i32, kill_at: Moment, urgency: Urgency) {
        match &mut self.phase {
            Phase::Running => {
                self.ask_to_stop(signal, urgency);
                self.phase = Phase::Stopping { kill_at };
            }
            Phase::Stopping { kill_at: current } => *current = kill_at.min(*current),
            Phase::Killing { .. } => {}
        }
    }

    /// Sends the stop signal or SIGKILL if it is due. No other function acts on the stop times.
    fn enforce_times(&mut self, now: Moment) {
        let is_orphaned = self.is_wrapper_gone && !matches!(self.phase, Phase::Killing { .. });
        if is_orphaned {
            self.phase = Phase::Killing { since: now };
        }

        let is_late = self.phase == Phase::Running && self.times.stop_at <= now;
        if is_late && self.times.kill_at <= now {
            self.phase = Phase::Killing { since: now };
        } else if is_late {
            self.stop(self.setup.lost_signal, self.times.kill_at, Urgency::Immediate);
        }

        if let Phase::Stopping { kill_at } = self.phase
            && let Some(cascade) = &mut self.cascade
        {
            cascade.signal_adopted(self.is_reaped);
            cascade.signal_rest(kill_at, self.times, now);
        }

        if let Phase::Stopping { kill_at } = self.phase
            && kill_at.min(self.times.kill_at) <= now
        {
            self.phase = Phase::Killing { since: now };
        }
        if let Phase::Killing { .. } = self.phase {
            descendants::kill_all(self.setup.cgroup.as_ref(), Some(self.program), !self.is_reaped);
        }

        if is_orphaned {
            warn!(pid = self.program.as_raw_nonzero().get(), "the wrapper is gone: killing what it started");
        }
        if is_late {
            self.report(&Report::TimedOut);
            warn!(boot_ms = now.as_millis(), "no more time was given: stopping what runs");
        }
    }

    fn wakes_at(&self, now: Moment) -> Moment {
        match self.phase {
            Phase::Running => self.times.stop_at,
            Phase::Stopping { kill_at } => {
                let next_step = self.cascade.as_ref().map(|cascade| cascade.wakes_at(kill_at, self.times, now));
                next_step.unwrap_or(kill_at).min(kill_at).min(self.times.kill_at)
            }
            Phase::Killing { since } => descendants::next_kill(since, now),
        }
    }

    fn report(&mut self, report: &Report) {
        if !self.is_wrapper_gone && self.channel.send(report, None).is_err() {
            self.is_wrapper_gone = true;
        }
    }
}

/// Starts the child through a hidden subcommand that sets the parent-death signal and then executes it. The process
/// group exists before the child runs, so a signal to the group cannot miss it.
fn spawn(command_line: &[OsString], setup: &Setup, stdin: OwnedFd) -> io::Result<Pid> {
    let mut command = Command::new("/proc/self/exe");
    command.args([DIE_WITH_PARENT, "--inherited", &serde_json::to_string(&setup.inherited)?]);
    command.args(setup.is_log_json.then_some("--json"));
    if let Some(cgroup) = &setup.cgroup {
        command.arg("--cgroup").arg(&cgroup.0);
    }
    command.arg(std::process::id().to_string()).args(command_line);
    command.process_group(0).stdin(Stdio::from(File::from(stdin)));
    let child = command.spawn().inspect_err(|err| error!(reason = %err, "cannot start the child"))?;
    // Dropping the handle is fine: `Watchdog::reap` waits for all children.
    Ok(Pid::from_child(&child))
}

fn status_of(status: WaitStatus) -> Status {
    match (status.exit_status(), status.terminating_signal()) {
        (Some(code), _) => Status::Code(code),
        (None, Some(signal)) => Status::Signal(signal),
        (None, None) => Status::Code(i32::from(u8::MAX)),
    }
}
