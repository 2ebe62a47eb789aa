//! The event loop that all locks of a process on the same nodes share. It dispatches requests, replies and timeouts to
//! the [`Driver`] of each election, and sleeps while nothing is due.

use std::collections::{BTreeSet, VecDeque};
use std::fmt::Debug;
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, Weak};
use std::task::{Context, Poll};

use tokio::sync::mpsc;

use super::description::Description;
use super::requests::{Addressed, ElectionId};
use super::{Driver, ElectionError, Next, lock};
use crate::backend::client::{Client, ClientEvent};
use crate::backend::lock::LockId;
use crate::backend::redis::node::NodeSettings;
use crate::backend::redis::script::Scripts;
use crate::clock::{self, Moment};
use redleader_core::reply::{Op, Outcome};

/// Wake waiting readers after this many steps, even if more work is queued.
const MAX_UNNOTIFIED: usize = 256;

/// New elections wait while every node has this many unanswered requests. Otherwise thousands of elections that start
/// together would overload the nodes and time out.
const MAX_BACKLOG: usize = 256;

/// All elections of a thread.
pub(super) struct EventLoop {
    inputs: Arc<Inputs>,
    requests: mpsc::Receiver<Addressed>,
    /// The running elections, indexed by the slot of their lock.
    elections: Vec<Option<Running>>,
    /// The next timeout of each election.
    timers: BTreeSet<Timer>,
    /// Elections whose readers have to be woken.
    unnotified: Vec<LockId>,
}

/// The next timeout of an election. Timers are ordered by their time.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Timer {
    due: Moment,
    id: LockId,
}

/// Inputs from other threads, which call [`Client::wake`] after a change.
#[derive(Debug)]
pub(super) struct Inputs {
    pub(super) client: Mutex<Client>,
    pub(super) waiting: Mutex<VecDeque<NewElection>>,
    /// Elections whose work has changed.
    pub(super) woken: Mutex<Vec<Weak<ElectionId>>>,
    /// True once the loop's handle has been dropped.
    pub(super) is_unused: AtomicBool,
}

/// An election that has not started.
#[derive(Debug)]
pub(super) struct NewElection {
    pub(super) driver: Box<Driver>,
    pub(super) description: Box<Description>,
    pub(super) scripts: Scripts,
    /// The nodes, with this election's timeouts.
    pub(super) nodes: Arc<[NodeSettings]>,
    /// The loop's handle, which keeps the loop running and available to other locks on the same nodes.
    pub(super) handle: Arc<dyn Debug + Send + Sync>,
}

struct Running {
    id: LockId,
    driver: Box<Driver>,
    /// The election's entry in `timers`.
    due: Moment,
    _handle: Arc<dyn Debug + Send + Sync>,
}

impl EventLoop {
    pub(super) const fn new(inputs: Arc<Inputs>, requests: mpsc::Receiver<Addressed>) -> Self {
        Self { inputs, requests, elections: Vec::new(), timers: BTreeSet::new(), unnotified: Vec::new() }
    }

    /// Runs until idle. Returns `Ready` when the thread may exit.
    pub(super) fn poll(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        if let Err(error) = self.run_until_idle(cx) {
            // Deadlines cannot be enforced without a timer, so end all elections.
            for id in self.ids() {
                self.end(id, Err(ElectionError::System(io::Error::new(error.kind(), error.to_string()))));
            }
            return Poll::Ready(());
        }

        // A plain lock that was dropped may still be releasing its keys.
        let is_over = self.inputs.is_unused.load(Ordering::Acquire) && !lock(&self.inputs.client).has_plain();
        if is_over { Poll::Ready(()) } else { Poll::Pending }
    }

    fn run_until_idle(&mut self, cx: &mut Context<'_>) -> io::Result<()> {
        // Register the waker first, so that any later input wakes this task.
        lock(&self.inputs.client).set_waker(cx);

        loop {
            self.handle_inputs(cx);

            // This is a statement of its own, so that the client is unlocked before an election sends its requests.
            let event = lock(&self.inputs.client).poll(cx)?;
            if let Poll::Ready(event) = event {
                self.handle_client_event(event);
                if self.unnotified.len() >= MAX_UNNOTIFIED {
                    self.notify_readers();
                }
                continue;
            }

            // All requests are written by now, so waking readers does not delay them.
            self.notify_readers();

            let now = clock::now();
            let next = self.timers.first().map(|timer| timer.due);
            if next.is_none_or(|next| now < next) {
                return lock(&self.inputs.client).arm(next);
            }

            // Each step replaces the timer of its election.
            while let Some(&timer) = self.timers.first()
                && timer.due <= now
            {
                self.step(timer.id, |driver| driver.handle_timeout(timer.due));
            }
        }
    }

    /// Handles inputs from other threads.
    fn handle_inputs(&mut self, cx: &mut Context<'_>) {
        while !lock(&self.inputs.waiting).is_empty() && lock(&self.inputs.client).backlog() < MAX_BACKLOG {
            self.start_next();
        }

        while let Poll::Ready(Some((election, request))) = self.requests.poll_recv(cx) {
            if let Some(id) = self.find(&election) {
                self.step(id, |driver| driver.handle_request(&request));
            }
        }

        // Every step polls the election's work, so this one needs no input.
        let woken = std::mem::take(&mut *lock(&self.inputs.woken));
        for election in woken {
            if let Some(id) = self.find(&election) {
                self.step(id, |_| {});
            }
        }
    }

    /// Handles one event from the backend.
    fn handle_client_event(&mut self, event: ClientEvent) {
        match event {
            ClientEvent::Reply(id, mut reply, detail) => {
                if let Outcome::Survey { subscribers: Some(count), .. } = &mut reply.outcome {
                    // The nodes count one subscriber per process, so add the other standbys in this one.
                    *count += lock(&self.inputs.client).local_standbys(id);
                }
                self.step(id, |driver| driver.handle_reply(reply, detail));
            }
            ClientEvent::Plain(reply) => reply.deliver(),
            ClientEvent::Woken(id) => {
                self.step(id, Driver::handle_wake);
                // Flush now, so that the first standby's request does not wait for all other standbys.
                lock(&self.inputs.client).flush();
            }
            ClientEvent::Node(only, event, detail) => {
                let recipients = match only {
                    Some(id) => vec![id],
                    None => self.ids(),
                };
                for id in recipients {
                    self.step(id, |driver| driver.handle_node(&event, detail.clone()));
                }
            }
            ClientEvent::Connected(node, took) => {
                for election in self.elections.iter().flatten() {
                    election.driver.observer.node_answered(node, Op::Connect, took);
                }
            }
        }
    }

    /// Passes one input to an election, performs its actions, and updates its timer.
    fn step(&mut self, id: LockId, input: impl FnOnce(&mut Driver)) {
        // A late reply may find that its election has ended, or that another one has taken its slot.
        let Some(election) = &mut self.elections[id.at] else { return };
        if election.id != id {
            return;
        }

        input(&mut election.driver);
        let next = election.driver.settle(&self.inputs.client, id);
        if election.driver.take_needs_notify() {
            self.unnotified.push(id);
        }

        match next {
            Next::Wake(due) if due == election.due => {}
            Next::Wake(due) => {
                self.timers.remove(&Timer { due: election.due, id });
                self.timers.insert(Timer { due, id });
                election.due = due;
            }
            Next::End(result) => self.end(id, result),
        }
    }

    fn notify_readers(&mut self) {
        for election in self.unnotified.drain(..).filter_map(|id| self.elections[id.at].as_ref()) {
            election.driver.publisher.notify();
        }
    }

    /// Returns the lock id of an election, or `None` if it has ended. A queued election is started first.
    fn find(&mut self, election: &Weak<ElectionId>) -> Option<LockId> {
        let election = election.upgrade()?;

        // Elections start in the order of the queue, so those ahead of this one start too.
        while election.lock.get().is_none() {
            if !self.start_next() {
                break;
            }
        }

        election.lock.get().copied()
    }

    /// Starts the next queued election. Returns false if there is none.
    fn start_next(&mut self) -> bool {
        let next = lock(&self.inputs.waiting).pop_front();
        let Some(NewElection { driver, description, scripts, nodes, handle }) = next else { return false };

        let wants_wakeups = true;
        let join = || lock(&self.inputs.client).join(scripts, &nodes, wants_wakeups, Some(description));
        let id = *driver.id.lock.get_or_init(join);

        if self.elections.len() <= id.at {
            self.elections.resize_with(id.at + 1, || None);
        }
        self.elections[id.at] = Some(Running { id, driver, due: Moment::default(), _handle: handle });

        // The first step sets the election's timer.
        self.step(id, |_| {});
        true
    }

    fn end(&mut self, id: LockId, result: Result<(), ElectionError>) {
        let Some(election) = self.elections[id.at].take() else { return };
        self.timers.remove(&Timer { due: election.due, id });
        lock(&self.inputs.client).leave(id);
        election.driver.publisher.end(result);
    }

    fn ids(&self) -> Vec<LockId> {
        self.elections.iter().flatten().map(|election| election.id).collect()
    }
}

impl Drop for EventLoop {
    fn drop(&mut self) {
        self.requests.close();
        self.inputs.drop_waiting();
    }
}

impl Inputs {
    /// Drops the elections that have not started. Their readers see that they have ended.
    pub(super) fn drop_waiting(&self) {
        let waiting = std::mem::take(&mut *lock(&self.waiting));
        drop(waiting);
    }
}
