//! Keeps an exchange with the app running after its client has gone. Passing the hang-up on would close the connection
//! while the app's handler continues, and the gate would no longer count it.

use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use hyper::Response;
use hyper::body::{Body, Bytes, Frame, Incoming, SizeHint};
use tokio::time::timeout;

use super::headers;
use super::upstream::Upstream;

/// A future that continues in its own task for a limited time if it is dropped.
pub(super) struct Detaching<F: Future<Output: Send> + Send + 'static>(Option<Pin<Box<F>>>, Duration);

impl<F: Future<Output: Send> + Send + 'static> Detaching<F> {
    pub(super) async fn run(future: F, limit: Duration) -> F::Output {
        let mut guard = Self(None, limit);
        let output = guard.0.insert(Box::pin(future)).await;
        guard.0 = None;
        output
    }
}

impl<F: Future<Output: Send> + Send + 'static> Drop for Detaching<F> {
    fn drop(&mut self) {
        if let Some(future) = self.0.take() {
            tokio::spawn(timeout(self.1, future));
        }
    }
}

/// A response body, and the connection that it arrives on.
pub(super) struct ResponseBody {
    pub(super) parts: Option<(Incoming, Upstream)>,
    /// Marks the client's connection as busy.
    _busy: Arc<()>,
}

impl ResponseBody {
    /// Prepares a response for the client, and ties its connection to its body.
    pub(super) fn attach(mut response: Response<Incoming>, upstream: Upstream, busy: Arc<()>) -> Response<Self> {
        if headers::is_event_stream(response.headers()) {
            let _ = upstream.is_stream.set(());
        }
        headers::prepare_response(&mut response);
        response.map(|body| Self { parts: Some((body, upstream)), _busy: busy })
    }
}

impl Body for ResponseBody {
    type Data = Bytes;
    type Error = hyper::Error;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<hyper::Result<Frame<Bytes>>>> {
        let Some((body, _)) = &mut self.parts else { return Poll::Ready(None) };
        let frame = ready!(Pin::new(body).poll_frame(cx));
        if let Some((_, upstream)) = self.parts.take_if(|_| frame.is_none()) {
            upstream.reuse();
        }
        Poll::Ready(frame)
    }

    fn is_end_stream(&self) -> bool {
        self.parts.as_ref().is_none_or(|(body, _)| body.is_end_stream())
    }

    fn size_hint(&self) -> SizeHint {
        self.parts.as_ref().map(|(body, _)| body.size_hint()).unwrap_or_default()
    }
}

impl Drop for ResponseBody {
    fn drop(&mut self) {
        let Some((mut body, upstream)) = self.parts.take() else { return };
        if body.is_end_stream() {
            upstream.reuse();
        } else if !upstream.is_stream.initialized() {
            tokio::spawn(timeout(upstream.group.finish_limit, async move {
                while let Some(Ok(_)) = poll_fn(|cx| Pin::new(&mut body).poll_frame(cx)).await {}
                drop(upstream);
            }));
        }
    }
}
