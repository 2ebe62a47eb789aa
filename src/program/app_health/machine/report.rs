//! The state of the app, as the gate and the user see it.

use super::liveness::Liveness;
use super::{Machine, Phase};
use crate::clock::Moment;
use crate::driver::app_fault::AppFault;
use crate::program::app_health::cause::Cause;
use crate::program::proxy::{AppState, Startup};

impl Machine {
    /// Returns the state for the gate, or `None` if the gate has no use for one.
    pub(in crate::program::app_health) fn app_state(&self, now: Moment) -> Option<AppState> {
        let is_unchecked = self.fault.is_none();
        let startup = self.app.startup();
        let text = || self.explanation().map(|fault| fault.to_string());
        match self.phase {
            Phase::Standby | Phase::Elected | Phase::Failed => None,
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

    /// Returns the reason why the app does not serve, with its earlier failures.
    pub(in crate::program::app_health) fn explanation(&self) -> Option<AppFault> {
        let current = self.fault.clone().or_else(|| self.liveness.as_ref().and_then(Liveness::fault));
        let earlier = self.failures.as_ref().filter(|_| !matches!(self.phase, Phase::Serving { .. }));
        let fault = |text: String, cause: &Cause| AppFault {
            cause: text,
            failures: earlier.map_or(0, |failures| failures.count),
            advice: Some(cause.advice().to_owned()),
        };
        let Some(last) = earlier.map(|failures| &failures.last) else {
            return current.as_ref().or(self.campaign.fault()).map(|cause| fault(cause.to_string(), cause));
        };
        Some(match (self.phase, current) {
            (Phase::Standby | Phase::Failed, Some(current)) => fault(current.to_string(), &current),
            (Phase::Standby | Phase::Elected, _) => fault(format!("in its last leadership, {last}"), last),
            (Phase::Exited { .. } | Phase::Failed, _) => fault(last.to_string(), last),
            (_, Some(current)) => fault(format!("{current}; at its last failure, {last}"), last),
            (_, None) => fault(format!("the app is starting; at its last failure, {last}"), last),
        })
    }
}
