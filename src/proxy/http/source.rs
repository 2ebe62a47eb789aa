//! Provides the outgoing connection for each request of one accepted connection.

use std::rc::Rc;
use std::time::Duration;

use super::limits::HEAD_LIMIT;
use super::outgoing::{History, Outgoing};
use crate::backoff::sleep;
use crate::clock::{self, Moment};
use crate::proxy::admission::{Admission, Route};
use crate::proxy::failure::{Cause, Failure};
use crate::proxy::router::Router;
use crate::proxy::settings::Port;
use crate::proxy::socket::Socket;
use crate::proxy::upstream::Upstream;

/// The longest idle time after which a connection to the app is reused. It is far below the idle timeouts of common
/// servers (2 s in gunicorn, 5 s in Node.js), so that a request does not meet a closing connection.
const MAX_IDLE: Duration = Duration::from_millis(500);

/// The source of an accepted connection's next outgoing connection.
#[derive(Debug)]
pub(super) enum Source {
    /// The router finds the leader for each request of a client.
    Router,
    /// A client's previous request has left a connection to the app.
    Kept { outgoing: Outgoing, since: Moment },
    /// The gate has admitted the only request of a replica's call, and has connected to the app for it.
    Admitted(Upstream),
    /// That connection was closed before any of the request was written.
    Readmitted(Rc<Admission>),
    /// The admission of a replica's call is used up or has expired. The peer port never forwards.
    Spent,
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
        let next = if matches!(self, Self::Router | Self::Kept { .. }) { Self::Router } else { Self::Spent };
        let upstream = match std::mem::replace(self, next) {
            Self::Kept { outgoing, since } if is_reusable(&outgoing, since, router) => return Ok(outgoing),
            unusable @ (Self::Router | Self::Kept { .. }) => {
                // Its slot may be the last one.
                drop(unusable);
                // Most requests reuse a connection, so this large future is not part of their memory.
                Box::pin(router.find(port, client, since)).await?
            }
            // The request may arrive long after the `yes`, and must still have the whole grace to finish.
            Self::Admitted(upstream) if upstream.admission.has_grace() => upstream,
            Self::Readmitted(admission) if admission.has_grace() => {
                let connected = Box::pin(router.gate.connect(port.app, admission)).await;
                connected.map_err(|err| Failure::new(Cause::AppUnavailable, port.app, err))?
            }
            Self::Admitted(_) | Self::Readmitted(_) | Self::Spent => {
                let error = "the leadership ended between the standby's call and its request";
                return Err(Failure::new(Cause::LeaderUnavailable, router.context.settings.peer_address, error));
            }
        };
        let address = upstream.socket.address;
        Outgoing::start(upstream).await.map_err(|err| Failure::new(Cause::AppUnavailable, address, err))
    }

    /// Takes back a connection on which nothing of the request was written, so that the request gets a new one.
    pub(super) fn retry(&mut self, outgoing: Outgoing) {
        if matches!(self, Self::Spent) {
            *self = Self::Readmitted(outgoing.upstream.admission);
        }
    }

    /// Keeps a connection to the app for the client's next request, after a complete exchange.
    pub(super) fn keep(&mut self, mut outgoing: Outgoing) {
        if matches!(self, Self::Router) && matches!(outgoing.upstream.admission.route, Route::App(_)) {
            outgoing.history = History::Reused;
            *self = Self::Kept { outgoing, since: clock::now() };
        }
    }

    /// Closes the unused connection to the app when it has waited for too long, or when a step-down needs that.
    /// Returns at once if there is none.
    pub(super) async fn expire(&mut self) {
        *self = match self {
            Self::Kept { outgoing: Outgoing { upstream, idle_checks, .. }, since } => {
                let idle = async {
                    idle_checks.tick().await;
                    while clock::now().since(*since) < MAX_IDLE {
                        idle_checks.tick().await;
                    }
                };
                tokio::select! {
                    biased;
                    () = upstream.draining() => {}
                    () = idle => {}
                }
                Self::Router
            }
            Self::Admitted(upstream) => {
                // The caller cannot send its request elsewhere any more, so a step-down waits for it.
                tokio::select! {
                    _ = upstream.cut() => {}
                    () = sleep(HEAD_LIMIT) => {}
                }
                Self::Spent
            }
            Self::Router | Self::Readmitted(_) | Self::Spent => return,
        };
    }
}

fn is_reusable(outgoing: &Outgoing, idle_since: Moment, router: &Router) -> bool {
    let is_admitted = router.gate.admitting().is_ok_and(|token| token == outgoing.upstream.admission.token);
    // The next request can come before the check that closes the connection.
    is_admitted && clock::now().since(idle_since) < MAX_IDLE && outgoing.sender.is_ready()
}
