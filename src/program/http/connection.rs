//! Tracks the activity of open connections, so that the server can evict idle and stalled ones.

use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll};
use std::time::Duration;

use hyper::body::{Body, Frame, SizeHint};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::task::AbortHandle;

use crate::clock::{self, Moment};

/// The open connections.
#[derive(Debug, Default)]
pub(super) struct Connections(Vec<Connection>);

#[derive(Debug)]
struct Connection {
    activity: Activity,
    task: AbortHandle,
}

impl Connections {
    pub(super) fn add(&mut self, activity: Activity, task: AbortHandle) {
        self.0.push(Connection { activity, task });
    }

    pub(super) fn len(&self) -> usize {
        self.0.len()
    }

    /// Removes connections that have ended.
    pub(super) fn remove_ended(&mut self) {
        self.0.retain(|connection| !connection.task.is_finished());
    }

    /// Closes the connection that has been idle the longest. If every connection has a response in progress, closes the
    /// one with the oldest data transfer.
    pub(super) fn close_longest_idle(&mut self) {
        let idle = self.0.iter().enumerate().min_by_key(|(_, connection)| connection.activity.eviction_order());
        if let Some((index, _)) = idle {
            self.0.swap_remove(index).task.abort();
        }
    }

    /// Closes connections whose client has taken longer than `head` to send a request head, or has not read any of its
    /// response for `stall`.
    pub(super) fn close_stuck(&self, now: Moment, head: Duration, stall: Duration) {
        for connection in self.0.iter().filter(|connection| connection.activity.is_stuck(now, head, stall)) {
            connection.task.abort();
        }
    }

    /// Closes connections that have no response in progress.
    pub(super) fn close_idle(&self) {
        for connection in self.0.iter().filter(|connection| !connection.activity.has_pending_response()) {
            connection.task.abort();
        }
    }
}

/// The state of one connection.
#[derive(Clone, Debug)]
pub(super) struct Activity(Arc<Mutex<State>>);

#[derive(Debug)]
struct State {
    phase: Phase,
    /// The time of the last data transfer, or of the end of the last response.
    last_transfer: Moment,
    /// The time since which writes have been blocked because the client is not reading.
    blocked: Option<Moment>,
}

#[derive(Clone, Copy, Debug)]
enum Phase {
    /// Between requests.
    Idle,
    /// Part of a request head has arrived.
    Head { since: Moment },
    /// A response is in progress.
    Busy,
}

impl Activity {
    /// Returns the state of a new connection.
    pub(super) fn new() -> Self {
        Self(Arc::new(Mutex::new(State { phase: Phase::Idle, last_transfer: clock::now(), blocked: None })))
    }

    /// Marks the connection as busy. The response body must hold the returned guard until it has been sent.
    pub(super) fn mark_busy(&self) -> BusyGuard {
        self.lock().phase = Phase::Busy;
        BusyGuard(self.clone())
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn received(&self) {
        let mut state = self.lock();
        let now = clock::now();
        state.last_transfer = now;
        match state.phase {
            Phase::Idle => state.phase = Phase::Head { since: now },
            Phase::Head { .. } | Phase::Busy => {}
        }
    }

    fn sent(&self, is_accepted: bool) {
        let mut state = self.lock();
        let now = clock::now();
        if is_accepted {
            state.last_transfer = now;
            state.blocked = None;
        } else {
            state.blocked.get_or_insert(now);
        }
    }

    fn eviction_order(&self) -> (bool, Moment) {
        (self.has_pending_response(), self.lock().last_transfer)
    }

    fn has_pending_response(&self) -> bool {
        let state = self.lock();
        match state.phase {
            Phase::Busy => true,
            Phase::Idle | Phase::Head { .. } => state.blocked.is_some(),
        }
    }

    fn is_stuck(&self, now: Moment, head: Duration, stall: Duration) -> bool {
        let state = self.lock();
        let is_slow = match state.phase {
            Phase::Head { since } => now.since(since) >= head,
            Phase::Idle | Phase::Busy => false,
        };
        is_slow || state.blocked.is_some_and(|since| now.since(since) >= stall)
    }
}

/// A guard that keeps the connection marked as busy until it is dropped.
#[derive(Debug)]
pub(super) struct BusyGuard(Activity);

impl Drop for BusyGuard {
    fn drop(&mut self) {
        let mut state = self.0.lock();
        state.phase = Phase::Idle;
        state.last_transfer = clock::now();
    }
}

/// A response body that marks its connection as idle when it is dropped.
#[derive(Debug)]
pub(super) struct TrackedBody<B> {
    pub(super) body: B,
    pub(super) _busy: BusyGuard,
}

impl<B: Body + Unpin> Body for TrackedBody<B> {
    type Data = B::Data;
    type Error = B::Error;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<B::Data>, B::Error>>> {
        Pin::new(&mut self.body).poll_frame(cx)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

/// A socket that records its data transfers in an [`Activity`].
#[derive(Debug)]
pub(super) struct TrackedSocket<S> {
    pub(super) socket: S,
    pub(super) activity: Activity,
}

impl<S: AsyncRead + Unpin> AsyncRead for TrackedSocket<S> {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<std::io::Result<()>> {
        let before = buf.filled().len();
        let polled = Pin::new(&mut self.socket).poll_read(cx, buf);
        if buf.filled().len() > before {
            self.activity.received();
        }
        polled
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for TrackedSocket<S> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<std::io::Result<usize>> {
        let polled = Pin::new(&mut self.socket).poll_write(cx, buf);
        self.activity.sent(polled.is_ready());
        polled
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[std::io::IoSlice<'_>],
    ) -> Poll<std::io::Result<usize>> {
        let polled = Pin::new(&mut self.socket).poll_write_vectored(cx, bufs);
        self.activity.sent(polled.is_ready());
        polled
    }

    fn is_write_vectored(&self) -> bool {
        self.socket.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<std::io::Result<()>> {
        Pin::new(&mut self.socket).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<std::io::Result<()>> {
        Pin::new(&mut self.socket).poll_shutdown(cx)
    }
}
