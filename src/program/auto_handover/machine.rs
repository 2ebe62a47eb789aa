//! The state machine that decides when the leader hands over, and to which standby. It does no IO and reads no clock.

use std::time::Duration;

use crate::backend::redis::node::subscription::listing::Listing;
use crate::backend::redis::replica_info::ReplicaInfo;
use crate::clock::Moment;
use crate::program::app_health::readiness::{AppCondition, AppReadiness};
use redleader_core::leadership::State;
use redleader_core::name::Identity;

/// The time for which a leader serves before it hands over to another revision. Revisions have no order, so this is
/// also the time that Kubernetes gets to remove the old pod before a single new one would hand the lock back.
const SERVES_BEFORE_ROLLOUT: Duration = Duration::from_secs(30);
/// The shortest interval between two listings.
const LIST_EVERY: Duration = Duration::from_secs(3);
/// The number of incomplete listings in a row that justify a handover for a rollout. The silent process may be a ready
/// standby of this revision that was slow once, but also a dead subscriber that never answers.
const INCOMPLETE_LISTINGS: u32 = 3;

/// The settings that the decision depends on.
#[derive(Clone, Debug)]
pub(crate) struct Rules {
    /// This replica's revision. Without one, it never hands over for a rollout.
    pub(crate) revision: Option<String>,
    /// The time after an election in which a failed probe causes no handover. An app can warm up in it, and load that
    /// makes each leader unready moves the lock no more often.
    pub(crate) app_grace: Duration,
    /// The time for which a failed probe is tolerated.
    pub(crate) tolerance: Duration,
}

/// The replica's state at one time.
#[derive(Clone, Copy, Debug)]
pub(super) struct Situation {
    pub(super) now: Moment,
    /// The start of this replica's leadership, unless that has begun to end.
    pub(super) elected_at: Option<Moment>,
    /// True if the replica is draining, or its pod is terminating.
    pub(super) is_ending: bool,
    pub(super) app: AppCondition,
}

/// The reason for a handover.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Cause {
    AppUnready,
    Rollout,
}

impl Cause {
    pub(super) const fn as_str(self) -> &'static str {
        match self {
            Self::AppUnready => "app-unready",
            Self::Rollout => "rollout",
        }
    }
}

/// The decision to hand over.
#[derive(Debug)]
pub(super) struct Handover {
    pub(super) to: Identity,
    pub(super) cause: Cause,
}

#[derive(Debug)]
pub(super) struct Machine {
    rules: Rules,
    next_listing: Moment,
    /// The number of consecutive listings that called for a handover in a rollout, but lacked an answer.
    incomplete_listings: u32,
}

impl Machine {
    pub(super) fn new(rules: Rules) -> Self {
        Self { rules, next_listing: Moment::default(), incomplete_listings: 0 }
    }

    /// Returns true if the caller should list the replicas now, and pass them to [`Machine::decide`].
    pub(super) fn begin_listing(&mut self, situation: Situation) -> bool {
        if situation.now < self.next_listing || self.possible_cause(situation).is_none() {
            return false;
        }
        self.next_listing = situation.now + LIST_EVERY;
        true
    }

    /// Returns the handover that is due after this listing, if any.
    pub(super) fn decide(&mut self, situation: Situation, listing: &Listing) -> Option<Handover> {
        let in_a_row = std::mem::take(&mut self.incomplete_listings) + 1;
        let handover = self.choose(situation, &listing.replicas)?;
        if handover.cause == Cause::Rollout && listing.unanswered > 0 && in_a_row < INCOMPLETE_LISTINGS {
            self.incomplete_listings = in_a_row;
            return None;
        }
        Some(handover)
    }

    /// Returns the handover that would be due if these were all replicas.
    fn choose(&self, situation: Situation, replicas: &[ReplicaInfo]) -> Option<Handover> {
        let cause = self.possible_cause(situation)?;
        let mut standbys: Vec<&ReplicaInfo> =
            replicas.iter().filter(|replica| replica.ready && replica.role == State::Standby.as_str()).collect();

        if cause == Cause::Rollout {
            // Kubernetes removes the old standbys first, so a revision that still has one is not being replaced.
            if standbys.iter().any(|standby| standby.revision == self.rules.revision) {
                return None;
            }
            standbys.retain(|standby| standby.revision.is_some());
        }

        standbys.sort_by_key(|standby| standby.rank());
        // Any client of a Redis node can publish a row, so its identity may be invalid.
        let to = standbys.iter().find_map(|standby| Identity::parse(&standby.identity).ok())?;
        Some(Handover { to, cause })
    }

    /// Returns the cause for which this replica would hand over now, if a suitable standby were ready.
    fn possible_cause(&self, Situation { now, elected_at, is_ending, app }: Situation) -> Option<Cause> {
        // An app that shuts down often turns unready first and may still be working, so its replica keeps the lock.
        if is_ending {
            return None;
        }

        let led_for = now.since(elected_at?);
        let unchanged_for = now.since(app.since);
        match app.readiness {
            AppReadiness::ProbeFailed => {
                let is_due = led_for >= self.rules.app_grace && unchanged_for >= self.rules.tolerance;
                is_due.then_some(Cause::AppUnready)
            }
            AppReadiness::Ready => {
                let has_served = led_for.min(unchanged_for) >= SERVES_BEFORE_ROLLOUT;
                (has_served && self.rules.revision.is_some()).then_some(Cause::Rollout)
            }
            AppReadiness::Unconfirmed => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::AppReadiness::{ProbeFailed, Ready, Unconfirmed};
    use super::*;

    const NOW: u64 = 1000;

    fn at(second: u64) -> Moment {
        Moment::default() + Duration::from_secs(second)
    }

    fn machine(revision: Option<&str>) -> Machine {
        let revision = revision.map(str::to_owned);
        Machine::new(Rules { revision, app_grace: Duration::from_mins(1), tolerance: Duration::from_secs(3) })
    }

    fn leader(led_for: u64, readiness: AppReadiness, unchanged_for: u64) -> Situation {
        let app = AppCondition { readiness, since: at(NOW - unchanged_for) };
        Situation { now: at(NOW), elected_at: Some(at(NOW - led_for)), is_ending: false, app }
    }

    fn standby(identity: &str, priority: &str, revision: &str) -> ReplicaInfo {
        ReplicaInfo::parse(&format!("{identity}\tstandby\t{priority}\t\t0.8.0\t1\t\t\t\t\t\t\ttrue\t{revision}"))
            .unwrap()
    }

    #[test]
    fn a_leader_lists_and_hands_over_only_when_its_times_have_passed() {
        for (revision, situation, expected) in [
            (None, leader(60, ProbeFailed, 3), Some(Cause::AppUnready)),
            (None, leader(59, ProbeFailed, 500), None),
            (None, leader(500, ProbeFailed, 2), None),
            (None, leader(500, Ready, 500), None),
            (Some("old"), leader(30, Ready, 30), Some(Cause::Rollout)),
            (Some("old"), leader(29, Ready, 500), None),
            (Some("old"), leader(500, Ready, 29), None),
            (Some("old"), leader(40, ProbeFailed, 40), None),
            (Some("old"), leader(500, Unconfirmed, 500), None),
        ] {
            let ending = Situation { is_ending: true, ..situation };
            let stepping_down = Situation { elected_at: None, ..situation };
            for (situation, expected) in [(situation, expected), (ending, None), (stepping_down, None)] {
                let mut machine = machine(revision);
                assert_eq!(machine.begin_listing(situation), expected.is_some(), "{situation:?}");
                let handover = machine.choose(situation, &[standby("b", "medium", "new")]);
                assert_eq!(handover.map(|handover| handover.cause), expected, "{situation:?}");
            }
        }
    }

    #[test]
    fn the_successor_is_the_ready_standby_with_the_highest_priority() {
        let unready = |replica| ReplicaInfo { ready: false, ..replica };
        let new = || standby("new", "low", "new");
        let old = || standby("old", "medium", "old");
        for (readiness, replicas, expected) in [
            (Ready, vec![], None),
            (Ready, vec![unready(new())], None),
            (Ready, vec![new(), old()], None),
            (Ready, vec![new(), unready(old())], Some("new")),
            (Ready, vec![new(), ReplicaInfo { role: "leader".to_owned(), ..old() }], Some("new")),
            (Ready, vec![standby("b", "high", "")], None),
            (Ready, vec![standby("b", "low-10", "new"), standby("c", "low-2", "new")], Some("c")),
            (Ready, vec![standby("not:valid", "high", "new"), new()], Some("new")),
            (ProbeFailed, vec![new(), old()], Some("old")),
            (ProbeFailed, vec![old(), standby("b", "high", "")], Some("b")),
            (ProbeFailed, vec![unready(new()), unready(old())], None),
        ] {
            let handover = machine(Some("old")).choose(leader(500, readiness, 500), &replicas);
            assert_eq!(handover.as_ref().map(|handover| handover.to.as_str()), expected, "{replicas:?}");
        }
    }

    #[test]
    fn a_standby_that_is_silent_once_causes_no_handover_and_a_dead_one_prevents_none() {
        let listing = |revisions: &[&str], unanswered| {
            let replicas = revisions.iter().map(|revision| standby(revision, "medium", revision)).collect();
            Listing { replicas, unanswered, ..Listing::default() }
        };
        let complete = listing(&["new", "old"], 0);
        let incomplete = listing(&["new"], 1);
        let mut machine = machine(Some("old"));
        let mut hands_over = |readiness, listing| machine.decide(leader(500, readiness, 500), listing).is_some();

        let listings = [&incomplete, &incomplete, &complete, &incomplete, &incomplete, &incomplete];
        assert_eq!(listings.map(|listing| hands_over(Ready, listing)), [false, false, false, false, false, true]);
        assert!(hands_over(ProbeFailed, &incomplete));
        let only_new = listing(&["new"], 0);
        assert!(hands_over(Ready, &only_new));
    }

    #[test]
    fn listings_are_seconds_apart() {
        let mut machine = machine(Some("old"));
        let lists = |second: &u64| machine.begin_listing(Situation { now: at(NOW + second), ..leader(30, Ready, 30) });
        assert_eq!(Vec::from_iter((0..8).filter(lists)), [0, 3, 6]);
    }
}
