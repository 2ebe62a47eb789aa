//! The state of a replica that has given up the lock because it was unreachable.

use std::time::Duration;

use super::input::{Holder, Situation};
use crate::clock::Moment;
use crate::program::auto_handover::rules::Rules;
use crate::replica::app_fault::AppFault;

/// The time for which a suspect in the Service must have led. It equals a suspect's usual wait, so a fault that
/// follows the traffic moves the lock no more often than one that stays.
const ENDS_AFTER_LEADING: Duration = Duration::from_secs(150);
/// The multiple of a leader's longest usual wait that another leadership must last. That exceeds a suspect leader's
/// wait, so replicas that are all unreachable stay suspect.
const ENDS_AFTER_WAITS: u32 = 20;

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
    pub(super) fn ends(&mut self, situation: &Situation, rules: &Rules) -> bool {
        if situation.holder != Holder::Unknown && situation.holder != self.holder {
            self.holder = situation.holder.clone();
            self.held_since = situation.now;
        }

        let held_for = situation.now.since(self.held_since);

        match situation.holder {
            Holder::This { .. } => situation.is_in_service() && held_for >= ENDS_AFTER_LEADING,
            Holder::Other(_) => held_for >= rules.ready_wait() * ENDS_AFTER_WAITS,
            Holder::Unknown => false,
        }
    }
}
