//! The latest changes of leadership, for the status page. The metrics count all of them, and the log has the details.

use std::collections::VecDeque;
use std::sync::{Mutex, PoisonError};

use crate::clock::Moment;
use redleader_core::event::{Event, StepDown};
use redleader_core::name::Owner;
use redleader_core::reply::Token;

/// How many are kept: one screen of a phone, and a few hundred bytes.
pub const KEPT: usize = 10;

/// One change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Past {
    /// When it was.
    pub at: Moment,
    /// What it was.
    pub change: Change,
}

/// What changed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    /// This replica began to lead.
    Elected(Token),
    /// This replica stopped leading.
    SteppedDown(Token, StepDown),
    /// A different holder was seen, or none.
    Holder(Option<Owner>, Option<Token>),
}

/// The last [`KEPT`] changes.
#[derive(Debug, Default)]
#[doc(hidden)]
pub struct History(Mutex<VecDeque<Past>>);

impl History {
    /// Records the change that an event brings, if any.
    pub fn note(&self, event: &Event, now: Moment) {
        let (at, change) = match event {
            Event::Elected { token, at, .. } => (*at, Change::Elected(*token)),
            Event::SteppedDown { token, reason, at } => (*at, Change::SteppedDown(*token, *reason)),
            Event::HolderChanged { owner, token } => (now, Change::Holder(owner.clone(), *token)),
            Event::SteppingDown { .. }
            | Event::Acquire { .. }
            | Event::Extend { .. }
            | Event::Release { .. }
            | Event::NotReleased { .. }
            | Event::Evicts { .. }
            | Event::Node { .. }
            | Event::NodeLost { .. }
            | Event::NodeRefilled { .. }
            | Event::NodeQuarantined { .. }
            | Event::ClockStepped { .. }
            | Event::NoExpiry { .. }
            | Event::Quarantine { .. }
            | Event::ListMismatch { .. } => return,
        };
        let mut past = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if past.len() == KEPT {
            past.pop_back();
        }
        // Most elections of a process have few changes.
        past.reserve_exact(1);
        past.push_front(Past { at, change });
    }

    /// The changes, the last one first.
    #[must_use]
    pub fn latest(&self) -> Vec<Past> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).iter().cloned().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_ones_are_kept_and_the_latest_is_first() {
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
}
