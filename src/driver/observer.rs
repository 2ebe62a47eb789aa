//! The interface through which an election reports to the metrics, without depending on them.

use std::fmt::Debug;
use std::time::Duration;

use redleader_core::event::Event;
use redleader_core::kind::Kind;
use redleader_core::reply::{NodeIndex, Op};

/// A receiver of election events. Its methods run on the event loop and must not block.
pub trait Observer: Debug + Send + Sync {
    /// Handles an event from the core.
    fn event(&self, event: &Event);
    /// Records the latency of a request that was answered or timed out.
    fn node_answered(&self, node: NodeIndex, op: Op, took: Duration);
    /// Records a failed request or a connection error.
    fn node_failed(&self, node: NodeIndex, kind: Kind);
    /// Records the delay with which the event loop woke up.
    fn loop_late(&self, by: Duration);
}

/// An observer that ignores everything.
impl Observer for () {
    fn event(&self, _: &Event) {}
    fn node_answered(&self, _: NodeIndex, _: Op, _: Duration) {}
    fn node_failed(&self, _: NodeIndex, _: Kind) {}
    fn loop_late(&self, _: Duration) {}
}

/// A function that describes a failure in the log. The binary uses [`Kind::advice`], which names its flags, and the
/// library uses [`Kind::cause`].
pub(crate) type Explain = fn(Kind) -> &'static str;
