//! The gate, which opens connections to the local app only while this replica leads. These connections are guarded
//! work: the lock is released after they have ended.

use std::sync::Arc;
use std::time::Duration;

use tokio::net::TcpSocket;
use tokio::sync::{Semaphore, watch};
use tokio::time::timeout;
use tracing::warn;

use super::greeting::CALL_LIMIT;
use super::settings::{Port, Protocol};
use super::socket::{self, Socket};
use super::upstream::{Destination, Group, MAX_IDLE, Phase, Upstream};
use crate::clock::{self, BootTimer, Moment};
use crate::driver::requests::Requests;
use crate::driver::watch::Watch;
use crate::metrics::proxy::ProxyMetrics;
use redleader_core::leadership::Belief;
use redleader_core::reply::Token;
use redleader_core::request::Request;

/// The receive buffer of a connection to the app. The app is local, so a small one is fast enough.
const RECEIVE_BYTES: u32 = 32 * 1024;

/// The gate in front of the local app.
#[derive(Debug)]
pub struct Gate {
    watch: Watch,
    /// The leadership that the gate was opened for and its connections, until the last one has ended.
    opened: watch::Sender<Option<(Token, Arc<Group>)>>,
    stop_timeout: Duration,
    metrics: ProxyMetrics,
}

impl Gate {
    pub(super) fn new(watch: Watch, stop_timeout: Duration, metrics: ProxyMetrics) -> Self {
        Self { watch, opened: watch::Sender::new(None), stop_timeout, metrics }
    }

    /// Opens the gate until the leadership with this token ends.
    pub fn open(&self, token: Token) {
        self.opened.send_replace(Some((token, Group::new(self.stop_timeout, self.metrics.clone()))));
    }

    /// Returns true if the gate is closed and has no connection left.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.opened.borrow().is_none()
    }

    /// Waits until [`Gate::is_empty`] is true.
    pub async fn emptied(&self) {
        let _ = self.opened.subscribe().wait_for(Option::is_none).await;
    }

    /// Returns the current leadership if it admits requests. This reads the clock, so a hung election closes the gate.
    pub(super) fn admitting(&self) -> Option<(Token, Arc<Group>)> {
        let token = self.watch.leading()?.token;
        self.opened.borrow().clone().filter(|(opened, _)| *opened == token)
    }

    /// Returns a connection to the app if this replica leads, the app accepts it, and one of the `slots` is free.
    pub(super) async fn admit(&self, port: Port, slots: &Arc<Semaphore>) -> Option<Upstream> {
        let (token, group) = self.admitting()?;
        if let Some(upstream) = group.take_idle(port.app) {
            return Some(upstream);
        }
        let slot = slots.clone().try_acquire_owned().ok()?;
        let socket = if port.app.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }.ok()?;
        socket.set_recv_buffer_size(RECEIVE_BYTES).and_then(|()| socket::configure(&socket)).ok()?;
        let stream = timeout(CALL_LIMIT, socket.connect(port.app)).await.ok()?.ok()?;
        self.admitting().filter(|(current, _)| *current == token)?;
        let socket = Socket::new(stream, slot, Some((self.watch.clone(), token)));
        let upstream = Upstream::new(socket, Destination::App(port.app), token, group);
        if port.protocol == Protocol::Http { upstream.with_http().await } else { Some(upstream) }
    }

    /// Opens the gate in each leadership and reports the end of its work, in a replica without a wrapper.
    pub(super) async fn open_at_elections(self: Arc<Self>, requests: Requests) {
        let (mut watch, mut last) = (self.watch.clone(), None);
        while watch.changed().await {
            let Some(token) = watch.leadership().work.filter(|work| last != Some(*work)) else { continue };
            last = Some(token);
            self.open(token);
            self.emptied().await;
            // After a failed extend, the app's other work keeps the whole grace, as it does without the proxy.
            let is_failing = |belief: Belief| belief.over(clock::now()).is_none_or(|reason| !reason.is_voluntary());
            while watch.belief_of(token).is_some_and(is_failing) && watch.changed().await {}
            let _ = requests.send(Request::WorkStopped(token)).await;
        }
    }

    /// Empties the gate at each step-down. Connections that outlast the stop timeout or the deadline are cut.
    pub(super) async fn close_at_step_downs(self: Arc<Self>, timer: BootTimer) {
        let mut opened = self.opened.subscribe();
        while let Ok(Some((token, group))) = opened.wait_for(Option::is_some).await.map(|opened| opened.clone()) {
            let work_until = |belief: Belief| belief.stepping_down.is_none().then_some(belief.work_until);
            while timeout(MAX_IDLE, self.until(&timer, token, work_until)).await.is_err() {
                group.close_expired();
            }
            group.enter(Phase::Closing);
            let (limit, cut_before) = (clock::now() + self.stop_timeout, self.metrics.cut.get());
            tokio::select! {
                () = group.phase.closed() => {}
                () = self.until(&timer, token, |belief| Some(belief.deadline.min(limit))) => {}
            }
            group.enter(Phase::Cut);
            group.phase.closed().await;
            let count = self.metrics.cut.get() - cut_before;
            if count > 0 {
                let reason = "they outlasted the step-down, and the app may still be working on their requests";
                warn!(token, count, reason, "connections cut");
            }
            self.opened.send_replace(None);
        }
    }

    /// Waits until the time that `end` takes from the leadership with this token, or until there is no such time.
    async fn until(&self, timer: &BootTimer, token: Token, end: impl Fn(Belief) -> Option<Moment>) {
        let mut watch = self.watch.clone();
        while let Some(end) = watch.belief_of(token).and_then(&end).filter(|end| clock::now() < *end) {
            if !watch.turned(timer, Some(end)).await.unwrap_or(false) {
                return;
            }
        }
    }
}
