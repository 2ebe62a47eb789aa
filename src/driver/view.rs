//! The part of the core that other threads use, so that tests can put a fixed state in its place.

use std::fmt::Debug;
use std::time::Duration;

use crate::clock::Moment;
use redleader_core::Core;
use redleader_core::leadership::{Belief, Leadership, StandBack};
use redleader_core::promise::PromiseId;
use redleader_core::reply::Token;

/// The state behind a watch: the core of an election, or a fixed value in tests.
pub trait View: Debug + Send {
    /// Returns this replica's leadership, if it has one.
    fn belief(&self) -> Option<Belief>;
    /// Returns a snapshot of the whole state.
    fn leadership(&self) -> Leadership;
    /// Returns the cooldown or delay during which this replica leaves a free lock to others, if any.
    fn stand_back(&self, _now: Moment) -> Option<StandBack> {
        None
    }
    /// Returns true if a wait of `left` is longer than this replica's own quarantine.
    fn exceeds_quarantine(&self, _left: Duration) -> bool {
        false
    }
    /// Delays any release of the lock until `until`, or until `id` is withdrawn.
    fn promise(&mut self, _until: Moment, _id: Option<PromiseId>) {}
    /// Ends the promise `id` of the leadership `token`. Returns true if a step-down was waiting for it.
    fn withdraw(&mut self, _id: PromiseId, _token: Token) -> bool {
        false
    }
    /// Returns the end of the promises that cannot be withdrawn.
    fn promised_until(&self) -> Option<Moment> {
        None
    }
    /// Returns the end of the promises that can be withdrawn.
    fn withdrawable_until(&self) -> Option<Moment> {
        None
    }
    /// Returns the validity of a fresh grant, which no promise can reach.
    fn max_validity(&self) -> Option<Duration> {
        None
    }
}

impl View for Core {
    fn belief(&self) -> Option<Belief> {
        self.belief()
    }

    fn leadership(&self) -> Leadership {
        self.leadership()
    }

    fn stand_back(&self, now: Moment) -> Option<StandBack> {
        self.cooldown_at(now)
    }

    fn exceeds_quarantine(&self, left: Duration) -> bool {
        self.timing().exceeds_quarantine(left)
    }

    fn promise(&mut self, until: Moment, id: Option<PromiseId>) {
        self.promise(until, id);
    }

    fn withdraw(&mut self, id: PromiseId, token: Token) -> bool {
        self.withdraw(id, token)
    }

    fn promised_until(&self) -> Option<Moment> {
        self.promised_until()
    }

    fn withdrawable_until(&self) -> Option<Moment> {
        self.withdrawable_until()
    }

    fn max_validity(&self) -> Option<Duration> {
        Some(self.timing().validity())
    }
}

impl View for Leadership {
    fn belief(&self) -> Option<Belief> {
        self.belief.clone()
    }

    fn leadership(&self) -> Leadership {
        self.clone()
    }
}
