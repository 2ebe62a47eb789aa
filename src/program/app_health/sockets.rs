//! Reads the open ports of this network namespace from the kernel.
//!
//! Unlike a connection attempt, this finds UDP ports and ports on any address, and is invisible to the app.

mod procfs;
mod sock_diag;
mod table;

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::{fs, io};

use rustix::io::Errno;
use tracing::{debug, info};

pub(super) use table::Listener;
use table::Table;

/// The errors with which a kernel or a sandbox rejects sock_diag for the life of the process. gVisor lacks it, a
/// protocol's module may be missing, and seccomp or a security module may forbid it.
const LASTING_ERRORS: [Errno; 7] = [
    Errno::PERM,
    Errno::ACCESS,
    Errno::NOENT,
    Errno::NOSYS,
    Errno::AFNOSUPPORT,
    Errno::PROTONOSUPPORT,
    Errno::OPNOTSUPP,
];

/// True for each table of [`Table::ALL`] that has had such an error. Each further try could add to an audit log.
static IS_REJECTED: [AtomicBool; Table::ALL.len()] = [const { AtomicBool::new(false) }; Table::ALL.len()];

/// Returns the ports that other processes listen on, and stops reading as soon as they satisfy `is_enough`.
///
/// gVisor lists sockets in random order, so a port counts as closed only after every table was read to its end.
pub(crate) fn open_ports(is_enough: impl Fn(&BTreeSet<u16>) -> bool) -> io::Result<BTreeSet<u16>> {
    let links = fs::read_dir("/proc/self/fd")?.filter_map(|file| fs::read_link(file.ok()?.path()).ok());
    let own: BTreeSet<String> = links.map(|link| link.to_string_lossy().into_owned()).collect();

    let mut ports = BTreeSet::new();
    for table in Table::ALL {
        for socket in sockets(table)? {
            if let Some(Listener { address, inode }) = socket?
                && !own.contains(&format!("socket:[{inode}]"))
            {
                ports.insert(address.port());
            }
            if is_enough(&ports) {
                return Ok(ports);
            }
        }
    }
    Ok(ports)
}

impl Listener {
    /// Returns true if the socket is bound to this address, or to all addresses of its family.
    pub(super) fn accepts(&self, to: SocketAddr) -> bool {
        let ip = self.address.ip().to_canonical();
        let is_wildcard = ip.is_unspecified() && (ip.is_ipv6() || to.is_ipv4());
        self.address.port() == to.port() && (is_wildcard || ip == to.ip())
    }

    /// Returns true if the socket still listens.
    pub(super) fn is_open(&self) -> io::Result<bool> {
        let table = if self.address.is_ipv4() { Table::TCP } else { Table::TCP6 };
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
    listeners_in(Table::TCP)?.chain(listeners_in(Table::TCP6)?).collect()
}

/// Returns the listeners at the start of a TCP table, where Linux has all of them.
fn listeners_in(table: Table) -> io::Result<impl Iterator<Item = io::Result<Listener>>> {
    Ok(sockets(table)?.map_while(Result::transpose))
}

/// Returns a table's listeners, and `None` for each other socket that had to be read.
fn sockets(table: Table) -> io::Result<Box<dyn Iterator<Item = io::Result<Option<Listener>>>>> {
    let is_rejected = &IS_REJECTED[table.index()];
    if !is_rejected.load(Ordering::Relaxed) {
        match sock_diag::listeners(table) {
            Ok(listeners) => return Ok(Box::new(listeners.into_iter().map(|listener| Ok(Some(listener))))),
            Err(err) if !is_lasting(&err) => debug!(%err, "sock_diag failed: reading /proc/self/net"),
            // Another thread may have met the same error.
            Err(_) if is_rejected.swap(true, Ordering::Relaxed) => {}
            Err(err) => info!(kind = table.name(), reason = %err, "cannot use sock_diag: reading /proc/self/net"),
        }
    }

    Ok(Box::new(procfs::sockets(table)?))
}

fn is_lasting(err: &io::Error) -> bool {
    Errno::from_io_error(err).is_some_and(|errno| LASTING_ERRORS.contains(&errno))
}

#[cfg(test)]
mod tests {
    use std::net::{TcpListener, TcpStream, UdpSocket};

    use super::*;

    #[test]
    fn both_sources_find_the_same_listeners_and_no_connections() {
        // These need several parts of a dump.
        let tcp = Vec::from_iter((0..200).map(|_| TcpListener::bind("127.0.7.1:0").unwrap()));
        let _connection = TcpStream::connect(tcp[0].local_addr().unwrap()).unwrap();
        let _udp = UdpSocket::bind("127.0.7.1:0").unwrap();
        // These fail on a host without IPv6.
        let tcp6 = TcpListener::bind("[::ffff:127.0.7.1]:0");
        let udp6 = UdpSocket::bind("[::ffff:127.0.7.1]:0");
        let ours = |all: Vec<Listener>| {
            let bound = all.into_iter().filter(|found| found.address.ip().to_canonical().to_string() == "127.0.7.1");
            BTreeSet::from_iter(bound.map(|found| (found.address, found.inode)))
        };

        for (table, count) in Table::ALL.into_iter().zip([200, tcp6.iter().len(), 1, udp6.iter().len()]) {
            // A table that changes between two reads of /proc can lose a line, and other tests open sockets too.
            test_support::eventually("both sources agree", test_support::BRIEF, || {
                let asked = ours(sock_diag::listeners(table).unwrap());
                let read = ours(procfs::sockets(table).unwrap().filter_map(Result::unwrap).collect());
                (asked.len() == count && asked == read).then_some(())
            });
        }
    }

    #[test]
    fn a_listener_accepts_only_its_own_addresses_and_is_not_mistaken_for_its_successor() {
        for (bound, accepted) in [("127.0.0.1", [true, false]), ("0.0.0.0", [true, true])] {
            let socket = TcpListener::bind((bound, 0)).unwrap();
            let address = socket.local_addr().unwrap();
            let listener = listeners().unwrap().into_iter().find(|found| found.address == address).unwrap();
            let accepts = |ip: [u8; 4]| listener.accepts((ip, address.port()).into());
            assert_eq!([[127, 0, 0, 1], [10, 0, 0, 7]].map(accepts), accepted, "{bound}");
            assert!(listener.is_open().unwrap());
            assert!(!Listener { inode: 0, ..listener }.is_open().unwrap());
        }
    }
}
