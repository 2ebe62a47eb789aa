//! The proxy's settings.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use redleader_core::labels;

labels! {
    /// The protocol of a proxy port. It is declared, because guessing stalls protocols where the server speaks first.
    pub enum Protocol {
        /// HTTP/1.1, where the gate admits each request.
        Http = "http",
        /// Any protocol, where the gate admits each connection.
        Tcp = "tcp",
    }
}

/// A proxy port, and the port of the app behind it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Port {
    /// The protocol.
    pub protocol: Protocol,
    /// The address to listen on, or `None` for all addresses.
    pub address: Option<IpAddr>,
    /// The port to listen on.
    pub number: u16,
    /// The app's address.
    pub app: SocketAddr,
}

impl Port {
    /// Returns the address that the port listens on.
    pub(super) fn listen_address(self) -> SocketAddr {
        SocketAddr::new(self.address.unwrap_or(Ipv4Addr::UNSPECIFIED.into()), self.number)
    }
}

/// The settings from the `--proxy` flags.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Settings {
    /// The proxy ports, of which there is at least one.
    pub ports: Vec<Port>,
    /// The address at which other replicas reach this one.
    pub peer_address: SocketAddr,
    /// The maximum number of accepted connections.
    pub max_connections: usize,
}
