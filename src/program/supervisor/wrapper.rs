//! The wrapper's main loop. It runs the hooks and CMD when this replica is elected, and stops them when the leadership
//! ends. The election waits for its report that the work has stopped.

mod failure;
mod once;
mod running;

use std::io;
use std::ops::ControlFlow;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use rustix::process::{Signal, getpid, set_child_subreaper};
use tokio::sync::mpsc;
use tracing::{debug, error, info, warn};

use super::containment::Containment;
use super::executable::Programs;
use super::forward::{self, FORWARDED};
use super::inherited::Inherited;
use super::message::Status;
use super::orphans;
use super::policy::{OnExit, OnLost, Work};
use super::state::WorkState;
use super::stop_plan::{StopPlan, StopTimes};
use super::suspension::is_job;
use crate::clock::{self, BootTimer, Moment, millis};
use crate::driver::requests::Requests;
use crate::driver::watch::Watch;
use crate::program::app_health::{AFTER_EXIT, AFTER_RESTART, AppMonitor};
use crate::program::cli::Environment;
use crate::program::output::exit::ExitCode;
use crate::program::output::log::LogSettings;
use crate::program::proxy::{AppWork, GateSwitch};
use crate::util::backoff::Backoff;
use redleader_core::event::StepDown;
use redleader_core::name::Identity;
use redleader_core::reply::Token;
use redleader_core::request::Request;

/// The cooldown of a replica that is about to exit, and so must not campaign again.
const FOREVER: Duration = Duration::from_hours(1);

/// The initial backoff between restarts of CMD, and between leaderships that end immediately.
const PAUSE: Duration = Duration::from_secs(1);
/// The maximum backoff.
const MAX_PAUSE: Duration = Duration::from_secs(60);
/// The number of consecutive restarts of a CMD that fails within [`MAX_PAUSE`]. After that, the lock is released so
/// that another replica can try.
const MAX_RESTARTS: u32 = 3;

/// The wrapper's configuration: the commands to run while leading, and the way to stop them.
#[derive(Clone, Debug)]
pub(crate) struct Plan {
    /// The commands and policies from the command line.
    pub work: Work,
    /// The resolved CMD and hooks.
    pub programs: Programs,
    /// The schedule of the stop signal and SIGKILL.
    pub stop_plan: StopPlan,
    /// The method for killing children.
    pub containment: Containment,
    /// This replica's identity.
    pub identity: Identity,
    /// The children's environment, without the fencing token.
    pub environment: Environment,
    /// The environment for `release-lock`. If `None`, a dead wrapper's lock is left to expire.
    pub release_settings: Option<Environment>,
    /// The lock's TTL, within which any standby takes a free lock.
    pub ttl: Duration,
    /// The time that Services need to stop sending connections to this replica.
    pub routing_delay: Duration,
    /// The log settings, which the watchdog also uses.
    pub log: LogSettings,
    /// The process state that the wrapper inherited, to be restored for each child.
    pub inherited: Inherited,
}

/// The task that carries out a [`Plan`] in each leadership.
#[derive(Debug)]
pub(crate) struct Wrapper {
    plan: Plan,
    watch: Watch,
    /// True if the election has ended, so that `watch` gets no more updates.
    is_election_over: bool,
    requests: Requests,
    signals: mpsc::Receiver<Signal>,
    timer: BootTimer,
    restarts: Backoff,
    hooks: Backoff,
    state: Rc<WorkState>,
    /// The proxy's gate, which opens after `--on-elected` and drains before CMD is stopped.
    gate: Option<Arc<GateSwitch>>,
    /// The monitor that checks CMD, and reports its failures.
    health: Arc<AppMonitor>,
    /// The number of consecutive times that CMD has failed soon after its start.
    failures: u32,
    /// True if CMD has been started, in this or an earlier leadership.
    has_started: bool,
}

/// The state of one leadership.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum LeadershipPhase {
    Leading { work_until: Moment, deadline: Moment },
    SteppingDown { reason: StepDown, deadline: Moment },
    Over { reason: StepDown },
}

impl LeadershipPhase {
    /// Returns the time by which all work must be dead, or `None` if the leadership is over.
    const fn deadline(self) -> Option<Moment> {
        match self {
            Self::Leading { deadline, .. } | Self::SteppingDown { deadline, .. } => Some(deadline),
            Self::Over { .. } => None,
        }
    }
}

/// The role of a child: CMD or one of the hooks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Role {
    OnElected,
    Main,
    OnSteppedDown,
}

impl Role {
    const fn as_str(self) -> &'static str {
        match self {
            Self::OnElected => "--on-elected",
            Self::Main => "child",
            Self::OnSteppedDown => "--on-stepped-down",
        }
    }
}

/// The end of the process, after the work of a leadership has stopped.
#[derive(Clone, Copy, Debug)]
enum Exit {
    /// With this code.
    Now(u8),
    /// After a failure with `--exit-on-failure`.
    AfterHandover(Handover),
}

/// A handover that ends with the exit of the process.
#[derive(Clone, Copy, Debug)]
struct Handover {
    code: u8,
    drained_at: Moment,
}

/// The outcome of running a child.
#[derive(Clone, Copy, Debug)]
struct ChildOutcome {
    /// The exit status, or `None` if the watchdog died before it reported one.
    status: Option<Status>,
    /// True if the child was stopped instead of exiting on its own.
    was_stopped: bool,
    ran: Duration,
}

impl ChildOutcome {
    /// Returns the reason why a hook counts as failed, or `None` if it succeeded.
    fn failure_reason(&self) -> Option<&'static str> {
        if self.was_stopped {
            return Some("it took too long");
        }
        (self.status != Some(Status::Code(0))).then_some("it failed")
    }

    /// Returns the remedy for a hook that took too long.
    fn hint(&self) -> Option<&'static str> {
        self.was_stopped.then_some("raise --hook-timeout if the hook needs more time")
    }
}

impl Wrapper {
    /// Creates the wrapper and installs its signal handlers. Must be called inside a tokio runtime, on the runtime's
    /// thread.
    ///
    /// # Errors
    /// Fails if a signal handler or timer cannot be set up, or if this process cannot become a subreaper.
    pub(crate) fn new(
        plan: Plan,
        watch: Watch,
        requests: Requests,
        state: Rc<WorkState>,
        gate: Option<Arc<GateSwitch>>,
        health: Arc<AppMonitor>,
    ) -> io::Result<Self> {
        set_child_subreaper(Some(getpid()))?;

        // Do not forward ignored signals. With a terminal, `Suspension` handles Ctrl-Z.
        let is_job = is_job();
        // With the proxy, CMD gets its stop signal after the drain. A terminal's SIGWINCH is no stop signal.
        let after_drain = Some(plan.work.stop_signal).filter(|it| gate.is_some() && !(is_job && *it == Signal::WINCH));
        let is_excluded = |signal: &Signal| {
            plan.inherited.ignores(signal.as_raw()) || is_job && *signal == Signal::TSTP || after_drain == Some(*signal)
        };
        let signals = forward::listen(FORWARDED.into_iter().filter(|signal| !is_excluded(signal)))?;

        let timer = BootTimer::new()?;
        tokio::spawn(async {
            if let Err(err) = orphans::reap().await {
                error!(reason = %err, "stopped reaping orphaned processes");
            }
        });

        let restarts = Backoff::new(PAUSE);
        let hooks = Backoff::new(PAUSE);
        Ok(Self {
            plan,
            watch,
            is_election_over: false,
            requests,
            signals,
            timer,
            restarts,
            hooks,
            state,
            gate,
            health,
            failures: 0,
            has_started: false,
        })
    }

    /// Runs until the election ends or the process must exit, and returns the exit code. All work has stopped by then.
    ///
    /// # Errors
    /// Fails if a timer fails, or if this process is PID 1 and must exit because it may not kill a descendant.
    pub(crate) async fn run(mut self) -> io::Result<u8> {
        loop {
            let code = match self.next_leadership().await? {
                ControlFlow::Continue(token) => self.lead(token).await?,
                ControlFlow::Break(code) => Some(code),
            };
            if let Some(code) = code {
                return Ok(code);
            }
        }
    }

    /// Runs the hooks and CMD for one leadership, then reports to the election that the work has stopped. Returns the
    /// exit code if the process must exit.
    async fn lead(&mut self, token: Token) -> io::Result<Option<u8>> {
        let mut exit = None;
        let may_start = self.run_on_elected(token).await?;
        if may_start == Some(true) {
            let work = if self.plan.programs.main.is_some() { AppWork::Command } else { AppWork::Elsewhere };
            self.gate.iter().for_each(|gate| gate.open(token, work));
            exit = self.run_main(token).await?;
            self.gate.iter().for_each(|gate| gate.note_command_gone());
        }

        self.pause(token, Duration::MAX).await?;
        if let Some(gate) = &self.gate {
            gate.emptied().await;
        }

        let reason = match self.phase(token, clock::now()) {
            LeadershipPhase::SteppingDown { reason, .. } | LeadershipPhase::Over { reason } => reason,
            LeadershipPhase::Leading { .. } => StepDown::Expired,
        };
        if may_start.is_some() {
            self.run_on_stepped_down(token).await?;
        }
        info!(token, reason = reason.as_str(), boot_ms = clock::now().as_millis(), "work stopped");

        if matches!(reason, StepDown::ChildExited | StepDown::HookFailed) {
            // The drain and the stop may have used up the cooldown, in which a standby was to take the lock.
            self.request(Request::Resign { reason, cooldown: PAUSE }).await;
        }
        self.request(Request::WorkStopped(token)).await;
        while self.watch.leadership().work == Some(token) && !self.is_election_over {
            self.is_election_over = !self.watch.changed().await;
        }

        // A run-once job (`--keep-for`) must not start again after leadership was lost.
        let is_last =
            self.plan.work.on_lost == OnLost::Exit || self.has_started && self.plan.work.once.keep_for.is_some();
        match exit {
            Some(Exit::Now(code)) => Ok(Some(code)),
            Some(Exit::AfterHandover(handover)) => self.finish_handover(handover).await.map(Some),
            None => Ok((!reason.is_voluntary() && is_last).then(|| ExitCode::LeadershipLost.code())),
        }
    }

    /// Runs the `--on-elected` hook, if any, and returns true if CMD may start. Returns `None` if the leadership ended
    /// before the hook could start.
    async fn run_on_elected(&mut self, token: Token) -> io::Result<Option<bool>> {
        if !self.is_leading(token) {
            return Ok(None);
        }
        let Some(hook) = self.plan.programs.on_elected.clone() else { return Ok(Some(true)) };
        let end = self.run_program(token, Role::OnElected, &hook).await?;
        let is_leading = self.is_leading(token);
        let Some(reason) = end.failure_reason() else {
            self.hooks.reset();
            return Ok(Some(is_leading));
        };
        if is_leading {
            let cooldown = self.hooks.pause_after(end.ran, MAX_PAUSE);
            let hint = end.hint();
            warn!(token, reason, hint, stand_back_ms = millis(cooldown), "--on-elected failed: stepping down");
            self.request(Request::Resign { reason: StepDown::HookFailed, cooldown }).await;
        }
        Ok(Some(false))
    }

    async fn run_on_stepped_down(&mut self, token: Token) -> io::Result<()> {
        let Some(hook) = self.plan.programs.on_stepped_down.clone() else { return Ok(()) };
        let now = clock::now();
        let kill_at = |deadline| self.stop_times(Role::OnSteppedDown, deadline, now).kill_at;
        if self.phase(token, now).deadline().is_none_or(|deadline| kill_at(deadline) <= now) {
            warn!(token, "--on-stepped-down not run: no time is left before the deadline");
            return Ok(());
        }
        let end = self.run_program(token, Role::OnSteppedDown, &hook).await?;
        if let Some(reason) = end.failure_reason() {
            warn!(token, reason, hint = end.hint(), "--on-stepped-down failed");
        }
        Ok(())
    }

    /// Runs CMD until the leadership ends. Returns the way to exit if the process must.
    async fn run_main(&mut self, token: Token) -> io::Result<Option<Exit>> {
        let Some(main) = self.plan.programs.main.clone() else { return Ok(None) };
        loop {
            if !self.is_leading(token) {
                return Ok(None);
            }

            self.has_started = true;
            let began = clock::now();
            let end = self.run_program(token, Role::Main, &main).await?;
            if self.plan.work.on_exit == OnExit::HandOver && self.health.failure_in(token).is_some() {
                return Ok(Some(Exit::AfterHandover(self.begin_handover(token, None).await)));
            }
            if end.was_stopped {
                return Ok(None);
            }

            let code = end.status.unwrap_or(Status::Signal(Signal::KILL.as_raw())).code();
            match self.policy_after(token, code, end.ran).await {
                OnExit::Exit => {
                    self.keep_lock(token, began, code).await?;
                    self.request(Request::Resign { reason: StepDown::ChildExited, cooldown: FOREVER }).await;
                    return Ok(Some(Exit::Now(code)));
                }
                OnExit::HandOver => return Ok(Some(Exit::AfterHandover(self.begin_handover(token, Some(code)).await))),
                OnExit::Release => {
                    let cooldown = self.restarts.pause_after(end.ran, MAX_PAUSE);
                    info!(token, stand_back_ms = millis(cooldown), "the child ended: releasing the lock");
                    self.request(Request::Resign { reason: StepDown::ChildExited, cooldown }).await;
                    return Ok(None);
                }
                OnExit::Restart => {
                    let pause = self.restarts.pause_after(end.ran, MAX_PAUSE);
                    info!(token, pause_ms = millis(pause), "the child ended: restarting it");
                    self.pause(token, pause).await?;
                }
            }
        }
    }

    /// Chooses the action to take after CMD has exited with `code`.
    async fn policy_after(&mut self, token: Token, code: u8, ran: Duration) -> OnExit {
        let is_recent = |at| clock::now().since(at) <= self.plan.stop_plan.stop_timeout();
        if self.state.stop_requested_at.take().is_some_and(is_recent) {
            // CMD treated a forwarded signal as a stop request, so the wrapper exits too.
            self.state.has_stopped_on_signal.set(true);
            return OnExit::Exit;
        }

        let policy = self.plan.work.on_exit;
        // A server that exits no longer serves, whatever its exit code. Without the proxy, CMD may be a periodic job.
        let has_failed = code != ExitCode::Success.code() || self.gate.is_some() || policy == OnExit::HandOver;
        let failures = self.health.record_outcome(if has_failed { Err(code) } else { Ok(()) }).await;
        // With `exit`, the exit code reports the failure, and cron would mail a warning.
        if has_failed && policy != OnExit::Exit {
            let hint = if policy == OnExit::HandOver { AFTER_RESTART } else { AFTER_EXIT };
            warn!(token, code, failures, hint, "program failed");
        }

        self.failures = if has_failed && ran < MAX_PAUSE { self.failures.saturating_add(1) } else { 0 };
        let cannot_start = [ExitCode::NotExecutable, ExitCode::NotFound].iter().any(|exit| exit.code() == code);
        let is_broken = cannot_start || self.failures > MAX_RESTARTS || has_failed && self.health.is_overdue();
        if is_broken && policy == OnExit::Restart { OnExit::Release } else { policy }
    }

    fn stop_times(&self, role: Role, deadline: Moment, began: Moment) -> StopTimes {
        match role {
            Role::OnElected => self.plan.stop_plan.elected(deadline, began),
            Role::Main => self.plan.stop_plan.main(deadline),
            Role::OnSteppedDown => self.plan.stop_plan.stepped_down(deadline, began),
        }
    }

    fn stop_signal(&self, reason: StepDown) -> Signal {
        match self.plan.work.on_lost {
            OnLost::Signal(signal) if !reason.is_voluntary() => signal,
            OnLost::Signal(_) | OnLost::Stop | OnLost::Exit => self.plan.work.stop_signal,
        }
    }

    /// Returns the phase of a leadership. `now` was read before the snapshot, so any phase but the first is final.
    fn phase(&self, token: Token, now: Moment) -> LeadershipPhase {
        let leadership = self.watch.leadership();
        let Some(belief) = leadership.belief.as_ref().filter(|belief| belief.token == token) else {
            return LeadershipPhase::Over { reason: leadership.last_step_down.unwrap_or(StepDown::Expired) };
        };
        let work_until = belief.work_until;
        let deadline = belief.deadline;
        match belief.over(now) {
            None => LeadershipPhase::Leading { work_until, deadline },
            Some(reason) if deadline <= now => LeadershipPhase::Over { reason },
            Some(reason) => LeadershipPhase::SteppingDown { reason, deadline },
        }
    }

    fn is_leading(&self, token: Token) -> bool {
        matches!(self.phase(token, clock::now()), LeadershipPhase::Leading { .. })
    }

    /// Waits for `pause`, or until this replica no longer leads.
    async fn pause(&mut self, token: Token, pause: Duration) -> io::Result<()> {
        let until = clock::now() + pause;
        loop {
            let now = clock::now();
            let LeadershipPhase::Leading { work_until, .. } = self.phase(token, now) else { return Ok(()) };
            if until <= now {
                return Ok(());
            }
            self.idle(Some(until.min(work_until))).await?;
        }
    }

    /// Waits for a leadership change, a signal or `until`. Call this only while no child can receive forwarded signals.
    async fn idle(&mut self, until: Option<Moment>) -> io::Result<()> {
        if let Some(until) = until {
            self.timer.arm(until)?;
        }
        tokio::select! {
            biased;
            changed = self.watch.changed(), if !self.is_election_over => self.is_election_over = !changed,
            Some(signal) = self.signals.recv() => {
                debug!(signal = signal.as_raw(), "no child to pass the signal on to");
            }
            fired = self.timer.fired(), if until.is_some() => fired?,
        }
        Ok(())
    }

    /// Sends a request to the election, which handles it immediately. The request is dropped if the election has ended.
    async fn request(&self, request: Request) {
        let _ = self.requests.send(request).await;
    }
}
