//! A body on its way from one connection to the other.

use std::cell::{Cell, OnceCell};
use std::convert::Infallible;
use std::future::poll_fn;
use std::pin::Pin;
use std::rc::{Rc, Weak};
use std::sync::Arc;
use std::task::{Context, Poll, Waker, ready};

use hyper::body::{Body, Bytes, Frame, Incoming, SizeHint};

use super::wire::Wire;

/// The way in which a body has ended.
#[derive(Clone, Debug)]
pub(super) enum BodyEnd {
    /// hyper has taken its last byte for the other connection.
    Complete,
    /// Its own connection has ended early, or its framing is invalid.
    Broken(Arc<hyper::Error>),
    /// The other connection has ended first.
    Dropped,
}

/// The end of a body, as the task of its exchange sees it.
#[derive(Default)]
pub(super) struct Progress {
    end: OnceCell<BodyEnd>,
    exchange: Cell<Option<Waker>>,
}

impl Progress {
    pub(super) fn get(&self) -> Option<&BodyEnd> {
        self.end.get()
    }

    pub(super) async fn wait(&self) -> &BodyEnd {
        poll_fn(|cx| match self.end.get() {
            Some(end) => Poll::Ready(end),
            None => {
                self.exchange.set(Some(cx.waker().clone()));
                Poll::Pending
            }
        })
        .await
    }

    /// Records the end. Only the first one counts.
    fn finish(&self, end: BodyEnd) {
        self.end.get_or_init(|| end);
        if let Some(exchange) = self.exchange.take() {
            exchange.wake();
        }
    }
}

/// A body that reports its end, and leaves the handling of an error to its exchange.
pub(super) struct Relayed {
    /// `None` in a message of the proxy's own that has no body.
    body: Option<Incoming>,
    /// The connection that the body is written to. An unsent request must not keep a closed one alive.
    to: Weak<Wire>,
    progress: Rc<Progress>,
}

impl Relayed {
    pub(super) fn new(body: Incoming) -> Self {
        Self { body: Some(body), to: Weak::new(), progress: Rc::default() }
    }

    pub(super) fn empty() -> Self {
        Self { body: None, to: Weak::new(), progress: Rc::default() }
    }

    pub(super) fn progress(&self) -> Rc<Progress> {
        Rc::clone(&self.progress)
    }

    pub(super) fn send_to(&mut self, wire: &Rc<Wire>) {
        self.to = Rc::downgrade(wire);
    }
}

impl Body for Relayed {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        // An error would make hyper drop its unwritten output. The exchange ends the connection instead.
        if matches!(self.progress.get(), Some(BodyEnd::Broken(_))) {
            return Poll::Pending;
        }

        // hyper would buffer as much as the limit of a head for each slow reader.
        if let Some(to) = self.to.upgrade() {
            ready!(to.poll_flushed(cx));
        }

        let Some(body) = &mut self.body else { return Poll::Ready(None) };
        match ready!(Pin::new(body).poll_frame(cx)) {
            Some(Ok(frame)) => {
                if frame.is_trailers() {
                    self.progress.finish(BodyEnd::Complete);
                }
                Poll::Ready(Some(Ok(frame)))
            }
            Some(Err(err)) => {
                self.progress.finish(BodyEnd::Broken(Arc::new(err)));
                Poll::Pending
            }
            None => {
                self.progress.finish(BodyEnd::Complete);
                Poll::Ready(None)
            }
        }
    }

    fn is_end_stream(&self) -> bool {
        self.body.as_ref().is_none_or(Body::is_end_stream)
    }

    fn size_hint(&self) -> SizeHint {
        self.body.as_ref().map_or_else(|| SizeHint::with_exact(0), Body::size_hint)
    }
}

impl Drop for Relayed {
    /// hyper does not poll a body of known length beyond its last byte.
    fn drop(&mut self) {
        self.progress.finish(if self.is_end_stream() { BodyEnd::Complete } else { BodyEnd::Dropped });
    }
}
