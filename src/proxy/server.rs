//! Accepts connections on the proxy ports and the peer port.

use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use hyper::header::HeaderValue;
use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpListener;
use tokio::sync::Semaphore;
use tokio::time::timeout;

use super::greeting::{self, Greeting};
use super::http::{Client, HEAD_LIMIT};
use super::router::Router;
use super::settings::{Port, Protocol};
use super::socket::Socket;
use super::upstream::{Phase, reach};
use crate::backoff::sleep;
use crate::clock;

/// The pause after a failed `accept`, which usually means that file descriptors or memory have run out.
const ACCEPT_PAUSE: Duration = Duration::from_millis(10);

/// Serves a proxy port, or the peer port if `port` is `None`. Stops accepting while none of the `slots` is free.
pub(super) async fn accept(listener: TcpListener, port: Option<Port>, router: Arc<Router>, slots: Arc<Semaphore>) {
    let accepting = async {
        loop {
            let Ok((stream, from)) = listener.accept().await else {
                sleep(ACCEPT_PAUSE).await;
                continue;
            };
            let Ok(slot) = slots.clone().acquire_owned().await else { return };
            let (router, socket, counted) = (router.clone(), Socket::new(stream, slot, None), router.phase.subscribe());
            tokio::spawn(async move {
                router.context.metrics.connections.inc();
                match port {
                    Some(port) => serve_client(&router, socket, port, from).await,
                    None => Box::pin(serve_peer(&router, socket)).await,
                }
                router.context.metrics.connections.dec();
                drop(counted);
            });
        }
    };
    tokio::select! {
        biased;
        () = accepting => {}
        () = reach(router.phase.subscribe(), Phase::Closing) => {}
    }
}

async fn serve_client(router: &Arc<Router>, socket: Socket, port: Port, from: SocketAddr) {
    if port.protocol == Protocol::Http {
        let address = HeaderValue::try_from(from.ip().to_canonical().to_string()).ok();
        return Client { router: router.clone(), socket, port, address, admitted: Mutex::default() }.serve().await;
    }
    let found = router.find(port, &socket, clock::now()).await;
    router.context.metrics.count().outcome = found.as_ref().map_or_else(|cause| cause.outcome(), |to| to.outcome());
    if let Ok(upstream) = found {
        upstream.relay(socket, upstream.socket.clone()).await;
    }
}

/// Serves a call from another replica. It only ever reaches the local app, so requests cannot loop.
async fn serve_peer(router: &Arc<Router>, mut socket: Socket) {
    let admitted = async {
        let greeting = timeout(HEAD_LIMIT, Greeting::read(socket.clone())).await.ok()??;
        let port = greeting.port(&router.context.replica, &router.context.settings.ports)?;
        Some((port, router.gate.admit(port, &router.outgoing).await?))
    };
    let admitted = admitted.await;
    let answer = admitted.as_ref().map_or_else(|| greeting::NO.to_owned(), |(_, to)| greeting::yes(to.token));
    let (Ok(()), Some((port, upstream))) = (socket.write_all(answer.as_bytes()).await, admitted) else { return };
    if port.protocol == Protocol::Http {
        Client { router: router.clone(), socket, port, address: None, admitted: Mutex::new(Some(upstream)) }
            .serve()
            .await;
    } else {
        router.context.metrics.count().outcome = upstream.outcome();
        upstream.relay(socket, upstream.socket.clone()).await;
    }
}
