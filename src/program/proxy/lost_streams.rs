//! Reports the forwarded streams that break because their leader is gone.
//!
//! A standby sees the same reset whether the app has sent it, a step-down has ended the stream, or the leader has died.
//! Only the last is a failure, and only then does the leader's peer port no longer answer.

use std::rc::Rc;

use tokio::sync::Mutex;
use tokio::task::spawn_local;

use super::failure::{Cause, Failure};
use super::greeting::{self, Peer, PeerError};
use super::log::{Event, Log};
use super::socket::Socket;
use super::upstream::Upstream;
use crate::clock::{self, Moment};
use crate::metrics::proxy::ProxyMetrics;
use redleader_core::name::LockName;

/// The reporter of lost streams.
#[derive(Debug)]
pub(super) struct LostStreams {
    lock: LockName,
    log: Log,
    metrics: ProxyMetrics,
    /// Streams that break together share an inquiry, because there can be thousands.
    last_inquiry: Mutex<Option<Inquiry>>,
}

/// A call to a leader's peer port.
#[derive(Debug)]
struct Inquiry {
    peer: Peer,
    began: Moment,
    /// The error of a call that got no answer.
    error: Option<String>,
}

impl LostStreams {
    pub(super) fn new(lock: LockName, log: Log, metrics: ProxyMetrics) -> Rc<Self> {
        Rc::new(Self { lock, log, metrics, last_inquiry: Mutex::default() })
    }

    /// Logs and counts a stream that has just broken with `error`, if it was forwarded to a leader that is gone. The
    /// client does not wait for that.
    pub(super) fn report_if_leader_is_gone(self: &Rc<Self>, upstream: &Upstream, client: &Socket, error: String) {
        let Some(greeted) = upstream.greeted.clone() else { return };
        let broken_at = clock::now();
        let address = upstream.socket.address;
        let client = client.address;
        let this = Rc::clone(self);
        spawn_local(async move {
            if let Some(no_answer) = this.inquire_after(broken_at, &greeted.peer).await {
                let error = format!("a stream has lost its leader: {error}; {no_answer}");
                let failure = Failure::new(Cause::ConnectionLost, address, error);
                this.log.failure(Event::RequestFailed, &failure, client);
                this.metrics.requests(failure.cause.outcome()).inc();
            }
        });
    }

    /// Returns the error of a call that began after `since`, unless the peer has answered it.
    async fn inquire_after(&self, since: Moment, peer: &Peer) -> Option<String> {
        let mut last = self.last_inquiry.lock().await;
        if let Some(inquiry) = last.as_ref().filter(|inquiry| inquiry.peer == *peer && inquiry.began > since) {
            return inquiry.error.clone();
        }
        let began = clock::now();
        let error = match greeting::check_serving(self.lock.as_str(), peer).await {
            Err(err @ (PeerError::Io(_) | PeerError::TimedOut | PeerError::NoAnswer)) => Some(err.to_string()),
            Ok(()) | Err(_) => None,
        };
        *last = Some(Inquiry { peer: peer.clone(), began, error: error.clone() });
        error
    }
}
