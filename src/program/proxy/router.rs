//! The state that all connections share, and one try to reach the leader's app with it.
//!
//! `holding` repeats that try for a request, `leader` follows the election, and `shutdown` stops the proxy.

mod holding;
mod leader;
mod shutdown;

use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::net::SocketAddr;
use std::rc::{Rc, Weak};
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{Notify, Semaphore, watch};

use super::admission::{Admission, Route};
use super::context::Context;
use super::failure::{Cause, Failure, HoldReason};
use super::gate::{Gate, GateError};
use super::greeting::{self, Peer, PeerConnection, PeerError, Rejection};
use super::group::Group;
use super::log::{Event, Log};
use super::lost_streams::LostStreams;
use super::queue::Queue;
use super::read_limit::ReadLimit;
use super::settings::{Port, Protocol};
use super::slots::Slots;
use super::socket::{self, Socket};
use super::status::Status;
use super::upstream::{Greeted, Upstream};
use crate::clock::{self, Moment};
use redleader_core::reply::Token;

/// The range of the backoff between two lock checks for held requests, and between two connections for one request.
pub(super) const MIN_PAUSE: Duration = Duration::from_millis(2);
pub(super) const MAX_PAUSE: Duration = Duration::from_millis(250);
const HANDING_OVER: &str = "the leader is handing over, and has not released the lock yet";

/// The leader as far as this replica knows.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Leader {
    /// The token of this replica's own leadership.
    own: Option<Token>,
    /// The last known other holder. It is asked even while the backend is unavailable, because its answer decides.
    other: Option<Peer>,
}

/// The state that all connections share.
#[derive(Debug)]
pub(super) struct Router {
    pub(super) context: Context,
    pub(super) gate: Gate,
    pub(super) log: Log,
    pub(super) lost_streams: Rc<LostStreams>,
    pub(super) slots: Slots,
    pub(super) status: Status,
    /// The accepted connections, which drain when the proxy stops.
    pub(super) accepted: Rc<Group>,
    /// The connections to other replicas, which drain then too.
    forwarded: Rc<Group>,
    outgoing: Arc<Semaphore>,
    leader: watch::Sender<Leader>,
    latest_token: watch::Sender<Token>,
    /// The end of this replica's last leadership.
    led_until: Cell<Option<Moment>>,
    draining_since: Cell<Option<Moment>>,
    /// The time since which no replica is known to hold the lock.
    free_since: Cell<Option<Moment>>,
    is_stopping: Cell<bool>,
    /// The queue for each address of the app, which exists while it has held requests.
    queues: RefCell<HashMap<SocketAddr, Weak<Queue>>>,
    held: Cell<usize>,
    request_held: Notify,
}

impl Router {
    pub(super) fn new(context: Context, status: Status) -> Self {
        let outgoing = Arc::new(Semaphore::new(context.max_outgoing));
        let log = Log::default();

        Self {
            gate: Gate::new(Arc::clone(&status.gate), context.watch.clone(), Arc::clone(&outgoing)),
            lost_streams: LostStreams::new(context.replica.lock.clone(), log.clone(), context.metrics.clone()),
            log,
            slots: Slots::new(context.settings.max_connections),
            accepted: Rc::default(),
            forwarded: Rc::default(),
            outgoing,
            leader: watch::Sender::default(),
            latest_token: watch::Sender::default(),
            led_until: Cell::new(None),
            draining_since: Cell::new(None),
            free_since: Cell::new(None),
            is_stopping: Cell::new(false),
            queues: RefCell::default(),
            held: Cell::new(0),
            request_held: Notify::new(),
            status,
            context,
        }
    }

    /// Tries the leader once, and starts again if the leader changes meanwhile.
    async fn try_latest(&self, port: Port) -> Result<Upstream, Failure> {
        let mut leader = self.leader.subscribe();
        loop {
            let other = leader.borrow_and_update().other.clone();
            tokio::select! {
                biased;
                _ = leader.changed() => {}
                tried = self.try_once(port, other) => {
                    return tried.map_err(|failure| self.without_successor(port).unwrap_or(failure));
                }
            }
        }
    }

    async fn try_once(&self, port: Port, other: Option<Peer>) -> Result<Upstream, Failure> {
        match self.gate.admit(port).await {
            Ok(upstream) => Ok(upstream),
            Err(GateError::NotLeading) if self.is_handing_over() => {
                let failure = Failure::new(Cause::LeaderUnavailable, port.listen_address(), HANDING_OVER);
                Err(Failure { hold_reason: HoldReason::HandingOver, ..failure })
            }
            Err(GateError::NotLeading) => match other {
                Some(peer) => self.forward(port, peer).await,
                None => Err(self.no_leader(port, "")),
            },
            Err(err) => {
                let hold_reason = err.hold_reason();
                Err(Failure { hold_reason, ..Failure::new(Cause::AppUnavailable, port.app, err) })
            }
        }
    }

    /// Returns true if this replica is in a planned step-down, and still has the lock.
    fn is_handing_over(&self) -> bool {
        let (leadership, now) = self.context.watch.snapshot();
        leadership.belief(now).and_then(|belief| belief.stepping_down).is_some_and(|reason| reason.is_voluntary())
    }

    fn no_leader(&self, port: Port, remark: &str) -> Failure {
        // A replica that has stepped down because of its app may be the only one.
        let fault = self.context.findings.current().fault().map(|fault| format!("; {fault}")).unwrap_or_default();
        Failure::new(Cause::NoLeader, port.listen_address(), format!("no replica leads{remark}{fault}"))
    }

    /// Returns the failure of all held requests if this replica stops, and any other would have taken the lock by now.
    /// Holding them longer would only delay the restart that they need.
    fn without_successor(&self, port: Port) -> Option<Failure> {
        let free_for = clock::now().since(self.free_since.get()?);
        let failure =
            || Failure { hold_reason: HoldReason::NoSuccessor, ..self.no_leader(port, ", and this one is stopping") };
        (self.is_stopping.get() && free_for >= self.context.hold.ttl).then(failure)
    }

    /// Asks another replica to admit a connection.
    async fn forward(&self, port: Port, peer: Peer) -> Result<Upstream, Failure> {
        let address = peer.owner.address().unwrap_or_else(|| port.listen_address());
        let Ok(slot) = Arc::clone(&self.outgoing).try_acquire_owned() else {
            return Err(Failure::new(Cause::LeaderUnavailable, address, GateError::NoSlot));
        };
        let connected = async {
            let (connection, protocol) = self.greet(port, &peer).await?;
            socket::configure(&connection.stream)?;
            Ok((connection, protocol))
        };
        let (connection, protocol) = connected.await.map_err(|err| self.failure_of(err, address))?;
        self.status.note_leader_reached();
        let route = Route::Leader(self.latest_token.subscribe());
        let admission = Admission { token: connection.token, route, member: self.forwarded.join() };
        let upstream =
            Upstream::new(connection.stream, connection.address, slot, ReadLimit::of_leader(), Rc::new(admission));
        Ok(Upstream { greeted: Some(Rc::new(Greeted { peer, protocol })), ..upstream })
    }

    /// Returns a connection to the leader, and the protocol that it was admitted for. In a rollout that changes the
    /// protocol, the leader's `tcp` port carries HTTP too.
    async fn greet(&self, port: Port, peer: &Peer) -> Result<(PeerConnection, Protocol), PeerError> {
        let Context { replica, settings, .. } = &self.context;
        let connect = async |protocol| {
            let port = Port { protocol, ..port };
            Ok((greeting::connect(replica.lock.as_str(), peer, port, settings.ports.len()).await?, protocol))
        };
        let is_unknown = |err: &PeerError| matches!(err, PeerError::Rejected(it) if it.is_unknown_port());
        match connect(port.protocol).await {
            Err(first) if port.protocol == Protocol::Http && is_unknown(&first) => {
                connect(Protocol::Tcp).await.map_err(|second| if is_unknown(&second) { first } else { second })
            }
            greeted => greeted,
        }
    }

    fn failure_of(&self, err: PeerError, address: SocketAddr) -> Failure {
        let (leadership, now) = self.context.watch.snapshot();
        let rejection = if let PeerError::Rejected(rejection) = &err { Some(rejection) } else { None };
        let hold_reason = rejection.map_or(HoldReason::Other, Rejection::hold_reason);
        let failure = match leadership.holder(now) {
            _ if rejection.is_some_and(Rejection::is_about_app) => Failure::new(Cause::AppUnavailable, address, err),
            // The answer of a former holder says nothing about the next one.
            None => return Failure::new(Cause::NoLeader, address, err),
            Some(_) if hold_reason == HoldReason::HandingOver => {
                Failure::new(Cause::LeaderUnavailable, address, HANDING_OVER)
            }
            Some(holder) if holder.owner.address().is_none() => Failure::new(Cause::LeaderWithoutProxy, address, err),
            Some(_) => Failure::new(Cause::LeaderUnavailable, address, err),
        };
        Failure { hold_reason, ..failure }
    }

    /// Logs and counts a request that the proxy could not pass on.
    pub(super) fn report(&self, failure: &Failure, client: &Socket) {
        self.log.failure(Event::RequestFailed, failure, client.address);
        self.context.metrics.requests(failure.cause.outcome()).inc();
    }
}
