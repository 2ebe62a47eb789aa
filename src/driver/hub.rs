//! The thread behind all locks of a process on the same nodes: one loop, one connection to each node, and timers that cost
//! nothing while nothing is due.

use std::collections::{BTreeSet, HashMap, VecDeque};
use std::future::{Future, poll_fn};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::task::{Context, Poll};
use std::{io, thread};

use tokio::runtime::{Builder, Handle};
use tokio::sync::mpsc;

use super::repeated::Repeated;
use super::requests::{self, Addressed, Requests, Seat};
use super::{Driver, ElectionError, Next};
use crate::clock::{self, Moment};
use crate::nodes::client::{Client, Heard};
use crate::nodes::lock::LockId;
use crate::nodes::node::NodeSettings;
use crate::nodes::script::Scripts;
use crate::nodes::shared::SharedClient;
use redleader_core::Terms;
use redleader_core::reply::Outcome;

/// A handle to the thread. It ends when nobody has a handle, every election has ended and every plain lock is cleaned up.
#[derive(Debug)]
pub struct Hub {
    shared: Arc<Shared>,
    runtime: Handle,
    requests: mpsc::Sender<Addressed>,
    /// Of the election that began last: the next one often has the same.
    terms: Mutex<Option<Common>>,
    pub(super) repeated: Arc<Repeated>,
}

/// After so many steps readers are told of them, even if there is more to do.
const UNTOLD: usize = 256;

/// With more unanswered requests at every node, elections that begin wait a moment. Otherwise thousands that begin together
/// ask for more than the nodes can answer in time, and for the memory to wait.
const AT_ONCE: usize = 256;

/// What many elections have in common.
type Common = (Arc<Terms>, Arc<[NodeSettings]>);

/// What the thread shares with those who use it.
#[derive(Debug)]
struct Shared {
    client: SharedClient,
    /// Elections that have not begun.
    arrivals: Mutex<VecDeque<Arrival>>,
    nudged: Mutex<Vec<Weak<Seat>>>,
    is_left: AtomicBool,
}

/// An election that begins.
#[derive(Debug)]
pub(super) struct Arrival {
    pub(super) driver: Box<Driver>,
    pub(super) scripts: Scripts,
    /// With the election's times.
    pub(super) nodes: Arc<[NodeSettings]>,
    /// For others on the same nodes, as long as the election lasts.
    pub(super) hub: Arc<Hub>,
}

impl Shared {
    /// Drops elections that have not begun, which tells whoever waits for their end.
    fn turn_away(&self) {
        let arrivals = std::mem::take(&mut *lock(&self.arrivals));
        drop(arrivals);
    }
}

/// Lets one election look at its work.
#[derive(Debug)]
pub struct Nudge {
    /// The connections end with the last election, even if somebody still has its handle.
    shared: Weak<Shared>,
    seat: Weak<Seat>,
}

impl Nudge {
    pub(crate) fn send(&self) {
        if let Some(shared) = self.shared.upgrade() {
            lock(&shared.nudged).push(Weak::clone(&self.seat));
            shared.client.lock().wake();
        }
    }
}

/// The threads of this process, by their nodes.
static HUBS: Mutex<Vec<(Vec<NodeSettings>, Weak<Hub>)>> = Mutex::new(Vec::new());

impl Hub {
    /// The thread for these nodes: the one that is there, or a new one. Their times do not matter: each lock has its own.
    ///
    /// # Errors
    /// When the system has no thread, timer or socket left.
    pub(crate) fn on(nodes: &[NodeSettings]) -> io::Result<Arc<Self>> {
        let key: Vec<NodeSettings> = nodes.iter().map(NodeSettings::without_times).collect();
        let mut hubs = lock(&HUBS);
        hubs.retain(|(_, hub)| hub.strong_count() > 0);
        let known = hubs.iter().find(|(nodes, _)| *nodes == key).and_then(|(_, hub)| hub.upgrade());
        if let Some(hub) = known.filter(|hub| !hub.requests.is_closed()) {
            return Ok(hub);
        }
        let hub = Arc::new(Self::start(nodes.to_vec())?);
        hubs.push((key, Arc::downgrade(&hub)));
        Ok(hub)
    }

    fn start(nodes: Vec<NodeSettings>) -> io::Result<Self> {
        let runtime = Builder::new_current_thread().enable_all().build()?;
        let handle = runtime.handle().clone();
        let client = {
            let _inside = runtime.enter();
            SharedClient::new(Client::new(nodes)?)
        };
        let shared = Arc::new(Shared {
            client,
            arrivals: Mutex::default(),
            nudged: Mutex::default(),
            is_left: AtomicBool::new(false),
        });
        let (requests, taken) = requests::channel();
        let mut hall = Hall {
            shared: Arc::clone(&shared),
            requests: taken,
            elections: HashMap::new(),
            due: BTreeSet::new(),
            untold: Vec::new(),
        };
        thread::Builder::new().name("elections".into()).spawn(move || {
            runtime.block_on(poll_fn(|cx| hall.poll(cx)));
            drop(hall);
            // Does not wait for a name look-up that hangs in a thread of its own.
            runtime.shutdown_background();
        })?;
        Ok(Self { shared, runtime: handle, requests, terms: Mutex::default(), repeated: Arc::default() })
    }

    /// The connections. Whoever asks has to flush.
    pub(crate) fn client(&self) -> MutexGuard<'_, Client> {
        self.shared.client.lock()
    }

    /// The same, without another copy if the last election has the same.
    pub(super) fn share(&self, terms: Terms, nodes: &[NodeSettings]) -> Common {
        let mut last = lock(&self.terms);
        let known = last.take().filter(|(known, settings)| **known == terms && **settings == *nodes);
        last.insert(known.unwrap_or_else(|| (Arc::new(terms), nodes.into()))).clone()
    }

    /// Runs something on the thread.
    pub(crate) fn spawn(&self, job: impl Future<Output = ()> + Send + 'static) {
        self.runtime.spawn(job);
    }

    /// Lets an election begin. If the thread has failed, it ends at once.
    pub(super) fn begin(arrival: Arrival) {
        let hub = Arc::clone(&arrival.hub);
        lock(&hub.shared.arrivals).push_back(arrival);
        if hub.requests.is_closed() {
            hub.shared.turn_away();
        }
        hub.client().wake();
    }

    pub(super) fn nudge(&self, seat: &Arc<Seat>) -> Nudge {
        Nudge { shared: Arc::downgrade(&self.shared), seat: Arc::downgrade(seat) }
    }

    pub(super) fn requests(&self, seat: &Arc<Seat>) -> Requests {
        Requests::new(self.requests.clone(), seat)
    }
}

impl Drop for Hub {
    fn drop(&mut self) {
        self.shared.is_left.store(true, Ordering::Release);
        self.client().wake();
    }
}

/// Nothing that runs under these locks can panic half-way.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// An election that runs here.
struct Resident {
    driver: Box<Driver>,
    /// When something is to be done for it, whatever comes.
    due: Moment,
    _hub: Arc<Hub>,
}

/// All elections of the thread.
struct Hall {
    shared: Arc<Shared>,
    requests: mpsc::Receiver<Addressed>,
    elections: HashMap<LockId, Resident>,
    due: BTreeSet<(Moment, LockId)>,
    /// Those whose readers have not been told of their latest steps.
    untold: Vec<LockId>,
}

impl Drop for Hall {
    fn drop(&mut self) {
        self.requests.close();
        self.shared.turn_away();
    }
}

impl Hall {
    /// Does everything that there is to do, and ends with the thread.
    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        // Before the first look: whoever comes later wakes this task.
        self.shared.client.lock().attend(cx);
        loop {
            self.admit();
            while let Poll::Ready(Some((seat, request))) = self.requests.poll_recv(cx) {
                if let Some(id) = self.find(&seat) {
                    self.step(id, |election| election.handle_request(&request));
                }
            }
            let nudged = std::mem::take(&mut *lock(&self.shared.nudged));
            for seat in nudged {
                if let Some(id) = self.find(&seat) {
                    self.step(id, |_| {});
                }
            }
            let heard = self.shared.client.lock().poll(cx);
            if let Poll::Ready(heard) = heard {
                match heard {
                    Ok(heard) => self.hear(heard),
                    Err(error) => return self.fail(&error),
                }
                if self.untold.len() >= UNTOLD {
                    self.tell();
                }
                continue;
            }
            // Everything that was asked is on its way.
            self.tell();
            let now = clock::now();
            if self.due.first().is_none_or(|(at, _)| now < *at) {
                break;
            }
            while let Some((at, id)) = self.due.first().copied().filter(|(at, _)| *at <= now) {
                self.step(id, |election| election.handle_timeout(at));
            }
        }
        let mut client = self.shared.client.lock();
        if let Err(error) = client.arm(self.due.first().map(|(at, _)| *at)) {
            drop(client);
            return self.fail(&error);
        }
        let is_over = self.elections.is_empty() && self.shared.is_left.load(Ordering::Acquire) && !client.has_plain();
        if is_over && lock(&self.shared.arrivals).is_empty() { Poll::Ready(()) } else { Poll::Pending }
    }

    fn tell(&mut self) {
        self.untold.sort_unstable();
        self.untold.dedup();
        for id in self.untold.drain(..) {
            if let Some(election) = self.elections.get(&id) {
                election.driver.publisher.tell();
            }
        }
    }

    fn hear(&mut self, heard: Heard) {
        match heard {
            Heard::Reply(id, mut reply) => {
                if let Outcome::Survey { subscribers: Some(count), .. } = &mut reply.outcome {
                    // The nodes count processes.
                    *count += self.shared.client.lock().fellows(id);
                }
                self.step(id, |election| election.handle_reply(reply));
            }
            Heard::Plain(reply) => reply.deliver(),
            Heard::Woken(id) => self.step(id, Driver::handle_wake),
            Heard::Node(Some(id), event) => self.step(id, |election| election.handle_node(&event)),
            Heard::Node(None, event) => self.all(|election| election.handle_node(&event)),
            // It is only counted.
            Heard::Connected(node, took) => {
                self.elections.values().for_each(|election| election.driver.handle_connected(node, took));
            }
        }
    }

    fn all(&mut self, act: impl Fn(&mut Driver)) {
        for id in self.elections.keys().copied().collect::<Vec<_>>() {
            self.step(id, &act);
        }
    }

    /// Lets elections begin, as fast as the nodes answer.
    fn admit(&mut self) {
        while self.has_room() && self.admit_next() {}
    }

    fn has_room(&self) -> bool {
        self.shared.client.lock().backlog() < AT_ONCE
    }

    /// The election with this seat, if it has not ended. If it has not begun, it does now: somebody wants something of it.
    fn find(&mut self, seat: &Weak<Seat>) -> Option<LockId> {
        let seat = seat.upgrade()?;
        while seat.0.get().is_none() && self.admit_next() {}
        seat.0.get().copied()
    }

    /// `false`: nobody waits.
    fn admit_next(&mut self) -> bool {
        let next = lock(&self.shared.arrivals).pop_front();
        let Some(Arrival { driver, scripts, nodes, hub }) = next else { return false };
        let identity = driver.publisher.look(|core| core.identity().clone());
        let id = self.shared.client.lock().join(scripts, &nodes, true, Some(identity));
        // Nobody else sets it.
        let _ = driver.seat.0.set(id);
        self.elections.insert(id, Resident { driver, due: Moment::default(), _hub: hub });
        self.step(id, |_| {});
        true
    }

    /// Lets one election handle something, and carries out what it decides.
    fn step(&mut self, id: LockId, act: impl FnOnce(&mut Driver)) {
        let Some(Resident { driver, due, .. }) = self.elections.get_mut(&id) else { return };
        act(driver);
        let next = driver.settle(&self.shared.client, id);
        if driver.is_worth_telling() {
            self.untold.push(id);
        }
        match next {
            Next::Wake(at) => {
                if at != *due {
                    self.due.remove(&(*due, id));
                    self.due.insert((at, id));
                    *due = at;
                }
            }
            Next::End(result) => self.end(id, result),
        }
    }

    fn end(&mut self, id: LockId, result: Result<(), ElectionError>) {
        let Some(election) = self.elections.remove(&id) else { return };
        self.due.remove(&(election.due, id));
        self.shared.client.lock().leave(id);
        election.driver.publisher.end(result);
    }

    /// Without a timer no deadline is kept: every election ends.
    fn fail(&mut self, error: &io::Error) -> Poll<()> {
        for id in self.elections.keys().copied().collect::<Vec<_>>() {
            self.end(id, Err(ElectionError::System(io::Error::new(error.kind(), error.to_string()))));
        }
        Poll::Ready(())
    }
}
