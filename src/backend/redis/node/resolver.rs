//! DNS resolution of a node's host name.

use std::net::{IpAddr, SocketAddr, ToSocketAddrs as _};
use std::pin::pin;
use std::time::Duration;
use std::{io, mem};

use dns_lookup::{AddrFamily, AddrInfoHints, SockType, getaddrinfo};
use futures_util::FutureExt as _;
use tokio::task::{JoinHandle, spawn_blocking};
use tokio::time::timeout;
use tracing::debug;

use crate::backend::redis::error::Failure;
use redleader_core::reply::Kind;

/// The resolver for one host name. `getaddrinfo` cannot be cancelled, so a query that outlives its connect is reused by
/// the next one. An unresponsive DNS server therefore blocks at most three threads per node.
///
/// `getaddrinfo` queries both address families at once and sorts the addresses by reachability, but it waits for the
/// slower response for each search domain. A DNS server that drops queries for one family (usually AAAA) must not cost
/// the node's vote, so after a delay each family is also queried separately.
#[derive(Debug)]
pub(super) struct Resolver {
    both: Lookup,
    v4: Lookup,
    v6: Lookup,
    pub(super) fallback: Option<Fallback>,
}

/// The address to use if a lookup fails or is slow, unless an earlier slow lookup has a result by then.
#[derive(Clone, Copy, Debug)]
pub(super) struct Fallback {
    pub(super) address: SocketAddr,
    /// The longest wait for the lookup.
    pub(super) after: Duration,
}

impl Default for Resolver {
    fn default() -> Self {
        Self {
            both: Lookup::new(None),
            v4: Lookup::new(Some(AddrFamily::Inet)),
            v6: Lookup::new(Some(AddrFamily::Inet6)),
            fallback: None,
        }
    }
}

impl Resolver {
    /// Resolves `host`. Also accepts an IPv4-only result after `family_delay`, and an IPv6-only one after twice that.
    pub(super) async fn resolve(
        &mut self,
        host: &str,
        port: u16,
        family_delay: Duration,
    ) -> Result<Vec<SocketAddr>, Failure> {
        if let Ok(address) = host.parse::<IpAddr>() {
            return Ok(vec![SocketAddr::new(address, port)]);
        }

        let Some(Fallback { address, after }) = self.fallback else {
            return self.look_up(host, port, family_delay).await;
        };

        // A standby's last connect can be hours ago, so a result that came too late for it must not replace a lookup.
        let mut late = None;
        for lookup in [&mut self.v6, &mut self.v4, &mut self.both] {
            late = lookup.take_finished().await.or(late);
        }

        // Both separate queries have to start well within the shorter wait.
        let found = timeout(after, self.look_up(host, port, after / 4)).await;
        let found = found.unwrap_or_else(|_| Err(Failure::new(Kind::Dns, "the lookup is slow")));
        Ok(found.unwrap_or_else(|Failure { text, .. }| {
            debug!(host, text, "no DNS result: using the last known address");
            late.unwrap_or_else(|| vec![address])
        }))
    }

    async fn look_up(&mut self, host: &str, port: u16, family_delay: Duration) -> Result<Vec<SocketAddr>, Failure> {
        let found = self.first(host, port, family_delay).await?;
        for look_up in [&mut self.both, &mut self.v4, &mut self.v6] {
            look_up.is_late = true;
        }
        Ok(found)
    }

    async fn first(&mut self, host: &str, port: u16, family_delay: Duration) -> Result<Vec<SocketAddr>, Failure> {
        let mut both = pin!(self.both.ask(host, port));
        if let Ok(found) = timeout(family_delay, &mut both).await {
            return found;
        }

        // Try IPv4 first: on an IPv4-only network, a fast AAAA response must not become the whole result.
        let mut v4 = pin!(self.v4.ask(host, port).fuse());
        let without_v6 = async {
            tokio::select! {
                biased;
                found = &mut both => found,
                Ok(found) = &mut v4 => Ok(found),
            }
        };
        if let Ok(found) = timeout(family_delay, without_v6).await {
            return found;
        }

        tokio::select! {
            biased;
            found = &mut both => found,
            Ok(found) = &mut v4 => Ok(found),
            Ok(found) = self.v6.ask(host, port) => Ok(found),
        }
    }
}

/// A query for one address family, or for both.
#[derive(Debug)]
struct Lookup {
    family: Option<AddrFamily>,
    running: Option<JoinHandle<io::Result<Vec<SocketAddr>>>>,
    /// True if another query finished first. The result of this one may be stale by the next connect.
    is_late: bool,
}

impl Lookup {
    const fn new(family: Option<AddrFamily>) -> Self {
        Self { family, running: None, is_late: false }
    }

    /// Returns the addresses of a query that has outlived its connect, unless it failed or another one finished first.
    async fn take_finished(&mut self) -> Option<Vec<SocketAddr>> {
        let is_late = mem::take(&mut self.is_late);
        let Ok(Ok(found)) = self.running.take_if(|running| running.is_finished())?.await else { return None };
        if is_late || found.is_empty() { None } else { Some(found) }
    }

    async fn ask(&mut self, host: &str, port: u16) -> Result<Vec<SocketAddr>, Failure> {
        if let Some(found) = self.take_finished().await {
            return Ok(found);
        }

        // Repeat a query that has failed or gone stale since the last connect.
        let name = host.to_owned();
        let family = self.family;
        let running = self.running.get_or_insert_with(|| spawn_blocking(move || look_up(&name, port, family)));
        let found = running.await;
        self.running = None;

        match found {
            Ok(Ok(addresses)) if addresses.is_empty() => Err(Failure::new(Kind::Dns, "the name has no address")),
            Ok(Ok(addresses)) => Ok(addresses),
            Ok(Err(error)) => Err(Failure::new(Kind::Dns, error.to_string())),
            Err(error) => Err(Failure::new(Kind::Dns, error.to_string())),
        }
    }
}

fn look_up(name: &str, port: u16, family: Option<AddrFamily>) -> io::Result<Vec<SocketAddr>> {
    let Some(family) = family else { return Ok((name, port).to_socket_addrs()?.collect()) };
    let hints = AddrInfoHints { address: family.into(), socktype: SockType::Stream.into(), ..AddrInfoHints::default() };
    let with_port = |mut address: SocketAddr| {
        address.set_port(port);
        address
    };
    getaddrinfo(Some(name), None, Some(hints))?.map(|found| Ok(with_port(found?.sockaddr))).collect()
}
