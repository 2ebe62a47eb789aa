//! Finds the leader for a request, and holds the request until a leader has admitted it.

use std::cell::Cell;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{Notify, Semaphore, watch};
use tokio::time::timeout;
use tracing::warn;

use super::admission::{Admission, Route};
use super::failure::{Cause, Failure};
use super::gate::{Gate, GateError, GateSwitch};
use super::greeting::{self, CallError, Callee, Reason};
use super::group::{Group, Phase};
use super::log::{Event, Log};
use super::settings::{Port, Protocol, Settings};
use super::slots::Slots;
use super::socket::{self, Socket};
use super::upstream::Upstream;
use crate::backoff::{Backoff, sleep};
use crate::clock::{self, Moment};
use crate::driver::requests::Requests;
use crate::driver::watch::Watch;
use crate::metrics::proxy::ProxyMetrics;
use redleader_core::leadership::Holder;
use redleader_core::name::Replica;
use redleader_core::reply::Token;
use redleader_core::request::Request;
use redleader_core::timing::Timing;

/// The range of the backoff between two tries of a held request, and between two lock checks for all of them.
pub(super) const MIN_PAUSE: Duration = Duration::from_millis(2);
pub(super) const MAX_PAUSE: Duration = Duration::from_millis(250);
/// The hold limit if the leader has no proxy. By then a Service sends the client's next connection to that leader.
const WITHOUT_PROXY_LIMIT: Duration = Duration::from_secs(1);
/// The time after which a held request is logged. An ordinary handover is over by then.
const LONG_HOLD: Duration = Duration::from_secs(2);

/// The proxy's settings, and its handles to the rest of the replica.
#[derive(Debug)]
pub struct Context {
    /// The ports and the limit of accepted connections.
    pub settings: Settings,
    /// The maximum number of outgoing connections.
    pub max_outgoing: usize,
    /// This replica.
    pub replica: Replica,
    /// The election's timing.
    pub timing: Timing,
    /// The election's state.
    pub watch: Watch,
    /// The channel to the election.
    pub requests: Requests,
    /// The proxy's metrics.
    pub metrics: ProxyMetrics,
}

/// The leader as far as this replica knows.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Leader {
    /// The token of this replica's own leadership.
    own: Option<Token>,
    /// The last known other holder. It is called even while the backend is unavailable, because its answer decides.
    other: Option<Callee>,
}

/// The state that all connections share.
#[derive(Debug)]
pub(super) struct Router {
    pub(super) context: Context,
    pub(super) gate: Gate,
    pub(super) log: Log,
    pub(super) slots: Slots,
    /// The accepted connections, which drain when the proxy stops.
    pub(super) accepted: Rc<Group>,
    /// The connections to other replicas, which drain then too.
    forwarded: Rc<Group>,
    outgoing: Arc<Semaphore>,
    leader: watch::Sender<Leader>,
    latest_token: watch::Sender<Token>,
    held: Cell<usize>,
    request_held: Notify,
}

impl Router {
    pub(super) fn new(context: Context, switch: Arc<GateSwitch>) -> Self {
        let outgoing = Arc::new(Semaphore::new(context.max_outgoing));
        Self {
            gate: Gate::new(switch, context.watch.clone(), Arc::clone(&outgoing)),
            log: Log::default(),
            slots: Slots::new(context.settings.max_connections),
            accepted: Rc::default(),
            forwarded: Rc::default(),
            outgoing,
            leader: watch::Sender::default(),
            latest_token: watch::Sender::default(),
            held: Cell::new(0),
            request_held: Notify::new(),
            context,
        }
    }

    /// Returns a new admitted connection for a request that `client` sent at `since`.
    pub(super) async fn find(&self, port: Port, client: &Socket, since: Moment) -> Result<Upstream, Failure> {
        let mut leader = self.leader.subscribe();
        let mut failure = match self.try_latest(port, &mut leader).await {
            Ok(upstream) => return Ok(upstream),
            Err(failure) => failure,
        };
        let _held = Held::new(self, since);
        let mut backoff = Backoff::new(MIN_PAUSE);
        let mut is_logged = false;
        loop {
            let held_for = clock::now().since(since);
            let is_without_proxy = failure.cause == Cause::LeaderWithoutProxy;
            if held_for >= if is_without_proxy { WITHOUT_PROXY_LIMIT } else { self.hold_limit() } {
                return Err(failure);
            }
            if held_for >= LONG_HOLD && !is_logged {
                self.log.failure(Event::RequestHeld, &failure, client.address);
                is_logged = true;
            }
            if timeout(backoff.pause(MAX_PAUSE), leader.changed()).await.is_ok() {
                backoff.reset();
            }
            let tried = self.try_latest(port, &mut leader).await;
            if has_left(client, port.protocol) {
                // The log keeps the error that made the client wait.
                return Err(Failure { cause: Cause::ClientGone, ..failure });
            }
            match tried {
                Ok(upstream) => return Ok(upstream),
                Err(next) => failure = next,
            }
        }
    }

    /// Tries the leader once, and starts again if the leader changes meanwhile.
    async fn try_latest(&self, port: Port, leader: &mut watch::Receiver<Leader>) -> Result<Upstream, Failure> {
        loop {
            let other = leader.borrow_and_update().other.clone();
            tokio::select! {
                biased;
                _ = leader.changed() => {}
                tried = self.try_once(port, other) => return tried,
            }
        }
    }

    async fn try_once(&self, port: Port, other: Option<Callee>) -> Result<Upstream, Failure> {
        match self.gate.admit(port.app).await {
            Ok(upstream) => Ok(upstream),
            Err(GateError::NotLeading) => match other {
                Some(callee) => self.call(port, &callee).await,
                None => Err(Failure::new(Cause::NoLeader, port.listen_address(), "no replica leads")),
            },
            Err(err) => Err(Failure::new(Cause::AppUnavailable, port.app, err)),
        }
    }

    /// Asks another replica to admit a connection.
    async fn call(&self, port: Port, callee: &Callee) -> Result<Upstream, Failure> {
        let Context { replica, settings, .. } = &self.context;
        let address = callee.owner.address().unwrap_or_else(|| port.listen_address());
        let Ok(slot) = Arc::clone(&self.outgoing).try_acquire_owned() else {
            return Err(Failure::new(Cause::LeaderUnavailable, address, GateError::NoSlot));
        };
        let called = async {
            let call = greeting::call(replica.lock.as_str(), callee, port, settings.ports.len()).await?;
            socket::configure(&call.stream)?;
            Ok(call)
        };
        let call = called.await.map_err(|err| Failure::new(self.cause_of(&err), address, err))?;
        let route = Route::Leader(self.latest_token.subscribe());
        let admission = Admission { token: call.token, route, member: self.forwarded.join() };
        Ok(Upstream::new(call.stream, call.address, slot, Rc::new(admission)))
    }

    fn cause_of(&self, err: &CallError) -> Cause {
        if matches!(err, CallError::Rejected(rejection) if rejection.reason == Some(Reason::AppUnavailable)) {
            return Cause::AppUnavailable;
        }
        match self.context.watch.leadership().holder(clock::now()) {
            Some(holder) if holder.owner.address().is_none() => Cause::LeaderWithoutProxy,
            Some(_) => Cause::LeaderUnavailable,
            None => Cause::NoLeader,
        }
    }

    /// Logs and counts a request that the proxy could not pass on.
    pub(super) fn report(&self, failure: &Failure, client: &Socket) {
        self.log.failure(Event::RequestFailed, failure, client.address);
        self.context.metrics.requests(failure.cause.outcome()).inc();
    }

    /// Publishes each change of the leader. While requests are held it also asks for lock checks, because a standby
    /// that may not campaign can otherwise take half a TTL to see the next holder.
    pub(super) async fn follow_holder(&self) {
        let mut watch = self.context.watch.clone();
        let mut backoff = Backoff::new(MIN_PAUSE);
        loop {
            let leadership = watch.leadership();
            let own = leadership.belief.as_ref().map(|belief| belief.token);
            let other = leadership.holder.as_ref().map(|holder| self.callee(holder));
            let token = own.or(other.as_ref().and_then(|other| other.token)).unwrap_or_default();
            self.latest_token.send_if_modified(|latest| std::mem::replace(latest, token) != token);
            let leader = Leader { own, other };
            if *self.leader.borrow() != leader {
                self.leader.send_replace(leader);
                backoff.reset();
            }
            let check_due = async {
                while self.held.get() == 0 {
                    self.request_held.notified().await;
                }
                sleep(backoff.pause(MAX_PAUSE)).await;
            };
            tokio::select! {
                is_running = watch.changed() => if !is_running { return },
                // If the queue is full, the next turn asks again.
                () = check_due => drop(self.context.requests.try_send(Request::Check)),
            }
        }
    }

    /// Returns the leadership of a holder. The backend can lose a token while its holder still leads, so the largest
    /// one that was seen for the same owner value counts.
    fn callee(&self, holder: &Holder) -> Callee {
        let leader = self.leader.borrow();
        let known = leader.other.as_ref().filter(|known| known.owner == holder.owner);
        Callee { owner: holder.owner.clone(), token: holder.token.max(known.and_then(|known| known.token)) }
    }

    /// Stops accepting, closes streams, and waits until the accepted connections have ended.
    pub(super) async fn stop(&self) {
        self.accepted.enter(Phase::Draining);
        self.forwarded.enter(Phase::Draining);
        if timeout(self.hold_limit(), self.accepted.emptied()).await.is_err() {
            warn!(count = self.accepted.members(), reason = "they outlasted the shutdown", "connections cut");
        }
        self.log.flush();
    }

    pub(super) fn hold_limit(&self) -> Duration {
        self.context.timing.ttl() + self.context.timing.stop_timeout()
    }
}

/// Returns true if a held request should be dropped, because its client has closed the connection.
fn has_left(client: &Socket, protocol: Protocol) -> bool {
    match protocol {
        // The client has probably given up, and may send the request again.
        Protocol::Http => client.is_closed(),
        // Many protocols expect no answer, and the client considers its bytes delivered.
        Protocol::Tcp => client.is_closed() && client.unread_bytes() == 0,
    }
}

/// A guard that counts one held request.
struct Held<'a> {
    router: &'a Router,
    since: Moment,
}

impl<'a> Held<'a> {
    fn new(router: &'a Router, since: Moment) -> Self {
        router.held.update(|held| held + 1);
        router.request_held.notify_waiters();
        router.context.metrics.held.inc();
        Self { router, since }
    }
}

impl Drop for Held<'_> {
    fn drop(&mut self) {
        let metrics = &self.router.context.metrics;
        self.router.held.update(|held| held - 1);
        metrics.held.dec();
        metrics.hold_duration.observe(clock::now().since(self.since).as_secs_f64());
    }
}
