//! Relays a connection on a `tcp` port, or one that was upgraded. The proxy cannot see where its requests end.

use std::cell::Cell;
use std::pin::pin;
use std::time::Duration;

use hyper::body::Bytes;
use tokio::sync::SetOnce;
use tokio::time::timeout;
use tracing::debug;

use super::admission::WORK_LIMIT;
use super::log::Event;
use super::router::Router;
use super::slots::Slots;
use super::socket::{DELIVERY_LIMIT, Fault, Socket};
use super::upstream::{Cut, Upstream};
use crate::backoff::sleep;
use crate::clock::{self, Moment};

/// The time for which a step-down waits for the first bytes of a new connection. A standby sends them only after the
/// `yes`, and their client may have closed its connection already.
const FIRST_BYTES_LIMIT: Duration = Duration::from_millis(100);

/// Bytes that were read along with the heads of an upgrade.
#[derive(Debug, Default)]
pub(super) struct ReadAhead {
    pub(super) from_client: Bytes,
    pub(super) from_server: Bytes,
}

/// The way in which a stream has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Ending {
    /// Both sides have closed the connection, or one of them has reset it.
    ByItself,
    /// The app has closed its side, and a new connection needs the slot of the idle client.
    Evicted,
    /// A step-down, a shutdown or a new leader has ended it.
    Cut(Cut),
}

/// Copies bytes between the client and the app until both have finished, or until a step-down ends the stream.
pub(super) async fn relay(client: &Socket, upstream: Upstream, read_ahead: ReadAhead, router: &Router) {
    let server = &*upstream.socket;
    let stream = Stream {
        up: Pipe::new(client, server),
        down: Pipe::new(server, client),
        upstream: &upstream,
        opened: clock::now(),
    };
    let ending = tokio::select! {
        biased;
        () = stream.copy(read_ahead) => Ending::ByItself,
        () = stream.drained() => Ending::Cut(Cut::Stream),
        cut = upstream.cut() => Ending::Cut(cut),
        () = stream.evicted(&router.slots) => Ending::Evicted,
    };
    // The step-down waits for the client's input, and not for the FIN or reset that the proxy adds below.
    upstream.note_unanswered_input();
    match ending {
        Ending::ByItself if client.fault().is_none() => {}
        Ending::ByItself => {
            server.reset_on_drop();
            // Once a step-down has limited the client's input, a later reset does not prolong it.
            if stream.up.allowance.get() == Allowance::Unlimited {
                upstream.admission.note_unanswered_input(clock::now());
            }
        }
        Ending::Evicted => server.reset_on_drop(),
        Ending::Cut(cut) => {
            router.log.error(Event::StreamClosed, server.address, &cut, Some(client.address));
            // An app that is waiting for the next request sees no error. The client is reset in any case, because a
            // download may merely be pausing.
            if stream.has_client_sent_last() || client.unread_bytes() > 0 {
                server.reset_on_drop();
            } else {
                server.half_close();
            }
        }
    }
}

/// Both directions of a stream.
struct Stream<'a> {
    /// From the client to the app.
    up: Pipe<'a>,
    /// From the app to the client.
    down: Pipe<'a>,
    upstream: &'a Upstream,
    opened: Moment,
}

impl Stream<'_> {
    async fn copy(&self, read_ahead: ReadAhead) {
        let mut both = pin!(async {
            tokio::join!(biased; self.up.run(read_ahead.from_client), self.down.run(read_ahead.from_server));
        });
        // What a side has sent before its reset is still delivered, but nothing is read for it any more.
        let last_pipe = tokio::select! {
            biased;
            _ = self.up.from.broken() => &self.up,
            _ = self.down.from.broken() => &self.down,
            () = &mut both => match [&self.up, &self.down].into_iter().find(|pipe| pipe.from.fault().is_some()) {
                Some(pipe) => return deliver(pipe.to.sent()).await,
                None => return,
            },
        };
        deliver(async {
            tokio::select! {
                () = both => {}
                _ = last_pipe.end.wait() => {}
            }
            last_pipe.to.sent().await;
        })
        .await;
    }

    /// Waits for a step-down, and then for the work that the app may be doing for this stream.
    async fn drained(&self) {
        let client = self.up.from;
        let server = self.up.to;
        self.upstream.draining().await;
        if server.last_sent().is_none() && server.last_received().is_none() {
            sleep((self.opened + FIRST_BYTES_LIMIT).since(clock::now())).await;
        }

        // What has arrived is passed on, and nothing later. After a FIN, everything has arrived.
        let is_closed = client.is_closed();
        let unread = client.unread_bytes();
        if !is_closed {
            self.up.allowance.set(Allowance::Bytes(unread));
        }
        let is_fin_pending = is_closed && self.up.end.get().is_none();
        let is_answer_due = unread > 0 || is_fin_pending || self.has_client_sent_last();
        let earliest_end = if is_answer_due { clock::now() + WORK_LIMIT } else { Moment::default() };
        // The time of the last input moves while the bytes that had arrived are passed on.
        let end = || server.last_sent().map_or(earliest_end, |sent| earliest_end.max(sent + WORK_LIMIT));
        while clock::now() < end() {
            sleep(end().since(clock::now())).await;
        }
    }

    /// Waits until the app has closed its side, the client is idle, and a new connection needs the slot.
    async fn evicted(&self, slots: &Slots) {
        let client = self.up.from;
        self.down.end.wait().await;
        // A client may go on sending after the app's half-close.
        let idle_for = || {
            let last_active = client.last_received().max(client.last_sent()).unwrap_or(self.opened);
            if client.has_input() { Duration::ZERO } else { clock::now().since(last_active) }
        };
        slots.wanted(idle_for).await;
    }

    fn has_client_sent_last(&self) -> bool {
        let server = self.up.to;
        server.last_sent().is_some() && server.last_sent() >= server.last_received()
    }
}

/// Waits for the delivery of a broken stream's last bytes, unless their receiver does not read them.
async fn deliver(delivered: impl Future<Output = ()>) {
    if timeout(DELIVERY_LIMIT, delivered).await.is_err() {
        debug!("the last bytes of a broken stream were not read in time");
    }
}

/// The input that a pipe may still read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Allowance {
    Unlimited,
    Bytes(usize),
}

/// One direction of a stream.
struct Pipe<'a> {
    from: &'a Socket,
    to: &'a Socket,
    allowance: Cell<Allowance>,
    /// `Ok` once the FIN has been passed on, or the fault of either socket.
    end: SetOnce<Result<(), Fault>>,
}

impl<'a> Pipe<'a> {
    fn new(from: &'a Socket, to: &'a Socket) -> Self {
        Self { from, to, allowance: Cell::new(Allowance::Unlimited), end: SetOnce::new() }
    }

    async fn run(&self, read_ahead: Bytes) {
        let end = self.copy(read_ahead).await;
        // A pipe runs once, so its end is not set yet.
        let _ = self.end.set(end);
    }

    async fn copy(&self, read_ahead: Bytes) -> Result<(), Fault> {
        self.to.write_all(&read_ahead).await?;
        drop(read_ahead);
        let limit = || match self.allowance.get() {
            Allowance::Unlimited => usize::MAX,
            Allowance::Bytes(left) => left,
        };
        loop {
            let chunk = self.from.read(limit).await?;
            if chunk.is_empty() {
                self.to.half_close();
                return Ok(());
            }
            if let Allowance::Bytes(left) = self.allowance.get() {
                self.allowance.set(Allowance::Bytes(left - chunk.len()));
            }
            self.to.write_all(&chunk).await?;
        }
    }
}
