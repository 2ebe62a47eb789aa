//! The state machine of the app's health. It does no IO and reads no clock: each [`Observation`] comes with the time,
//! and the result is a list of [`Action`]s.
//!
//! ```text
//! Standby ─► Elected ─► Starting ─► Serving ◄─► Reopening
//!                          ▲
//!                        Exited ◄── CMD exits in one of these three phases
//! ```
//!
//! A verdict in any phase of a leadership leads to `Failed`, and the end of the leadership to `Standby`.
//! [`HealthMachine::verdict`] is the only place that ends a leadership because of the leader's checks.

mod action;
mod campaign;
mod liveness;
mod observation;
mod report;
#[cfg(test)]
mod tests;

use std::time::Duration;

use super::cause::FaultCause;
use super::probe::Probe;
use super::settings::{AppReady, WatchedApp};
use crate::clock::Moment;
use crate::program::proxy::Startup;
pub(crate) use action::{Action, HealthEvent};
use campaign::{Campaign, LastReason};
use liveness::Liveness;
pub(crate) use observation::{Observation, ReplicaState};
use redleader_core::event::StepDown;
use redleader_core::reply::Token;
use redleader_core::request::Request;

/// The cooldown after the first failed check, in which another replica can win.
const COOLDOWN: Duration = Duration::from_secs(1);
/// The longest cooldown, which is also the longest backoff after an exit of CMD.
const MAX_COOLDOWN: Duration = Duration::from_mins(1);
/// The time for which an app must serve until its next failure no longer counts as one in a row.
const RECOVERED_AFTER: Duration = Duration::from_mins(1);
/// The time for which a standby reports the last failure of CMD, which it cannot check again.
pub(super) const REMEMBERED_FOR: Duration = Duration::from_hours(1);

/// The app's phase. `since` is the start of the outage, which belongs to the leadership and not to one run of CMD.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    /// The replica does not lead.
    Standby,
    /// The replica leads, and nothing has started the app or opened the gate yet.
    Elected,
    /// The app has not served yet, so a closed port means a slow start.
    Starting { since: Moment },
    /// The app has served from this time on.
    Serving { from: Moment },
    /// The app has been running, so a closed port means that it is dead.
    Reopening { since: Moment },
    /// CMD has exited, and `--on-exit` decides what follows.
    Exited { since: Moment },
    /// The replica has been asked to step down.
    Failed,
}

/// The stages of an outage, each of which is logged once.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum OutageStage {
    Start,
    /// Only the readiness check is missing.
    Unready,
    Fault,
}

/// The app's consecutive failures on this replica, across leaderships.
#[derive(Clone, Debug)]
struct Failures {
    count: u32,
    last: FaultCause,
    at: Moment,
}

/// The decision that the leader steps down. Only app detection gives no cause, because it has logged its own.
struct Verdict {
    reason: StepDown,
    cause: Option<FaultCause>,
    /// The `terminationGracePeriodSeconds` of the probe that has failed.
    termination_grace: Option<Duration>,
}

impl Verdict {
    fn new(reason: StepDown, failed_probe: Option<&Probe>, cause: Option<FaultCause>) -> Self {
        Self { reason, cause, termination_grace: failed_probe.and_then(|probe| probe.termination_grace) }
    }
}

/// The app's health on one replica.
#[derive(Debug)]
pub(crate) struct HealthMachine {
    app: WatchedApp,
    campaign: Campaign,
    token: Option<Token>,
    phase: Phase,
    /// The last finding of the ports or of the checks that requests wait for, while the app does not serve.
    fault: Option<FaultCause>,
    /// True if the startup check has passed in this phase. The start budget then ends nothing.
    has_passed_startup: bool,
    /// The start of the outage, or the last time in it at which a port was open.
    open_at: Moment,
    /// The way in which the outage was last logged.
    logged_as: Option<OutageStage>,
    liveness: Option<Liveness>,
    failures: Option<Failures>,
}

impl HealthMachine {
    pub(crate) fn new(app: WatchedApp, ready: Option<&AppReady>, now: Moment) -> Self {
        Self {
            campaign: Campaign::new(ready, &app, now),
            app,
            token: None,
            phase: Phase::Standby,
            fault: None,
            has_passed_startup: false,
            open_at: now,
            logged_as: None,
            liveness: None,
            failures: None,
        }
    }

    /// Applies an observation.
    pub(crate) fn handle(&mut self, observation: Observation, replica: ReplicaState) -> Vec<Action> {
        self.follow_leadership(replica);

        let now = replica.now;
        let mut actions = Vec::new();
        match observation {
            Observation::Nothing => {}
            Observation::Health(result) => actions = self.campaign.handle_health(result, replica),
            Observation::Presence(presence) => actions = self.campaign.handle_presence(presence, replica),
            Observation::CampaignsLast(is_last) => {
                actions.extend(self.campaign.handle_order(LastReason::Service, is_last))
            }
            Observation::DetectedUnready(is_last) => {
                actions.extend(self.campaign.handle_order(LastReason::App, is_last))
            }
            Observation::Started => self.handle_start(now),
            Observation::StartupPassed => self.handle_startup_passed(),
            Observation::Serving => actions.extend(self.handle_serving(now).map(Action::Log)),
            Observation::NotServing(cause) => actions.extend(self.handle_fault(cause, now).map(Action::Log)),
            Observation::PortsClosed if matches!(self.phase, Phase::Serving { .. }) => {
                self.enter(Phase::Reopening { since: now }, now);
            }
            Observation::PortsClosed => {}
            Observation::Liveness(result) => {
                let event = self.liveness.as_mut().and_then(|liveness| liveness.handle(result, now));
                actions.extend(event.map(Action::Log));
            }
            Observation::Exited => self.handle_exit(now),
            Observation::Outcome(Ok(())) => self.failures = None,
            Observation::Outcome(Err(code)) => self.count_failure(FaultCause::Exit(code), now),
        }

        if let Some(verdict) = self.verdict(replica) {
            actions.extend(self.step_down(verdict, now));
        }
        actions
    }

    /// Forgets old failures, and changes the phase if a leadership has begun or ended.
    fn follow_leadership(&mut self, ReplicaState { now, token, .. }: ReplicaState) {
        if self.phase == Phase::Standby {
            self.failures.take_if(|failures| now.since(failures.at) >= REMEMBERED_FOR);
        }

        if token == self.token {
            return;
        }
        self.token = token;
        if matches!(self.phase, Phase::Serving { .. }) {
            self.failures = None;
        }

        // A sidecar's standby keeps its fault, so that users can see why the leader has changed.
        let was_faulty = self.phase == Phase::Failed || self.is_refusing(now);
        let keeps_fault = was_faulty && token.is_none() && !self.app.has_command;
        let fault = if keeps_fault { self.fault.take() } else { None };

        let phase = if token.is_some() { Phase::Elected } else { Phase::Standby };
        self.enter(phase, now);
        self.fault = fault;
        self.liveness = None;
    }

    /// Changes the phase, and resets the findings of the previous one.
    fn enter(&mut self, phase: Phase, now: Moment) {
        if matches!(self.phase, Phase::Serving { from } if now.since(from) >= RECOVERED_AFTER) {
            self.failures = None;
        }

        self.phase = phase;
        self.has_passed_startup = false;
        self.fault = None;
        self.open_at = now;
        self.logged_as = None;
    }

    fn handle_start(&mut self, now: Moment) {
        if matches!(self.phase, Phase::Standby | Phase::Failed) {
            return;
        }

        let since = self.outage_since().unwrap_or(now);
        self.enter(Phase::Starting { since }, now);
        self.liveness = Liveness::new(&self.app, now);
    }

    fn handle_exit(&mut self, now: Moment) {
        if matches!(self.phase, Phase::Standby | Phase::Failed) {
            return;
        }

        let since = self.outage_since().unwrap_or(now);
        self.enter(Phase::Exited { since }, now);
        self.liveness = None;
    }

    fn handle_startup_passed(&mut self) {
        self.has_passed_startup = true;
        if self.app.startup_check.is_some() {
            self.fault.take_if(|fault| matches!(fault, FaultCause::StartupCheck(_)));
            self.arm_liveness();
        }
    }

    fn arm_liveness(&mut self) {
        if let Some(liveness) = &mut self.liveness {
            liveness.arm();
        }
    }

    fn handle_serving(&mut self, now: Moment) -> Option<HealthEvent> {
        let since = match self.phase {
            Phase::Starting { since } | Phase::Reopening { since } => since,
            Phase::Standby if !self.app.has_command => {
                self.fault = None;
                self.failures = None;
                return None;
            }
            // The result is that of a check which began before the phase did.
            Phase::Standby | Phase::Elected | Phase::Serving { .. } | Phase::Exited { .. } | Phase::Failed => {
                return None;
            }
        };
        let is_logged = matches!(self.phase, Phase::Reopening { .. }) || self.app.startup() != Startup::Unobserved;

        self.enter(Phase::Serving { from: now }, now);
        if self.app.startup() == Startup::Check {
            self.arm_liveness();
        }

        is_logged.then_some(HealthEvent::Serving { after: now.since(since) })
    }

    fn handle_fault(&mut self, cause: FaultCause, now: Moment) -> Option<HealthEvent> {
        let (Phase::Starting { since } | Phase::Reopening { since }) = self.phase else {
            if self.phase == Phase::Standby && !self.app.has_command {
                self.fault = Some(cause);
            }
            return None;
        };

        if let FaultCause::Refused(refused) = &cause {
            // Only CMD may listen on localhost for a while, as it initialises its data.
            if refused.on_localhost.is_some() && !self.app.has_command {
                self.phase = Phase::Reopening { since };
            }
        } else {
            self.open_at = now;
        }
        self.fault = Some(cause.clone());

        self.note_outage(cause, now)
    }

    /// Returns the event to log if the outage has entered another stage.
    fn note_outage(&mut self, cause: FaultCause, now: Moment) -> Option<HealthEvent> {
        let stage = if !self.is_starting(now) {
            OutageStage::Fault
        } else if matches!(cause, FaultCause::ReadinessCheck(_)) {
            OutageStage::Unready
        } else {
            OutageStage::Start
        };
        if self.logged_as.replace(stage) == Some(stage) {
            return None;
        }

        match stage {
            OutageStage::Fault => Some(HealthEvent::NotServing(cause)),
            OutageStage::Start | OutageStage::Unready => Some(HealthEvent::Starting(cause)),
        }
    }

    /// Returns true if the app's ports are closed, and a slow start does not explain that.
    fn is_refusing(&self, now: Moment) -> bool {
        let is_closed = matches!(self.fault, Some(FaultCause::Refused(_)));
        is_closed && (matches!(self.phase, Phase::Reopening { .. }) || self.is_overdue(now))
    }

    /// Returns true if the app does not serve, and may be expected to soon.
    fn is_starting(&self, now: Moment) -> bool {
        let stays_unready = matches!(self.fault, Some(FaultCause::ReadinessCheck(_))) && self.is_overdue(now);
        self.outage_since().is_some() && !self.is_refusing(now) && !stays_unready
    }

    const fn outage_since(&self) -> Option<Moment> {
        match self.phase {
            Phase::Starting { since } | Phase::Reopening { since } | Phase::Exited { since } => Some(since),
            Phase::Standby | Phase::Elected | Phase::Serving { .. } | Phase::Failed => None,
        }
    }

    /// Returns true if the app has not served for its whole start budget.
    pub(super) fn is_overdue(&self, now: Moment) -> bool {
        self.outage_since().is_some_and(|since| now.since(since) >= self.app.start_budget)
    }

    /// Decides whether the leader steps down: for a dead app, a failed liveness check or a late start, in this order.
    fn verdict(&self, ReplicaState { now, is_ending, .. }: ReplicaState) -> Option<Verdict> {
        if matches!(self.phase, Phase::Standby | Phase::Failed) {
            return None;
        }
        // An app that shuts down closes its port first and may still be working, so its replica keeps the lock.
        if is_ending && !self.app.has_command {
            return None;
        }

        if self.dead_since().is_some_and(|since| now.since(since) >= self.app.dead_after) {
            return Some(Verdict::new(StepDown::AppUnhealthy, None, self.fault.clone()));
        }

        if let Some(cause) = self.liveness.as_ref().and_then(Liveness::verdict) {
            return Some(Verdict::new(StepDown::AppUnhealthy, self.app.liveness_check.as_ref(), Some(cause)));
        }

        // The budget ends only with a failed check, because the next one may pass.
        if self.fault.is_none() || !self.is_overdue(now) {
            return None;
        }
        match &self.app.startup_check {
            Some(_) if self.has_passed_startup => None,
            Some(probe) => Some(Verdict::new(StepDown::HookFailed, Some(probe), self.fault.clone())),
            // A step-down kills CMD, so one that needs longer would never start on any replica.
            None if self.app.has_command || !self.app.steps_down_if_dead => None,
            None => Some(Verdict::new(StepDown::AppUnhealthy, None, self.fault.clone())),
        }
    }

    /// Returns the time since which an app that was running is gone, according to its ports or to app detection.
    fn dead_since(&self) -> Option<Moment> {
        let is_closed = matches!((self.phase, &self.fault), (Phase::Reopening { .. }, Some(FaultCause::Refused(_))));
        let closed_since = (is_closed && self.app.steps_down_if_dead).then_some(self.open_at);
        closed_since.into_iter().chain(self.campaign.missing_since()).min()
    }

    fn step_down(&mut self, verdict: Verdict, now: Moment) -> Vec<Action> {
        let Verdict { reason, cause, termination_grace } = verdict;
        self.enter(Phase::Failed, now);
        self.liveness = None;
        self.campaign.forget_presence();

        let mut actions = Vec::new();
        if let Some(cause) = cause {
            self.count_failure(cause.clone(), now);
            self.fault = Some(cause.clone());
            actions.push(Action::Log(HealthEvent::SteppingDown { cause, failures: self.failure_count() }));
        }

        if self.app.has_command {
            actions.push(Action::StopCommand { termination_grace });
        }
        actions.push(Action::Request(Request::Resign { reason, cooldown: self.cooldown(reason) }));
        actions
    }

    /// Returns the cooldown after a verdict. The election has one of its own for an unhealthy app, but ends that when
    /// another replica leads, so replicas whose CMD fails would take turns without a pause.
    fn cooldown(&self, reason: StepDown) -> Duration {
        if reason == StepDown::HookFailed {
            return COOLDOWN;
        }
        if !self.app.has_command {
            return Duration::ZERO;
        }

        let doublings = self.failure_count().saturating_sub(1);
        // Within the app grace, a replica whose app has recovered must be able to lead (rule 28).
        COOLDOWN.saturating_mul(2_u32.saturating_pow(doublings)).min(self.app.grace).min(MAX_COOLDOWN)
    }

    fn count_failure(&mut self, last: FaultCause, at: Moment) {
        self.failures = Some(Failures { count: self.failure_count().saturating_add(1), last, at });
    }

    /// Returns the number of the app's consecutive failures.
    pub(super) fn failure_count(&self) -> u32 {
        self.failures.as_ref().map_or(0, |failures| failures.count)
    }

    /// Returns true if a failure of the liveness check does not count yet.
    pub(super) fn awaits_liveness(&self, now: Moment) -> bool {
        self.liveness.as_ref().is_some_and(|liveness| !liveness.is_armed(now))
    }

    /// Returns true if a standby's app has not recovered from the fault that ended its leadership.
    pub(super) const fn has_fault(&self) -> bool {
        self.fault.is_some()
    }
}
