//! Starts the thread of an event loop, and gives other threads access to it. Nothing that could delay an extend runs on
//! that thread.

use std::future::poll_fn;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, MutexGuard, Weak};
use std::{io, thread};

use tokio::runtime::{Builder, Handle};
use tokio::sync::mpsc;

use super::event_loop::{EventLoop, Inputs, NewElection};
use super::lock;
use super::repeated::Repeated;
use super::requests::{Addressed, ElectionId};
use crate::backend::client::Client;
use crate::backend::redis::node::{NodeSettings, replication};
use redleader_core::LockConfig;

/// Capacity of the request queue, which only fills up if the loop hangs.
const MAX_REQUESTS: usize = 256;

/// The event loops of this process, keyed by their nodes.
static LOOPS: Mutex<Vec<(Vec<NodeSettings>, Weak<LoopHandle>)>> = Mutex::new(Vec::new());

/// A handle to an event loop, held by each of its elections and plain locks. The loop exits when the handle is dropped
/// and all cleanup is done.
#[derive(Debug)]
pub(crate) struct LoopHandle {
    inputs: Arc<Inputs>,
    runtime: Handle,
    /// The settings of the last election, which the next one can often share.
    settings: Mutex<Option<Settings>>,
    pub(super) requests: mpsc::Sender<Addressed>,
    pub(super) repeated: Arc<Repeated>,
}

type Settings = (Arc<LockConfig>, Arc<[NodeSettings]>);

impl LoopHandle {
    /// Returns the loop for these nodes, and starts it if necessary. Timeouts are not compared, since each lock has its
    /// own.
    pub(crate) fn on(nodes: &[NodeSettings]) -> io::Result<Arc<Self>> {
        let key: Vec<NodeSettings> = nodes.iter().map(NodeSettings::without_times).collect();
        let mut loops = lock(&LOOPS);
        loops.retain(|(_, handle)| handle.strong_count() > 0);
        let known = loops.iter().find(|(nodes, _)| *nodes == key).and_then(|(_, handle)| handle.upgrade());
        if let Some(handle) = known.filter(|handle| !handle.requests.is_closed()) {
            return Ok(handle);
        }
        let handle = Arc::new(Self::start_thread(nodes.to_vec())?);
        loops.push((key, Arc::downgrade(&handle)));
        Ok(handle)
    }

    /// Starts a new loop, without registering it for other locks.
    pub(super) fn start_thread(nodes: Vec<NodeSettings>) -> io::Result<Self> {
        let runtime = Builder::new_current_thread().enable_all().build()?;
        let handle = runtime.handle().clone();
        let checks_replication = replication::is_checked(&nodes);
        let mut client = {
            let _inside = runtime.enter();
            Client::new(nodes)?
        };
        if checks_replication {
            client.check_replication();
        }

        let inputs = Arc::new(Inputs {
            client: Mutex::new(client),
            waiting: Default::default(),
            woken: Default::default(),
            is_unused: Default::default(),
        });
        let (requests, receiver) = mpsc::channel(MAX_REQUESTS);
        let mut event_loop = EventLoop::new(Arc::clone(&inputs), receiver);

        thread::Builder::new().name("elections".into()).spawn(move || {
            runtime.block_on(poll_fn(|cx| event_loop.poll(cx)));
            drop(event_loop);
            // Do not wait for a blocking DNS query that hangs.
            runtime.shutdown_background();
        })?;

        Ok(Self { inputs, runtime: handle, requests, settings: Mutex::default(), repeated: Arc::default() })
    }

    /// Locks the client. A caller that sends requests must call `flush`.
    pub(crate) fn client(&self) -> MutexGuard<'_, Client> {
        lock(&self.inputs.client)
    }

    /// Runs `act` in the context of the loop's runtime, so that tasks are spawned there.
    pub(super) fn enter<R>(&self, act: impl FnOnce() -> R) -> R {
        let _inside = self.runtime.enter();
        act()
    }

    /// Spawns a task on the loop's thread.
    pub(crate) fn spawn(&self, job: impl Future<Output = ()> + Send + 'static) {
        self.runtime.spawn(job);
    }

    /// Returns shared copies of the settings, and reuses those of the last election if they are equal.
    pub(super) fn share(&self, lock_config: LockConfig, nodes: &[NodeSettings]) -> Settings {
        let mut last = lock(&self.settings);
        let known = last.take().filter(|(known, settings)| **known == lock_config && **settings == *nodes);
        last.insert(known.unwrap_or_else(|| (Arc::new(lock_config), nodes.into()))).clone()
    }

    /// Starts an election. If the loop has failed, the election ends at once.
    pub(super) fn start(&self, election: NewElection) {
        lock(&self.inputs.waiting).push_back(election);
        if self.requests.is_closed() {
            self.inputs.drop_waiting();
        }
        self.client().wake();
    }

    pub(super) fn wake(&self, election: &Arc<ElectionId>) -> Wake {
        Wake { inputs: Arc::downgrade(&self.inputs), election: Arc::downgrade(election) }
    }
}

impl Drop for LoopHandle {
    fn drop(&mut self) {
        self.inputs.is_unused.store(true, Ordering::Release);
        self.client().wake();
    }
}

/// A waker that makes one election poll its work. It keeps neither the election nor the connections alive.
#[derive(Debug)]
pub(crate) struct Wake {
    inputs: Weak<Inputs>,
    election: Weak<ElectionId>,
}

impl Wake {
    pub(crate) fn send(&self) {
        if let Some(inputs) = self.inputs.upgrade() {
            lock(&inputs.woken).push(Weak::clone(&self.election));
            lock(&inputs.client).wake();
        }
    }
}
