//! The proxy's settings.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::time::Duration;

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

/// The handling of an `X-Forwarded-For` header that a request already has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ForwardedFor {
    /// Add the client's address to it.
    Append,
    /// Leave it unchanged.
    Keep,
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
    /// True if the entry names the app's IP, which the proxy then uses as written.
    pub is_app_ip_given: bool,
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
    /// The time for which a step-down waits for requests in flight.
    pub drain_timeout: Duration,
    /// The time for which a planned handover waits for a request with an unsafe method, or `None` in a wrapper.
    pub write_timeout: Option<Duration>,
    /// The time that Services and load balancers need to stop sending connections to this replica.
    pub routing_delay: Duration,
    /// The handling of an existing `X-Forwarded-For` header.
    pub forwarded_for: ForwardedFor,
}

/// The limits of the time for which a request is held.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct HoldLimits {
    /// The limit that covers a failover, or a handover with its drain and the stop of CMD.
    pub handover: Duration,
    /// The time that is added once, if the leader reports that its app is starting.
    pub start: Duration,
    /// The time for which a stopping replica waits for its connections.
    pub at_stop: Duration,
    /// The lock's TTL, within which any other replica takes a free lock.
    pub ttl: Duration,
}
