//! The backend connections of a process, shared by all its locks.
//!
//! One task polls the client and routes each reply to the lock that sent the request. Requests are buffered, and are
//! written together when that task has handled all events or when `flush` is called.

use std::collections::VecDeque;
use std::io;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use tokio::task::JoinSet;

use crate::backend::cas::CasNode;
use crate::backend::lock::{LockId, Locks};
pub use crate::backend::redis::node::ClientEvent;
use crate::backend::redis::node::request::{Listen, Requester, Tag};
use crate::backend::redis::node::{Node, NodeSettings, subscription};
use crate::backend::redis::replica_info::Describe;
use crate::backend::redis::script::Scripts;
use crate::backend::redis::wakes::Wakes;
use crate::clock::{self, BootTimer, Moment};
use redleader_core::link::{LockIndex, Pending};
use redleader_core::reply::{AttemptId, NodeIndex, NodeRequest, Operation, Plain};

/// Capacity to which the event queue shrinks after a burst.
const IDLE_CAPACITY: usize = 256;

/// The connections to all nodes. Dropping the client closes them and abandons requests in flight.
pub struct Client {
    nodes: Vec<Node>,
    /// The CAS backend, which is used instead of Redis nodes.
    cas: Option<CasNode>,
    locks: Locks,
    /// Events that `poll` has not returned yet.
    events: VecDeque<ClientEvent>,
    wakes: Arc<Wakes>,
    subscriptions: JoinSet<()>,
    /// Timer of the polling task. Other threads can arm it for their requests without waking that task.
    timer: BootTimer,
    armed: Option<Moment>,
    /// Waker of the polling task.
    waker: Waker,
}

impl Client {
    /// Creates a client without connecting. Must be called inside a tokio runtime.
    ///
    /// # Errors
    /// Fails if the process has no file descriptors left.
    pub fn new(nodes: Vec<NodeSettings>) -> io::Result<Self> {
        Ok(Self {
            nodes: nodes.into_iter().enumerate().map(|(index, settings)| Node::new(index, settings)).collect(),
            cas: None,
            locks: Locks::default(),
            events: VecDeque::new(),
            wakes: Arc::default(),
            subscriptions: JoinSet::new(),
            timer: BootTimer::new()?,
            armed: None,
            waker: Waker::noop().clone(),
        })
    }

    /// Attaches a CAS backend to a client that has no Redis nodes. Must be called before [`Client::join`].
    pub fn attach(&mut self, cas: CasNode) {
        self.cas = Some(cas);
    }

    /// Adds a lock, with the timeouts in `nodes`. Must be called inside the runtime of the polling task.
    ///
    /// If `wants_wakeups` is set, the client subscribes to the lock's releases, and answers roll calls for `replica`.
    pub fn join(
        &mut self,
        scripts: Scripts,
        nodes: &[NodeSettings],
        wants_wakeups: bool,
        replica: Option<Box<dyn Describe>>,
    ) -> LockId {
        let name = scripts.lock().filter(|_| wants_wakeups).cloned();
        let id = self.locks.add(scripts);
        for (node, settings) in self.nodes.iter_mut().zip(nodes) {
            node.settings.connect_timeout = node.settings.connect_timeout.max(settings.connect_timeout);
            node.settings.redial = node.settings.redial.min(settings.redial);
            node.link.keep_open(clock::now(), node.settings.redial);
            node.perform_actions(&mut self.events);
            self.events.extend(node.link.last_event().map(|event| node.report(Some(id), event.clone())));
        }
        if let Some(watch) = self.cas.as_mut().and_then(|cas| cas.join(id, wants_wakeups)) {
            self.subscriptions.spawn(watch);
        } else if let Some(name) = name {
            self.wakes.add(&name, id, replica);
            for Node { settings, reached, publisher, .. } in &self.nodes[self.subscriptions.len()..] {
                let wakes = Arc::clone(&self.wakes);
                let subscription = subscription::run(settings.clone(), wakes, reached.subscribe(), publisher.clone());
                self.subscriptions.spawn(subscription);
            }
        }
        id
    }

    /// Removes a lock. Replies to its requests in flight may still arrive.
    pub fn leave(&mut self, id: LockId) {
        self.set_live(id, None);
        if let Some(name) = self.locks.remove(id).as_deref().and_then(Scripts::lock) {
            self.wakes.remove(name, id);
        }
    }

    /// Returns the number of other candidates for the same lock in this process.
    pub(crate) fn local_standbys(&self, id: LockId) -> u64 {
        let name = self.locks.get(id).and_then(|scripts| scripts.lock());
        name.map_or(0, |name| self.wakes.count(name).saturating_sub(1)) as u64
    }

    /// Enables plain (Redsync) locks on these connections.
    pub(crate) fn serve_plain(&mut self) {
        for node in &mut self.nodes {
            node.serves_plain = true;
            node.link.keep_open(clock::now(), node.settings.redial);
            node.perform_actions(&mut self.events);
        }
        self.wake();
    }

    /// Sets the current attempt or leadership of a lock. Queued acquires and extends of other attempts are answered as
    /// unsent. Call this before the first request of an attempt, and before its release.
    pub fn set_live(&mut self, lock: LockId, attempt: Option<AttemptId>) {
        let now = clock::now();
        for node in self.nodes.iter_mut().filter(|_| self.locks.get(lock).is_some()) {
            node.link.set_live(now, lock.at, attempt);
            node.perform_actions(&mut self.events);
        }
    }

    /// Queues a request to one node. Exactly one reply arrives, by `deadline` at the latest.
    pub fn ask(&mut self, lock: LockId, node: NodeIndex, ask: NodeRequest, deadline: Moment) {
        if let Some(node) = &mut self.cas {
            node.state.ask(clock::now(), ask, deadline);
        } else if let Some(scripts) = self.locks.get(lock) {
            self.enqueue(node, lock.at, ask, deadline, Requester::Lock(lock, Arc::clone(scripts)));
        }
    }

    /// Sends a plain lock's request to one node immediately. `listener` receives exactly one reply, by `deadline` at
    /// the latest. Any thread may call this, and must call `flush` after the last node.
    pub(crate) fn ask_plain(&mut self, node: NodeIndex, plain: Plain, deadline: Moment, listener: &Arc<dyn Listen>) {
        let ask = NodeRequest { attempt: 0, round: 0, what: Operation::Plain(plain) };
        self.enqueue(node, 0, ask, deadline, Requester::Plain(Arc::clone(listener)));
        self.nodes[node].flush(&mut Context::from_waker(&self.waker));
    }

    fn enqueue(&mut self, node: NodeIndex, lock: LockIndex, ask: NodeRequest, deadline: Moment, requester: Requester) {
        let Some(node) = self.nodes.get_mut(node) else { return };
        let (now, tag) = (clock::now(), Tag { requester, with_source: false, may_mark: false });
        node.link.ask(now, Pending::new(now, lock, ask, deadline, tag));
        node.perform_actions(&mut self.events);
    }

    /// Writes the requests queued since the last poll. Any thread may call this. The polling task handles replies,
    /// connects, timeouts and incomplete writes.
    pub(crate) fn flush(&mut self) {
        self.nodes.iter_mut().for_each(|node| node.flush(&mut Context::from_waker(&self.waker)));
        let wants_poll = self.cas.is_some() || self.nodes.iter().any(|node| node.wants_dial);
        if !self.events.is_empty() || wants_poll || self.arm(None).is_err() {
            self.wake();
        }
    }

    /// Registers the task that [`Client::wake`] wakes.
    pub(crate) fn set_waker(&mut self, cx: &Context<'_>) {
        self.waker.clone_from(cx.waker());
    }

    /// Wakes the polling task.
    pub(crate) fn wake(&self) {
        self.waker.wake_by_ref();
    }

    /// Polls for the next event.
    ///
    /// # Errors
    /// Fails if the timer fails, which a valid timer never does.
    pub fn poll(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<ClientEvent>> {
        if self.events.is_empty() {
            self.poll_nodes(cx)?;
        }
        let Some(event) = self.events.pop_front() else {
            self.arm(None)?;
            return Poll::Pending;
        };
        Poll::Ready(Ok(event))
    }

    fn poll_nodes(&mut self, cx: &mut Context<'_>) -> io::Result<()> {
        self.events.shrink_to(IDLE_CAPACITY);
        self.set_waker(cx);
        self.events.extend(self.wakes.take(cx.waker()).into_iter().map(ClientEvent::Woken));
        // Poll until the timer is pending, so that its next expiry wakes this task.
        while self.timer.poll_fired(cx)?.is_ready() {
            self.armed = None;
        }
        let now = clock::now();
        for node in &mut self.nodes {
            node.handle_timeout(now, &self.locks, &mut self.events);
            node.flush(cx);
        }
        self.nodes.iter_mut().for_each(|node| node.poll(cx, &self.locks, &mut self.events));
        self.cas.iter_mut().for_each(|node| node.poll(cx, &mut self.events));
        Ok(())
    }

    /// Arms the timer for the next timeout of any node, or for `also` if that is earlier.
    pub(crate) fn arm(&mut self, also: Option<Moment>) -> io::Result<()> {
        let cas = self.cas.as_ref().and_then(|node| node.state.poll_timeout());
        let due = self.nodes.iter().filter_map(Node::poll_timeout).chain(cas);
        let Some(next) = due.chain(also).min() else { return Ok(()) };
        // An early timer costs one spurious wake-up. Plain locks send requests so often that re-arming would cost more.
        let may_be_early = also != Some(next) || self.nodes.iter().any(|node| node.serves_plain);
        if self.armed.is_some_and(|armed| armed == next || armed < next && may_be_early) {
            return Ok(());
        }
        self.armed = Some(next);
        self.timer.arm(next)
    }

    /// Returns the number of unanswered requests on the least loaded node.
    pub(crate) fn backlog(&self) -> usize {
        self.nodes.iter().map(|node| node.link.backlog()).min().unwrap_or(0)
    }

    /// Returns true if a plain lock is waiting for a reply.
    pub(crate) fn has_plain(&self) -> bool {
        self.nodes.iter().flat_map(|node| node.link.awaited()).any(|tag| matches!(tag.requester, Requester::Plain(_)))
    }
}

impl std::fmt::Debug for Client {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Client").field("nodes", &self.nodes.len()).finish_non_exhaustive()
    }
}
