//! The limits of a client's connection while it carries no request.

use std::future::pending;
use std::time::Duration;

use super::limits::HEAD_LIMIT;
use super::wire::Wire;
use crate::clock::{self, Moment};
use crate::program::proxy::delivery::{self, Output};
use crate::program::proxy::group::Phase;
use crate::program::proxy::router::Router;
use crate::program::proxy::socket::Socket;
use crate::util::backoff::sleep;

/// The timeout of an idle connection. It exceeds those of clients and load balancers, so that they close first.
const IDLE_LIMIT: Duration = Duration::from_hours(1);
/// The time that a client gets to send its last request when the proxy stops.
const STOP_LIMIT: Duration = Duration::from_secs(1);
/// The time for which a client may go on sending after the last response.
const LINGER_LIMIT: Duration = Duration::from_secs(30);

/// The reason why a connection is closed without another request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Expiry {
    /// It is idle, and has timed out, or its slot is needed, or the proxy stops.
    Idle,
    /// A request has begun, but its head is not complete.
    SlowHead,
}

/// Waits until a connection should be closed although no request has arrived. hyper's own timeout would close every
/// idle connection after the head limit.
pub(super) async fn expired(client: &Wire, router: &Router) -> Expiry {
    // A client that pauses a download is not idle, even if hyper has buffered the rest of it.
    client.flushed().await;
    let since = clock::now();
    let is_idle = || client.message_began().is_none() && !client.socket.has_input();
    let idle_for = || if is_idle() { clock::now().since(since) } else { Duration::ZERO };
    tokio::select! {
        biased;
        () = dispensable(&client.socket, router, idle_for) => Expiry::Idle,
        () = slow_head(client, since) => Expiry::SlowHead,
    }
}

/// Waits until a connection that has been idle for `idle_for()` should be closed.
async fn dispensable(client: &Socket, router: &Router, idle_for: impl Fn() -> Duration) {
    let stopping = async {
        router.accepted.reached(Phase::Draining).await;
        loop {
            sleep(STOP_LIMIT).await;
            if !idle_for().is_zero() {
                // The kernel cannot deliver the end of a response once the pod's network is gone. If the client does
                // not read it in time, the kernel still tries.
                let _ = delivery::wait(client, Output::Complete, client.sent()).await;
                return;
            }
        }
    };

    tokio::select! {
        biased;
        () = router.slots.wanted(&idle_for) => {}
        () = stopping => {}
        () = sleep(IDLE_LIMIT) => {}
    }
}

async fn slow_head(client: &Wire, idle_since: Moment) {
    loop {
        let began = client.message_began().map(|began| began.max(idle_since));
        let left = began.map_or(HEAD_LIMIT, |began| (began + HEAD_LIMIT).since(clock::now()));
        if left.is_zero() {
            return;
        }
        sleep(left).await;
    }
}

/// Closes a connection after its last response, and waits until the client has closed it too. Closing it earlier would
/// answer further input with a reset, which can destroy a response that the client has not read yet.
pub(super) async fn linger(client: &Socket, router: &Router) {
    let since = clock::now();
    // An earlier FIN would hide the unsent bytes, for which a stopping replica waits.
    let send_fin = async {
        client.sent().await;
        client.half_close();
        pending().await
    };

    let discard_input = async {
        while client.read(|| usize::MAX).await.is_ok_and(|chunk| !chunk.is_empty()) {
            if clock::now().since(since) >= LINGER_LIMIT {
                return;
            }
        }
    };

    tokio::select! {
        biased;
        never = send_fin => never,
        () = discard_input => {}
        () = dispensable(client, router, || clock::now().since(since)) => {}
    }
    client.half_close();
}
