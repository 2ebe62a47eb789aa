//! The connections of a [`Redsync`](super::Redsync), and rounds that send one request to every node.
//!
//! The caller writes the requests itself, on any thread and executor. The event loop's thread reads the replies, and
//! wakes the caller once, when the round is decided.

use std::future::Future;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use crate::backend::redis::list::Nodes;
use crate::backend::redis::node::request::Listen;
use crate::clock;
use crate::driver::handle::LoopHandle;
use redleader_core::name::Owner;
use redleader_core::reply::{NodeIndex, Plain, Reply, Step};

use super::error::SetupError;
use super::votes::Votes;

/// The connections, which are shared with elections on the same nodes.
#[derive(Debug)]
pub(super) struct Connections {
    handle: Arc<LoopHandle>,
    names: Vec<String>,
    node_timeout: Duration,
}

/// A request for every node, sent in `order`.
pub(super) struct RoundRequest<'a> {
    pub(super) order: &'a [NodeIndex],
    pub(super) key: &'a Arc<str>,
    pub(super) value: &'a str,
    pub(super) step: Step,
    /// The time limit for each node's answer.
    pub(super) timeout: Duration,
}

/// The condition that ends a round before every node has replied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum WaitUntil {
    /// A quorum has granted the request.
    Granted,
    /// A quorum has granted the request, or has another holder's value.
    Decided,
    /// None: wait for all nodes.
    All,
}

impl Connections {
    /// Connects to all nodes at once.
    pub(super) fn start(nodes: &Nodes) -> Result<Arc<Self>, SetupError> {
        let names = nodes.names();
        let settings = nodes.settings();
        let node_timeout = settings.iter().map(|node| node.node_timeout).max().unwrap_or_default();

        let handle = LoopHandle::on(&settings)?;
        handle.client().serve_plain();
        Ok(Arc::new(Self { handle, names, node_timeout }))
    }

    pub(super) fn names(&self) -> &[String] {
        &self.names
    }

    /// Returns the request timeout for operations that have no option for it.
    pub(super) const fn node_timeout(&self) -> Duration {
        self.node_timeout
    }

    /// Spawns a task on the event loop's thread.
    pub(super) fn spawn(&self, job: impl Future<Output = ()> + Send + 'static) {
        self.handle.spawn(job);
    }

    /// Sends a request to all nodes immediately, even if the returned future is never polled.
    pub(super) fn ask(&self, request: &RoundRequest<'_>, wait_until: WaitUntil) -> Round {
        let nodes = request.order.len();
        let votes = Votes::new(nodes, request.step);
        let replies = Replies { votes, pending: nodes, wait_until, waker: None };
        let round = Arc::new(Answers(Mutex::new(replies)));
        let listener: Arc<dyn Listen> = round.clone();
        let deadline = clock::now() + request.timeout;
        let plain = Plain { key: request.key.clone(), value: Owner::found(request.value), step: request.step };
        let mut client = self.handle.client();
        for node in request.order {
            client.ask_plain(*node, plain.clone(), deadline, &listener);
        }
        client.flush();
        Round(round)
    }
}

/// A future that resolves when the round is decided or all nodes have replied.
pub(super) struct Round(Arc<Answers>);

/// The replies received so far.
#[derive(Debug)]
struct Answers(Mutex<Replies>);

#[derive(Debug)]
struct Replies {
    votes: Votes,
    /// Number of nodes that have not replied.
    pending: usize,
    wait_until: WaitUntil,
    waker: Option<Waker>,
}

impl Replies {
    fn is_over(&self) -> bool {
        self.pending == 0
            || match self.wait_until {
                WaitUntil::Granted => self.votes.is_granted(),
                WaitUntil::Decided => self.votes.is_decided(),
                WaitUntil::All => false,
            }
    }
}

impl Answers {
    fn lock(&self) -> MutexGuard<'_, Replies> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Listen for Answers {
    fn deliver(&self, reply: &Reply) {
        let mut replies = self.lock();
        replies.votes.count(reply);
        replies.pending = replies.pending.saturating_sub(1);
        let waker = if replies.is_over() { replies.waker.take() } else { None };
        drop(replies);
        if let Some(waker) = waker {
            waker.wake();
        }
    }
}

impl Round {
    /// Returns the votes received so far.
    pub(super) fn so_far(&self) -> Votes {
        self.0.lock().votes.clone()
    }
}

impl Future for Round {
    type Output = Votes;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Votes> {
        let mut replies = self.0.lock();
        if replies.is_over() {
            return Poll::Ready(replies.votes.clone());
        }
        replies.waker = Some(cx.waker().clone());
        Poll::Pending
    }
}
