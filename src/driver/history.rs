//! Recent changes of the leadership and of the nodes, for the status page. The log has all changes, with details.

use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard, PoisonError};

use crate::clock::Moment;
use redleader_core::event::{Event, StepDown};
use redleader_core::name::Owner;
use redleader_core::reply::{Answer, Kind, NodeIndex, Token};

/// The number of changes that are kept. They fit on a phone screen, and take a few hundred bytes.
pub const KEPT: usize = 10;

/// One entry of the history.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Past {
    /// The time of the change.
    pub at: Moment,
    /// The change.
    pub change: Change,
}

/// A leadership change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    /// This replica became the leader.
    Elected(Token),
    /// This replica stepped down.
    SteppedDown(Token, StepDown),
    /// The holder changed, or the lock became free. A token without a holder denotes a leadership that began and ended
    /// between two lock checks.
    Holder(Option<Owner>, Option<Token>),
}

impl Change {
    pub(crate) const fn token(&self) -> Option<Token> {
        match self {
            Self::Elected(token) | Self::SteppedDown(token, _) => Some(*token),
            Self::Holder(_, token) => *token,
        }
    }
}

/// The time at which a node failed with an error, or recovered.
pub(crate) type NodeChange = (Moment, NodeIndex, Option<Kind>);

/// The last [`KEPT`] changes of each kind. A flapping node therefore cannot displace the leadership changes.
#[derive(Debug, Default)]
#[doc(hidden)]
pub struct History {
    leaderships: Mutex<VecDeque<Past>>,
    nodes: Mutex<Vec<NodeChange>>,
}

impl History {
    /// Records an event if it is a change of the leadership or of a node.
    pub fn note(&self, event: &Event, now: Moment) {
        let (at, change) = match event {
            Event::Elected { token, at, .. } => (*at, Change::Elected(*token)),
            Event::SteppedDown { token, reason, at } => (*at, Change::SteppedDown(*token, *reason)),
            Event::HolderChanged { owner, token } => (now, Change::Holder(owner.clone(), *token)),
            Event::Node { node, error } => {
                let mut nodes = lock(&self.nodes);
                nodes.truncate(KEPT - 1);
                return nodes.insert(0, (now, *node, *error));
            }
            Event::SteppingDown { .. }
            | Event::Acquire { .. }
            | Event::Extend { .. }
            | Event::Release { .. }
            | Event::Former { .. }
            | Event::NotReleased { .. }
            | Event::Evicts { .. }
            | Event::NodeLost { .. }
            | Event::NodeRefilled { .. }
            | Event::NodeQuarantined { .. }
            | Event::ClockStepped { .. }
            | Event::NoExpiry { .. }
            | Event::Quarantine { .. }
            | Event::ListMismatch { .. } => return,
        };

        let mut past = lock(&self.leaderships);
        // A release reaches the nodes at different times, and each node announces it. A replica can therefore find the
        // lock free and then see the same holder again, or see the key of a leadership that has ended.
        if let Change::Holder(Some(owner), token) = &change {
            let is_same = |known: &Past| matches!(&known.change, Change::Holder(Some(known), _) if known == owner);
            if past.get(1).is_some_and(is_same) && past[0].change == Change::Holder(None, None) {
                past.pop_front();
                return;
            }
            if token.is_some() && past.iter().any(|known| known.change.token() == *token) {
                return;
            }
        }

        add(&mut past, at, change);
    }

    /// Records a leadership that began and ended between two lock checks, of which the node has only the token.
    pub(super) fn note_answer(&self, answer: &Answer, now: Moment) {
        let mut past = lock(&self.leaderships);
        // A holder may have been seen before it had its final token (rule 18).
        if let Some(Past { change: Change::Holder(owner @ Some(_), token), .. }) = past.front_mut()
            && *owner == answer.owner
        {
            *token = (*token).max(answer.owner_token);
        }

        let newest = past.iter().filter_map(|known| known.change.token()).max();
        // An extend sets `over` to its own token minus one, which need not be the token of any leadership.
        let is_released = ![answer.owner_token, Some(answer.token)].contains(&answer.over.checked_add(1));
        // Tokens are timestamps, so a token in the future means a damaged state.
        if is_released && answer.over <= answer.time_us && newest.is_some_and(|newest| newest < answer.over) {
            add(&mut past, now, Change::Holder(None, Some(answer.over)));
        }
    }

    /// Returns the changes, newest first.
    #[must_use]
    pub fn latest(&self) -> Vec<Past> {
        lock(&self.leaderships).iter().cloned().collect()
    }

    #[cfg(feature = "program")]
    pub(super) fn node_changes(&self) -> Vec<NodeChange> {
        lock(&self.nodes).clone()
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

fn add(past: &mut VecDeque<Past>, at: Moment, change: Change) {
    if past.len() == KEPT {
        past.pop_back();
    }
    // Grow by one entry, because most elections have few changes.
    past.reserve_exact(1);
    // Keep the times ordered: observed changes are timestamped slightly later than this replica's own.
    past.iter_mut().for_each(|earlier| earlier.at = earlier.at.min(at));
    past.push_front(Past { at, change });
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_most_recent_changes_are_kept_newest_first() {
        let history = History::default();
        for token in 1..=10_000 {
            let at = Moment::from_micros(token);
            history.note(&Event::Elected { token, at, deadline: at, gap: None }, at);
        }
        history.note(&Event::ListMismatch { differs: false, by: 0 }, Moment::from_micros(1));
        let latest = history.latest();
        assert_eq!(latest.len(), KEPT);
        assert_eq!((&latest[0].change, &latest[KEPT - 1].change), (&Change::Elected(10_000), &Change::Elected(9991)));
    }

    #[test]
    fn a_flapping_node_does_not_displace_leadership_changes() {
        let (history, at) = (History::default(), Moment::from_micros(1));
        history.note(&Event::Elected { token: 7, at, deadline: at, gap: None }, at);
        for error in [Some(Kind::Timeout), None].repeat(100) {
            history.note(&Event::Node { node: 2, error }, at);
        }
        assert_eq!(history.latest(), [Past { at, change: Change::Elected(7) }]);
        assert_eq!(*lock(&history.nodes), [(at, 2, None), (at, 2, Some(Kind::Timeout))].repeat(KEPT / 2));
    }
}
