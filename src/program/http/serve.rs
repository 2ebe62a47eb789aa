//! The HTTP server's accept loop. It bounds connections, request sizes and slow clients, so that no client can block
//! its shutdown.

use std::convert::Infallible;
use std::future::{Future, pending};
use std::io;
use std::net::SocketAddr;
use std::pin::pin;
use std::time::Duration;

use axum::Router;
use axum::http::header::CONNECTION;
use axum::http::{HeaderValue, Request, StatusCode};
use hyper::body::{Body as _, Incoming};
use hyper::server::conn::http1;
use hyper::service::{Service as _, service_fn};
use hyper_util::rt::TokioIo;
use hyper_util::service::TowerToHyperService;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream, UnixListener, UnixStream};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{MissedTickBehavior, interval, timeout};

use super::connection::{Activity, Connections, TrackedBody, TrackedSocket};
use super::files::MAX_CONNECTIONS;
use super::listener::{Listener, Socket};
use super::peer::Peer;
use super::response::line;
use crate::clock;

/// The maximum size of a request head, which is the smallest limit that hyper accepts.
const MAX_HEAD_BYTES: usize = 8 * 1024;

/// The maximum number of request headers. A browser sends about twenty.
const MAX_HEADERS: usize = 64;

/// The maximum pause before accepting again after running out of file descriptors.
const OUT_OF_FILES_PAUSE: Duration = Duration::from_millis(100);

/// The server's limits, which tests can lower.
#[derive(Clone, Copy, Debug)]
pub(super) struct Limits {
    pub(super) connections: usize,
    /// The timeout for receiving a request head.
    pub(super) head: Duration,
    /// The timeout for a client that has stopped reading its response.
    pub(super) stall: Duration,
    /// The grace period for unfinished responses at shutdown.
    pub(super) shutdown: Duration,
}

impl Limits {
    pub(super) const DEFAULT: Self = Self {
        connections: MAX_CONNECTIONS,
        head: Duration::from_secs(5),
        stall: Duration::from_secs(10),
        shutdown: Duration::from_secs(1),
    };
}

/// Serves `router` until `shutdown` completes, then allows up to a second for unfinished responses. Idle and stalled
/// clients are disconnected. Must be called inside a tokio runtime.
///
/// On a Unix socket, clients other than root and this process's user get a 403.
///
/// # Errors
/// Fails if the socket cannot be registered with the runtime.
pub async fn serve(listener: Listener, router: Router, shutdown: impl Future<Output = ()>) -> io::Result<()> {
    let limits = Limits { connections: listener.max_connections, ..Limits::DEFAULT };
    serve_within(limits, listener, router, shutdown).await
}

pub(super) async fn serve_within(
    limits: Limits,
    listener: Listener,
    router: Router,
    shutdown: impl Future<Output = ()>,
) -> io::Result<()> {
    // The socket's file is removed when this function returns.
    let Listener { socket, file: _file, .. } = listener;
    let socket = BoundSocket::new(socket)?;
    let (ending, ended) = watch::channel(());
    let mut tasks = JoinSet::new();
    let mut connections = Connections::default();
    let mut ticks = interval(limits.head / 5);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut shutdown = pin!(shutdown);

    loop {
        tokio::select! {
            biased;
            () = &mut shutdown => break,
            Some(_) = tasks.join_next() => connections.remove_ended(),
            _ = ticks.tick() => connections.close_stuck(clock::now(), limits.head, limits.stall),
            // An aborted connection holds its file descriptor until its task has ended.
            accepted = socket.accept(), if tasks.len() <= limits.connections => match accepted {
                Ok(accepted) => {
                    if connections.len() >= limits.connections {
                        connections.close_longest_idle();
                    }
                    let activity = Activity::new();
                    let served = serve_connection(accepted, router.clone(), activity.clone(), ended.clone());
                    connections.add(activity, tasks.spawn(served));
                }
                Err(error) if is_connection_error(&error) => {}
                Err(error) => {
                    tracing::warn!(%error, "cannot accept a connection: closing the one that was idle for the longest time");
                    connections.close_longest_idle();
                    let one_ends = async {
                        if tasks.join_next().await.is_none() {
                            pending::<()>().await;
                        }
                    };
                    // Retry the accept even if no connection has ended.
                    let _ = timeout(OUT_OF_FILES_PAUSE, one_ends).await;
                    connections.remove_ended();
                }
            },
        }
    }

    drop(socket);
    connections.close_idle();
    // This cannot fail, because `ended` is still alive.
    let _ = ending.send(());
    let all_end = async { while tasks.join_next().await.is_some() {} };
    // Dropping `tasks` disconnects the remaining clients.
    let _ = timeout(limits.shutdown, all_end).await;
    Ok(())
}

fn is_connection_error(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        io::ErrorKind::ConnectionAborted | io::ErrorKind::ConnectionReset | io::ErrorKind::ConnectionRefused
    )
}

enum BoundSocket {
    Tcp(TcpListener),
    Unix(UnixListener),
}

enum Accepted {
    Tcp(TcpStream, SocketAddr),
    Unix(UnixStream),
}

impl BoundSocket {
    fn new(socket: Socket) -> io::Result<Self> {
        match socket {
            Socket::Tcp(listener) => TcpListener::from_std(listener).map(Self::Tcp),
            Socket::Unix(listener) => UnixListener::from_std(listener).map(Self::Unix),
        }
    }

    async fn accept(&self) -> io::Result<Accepted> {
        match self {
            Self::Tcp(listener) => listener.accept().await.map(|(stream, address)| Accepted::Tcp(stream, address)),
            Self::Unix(listener) => listener.accept().await.map(|(stream, _)| Accepted::Unix(stream)),
        }
    }
}

async fn serve_connection(accepted: Accepted, router: Router, activity: Activity, ended: watch::Receiver<()>) {
    match accepted {
        Accepted::Tcp(socket, address) => {
            // Responses are small and written at once. If this call fails, they are only delayed.
            let _ = socket.set_nodelay(true);
            serve_on(socket, Peer::at(address), router, activity, ended).await;
        }
        Accepted::Unix(socket) => {
            let peer = Peer::of(&socket);
            serve_on(socket, peer, router, activity, ended).await;
        }
    }
}

/// Serves one connection. [`Connections::close_stuck`] replaces hyper's header read timeout, which also runs on idle
/// connections and would close them between two Prometheus scrapes.
pub(super) async fn serve_on<S: AsyncRead + AsyncWrite + Unpin>(
    socket: S,
    peer: Peer,
    router: Router,
    activity: Activity,
    mut ended: watch::Receiver<()>,
) {
    let io = TokioIo::new(TrackedSocket { socket, activity: activity.clone() });

    let router = TowerToHyperService::new(router);
    let service = service_fn(move |mut request: Request<Incoming>| {
        request.extensions_mut().insert(peer);
        let busy = activity.mark_busy();
        let router = router.clone();
        async move {
            let response = match rejection(peer, &request) {
                Some((status, text)) => {
                    let mut response = line(status, text);
                    response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
                    response
                }
                None => router.call(request).await?,
            };
            Ok::<_, Infallible>(response.map(|body| TrackedBody { body, _busy: busy }))
        }
    });

    let connection = http1::Builder::new()
        .header_read_timeout(None)
        .max_buf_size(MAX_HEAD_BYTES)
        .max_headers(MAX_HEADERS)
        .serve_connection(io, service);
    let mut connection = pin!(connection);
    // Connection errors affect only that client, so they are ignored.
    tokio::select! {
        _ = connection.as_mut() => return,
        _ = ended.changed() => connection.as_mut().graceful_shutdown(),
    }
    let _ = connection.await;
}

fn rejection(peer: Peer, request: &Request<Incoming>) -> Option<(StatusCode, &'static str)> {
    if peer == Peer::OtherUser {
        return Some((StatusCode::FORBIDDEN, "only root and the user that this replica runs as may control it"));
    }
    if !request.body().is_end_stream() {
        return Some((StatusCode::PAYLOAD_TOO_LARGE, "no path accepts a request body"));
    }
    None
}
