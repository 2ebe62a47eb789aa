//! The Redis nodes of a client: one connection to each for requests, and one for release notifications.

use std::collections::VecDeque;
use std::sync::Arc;
use std::task::{Context, Waker};

use tokio::task::JoinSet;

use crate::backend::lock::{LockId, Locks};
use crate::backend::redis::node::request::{Requester, Tag};
use crate::backend::redis::node::{ClientEvent, Node, NodeSettings, subscription};
use crate::backend::redis::wakes::Wakes;
use crate::clock::{self, Moment};
use redleader_core::link::{Duplicates, Pending};
use redleader_core::reply::{AttemptId, NodeIndex, NodeRequest};

/// The events that the client has not returned yet.
type Events = VecDeque<ClientEvent>;

/// The nodes in their configured order, and the locks that wait for their release notifications.
pub(super) struct RedisNodes {
    pub(super) nodes: Vec<Node>,
    pub(super) wakes: Arc<Wakes>,
    duplicates: Duplicates,
}

impl RedisNodes {
    pub(super) fn new(settings: Vec<NodeSettings>) -> Self {
        let nodes = settings.into_iter().enumerate().map(|(index, settings)| Node::new(index, settings)).collect();
        Self { nodes, wakes: Arc::default(), duplicates: Duplicates::default() }
    }

    pub(super) fn len(&self) -> usize {
        self.nodes.len()
    }

    /// Keeps the connections open for a new lock, which has the timeouts in `settings`.
    pub(super) fn join(&mut self, lock: LockId, settings: &[NodeSettings], events: &mut Events) {
        for (node, settings) in self.nodes.iter_mut().zip(settings) {
            // The connection is shared, so its timers have to suit every lock.
            node.settings.connect_timeout = node.settings.connect_timeout.max(settings.connect_timeout);
            node.settings.redial = node.settings.redial.min(settings.redial);
            if let Some(max_age) = settings.max_connection_age {
                let shortest = node.settings.max_connection_age.unwrap_or(max_age).min(max_age);
                node.settings.max_connection_age = Some(shortest);
                node.link.limit_age(lock.at, max_age);
            }

            node.link.keep_open(clock::now(), node.settings.redial);
            node.perform_actions(events);

            // The new lock has missed the event that the others got.
            if let Some(event) = node.link.last_event() {
                events.push_back(node.report(Some(lock), event.clone()));
            }
        }
    }

    /// Starts the subscription to each node, unless an earlier lock has done so.
    pub(super) fn subscribe(&self, subscriptions: &mut JoinSet<()>) {
        if !subscriptions.is_empty() {
            return;
        }

        for node in &self.nodes {
            let wakes = Arc::clone(&self.wakes);
            let reached = node.reached.subscribe();
            subscriptions.spawn(subscription::run(node.settings.clone(), wakes, reached, node.publisher.clone()));
        }
    }

    pub(super) fn serve_plain(&mut self, events: &mut Events) {
        for node in &mut self.nodes {
            node.serves_plain = true;
            node.link.keep_open(clock::now(), node.settings.redial);
            node.perform_actions(events);
        }
    }

    pub(super) fn set_live(&mut self, lock: LockId, attempt: Option<AttemptId>, events: &mut Events) {
        let now = clock::now();
        for node in &mut self.nodes {
            node.link.set_live(now, lock.at, attempt);
            node.perform_actions(events);
        }
    }

    /// Passes a request to a node's link, which buffers or queues it.
    pub(super) fn ask(
        &mut self,
        node: NodeIndex,
        request: NodeRequest,
        deadline: Moment,
        requester: Requester,
        events: &mut Events,
    ) {
        let Some(node) = self.nodes.get_mut(node) else { return };
        let lock = match &requester {
            Requester::Lock(lock, _) => lock.at,
            // The link identifies a plain lock by its key, and ignores the index.
            Requester::Plain(_) => 0,
        };

        let now = clock::now();
        let tag = Tag { requester, with_source: false, may_mark: false };
        node.link.ask(now, Pending::new(now, lock, request, deadline, tag));
        node.perform_actions(events);
    }

    pub(super) fn flush_node(&mut self, node: NodeIndex, waker: &Waker) {
        self.nodes[node].flush(&mut Context::from_waker(waker));
    }

    pub(super) fn flush(&mut self, waker: &Waker) {
        for node in &mut self.nodes {
            node.flush(&mut Context::from_waker(waker));
        }
    }

    /// Handles release notifications, timeouts and replies. Wakes `cx` when there are more.
    pub(super) fn poll(&mut self, cx: &mut Context<'_>, locks: &Locks, events: &mut Events) {
        for lock in self.wakes.take(cx.waker()) {
            events.push_back(ClientEvent::Woken(lock));
        }

        let now = clock::now();
        if let Some(node) = self.duplicates.handle_timeout(now, self.nodes.iter().map(|node| node.link.peer())) {
            self.nodes[node].link.refresh(now);
        }

        // Write to all nodes before reading from any, so that they work in parallel.
        for node in &mut self.nodes {
            node.handle_timeout(now, locks, events);
            node.flush(cx);
        }

        for node in &mut self.nodes {
            node.poll(cx, locks, events);
            if std::mem::take(&mut node.has_new_connection) {
                self.duplicates.handle_connected(now);
            }
        }
    }

    pub(super) fn poll_timeout(&self) -> Option<Moment> {
        self.nodes.iter().filter_map(Node::poll_timeout).chain(self.duplicates.poll_timeout()).min()
    }

    pub(super) fn wants_dial(&self) -> bool {
        self.nodes.iter().any(|node| node.wants_dial)
    }

    pub(super) fn serves_plain(&self) -> bool {
        self.nodes.iter().any(|node| node.serves_plain)
    }

    pub(super) fn backlog(&self) -> usize {
        self.nodes.iter().map(|node| node.link.backlog()).min().unwrap_or(0)
    }

    pub(super) fn has_plain(&self) -> bool {
        let mut awaited = self.nodes.iter().flat_map(|node| node.link.awaited());
        awaited.any(|tag| matches!(tag.requester, Requester::Plain(_)))
    }
}
