//! Finds the leader for a request, and holds the request until a leader has admitted it.

use std::sync::Arc;
use std::time::Duration;

use rustix::event::PollFlags;
use tokio::sync::{Semaphore, watch};
use tokio::time::timeout;

use super::gate::Gate;
use super::greeting;
use super::settings::{Port, Protocol, Settings};
use super::socket::{self, Socket};
use super::upstream::{Destination, Group, Phase, Upstream};
use crate::backoff::{Backoff, sleep};
use crate::clock::{self, Moment};
use crate::driver::requests::Requests;
use crate::driver::watch::Watch;
use crate::metrics::proxy::{Outcome, ProxyMetrics};
use redleader_core::labels;
use redleader_core::name::{Owner, Replica};
use redleader_core::reply::Token;
use redleader_core::request::Request;
use redleader_core::timing::Timing;

/// The range of the backoff between two tries of a held request, and between two lock checks for all of them.
const MIN_PAUSE: Duration = Duration::from_millis(2);
const MAX_PAUSE: Duration = Duration::from_millis(250);
/// The hold limit if the leader has no proxy. By then a Service sends the client's next connection to that leader.
const WITHOUT_PROXY_LIMIT: Duration = Duration::from_secs(1);

labels! {
    /// The cause of an answer by the proxy itself, for the header `Redleader-Error`.
    pub(super) enum Cause {
        NoLeader = "no-leader",
        LeaderUnavailable = "leader-unavailable",
        LeaderWithoutProxy = "leader-without-proxy",
        AppUnavailable = "app-unavailable",
        ClientGone = "client-gone",
        ConnectionLost = "connection-lost",
        BadRequest = "bad-request",
    }
}

impl Cause {
    pub(super) const fn outcome(self) -> Outcome {
        match self {
            Self::NoLeader | Self::LeaderUnavailable | Self::LeaderWithoutProxy | Self::AppUnavailable => {
                Outcome::Unavailable
            }
            Self::ClientGone => Outcome::Abandoned,
            Self::ConnectionLost => Outcome::Failed,
            Self::BadRequest => Outcome::Rejected,
        }
    }
}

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

/// The state that all connections share.
#[derive(Debug)]
pub(super) struct Router {
    pub(super) context: Context,
    pub(super) gate: Arc<Gate>,
    pub(super) outgoing: Arc<Semaphore>,
    /// The proxy's own phase. Each listener and accepted connection holds a receiver.
    pub(super) phase: watch::Sender<Phase>,
    forwarded: Arc<Group>,
    /// This replica's leadership and the last known holder. That holder is called even while the backend is
    /// unavailable, because only its answer decides.
    leader: watch::Sender<(Option<Token>, Option<Owner>)>,
    latest_token: watch::Sender<Token>,
    held: watch::Sender<usize>,
}

impl Router {
    pub(super) fn new(context: Context) -> Self {
        Self {
            gate: Arc::new(Gate::new(context.watch.clone(), context.timing.stop_timeout(), context.metrics.clone())),
            outgoing: Arc::new(Semaphore::new(context.max_outgoing)),
            phase: watch::Sender::new(Phase::Open),
            // The leader finishes an abandoned request itself.
            forwarded: Group::new(Duration::ZERO, context.metrics.clone()),
            leader: watch::Sender::default(),
            latest_token: watch::Sender::default(),
            held: watch::Sender::default(),
            context,
        }
    }

    /// Returns an admitted connection for a request that `client` sent at `since`.
    pub(super) async fn find(&self, port: Port, client: &Socket, since: Moment) -> Result<Upstream, Cause> {
        if let Some(upstream) = self.gate.admit(port, &self.outgoing).await {
            return Ok(upstream);
        }
        // Holding is rare, so its large future is not part of every connection's memory.
        Box::pin(self.hold(port, client, since)).await
    }

    async fn hold(&self, port: Port, client: &Socket, since: Moment) -> Result<Upstream, Cause> {
        let (mut leader, mut backoff, mut held) = (self.leader.subscribe(), Backoff::new(MIN_PAUSE), None);
        loop {
            let holder = leader.borrow_and_update().1.clone();
            let tried = tokio::select! {
                biased;
                _ = leader.changed() => continue,
                tried = self.try_once(port, holder) => tried,
            };
            // hyper does not notice a hang-up while a body is unread. A `tcp` client may half-close after its request.
            if (held.is_some() || port.protocol == Protocol::Http) && client.has(PollFlags::RDHUP) {
                return Err(Cause::ClientGone);
            }
            let Err(cause) = tried else { return tried };
            let limit = if cause == Cause::LeaderWithoutProxy { WITHOUT_PROXY_LIMIT } else { self.hold_limit() };
            if clock::now().since(since) >= limit {
                return tried;
            }
            held.get_or_insert_with(|| Held::new(self, since));
            if timeout(backoff.pause(MAX_PAUSE), leader.changed()).await.is_ok() {
                backoff.reset();
            }
        }
    }

    async fn try_once(&self, port: Port, holder: Option<Owner>) -> Result<Upstream, Cause> {
        let Context { watch, replica, settings, .. } = &self.context;
        if watch.is_leading() {
            return self.gate.admit(port, &self.outgoing).await.ok_or(Cause::AppUnavailable);
        }
        let holder = holder.ok_or(Cause::NoLeader)?;
        let cause = match watch.leadership().holder(clock::now()) {
            Some(current) if current.owner.address().is_none() => Cause::LeaderWithoutProxy,
            Some(_) => Cause::LeaderUnavailable,
            None => Cause::NoLeader,
        };
        let slot = self.outgoing.clone().try_acquire_owned().map_err(|_| cause)?;
        let called = greeting::call(replica.lock.as_str(), &holder, port, settings.ports.len()).await;
        let (stream, token) = called.map_err(|_| cause)?;
        socket::configure(&stream).map_err(|_| cause)?;
        let to = Destination::Leader(self.latest_token.subscribe());
        let upstream = Upstream::new(Socket::new(stream, slot, None), to, token, self.forwarded.clone());
        if port.protocol == Protocol::Http { upstream.with_http().await.ok_or(cause) } else { Ok(upstream) }
    }

    /// Publishes each change of the leader. While requests are held it also asks for lock checks, because a standby
    /// that may not campaign can otherwise take half a TTL to see the next holder.
    pub(super) async fn follow_holder(self: Arc<Self>) {
        let (mut watch, mut backoff) = (self.context.watch.clone(), Backoff::new(MIN_PAUSE));
        let mut held = self.held.subscribe();
        loop {
            let leadership = watch.leadership();
            let (own, holder) = (leadership.belief.as_ref().map(|belief| belief.token), leadership.holder.as_ref());
            let leader = (own, holder.map(|holder| holder.owner.clone()));
            if *self.leader.borrow() != leader {
                self.leader.send_replace(leader);
                backoff.reset();
            }
            let token = own.or(holder.and_then(|holder| holder.token)).unwrap_or_default();
            self.latest_token.send_if_modified(|latest| std::mem::replace(latest, token) != token);
            let check = async {
                let _ = held.wait_for(|held| *held > 0).await;
                sleep(backoff.pause(MAX_PAUSE)).await;
            };
            tokio::select! {
                is_running = watch.changed() => if !is_running { return },
                () = check => drop(self.context.requests.try_send(Request::Check)),
            }
        }
    }

    /// Stops accepting, ends streams, and waits until the accepted connections are closed.
    pub(super) async fn stop(&self) {
        self.phase.send_replace(Phase::Closing);
        self.forwarded.enter(Phase::Closing);
        let _ = timeout(self.hold_limit(), self.phase.closed()).await;
    }

    pub(super) fn hold_limit(&self) -> Duration {
        self.context.timing.ttl() + self.context.timing.stop_timeout()
    }
}

/// A guard that counts one held request.
struct Held<'a>(&'a Router, Moment);

impl<'a> Held<'a> {
    fn new(router: &'a Router, since: Moment) -> Self {
        router.held.send_modify(|held| *held += 1);
        router.context.metrics.held.inc();
        Self(router, since)
    }
}

impl Drop for Held<'_> {
    fn drop(&mut self) {
        let Self(router, since) = self;
        router.held.send_modify(|held| *held -= 1);
        router.context.metrics.held.dec();
        router.context.metrics.hold_duration.observe(clock::now().since(*since).as_secs_f64());
    }
}
