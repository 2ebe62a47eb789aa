//! An outgoing connection between two requests of its client.

use std::rc::Rc;
use std::time::Duration;

use tokio::time::Interval;

use super::outgoing::Outgoing;
use crate::clock::{self, Moment};
use crate::program::proxy::admission::{Admission, Route};
use crate::program::proxy::gate::Gate;

/// The longest idle time after which a connection is reused. It is far below the idle timeouts of common servers (2 s
/// in gunicorn, 5 s in Node.js), so that a request does not meet a closing connection.
const MAX_IDLE: Duration = Duration::from_millis(500);

/// The event that ends the use of a kept connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum KeptUntil {
    IdleLimit,
    /// A step-down or a shutdown, on either side of the connection.
    Drain,
}

/// A connection whose last exchange was complete.
#[derive(Debug)]
pub(super) struct Kept {
    outgoing: Outgoing,
    since: Moment,
}

impl Kept {
    pub(super) fn new(outgoing: Outgoing) -> Self {
        Self { outgoing, since: clock::now() }
    }

    /// Returns the connection, unless it has been idle for too long. The next request can come before the check that
    /// closes it.
    pub(super) fn into_recent(self) -> Option<Outgoing> {
        (clock::now().since(self.since) < MAX_IDLE && self.outgoing.sender.is_ready()).then_some(self.outgoing)
    }

    pub(super) const fn admission(&self) -> &Rc<Admission> {
        &self.outgoing.upstream.admission
    }

    /// Waits until the connection should no longer be used.
    pub(super) async fn expired(&mut self) -> KeptUntil {
        let Outgoing { upstream, idle_checks, driver, .. } = &mut self.outgoing;
        let is_to_leader = matches!(upstream.admission.route, Route::Leader(_));
        tokio::select! {
            biased;
            () = upstream.draining() => KeptUntil::Drain,
            // hyper treats the leader's revocation as an error, and the leader is waiting for the close.
            () = driver.ended(), if is_to_leader => KeptUntil::Drain,
            () = idle(idle_checks, self.since) => KeptUntil::IdleLimit,
        }
    }

    /// Waits in a step-down for as long as a standby's request may still be on its way.
    pub(super) async fn revocation_expired(&mut self) {
        let Outgoing { upstream, idle_checks, .. } = &mut self.outgoing;
        tokio::select! {
            _ = upstream.cut() => {}
            () = idle(idle_checks, self.since) => {}
        }
    }
}

async fn idle(checks: &mut Interval, since: Moment) {
    checks.tick().await;
    while clock::now().since(since) < MAX_IDLE {
        checks.tick().await;
    }
}

/// Returns true if the gate admits another request on this connection to the app.
pub(super) fn is_admitted(outgoing: &Outgoing, gate: &Gate) -> bool {
    gate.admitting().is_ok_and(|token| token == outgoing.upstream.admission.token)
}
