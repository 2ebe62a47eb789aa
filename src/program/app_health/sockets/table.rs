//! The kernel's socket tables, and their entries.

use std::net::{IpAddr, SocketAddr};

/// A transport protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Protocol {
    Tcp,
    Udp,
}

/// The sockets of one protocol and address family.
#[derive(Clone, Copy, Debug)]
pub(super) struct Table {
    pub(super) protocol: Protocol,
    pub(super) is_ipv6: bool,
}

impl Table {
    pub(super) const TCP: Self = Self { protocol: Protocol::Tcp, is_ipv6: false };
    pub(super) const TCP6: Self = Self { protocol: Protocol::Tcp, is_ipv6: true };
    const UDP: Self = Self { protocol: Protocol::Udp, is_ipv6: false };
    const UDP6: Self = Self { protocol: Protocol::Udp, is_ipv6: true };
    pub(super) const ALL: [Self; 4] = [Self::TCP, Self::TCP6, Self::UDP, Self::UDP6];

    /// Returns the position in [`Self::ALL`].
    pub(super) fn index(self) -> usize {
        2 * usize::from(self.protocol == Protocol::Udp) + usize::from(self.is_ipv6)
    }

    /// Returns the name of the table's file in `/proc/self/net`.
    pub(super) fn name(self) -> &'static str {
        ["tcp", "tcp6", "udp", "udp6"][self.index()]
    }

    /// Returns the state of a socket that waits for clients: `TCP_LISTEN`, or `TCP_CLOSE` for unconnected UDP.
    pub(super) const fn listening_state(self) -> u8 {
        match self.protocol {
            Protocol::Tcp => 10,
            Protocol::Udp => 7,
        }
    }

    /// Reads an address of this table's family from the start of `bytes`.
    pub(super) fn ip(self, bytes: &[u8]) -> Option<IpAddr> {
        if self.is_ipv6 {
            bytes.first_chunk::<16>().copied().map(IpAddr::from)
        } else {
            bytes.first_chunk::<4>().copied().map(IpAddr::from)
        }
    }
}

/// A socket that waits for clients. A restarted app has another inode.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Listener {
    pub(crate) address: SocketAddr,
    pub(super) inode: u64,
}
