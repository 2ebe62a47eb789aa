//! Hands requests from hyper to their session.
//!
//! Both run in one task. If that polls hyper first, the session sees a request without being woken, which a channel
//! would do at the cost of polling the whole task again. In any other order, [`Inbox::deliver_during`] wakes the task.

use std::cell::{Cell, RefCell};
use std::future::poll_fn;
use std::pin::Pin;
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
    next: RefCell<Option<Received>>,
    is_closed: Cell<bool>,
    /// True if the session has found the inbox empty, and has not looked again since.
    is_awaited: Cell<bool>,
}

impl Inbox {
    /// Stores a request, and returns its future response.
    pub(super) fn put(&self, request: Request<Incoming>) -> oneshot::Receiver<Response> {
        let (to_hyper, response) = oneshot::channel();
        let reply = Reply { to_hyper, version: request.version() };
        self.next.replace(Some(Received { request, reply }));
        response
    }

    /// Notes that hyper has ended.
    pub(super) fn close(&self) {
        self.is_closed.set(true);
    }

    /// Waits for a request. Returns `None` if hyper has ended.
    pub(super) async fn take(&self) -> Option<Received> {
        poll_fn(|_| {
            let received = self.next.take();
            let must_wait = received.is_none() && !self.is_closed.get();
            self.is_awaited.set(must_wait);
            if must_wait { Poll::Pending } else { Poll::Ready(received) }
        })
        .await
    }

    /// Runs the future that polls both hyper and the session, and polls it again if the session has missed a request.
    pub(super) async fn deliver_during<T>(&self, mut both: Pin<&mut impl Future<Output = T>>) -> T {
        poll_fn(|cx| {
            let polled = both.as_mut().poll(cx);
            if (self.next.borrow().is_some() || self.is_closed.get()) && self.is_awaited.replace(false) {
                cx.waker().wake_by_ref();
            }
            polled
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

#[cfg(test)]
mod tests {
    use std::pin::pin;
    use std::time::Duration;

    use hyper::server::conn::http1::Builder;
    use hyper::service::service_fn;
    use hyper_util::rt::TokioIo;
    use tokio::io::AsyncWriteExt as _;

    use super::*;

    #[tokio::test]
    async fn a_session_that_is_polled_before_hyper_gets_its_request() {
        let inbox = Inbox::default();
        let (mut client, server) = tokio::io::duplex(1024);
        client.write_all(b"GET / HTTP/1.1\r\n\r\n").await.unwrap();
        let connection = Builder::new().serve_connection(TokioIo::new(server), service_fn(|it| inbox.put(it)));
        let both = pin!(async {
            tokio::select! {
                biased;
                received = inbox.take() => received,
                _ = connection => None,
            }
        });
        tokio::select! {
            // The timer comes first, because its own wake-up would deliver the request too.
            biased;
            () = crate::util::backoff::sleep(Duration::from_secs(20)) => panic!("the session was not woken"),
            received = inbox.deliver_during(both) => assert!(received.is_some()),
        }
    }
}
