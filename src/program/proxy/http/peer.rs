//! A standby's HTTP connection to the leader's peer port, which carries the requests of one client.
//!
//! The greeting admits the first request, and each response that keeps the connection open admits the next one. That
//! *standing admission* would send a request to a leader that has just begun to hang, so the standby relies on it only
//! on a connection that is busy all the time. Otherwise it first sends an *admission request*.
//!
//! A leader that steps down revokes a standing admission with an interim response. An idle standby then closes the
//! connection, and one that has already sent its request skips that response, and gets the real one.
//!
//! A standby whose own port is `tcp` knows nothing of this, so the gate admits each of its later requests on arrival.

use std::rc::Rc;

use futures_util::FutureExt as _;
use hyper::{Method, Request, StatusCode, Uri};
use tokio::time::timeout;
use tracing::debug;

use super::body::Relayed;
use super::kept::{self, Kept, KeptUntil};
use super::limits::HEAD_LIMIT;
use super::outgoing::Outgoing;
use super::wire::Wire;
use crate::clock;
use crate::program::proxy::admission::{Admission, WORK_LIMIT};
use crate::program::proxy::failure::{Cause, Failure, describe};
use crate::program::proxy::gate::GateError;
use crate::program::proxy::greeting::ANSWER_LIMIT;
use crate::program::proxy::router::Router;
use crate::program::proxy::settings::{Port, Protocol};
use crate::program::proxy::status::Status;
use crate::program::proxy::upstream::Upstream;
use crate::util::backoff::sleep;
use redleader_core::reply::Token;

/// The status that admits a request.
pub(super) const ADMITTED: StatusCode = StatusCode::NO_CONTENT;

/// The interim response that revokes a standing admission.
const REVOCATION: &[u8] = b"HTTP/1.1 102 Processing\r\n\r\n";

/// Returns true if the leader admits another request on this connection. After a no, a new greeting finds out the
/// reason.
pub(super) async fn is_admitted(outgoing: &mut Outgoing, status: &Status) -> bool {
    let is_admitted = outgoing.pace.count(clock::now()) || Box::pin(ask_admission(outgoing)).await;
    if is_admitted {
        status.note_leader_reached();
    }
    is_admitted
}

async fn ask_admission(outgoing: &mut Outgoing) -> bool {
    let mut request = Request::new(Relayed::empty());
    *request.method_mut() = Method::OPTIONS;
    *request.uri_mut() = Uri::from_static("*");

    let Outgoing { sender, upstream, .. } = outgoing;
    let asked = async {
        let response = sender.send_request(request).await?;
        sender.ready().await.map(|()| response.status())
    };
    let answer = tokio::select! {
        biased;
        () = upstream.superseded() => return false,
        answer = timeout(ANSWER_LIMIT, asked) => answer,
    };

    let error = match answer {
        Ok(Ok(ADMITTED)) => return true,
        Ok(Ok(other)) => other.to_string(),
        Ok(Err(err)) => describe(&err),
        Err(elapsed) => elapsed.to_string(),
    };
    debug!(address = %upstream.socket.address, error, "the leader has not admitted another request");
    false
}

/// Returns true for `OPTIONS *` without headers. A client's request always has `X-Forwarded-For` from the standby.
pub(super) fn is_admission_request<B>(request: &Request<B>) -> bool {
    request.headers().is_empty() && request.method() == Method::OPTIONS && request.uri() == "*"
}

/// The leader's admission of the next request on a standby's connection.
#[derive(Debug)]
pub(super) struct PeerAdmission {
    /// The leadership that has answered the greeting. The caller knows no other.
    token: Token,
    /// The protocol of the caller's own port.
    protocol: Protocol,
    state: State,
}

#[derive(Debug)]
enum State {
    /// The gate has admitted a request, and has connected to the app for it.
    Admitted(Upstream),
    /// The gate has admitted a request for the connection of the previous one.
    Reusing(Outgoing),
    /// The connection was closed before any of the admitted request was written.
    Readmitted(Rc<Admission>),
    /// A response has admitted the next request.
    Standing(Kept),
    /// The leader has revoked that admission, but the request may be on its way.
    Revoked(Kept),
    /// The admission is in use or has expired. The peer port never forwards.
    Spent,
}

impl PeerAdmission {
    pub(super) fn new(upstream: Upstream, protocol: Protocol) -> Self {
        Self { token: upstream.admission.token, protocol, state: State::Admitted(upstream) }
    }

    /// Admits the caller's next request, unless this leadership has begun to end.
    pub(super) async fn admit(&mut self, router: &Router, port: Port) -> Result<(), GateError> {
        if let State::Standing(kept) = std::mem::replace(&mut self.state, State::Spent)
            && let Some(outgoing) = kept.into_recent().filter(|outgoing| kept::is_admitted(outgoing, &router.gate))
            // If the app has just exited, the standby can still hold the request, but not once it has sent it.
            && !outgoing.upstream.socket.has_input()
        {
            self.state = State::Reusing(outgoing);
            return Ok(());
        }
        self.state = State::Admitted(Box::pin(self.connect(router, port)).await?);
        Ok(())
    }

    async fn connect(&self, router: &Router, port: Port) -> Result<Upstream, GateError> {
        let upstream = router.gate.admit(port).await?;
        if upstream.admission.token == self.token { Ok(upstream) } else { Err(GateError::NotLeading) }
    }

    /// Connects for a request that has arrived already. The standby can no longer hold it, so it waits here while the
    /// app's listen backlog is full.
    async fn reconnect(
        &self,
        router: &Router,
        port: Port,
        admission: Option<Rc<Admission>>,
    ) -> Result<Upstream, GateError> {
        let give_up_at = clock::now() + router.context.hold.handover;
        loop {
            let connected = match &admission {
                Some(admission) => router.gate.connect(port, Rc::clone(admission)).await,
                None => self.connect(router, port).await,
            };
            if !matches!(connected, Err(GateError::TimedOut)) || clock::now() >= give_up_at {
                return connected;
            }
        }
    }

    fn admission(&self) -> Option<&Admission> {
        match &self.state {
            State::Admitted(upstream) | State::Reusing(Outgoing { upstream, .. }) => Some(&upstream.admission),
            State::Readmitted(admission) => Some(admission),
            State::Standing(kept) | State::Revoked(kept) => Some(kept.admission()),
            State::Spent => None,
        }
    }

    /// Returns the connection for the admitted request.
    pub(super) async fn take(&mut self, router: &Router, port: Port) -> Result<Outgoing, Failure> {
        // The request may arrive long after its admission, and must still have the whole grace to finish.
        let has_grace = self.admission().is_some_and(Admission::has_grace);
        if !has_grace {
            self.state = State::Spent;
        }

        let state = std::mem::replace(&mut self.state, State::Spent);
        let connected = match state {
            State::Reusing(outgoing) => return Ok(outgoing),
            State::Admitted(upstream) => Ok(upstream),
            State::Readmitted(admission) => Box::pin(self.reconnect(router, port, Some(admission))).await,
            State::Standing(kept) | State::Revoked(kept) => {
                let admission = Rc::clone(kept.admission());
                match kept.into_recent() {
                    Some(outgoing) => return Ok(outgoing),
                    None => Box::pin(self.reconnect(router, port, Some(admission))).await,
                }
            }
            // A stalled standby may have outlasted its admission, which matters only if the gate has closed since.
            State::Spent => Box::pin(self.reconnect(router, port, None)).await,
        };

        match connected {
            Ok(upstream) => Outgoing::start(upstream).await,
            Err(GateError::NotLeading) => {
                let error = "the leadership ended between the standby's greeting and its request";
                Err(Failure::new(Cause::LeaderUnavailable, router.context.settings.peer_address, error))
            }
            Err(err) => Err(Failure::new(Cause::AppUnavailable, port.app, err)),
        }
    }

    /// Takes back a connection on which nothing of the request was written.
    pub(super) fn retry(&mut self, outgoing: Outgoing) {
        self.state = State::Readmitted(outgoing.upstream.admission);
    }

    /// Keeps a connection to the app, and with it the admission, for the caller's next request.
    pub(super) fn keep(&mut self, kept: Kept) {
        // The revocation would reach the client of a `tcp` port.
        if self.protocol == Protocol::Http {
            self.state = State::Standing(kept);
        }
    }

    /// Closes the unused connection to the app when it has waited for too long. Returns at once if there is none.
    pub(super) async fn expire(&mut self, caller: &Wire) {
        if let State::Standing(kept) = &mut self.state
            && kept.expired().await == KeptUntil::Drain
        {
            self.revoke(caller);
        }

        match &mut self.state {
            State::Revoked(kept) => kept.revocation_expired().await,
            State::Admitted(upstream) | State::Reusing(Outgoing { upstream, .. }) => {
                // A `tcp` port greets the leader for each connection, even if its client has no request yet.
                let stayed_unused = async {
                    upstream.draining().await;
                    sleep(WORK_LIMIT).await;
                };
                // The caller cannot send its request elsewhere any more, so a step-down waits for it.
                tokio::select! {
                    _ = upstream.cut() => {}
                    () = stayed_unused, if self.protocol == Protocol::Tcp => {}
                    () = sleep(HEAD_LIMIT) => {}
                }
            }
            State::Standing(_) | State::Readmitted(_) | State::Spent => {}
        }

        self.state = State::Spent;
    }

    fn revoke(&mut self, caller: &Wire) {
        let State::Standing(kept) = std::mem::replace(&mut self.state, State::Spent) else { return };
        self.state = State::Revoked(kept);
        // A caller that is still reading the last response has not been prompt, and so asks before its next request.
        // The socket logs its own fault.
        if caller.is_blocked() || !matches!(caller.socket.write_all(REVOCATION).now_or_never(), Some(Ok(()))) {
            debug!(caller = %caller.socket.address, "cannot revoke a standing admission");
        }
    }
}
