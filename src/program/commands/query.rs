//! A read-only client that queries all nodes about a lock without taking part in the election.

use std::io;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::timeout;

use crate::backend::lock_client::{Inbox, LockClient};
use crate::backend::redis::node::{NodeSettings, probe, replication};
use crate::backend::redis::script::Scripts;
use crate::clock::{self, Moment};
use crate::program::commands::observe::{NodeState, Observation};
use crate::program::config::Target;
use crate::util::backoff::sleep;
use redleader_core::reply::{Input, Kind, NodeEvent, NodeIndex, NodeRequest, Op, Operation, Outcome, Reply};

/// The minimum interval between checks of whether the nodes would reject a new leader.
const CHECK_EVERY: Duration = Duration::from_secs(5);

/// The round trips that an observation may need, each within the node timeout. A Redis node that has not cached the
/// script, or denies EVALSHA, gets it again with EVAL.
const ROUND_TRIPS: u32 = 2;

/// A client that keeps its connections to all nodes open for repeated observations.
pub(crate) struct LockReader {
    client: LockClient,
    inbox: Inbox,
    target: Target,
    round: u64,
    nodes: Vec<Node>,
    /// The error with which each node would reject a new leader.
    rejections: Vec<Cached<Option<Kind>>>,
    /// True if the only node has Redis replicas.
    is_replicated: Cached<bool>,
}

/// The result of a check that needs a connection of its own, and is therefore repeated only after [`CHECK_EVERY`].
#[derive(Clone, Default)]
struct Cached<T> {
    result: T,
    checked_at: Option<Moment>,
}

impl<T: Copy> Cached<T> {
    /// Returns the result, after running `check` until `deadline` if that is due.
    async fn get(&mut self, deadline: Moment, check: impl Future<Output = T>) -> T {
        let now = clock::now();
        if self.checked_at.is_some_and(|at| now.since(at) < CHECK_EVERY) {
            return self.result;
        }

        // The last poll of `wait` may have no time left, and must not lose the known result.
        self.result = timeout(deadline.since(now), check).await.unwrap_or(self.result);
        self.checked_at = Some(now);
        self.result
    }
}

/// The client's state for one node.
#[derive(Clone, Default)]
struct Node {
    /// True once the first connection attempt has finished. No request is sent earlier, because connecting would use up
    /// its node timeout.
    is_dialled: bool,
    /// The last reply.
    reply: Option<Reply>,
    /// True if `reply` belongs to the current round.
    is_settled: bool,
}

impl LockReader {
    /// Starts connecting to all nodes. Must be called inside a tokio runtime.
    ///
    /// # Errors
    /// Fails if the process is out of file descriptors, or if the backend is a Lease and the process is not in a pod.
    pub(crate) fn start(target: Target) -> io::Result<Self> {
        let (client, inbox) = match &target.lease {
            Some(lease) => LockClient::on_cas_backend(lease.connect(&target.timing)?, target.timing.round_timeout())?,
            None => LockClient::start(target.nodes.iter().map(with_time_to_resend).collect(), &target.lock, false)?,
        };
        let nodes = vec![Node { is_dialled: target.lease.is_some(), ..Node::default() }; target.names().len()];
        let rejections = vec![Cached::default(); target.nodes.len()];
        Ok(Self { client, inbox, round: 0, nodes, target, rejections, is_replicated: Cached::default() })
    }

    /// Queries all nodes, and waits for the slowest one, but not beyond `limit`.
    pub(crate) async fn observe(&mut self, limit: Option<Moment>) -> Observation {
        self.round += 1;
        for node in 0..self.nodes.len() {
            self.nodes[node].is_settled = false;
            if self.nodes[node].is_dialled {
                self.ask(node);
            }
        }

        let deadline = self.deadline(limit);
        while !self.nodes.iter().all(|node| node.is_settled) && self.receive(deadline).await {}

        let replies: Vec<Option<Reply>> = self.nodes.iter().map(|node| node.reply.clone()).collect();
        let nodes = self.target.names().into_iter().zip(&replies);
        let nodes = nodes.map(|(name, reply)| NodeState::of_reply(name, reply.as_ref())).collect();
        let quarantine = self.target.timing.quarantine();
        let mut seen = Observation::new(nodes).with_clocks(&replies, quarantine).with_usage(quarantine);
        if self.target.lease.is_some() && seen.nodes[0].error.is_some() {
            seen.nodes[0].detail = self.inbox.last_error.borrow().as_ref().map(|failure| failure.text.clone());
        }

        for (node, settings) in seen.nodes.iter_mut().zip(&self.target.nodes) {
            if node.error.is_some_and(|kind| kind.general() == Kind::Auth) {
                let limit = self.deadline(limit).since(clock::now());
                node.detail = timeout(limit, probe::credentials_hint(settings)).await.unwrap_or_default();
            }
        }

        if seen.is_open() {
            // An observation only reads, so check separately whether a node would reject a new leader's writes.
            for (node, rejection) in seen.nodes.iter_mut().zip(self.rejections(self.deadline(limit)).await) {
                node.rejection = if node.error.is_none() { node.rejection.or(rejection) } else { None };
            }
        }

        // This matters even while there is a leader, because no replica that starts now could succeed it.
        if replication::is_checked(&self.target.nodes)
            && seen.nodes[0].error.is_none()
            && self.is_replicated.get(self.deadline(limit), probe::is_replicated(&self.target.nodes[0])).await
        {
            seen.nodes[0].rejection = Some(Kind::Replicated);
        }
        seen
    }

    /// Waits until `moment`, and handles input from the nodes in the meantime.
    pub(crate) async fn pause(&mut self, moment: Moment) {
        while self.receive(moment).await {}
    }

    /// Returns a deadline that allows for connecting and one request, or `limit` if that is earlier.
    fn deadline(&self, limit: Option<Moment>) -> Moment {
        let timing = &self.target.timing;
        let request =
            if self.target.lease.is_some() { timing.round_timeout() } else { timing.node_timeout() * ROUND_TRIPS };
        let deadline = clock::now() + timing.connect_timeout() + request;
        limit.map_or(deadline, |limit| limit.min(deadline))
    }

    /// Returns the error with which each node would reject a new leader.
    async fn rejections(&mut self, deadline: Moment) -> Vec<Option<Kind>> {
        let scripts = Scripts::new(&self.target.lock, self.target.nodes.iter().map(|node| &node.url));
        let checks = self.target.nodes.iter().zip(&mut self.rejections);
        join_all(checks.map(|(node, cached)| cached.get(deadline, probe::rejection(node, &scripts)))).await
    }

    /// Handles the next input from the nodes. Returns false if none arrives before the deadline.
    async fn receive(&mut self, deadline: Moment) -> bool {
        tokio::select! {
            biased;
            Some(input) = self.inbox.inputs.recv() => self.handle_input(input),
            () = sleep(deadline.since(clock::now())) => return false,
        }
        true
    }

    fn handle_input(&mut self, input: Input) {
        match input {
            Input::Reply(reply) if reply.round == self.round => self.settle(reply),
            Input::Node(NodeEvent::Up { node, .. }) if !self.nodes[node].is_dialled => {
                self.nodes[node].is_dialled = true;
                self.ask(node);
            }
            Input::Node(NodeEvent::Down { node, kind }) if !self.nodes[node].is_dialled => {
                self.settle(self.failed(node, kind))
            }
            Input::Reply(_) | Input::Node(_) => {}
        }
    }

    fn settle(&mut self, mut reply: Reply) {
        // A replica would get no vote from a Redis node whose last round trip alone exceeds the node timeout.
        let is_late = reply.received.since(reply.sent) > self.target.timing.node_timeout();
        if is_late && self.target.lease.is_none() && matches!(reply.outcome, Outcome::Answer(_)) {
            reply.outcome = Outcome::Failed(Kind::Timeout);
        }

        let node = reply.node;
        self.nodes[node] = Node { is_dialled: true, reply: Some(reply), is_settled: true };
    }

    fn ask(&self, node: NodeIndex) {
        let what = Operation::Observe { quarantine: self.target.timing.quarantine() };
        self.client.ask(node, NodeRequest { attempt: 0, round: self.round, what });
    }

    /// Converts a failed connection attempt to a reply.
    fn failed(&self, node: NodeIndex, kind: Kind) -> Reply {
        let now = clock::now();
        let outcome = Outcome::Failed(kind);
        Reply { attempt: 0, round: self.round, node, op: Op::Connect, sent: now, received: now, outcome }
    }
}

/// Returns the settings with a request timeout that covers all [`ROUND_TRIPS`].
fn with_time_to_resend(node: &NodeSettings) -> NodeSettings {
    NodeSettings { node_timeout: node.node_timeout * ROUND_TRIPS, ..node.clone() }
}
