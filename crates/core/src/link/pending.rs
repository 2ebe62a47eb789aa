//! A request on a link, from its submission until its reply.

use std::sync::Arc;

use crate::moment::Moment;
use crate::name::Owner;
use crate::reply::{AttemptId, NodeRequest, Op, Operation};

/// An election's index among those that share a link. The link indexes tables by it, so the numbers should be dense.
pub type LockIndex = usize;

/// A request that has no reply yet.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Pending<T> {
    pub(super) request: NodeRequest,
    pub(super) lane: Lane,
    pub(super) queued_at: Moment,
    pub(super) deadline: Moment,
    /// True if the request may be resent once on another connection. Only a release may, because it is idempotent (rule
    /// 16).
    pub(super) may_repeat: bool,
    pub(super) tag: T,
}

/// A queue of requests that keep their order. An election's lane has at most one request in flight per connection (rule
/// 16).
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Lane {
    Release(LockIndex),
    /// Lock checks, acquires, extends and surveys.
    Round(LockIndex),
    /// All operations of the plain lock on this key.
    Plain(Arc<str>),
}

/// The fields that match a release to its acquire: the owner value and, for a plain lock, the key.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct Holder {
    owner: Owner,
    key: Option<Arc<str>>,
}

impl<T> Pending<T> {
    /// Creates a request that gets its reply by `deadline`. A plain lock is identified by its key, and ignores `lock`.
    pub fn new(now: Moment, lock: LockIndex, request: NodeRequest, deadline: Moment, tag: T) -> Self {
        let lane = match &request.what {
            Operation::Plain(plain) => Lane::Plain(Arc::clone(&plain.key)),
            Operation::Release { .. } => Lane::Release(lock),
            Operation::Check { .. } | Operation::Observe { .. } | Operation::Survey => Lane::Round(lock),
            Operation::Acquire(_) | Operation::Extend(_) => Lane::Round(lock),
        };
        Self { may_repeat: lane == Lane::Release(lock), request, lane, queued_at: now, deadline, tag }
    }

    pub(super) const fn is_plain(&self) -> bool {
        matches!(self.lane, Lane::Plain(_))
    }

    /// Returns true if this is an election's acquire or extend.
    pub(super) const fn asks_for_vote(&self) -> bool {
        matches!(self.request.what, Operation::Acquire(_) | Operation::Extend(_))
    }

    /// Returns true if this is an acquire or extend of an attempt or leadership that has ended.
    pub(super) fn is_over(&self, live: &[AttemptId]) -> bool {
        let Lane::Round(lock) = self.lane else { return false };
        self.request.what.op() != Op::Check && live.get(lock) != Some(&self.request.attempt)
    }

    /// Returns true if this request makes `older`, an unwritten request in the same lane, obsolete. A round supersedes
    /// an older round, and a release supersedes its own acquire.
    pub(super) fn supersedes(&self, older: &Self) -> bool {
        if matches!(self.lane, Lane::Round(_)) {
            return true;
        }

        older.request.what.op() == Op::Acquire
            && self.request.what.op() == Op::Release
            && older.holder() == self.holder()
    }

    pub(super) fn holder(&self) -> Option<Holder> {
        match &self.request.what {
            Operation::Acquire(claim) | Operation::Extend(claim) => {
                Some(Holder { owner: claim.owner.clone(), key: None })
            }
            Operation::Release { owner, .. } => Some(Holder { owner: owner.clone(), key: None }),
            Operation::Plain(plain) => Some(Holder { owner: plain.value.clone(), key: Some(Arc::clone(&plain.key)) }),
            Operation::Check { .. } | Operation::Observe { .. } | Operation::Survey => None,
        }
    }
}
