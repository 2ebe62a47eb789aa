//! Hands requests from hyper to their session.
//!
//! Both run in one task, which always polls hyper first and the session second. The session therefore sees a request
//! without being woken, which a channel would do at the cost of polling the whole task again.

use std::cell::Cell;
use std::future::poll_fn;
use std::task::Poll;

use hyper::Request;
use hyper::body::Incoming;
use tokio::sync::oneshot;

use super::response::{Reply, Response};

/// A request from hyper, and the way back for its response.
pub(super) struct Received {
    pub(super) request: Request<Incoming>,
    pub(super) reply: Reply,
}

/// Room for one request, because hyper reads the next only after it has got the response to the previous one.
#[derive(Default)]
pub(super) struct Inbox {
    next: Cell<Option<Received>>,
    is_closed: Cell<bool>,
}

impl Inbox {
    /// Stores a request, and returns its future response.
    pub(super) fn put(&self, request: Request<Incoming>) -> oneshot::Receiver<Response> {
        let (to_hyper, response) = oneshot::channel();
        let reply = Reply { to_hyper, version: request.version() };
        self.next.set(Some(Received { request, reply }));
        response
    }

    /// Notes that hyper has ended.
    pub(super) fn close(&self) {
        self.is_closed.set(true);
    }

    /// Waits for a request. Returns `None` if hyper has ended.
    pub(super) async fn take(&self) -> Option<Received> {
        poll_fn(|_| match self.next.take() {
            None if !self.is_closed.get() => Poll::Pending,
            received => Poll::Ready(received),
        })
        .await
    }
}

/// Suspends the session until the task has polled hyper once more. `yield_now` would also wait for all other tasks
/// and for a system call.
pub(super) async fn let_hyper_run() {
    let mut has_run = false;
    poll_fn(|cx| {
        if std::mem::replace(&mut has_run, true) {
            return Poll::Ready(());
        }
        cx.waker().wake_by_ref();
        Poll::Pending
    })
    .await;
}
