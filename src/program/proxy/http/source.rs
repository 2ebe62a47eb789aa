//! Provides the outgoing connection for each request of one accepted connection.

use super::kept::{self, Kept};
use super::outgoing::{History, Outgoing};
use super::peer::{self, PeerAdmission};
use super::wire::Wire;
use crate::clock::Moment;
use crate::program::proxy::admission::Route;
use crate::program::proxy::failure::Failure;
use crate::program::proxy::router::Router;
use crate::program::proxy::settings::Port;
use crate::program::proxy::socket::Socket;

/// The source of an accepted connection's next outgoing connection.
#[derive(Debug)]
pub(super) enum Source {
    /// The router finds the leader for each request of a client, unless the previous one has left a connection.
    Router(Option<Kept>),
    /// The gate admits each request of another replica before that sends it.
    Peer(PeerAdmission),
}

impl Source {
    /// Returns the connection for a request that `client` sent at `since`.
    pub(super) async fn take(
        &mut self,
        router: &Router,
        port: Port,
        client: &Socket,
        since: Moment,
    ) -> Result<Outgoing, Failure> {
        let kept = match self {
            Self::Router(kept) => kept.take(),
            Self::Peer(peer) => return peer.take(router, port).await,
        };
        // An unusable connection is closed first, because its slot may be the last one.
        if let Some(mut outgoing) = kept.and_then(Kept::into_recent) {
            let is_admitted = match outgoing.upstream.admission.route {
                Route::App(_) => kept::is_admitted(&outgoing, &router.gate),
                Route::Leader(_) => peer::is_admitted(&mut outgoing, &router.status).await,
            };
            if is_admitted {
                return Ok(outgoing);
            }
        }
        // Most requests reuse a connection, so this large future is not part of their memory.
        Outgoing::start(Box::pin(router.find(port, client, since)).await?).await
    }

    /// Takes back a connection on which nothing of the request was written, so that the request gets a new one.
    pub(super) fn retry(&mut self, outgoing: Outgoing) {
        if let Self::Peer(peer) = self {
            peer.retry(outgoing);
        }
    }

    /// Keeps a connection for the client's next request, after a complete exchange.
    pub(super) fn keep(&mut self, mut outgoing: Outgoing) {
        // A lost connection to the leader must not look like a close by the app, which makes the client retry.
        if matches!(outgoing.upstream.admission.route, Route::App(_)) {
            outgoing.history = History::Reused;
        }
        match self {
            Self::Router(kept) => *kept = Some(Kept::new(outgoing)),
            Self::Peer(peer) => peer.keep(Kept::new(outgoing)),
        }
    }

    /// Closes the unused outgoing connection when it has waited for too long, or when a step-down needs that. Returns
    /// at once if there is none.
    pub(super) async fn expire(&mut self, client: &Wire) {
        match self {
            Self::Router(None) => {}
            Self::Router(Some(kept)) => {
                kept.expired().await;
                *self = Self::Router(None);
            }
            Self::Peer(peer) => peer.expire(client).await,
        }
    }
}
