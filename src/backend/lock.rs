//! The table of locks that share the connections of a process.

use std::sync::Arc;

use super::redis::script::Scripts;
use redleader_core::link::LockIndex;

/// The id of a lock within a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct LockId {
    pub(crate) at: LockIndex,
    /// Generation of the slot. Replies to an earlier lock in the same slot may still arrive.
    generation: u64,
}

/// The locks of a client, indexed by [`LockId`].
#[derive(Debug, Default)]
pub(crate) struct Locks {
    slots: Vec<Option<(LockId, Arc<Scripts>)>>,
    free: Vec<LockId>,
}

impl Locks {
    pub(crate) fn add(&mut self, scripts: Scripts) -> LockId {
        let id = self.free.pop().unwrap_or(LockId { at: self.slots.len(), generation: 0 });
        self.slots.resize(self.slots.len().max(id.at + 1), None);
        self.slots[id.at] = Some((id, Arc::new(scripts)));
        id
    }

    pub(crate) fn remove(&mut self, id: LockId) -> Option<Arc<Scripts>> {
        let (_, scripts) = self.slots.get_mut(id.at)?.take_if(|(known, _)| *known == id)?;
        self.free.push(LockId { generation: id.generation + 1, ..id });
        Some(scripts)
    }

    pub(crate) fn get(&self, id: LockId) -> Option<&Arc<Scripts>> {
        self.slots.get(id.at)?.as_ref().filter(|(known, _)| *known == id).map(|(_, scripts)| scripts)
    }

    pub(crate) fn any(&self) -> Option<&Scripts> {
        self.slots.iter().flatten().next().map(|(_, scripts)| &**scripts)
    }

    pub(crate) const fn is_empty(&self) -> bool {
        self.slots.len() == self.free.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reused_slot_gets_a_new_id() {
        let mut locks = Locks::default();
        let ids = [(); 3].map(|()| locks.add(Scripts::plain()));
        assert!(locks.remove(ids[1]).is_some() && locks.remove(ids[1]).is_none());
        let next = locks.add(Scripts::plain());
        assert_eq!(next.at, ids[1].at);
        assert!(locks.get(ids[1]).is_none() && locks.get(next).is_some());
        assert_eq!(locks.add(Scripts::plain()).at, 3);
    }
}
