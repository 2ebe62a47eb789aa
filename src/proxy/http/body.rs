//! A body on its way from one connection to the other.

use std::convert::Infallible;
use std::pin::Pin;
use std::rc::{Rc, Weak};
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use hyper::body::{Body, Bytes, Frame, Incoming, SizeHint};
use tokio::sync::SetOnce;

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

/// The end of a body, as its exchange sees it.
pub(super) type Progress = Rc<SetOnce<BodyEnd>>;

/// A body that reports its end, and leaves the handling of an error to its exchange.
#[derive(Debug)]
pub(super) struct Relayed {
    body: Incoming,
    /// The connection that the body is written to. An unsent request must not keep a closed one alive.
    to: Weak<Wire>,
    progress: Progress,
}

impl Relayed {
    pub(super) fn new(body: Incoming) -> Self {
        Self { body, to: Weak::new(), progress: Progress::default() }
    }

    pub(super) fn progress(&self) -> Progress {
        Rc::clone(&self.progress)
    }

    pub(super) fn send_to(&mut self, wire: &Rc<Wire>) {
        self.to = Rc::downgrade(wire);
    }

    fn finish(&self, end: BodyEnd) {
        // Only the first end counts.
        let _ = self.progress.set(end);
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
        match ready!(Pin::new(&mut self.body).poll_frame(cx)) {
            Some(Ok(frame)) => {
                if frame.is_trailers() {
                    self.finish(BodyEnd::Complete);
                }
                Poll::Ready(Some(Ok(frame)))
            }
            Some(Err(err)) => {
                self.finish(BodyEnd::Broken(Arc::new(err)));
                Poll::Pending
            }
            None => {
                self.finish(BodyEnd::Complete);
                Poll::Ready(None)
            }
        }
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

impl Drop for Relayed {
    /// hyper does not poll a body of known length beyond its last byte.
    fn drop(&mut self) {
        self.finish(if self.body.is_end_stream() { BodyEnd::Complete } else { BodyEnd::Dropped });
    }
}
