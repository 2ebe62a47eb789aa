//! Binds the listening sockets. This happens before any thread starts, so that the process exits immediately if an
//! address is in use.

use std::fs;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener};
use std::os::fd::AsFd;
use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::fs::{FileTypeExt as _, MetadataExt as _, PermissionsExt as _};
use std::os::unix::net::{SocketAddr as UnixAddr, UnixListener, UnixStream};
use std::path::{Path, PathBuf};

use rustix::io::Errno;
use rustix::net::{self, AddressFamily, SocketFlags, SocketType, sockopt};
use thiserror::Error;

use super::control::ControlAddress;
use super::files::connection_limits;

/// The accept backlog. It equals the connection limit, so that a burst of connections is not dropped.
const BACKLOG: i32 = 1024;

/// A bound socket. Its socket file, if any, is removed on drop.
#[derive(Debug)]
pub struct Listener {
    pub(super) socket: Socket,
    pub(super) file: Option<SocketFile>,
    /// This listener's share of the file descriptors.
    pub(super) max_connections: usize,
}

#[derive(Debug)]
pub(super) enum Socket {
    Tcp(TcpListener),
    Unix(UnixListener),
}

/// An error from binding a socket.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum BindError {
    /// A system call failed.
    #[error("cannot listen on {flag} {address}: {source}{}", remedy(flag, source))]
    Io {
        /// The flag that set the address.
        flag: &'static str,
        /// The address.
        address: String,
        /// The underlying error.
        source: io::Error,
    },
    /// Another process is listening on the socket file.
    #[error("--control unix:{}: another process listens there: stop it, or choose another path", .0.display())]
    InUse(PathBuf),
    /// The path exists and is not a socket.
    #[error("--control unix:{}: this file is not a socket: remove it, or choose another path", .0.display())]
    NotASocket(PathBuf),
}

fn remedy(flag: &str, error: &io::Error) -> String {
    let is_proxy = matches!(flag, "--proxy" | "--peer-address");
    if error.kind() == io::ErrorKind::AddrInUse {
        let or_off = if is_proxy { String::new() } else { format!(", or `{flag} off`") };
        format!("; give each replica on this host its own address{or_off}")
    } else if error.kind() == io::ErrorKind::AddrNotAvailable {
        "; use an IP address of this host or pod".to_owned()
    } else {
        String::new()
    }
}

/// Binds `--listen` to one address.
///
/// # Errors
/// Fails if the address is in use or not permitted.
pub fn bind_tcp(address: SocketAddr) -> Result<Listener, BindError> {
    public(TcpListener::bind(address), address.to_string())
}

/// Binds `--listen` to all IPv4 and IPv6 addresses.
///
/// # Errors
/// Fails if the port is in use or not permitted.
pub(crate) fn bind_everywhere(port: u16) -> Result<Listener, BindError> {
    public(bind_all_addresses(port), format!(":{port}"))
}

/// Binds a port of the proxy, on one address or on all of them.
///
/// # Errors
/// Fails if the address is in use or not permitted.
pub(crate) fn bind_for_proxy(flag: &'static str, ip: Option<IpAddr>, port: u16) -> Result<TcpListener, BindError> {
    let bind = || {
        let listener = ip.map_or_else(|| bind_all_addresses(port), |ip| TcpListener::bind((ip, port)))?;
        listener.set_nonblocking(true)?;
        // The kernel lowers the backlog to `net.core.somaxconn`.
        net::listen(&listener, i32::MAX)?;
        Ok(listener)
    };
    let address = ip.map_or_else(|| format!(":{port}"), |ip| SocketAddr::new(ip, port).to_string());
    bind().map_err(|source| BindError::Io { flag, address, source })
}

fn bind_all_addresses(port: u16) -> io::Result<TcpListener> {
    match bind_dual_stack(port) {
        // Fall back to IPv4 if the kernel has no IPv6 support.
        Err(Errno::AFNOSUPPORT | Errno::ADDRNOTAVAIL) => TcpListener::bind((Ipv4Addr::UNSPECIFIED, port)),
        bound => bound.map_err(io::Error::from),
    }
}

fn public(bound: io::Result<TcpListener>, address: String) -> Result<Listener, BindError> {
    let (max_connections, _) = connection_limits();
    let listener = bound.and_then(|listener| Listener::new(Socket::Tcp(listener), max_connections));
    listener.map_err(|source| BindError::Io { flag: "--listen", address, source })
}

/// Binds the control socket, replacing a stale socket file.
///
/// # Errors
/// Fails if the address is in use or not permitted, or if the path exists and is not a socket.
pub fn bind_control(address: &ControlAddress) -> Result<Listener, BindError> {
    let bind_error = |source| BindError::Io { flag: "--control", address: address.to_string(), source };
    let bound = match address {
        ControlAddress::Loopback(address) => TcpListener::bind(address).map(Socket::Tcp),
        ControlAddress::Abstract(name) => {
            UnixAddr::from_abstract_name(name).and_then(|name| UnixListener::bind_addr(&name)).map(Socket::Unix)
        }
        ControlAddress::Path(path) => {
            remove_stale(path, bind_error)?;
            UnixListener::bind(path).map(Socket::Unix)
        }
    };

    let (_, max_connections) = connection_limits();
    let mut listener = bound.and_then(|socket| Listener::new(socket, max_connections)).map_err(bind_error)?;

    if let ControlAddress::Path(path) = address {
        listener.file = Some(SocketFile::new(path).map_err(bind_error)?);
        // Connections made before this call are safe too, because the server checks each peer's credentials.
        fs::set_permissions(path, fs::Permissions::from_mode(0o600)).map_err(bind_error)?;
    }
    Ok(listener)
}

/// Binds a dual-stack socket, regardless of `net.ipv6.bindv6only`.
fn bind_dual_stack(port: u16) -> Result<TcpListener, Errno> {
    let socket = net::socket_with(AddressFamily::INET6, SocketType::STREAM, SocketFlags::CLOEXEC, None)?;
    sockopt::set_ipv6_v6only(&socket, false)?;
    // Like the standard library, set `SO_REUSEADDR`. Otherwise the port stays in use for a minute after a restart.
    sockopt::set_socket_reuseaddr(&socket, true)?;
    net::bind(&socket, &SocketAddr::from((Ipv6Addr::UNSPECIFIED, port)))?;
    net::listen(&socket, BACKLOG)?;
    Ok(socket.into())
}

impl Listener {
    /// Returns the bound address with the actual port, or `None` for a Unix socket.
    #[must_use]
    pub fn local_addr(&self) -> Option<SocketAddr> {
        match &self.socket {
            Socket::Tcp(listener) => listener.local_addr().ok(),
            Socket::Unix(_) => None,
        }
    }

    fn new(socket: Socket, max_connections: usize) -> io::Result<Self> {
        let fd = match &socket {
            Socket::Tcp(listener) => listener.as_fd(),
            Socket::Unix(listener) => listener.as_fd(),
        };
        rustix::io::ioctl_fionbio(fd, true)?;
        // The standard library uses a shorter backlog. Calling `listen` again only changes its length.
        net::listen(fd, BACKLOG)?;
        Ok(Self { socket, file: None, max_connections })
    }
}

/// Removes a socket file that no process is listening on. Other kinds of files are never removed.
fn remove_stale(path: &Path, bind_error: impl Fn(io::Error) -> BindError) -> Result<(), BindError> {
    match fs::symlink_metadata(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        Err(error) => return Err(bind_error(error)),
        Ok(found) if !found.file_type().is_socket() => return Err(BindError::NotASocket(path.to_owned())),
        Ok(_) => {}
    }
    match UnixStream::connect(path) {
        Err(error) if error.kind() == io::ErrorKind::ConnectionRefused => fs::remove_file(path).map_err(bind_error),
        Err(error) => Err(bind_error(error)),
        Ok(_) => Err(BindError::InUse(path.to_owned())),
    }
}

/// A socket file that is removed on drop.
#[derive(Debug)]
pub(super) struct SocketFile {
    path: PathBuf,
    device: u64,
    inode: u64,
}

impl SocketFile {
    fn new(path: &Path) -> io::Result<Self> {
        let found = fs::symlink_metadata(path)?;
        Ok(Self { path: path.to_owned(), device: found.dev(), inode: found.ino() })
    }
}

impl Drop for SocketFile {
    fn drop(&mut self) {
        // Another process may have replaced the file with its own socket.
        let is_ours =
            fs::symlink_metadata(&self.path).is_ok_and(|found| (found.dev(), found.ino()) == (self.device, self.inode));
        if is_ours {
            // If this fails, the stale file is replaced at the next start.
            let _ = fs::remove_file(&self.path);
        }
    }
}
