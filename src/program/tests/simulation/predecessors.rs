//! A model of the task that makes former leaders unready. The decisions are the production code.

use super::fault::Fault;
use super::pod::PodFacts;
use super::setup::{SIDECAR_PORT, Setup};
use crate::program::kubernetes::pod::Pod;
use crate::program::kubernetes::stale_ready::{can_take_traffic, has_stale_ready};
use redleader_core::reply::Token;

/// The former leaders that one process knows.
#[derive(Debug, Default)]
pub(super) struct Predecessors {
    /// The identities of all other holders that the process has seen.
    seen: Vec<String>,
    token: Option<Token>,
    /// Those that it has yet to check in the leadership with that token.
    unchecked: Vec<String>,
}

impl Predecessors {
    pub(super) fn observe(&mut self, other_holder: Option<&str>, token: Option<Token>) {
        if let Some(holder) = other_holder
            && !self.seen.iter().any(|seen| seen == holder)
        {
            self.seen.push(holder.to_owned());
        }

        if std::mem::replace(&mut self.token, token) != token {
            self.unchecked.clone_from(&self.seen);
        }
    }

    /// Checks another pod if that is due, and returns true if the leader sets its `Ready` to false.
    pub(super) fn marks(&mut self, own: &Pod, other: &PodFacts, setup: Setup) -> bool {
        let Some(token) = self.token else { return false };
        // A patch that times out is repeated.
        if self.unchecked.is_empty() || !can_take_traffic(own) || other.has(Fault::PatchesTimeOut) {
            return false;
        }

        let name = other.name.to_string();
        let Some(at) = self.unchecked.iter().position(|unchecked| *unchecked == name) else { return false };
        self.unchecked.remove(at);

        let former = other.object.to_pod(setup, other.kubernetes_node);
        has_stale_ready(&former, token, Some(SIDECAR_PORT)) && !other.has(Fault::PatchesRejected)
    }
}
