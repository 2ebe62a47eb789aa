//! Tracks the nodes from their replies in every phase, and decides whether a reply counts as a vote (rule 9).

use std::time::Duration;

use super::Core;
use crate::event::Event;
use crate::node_tracker::{KeyFault, Observation};
use crate::reply::{Answer, Kind, NodeIndex, Reply, Token, Verdict};
use crate::timing::MAX_TTL;

/// The limit for tokens. Tokens follow the clocks in microseconds, and this value is the year 2112, so a state that
/// reaches it is damaged. Following such a token would exhaust the numbers that a node can store.
const MAX_TOKEN: Token = 1 << 52;

impl Core {
    /// Records the parts of an answer that apply in every phase and to every attempt.
    pub(super) fn record_answer(&mut self, reply: &Reply, answer: &Answer) {
        let node = reply.node;
        let timing = self.config.timing();
        let quarantine = timing.quarantine();
        let tracker = &mut self.nodes[node];

        // The answer is compared with what was known before it.
        let was_stepping = tracker.is_stepping(quarantine);
        let last_answered = tracker.answered();

        let observation = tracker.note(reply, answer, timing.clock_margin());
        let is_new_quarantine = tracker.note_quarantine(reply, answer, was_stepping, timing);
        tracker.no_expiry = answer.left.is_none();

        // An overtaken answer or a damaged state proves nothing about a rollback.
        let is_latest = observation != Observation::Older;
        let is_damaged = is_damaged(answer);
        let is_rolled_back = is_latest && !is_damaged && tracker.note_progress(reply, answer, last_answered, timing);

        // A single node's address may have just returned to a server with an old marker. A new replica cannot have seen
        // that change, so it takes an abandoned leadership as the sign of one (rule 29).
        let is_first_on_single_node = last_answered.is_none() && timing.has_single_redis_node();
        let may_have_moved = is_first_on_single_node && !is_damaged && shows_abandoned_leadership(answer);
        if may_have_moved {
            tracker.distrust_until(reply.received + quarantine);
        }
        let starts_quarantine = is_new_quarantine || is_rolled_back || may_have_moved;

        // A stopped clock appears to step at every answer, so report only the first step.
        if observation == Observation::ClockStepped && !was_stepping {
            self.report(Event::ClockStepped { node });
        }

        // A lost key with a long TTL prolongs the wait, so it is recorded before that wait is reported.
        if is_latest {
            let has_lost_data = starts_quarantine || observation != Observation::Nothing;
            self.note_long_ttl(reply, answer, has_lost_data);
        }
        if starts_quarantine && let Some(until) = self.nodes[node].votes_at(quarantine) {
            self.report(Event::NodeQuarantined { node, left: until.since(reply.received) });
        }

        self.note_tokens(answer);
        self.nodes[node].bad_state = if answer.verdict == Verdict::Newer {
            Some(Kind::NewerState)
        } else if is_damaged {
            Some(Kind::BadState)
        } else {
            None
        };
        self.set_answered(node, answer.verdict != Verdict::Free);
    }

    /// Raises the largest known token, which the next attempt has to exceed (rule 18).
    fn note_tokens(&mut self, answer: &Answer) {
        let largest = &mut self.lock.largest_token;
        let owner_token = answer.owner_token.unwrap_or(0);
        for token in [answer.token, owner_token] {
            if token < MAX_TOKEN {
                *largest = token.max(*largest);
            }
        }
    }

    /// Distrusts a node that has lost keys for as long as those keys could have lasted (rule 21). The quarantine covers
    /// this replica's own TTL. A longer TTL is recorded for each node that holds such a key, and applies only if that
    /// node loses data.
    pub(super) fn note_long_ttl(&mut self, reply: &Reply, answer: &Answer, has_lost_data: bool) {
        let known = self.nodes[reply.node].long_ttl;
        if has_lost_data && !known.is_zero() {
            let until = reply.received + self.timing().quarantine_after(known);
            self.nodes[reply.node].distrust_until(until);
        }

        let is_held = matches!(answer.verdict, Verdict::Seen | Verdict::Held | Verdict::LostOwner);
        let is_held_by_replica = answer.owner_token.is_some() && answer.verdict != Verdict::LostOver;

        // A lock check of a quarantined node reports the end of the quarantine instead, unless the key lasts longer.
        let may_be_quarantine =
            |left| answer.verdict == Verdict::Seen && answer.quarantined && left <= self.timing().quarantine();

        let ttl = if is_held_by_replica {
            answer.ttl
        } else if is_held
            && let Some(left) = answer.left
            && !may_be_quarantine(left)
        {
            // A key of another program reveals its remaining time, but not its TTL.
            known.max(left.min(self.timing().max_foreign_ttl()))
        } else if is_held || answer.quarantined {
            known
        } else {
            // A node that has kept its data is the authority on its own grants.
            Duration::ZERO
        };

        let is_long = ttl <= MAX_TTL && self.timing().quarantine_after(ttl) > self.timing().quarantine();
        self.nodes[reply.node].long_ttl = if is_long { ttl } else { Duration::ZERO };

        let used = self.quarantine();
        if used > self.lock.reported_quarantine.max(self.timing().quarantine()) {
            self.lock.reported_quarantine = used;
            self.report(Event::Quarantine { used });
        }
    }

    /// Returns the quarantine that a quorum would need if every node lost its keys now. No vote depends on this value.
    pub(super) fn quarantine(&self) -> Duration {
        let mut all: Vec<Duration> =
            self.nodes.iter().map(|node| self.timing().quarantine_after(node.long_ttl)).collect();
        all.sort_unstable_by(|a, b| b.cmp(a));
        all[self.config.quorum - 1]
    }

    /// Returns true if a positive answer counts as a vote (rule 9).
    pub(super) fn counts(&self, reply: &Reply, answer: &Answer) -> bool {
        let node = &self.nodes[reply.node];
        let is_trusted = node.untrusted_until(self.timing().quarantine()).is_none_or(|until| until <= reply.received);
        !answer.quarantined
            && is_trusted
            && !is_damaged(answer)
            && self.cross_node_error(reply.node).is_none()
            && node.run() == Some(answer.run)
            && node.is_after_loss(reply)
    }

    /// Reports a problem with a node's key once, because every lock check or extend may find it again for days.
    pub(super) fn report_key_fault(&mut self, node: NodeIndex, fault: KeyFault) {
        if self.nodes[node].reported_fault.as_deref() == Some(&fault) {
            return;
        }

        self.nodes[node].reported_fault = Some(Box::new(fault.clone()));
        self.report(match fault {
            KeyFault::Lost(owner) => Event::NodeLost { node, owner },
            KeyFault::NoExpiry(owner) => Event::NoExpiry { node, owner },
        });
    }

    pub(super) fn survey(&mut self, subscribers: Option<u64>, list: Option<&str>) {
        if let Some(subscribers) = subscribers {
            // The leader also subscribes to the channel, but is not a standby.
            self.lock.standbys = subscribers.saturating_sub(1);
        }

        let Some(list) = list else { return };
        let by = differences(&self.config.lock_config.list, list);
        let differs = by > 0;
        if differs != self.lock.list_mismatch {
            self.lock.list_mismatch = differs;
            self.report(Event::ListMismatch { differs, by });
        }
    }
}

/// Returns true if the state has values that no script can write, so a person or another program must have changed it.
pub(super) fn is_damaged(answer: &Answer) -> bool {
    answer.over > answer.token || answer.token.max(answer.owner_token.unwrap_or(0)) >= MAX_TOKEN
}

/// Returns true if the node's last leadership was never released, and the node does not show that it continues there.
fn shows_abandoned_leadership(answer: &Answer) -> bool {
    answer.token > answer.over && (answer.verdict == Verdict::Free || answer.quarantined)
}

/// Returns the number of nodes that are in only one of the two lists.
fn differences(ours: &str, theirs: &str) -> usize {
    let only = |a: &str, b: &str| a.split(',').filter(|node| !b.split(',').any(|other| other == *node)).count();
    only(ours, theirs) + only(theirs, ours)
}
