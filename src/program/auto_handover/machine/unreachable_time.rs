//! The time for which a leader's pod has been outside its Service without a break.

use std::time::Duration;

use super::input::{AppEffect, Situation};

/// The interval at which the API server has to confirm the exclusion.
const CONFIRM_EVERY: Duration = Duration::from_secs(5);
/// The time that kubelets and controllers get to catch up after an outage of the API server.
const API_RECOVERY: Duration = Duration::from_mins(1);

/// The result of the last request for the pod.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Confirmation {
    Awaited,
    /// The pod was outside the Service when the time had reached this value.
    After(Duration),
    Failed,
}

#[derive(Debug)]
pub(super) struct UnreachableTime {
    /// The time that counts, without pauses.
    elapsed: Duration,
    /// The value of `elapsed` at which the next request is due.
    confirm_at: Duration,
    pub(super) confirmation: Confirmation,
    has_api_failed: bool,
    /// True if the app's last failure in this time was that of a probe.
    pub(super) is_lengthened: bool,
}

impl UnreachableTime {
    pub(super) fn begin(situation: &Situation) -> Self {
        // When the API server returns, the node controller may find all heartbeats stale, and mark every pod unready.
        let has_api_failed = situation.api_unavailable_at.is_some_and(|at| situation.now.since(at) < API_RECOVERY);
        Self {
            elapsed: Duration::ZERO,
            confirm_at: CONFIRM_EVERY,
            confirmation: Confirmation::Awaited,
            has_api_failed,
            is_lengthened: false,
        }
    }

    pub(super) fn advance(&mut self, step: Duration, effect: AppEffect) {
        match effect {
            AppEffect::Pauses => return,
            // The wait stays long while the pod follows a probe that passes again.
            AppEffect::Nothing => {}
            // A container in a crash loop fails its probe at each start.
            AppEffect::UsualWait => self.is_lengthened = false,
            AppEffect::LongWait => self.is_lengthened = true,
        }
        self.elapsed += step;
    }

    pub(super) fn needs_confirmation(&self) -> bool {
        self.elapsed >= self.confirm_at
    }

    pub(super) fn confirm(&mut self) {
        self.confirmation = Confirmation::After(self.elapsed);
        while self.needs_confirmation() {
            self.confirm_at += CONFIRM_EVERY;
        }
    }

    /// Restarts the time after a failed request, because the watch may be out of date too.
    pub(super) const fn restart(&mut self) {
        self.elapsed = Duration::ZERO;
        self.confirm_at = CONFIRM_EVERY;
        self.confirmation = Confirmation::Failed;
        self.has_api_failed = true;
    }

    pub(super) const fn is_confirmed(&self) -> bool {
        matches!(self.confirmation, Confirmation::After(_))
    }

    /// Returns true if the API server has confirmed the exclusion at the end of this wait.
    pub(super) fn has_lasted(&self, wait: Duration) -> bool {
        let recovery = if self.has_api_failed { API_RECOVERY } else { Duration::ZERO };
        matches!(self.confirmation, Confirmation::After(elapsed) if elapsed >= wait.saturating_add(recovery))
    }
}
