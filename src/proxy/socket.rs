//! A TCP socket that the proxy can inspect and close while hyper reads and writes it.

use std::io::{self, ErrorKind, IoSlice};
use std::os::fd::AsFd;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::net::{Shutdown, shutdown, sockopt};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, ReadBuf};
use tokio::net::TcpStream;
use tokio::sync::OwnedSemaphorePermit;

use crate::clock::{self, Moment};
use crate::driver::watch::Watch;
use redleader_core::reply::Token;

/// The idle time before the first TCP keepalive probe, which detects a peer whose host is gone.
const KEEPALIVE: Duration = Duration::from_secs(60);

/// The limit of one read, and of the kernel's queue of unsent bytes. Both bound the memory that a slow reader ties up.
/// It is below 16 KiB, because hyper doubles its buffer after a read has filled it.
const CHUNK_BYTES: u32 = 16 * 1024 - 1;

/// A shared handle to a socket.
#[derive(Clone, Debug)]
pub(super) struct Socket(Arc<Mutex<State>>);

#[derive(Debug)]
struct State {
    /// The socket and its share of the connection limit, or `None` after an abort.
    open: Option<(TcpStream, OwnedSemaphorePermit)>,
    /// For a connection to the app, the leadership after whose deadline every write fails.
    leadership: Option<(Watch, Token)>,
    times: Times,
    half_closes_after_read: bool,
}

/// The times of a socket's activity.
#[derive(Clone, Copy, Debug)]
pub(super) struct Times {
    pub(super) read: Moment,
    pub(super) written: Moment,
    /// The first read since the last write.
    pub(super) reading_since: Option<Moment>,
}

/// Sets the options of a socket. Accepted sockets inherit those of their listener.
pub(super) fn configure(socket: impl AsFd) -> io::Result<()> {
    sockopt::set_tcp_nodelay(&socket, true)?;
    // This only saves memory, and gVisor may lack it.
    let _ = socket2::SockRef::from(&socket).set_tcp_notsent_lowat(CHUNK_BYTES);
    sockopt::set_socket_keepalive(&socket, true)?;
    Ok(sockopt::set_tcp_keepidle(&socket, KEEPALIVE)?)
}

impl Socket {
    pub(super) fn new(stream: TcpStream, slot: OwnedSemaphorePermit, leadership: Option<(Watch, Token)>) -> Self {
        let times = Times { read: clock::now(), written: Moment::default(), reading_since: None };
        let state = State { open: Some((stream, slot)), leadership, times, half_closes_after_read: false };
        Self(Arc::new(Mutex::new(state)))
    }

    pub(super) fn times(&self) -> Times {
        self.state().times
    }

    /// Returns true if the kernel reports one of these events now.
    pub(super) fn has(&self, events: PollFlags) -> bool {
        let at_once = Timespec::default();
        let is_ready = |stream: &TcpStream| poll(&mut [PollFd::new(stream, events)], Some(&at_once)) == Ok(1);
        self.state().stream().map_or(true, |stream| is_ready(&stream))
    }

    /// Half-closes the socket as soon as the peer has spoken last. Node.js drops a half-closed connection but keeps
    /// working, so an earlier half-close would hide a request in flight.
    pub(super) fn half_close_when_answered(&self) {
        let mut state = self.state();
        state.half_closes_after_read = true;
        if state.times.written < state.times.read {
            state.half_close();
        }
    }

    /// Resets the connection, which discards unsent data and shows the peer that the exchange is incomplete.
    pub(super) fn abort(&self) {
        if let Some((stream, _)) = self.state().open.take() {
            // If this fails, the socket is closed in the usual way.
            let _ = sockopt::set_socket_linger(&stream, Some(Duration::ZERO));
        }
    }

    /// Half-closes the socket, and discards input until the peer closes it or `limit` has passed. Closing with unread
    /// input would send a reset, which can destroy a response that the peer has not read yet.
    pub(super) async fn linger(mut self, limit: Duration) {
        let _ = self.shutdown().await;
        let _ = tokio::time::timeout(limit, tokio::io::copy(&mut self, &mut tokio::io::sink())).await;
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    fn stream(&mut self) -> io::Result<Pin<&mut TcpStream>> {
        self.open.as_mut().map(|(stream, _)| Pin::new(stream)).ok_or_else(|| ErrorKind::ConnectionAborted.into())
    }

    fn half_close(&mut self) {
        // This fails only if the connection is already closed.
        let _ = self.stream().map(|stream| shutdown(&*stream, Shutdown::Write));
    }
}

impl AsyncRead for Socket {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let mut state = self.state();
        ready!(Pin::new(&mut state.stream()?.take(CHUNK_BYTES.into())).poll_read(cx, buf))?;
        let now = clock::now();
        state.times.read = now;
        state.times.reading_since.get_or_insert(now);
        if std::mem::take(&mut state.half_closes_after_read) {
            state.half_close();
        }
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Socket {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(cx, &[IoSlice::new(buf)])
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let (mut state, now) = (self.state(), clock::now());
        // Check the clock for each write: after a freeze, this task may run before the gate has closed.
        if let Some((watch, token)) = &state.leadership
            && watch.belief_of(*token).is_none_or(|belief| belief.deadline <= now)
        {
            return Poll::Ready(Err(ErrorKind::TimedOut.into()));
        }
        let written = ready!(state.stream()?.poll_write_vectored(cx, bufs))?;
        state.times = Times { written: now, reading_since: None, ..state.times };
        Poll::Ready(Ok(written))
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.state().half_close();
        Poll::Ready(Ok(()))
    }
}
