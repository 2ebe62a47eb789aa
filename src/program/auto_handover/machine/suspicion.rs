//! The state of a replica that has given up the lock because it was unreachable.

use std::time::Duration;

use super::input::{Holder, Situation};
use crate::app_fault::AppFault;
use crate::clock::Moment;

/// The number of app graces that another leadership must last to end a suspicion. That exceeds a suspect leader's
/// wait, so replicas that are all unreachable stay suspect.
const ENDS_AFTER_GRACES: u32 = 20;

#[derive(Debug)]
pub(super) struct Suspicion {
    pub(super) since: Moment,
    /// The reason why the replica was unreachable.
    pub(super) fault: AppFault,
    /// The latest holder, and the time at which it was first seen.
    holder: Holder,
    held_since: Moment,
}

impl Suspicion {
    pub(super) const fn new(fault: AppFault, now: Moment) -> Self {
        Self { since: now, fault, holder: Holder::Unknown, held_since: now }
    }

    /// Follows the lock's holder, and returns true if the suspicion is over.
    pub(super) fn ends(&mut self, situation: &Situation, app_grace: Duration) -> bool {
        if situation.holder != Holder::Unknown && situation.holder != self.holder {
            self.holder = situation.holder.clone();
            self.held_since = situation.now;
        }

        let has_lasted = situation.now.since(self.held_since) >= app_grace * ENDS_AFTER_GRACES;
        situation.is_in_service() || has_lasted && matches!(situation.holder, Holder::Other(_))
    }
}
