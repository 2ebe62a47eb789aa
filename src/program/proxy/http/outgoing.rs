//! The HTTP client on an upstream connection. The connection belongs to one client connection, because apps attach
//! state to it, such as an NTLM login.

use std::error::Error;
use std::future::poll_fn;
use std::pin::Pin;
use std::rc::Rc;
use std::task::ready;
use std::time::Duration;

use hyper::body::Bytes;
use hyper::client::conn::http1::{Builder, Connection, SendRequest};
use hyper::header::HeaderValue;
use hyper_util::rt::TokioIo;
use tokio::task::{JoinHandle, spawn_local};
use tokio::time::{Interval, MissedTickBehavior, interval};
use tracing::debug;

use super::body::Relayed;
use super::limits::HeadLimits;
use super::pace::Pace;
use super::wire::{Io, Wire};
use crate::program::proxy::admission::Route;
use crate::program::proxy::failure::{Cause, Failure, describe};
use crate::program::proxy::upstream::Upstream;

const IDLE_CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// The requests that a connection has carried.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum History {
    New,
    /// It has carried a request before, so the app may regard it as idle and close it at any time.
    Reused,
}

/// An HTTP connection to the app or the leader. Dropping it resets the connection, which leaves no port in TIME_WAIT.
#[derive(Debug)]
pub(super) struct Outgoing {
    pub(super) upstream: Upstream,
    pub(super) wire: Rc<Wire>,
    pub(super) sender: SendRequest<Relayed>,
    /// The value of `Redleader-Token`.
    pub(super) token: HeaderValue,
    pub(super) history: History,
    /// The timer with which an idle connection checks its age. A timer for each request would cost a system call.
    pub(super) idle_checks: Interval,
    /// The pace of the requests, if this is a connection to the leader.
    pub(super) pace: Pace,
    pub(super) driver: Driver,
}

/// The task in which hyper reads and writes the connection. Its result is the input that it read beyond a 101.
#[derive(Debug)]
pub(super) struct Driver(JoinHandle<Bytes>);

impl Driver {
    /// Waits until hyper has given up the connection, which must then be dropped.
    pub(super) async fn ended(&mut self) {
        // The task has logged its own error, and only a drop cancels it.
        let _ = (&mut self.0).await;
    }
}

impl Drop for Driver {
    fn drop(&mut self) {
        self.0.abort();
    }
}

impl Outgoing {
    pub(super) async fn start(upstream: Upstream) -> Result<Self, Failure> {
        let limits = match upstream.admission.route {
            Route::App(_) => HeadLimits::RESPONSE,
            Route::Leader(_) => HeadLimits::RESPONSE.between_replicas(),
        };
        let mut builder = Builder::new();
        builder.max_buf_size(limits.bytes);
        if let Some(headers) = limits.custom_headers() {
            builder.max_headers(headers);
        }
        builder.preserve_header_case(true).title_case_headers(true);
        // Browsers and curl accept such responses. hyper writes them to the client in a valid form.
        builder.allow_spaces_after_header_name_in_responses(true);
        builder.allow_obsolete_multiline_headers_in_responses(true);
        builder.ignore_invalid_headers_in_responses(true);

        let wire = Wire::new(Rc::clone(&upstream.socket));
        let address = upstream.socket.address;
        let started = builder.handshake(wire.io()).await;
        let (sender, connection) = started.map_err(|err| Failure::new(Cause::AppUnavailable, address, err))?;
        let driver = Driver(spawn_local(drive(connection, Rc::clone(&wire))));

        let token = upstream.admission.token.into();
        let mut idle_checks = interval(IDLE_CHECK_INTERVAL);
        idle_checks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        Ok(Self { upstream, wire, sender, token, history: History::New, idle_checks, pace: Pace::default(), driver })
    }

    /// Ends HTTP after a 101, and returns the bytes that followed the response.
    pub(super) async fn upgrade(mut self) -> Result<(Upstream, Bytes), Box<dyn Error>> {
        // hyper first writes the rest of the request's body.
        let read_ahead = tokio::select! {
            biased;
            finished = &mut self.driver.0 => finished?,
            cut = self.upstream.cut() => return Err(cut.into()),
        };
        Ok((self.upstream, read_ahead))
    }
}

/// Lets hyper read and write a connection, and returns the input that it read beyond a 101.
async fn drive(mut connection: Connection<TokioIo<Io>, Relayed>, wire: Rc<Wire>) -> Bytes {
    let ended = poll_fn(|cx| {
        ready!(wire.poll_receiver_ready(cx));
        Pin::new(&mut connection).poll(cx)
    });

    // An error during an exchange goes to that exchange, and not here.
    if let Err(err) = ended.await {
        debug!(address = %wire.socket.address, error = describe(&err), "idle proxy connection lost");
    }
    connection.into_parts().read_buf
}
