//! Reads the open ports of this network namespace from /proc/self/net.
//!
//! Unlike a connection attempt, this finds UDP ports and ports on any address, and is invisible to the app.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader};
use std::net::{IpAddr, SocketAddr};

/// The state code of a listening TCP socket.
const LISTENING: &str = "0A";
/// The state code of an unconnected UDP socket.
const UNCONNECTED: &str = "07";
/// The read buffer size, about one line. The kernel scans all of the host's connections until the buffer is full, so a
/// larger buffer is slower.
const BUFFER: usize = 128;

/// Returns the ports that other processes listen on, and stops reading as soon as they satisfy `is_enough`.
///
/// Linux lists listeners first, so an open port is found quickly. gVisor lists sockets in random order, so a port
/// counts as closed only after every table was read to its end.
pub(crate) fn open_ports(is_enough: impl Fn(&BTreeSet<u16>) -> bool) -> io::Result<BTreeSet<u16>> {
    let links = fs::read_dir("/proc/self/fd")?.filter_map(|file| fs::read_link(file.ok()?.path()).ok());
    let own: BTreeSet<String> = links.map(|link| link.to_string_lossy().into_owned()).collect();
    let mut ports = BTreeSet::new();
    for (table, open) in [("tcp", LISTENING), ("tcp6", LISTENING), ("udp", UNCONNECTED), ("udp6", UNCONNECTED)] {
        for line in lines(table)? {
            let line = line?;
            let Some((address, state, inode)) = parse(&line) else { continue };
            if state == open && !own.contains(&format!("socket:[{inode}]")) {
                ports.insert(address.port());
            }
            if is_enough(&ports) {
                return Ok(ports);
            }
        }
    }
    Ok(ports)
}

/// A listening TCP socket. A restarted app has another inode.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Listener {
    pub(super) address: SocketAddr,
    inode: String,
}

impl Listener {
    /// Returns true if the socket is bound to this address, or to all addresses of its family.
    pub(super) fn accepts(&self, to: SocketAddr) -> bool {
        let ip = self.address.ip().to_canonical();
        let is_wildcard = ip.is_unspecified() && (ip.is_ipv6() || to.is_ipv4());
        self.address.port() == to.port() && (is_wildcard || ip == to.ip())
    }

    /// Returns true if the socket still listens. This reads no further than its line.
    pub(super) fn is_open(&self) -> io::Result<bool> {
        let table = if self.address.is_ipv4() { "tcp" } else { "tcp6" };
        for listener in listeners_in(table)? {
            if listener? == *self {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

/// Returns the listening TCP sockets. It skips the connections, of which a proxy has thousands, and can therefore miss
/// a listener on gVisor.
pub(super) fn listeners() -> io::Result<Vec<Listener>> {
    listeners_in("tcp")?.chain(listeners_in("tcp6")?).collect()
}

fn listeners_in(table: &str) -> io::Result<impl Iterator<Item = io::Result<Listener>>> {
    let listener = |line: String| {
        let (address, state, inode) = parse(&line)?;
        (state == LISTENING).then(|| Listener { address, inode: inode.to_owned() })
    };
    Ok(lines(table)?.map_while(move |line| line.map(listener).transpose()))
}

/// Returns the lines of a socket table, without its heading.
fn lines(table: &str) -> io::Result<impl Iterator<Item = io::Result<String>> + use<>> {
    let file = match File::open(format!("/proc/self/net/{table}")) {
        // The kernel has no IPv6 support.
        Err(err) if err.kind() == io::ErrorKind::NotFound && table.ends_with('6') => None,
        file => Some(file?),
    };
    Ok(file.into_iter().flat_map(|file| BufReader::with_capacity(BUFFER, file).lines().skip(1)))
}

/// Parses the local address, state and inode from a line of a socket table.
fn parse(line: &str) -> Option<(SocketAddr, &str, &str)> {
    let fields: Vec<&str> = line.split_whitespace().collect();
    let (ip, port) = fields.get(1)?.rsplit_once(':')?;
    let address = SocketAddr::new(parse_ip(ip)?, u16::from_str_radix(port, 16).ok()?);
    Some((address, fields.get(3)?, fields.get(9)?))
}

/// Parses an address that the kernel has printed as 32-bit numbers in the host's byte order.
fn parse_ip(hex: &str) -> Option<IpAddr> {
    let mut bytes = Vec::new();
    for start in (0..hex.len()).step_by(8) {
        bytes.extend(u32::from_str_radix(hex.get(start..start + 8)?, 16).ok()?.to_ne_bytes());
    }
    let ipv4 = <[u8; 4]>::try_from(&*bytes).map(IpAddr::from);
    ipv4.or_else(|_| <[u8; 16]>::try_from(&*bytes).map(IpAddr::from)).ok()
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use super::*;

    #[test]
    fn a_listener_accepts_only_its_own_addresses_and_is_not_mistaken_for_its_successor() {
        for (bound, accepted) in [("127.0.0.1", [true, false]), ("0.0.0.0", [true, true])] {
            let socket = TcpListener::bind((bound, 0)).unwrap();
            let address = socket.local_addr().unwrap();
            let listener = listeners().unwrap().into_iter().find(|found| found.address == address).unwrap();
            let accepts = |ip: [u8; 4]| listener.accepts((ip, address.port()).into());
            assert_eq!([[127, 0, 0, 1], [10, 0, 0, 7]].map(accepts), accepted, "{bound}");
            assert!(listener.is_open().unwrap());
            assert!(!Listener { inode: "0".to_owned(), ..listener }.is_open().unwrap());
        }
    }
}
