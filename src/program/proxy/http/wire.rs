//! A socket as hyper reads and writes it.
//!
//! hyper gives up a connection at its first failed write. That would lose the response of an app that has rejected an
//! upload, and stop reading the response to a request whose client has gone. A wire therefore discards what it cannot
//! write, and leaves the fault on its socket for the exchange to act on.

use std::cell::{Cell, RefCell};
use std::future::poll_fn;
use std::io::{self, IoSlice};
use std::pin::Pin;
use std::rc::{Rc, Weak};
use std::task::{Context, Poll, Waker, ready};

use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, ReadBuf, Take};
use tokio::sync::Notify;

use crate::clock::Moment;
use crate::program::proxy::read_limit::SMALL_READ_BYTES;
use crate::program::proxy::socket::Socket;

/// The state of hyper's use of a socket.
#[derive(Debug)]
pub(super) struct Wire {
    pub(super) socket: Rc<Socket>,
    /// True while hyper has output that the kernel did not take.
    is_blocked: Cell<bool>,
    waiting_for_flush: RefCell<Vec<Waker>>,
    /// The wire that the current response goes to, if hyper has nothing left to write to this one.
    reads_for: RefCell<Weak<Self>>,
    /// True once a read has met a FIN or a reset.
    has_input_ended: Cell<bool>,
    /// The time of the first byte since [`Wire::expect_message`].
    message_began: Cell<Option<Moment>>,
    /// The bytes that the kernel has taken since [`Wire::begin_output`].
    written_bytes: Cell<usize>,
    discarded_bytes: Cell<usize>,
    discarded_more: Notify,
}

impl Wire {
    pub(super) fn new(socket: Rc<Socket>) -> Rc<Self> {
        Rc::new(Self {
            socket,
            is_blocked: Cell::new(false),
            waiting_for_flush: RefCell::default(),
            reads_for: RefCell::default(),
            has_input_ended: Cell::new(false),
            message_began: Cell::new(None),
            written_bytes: Cell::new(0),
            discarded_bytes: Cell::new(0),
            discarded_more: Notify::new(),
        })
    }

    /// Returns the handle to give to hyper.
    pub(super) fn io(self: &Rc<Self>) -> TokioIo<Io> {
        TokioIo::new(Io(Reader(Rc::clone(self)).take(0)))
    }

    /// Notes that hyper only has to read for `receiver`, until [`Wire::begin_output`].
    pub(super) fn read_for(&self, receiver: &Rc<Self>) {
        self.reads_for.replace(Rc::downgrade(receiver));
    }

    /// Waits while that receiver is blocked, because hyper would allocate one more buffer for each slow reader.
    pub(super) fn poll_receiver_ready(&self, cx: &Context<'_>) -> Poll<()> {
        self.reads_for.borrow().upgrade().map_or(Poll::Ready(()), |receiver| receiver.poll_flushed(cx))
    }

    pub(super) fn is_blocked(&self) -> bool {
        self.is_blocked.get()
    }

    pub(super) fn has_input_ended(&self) -> bool {
        self.has_input_ended.get()
    }

    /// Notes that the next byte begins a new message.
    pub(super) fn expect_message(&self) {
        self.message_began.set(None);
    }

    /// Notes that the next byte to be written begins a new message.
    pub(super) fn begin_output(&self) {
        self.written_bytes.set(0);
        self.reads_for.take();
    }

    /// Returns true if hyper or the kernel still has a part of the last message. A small one fits into any receive
    /// buffer, which saves it the system calls.
    pub(super) fn has_unsent_bytes(&self) -> bool {
        self.is_blocked.get() || self.written_bytes.get() > SMALL_READ_BYTES && self.socket.has_unsent_bytes()
    }

    pub(super) fn message_began(&self) -> Option<Moment> {
        self.message_began.get()
    }

    pub(super) fn poll_flushed(&self, cx: &Context<'_>) -> Poll<()> {
        if !self.is_blocked.get() {
            return Poll::Ready(());
        }
        let mut wakers = self.waiting_for_flush.borrow_mut();
        if !wakers.iter().any(|waker| waker.will_wake(cx.waker())) {
            wakers.push(cx.waker().clone());
        }
        Poll::Pending
    }

    /// Waits until hyper has passed all its buffered output to the kernel.
    pub(super) async fn flushed(&self) {
        poll_fn(|cx| self.poll_flushed(cx)).await;
    }

    /// Waits until more than `limit` bytes could not be written.
    pub(super) async fn discarded(&self, limit: usize) {
        while self.discarded_bytes.get() <= limit {
            self.discarded_more.notified().await;
        }
    }
}

#[derive(Debug)]
struct Reader(Rc<Wire>);

impl AsyncRead for Reader {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let wire = &self.0;
        let read = ready!(wire.socket.poll_read_http(cx, buffer));
        // `Take` passes an empty buffer.
        if buffer.filled().is_empty() {
            wire.has_input_ended.set(true);
        } else if wire.message_began.get().is_none() {
            wire.message_began.set(wire.socket.last_received());
        }
        Poll::Ready(read.map_err(io::Error::other))
    }
}

/// hyper's handle to a wire.
#[derive(Debug)]
pub(super) struct Io(Take<Reader>);

impl Io {
    fn wire(&self) -> &Wire {
        &self.0.get_ref().0
    }
}

impl AsyncRead for Io {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let limit = self.wire().socket.read_limit();
        self.0.set_limit(limit as u64);
        Pin::new(&mut self.0).poll_read(cx, buffer)
    }
}

impl AsyncWrite for Io {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(cx, &[IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let wire = self.wire();
        match wire.socket.poll_write(cx, slices) {
            Poll::Ready(Ok(count)) => {
                wire.written_bytes.update(|written| written.saturating_add(count));
                Poll::Ready(Ok(count))
            }
            Poll::Ready(Err(_recorded_by_the_socket)) => {
                let count = slices.iter().map(|slice| slice.len()).sum();
                wire.discarded_bytes.update(|discarded| discarded.saturating_add(count));
                wire.discarded_more.notify_waiters();
                Poll::Ready(Ok(count))
            }
            Poll::Pending => {
                wire.is_blocked.set(true);
                Poll::Pending
            }
        }
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    /// hyper calls this when its own buffer is empty.
    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        let wire = self.wire();
        if wire.is_blocked.replace(false) {
            wire.waiting_for_flush.take().into_iter().for_each(Waker::wake);
        }
        Poll::Ready(Ok(()))
    }

    /// Does nothing, because only the exchange knows whether a connection ends with a FIN or a reset.
    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }
}
