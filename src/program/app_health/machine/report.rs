//! The state of the app, as the gate and the user see it.

use super::liveness::Liveness;
use super::{HealthMachine, Phase, ReplicaState};
use crate::clock::Moment;
use crate::program::proxy::{AppState, Startup};
use crate::replica::app_fault::AppFault;
use crate::replica::app_findings::CheckFindings;

impl HealthMachine {
    /// Returns the state for the gate, or `None` if the gate has no use for one.
    pub(in crate::program::app_health) fn app_state(&self, now: Moment) -> Option<AppState> {
        let is_unchecked = self.fault.is_none();
        let startup = self.app.startup();
        let text = || self.explanation(now).map(|fault| fault.to_string());
        match self.phase {
            Phase::Standby | Phase::Elected | Phase::Failed => None,
            Phase::Serving { .. } if self.is_liveness_failing() => text().map(AppState::Failing),
            Phase::Serving { .. } => Some(AppState::Serving),
            Phase::Starting { .. } if is_unchecked && startup == Startup::Unobserved => Some(AppState::Serving),
            // With a startup check, the gate has to close before the first check of a restarted app.
            Phase::Reopening { .. } if is_unchecked && startup != Startup::Check => Some(AppState::Serving),
            _ if self.is_refusing(now) => text().map(AppState::Refusing),
            Phase::Starting { .. } | Phase::Reopening { .. } | Phase::Exited { .. } => {
                Some(text().map_or_else(AppState::starting, AppState::Starting))
            }
        }
    }

    /// Returns the time at which the app has been serving for its start budget, or `None` if it does not serve.
    pub(in crate::program::app_health) fn started_up_at(&self) -> Option<Moment> {
        if let Phase::Serving { from } = self.phase { Some(from + self.app.start_budget) } else { None }
    }

    fn is_liveness_failing(&self) -> bool {
        self.liveness.as_ref().is_some_and(Liveness::is_failing)
    }

    /// Returns the reason why the app does not serve, with its earlier failures.
    pub(crate) fn explanation(&self, now: Moment) -> Option<AppFault> {
        let current = self.fault.clone().or_else(|| self.liveness.as_ref().and_then(Liveness::fault));
        let earlier = if matches!(self.phase, Phase::Serving { .. }) { None } else { self.failures.as_ref() };
        let is_starting = if self.outage_since().is_some() { self.is_starting(now) } else { self.awaits_liveness(now) };
        let is_starting = is_starting && !self.is_liveness_failing();
        let Some(earlier) = earlier else {
            let Some(cause) = current.as_ref().or(self.campaign.fault()) else { return self.awaited_check() };
            return Some(AppFault {
                advice: Some(cause.advice().to_owned()),
                is_starting,
                ..AppFault::new(cause.to_string())
            });
        };
        let last = &earlier.last;
        let (text, cause) = match (self.phase, &current) {
            (Phase::Standby | Phase::Failed, Some(current)) => (current.to_string(), current),
            (Phase::Standby | Phase::Elected, _) => (format!("in its last leadership, {last}"), last),
            (Phase::Exited { .. } | Phase::Failed, _) => (last.to_string(), last),
            (_, Some(current)) => (format!("{current}; at its last failure, {last}"), last),
            (_, None) => (format!("the app is starting; at its last failure, {last}"), last),
        };
        let advice = if self.app.exits_on_failure { cause.advice_at_exit() } else { cause.advice().to_owned() };
        Some(AppFault { cause: text, failures: earlier.count, advice: Some(advice), is_starting })
    }

    /// Returns the findings for the reports on this replica.
    pub(crate) fn findings(&self, replica: ReplicaState) -> CheckFindings {
        CheckFindings {
            fault: self.explanation(replica.now),
            // Every ordinary termination can have this failure, so it is neither a fault nor a reason to be unready.
            spared_failure: self.campaign.spared_fault().map(ToString::to_string),
            unready: self.unready(replica),
        }
    }

    /// Returns the cause of a present failure. An ordinary start or shutdown is none.
    pub(super) fn unready(&self, replica: ReplicaState) -> Option<String> {
        if replica.is_ending {
            return None;
        }
        // The failures of an earlier leadership say nothing about the next start.
        if matches!(self.phase, Phase::Standby | Phase::Elected) {
            return self.fault.as_ref().or(self.campaign.fault()).map(ToString::to_string);
        }

        let fault = self.explanation(replica.now)?;
        (!fault.is_starting || fault.failures > 0).then_some(fault.cause)
    }

    /// Returns the state of a CMD whose checks have no result yet. Without the proxy, nothing else shows that.
    fn awaited_check(&self) -> Option<AppFault> {
        let is_awaited = matches!(self.phase, Phase::Starting { .. }) && self.app.startup() == Startup::Check;
        is_awaited.then(|| AppFault { is_starting: true, ..AppFault::new("the app is starting") })
    }
}
