//! App health as a condition of leadership: a replica with an unhealthy app leaves the lock to healthy ones, and leads
//! only if there are none.
//!
//! Replicas do not talk to each other. The lock itself shows whether a healthy one exists, since that one takes a free
//! lock. If the lock stays free for the app grace, every app is unhealthy, and an unhealthy leader is better than none.
//! Such a leader is *degraded*: after each app grace it releases the lock once, so that a replica that has recovered
//! can win.

use super::Core;
use super::phase::Phase;
use crate::event::StepDown;
use crate::moment::Moment;

impl Core {
    pub(super) fn handle_health(&mut self, now: Moment, healthy: bool) {
        if healthy == self.eligibility.app.is_healthy {
            return;
        }
        self.eligibility.app.is_healthy = healthy;
        self.eligibility.app.may_lead_at = None;
        if !healthy {
            self.cancel_attempt(now);
            return self.step_down(now, StepDown::AppUnhealthy);
        }
        match &mut self.phase {
            Phase::Leading(leading) => leading.yields_at = None,
            Phase::Waiting { .. } => self.look_soon(now),
            Phase::Looking(_) | Phase::Asking(_) | Phase::Stopping => {}
        }
    }

    /// Bars this replica after its app ended a leadership: long enough for any healthy replica to win, even without the
    /// lock's channel. If the app fails again soon after each win, the bar doubles each time.
    pub(super) fn stand_back_for_app(&mut self, now: Moment, since: Moment, is_degraded: bool) {
        let pause = self.config.terms.timing.ttl() * 3 / 4;
        let grace = self.eligibility.app.grace.unwrap_or_default();
        if is_degraded {
            // No other replica led when this leadership began. If none does after the pause either, this one leads
            // again.
            self.eligibility.app.may_lead_at = Some(now);
            self.eligibility.barred_until = self.eligibility.barred_until.max(now + pause);
            return;
        }
        if now.since(since) >= grace {
            self.eligibility.app.relapses = 0;
        }
        let pause = pause.saturating_mul(1 << self.eligibility.app.relapses.min(16)).min(grace.max(pause));
        self.eligibility.app.relapses = self.eligibility.app.relapses.saturating_add(1);
        self.eligibility.barred_until = self.eligibility.barred_until.max(now + pause);
    }
}
