//! A web server behind the replicas' proxies, and clients that call it through them.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use axum::Router;
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio::task::JoinSet;

use crate::program::http::{self, client};
use crate::util::backoff::sleep;

/// The time that the server works on each request.
const WORK: Duration = Duration::from_millis(5);
const CLIENTS: usize = 8;

/// Starts the server, which runs until the demo ends, and returns its address.
pub(super) fn start_app() -> io::Result<SocketAddr> {
    let listener = http::bind_tcp((Ipv4Addr::LOCALHOST, 0).into()).map_err(io::Error::other)?;
    let address = listener.local_addr().ok_or(io::ErrorKind::AddrNotAvailable)?;
    tokio::spawn(http::serve(listener, Router::new().fallback(|| sleep(WORK)), std::future::pending()));
    Ok(address)
}

/// Clients that send POST requests without a pause, and never retry.
pub(super) struct Load {
    /// The numbers of finished and of failed requests.
    counts: watch::Receiver<(usize, usize)>,
    _clients: JoinSet<()>,
}

impl Load {
    pub(super) fn start(proxy_ports: &[u16]) -> Self {
        let (sender, counts) = watch::channel((0, 0));
        let mut clients = JoinSet::new();
        for port in proxy_ports.iter().copied().cycle().take(CLIENTS) {
            let sender = sender.clone();
            clients.spawn(async move {
                loop {
                    let has_failed = post(port).await.is_none();
                    sender.send_modify(|(all, failed)| {
                        *all += 1;
                        *failed += usize::from(has_failed);
                    });
                }
            });
        }
        Self { counts, _clients: clients }
    }

    /// Waits for `count` more requests, and returns the numbers of finished and of failed requests.
    pub(super) async fn more(&mut self, count: usize) -> (usize, usize) {
        let goal = self.counts.borrow().0 + count;
        let _ = self.counts.wait_for(|(all, _)| *all >= goal).await;
        *self.counts.borrow()
    }
}

/// The limit of a response's body, which the demo's app leaves empty and the proxy fills with one line.
const MAX_RESPONSE_BYTES: usize = 1024;

async fn post(port: u16) -> Option<()> {
    let connection = TcpStream::connect((Ipv4Addr::LOCALHOST, port)).await.ok()?;
    let request = client::request(client::Method::POST, "demo", Default::default());
    let response = client::send(connection, request, client::ReadBody::AtMost(MAX_RESPONSE_BYTES));
    response.await.ok()?.status.is_success().then_some(())
}
