//! Finds out whether the app accepts connections on any of its proxied ports.
//!
//! The kernel's list of listeners and the gate's own connections usually show that. A probe is the last resort, because
//! an app may log a connection without a request, or count it as a failed login.

use std::io::ErrorKind;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use tokio::net::TcpStream;
use tokio::time::timeout;
use tracing::debug;

use super::blocking::BlockingCall;
use super::cause::Refused;
use super::sockets::{self, Listener};
use crate::clock::{self, Moment};
use crate::program::proxy::{GateSwitch, Port};
use crate::util::backoff::sleep;

/// The interval between probes, and the timeout of one.
const PROBE_INTERVAL: Duration = Duration::from_millis(250);
/// The shortest interval between two inspections, however many connections are refused.
const MIN_INTERVAL: Duration = Duration::from_millis(10);
const LOCALHOST: [IpAddr; 2] = [IpAddr::V4(Ipv4Addr::LOCALHOST), IpAddr::V6(Ipv6Addr::LOCALHOST)];

/// The app's proxied ports.
pub(super) struct ProxiedPorts {
    ports: Vec<Port>,
    gate: Arc<GateSwitch>,
    call: BlockingCall,
    /// The app's listeners at the last inspection. An app on another host or behind NAT has none here.
    listeners: Vec<Listener>,
    /// The time of the last probe that was refused on every port.
    probe_refused_at: Option<Moment>,
}

impl ProxiedPorts {
    pub(super) fn new(ports: Vec<Port>, gate: Arc<GateSwitch>) -> Self {
        Self { ports, gate, call: BlockingCall::default(), listeners: Vec::new(), probe_refused_at: None }
    }

    /// Returns an error if the app refuses connections on every port.
    pub(super) async fn inspect(&mut self) -> Result<(), Refused> {
        let all = self.call.run(sockets::listeners).await.unwrap_or_else(|err| {
            debug!(%err, "cannot list the listening sockets");
            Vec::new()
        });
        let addresses: Vec<SocketAddr> = self.ports.iter().map(|port| port.app).collect();
        // A refusal counts for more than a listener, which a firewall or IPV6_V6ONLY can make unreachable.
        let candidates: Vec<SocketAddr> =
            addresses.iter().copied().filter(|app| !self.gate.has_refused(*app)).collect();
        self.listeners = all.iter().filter(|found| candidates.iter().any(|app| found.accepts(*app))).cloned().collect();
        if !self.listeners.is_empty() || self.probe(&candidates).await {
            return Ok(());
        }
        let on_localhost = all.iter().map(|listener| listener.address).find(|address| self.is_misplaced(*address));
        Err(Refused { addresses, on_localhost })
    }

    /// Waits until the app of the last inspection has exited or has closed its ports.
    pub(super) async fn closed(&mut self, interval: Duration) {
        let mut probed_at = clock::now();
        loop {
            sleep(MIN_INTERVAL).await;
            let is_refused = timeout(interval, self.gate.refusal()).await.is_ok();
            if self.listeners.is_empty() {
                // Only probes can see this app, and the refusal may be that of an unused port.
                if !is_refused || clock::now().since(probed_at) < PROBE_INTERVAL {
                    continue;
                }
                probed_at = clock::now();
            } else if !is_refused && self.is_first_listener_open().await {
                continue;
            }

            let before = self.listeners.clone();
            let is_open = self.inspect().await.is_ok();
            let is_same_app = before.is_empty() || before.iter().any(|listener| self.listeners.contains(listener));
            if !is_open || !is_same_app {
                return;
            }
        }
    }

    async fn is_first_listener_open(&mut self) -> bool {
        let Some(listener) = self.listeners.first().cloned() else { return false };
        // The inspection that follows an error logs it.
        self.call.run(move || listener.is_open()).await.unwrap_or(false)
    }

    /// Returns false if all these addresses refuse a connection. A timeout does not count, because overload causes it.
    async fn probe(&mut self, addresses: &[SocketAddr]) -> bool {
        if self.probe_refused_at.is_some_and(|at| clock::now().since(at) < PROBE_INTERVAL) {
            return false;
        }
        for address in addresses {
            let connected = timeout(PROBE_INTERVAL, TcpStream::connect(address)).await;
            if !matches!(connected, Ok(Err(err)) if err.kind() == ErrorKind::ConnectionRefused) {
                return true;
            }
        }
        self.probe_refused_at = Some(clock::now());
        false
    }

    /// Returns true for a listener that is bound to localhost instead of the app's address.
    fn is_misplaced(&self, listener: SocketAddr) -> bool {
        let is_own = |port: &Port| port.number == listener.port();
        let is_meant = |port: &Port| port.app.port() == listener.port() && port.app != listener;
        LOCALHOST.contains(&listener.ip()) && self.ports.iter().any(is_meant) && !self.ports.iter().any(is_own)
    }
}
