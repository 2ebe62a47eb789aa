//! Parses the entries of `--proxy`, and the addresses in them.

use std::net::{IpAddr, SocketAddr};
use std::num::NonZeroU16;

use thiserror::Error;

use crate::program::proxy::{Port, Protocol};

/// The side of an entry's `=`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum Side {
    /// The address to listen on.
    #[error("the proxy")]
    Proxy,
    /// The address to connect to.
    #[error("the app")]
    App,
}

/// An error in one entry. It repeats only numbers, because the text may be a misplaced secret.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum PortError {
    /// The entry is a URL.
    #[error("is a URL: write the protocol, the proxy's port and the app's, as in http:9080=8080")]
    Url,
    /// The entry has only one port.
    #[error("has only the port {0}: write the protocol, a free port for the proxy and the app's, as in http:9080={0}")]
    OnePort(u16),
    /// The entry has no recognisable form.
    #[error("must be http or tcp, the proxy's [IP:]PORT and the app's, as in http:9080=8080")]
    Form,
    /// The entry begins with an address.
    #[error("has no protocol: begin it with http: or tcp:")]
    NoProtocol,
    /// The protocol is unknown.
    #[error("has an unknown protocol: use http for plain HTTP/1.1, and tcp for gRPC, HTTP/2, TLS and anything else")]
    Protocol,
    /// A host is not an IP address.
    #[error("has no IP address before the port of {0}: leave the host out, or write it like 10.0.0.7 or [fd00::7]")]
    Host(Side),
    /// A port is not a number.
    #[error("has an invalid port for {0}: use a number from 1 to 65535, as in http:9080=8080")]
    Number(Side),
    /// The app's address is one of the proxy's own.
    #[error("leads back to the proxy on port {0}: give the app and the proxy different ports")]
    Loop(u16),
    /// An earlier entry has the same port of the app.
    #[error("names the app's port {0} again: list each port once, because replicas match ports by that number")]
    SameApp(u16),
    /// An earlier entry or the peer port listens on the same address.
    #[error("listens on port {0}, as does another entry or --peer-address: give each its own port")]
    SameListener(u16),
}

/// Parses `PROTOCOL:[IP:]PORT=[IP:]PORT`. The app's default address is `own_ip`.
pub(super) fn parse(text: &str, own_ip: IpAddr) -> Result<Port, PortError> {
    if text.contains("://") {
        return Err(PortError::Url);
    }
    let Some((left, app)) = text.split_once('=') else {
        let last = text.rsplit(':').next().and_then(|last| last.trim().parse().ok());
        return Err(last.map_or(PortError::Form, PortError::OnePort));
    };
    if endpoint(left, Side::Proxy).is_ok() {
        return Err(PortError::NoProtocol);
    }
    let (protocol, listen) = left.split_once(':').ok_or(PortError::Form)?;
    let protocol = Protocol::ALL.into_iter().find(|known| known.as_str().eq_ignore_ascii_case(protocol.trim()));
    let protocol = protocol.ok_or(PortError::Protocol)?;
    let (address, number) = endpoint(listen, Side::Proxy)?;
    let (app_ip, app_port) = endpoint(app, Side::App)?;
    let app = SocketAddr::new(app_ip.unwrap_or(own_ip), app_port);
    Ok(Port { protocol, address, number, app, is_app_ip_given: app_ip.is_some() })
}

/// Checks the entry at this index against the others and the peer address.
pub(super) fn check_among(ports: &[Port], index: usize, peer: SocketAddr) -> Result<(), PortError> {
    let Port { address, number, app, .. } = ports[index];
    let is_local = app.ip().is_loopback() || app.ip() == peer.ip();
    let listens_at_app = |port: &Port| port.number == app.port() && port.address.map_or(is_local, |ip| ip == app.ip());
    if app == peer || ports.iter().any(listens_at_app) {
        return Err(PortError::Loop(app.port()));
    }
    let earlier = &ports[..index];
    if earlier.iter().any(|other| other.app.port() == app.port()) {
        return Err(PortError::SameApp(app.port()));
    }
    let mut listeners =
        earlier.iter().map(|other| (other.address, other.number)).chain([(Some(peer.ip()), peer.port())]);
    if listeners.any(|(ip, port)| port == number && (ip.is_none() || address.is_none() || ip == address)) {
        return Err(PortError::SameListener(number));
    }
    Ok(())
}

/// Parses `[IP:]PORT`.
pub(super) fn endpoint(text: &str, side: Side) -> Result<(Option<IpAddr>, u16), PortError> {
    let (host, port) = text.trim().rsplit_once(':').unwrap_or(("", text.trim()));
    let port = port.parse::<NonZeroU16>().map_err(|_| PortError::Number(side))?.get();
    if host.is_empty() {
        return Ok((None, port));
    }

    let is_ambiguous = host.contains(':') && !host.starts_with('[');
    if is_ambiguous {
        return Err(PortError::Host(side));
    }
    let ip = ip(host).ok_or(PortError::Host(side))?;
    Ok((Some(ip), port))
}

/// Parses an IP address. Brackets are allowed for IPv4 too, so that one manifest suits both families.
pub(super) fn ip(text: &str) -> Option<IpAddr> {
    text.strip_circumfix('[', ']').unwrap_or(text).parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    const PEER: SocketAddr = SocketAddr::new(IpAddr::V4(std::net::Ipv4Addr::new(10, 0, 0, 7)), 9798);

    #[test]
    fn each_mistake_in_an_entry_has_its_own_error() {
        for (text, expected) in [
            ("8080", PortError::OnePort(8080)),
            ("http:8080", PortError::OnePort(8080)),
            ("http://localhost:8080", PortError::Url),
            ("http:9080=http://localhost:8080", PortError::Url),
            ("9080=8080", PortError::NoProtocol),
            ("[::1]:9080=8080", PortError::NoProtocol),
            ("grpc:9080=8080", PortError::Protocol),
            ("http:9080=localhost:8080", PortError::Host(Side::App)),
            ("http:::1:9080=8080", PortError::Host(Side::Proxy)),
            ("http:0=8080", PortError::Number(Side::Proxy)),
            ("http:9080=web", PortError::Number(Side::App)),
            ("http", PortError::Form),
        ] {
            assert_eq!(parse(text, PEER.ip()), Err(expected), "{text}");
        }
    }

    #[test]
    fn entries_must_not_share_a_port_or_lead_back_to_the_proxy() {
        for (second, expected) in [
            ("tcp:9081=8081", Ok(())),
            ("tcp:127.0.0.1:8081=10.0.0.7:8081", Ok(())),
            ("tcp:9081=8080", Err(PortError::SameApp(8080))),
            ("tcp:127.0.0.1:9080=8081", Err(PortError::SameListener(9080))),
            ("tcp:9798=8081", Err(PortError::SameListener(9798))),
            ("tcp:9081=127.0.0.1:9080", Err(PortError::Loop(9080))),
            ("tcp:9081=9798", Err(PortError::Loop(9798))),
        ] {
            let ports = ["http:9080=8080", second].map(|text| parse(text, PEER.ip()).unwrap());
            assert_eq!(check_among(&ports, 1, PEER), expected, "{second}");
        }
    }
}
