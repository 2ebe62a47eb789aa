//! The times that are counted within one leadership.

use std::time::Duration;

use super::input::Situation;
use super::unreachable_time::{Confirmation, UnreachableTime};
use crate::clock::Moment;
use crate::program::app_health::readiness::AppReadiness;
use crate::program::auto_handover::rules::Rules;

/// One leadership of this replica.
#[derive(Debug)]
pub(super) struct Term {
    pub(super) elected_at: Moment,
    observed_at: Moment,
    /// The total time for which the leader has served.
    pub(super) served: Duration,
    /// True if the pod has been Ready in this leadership.
    pub(super) was_ready: bool,
    pub(super) unreachable: Option<UnreachableTime>,
}

impl Term {
    pub(super) const fn new(elected_at: Moment) -> Self {
        Self { elected_at, observed_at: elected_at, served: Duration::ZERO, was_ready: false, unreachable: None }
    }

    pub(super) fn observe(&mut self, situation: &Situation, rules: &Rules) {
        let now = situation.now;
        let previous = std::mem::replace(&mut self.observed_at, now);
        self.was_ready |= situation.pod.as_ref().is_some_and(|pod| pod.is_ready);

        // A drain shows that the kubelet is stopping the app. A deletion does not, because the kubelet may be dead.
        let is_unreachable = situation.seems_excluded() && !situation.is_draining;
        match &mut self.unreachable {
            _ if !is_unreachable => self.unreachable = None,
            None => self.unreachable = Some(UnreachableTime::begin(situation)),
            Some(unreachable) => unreachable.advance(now.since(previous), situation.app_effect(rules)),
        }

        if self.is_serving(situation) {
            self.served += now.since(previous.max(situation.app.since));
        }
    }

    /// Returns true if the app is ready and gets its traffic. A leader that cannot read its pod assumes the latter, so
    /// that it hands over in an upgrade that has removed its RBAC permissions.
    pub(super) fn is_serving(&self, situation: &Situation) -> bool {
        let gets_traffic =
            self.unreachable.as_ref().is_none_or(|unreachable| unreachable.confirmation == Confirmation::Failed);
        situation.app.readiness == AppReadiness::Ready && gets_traffic
    }
}
