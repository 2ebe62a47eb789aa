//! Holds a request until a leader has admitted it.

use std::cell::Cell;
use std::future::pending;
use std::rc::{Rc, Weak};
use std::time::Duration;

use tokio::time::timeout;

use super::{MIN_PAUSE, Router};
use crate::clock::{self, Moment};
use crate::program::proxy::failure::{Cause, Failure};
use crate::program::proxy::log::Event;
use crate::program::proxy::queue::{Position, Queue, Turn};
use crate::program::proxy::settings::{Port, Protocol};
use crate::program::proxy::socket::Socket;
use crate::program::proxy::upstream::Upstream;
use crate::util::backoff::{Backoff, sleep};

/// The longest pause between two probes for the held requests of a port.
const MAX_PROBE_PAUSE: Duration = Duration::from_millis(50);
/// The time after which a held request is logged. An ordinary handover is over by then.
const LONG_HOLD: Duration = Duration::from_secs(2);
/// The time after its request within which a client that expects no response closes. A later close is a timeout.
const PROMPT_CLOSE: Duration = Duration::from_millis(500);

impl Router {
    /// Returns a new admitted connection for a request that `client` sent at `since`.
    pub(in crate::program::proxy) async fn find(
        &self,
        port: Port,
        client: &Socket,
        since: Moment,
    ) -> Result<Upstream, Failure> {
        let waiting = self.queues.borrow().get(&port.app).and_then(Weak::upgrade);
        // Behind held requests, a try of its own would only add load to a leader that may be overloaded.
        let queue = match waiting {
            Some(queue) => queue,
            None => match self.try_latest(port).await {
                Ok(upstream) => return Ok(upstream),
                Err(failure) => self.queue_after(port, failure),
            },
        };
        // Few requests are held, so this is not part of every connection's memory.
        Box::pin(self.hold(port, client, since, &queue)).await
    }

    /// Returns the queue for a request whose first try has failed.
    fn queue_after(&self, port: Port, failure: Failure) -> Rc<Queue> {
        let mut queues = self.queues.borrow_mut();
        let known = queues.entry(port.app).or_default();
        let queue = known.upgrade().unwrap_or_else(|| Rc::new(Queue::new(failure.clone())));
        *known = Rc::downgrade(&queue);
        queue.note_failure(failure);
        queue
    }

    async fn hold(&self, port: Port, client: &Socket, since: Moment, queue: &Queue) -> Result<Upstream, Failure> {
        let _held = Held::new(self, since);
        let position = queue.join();
        let waiting = WaitingClient::new(client, since);
        let is_abandoned = || waiting.has_abandoned(port.protocol, &position);

        let left = async {
            client.closed().await;
            while !is_abandoned() {
                queue.failure_changed().await;
            }
        };
        let admitted = tokio::select! {
            biased;
            () = left => None,
            () = queue.expired(since, self.context.hold) => return Err(queue.last_failure()),
            never = self.log_long_hold(queue, client, since) => match never {},
            upstream = self.await_admission(port, queue, &position) => Some(upstream),
        };

        if let Some(upstream) = admitted
            && !is_abandoned()
        {
            return Ok(upstream);
        }
        // The log keeps the error that made the client wait.
        Err(Failure { cause: Cause::ClientGone, ..queue.last_failure() })
    }

    async fn log_long_hold(&self, queue: &Queue, client: &Socket, since: Moment) -> ! {
        sleep((since + LONG_HOLD).since(clock::now())).await;
        self.log.failure(Event::RequestHeld, &queue.last_failure(), client.address);
        pending().await
    }

    async fn await_admission(&self, port: Port, queue: &Queue, position: &Position<'_>) -> Upstream {
        let upstream = loop {
            match position.turn().await {
                Turn::Probe => break self.probe(port, queue).await,
                Turn::Once => match self.try_latest(port).await {
                    Ok(upstream) => break upstream,
                    Err(failure) => queue.note_failure(failure),
                },
            }
        };
        queue.note_admission();
        upstream
    }

    /// Tries the leader until it admits a request.
    async fn probe(&self, port: Port, queue: &Queue) -> Upstream {
        let mut leader = self.leader.subscribe();
        let mut backoff = Backoff::new(MIN_PAUSE);
        loop {
            match self.try_latest(port).await {
                Ok(upstream) => return upstream,
                Err(failure) => queue.note_failure(failure),
            }
            if timeout(backoff.pause(MAX_PROBE_PAUSE), leader.changed()).await.is_ok() {
                backoff.reset();
            }
        }
    }
}

/// The state of a held request's connection.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ClientState {
    Open,
    /// The client has closed it right after sending, and so has not waited for a response.
    ClosedPromptly,
    /// The client has closed it after waiting.
    GaveUp,
}

/// The client of a held request.
struct WaitingClient<'a> {
    socket: &'a Socket,
    sent_at: Moment,
    state: Cell<ClientState>,
}

impl<'a> WaitingClient<'a> {
    fn new(socket: &'a Socket, sent_at: Moment) -> Self {
        // Nothing has watched the socket during the first try, whose duration must not count against the client.
        let state = if socket.is_closed() { ClientState::ClosedPromptly } else { ClientState::Open };
        Self { socket, sent_at, state: Cell::new(state) }
    }

    /// Returns the state. The first call after a close decides its kind, however long the request is held afterwards.
    fn state(&self) -> ClientState {
        if self.state.get() == ClientState::Open && self.socket.is_closed() {
            let is_prompt = clock::now().since(self.sent_at) <= PROMPT_CLOSE;
            self.state.set(if is_prompt { ClientState::ClosedPromptly } else { ClientState::GaveUp });
        }
        self.state.get()
    }

    /// Returns true if the request should be dropped, because the client has closed the connection.
    fn has_abandoned(&self, protocol: Protocol, position: &Position<'_>) -> bool {
        match (protocol, self.state()) {
            (_, ClientState::Open) => false,
            // Without the proxy, a full backlog would only have delayed the connection, so the client relies on the
            // delivery. In an outage, it would have seen an error.
            (Protocol::Http, ClientState::ClosedPromptly) => !position.is_delayed_only_by_backlog(),
            // Such requests would keep an overloaded app busy until the clients behind them have given up too.
            (Protocol::Http, ClientState::GaveUp) => true,
            // Many protocols expect no answer, and the client considers its bytes delivered.
            (Protocol::Tcp, ClientState::ClosedPromptly | ClientState::GaveUp) => self.socket.unread_bytes() == 0,
        }
    }
}

/// A guard that counts one held request.
struct Held<'a> {
    router: &'a Router,
    since: Moment,
}

impl<'a> Held<'a> {
    fn new(router: &'a Router, since: Moment) -> Self {
        router.held.update(|held| held + 1);
        router.request_held.notify_waiters();
        router.context.metrics.held.inc();
        Self { router, since }
    }
}

impl Drop for Held<'_> {
    fn drop(&mut self) {
        let metrics = &self.router.context.metrics;
        self.router.held.update(|held| held - 1);
        metrics.held.dec();
        metrics.hold_duration.observe(clock::now().since(self.since).as_secs_f64());
    }
}
