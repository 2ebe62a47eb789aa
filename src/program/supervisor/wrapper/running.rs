//! Runs one child, CMD or a hook, from the start of its watchdog until all its processes are gone.

use std::fs::File;
use std::io;
use std::os::fd::AsFd as _;
use std::time::Duration;

use futures_util::future::OptionFuture;
use nix::sys::signal::Signal::{self, SIGINT, SIGKILL, SIGTSTP, SIGTTIN, SIGTTOU};
use rustix::process::getpid;
use tracing::{debug, error, info, warn};

use super::{ChildOutcome, LeadershipPhase, MAX_PAUSE, PAUSE, Role, Wrapper};
use crate::clock::{self, Moment, millis};
use crate::program::app_health::FailedApp;
use crate::program::output::exit::ExitCode;
use crate::program::supervisor::cgroup::Cgroup;
use crate::program::supervisor::child::SupervisedChild;
use crate::program::supervisor::descendants;
use crate::program::supervisor::executable::Program;
use crate::program::supervisor::message::{PendingRelease, Report, Setup, Status, Urgency};
use crate::program::supervisor::stop_plan::StopTimes;
use crate::program::supervisor::terminal::Foreground;
use crate::util::backoff::{Backoff, sleep};
use redleader_core::event::StepDown;
use redleader_core::moment::micros;
use redleader_core::reply::Token;
use redleader_core::request::Request;

/// The status of a child that cannot be started, as a shell reports it.
const CANNOT_RUN: Status = Status::Code(ExitCode::NotExecutable.code() as i32);

impl Wrapper {
    /// Runs one child until it exits, or until it is stopped because the leadership ends or its timeout expires.
    pub(super) async fn run_program(
        &mut self,
        token: Token,
        role: Role,
        program: &Program,
    ) -> io::Result<ChildOutcome> {
        let began = clock::now();
        let mut end = ChildOutcome { status: None, was_stopped: false, ran: Duration::ZERO };
        let Some(deadline) = self.phase(token, began).deadline() else {
            return Ok(ChildOutcome { was_stopped: true, ..end });
        };

        log_deadline(token, deadline);
        let setup = self.setup(role, self.stop_times(role, deadline, began));
        let mut child = match self.start(token, role, program, &setup) {
            Ok(child) => child,
            Err(err) => {
                error!(token, program = role.as_str(), reason = %err, "cannot start program");
                return Ok(ChildOutcome { status: Some(CANNOT_RUN), ..end });
            }
        };

        let mut kill_at: Option<Moment> = None;
        let mut foreground = None;
        let mut cgroup_check = std::pin::pin!(warn_of_cgroup_escape(token));
        loop {
            let gate = self.gate.clone().filter(|gate| !gate.is_drained());
            let wake_at = self.update_watchdog(token, role, began, &mut child, &mut kill_at);
            end.was_stopped |= kill_at.is_some() && end.status.is_none();
            self.timer.arm(wake_at)?;

            tokio::select! {
                biased;
                report = child.next_report() => match report {
                    Some(Report::Finished) => break,
                    Some(report) => {
                        if role == Role::Main {
                            self.track_main(token, &report, &mut child).await;
                            self.share_terminal(token, &report, &mut foreground).await;
                        }
                        self.handle_report(token, role, began, &report, &mut end).await;
                    }
                    None => {
                        self.state.main.set(None);
                        self.health.command_exited().await;
                        self.kill_descendants(token, setup.cgroup.as_ref()).await?;
                        break;
                    }
                },
                changed = self.watch.changed(), if !self.is_election_over => self.is_election_over = !changed,
                // The signal that stops this replica must not kill the cleanup hook.
                Some(signal) = self.signals.recv(), if role != Role::OnSteppedDown => child.forward(signal),
                Some(()) = OptionFuture::from(gate.as_ref().map(|gate| gate.drained())) => {}
                never = &mut cgroup_check => match never {},
                fired = self.timer.fired() => {
                    fired?;
                    // The select is biased, so no report is pending here. A wrapper that was paused itself therefore
                    // does not mistake the watchdog for hung.
                    if child.hung_at(&self.plan.stop_plan) <= clock::now() {
                        child.give_up_on_watchdog();
                        end.was_stopped |= role != Role::Main && end.status.is_none();
                    }
                }
            }
        }

        end.ran = clock::now().since(began);
        debug!(token, program = role.as_str(), elapsed_ms = millis(end.ran), "program and descendants are gone");
        Ok(end)
    }

    fn start(&self, token: Token, role: Role, program: &Program, setup: &Setup) -> io::Result<SupervisedChild> {
        let mut environment = self.plan.environment.clone();
        environment.set("REDLEADER_TOKEN", token.to_string());
        // A hook must not consume CMD's standard input.
        let stdin = io::stdin();
        let dev_null = File::open("/dev/null")?;
        let stdin = if role == Role::Main { stdin.as_fd() } else { dev_null.as_fd() };
        let pending_release =
            self.plan.release_settings.clone().map(|environment| PendingRelease { environment, token });
        SupervisedChild::start(
            program,
            stdin,
            &environment,
            self.plan.work.directory.as_deref(),
            setup,
            pending_release.as_ref(),
        )
    }

    /// Kills all descendants on behalf of a watchdog that has died or hangs, and waits until none is left.
    async fn kill_descendants(&mut self, token: Token, cgroup: Option<&Cgroup>) -> io::Result<()> {
        let since = clock::now();
        let mut swept_at = since;
        while !descendants::sweep(cgroup) {
            if since + self.plan.stop_plan.slack() <= swept_at && !self.state.survives.get() {
                self.report_survivors(token).await?;
            }
            self.idle(Some(descendants::next_kill(since, clock::now()))).await?;
            swept_at = clock::now();
        }
        self.state.survives.set(false);
        Ok(())
    }

    /// Asks the election to keep the lock, because some processes have survived SIGKILL. Fails instead if this process
    /// is PID 1 and may not kill them, because its exit then does.
    async fn report_survivors(&self, token: Token) -> io::Result<()> {
        let is_denied = descendants::is_any_unkillable();
        if is_denied && getpid().is_init() {
            return Err(io::Error::other("KILL is not permitted without CAP_KILL: exiting, which ends the container"));
        }
        self.state.survives.set(true);
        self.request(Request::WorkSurvives(token)).await;
        let reason = if is_denied {
            "KILL is not permitted: end these processes, and run redleader as their user or with CAP_KILL"
        } else {
            "these processes have not ended after KILL: they may hang in the kernel"
        };
        error!(token, pids = descendants::ids(), reason, "work still runs: not releasing the lock");
        Ok(())
    }

    async fn track_main(&self, token: Token, report: &Report, child: &mut SupervisedChild) {
        if let Report::Started(pid) = report {
            self.state.main.set(Some(*pid));
            self.state.stop_requested_at.set(None);
            self.health.command_started(token).await;
        } else if let Report::Ended(_) = report {
            self.state.main.set(None);
            child.expect_kill(clock::now() + self.leftover_timeout(Role::Main));
            self.health.command_exited().await;
        }
    }

    /// Moves CMD to the foreground when it needs the terminal. Ctrl-Z and Ctrl-C then reach only CMD, so this relays
    /// them to the wrapper.
    async fn share_terminal(&mut self, token: Token, report: &Report, foreground: &mut Option<Foreground>) {
        let is_suspended_by = |signal: Signal| *report == Report::Suspended(signal as i32);
        let is_interrupted = matches!(report, Report::Ended(end) if end.code() == Status::Signal(SIGINT as i32).code());
        if !self.is_leading(token) {
            return;
        }
        if is_suspended_by(SIGTTIN) || is_suspended_by(SIGTTOU) {
            *foreground = None;
            *foreground = self.state.main.get().and_then(Foreground::give_to);
            if foreground.is_none() {
                let reason = "redleader is not in the foreground: use `fg`, or run it without a terminal";
                warn!(token, reason, "the child waits for the terminal: stepping down");
                let cooldown = self.restarts.pause(MAX_PAUSE);
                self.request(Request::Resign { reason: StepDown::ChildExited, cooldown }).await;
            }
        } else if (is_interrupted || is_suspended_by(SIGTSTP))
            && let Some(foreground) = foreground.take()
        {
            foreground.return_with(if is_interrupted { SIGINT } else { SIGTSTP });
        }
    }

    /// Sends the watchdog new stop times or a stop order, depending on the leadership. Returns the time of the next
    /// update.
    fn update_watchdog(
        &self,
        token: Token,
        role: Role,
        began: Moment,
        child: &mut SupervisedChild,
        last_kill_at: &mut Option<Moment>,
    ) -> Moment {
        let now = clock::now();
        let plan = &self.plan.stop_plan;
        let phase = self.phase(token, now);
        let next = match phase {
            LeadershipPhase::Leading { work_until, .. } => work_until,
            LeadershipPhase::SteppingDown { deadline, .. } => deadline,
            LeadershipPhase::Over { .. } => now + plan.slack().max(Duration::from_millis(1)),
        };

        if let Some(deadline) = phase.deadline() {
            let times = self.stop_times(role, deadline, began);
            if child.times() != times {
                // Log first, so that the watchdog's deadline is never later than the logged one.
                log_deadline(token, deadline);
                child.set_times(times);
            }
        }

        // An app that has failed a check would not answer its requests anyway.
        let failed = self.health.failure_in(token);
        let is_draining = failed.is_none() && self.gate.as_ref().is_some_and(|gate| !gate.is_drained());
        let stop_timeout = match failed {
            None => plan.stop_timeout(),
            Some(FailedApp { termination_grace: Some(grace), .. }) => grace.min(plan.stop_timeout()),
            Some(_) => self.plan.work.stop_timeout_after_failure(plan.stop_timeout()),
        };
        let kill_at = match phase {
            LeadershipPhase::Leading { .. } => None,
            LeadershipPhase::SteppingDown { .. } if role == Role::OnSteppedDown => None,
            LeadershipPhase::SteppingDown { reason, .. } if reason.is_voluntary() && is_draining => None,
            LeadershipPhase::SteppingDown { reason, .. } => Some((reason, now + stop_timeout)),
            LeadershipPhase::Over { reason } => Some((reason, now)),
        };

        if let Some((reason, kill_at)) = kill_at
            && last_kill_at.is_none_or(|last| kill_at < last && matches!(phase, LeadershipPhase::Over { .. }))
        {
            let signal = self.stop_signal(reason);
            let is_planned = reason.is_voluntary() && matches!(phase, LeadershipPhase::SteppingDown { .. });
            child.stop(signal, kill_at, if is_planned { Urgency::Planned } else { Urgency::Immediate });
            *last_kill_at = Some(kill_at);
            info!(
                token,
                program = role.as_str(),
                reason = reason.as_str(),
                signal = signal.as_raw(),
                "stopping program"
            );
        }

        // Wait at least a millisecond, so that a time in the past does not cause a busy loop.
        next.min(child.hung_at(plan)).max(now + Duration::from_millis(1))
    }

    async fn handle_report(
        &mut self,
        token: Token,
        role: Role,
        began: Moment,
        report: &Report,
        end: &mut ChildOutcome,
    ) {
        let elapsed_ms = millis(clock::now().since(began));
        let program = role.as_str();

        match report {
            Report::Started(pid) => {
                info!(token, program, pid, boot_ms = clock::now().as_millis(), "program started");
            }
            Report::Failed(err) => {
                error!(token, program, reason = err, "cannot start program");
                end.status.get_or_insert(CANNOT_RUN);
            }
            Report::Ended(status) => {
                end.status = Some(*status);
                info!(token, program, code = status.code(), elapsed_ms, is_told = end.was_stopped, "program ended");
                if role == Role::Main && end.was_stopped && *status == Status::Signal(SIGKILL as i32) {
                    let reason = "it had not exited within --stop-timeout, --failure-stop-timeout, a failed probe's \
                                  terminationGracePeriodSeconds, or half of --grace after a lost lock";
                    warn!(token, program, reason, "program killed");
                }
            }
            Report::TimedOut => {
                end.was_stopped |= end.status.is_none();
                // The child is already being stopped, so the leadership must end even if an extend succeeds now.
                if role == Role::Main && self.is_leading(token) {
                    let cooldown = Duration::ZERO;
                    self.request(Request::Resign { reason: StepDown::RenewTimeout, cooldown }).await;
                }
            }
            Report::Received | Report::Suspended(_) | Report::Finished => {}
        }
    }

    fn setup(&self, role: Role, times: StopTimes) -> Setup {
        let plan = &self.plan;
        Setup {
            times: times.into(),
            stop_signal: plan.work.stop_signal.as_raw(),
            leftover_timeout_us: micros(self.leftover_timeout(role)),
            lost_signal: self.stop_signal(StepDown::RenewTimeout).as_raw(),
            stop_target: plan.work.stop_target,
            cgroup: plan.containment.new_cgroup(),
            log_level: plan.log.level.to_string(),
            is_log_json: plan.log.is_json(),
            inherited: plan.inherited,
        }
    }
}

/// Warns once if a descendant leaves the cgroup. The checks back off, because each one reads /proc.
async fn warn_of_cgroup_escape(token: Token) -> ! {
    let mut checks = Backoff::new(PAUSE);
    loop {
        sleep(checks.pause(MAX_PAUSE)).await;
        if let Some(pid) = descendants::outside_cgroup() {
            let reason = "it would survive a kill of the whole unit, and run alongside the next leader: \
                          start it without `su -` or `systemd-run --scope`, for example with `setpriv`";
            warn!(token, pid, reason, "a process has left the cgroup");
            break;
        }
    }
    std::future::pending().await
}

fn log_deadline(token: Token, deadline: Moment) {
    debug!(token, deadline_ms = deadline.as_millis(), "sending the deadline to the watchdog");
}
