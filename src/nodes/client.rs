//! All connections of a process to its nodes, shared by all its locks. It decides nothing.
//!
//! One task polls the client: it hears what has come, and passes it to the lock that asked. Requests are put behind each
//! other and go out together: for the polling task when it has heard everything, for others at `flush`.

use std::io;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use tokio::task::JoinSet;

use crate::clock::{self, BootTimer, Moment};
use crate::nodes::lock::LockId;
pub use crate::nodes::node::Heard;
use crate::nodes::node::request::{Asker, Listen, Pending};
use crate::nodes::node::{Around, Node, NodeSettings, Reached, subscription};
use crate::nodes::script::Scripts;
use crate::nodes::wakes::Wakes;
use redleader_core::name::Identity;
use redleader_core::reply::{AttemptId, Kind, NodeIndex, NodeRequest, Operation, Plain};
use tokio::sync::watch;

/// What has been heard and is not handled, for which the room is kept.
const USUAL: usize = 256;

/// The connections. When it is dropped, they end, with everything that is still in flight.
pub struct Client {
    nodes: Vec<Node>,
    around: Around,
    wakes: Arc<Wakes>,
    /// What each node's listener needs, until one is started.
    listeners: Vec<(Arc<NodeSettings>, watch::Receiver<Option<Reached>>)>,
    listening: JoinSet<()>,
    timer: BootTimer,
    armed: Option<Moment>,
    /// Of the task that polls.
    waker: Waker,
}

impl Client {
    /// Connects to no node yet. Must be called inside a tokio runtime.
    ///
    /// # Errors
    /// When the process has no file descriptors left.
    pub fn new(nodes: Vec<NodeSettings>) -> io::Result<Self> {
        let mut listeners = Vec::new();
        let node = |(index, settings): (NodeIndex, NodeSettings)| {
            let (node, reached) = Node::new(index, settings.clone());
            listeners.push((Arc::new(settings), reached));
            node
        };
        Ok(Self {
            nodes: nodes.into_iter().enumerate().map(node).collect(),
            listeners,
            around: Around::default(),
            wakes: Arc::default(),
            listening: JoinSet::new(),
            timer: BootTimer::new()?,
            armed: None,
            waker: Waker::noop().clone(),
        })
    }

    /// Adds a lock, whose times are in `nodes`. `is_woken`: whether to listen for its releases. `identity`: its
    /// answer to a roll call. Must be called inside the runtime that polls.
    pub fn join(
        &mut self,
        scripts: Scripts,
        nodes: &[NodeSettings],
        is_woken: bool,
        identity: Option<Identity>,
    ) -> LockId {
        let lock = scripts.lock().filter(|_| is_woken).cloned();
        let id = self.around.locks.add(scripts);
        if let Some(lock) = lock {
            self.wakes.add(&lock, id, identity);
            for (settings, reached) in self.listeners.drain(..) {
                self.listening.spawn(subscription::run(settings, Arc::clone(&self.wakes), reached));
            }
        }
        for (node, settings) in self.nodes.iter_mut().zip(nodes) {
            node.join(&mut self.around, id, settings);
        }
        id
    }

    /// Removes a lock. What it has in flight gets no reply.
    pub fn leave(&mut self, id: LockId) {
        let Some(lock) = self.around.locks.get(id) else { return };
        if let Some(name) = lock.scripts.lock() {
            self.wakes.remove(name, id);
        }
        self.around.locks.remove(id);
    }

    /// How many other candidates for the same lock wait in this process.
    pub(crate) fn fellows(&self, id: LockId) -> u64 {
        let name = self.around.locks.get(id).and_then(|lock| lock.scripts.lock());
        name.map_or(0, |name| self.wakes.count(name).saturating_sub(1)) as u64
    }

    /// Plain locks use the connections from here on.
    pub(crate) fn serve_plain(&mut self) {
        self.around.has_plain = true;
        self.nodes.iter_mut().for_each(Node::keep_open);
        self.wake();
    }

    /// Asks one node. There is one reply, by `deadline` at the latest.
    pub fn ask(&mut self, lock: LockId, node: NodeIndex, ask: NodeRequest, deadline: Moment) {
        self.put(node, Pending { ask, deadline, asker: Asker::Lock(lock), is_repeated: false });
    }

    /// Asks one node about a plain lock, at once. `listener` hears the one reply, by `deadline` at the latest. Any thread may
    /// do it, with `flush` after the last node.
    pub(crate) fn ask_plain(&mut self, node: NodeIndex, plain: Plain, deadline: Moment, listener: &Arc<dyn Listen>) {
        let ask = NodeRequest { attempt: 0, round: 0, what: Operation::Plain(plain) };
        self.put(node, Pending { ask, deadline, asker: Asker::Plain(Arc::clone(listener)), is_repeated: false });
        if let Some(node) = self.nodes.get_mut(node) {
            node.flush(&mut Context::from_waker(&self.waker));
        }
    }

    fn put(&mut self, node: NodeIndex, pending: Pending) {
        if let Some(node) = self.nodes.get_mut(node) {
            node.ask(&mut self.around, pending);
        }
    }

    /// Sends what was asked since the last poll. Any thread may do it. What cannot be sent at once, and what is due, is left
    /// to the task that polls.
    pub(crate) fn flush(&mut self) {
        let waker = self.waker.clone();
        let mut cx = Context::from_waker(&waker);
        self.nodes.iter_mut().for_each(|node| node.flush(&mut cx));
        if !self.around.heard.is_empty() || self.nodes.iter().any(Node::starts) || self.arm(None).is_err() {
            waker.wake();
        }
    }

    /// Lets the task that polls look again.
    pub(crate) fn wake(&self) {
        self.waker.wake_by_ref();
    }

    /// The server's words for the node's latest failure, if it was of this kind: which right is missing, for example.
    /// They contain no secret.
    #[must_use]
    pub fn said(&self, node: NodeIndex, kind: Kind) -> Option<String> {
        let said = self.nodes.get(node)?.said.as_ref();
        said.filter(|failure| failure.kind == kind).map(|failure| failure.text.clone())
    }

    /// Sets the attempt or leadership of a lock that is alive. Acquires and extends of all others that have not been
    /// written are dropped and answered as unsent (protocol rule 16). Call it before the first request of an attempt, and
    /// before its release. Returns whether it was another one.
    pub fn set_live(&mut self, lock: LockId, attempt: Option<AttemptId>) -> bool {
        let known = self.around.locks.get_mut(lock).filter(|known| known.live != attempt);
        let Some(known) = known else { return false };
        known.live = attempt;
        self.nodes.iter_mut().for_each(|node| node.drop_dead(&mut self.around, lock, attempt));
        true
    }

    /// From here on [`Client::wake`] wakes this task.
    pub(crate) fn attend(&mut self, cx: &Context<'_>) {
        self.waker.clone_from(cx.waker());
    }

    /// What has come, one after the other.
    ///
    /// # Errors
    /// When the timer fails. A valid one does not.
    pub fn poll(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<Heard>> {
        if let Some(heard) = self.around.heard.pop_front() {
            return Poll::Ready(Ok(heard));
        }
        // It is large after a burst, and after the loss of a node that thousands of locks have asked.
        self.around.heard.shrink_to(USUAL);
        self.attend(cx);
        let woken = self.wakes.take(cx.waker());
        self.around.heard.extend(woken.into_iter().map(Heard::Woken));
        // Until it is pending, so that the next time wakes the task too.
        while let Poll::Ready(fired) = self.timer.poll_fired(cx) {
            fired?;
            self.armed = None;
        }
        let now = clock::now();
        for node in &mut self.nodes {
            node.expire(&mut self.around, now);
            node.flush(cx);
        }
        for node in &mut self.nodes {
            node.poll(&mut self.around, cx);
            // Answers may have let others go.
            node.flush(cx);
        }
        if let Some(heard) = self.around.heard.pop_front() {
            return Poll::Ready(Ok(heard));
        }
        self.arm(None)?;
        Poll::Pending
    }

    /// Wakes the task that polls at the next moment at which something is due here, or `also`.
    ///
    /// # Errors
    /// When the timer fails. A valid one does not.
    pub(crate) fn arm(&mut self, also: Option<Moment>) -> io::Result<()> {
        let next = self.nodes.iter_mut().filter_map(Node::next_due).chain(also).min();
        // An earlier alarm does no harm, and most requests are answered long before their time.
        let Some(next) = next.filter(|next| self.armed.is_none_or(|armed| *next < armed)) else { return Ok(()) };
        self.armed = Some(next);
        self.timer.arm(next)
    }

    /// How many requests have no answer yet, at the node with the fewest.
    pub(crate) fn backlog(&self) -> usize {
        self.nodes.iter().map(Node::backlog).min().unwrap_or(0)
    }

    /// Whether a plain lock waits for an answer.
    pub(crate) fn has_plain(&self) -> bool {
        self.nodes.iter().any(Node::has_plain)
    }
}

impl std::fmt::Debug for Client {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Client").field("nodes", &self.nodes.len()).finish_non_exhaustive()
    }
}
