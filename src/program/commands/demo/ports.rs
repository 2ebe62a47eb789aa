//! Finds free loopback ports for the demo's processes.

use std::io;
use std::iter::Cycle;
use std::net::{Ipv4Addr, TcpListener};
use std::ops::Range;

/// The ports for the Redis nodes and the proxies. They are below the ephemeral range, in which a client that connects
/// to a dead server's port can end up connected to itself.
const PORTS: Range<u16> = 30_100..32_700;

/// A search that continues where it has stopped, because a port stays free until the process that got it has started.
pub(super) struct FreePorts(Cycle<Range<u16>>);

impl FreePorts {
    /// Starts at a random port, so that concurrent demos rarely collide.
    pub(super) fn new() -> io::Result<Self> {
        let start = usize::from(u16::from_ne_bytes(crate::util::random::bytes()?)) % PORTS.len();
        let mut ports = PORTS.cycle();
        ports.nth(start);
        Ok(Self(ports))
    }

    /// Returns the next `count` free ports.
    pub(super) fn take(&mut self, count: usize) -> io::Result<Vec<u16>> {
        let is_free = |port: &u16| TcpListener::bind((Ipv4Addr::LOCALHOST, *port)).is_ok();
        let ports: Vec<u16> = self.0.by_ref().take(PORTS.len()).filter(is_free).take(count).collect();
        if ports.len() == count { Ok(ports) } else { Err(io::ErrorKind::AddrInUse.into()) }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn a_port_that_is_not_bound_yet_is_not_returned_again() {
        let mut search = FreePorts::new().unwrap();
        let ports: BTreeSet<u16> = (0..100).flat_map(|_| search.take(2).unwrap()).collect();
        assert_eq!(ports.len(), 200);
    }
}
