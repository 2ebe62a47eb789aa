//! Reports the forwarded streams that break because their leader is gone.
//!
//! A standby sees the same reset whether the app has sent it, a step-down has ended the stream, or the leader has died.
//! Only the last is a failure, and only then does the leader's peer port no longer answer.

use std::rc::Rc;

use tokio::sync::Mutex;
use tokio::task::spawn_local;

use super::Router;
use crate::clock::{self, Moment};
use crate::program::proxy::failure::{Cause, Failure};
use crate::program::proxy::greeting::{self, Peer, PeerError};
use crate::program::proxy::log::Event;
use crate::program::proxy::socket::Socket;
use crate::program::proxy::upstream::Upstream;

/// The last call to a leader's peer port. Streams that break together share it, because there can be thousands.
#[derive(Debug, Default)]
pub(super) struct LastInquiry(Mutex<Option<Inquiry>>);

#[derive(Debug)]
struct Inquiry {
    peer: Peer,
    began: Moment,
    /// The error of a call that got no answer.
    error: Option<String>,
}

impl LastInquiry {
    /// Returns the error of a call that began after `since`, unless the peer has answered it.
    async fn error_after(&self, since: Moment, lock: &str, peer: &Peer) -> Option<String> {
        let mut last = self.0.lock().await;
        if let Some(inquiry) = last.as_ref().filter(|inquiry| inquiry.peer == *peer && inquiry.began > since) {
            return inquiry.error.clone();
        }
        let began = clock::now();
        let error = match greeting::check_serving(lock, peer).await {
            Err(err @ (PeerError::Io(_) | PeerError::TimedOut | PeerError::NoAnswer)) => Some(err.to_string()),
            Ok(()) | Err(_) => None,
        };
        *last = Some(Inquiry { peer: peer.clone(), began, error: error.clone() });
        error
    }
}

impl Router {
    /// Logs and counts a stream that has just broken with `error`, if it was forwarded to a leader that is gone. The
    /// client does not wait for that.
    pub(in crate::program::proxy) fn report_if_leader_is_gone(
        &self,
        upstream: &Upstream,
        client: &Socket,
        error: String,
    ) {
        let Some(greeted) = upstream.greeted.clone() else { return };
        let broken_at = clock::now();
        let address = upstream.socket.address;
        let client = client.address;
        let last_inquiry = Rc::clone(&self.last_inquiry);
        let lock = self.context.replica.lock.clone();
        let log = self.log.clone();
        let failed = self.context.metrics.requests(Cause::ConnectionLost.outcome()).clone();
        spawn_local(async move {
            if let Some(no_answer) = last_inquiry.error_after(broken_at, lock.as_str(), &greeted.peer).await {
                let error = format!("a stream has lost its leader: {error}; {no_answer}");
                log.failure(Event::RequestFailed, &Failure::new(Cause::ConnectionLost, address, error), client);
                failed.inc();
            }
        });
    }
}
