//! The protocol of the peer port. The caller sends one line, and sends its request only after the leader has answered
//! `yes`. A reused address, a mesh that accepts every connection and a missing app therefore never receive a request.

use std::fmt;
use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use super::settings::{Port, Protocol};
use redleader_core::name::{Owner, Replica};
use redleader_core::reply::Token;

/// The timeout for connecting to the app, and for getting the leader's answer.
pub(super) const CALL_LIMIT: Duration = Duration::from_secs(1);
/// The answer that rejects a call.
pub(super) const NO: &str = "no\n";
const VERSION: &str = "redleader-proxy/1";
/// The limit of a greeting, which fits the longest identity and lock name.
const MAX_BYTES: usize = 1024;

/// The first line of a call to the peer port.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Greeting {
    /// The replica that the caller expects to reach.
    leader: Replica,
    protocol: Protocol,
    app_port: u16,
    /// The number of the caller's proxy ports.
    ports: usize,
}

impl Greeting {
    /// Parses a line with its newline.
    #[must_use]
    pub fn parse(line: &[u8]) -> Option<Self> {
        let mut words = std::str::from_utf8(line).ok()?.strip_suffix('\n')?.splitn(6, ' ');
        let (identity, protocol) = (words.next().filter(|word| *word == VERSION).and(words.next())?, words.next()?);
        let protocol = Protocol::ALL.into_iter().find(|known| known.as_str() == protocol)?;
        let (app_port, ports) = (words.next()?.parse().ok()?, words.next()?.parse().ok()?);
        Some(Self { leader: Replica::parse(words.next()?, identity).ok()?, protocol, app_port, ports })
    }

    /// Reads a greeting. The caller sends nothing else before the answer.
    pub(super) async fn read(mut from: impl AsyncRead + Unpin) -> Option<Self> {
        let (mut line, mut length) = (vec![0; MAX_BYTES], 0);
        while !line[..length].contains(&b'\n') {
            length += from.read(&mut line[length..]).await.ok().filter(|read| *read > 0)?;
        }
        Self::parse(&line[..length])
    }

    /// Returns the declared port that the caller asks for. If both sides have only one, its number may differ, as it
    /// does among replicas on one host and in a rollout that changes it.
    pub(super) fn port(&self, replica: &Replica, ports: &[Port]) -> Option<Port> {
        let is_only = self.ports == 1 && ports.len() == 1;
        let is_meant = |port: &Port| port.protocol == self.protocol && (is_only || port.app.port() == self.app_port);
        ports.iter().copied().find(is_meant).filter(|_| self.leader == *replica)
    }
}

impl fmt::Display for Greeting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { leader: Replica { lock, identity }, protocol, app_port, ports } = self;
        writeln!(f, "{VERSION} {identity} {} {app_port} {ports} {lock}", protocol.as_str())
    }
}

/// Returns the answer that admits a call. Its length is fixed, because bytes from the app may follow at once.
pub(super) fn yes(token: Token) -> String {
    format!("yes {token:020}\n")
}

/// Asks the holder of `lock` to admit a connection for `port`, which is one of `ports`.
///
/// # Errors
/// Fails if the holder has no proxy, cannot be reached, or does not answer `yes` in time.
pub async fn call(lock: &str, holder: &Owner, port: Port, ports: usize) -> io::Result<(TcpStream, Token)> {
    let leader = holder.identity().and_then(|identity| Replica::parse(lock, identity).ok());
    let (leader, address) = leader.zip(holder.address()).ok_or_else(|| io::Error::other("it has no proxy"))?;
    let greeting = Greeting { leader, protocol: port.protocol, app_port: port.app.port(), ports };
    tokio::time::timeout(CALL_LIMIT, greet(address, &greeting))
        .await
        .unwrap_or_else(|_| Err(ErrorKind::TimedOut.into()))
}

async fn greet(address: SocketAddr, greeting: &Greeting) -> io::Result<(TcpStream, Token)> {
    let mut stream = TcpStream::connect(address).await?;
    stream.write_all(greeting.to_string().as_bytes()).await?;
    let mut answer = String::new();
    (&mut stream).take(yes(0).len() as u64).read_to_string(&mut answer).await?;
    let token = answer.strip_prefix("yes ").and_then(|token| token.trim_end().parse().ok());
    let token = token.filter(|token| yes(*token) == answer);
    Ok((stream, token.ok_or_else(|| io::Error::other("its peer port rejects the call"))?))
}
