//! The validities that a leader has reported to its app, which delay the release of the lock (rule 27).

use crate::moment::Moment;

/// The maximum number of promises that can be withdrawn. Further ones become ordinary promises.
pub const MAX_WITHDRAWABLE: usize = 256;

/// The identity of a promise that its app can withdraw.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct PromiseId(pub u64);

/// The promises of one leadership.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Promises {
    /// The end of the longest promise that cannot be withdrawn.
    ordinary: Moment,
    withdrawable: Vec<(PromiseId, Moment)>,
}

impl Promises {
    /// Starts with an ordinary promise that ends at `until`.
    pub(crate) const fn new(until: Moment) -> Self {
        Self { ordinary: until, withdrawable: Vec::new() }
    }

    /// Records a promise. One that a withdrawable promise covers is recorded too, because that one can end early.
    pub(crate) fn add(&mut self, until: Moment, id: Option<PromiseId>) {
        if let Some((_, end)) = self.withdrawable.iter_mut().find(|(known, _)| Some(*known) == id) {
            *end = until.max(*end);
        } else if let Some(id) = id
            && self.withdrawable.len() < MAX_WITHDRAWABLE
        {
            self.withdrawable.push((id, until));
        } else {
            self.ordinary = until.max(self.ordinary);
        }
    }

    /// Ends the promise `id`. Returns false if there is none.
    pub(crate) fn withdraw(&mut self, id: PromiseId) -> bool {
        let position = self.withdrawable.iter().position(|(known, _)| *known == id);
        position.map(|position| self.withdrawable.remove(position)).is_some()
    }

    /// Forgets the withdrawable promises that have run out.
    pub(crate) fn expire(&mut self, now: Moment) {
        self.withdrawable.retain(|(_, until)| now < *until);
    }

    pub(crate) const fn ordinary_until(&self) -> Moment {
        self.ordinary
    }

    pub(crate) fn withdrawable_until(&self) -> Option<Moment> {
        self.withdrawable.iter().map(|(_, until)| *until).max()
    }

    /// Returns the end of the longest promise of either kind.
    pub(crate) fn until(&self) -> Moment {
        self.withdrawable_until().map_or(self.ordinary, |until| until.max(self.ordinary))
    }
}
