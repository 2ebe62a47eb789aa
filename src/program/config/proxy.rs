//! Parses the flags of the proxy.

use std::net::SocketAddr;
use std::time::Duration;

use crate::input::user_text;
use crate::program::cli::ProxyArgs;
use crate::program::config::error::ValueError;
use crate::program::config::error_list::ConfigErrors;
use crate::program::config::proxy_port::{self, Side};
use crate::program::config::value;
use crate::program::proxy::{ForwardedFor, Port, Protocol, Settings};
use redleader_core::timing::Timing;

const DEFAULT_PEER_PORT: u16 = 9798;
const MAX_CONNECTIONS: u32 = 1_000_000;
const MAX_TIME: Duration = Duration::from_hours(24);
const FORWARDED_FOR: [(&str, ForwardedFor); 2] = [("append", ForwardedFor::Append), ("keep", ForwardedFor::Keep)];
const NEEDS_PROXY: &str = "has no effect without --proxy: set both or neither";

/// Returns the proxy's settings, or `None` if it is off or they are invalid.
pub(super) fn settings(
    args: &ProxyArgs,
    timing: Option<&Timing>,
    routing_delay: Option<Duration>,
    errors: &mut ConfigErrors,
) -> Option<Settings> {
    let max = value::count(&args.proxy_max_connections).and_then(|max| match max {
        0 => Err(ValueError::TooSmall("1")),
        1..=MAX_CONNECTIONS => Ok(max as usize),
        _ => Err(ValueError::TooLarge),
    });
    let max_connections = errors.check("--proxy-max-connections", max);
    let drain_timeout = errors.duration_up_to("--proxy-drain-timeout", args.proxy_drain_timeout.as_deref(), MAX_TIME);
    let forwarded_for = errors.check("--proxy-forwarded-for", value::choice(&args.proxy_forwarded_for, &FORWARDED_FOR));

    if args.proxy.is_empty() {
        if forwarded_for == Some(ForwardedFor::Keep) {
            errors.add("--proxy-forwarded-for", ValueError::Invalid(NEEDS_PROXY));
        }
        for (flag, value) in
            [("--peer-address", &args.peer_address), ("--proxy-drain-timeout", &args.proxy_drain_timeout)]
        {
            if value.is_some() {
                errors.add(flag, ValueError::Invalid(NEEDS_PROXY));
            }
        }
        return None;
    }

    if args.proxy.iter().any(|list| value::switch(list).is_ok()) {
        let remedy = "must list ports such as http:9080=8080, not on or off: unset it and --peer-address for no proxy";
        errors.add("--proxy", ValueError::Invalid(remedy));
        return None;
    }

    let peer_address = errors.check("--peer-address", peer_address(args.peer_address.as_deref()));
    // Without a valid peer address, the entries are still checked.
    let ports = ports(&args.proxy, peer_address.unwrap_or(SocketAddr::from(([0; 4], 0))), errors);
    Some(Settings {
        ports: ports?,
        peer_address: peer_address?,
        max_connections: max_connections?,
        drain_timeout: drain_timeout.or(timing.map(Timing::stop_timeout))?,
        write_timeout: None,
        routing_delay: routing_delay?,
        forwarded_for: forwarded_for?,
    })
}

/// Parses `--routing-delay`, which `drain --handover` also needs without the proxy.
pub(super) fn routing_delay(args: &ProxyArgs, errors: &mut ConfigErrors) -> Option<Duration> {
    errors.duration_up_to("--routing-delay", Some(&args.routing_delay), MAX_TIME)
}

fn ports(lists: &[String], peer: SocketAddr, errors: &mut ConfigErrors) -> Option<Vec<Port>> {
    const FLAG: &str = "--proxy";

    let lists: Vec<&str> = lists.iter().filter_map(|list| errors.check(FLAG, value::plain(list))).collect();
    let of_entry = |index: usize| move |err| ValueError::ProxyPort { position: index + 1, err };
    let mut ports = Vec::new();
    for (index, entry) in lists.into_iter().flat_map(user_text::items).enumerate() {
        ports.extend(errors.check(FLAG, proxy_port::parse(entry, peer.ip()).map_err(of_entry(index))));
    }

    // After an invalid entry, the positions of the others would be wrong.
    if !errors.has_none_of(&[FLAG]) {
        return None;
    }
    if ports.is_empty() {
        errors.add(FLAG, ValueError::Empty);
    }

    for (index, port) in ports.iter().enumerate() {
        errors.check(FLAG, proxy_port::check_among(&ports, index, peer).map_err(of_entry(index)));
        // An HTTP app can tell remote clients by `X-Forwarded-For`.
        let is_public = port.address.is_none_or(|ip| !ip.is_loopback()) && !peer.ip().is_loopback();
        if port.protocol == Protocol::Tcp && port.app.ip().is_loopback() && is_public {
            let risk =
                "remote clients reach the app from a loopback address: make sure that it does not trust that one";
            errors.warn(format!("{FLAG}: through port {}, {risk}", port.number));
        }
    }
    Some(ports)
}

fn peer_address(text: Option<&str>) -> Result<SocketAddr, ValueError> {
    let missing = "is required with --proxy: set it to the IP at which other replicas reach this one";
    let text = value::plain(text.ok_or(ValueError::Invalid(missing))?)?;
    let with_default_port = proxy_port::ip(text).map(|ip| (Some(ip), DEFAULT_PEER_PORT));
    match with_default_port.or_else(|| proxy_port::endpoint(text, Side::Proxy).ok()) {
        Some((Some(ip), port)) if !ip.is_unspecified() => Ok(SocketAddr::new(ip, port)),
        _ => Err(ValueError::Invalid("must be the IP[:PORT] at which other replicas reach this one, such as 10.0.0.7")),
    }
}
