//! Opens connections to the app so that remote clients do not look local.
//!
//! Apache's `Require local` and many frameworks trust a connection whose two ends have the same address. The source
//! stays this replica's own address, because far more apps trust a loopback source. The destination becomes an
//! *alternate address*, which only a listener on all addresses accepts, so a port for localhost stays closed.
//! BEHAVIOUR.md has the rules, under "The app's address".

use std::io::{self, ErrorKind};
use std::net::{IpAddr, Ipv4Addr, SocketAddr, SocketAddrV6};
use std::time::Duration;

use nix::sys::socket::setsockopt;
use nix::sys::socket::sockopt::IpBindAddressNoPort;
use socket2::SockRef;
use tokio::net::{TcpSocket, TcpStream};
use tokio::time::timeout;
use tracing::debug;

use super::link_local::{LinkLocal, LinkLocalCache};
use super::read_limit::{SMALL_READ_BYTES, Window};
use super::settings::{Port, Protocol, Settings};
use super::socket;

/// The alternate address on IPv4. 127.0.0.1 would reach the ports and virtual hosts that an app has for localhost.
const ALTERNATE_IPV4: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 77);
/// The timeout of the check at the start. It covers one retransmission of the SYN.
const CHECK_LIMIT: Duration = Duration::from_secs(2);

/// The largest segment from the app. The kernel sizes the app's send buffer in segments, which on loopback have 64 KiB.
/// A slow client would then tie up megabytes, and block the app's next write for longer than its write timeout. With
/// the kernel's overhead, this size just fits into an allocation of 8 KiB.
const SEGMENT_BYTES: u32 = 7000;

/// The way to a port of the app.
enum Path {
    Direct,
    Alternate(SocketAddr),
    /// The alternate address will be usable within seconds.
    Pending,
}

/// The source of all connections that carry clients' bytes to the app.
#[derive(Debug, Default)]
pub(super) struct Connector {
    link_local: LinkLocalCache,
}

impl Connector {
    /// Connects to the app of this port. `limit` applies to each attempt, because a busy thread delays the next one.
    pub(super) async fn connect(&self, port: Port, window: Window, limit: Duration) -> io::Result<TcpStream> {
        let alternate = match self.path(port)? {
            Path::Direct => return open(None, port.app, window, limit).await,
            Path::Alternate(alternate) => alternate,
            Path::Pending => return Err(io::Error::other("the interface's link-local address is still tentative")),
        };

        // Only a refusal leads to the direct address. Clients can cause a timeout, by filling the app's backlog.
        if let Some(stream) = open_unless_refused(port.app.ip(), alternate, window, limit).await? {
            return Ok(stream);
        }
        let direct = open(None, port.app, window, limit).await?;

        // The app may have opened its port on all addresses between the two attempts.
        Ok(open_unless_refused(port.app.ip(), alternate, window, limit).await?.unwrap_or(direct))
    }

    /// Fails if a firewall drops connections to an alternate address, as the kubelet's does in the host's network
    /// namespace. Every request would otherwise time out, as if the app's backlog were full.
    pub(super) async fn check(&self, settings: &Settings) -> io::Result<()> {
        for port in &settings.ports {
            let Path::Alternate(mut alternate) = self.path(*port)? else { continue };

            // The peer port is closed at that address, so the kernel answers, and the app notices nothing.
            alternate.set_port(settings.peer_address.port());
            let own_ip = port.app.ip();
            if let Err(err) = open_unless_refused(own_ip, alternate, Window::SMALL, CHECK_LIMIT).await {
                return Err(io::Error::other(format!(
                    "cannot connect from {own_ip} to {} ({err}): allow that in the firewall, or name the app's IP in \
                     --proxy (chart value proxy.appAddress=pod), with which remote clients look local to the app",
                    alternate.ip()
                )));
            }
        }
        Ok(())
    }

    fn path(&self, port: Port) -> io::Result<Path> {
        let own_ip = port.app.ip().to_canonical();
        if port.is_app_ip_given || own_ip.is_loopback() {
            return Ok(Path::Direct);
        }

        let number = port.app.port();
        Ok(match (own_ip, port.protocol) {
            (IpAddr::V4(_), Protocol::Http) => Path::Alternate((ALTERNATE_IPV4, number).into()),
            // RabbitMQ admits its user `guest` if the server's end is a loopback address.
            (IpAddr::V4(_), Protocol::Tcp) => Path::Direct,
            (IpAddr::V6(own_ip), _) => match self.link_local.get(own_ip)? {
                LinkLocal::Usable { ip, interface } => {
                    Path::Alternate(SocketAddrV6::new(ip, number, 0, interface).into())
                }
                LinkLocal::Tentative => Path::Pending,
                LinkLocal::Absent => Path::Direct,
            },
        })
    }
}

async fn open_unless_refused(
    from: IpAddr,
    to: SocketAddr,
    window: Window,
    limit: Duration,
) -> io::Result<Option<TcpStream>> {
    match open(Some(from.to_canonical()), to, window, limit).await {
        Err(err) if err.kind() == ErrorKind::ConnectionRefused => Ok(None),
        opened => opened.map(Some),
    }
}

async fn open(from: Option<IpAddr>, to: SocketAddr, window: Window, limit: Duration) -> io::Result<TcpStream> {
    let socket = if to.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
    socket::configure(&socket)?;
    // gVisor may lack this.
    if let Err(err) = SockRef::from(&socket).set_tcp_mss(SEGMENT_BYTES) {
        debug!(%err, "cannot limit a socket's segment size");
    }
    if let Window::Fixed(bytes) = window {
        socket.set_recv_buffer_size(bytes)?;
    }

    if let Some(from) = from {
        // `bind` would otherwise search for a port that no connection has, even in TIME_WAIT. gVisor may lack this.
        if let Err(err) = setsockopt(&socket, IpBindAddressNoPort, &true) {
            debug!(%err, "cannot defer the choice of a socket's port");
        }
        socket.bind((from, 0).into())?;
    }

    let stream = timeout(limit, socket.connect(to)).await.map_err(|_elapsed| ErrorKind::TimedOut)??;
    if window == Window::Scaled {
        socket::size_scaled_window(&stream, SMALL_READ_BYTES)?;
    }
    Ok(stream)
}
