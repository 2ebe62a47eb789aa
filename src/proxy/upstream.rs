//! Outgoing connections, to the local app or to the leader's peer port, and the way in which they end.

use std::net::SocketAddr;
use std::pin::pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use hyper::body::Incoming;
use hyper::client::conn::http1::{Builder, SendRequest};
use hyper_util::rt::TokioIo;
use rustix::event::PollFlags;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt as _, copy, split};
use tokio::sync::{SetOnce, watch};

use super::socket::Socket;
use crate::backoff::sleep;
use crate::clock::{self, Moment};
use crate::metrics::proxy::{Outcome, ProxyMetrics};
use redleader_core::reply::Token;

/// The limit of a request head and of a response head, and the size at which hyper stops buffering a body.
pub(super) const MAX_HEAD_BYTES: usize = 32 * 1024;
/// The longest idle time after which a connection to the app is reused. It is far below the idle timeouts of common
/// servers (2 s in gunicorn, 5 s in Node.js), so that a request does not meet a closing connection.
pub(super) const MAX_IDLE: Duration = Duration::from_millis(500);
/// The time that a stream gets to end after a step-down.
const STREAM_LIMIT: Duration = Duration::from_secs(1);

/// The state of a [`Group`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Phase {
    Open,
    /// Requests finish, streams are ended, and no connection is reused.
    Closing,
    /// All connections are aborted.
    Cut,
}

/// Connections that end together: those to the app in one leadership, or all those to other replicas.
#[derive(Debug)]
pub(super) struct Group {
    /// Each open connection holds a receiver, so the group is empty when the channel is closed.
    pub(super) phase: watch::Sender<Phase>,
    /// The time for which a request may continue after its client has gone.
    pub(super) finish_limit: Duration,
    idle: Mutex<Vec<(Moment, Upstream)>>,
    metrics: ProxyMetrics,
}

impl Group {
    pub(super) fn new(finish_limit: Duration, metrics: ProxyMetrics) -> Arc<Self> {
        Arc::new(Self { phase: watch::Sender::new(Phase::Open), finish_limit, idle: Mutex::default(), metrics })
    }

    pub(super) fn enter(&self, phase: Phase) {
        self.phase.send_replace(phase);
        self.idle().clear();
    }

    /// Takes the most recently used idle connection to `app`.
    pub(super) fn take_idle(&self, app: SocketAddr) -> Option<Upstream> {
        let (mut idle, now) = (self.idle(), clock::now());
        let at = idle.iter().rposition(|(since, upstream)| {
            let is_ready = upstream.sender.as_ref().is_some_and(SendRequest::is_ready);
            is_ready && now.since(*since) < MAX_IDLE && matches!(upstream.to, Destination::App(to) if to == app)
        })?;
        Some(idle.remove(at).1)
    }

    pub(super) fn close_expired(&self) {
        let now = clock::now();
        self.idle().retain(|(since, _)| now.since(*since) < MAX_IDLE);
    }

    fn idle(&self) -> MutexGuard<'_, Vec<(Moment, Upstream)>> {
        self.idle.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The other end of an outgoing connection.
#[derive(Clone, Debug)]
pub(super) enum Destination {
    App(SocketAddr),
    /// The leader's peer port. The channel has the token of the latest known leadership.
    Leader(watch::Receiver<Token>),
}

/// A connection that a leader has admitted.
#[derive(Debug)]
pub(super) struct Upstream {
    pub(super) socket: Socket,
    pub(super) to: Destination,
    /// The fencing token of that leader.
    pub(super) token: Token,
    pub(super) group: Arc<Group>,
    /// Set once the connection carries a stream, which has no end that a step-down could wait for.
    pub(super) is_stream: Arc<SetOnce<()>>,
    pub(super) sender: Option<SendRequest<Incoming>>,
}

impl Upstream {
    pub(super) fn new(socket: Socket, to: Destination, token: Token, group: Arc<Group>) -> Self {
        Self { socket, to, token, group, is_stream: Arc::default(), sender: None }
    }

    pub(super) const fn outcome(&self) -> Outcome {
        if matches!(self.to, Destination::App(_)) { Outcome::Served } else { Outcome::Forwarded }
    }

    /// Starts an HTTP client on the connection. It stays open until this value is dropped and its exchange has ended.
    pub(super) async fn with_http(mut self) -> Option<Self> {
        let mut builder = Builder::new();
        builder.max_buf_size(MAX_HEAD_BYTES).preserve_header_case(true).title_case_headers(true);
        let (sender, connection) = builder.handshake(TokioIo::new(self.socket.clone())).await.ok()?;
        let (socket, limit) = (self.socket.clone(), self.group.finish_limit);
        tokio::spawn(self.supervise(async move {
            if connection.with_upgrades().await.is_err() {
                // The app may still be working on an aborted request.
                socket.linger(limit).await;
            }
        }));
        self.sender = Some(sender);
        Some(self)
    }

    /// Keeps a connection to the app for the next request. hyper reports it as ready only after both bodies have ended.
    pub(super) fn reuse(self) {
        let is_open = *self.group.phase.borrow() == Phase::Open;
        if is_open && matches!(self.to, Destination::App(_)) && !self.is_stream.initialized() {
            self.group.clone().idle().push((clock::now(), self));
        }
    }

    /// Copies bytes in both directions between `client` and `server`, which is this connection.
    pub(super) async fn relay(&self, client: impl AsyncRead + AsyncWrite, server: impl AsyncRead + AsyncWrite) {
        let _ = self.is_stream.set(());
        let ((from_client, to_client), (from_server, to_server)) = (split(client), split(server));
        let (mut up, mut down) = (pin!(pipe(from_client, to_server)), pin!(pipe(from_server, to_client)));
        let both = async {
            tokio::select! {
                () = &mut up => down.await,
                // Once the server has closed its side, a step-down does not wait for the client.
                () = &mut down => tokio::select! {
                    () = up => {}
                    () = reach(self.group.phase.subscribe(), Phase::Closing) => {}
                },
            }
        };
        self.supervise(both).await;
    }

    /// Counts the connection in its group, and runs `work` until it ends or has to be cut.
    fn supervise<F: Future<Output = ()>>(&self, work: F) -> impl Future<Output = ()> + use<F> {
        let (socket, is_stream, metrics) = (self.socket.clone(), self.is_stream.clone(), self.group.metrics.clone());
        let (phase, to, token) = (self.group.phase.subscribe(), self.to.clone(), self.token);
        async move {
            let end_stream = async {
                is_stream.wait().await;
                socket.half_close_when_answered();
                sleep(STREAM_LIMIT).await;
            };
            let cut = async {
                reach(phase.clone(), Phase::Closing).await;
                tokio::select! {
                    biased;
                    () = reach(phase.clone(), Phase::Cut) => {}
                    () = end_stream => {}
                }
            };
            tokio::select! {
                biased;
                () = cut => {}
                () = superseded(to, token, &socket) => {}
                () = work => return,
            }
            metrics.cut.inc();
            socket.abort();
        }
    }
}

/// Waits until a connection to a leader is silent although another replica leads, as after the loss of its host. A
/// former leader that is alive closes its connections itself, and their last bytes may still be unread.
async fn superseded(to: Destination, token: Token, socket: &Socket) {
    let Destination::Leader(mut latest) = to else { return std::future::pending().await };
    let _ = latest.wait_for(|latest| *latest > token).await;
    loop {
        let read = socket.times().read;
        sleep(STREAM_LIMIT).await;
        if socket.times().read == read && !socket.has(PollFlags::IN) {
            return;
        }
    }
}

pub(super) async fn reach(mut phases: watch::Receiver<Phase>, phase: Phase) {
    let _ = phases.wait_for(|current| *current >= phase).await;
}

/// Copies one direction of a stream. An error ends it like an end of file, which the other side then sees.
async fn pipe(mut from: impl AsyncRead + Unpin, mut to: impl AsyncWrite + Unpin) {
    let _ = copy(&mut from, &mut to).await;
    let _ = to.shutdown().await;
}
