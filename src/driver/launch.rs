//! Sets up an election, and starts it on the event loop of its nodes.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use super::Driver;
use super::description::{Description, Profile};
use super::event_loop::NewElection;
use super::guarded_work::Work;
use super::handle::{LoopHandle, Wake};
use super::log::Log;
use super::observer::{Explain, Observer};
use super::promisor::Promisor;
use super::publisher;
use super::requests::Requests;
use super::watch::Watch;
use crate::backend::cas::CasNode;
use crate::backend::redis::node::NodeSettings;
#[cfg(feature = "program")]
use crate::backend::redis::node::subscription::callee::ElectionNodes;
use crate::backend::redis::script::{Scripts, fingerprint};
use crate::clock::{self, Moment};
use crate::replica::app_findings::SharedFindings;
use redleader_core::backend_kind::BackendKind;
use redleader_core::name::{HostFingerprint, Replica};
use redleader_core::request::Request;
use redleader_core::timing::Timing;
use redleader_core::{Core, CoreConfig, DeadHolder, LockConfig};

/// An election that has not started.
#[derive(Debug)]
pub struct Election {
    new: NewElection,
    handle: Arc<LoopHandle>,
    /// Maximum time between two steps of the election.
    pub(crate) tick: Duration,
}

/// The settings of an election, apart from its names and nodes.
#[derive(Debug)]
pub struct ElectionConfig {
    /// The validated timing.
    pub timing: Timing,
    /// True if work depends on the leadership. It must be stopped, and reported as stopped, on a step-down.
    pub guarded: bool,
    /// The time for which the lock must be free before a replica with an unhealthy app takes it; `None` if app health
    /// is not a condition.
    pub app_grace: Option<Duration>,
    /// The number of priorities above this replica's.
    pub rank: u8,
    /// The seed of the jitter.
    pub seed: u64,
    /// The function that describes a node's failure in the log.
    pub explain: Explain,
}

impl Election {
    /// Creates an election that has not started, with its watch and its request sender. Starts the event loop if
    /// necessary. The timeouts of `nodes` are replaced with the election's.
    ///
    /// # Errors
    /// Fails if a thread, timer or socket cannot be created.
    pub fn new(
        replica: Replica,
        nodes: Vec<NodeSettings>,
        config: ElectionConfig,
        observer: Arc<dyn Observer>,
    ) -> io::Result<(Self, Watch, Requests)> {
        let names = nodes.iter().map(|node| node.url.name()).collect();
        let list = fingerprint(nodes.iter().map(|node| &node.url)).into();
        let lock_config = LockConfig::new(BackendKind::Redis, names, list, &config.timing);

        let nodes: Vec<NodeSettings> = nodes.into_iter().map(|node| node.timed(lock_config.timing())).collect();
        Ok(Self::on(LoopHandle::on(&nodes)?, replica, lock_config, &nodes, config, observer))
    }

    /// Creates an election on the CAS backend called `name`. `connect` runs in the context of the event loop's runtime.
    ///
    /// # Errors
    /// Fails like [`Election::new`], or if `connect` fails.
    pub fn on_cas_backend(
        replica: Replica,
        name: String,
        connect: impl FnOnce() -> io::Result<CasNode>,
        config: ElectionConfig,
        observer: Arc<dyn Observer>,
    ) -> io::Result<(Self, Watch, Requests)> {
        let handle = Arc::new(LoopHandle::start_thread(Vec::new())?);
        handle.client().attach(handle.enter(connect)?);

        let lock_config =
            LockConfig::new(BackendKind::Lease, vec![name], fingerprint(std::iter::empty()).into(), &config.timing);
        Ok(Self::on(handle, replica, lock_config, &[], config, observer))
    }

    fn on(
        handle: Arc<LoopHandle>,
        replica: Replica,
        lock_config: LockConfig,
        nodes: &[NodeSettings],
        config: ElectionConfig,
        observer: Arc<dyn Observer>,
    ) -> (Self, Watch, Requests) {
        let ElectionConfig { timing, guarded, app_grace, rank, seed, explain } = config;
        // Changes that depend only on time are published within a quarter of the TTL.
        let tick = timing.ttl() / 4;
        let node_timeout = timing.round_timeout();

        let (lock_config, nodes) = handle.share(lock_config, nodes);
        let scripts = Scripts::with_list(&replica.lock, Arc::clone(lock_config.list()));

        let identity = replica.identity.clone();
        let log = Log::new(replica, Arc::clone(&lock_config), Arc::clone(&handle.repeated), explain);
        let core_config = CoreConfig { identity: identity.clone(), lock_config, guarded, app_grace, rank, seed };
        let (publisher, watch) = publisher::channel(Core::new(core_config, clock::now()));
        let driver = Box::new(Driver {
            publisher,
            believed_until: Moment::default(),
            node_timeout,
            observer,
            work: None,
            tick,
            log,
            id: Arc::default(),
            live: None,
            unanswered: 0,
            has_changed: false,
            needs_notify: false,
            campaign_notify_at: None,
        });

        let requests = Requests::new(handle.requests.clone(), &driver.id);
        let profile = Profile { identity, rank, zone: None, revision: None, started: clock::now() };
        let description = Box::new(Description { profile, watch: watch.clone(), findings: None });
        let new = NewElection { driver, description, scripts, nodes, handle: handle.clone() };
        (Self { new, handle, tick }, watch, requests)
    }

    pub(crate) fn wake(&self) -> Wake {
        self.handle.wake(&self.new.driver.id)
    }

    /// Returns the Redis nodes, for listings and roll calls.
    #[cfg(feature = "program")]
    pub(crate) fn nodes(&self) -> ElectionNodes {
        self.handle.client().election_nodes()
    }

    /// Enables lock recovery, given this process's host fingerprint and a holder that is known to be dead.
    pub fn recover_lock(&self, fingerprint: Option<HostFingerprint>, dead_holder: Option<DeadHolder>) {
        self.new.driver.publisher.with_view(|core| core.recover_lock(fingerprint, dead_holder));
    }

    /// Publishes the address of the replica's peer port with each of its leaderships.
    pub fn advertise(&self, address: std::net::SocketAddr) {
        self.new.driver.publisher.with_view(|core| core.advertise(address));
    }

    /// Sets the zone that the replica reports to `redleader replicas`.
    pub fn set_zone(&mut self, zone: Option<&str>) {
        self.new.description.profile.zone = zone.map(Box::from);
    }

    /// Sets the revision that the replica reports to the leader and to `redleader replicas`.
    pub fn set_revision(&mut self, revision: Option<&str>) {
        self.new.description.profile.revision = revision.map(Box::from);
    }

    /// Sets the findings about the app that the replica reports to the leader and to `redleader replicas`.
    pub fn set_findings(&mut self, findings: SharedFindings) {
        self.new.description.findings = Some(findings);
    }

    /// Returns the handle with which the election's validity is promised to apps.
    #[must_use]
    pub fn promisor(&self) -> Promisor {
        self.new.driver.publisher.promisor()
    }

    /// Drains the replica before its first lock check, so that it does not campaign.
    pub fn drain(&mut self) {
        self.new.driver.handle_request(&Request::Drain);
    }

    /// Spawns a task on the election's thread.
    pub fn spawn(&self, job: impl Future<Output = ()> + Send + 'static) {
        self.handle.spawn(job);
    }

    /// Starts the election. `work` is the work that depends on it, or `None` if that sends its own requests.
    pub fn start(mut self, work: Option<Arc<dyn Work>>) {
        self.new.driver.work = work;
        self.handle.start(self.new);
    }
}
