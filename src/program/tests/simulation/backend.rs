//! The store of the lock, and the real core connected to it. Every request is answered at once.

use std::sync::Arc;
use std::time::Duration;

use super::setup::Backend;
use crate::clock::Moment;
use crate::program::config::Config;
use crate::program::supervisor::instance_lock::min_tenure;
use redleader_core::backend_kind::BackendKind;
use redleader_core::cas::{self, Call, CasBackend, Entry, Response, Stored};
use redleader_core::leadership::{Leadership, StandBack};
use redleader_core::name::Identity;
use redleader_core::reply::{Cause, Kind, NodeIndex, NodeRequest, Reply, RunId};
use redleader_core::request::Request;
use redleader_core::{Action, Core, CoreConfig, DeadHolder, LockConfig};
use test_model::api_server::{Object, Rejection, Server};
use test_model::node::{self, NodeState};
use test_model::rng::Rng64;

/// The servers' time at the start of the boot clock, in microseconds.
const EPOCH: u64 = 1_700_000_000_000_000;
const NODE_LIST: &str = "a,b,c";

/// Three Redis nodes and an API server, of which a setup uses one kind.
pub(super) struct Store {
    nodes: Vec<NodeState>,
    lease: Server<Entry>,
    /// The number of release notifications, or of changes of the Lease.
    announcements: u64,
}

impl Store {
    pub(super) fn new() -> Self {
        Self { nodes: (1..=3).map(|run| NodeState::new(RunId(run))).collect(), lease: Server::new(), announcements: 0 }
    }

    fn run_script(&mut self, node: NodeIndex, request: &NodeRequest, now: Moment) -> Reply {
        let (outcome, is_released) =
            node::apply(&mut self.nodes[node], EPOCH + now.as_micros(), NODE_LIST, &request.what);
        self.announcements += u64::from(is_released);

        let NodeRequest { attempt, round, what } = request;
        Reply { attempt: *attempt, round: *round, node, op: what.op(), sent: now, received: now, outcome }
    }

    fn call(&mut self, call: Call) -> Response {
        let is_write = call != Call::Read;
        let result = match call {
            Call::Read => self.lease.get(),
            Call::Create(entry) => self.lease.create(entry),
            Call::Replace(version, entry) => self.lease.replace(None, version.parse().unwrap(), entry),
        };
        self.announcements += u64::from(is_write && result.is_ok());

        match result {
            Ok(object) => Response::Found(stored(object)),
            Err(Rejection::Missing) => Response::Missing,
            Err(Rejection::Conflict) => Response::Conflict,
        }
    }
}

fn stored(Object { version, content, .. }: Object<Entry>) -> Stored {
    Stored { object: "lease".into(), is_restored: false, version: version.to_string().into(), entry: content }
}

/// The election of one process.
pub(super) struct Election {
    core: Core,
    /// The client of the Lease, or `None` on Redis nodes.
    lease: Option<CasBackend>,
    round_timeout: Duration,
    rng: Rng64,
    announcements: u64,
    pub(super) reaches_api: bool,
    /// The state after the last turn.
    pub(super) leadership: Leadership,
    /// The time of the next turn, unless an announcement comes first.
    due: Option<Moment>,
}

impl Election {
    pub(super) fn new(config: &Config, backend: Backend, identity: Identity, rank: u8, seed: u64, now: Moment) -> Self {
        let timing = &config.target.timing;
        let is_on_lease = backend == Backend::Lease;
        let lock_config = Arc::new(LockConfig::new(
            if is_on_lease { BackendKind::Lease } else { BackendKind::Redis },
            config.target.names(),
            NODE_LIST.into(),
            timing,
        ));

        let app_grace = config.app_ready.as_ref().map(|ready| ready.grace);
        let mut core = Core::new(CoreConfig { identity, lock_config, guarded: false, app_grace, rank, seed }, now);
        core.recover_lock(Some([1; 8]), Some(DeadHolder::Sidecar { min_tenure: min_tenure(timing) }));

        Self {
            leadership: core.leadership(),
            core,
            lease: is_on_lease.then(|| CasBackend::new(timing)),
            round_timeout: timing.round_timeout(),
            rng: Rng64::new(seed),
            announcements: 0,
            reaches_api: true,
            due: Some(now),
        }
    }

    pub(super) fn stand_back(&self, now: Moment) -> Option<StandBack> {
        self.core.cooldown_at(now)
    }

    pub(super) fn send(&mut self, request: &Request, now: Moment) {
        self.core.handle_request(now, request);
        self.leadership = self.core.leadership();
        self.due = Some(now);
    }

    /// Returns the time of the next turn.
    pub(super) fn due(&self, store: &Store, now: Moment) -> Option<Moment> {
        if self.has_news(store) { Some(now) } else { self.due }
    }

    fn has_news(&self, store: &Store) -> bool {
        self.announcements != store.announcements && (self.lease.is_none() || self.reaches_api)
    }

    /// Passes announcements, replies and the time to the core, until it has no action left.
    pub(super) fn turn(&mut self, store: &mut Store, now: Moment) {
        if self.has_news(store) {
            self.announcements = store.announcements;
            match &mut self.lease {
                Some(lease) => lease.handle_change(now, store.lease.get().ok().map(stored)),
                None => self.core.handle_wake(now),
            }
        }

        // As in the driver, the core gets the backend's replies before its own timer.
        if let Some(lease) = &mut self.lease {
            lease.handle_timeout(now);
        }
        while self.perform_action(store, now) {}
        self.core.handle_timeout(now);
        while self.perform_action(store, now) {}

        self.leadership = self.core.leadership();
        let of_lease = self.lease.as_ref().and_then(CasBackend::poll_timeout);
        let due = self.core.poll_timeout().into_iter().chain(of_lease).min();
        self.due = due.map(|due| due.max(now + Duration::from_micros(1)));
    }

    /// Performs one action of the core or of the Lease's client. Returns false if there is none.
    fn perform_action(&mut self, store: &mut Store, now: Moment) -> bool {
        if self.core.wants_nonce() {
            self.core.supply(u128::from(self.rng.next()).to_be_bytes());
        }

        if let Some(action) = self.core.poll_action() {
            match (action, &mut self.lease) {
                (Action::Ask(_, request), Some(lease)) => lease.ask(now, request, now + self.round_timeout),
                (Action::Ask(node, request), None) => {
                    self.core.handle_reply(now, store.run_script(node, &request, now))
                }
                (Action::Report(_), _) => {}
            }
            return true;
        }

        let Some(lease) = &mut self.lease else { return false };
        match lease.poll_action() {
            Some(cas::Action::Call(id, call)) if self.reaches_api => {
                lease.handle_response(now, id, Ok((store.call(call), EPOCH + now.as_micros())));
            }
            Some(cas::Action::Call(id, _)) => lease.handle_response(now, id, Err(Kind::Exact(Cause::ApiAway))),
            Some(cas::Action::Report(event)) => self.core.handle_node(now, &event),
            Some(cas::Action::Woken) => self.core.handle_wake(now),
            Some(cas::Action::Reply(reply)) => self.core.handle_reply(now, reply),
            None => return false,
        }
        true
    }
}
