//! A node's eviction policy, which can change while its connection stays open. It is read beside the requests of locks.

use std::time::Duration;

use super::connection::ConnectionId;
use super::waiting::Due;
use super::{Around, Node};
use crate::clock;
use redleader_core::reply::NodeEvent;

/// The policy is read once in so many intervals between extends, within the limits below.
const EVERY: u32 = 30;
const MIN_PAUSE: Duration = Duration::from_secs(5);
const MAX_PAUSE: Duration = Duration::from_secs(60);

impl Node {
    pub(super) fn schedule_policy(&mut self, id: ConnectionId) {
        let pause = self.settings.redial.saturating_mul(EVERY).clamp(MIN_PAUSE, MAX_PAUSE);
        self.waiting.alarm(clock::now() + pause, Due::Policy(id));
    }

    pub(super) fn ask_policy(&mut self, around: &Around, id: ConnectionId) {
        let Some(connection) = self.current.as_mut().filter(|connection| connection.id == id) else { return };
        // Only elections report it.
        if around.locks.ids().next().is_some() {
            connection.ask_policy(self.settings.node_timeout);
        }
        self.schedule_policy(id);
    }

    /// Reports the policy to all locks if it has changed.
    pub(super) fn report_policy(&mut self, around: &mut Around) {
        if let Some(connection) = &self.current
            && let Some(NodeEvent::Up { node, run, replid, evicts }) = self.told
            && evicts != connection.evicts
        {
            self.tell(around, NodeEvent::Up { node, run, replid, evicts: !evicts });
        }
    }
}
