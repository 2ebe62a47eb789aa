//! Request metadata, and the events that the client returns.

use std::fmt::Debug;
use std::sync::Arc;

use redleader_core::reply::{NodeEvent, NodeIndex, Reply};

use crate::backend::lock::LockId;
use crate::backend::redis::error::Failure;
use crate::backend::redis::script::Scripts;

/// The data that a link stores with each request.
#[derive(Clone, Debug)]
pub(crate) struct Tag {
    pub(crate) requester: Requester,
    /// True if the script must be sent with EVAL, because the server may not have cached it.
    pub(crate) with_source: bool,
    /// True if the script may write the marker, because the server's identity was just confirmed (protocol rule 2).
    pub(crate) may_mark: bool,
}

#[derive(Clone, Debug)]
pub(crate) enum Requester {
    /// A lock that has a state key on the nodes, such as an election's.
    Lock(LockId, Arc<Scripts>),
    Plain(Arc<dyn Listen>),
}

/// A receiver of replies for a plain lock.
pub(crate) trait Listen: Debug + Send + Sync {
    fn deliver(&self, reply: &Reply);
}

/// The error text from the server or the OS, such as the name of a denied command. It contains no secret.
pub(crate) type ErrorDetail = Option<Arc<Failure>>;

/// An event from the backend.
#[derive(Debug)]
pub(crate) enum ClientEvent {
    /// The reply to a request of this lock.
    Reply(LockId, Reply, ErrorDetail),
    /// A reply for a plain lock.
    Plain(PlainReply),
    /// A connection came up or went down. The event is for one lock, or for all if the id is `None`.
    Node(Option<LockId>, NodeEvent, ErrorDetail),
    /// A release of this lock was announced.
    Woken(LockId),
    /// A connect succeeded after this duration.
    Connected(NodeIndex, std::time::Duration),
}

/// A reply, and its receiver.
#[derive(Debug)]
pub(crate) struct PlainReply {
    pub(super) listener: Arc<dyn Listen>,
    pub(super) reply: Reply,
}

impl PlainReply {
    /// Delivers the reply. This may wake a task on another thread, so the caller must not hold a mutex.
    pub(crate) fn deliver(&self) {
        self.listener.deliver(&self.reply);
    }
}
