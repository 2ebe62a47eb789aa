//! An election before it starts, and its way onto the thread of its nodes. Nothing else runs there that could delay an
//! extend.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use super::Driver;
use super::hub::{Arrival, Hub, Nudge};
use super::log::Log;
use super::observer::{Explain, Observer};
use super::requests::{Requests, Seat};
use super::watch::{self, Publisher, Watch};
use super::work::Work;
use crate::clock::{self, Moment};
use crate::nodes::node::NodeSettings;
use crate::nodes::script::{Scripts, fingerprint};
use redleader_core::name::Replica;
use redleader_core::timing::Timing;
use redleader_core::{Core, CoreConfig, Terms};

/// An election that has not started.
#[derive(Debug)]
pub struct Election {
    /// Has the core, which makes the decisions.
    publisher: Publisher<Core>,
    /// How to reach each node, in the core's order.
    nodes: Arc<[NodeSettings]>,
    /// Is told everything that is worth counting.
    observer: Arc<dyn Observer>,
    /// What the nodes are told about the lock.
    scripts: Scripts,
    /// Something is done at least this often.
    pub(crate) tick: Duration,
    /// Writes what a person may have to explain later.
    log: Log,
    hub: Arc<Hub>,
    seat: Arc<Seat>,
}

/// The settings of an election, apart from its names and nodes.
#[derive(Debug)]
pub struct ElectionConfig {
    /// All durations.
    pub timing: Timing,
    /// Work depends on leadership: it has to be stopped, and its end reported.
    pub guarded: bool,
    /// App health is a condition: how long the lock must have been free before a replica with an unhealthy app takes
    /// it.
    pub app_grace: Option<Duration>,
    /// How many priorities are higher than this replica's.
    pub rank: u8,
    /// The seed of the jitter.
    pub seed: u64,
    /// Puts a node's failure in the words of those who read the log.
    pub explain: Explain,
}

impl Election {
    /// An election that has not started, what can be seen of it, and how requests are sent to it. The thread of its nodes
    /// is there from here on.
    ///
    /// # Errors
    /// When the system has no thread, timer or socket left.
    pub fn new(
        replica: Replica,
        nodes: Vec<NodeSettings>,
        rules: ElectionConfig,
        observer: Arc<dyn Observer>,
    ) -> io::Result<(Self, Watch, Requests)> {
        let ElectionConfig { timing, guarded, app_grace, rank, seed, explain } = rules;
        // Anything that depends on time alone is published within a quarter of the ttl.
        let tick = timing.ttl() / 4;
        let hub = Hub::on(&nodes)?;
        let terms = Terms {
            nodes: nodes.iter().map(|node| node.url.name()).collect(),
            list: fingerprint(nodes.iter().map(|node| &node.url)).into(),
            timing,
        };
        let (terms, nodes) = hub.share(terms, &nodes);
        let scripts = Scripts::with_list(&replica.lock, Arc::clone(&terms.list));
        let identity = replica.identity.clone();
        let log = Log::new(replica, Arc::clone(&terms), Arc::clone(&hub.repeated), explain);
        let setting = CoreConfig { identity, terms, guarded, app_grace, rank, seed };
        let (publisher, watch) = watch::channel(Core::new(setting, clock::now()));
        let seat = Arc::new(Seat::default());
        let requests = hub.requests(&seat);
        Ok((Self { publisher, nodes, observer, scripts, tick, log, hub, seat }, watch, requests))
    }

    /// Lets this election look at its work.
    pub(crate) fn nudge(&self) -> Nudge {
        self.hub.nudge(&self.seat)
    }

    /// Runs something beside it, on its thread.
    pub fn beside(&self, job: impl Future<Output = ()> + Send + 'static) {
        self.hub.spawn(job);
    }

    /// Starts it. `work`: what depends on it, unless that reports by itself.
    pub fn start(self, work: Option<Arc<dyn Work>>) {
        let Self { publisher, nodes, observer, scripts, tick, log, hub, seat } = self;
        let node_timeout = nodes.iter().map(|node| node.node_timeout).max().unwrap_or_default();
        let believed_until = Moment::default();
        let driver = Driver {
            publisher,
            believed_until,
            node_timeout,
            observer,
            work,
            tick,
            log,
            seat,
            unanswered: 0,
            has_news: false,
            campaign: None,
        };
        Hub::begin(Arrival { driver: Box::new(driver), scripts, nodes, hub });
    }
}
