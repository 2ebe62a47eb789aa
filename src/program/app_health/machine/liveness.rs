//! Counts the failures of `--liveness-check` in one run of CMD.

use super::action::HealthEvent;
use crate::clock::Moment;
use crate::program::app_health::cause::{CheckFault, FaultCause};
use crate::program::app_health::settings::WatchedApp;

/// The progress of the check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    /// CMD is starting, so failures count only from the end of its start budget.
    Starting { until: Moment },
    /// CMD has passed this check or another one.
    Started,
}

#[derive(Debug)]
pub(super) struct Liveness {
    stage: Stage,
    threshold: u32,
    /// The number of consecutive failures that count.
    failures: u32,
    /// The result of the last check, if it has failed.
    last_failure: Option<CheckFault>,
}

impl Liveness {
    /// Returns the state for a CMD that starts now, or `None` if there is no check.
    pub(super) fn new(app: &WatchedApp, now: Moment) -> Option<Self> {
        let probe = app.liveness_check.as_ref()?;
        Some(Self {
            stage: Stage::Starting { until: now + app.start_budget },
            threshold: probe.failure_threshold,
            failures: 0,
            last_failure: None,
        })
    }

    pub(super) const fn arm(&mut self) {
        self.stage = Stage::Started;
    }

    pub(super) fn is_armed(&self, now: Moment) -> bool {
        !matches!(self.stage, Stage::Starting { until } if now < until)
    }

    pub(super) fn handle(&mut self, result: Result<(), CheckFault>, now: Moment) -> Option<HealthEvent> {
        self.last_failure = result.err();
        let Some(failure) = self.last_failure.clone() else {
            self.arm();
            self.failures = 0;
            return None;
        };
        if !self.is_armed(now) {
            return None;
        }
        self.failures = self.failures.saturating_add(1);
        Some(HealthEvent::LivenessFailed { failure, failures: self.failures, threshold: self.threshold })
    }

    /// Returns the failure of the last check, whether it counts or not.
    pub(super) fn fault(&self) -> Option<FaultCause> {
        let failure = self.last_failure.clone()?;
        Some(if self.stage == Stage::Started {
            FaultCause::LivenessCheck(failure)
        } else {
            FaultCause::NeverLive(failure)
        })
    }

    /// Returns true if the last check has failed, and that counts.
    pub(super) const fn is_failing(&self) -> bool {
        self.failures > 0
    }

    /// Returns the failure that has reached the threshold, if any.
    pub(super) fn verdict(&self) -> Option<FaultCause> {
        if self.failures >= self.threshold { self.fault() } else { None }
    }
}
