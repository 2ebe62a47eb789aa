//! Parses the flags of the proxy.

use std::net::{IpAddr, SocketAddr};
use std::num::NonZeroU16;

use crate::cli::ProxyArgs;
use crate::config::error::ValueError;
use crate::config::error_list::ConfigErrors;
use crate::config::value;
use crate::input::typed;
use crate::proxy::{Port, Protocol, Settings};

const DEFAULT_PEER_PORT: u16 = 9798;
const MAX_CONNECTIONS: u32 = 1_000_000;

/// Returns the proxy's settings, or `None` if it is off or they are invalid.
pub(super) fn settings(args: &ProxyArgs, errors: &mut ConfigErrors) -> Option<Settings> {
    let max = value::count(&args.proxy_max_connections).and_then(|max| match max {
        0 => Err(ValueError::TooSmall("1")),
        1..=MAX_CONNECTIONS => Ok(max as usize),
        _ => Err(ValueError::TooLarge),
    });
    let max_connections = errors.check("--proxy-max-connections", max);
    let peer = match &args.peer_address {
        None if args.proxy.is_empty() => return None,
        None => Err(ValueError::Invalid(
            "is required with --proxy: set it to the IP at which other replicas reach this one",
        )),
        Some(_) if args.proxy.is_empty() => {
            Err(ValueError::Invalid("has no effect without --proxy: set both or neither"))
        }
        Some(text) => peer_address(text),
    };
    let peer_address = errors.check("--peer-address", peer);
    let own_ip = peer_address.map_or(IpAddr::from([0; 4]), |address| address.ip());
    let lists: Vec<&str> = args.proxy.iter().filter_map(|list| errors.check("--proxy", value::plain(list))).collect();
    let items = lists.into_iter().flat_map(typed::items);
    let ports: Vec<Port> = items.filter_map(|item| errors.check("--proxy", port(item, own_ip))).collect();
    let is_own = |app: SocketAddr| {
        let is_local = app.ip().is_loopback() || app.ip() == own_ip;
        let listens = |port: &Port| port.number == app.port() && port.address.map_or(is_local, |ip| ip == app.ip());
        ports.iter().any(listens) || Some(app) == peer_address
    };
    if ports.iter().any(|port| is_own(port.app)) {
        errors
            .add("--proxy", ValueError::Invalid("leads back to the proxy: give the app and the proxy different ports"));
    }
    if ports.iter().enumerate().any(|(at, port)| ports[..at].iter().any(|other| other.app.port() == port.app.port())) {
        errors.add(
            "--proxy",
            ValueError::Invalid("names one port of the app twice: replicas match ports by that number"),
        );
    }
    if ports.is_empty() && !args.proxy.is_empty() && errors.has_none_of(&["--proxy"]) {
        errors.add("--proxy", ValueError::Empty);
    }
    Some(Settings { ports, peer_address: peer_address?, max_connections: max_connections? })
}

fn peer_address(text: &str) -> Result<SocketAddr, ValueError> {
    let text = value::plain(text)?;
    let address = ip(text).map(|ip| (Some(ip), DEFAULT_PEER_PORT)).or_else(|| endpoint(text));
    match address {
        Some((Some(ip), port)) if !ip.is_unspecified() => Ok(SocketAddr::new(ip, port)),
        _ => Err(ValueError::Invalid("must be the IP[:PORT] at which other replicas reach this one, such as 10.0.0.7")),
    }
}

fn port(text: &str, own_ip: IpAddr) -> Result<Port, ValueError> {
    let parse = || {
        let (protocol, sides) = text.split_once(':')?;
        let protocol = Protocol::ALL.into_iter().find(|known| known.as_str().eq_ignore_ascii_case(protocol.trim()))?;
        let (listen, app) = sides.split_once('=')?;
        let ((address, number), (app_ip, app_port)) = (endpoint(listen)?, endpoint(app)?);
        Some(Port { protocol, address, number, app: SocketAddr::new(app_ip.unwrap_or(own_ip), app_port) })
    };
    parse().ok_or(ValueError::Invalid("must be http or tcp, the proxy's [IP:]PORT and the app's, as in http:9080=8080"))
}

/// Parses `[IP:]PORT`.
fn endpoint(text: &str) -> Option<(Option<IpAddr>, u16)> {
    let (host, port) = text.trim().rsplit_once(':').unwrap_or(("", text.trim()));
    let is_ambiguous = host.contains(':') && !host.starts_with('[');
    let ip = if host.is_empty() { None } else { Some(ip(host).filter(|_| !is_ambiguous)?) };
    Some((ip, port.parse::<NonZeroU16>().ok()?.get()))
}

/// Parses an IP address. Brackets are allowed for IPv4 too, so that one manifest suits both families.
fn ip(text: &str) -> Option<IpAddr> {
    text.strip_prefix('[').and_then(|text| text.strip_suffix(']')).unwrap_or(text).parse().ok()
}
