//! The backend connections of a process, shared by all its locks.
//!
//! One task polls the client and routes each reply to the lock that sent the request. Requests are buffered, and are
//! written together when that task has handled all events or when `flush` is called.

mod redis_nodes;

use std::collections::VecDeque;
use std::io;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use tokio::task::JoinSet;

use crate::backend::cas::CasNode;
use crate::backend::lock::{LockId, Locks};
pub(crate) use crate::backend::redis::node::ClientEvent;
use crate::backend::redis::node::NodeSettings;
use crate::backend::redis::node::replication::ReplicationCheck;
use crate::backend::redis::node::request::{Listen, Requester};
#[cfg(feature = "program")]
use crate::backend::redis::node::subscription::callee::ElectionNodes;
use crate::backend::redis::script::Scripts;
use crate::clock::{self, BootTimer, Moment};
use crate::replica::replica_info::Describe;
use redis_nodes::RedisNodes;
use redleader_core::reply::{AttemptId, NodeIndex, NodeRequest, Operation, Plain};

/// Capacity to which the event queue shrinks after a burst.
const IDLE_CAPACITY: usize = 256;

/// The connections to all nodes. Dropping the client closes them and abandons requests in flight.
pub(crate) struct Client {
    backend: Backend,
    locks: Locks,
    /// Events that `poll` has not returned yet.
    events: VecDeque<ClientEvent>,
    /// The tasks that wait for releases: one for each Redis node, or the watch of the CAS backend.
    subscriptions: JoinSet<()>,
    /// Timer of the polling task. Other threads can arm it for their requests without waking that task.
    timer: BootTimer,
    armed: Option<Moment>,
    /// Waker of the polling task.
    waker: Waker,
}

/// The backend that stores a client's locks.
enum Backend {
    Redis(RedisNodes),
    /// A compare-and-swap store, such as a Lease. It serves one election, and no plain locks.
    Cas(Box<CasNode>),
}

impl Client {
    /// Creates a client without connecting. Must be called inside a tokio runtime.
    ///
    /// # Errors
    /// Fails if the process has no file descriptors left.
    pub(crate) fn new(nodes: Vec<NodeSettings>) -> io::Result<Self> {
        Ok(Self {
            backend: Backend::Redis(RedisNodes::new(nodes)),
            locks: Locks::default(),
            events: VecDeque::new(),
            subscriptions: JoinSet::new(),
            timer: BootTimer::new()?,
            armed: None,
            waker: Waker::noop().clone(),
        })
    }

    /// Switches a client that has no Redis nodes to a CAS backend. Must be called before [`Client::join`].
    pub(crate) fn attach(&mut self, cas: CasNode) {
        self.backend = Backend::Cas(Box::new(cas));
    }

    /// Adds a lock, with the timeouts in `nodes`. Must be called inside the runtime of the polling task.
    ///
    /// If `wants_wakeups` is set, the client subscribes to the lock's releases, and answers roll calls for `replica`.
    pub(crate) fn join(
        &mut self,
        scripts: Scripts,
        nodes: &[NodeSettings],
        wants_wakeups: bool,
        replica: Option<Box<dyn Describe>>,
    ) -> LockId {
        let name = scripts.lock().cloned();
        let id = self.locks.add(scripts);

        match &mut self.backend {
            Backend::Redis(redis) => {
                redis.join(id, nodes, &mut self.events);
                if wants_wakeups && let Some(name) = name {
                    redis.wakes.add(&name, id, replica);
                    redis.subscribe(&mut self.subscriptions);
                }
            }
            Backend::Cas(cas) => {
                if let Some(watch) = cas.join(id, wants_wakeups) {
                    self.subscriptions.spawn(watch);
                }
            }
        }

        id
    }

    /// Removes a lock. Replies to its requests in flight may still arrive.
    pub(crate) fn leave(&mut self, id: LockId) {
        self.set_live(id, None);

        let Some(scripts) = self.locks.remove(id) else { return };
        if let Backend::Redis(redis) = &self.backend
            && let Some(name) = scripts.lock()
        {
            redis.wakes.remove(name, id);
        }
    }

    /// Returns the Redis nodes, with the addresses that this client reaches.
    #[cfg(feature = "program")]
    pub(crate) fn election_nodes(&self) -> ElectionNodes {
        let Backend::Redis(redis) = &self.backend else { return ElectionNodes(Arc::default()) };
        ElectionNodes(redis.nodes.iter().map(|node| (node.settings.clone(), node.reached.subscribe())).collect())
    }

    /// Returns the number of other candidates for the same lock in this process.
    pub(crate) fn local_standbys(&self, id: LockId) -> u64 {
        let Backend::Redis(redis) = &self.backend else { return 0 };
        let Some(name) = self.locks.get(id).and_then(|scripts| scripts.lock()) else { return 0 };
        redis.wakes.count(name).saturating_sub(1) as u64
    }

    /// Enables plain (Redsync) locks on these connections.
    pub(crate) fn serve_plain(&mut self) {
        if let Backend::Redis(redis) = &mut self.backend {
            redis.serve_plain(&mut self.events);
        }
        self.wake();
    }

    /// Denies a node its vote until it is found without Redis replicas. Must be called before the first poll.
    pub(crate) fn check_replication(&mut self) {
        let Backend::Redis(redis) = &mut self.backend else { return };
        for node in &mut redis.nodes {
            node.replication = ReplicationCheck::Pending;
        }
    }

    /// Sets the current attempt or leadership of a lock. Queued acquires and extends of other attempts are answered as
    /// unsent. Call this before the first request of an attempt, and before its release.
    pub(crate) fn set_live(&mut self, lock: LockId, attempt: Option<AttemptId>) {
        // The slot of a lock that has left may belong to another lock by now.
        if self.locks.get(lock).is_none() {
            return;
        }

        if let Backend::Redis(redis) = &mut self.backend {
            redis.set_live(lock, attempt, &mut self.events);
        }
    }

    /// Queues a request to one node. Exactly one reply arrives, by `deadline` at the latest.
    pub(crate) fn ask(&mut self, lock: LockId, node: NodeIndex, ask: NodeRequest, deadline: Moment) {
        match &mut self.backend {
            Backend::Redis(redis) => {
                let Some(scripts) = self.locks.get(lock) else { return };
                let requester = Requester::Lock(lock, Arc::clone(scripts));
                redis.ask(node, ask, deadline, requester, &mut self.events);
            }
            Backend::Cas(cas) => cas.state.ask(clock::now(), ask, deadline),
        }
    }

    /// Sends a plain lock's request to one node immediately. `listener` receives exactly one reply, by `deadline` at
    /// the latest. Any thread may call this, and must call `flush` after the last node.
    pub(crate) fn ask_plain(&mut self, node: NodeIndex, plain: Plain, deadline: Moment, listener: &Arc<dyn Listen>) {
        let Backend::Redis(redis) = &mut self.backend else { unreachable!("plain locks exist only on Redis nodes") };

        let request = NodeRequest { attempt: 0, round: 0, what: Operation::Plain(plain) };
        let requester = Requester::Plain(Arc::clone(listener));
        redis.ask(node, request, deadline, requester, &mut self.events);
        redis.flush_node(node, &self.waker);
    }

    /// Writes the requests queued since the last poll. Any thread may call this. The polling task handles replies,
    /// connects, timeouts and incomplete writes.
    pub(crate) fn flush(&mut self) {
        let wants_poll = match &mut self.backend {
            Backend::Redis(redis) => {
                redis.flush(&self.waker);
                redis.wants_dial()
            }
            // Only the polling task calls the store.
            Backend::Cas(_) => true,
        };
        if wants_poll || !self.events.is_empty() {
            return self.wake();
        }

        // The polling task can sleep until a reply or a timeout. Without a timer, it has to take over.
        if self.arm(None).is_err() {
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
    pub(crate) fn poll(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<ClientEvent>> {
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

        // Poll until the timer is pending, so that its next expiry wakes this task.
        while self.timer.poll_fired(cx)?.is_ready() {
            self.armed = None;
        }

        match &mut self.backend {
            Backend::Redis(redis) => redis.poll(cx, &self.locks, &mut self.events),
            Backend::Cas(cas) => cas.poll(cx, &mut self.events),
        }
        Ok(())
    }

    /// Arms the timer for the next timeout of any node, or for `also` if that is earlier.
    pub(crate) fn arm(&mut self, also: Option<Moment>) -> io::Result<()> {
        let due = match &self.backend {
            Backend::Redis(redis) => redis.poll_timeout(),
            Backend::Cas(cas) => cas.state.poll_timeout(),
        };
        let Some(next) = due.into_iter().chain(also).min() else { return Ok(()) };
        if self.armed == Some(next) {
            return Ok(());
        }

        // An early timer costs one spurious wake-up. Plain locks send requests so often that re-arming would cost more.
        let is_early = self.armed.is_some_and(|armed| armed < next);
        let may_be_early = also != Some(next) || self.serves_plain();
        if is_early && may_be_early {
            return Ok(());
        }

        self.armed = Some(next);
        self.timer.arm(next)
    }

    fn serves_plain(&self) -> bool {
        matches!(&self.backend, Backend::Redis(redis) if redis.serves_plain())
    }

    /// Returns the number of unanswered requests on the least loaded node.
    pub(crate) fn backlog(&self) -> usize {
        match &self.backend {
            Backend::Redis(redis) => redis.backlog(),
            Backend::Cas(_) => 0,
        }
    }

    /// Returns true if a plain lock is waiting for a reply.
    pub(crate) fn has_plain(&self) -> bool {
        matches!(&self.backend, Backend::Redis(redis) if redis.has_plain())
    }
}

impl std::fmt::Debug for Client {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let nodes = match &self.backend {
            Backend::Redis(redis) => redis.len(),
            Backend::Cas(_) => 0,
        };
        f.debug_struct("Client").field("nodes", &nodes).finish_non_exhaustive()
    }
}
