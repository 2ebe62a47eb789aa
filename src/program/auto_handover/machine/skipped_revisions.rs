//! The revisions to which no rollout hands over.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::output::HandoverEvent;
use crate::clock::Moment;
use crate::replica::replica_info::ReplicaInfo;

/// The range of the time for which a revision is skipped after it has not taken the lock.
const MIN_PAUSE: Duration = Duration::from_mins(1);
const MAX_PAUSE: Duration = Duration::from_mins(16);

#[derive(Debug)]
struct Pause {
    length: Duration,
    until: Moment,
}

#[derive(Debug, Default)]
pub(super) struct SkippedRevisions {
    /// The revisions that have not taken a lock that was handed to them.
    paused: BTreeMap<String, Pause>,
    /// The revisions that a replica of the last listing blocks.
    blocked: BTreeSet<String>,
}

impl SkippedRevisions {
    pub(super) fn contains(&self, revision: &str, now: Moment) -> bool {
        self.blocked.contains(revision) || self.paused.get(revision).is_some_and(|pause| now < pause.until)
    }

    /// Skips a revision from which the lock has returned, for twice as long as the last time.
    pub(super) fn pause(&mut self, revision: String, now: Moment) -> HandoverEvent {
        self.paused.retain(|_, pause| now.since(pause.until) < MAX_PAUSE);
        let length = self.paused.get(&revision).map_or(MIN_PAUSE, |last| MAX_PAUSE.min(2 * last.length));
        self.paused.insert(revision.clone(), Pause { length, until: now + length });

        let reason = format!(
            "its standby did not take the lock, so the next try is in {}: run `redleader doctor` in that pod",
            humantime::format_duration(length)
        );
        HandoverEvent::RevisionSkipped { revision, reason }
    }

    /// Takes the blocked revisions from a listing, and returns an event for each new one.
    pub(super) fn update(&mut self, replicas: &[ReplicaInfo]) -> Vec<HandoverEvent> {
        let known = std::mem::take(&mut self.blocked);
        let mut events = Vec::new();
        for replica in replicas {
            if replica.reachability.blocks_rollout
                && let Some(revision) = &replica.revision
                && self.blocked.insert(revision.clone())
                && !known.contains(revision)
            {
                events.push(blocked_by(&replica.identity, revision));
            }
        }
        events
    }
}

pub(super) fn blocked_by(replica: &str, revision: &str) -> HandoverEvent {
    let reason = format!(
        "{replica} has led without entering the Service: if a readiness gate needs longer, raise --app-grace; \
         otherwise correct the revision, or delete that pod"
    );
    HandoverEvent::RevisionSkipped { revision: revision.to_owned(), reason }
}
