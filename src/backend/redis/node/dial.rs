//! Connects to a node: DNS resolution, TCP or Unix socket, TLS, and the choice of the primary. One timeout covers all
//! steps.

use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use rustix::net::sockopt;
use tokio::net::{TcpStream, UnixStream};
use tokio::task::spawn_blocking;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::pki_types::ServerName;

use crate::backend::redis::error::{self, Failure};
use crate::backend::redis::node::resolver::Resolver;
use crate::backend::redis::node::role::is_redis_replica;
use crate::backend::redis::node::settings::{NodeSettings, TlsFiles};
use crate::backend::redis::node::tls;
use crate::backend::redis::node::wire::Wire;
use crate::backend::redis::url::{Endpoint, NodeUrl};
use crate::clock::{self, Moment};
use redleader_core::reply::{Cause, Kind};

/// After this fraction (1/N) of the connect timeout, the address families are resolved separately.
const DNS_FALLBACK_DIVISOR: u32 = 4;

/// The deadline that all steps of a connect share.
#[derive(Clone, Copy, Debug)]
pub(super) struct Budget(Moment);

impl Budget {
    pub(super) fn new(limit: Duration) -> Self {
        Self(clock::now() + limit)
    }

    /// Runs `step` until the deadline. `what` names the step in the timeout error.
    pub(super) async fn wait<T>(
        self,
        kind: Kind,
        what: &str,
        step: impl Future<Output = Result<T, Failure>>,
    ) -> Result<T, Failure> {
        self.share(1, kind, what, step).await
    }

    fn left(self) -> Duration {
        self.0.since(clock::now())
    }

    /// Like [`Self::wait`], but allows only 1/`shares` of the remaining time.
    async fn share<T>(
        self,
        shares: u32,
        kind: Kind,
        what: &str,
        step: impl Future<Output = Result<T, Failure>>,
    ) -> Result<T, Failure> {
        tokio::time::timeout(self.left() / shares.max(1), step)
            .await
            .unwrap_or_else(|_| Err(Failure::new(kind, format!("{what} is not done within the connect timeout"))))
    }
}

/// The address of a successful connect, so that a second connection can reach the same server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Reached {
    /// One of the resolved addresses.
    Tcp(SocketAddr),
    /// The Unix socket in the URL.
    Unix,
}

/// Connects to a node.
pub(super) async fn dial(
    settings: &NodeSettings,
    resolver: &mut Resolver,
    budget: Budget,
) -> Result<(Wire, Reached), Failure> {
    match &settings.url.endpoint {
        Endpoint::Unix(path) => Ok((connect_unix(path, budget).await?, Reached::Unix)),
        Endpoint::Tcp { host, port, tls } => {
            let look_up = resolver.resolve(host, *port, budget.left() / DNS_FALLBACK_DIVISOR);
            let addresses = budget.wait(Kind::Dns, "the name's look-up", look_up).await;
            let addresses = addresses.map_err(|failure| if may_open_files() { failure } else { out_of_files() })?;
            find_primary(&addresses, host, *tls, settings, budget).await
        }
    }
}

/// Tries the addresses in order, and skips one only if TCP fails or its server reports that it is a Redis replica.
/// After any other failure that server may be a primary, and the next address could lead to a second one.
///
/// Without a primary, it returns a connection to a Redis replica, whose role the caller's handshake then reports.
async fn find_primary(
    addresses: &[SocketAddr],
    host: &str,
    with_tls: bool,
    settings: &NodeSettings,
    budget: Budget,
) -> Result<(Wire, Reached), Failure> {
    let mut failure = Failure::new(Kind::Dns, "the name has no address");
    let mut redis_replica = None;

    for (at, address) in addresses.iter().enumerate() {
        // Each address gets a share of the time, because it may drop packets. The Redis replica's handshake needs one.
        let untried = addresses.len() - at;
        let stream = match connect_tcp(*address, untried + usize::from(redis_replica.is_some()), budget).await {
            Ok(stream) => stream,
            Err(error) => {
                failure = error;
                continue;
            }
        };
        let mut wire = secure(stream, host, with_tls, &settings.tls, budget).await?;

        // The last address leaves no choice, so a name with only one sends nothing more.
        let is_skipped = untried > 1
            && budget.wait(Kind::Timeout, "the server's first answer", is_redis_replica(&mut wire, settings)).await?;
        if !is_skipped {
            return Ok((wire, Reached::Tcp(*address)));
        }
        redis_replica.get_or_insert((wire, Reached::Tcp(*address)));
    }

    redis_replica.ok_or(failure)
}

/// Returns false if file descriptors are exhausted, which `getaddrinfo` misreports as an unknown name.
fn may_open_files() -> bool {
    !std::fs::File::open("/dev/null").is_err_and(|error| error::is_out_of_files(&error))
}

fn out_of_files() -> Failure {
    Failure::new(Kind::Exact(Cause::OpenFiles), "the name cannot be looked up: too many open files")
}

/// Connects to the address that an earlier connect reached.
pub(super) async fn dial_again(
    url: &NodeUrl,
    files: &TlsFiles,
    reached: &Reached,
    budget: Budget,
) -> Result<Wire, Failure> {
    match (&url.endpoint, reached) {
        (Endpoint::Tcp { host, tls, .. }, Reached::Tcp(address)) => {
            let stream = connect_tcp(*address, 1, budget).await?;
            secure(stream, host, *tls, files, budget).await
        }
        (Endpoint::Unix(path), Reached::Tcp(_) | Reached::Unix) => connect_unix(path, budget).await,
        (Endpoint::Tcp { .. }, Reached::Unix) => Err(Failure::new(Kind::Connect, "no address is known")),
    }
}

async fn connect_unix(path: &Path, budget: Budget) -> Result<Wire, Failure> {
    let connect = async { UnixStream::connect(path).await.map_err(|error| Failure::from_io(&error)) };
    Ok(Wire::new(budget.wait(Kind::Timeout, "the connection", connect).await?))
}

/// Connects within 1/`shares` of the remaining time.
async fn connect_tcp(address: SocketAddr, shares: usize, budget: Budget) -> Result<TcpStream, Failure> {
    let connect = async { TcpStream::connect(address).await.map_err(|error| Failure::from_io(&error)) };
    let connected = budget.share(u32::try_from(shares).unwrap_or(u32::MAX), Kind::Timeout, "the connection", connect);
    let stream = connected.await.map_err(|error| Failure::new(error.kind, format!("{address}: {}", error.text)))?;

    // A release may follow an unanswered acquire, and Nagle's algorithm must not delay it.
    stream.set_nodelay(true).map_err(|error| Failure::from_io(&error))?;
    keep_alive(&stream).map_err(|error| Failure::from_io(&error.into()))?;
    Ok(stream)
}

/// Enables TCP keepalive. With a long TTL, firewalls would otherwise drop the idle connection.
fn keep_alive(stream: &TcpStream) -> rustix::io::Result<()> {
    sockopt::set_socket_keepalive(stream, true)?;
    sockopt::set_tcp_keepidle(stream, Duration::from_secs(20))?;
    sockopt::set_tcp_keepintvl(stream, Duration::from_secs(5))?;
    sockopt::set_tcp_keepcnt(stream, 4)
}

async fn secure(
    stream: TcpStream,
    host: &str,
    with_tls: bool,
    files: &TlsFiles,
    budget: Budget,
) -> Result<Wire, Failure> {
    if !with_tls {
        return Ok(Wire::new(stream));
    }

    let handshake = async {
        let files = files.clone();
        let client = spawn_blocking(move || tls::client(&files))
            .await
            .map_err(|error| Failure::new(Kind::Tls, error.to_string()))??;
        let name = ServerName::try_from(host.to_owned()).map_err(|error| Failure::new(Kind::Tls, error.to_string()))?;
        let connect = TlsConnector::from(client.config.clone()).connect(name, stream);
        connect.await.map_err(|error| client.failure(&error))
    };

    // A plaintext server takes the ClientHello for an incomplete command and waits, so a timeout suggests a wrong
    // scheme.
    Ok(Wire::new(budget.wait(Kind::Tls, "the TLS handshake (does the server speak TLS there?)", handshake).await?))
}
