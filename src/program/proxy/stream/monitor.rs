//! Shares a stream's HTTP/2 tracker between its two pipes and its drain, and adds the timers.

use std::cell::{Cell, Ref, RefCell};
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::timeout;

use crate::clock::{self, Moment};
use crate::program::proxy::admission::WORK_LIMIT;
use crate::program::proxy::http2::{Recognition, Side, Tracker};

/// The time after the first GOAWAY for which new calls can still reach the app. It covers a round trip to a distant
/// client, and is the pause that a client causes if it never acknowledges the PING.
const ACK_LIMIT: Duration = Duration::from_millis(500);

/// The HTTP/2 state of a stream.
pub(super) struct Monitor {
    tracker: RefCell<Tracker>,
    changed: Notify,
    /// False until a drain waits for the tracker. Before that, a notification would only cost each chunk another poll.
    is_awaited: Cell<bool>,
}

impl Monitor {
    pub(super) fn new(tracker: Tracker) -> Self {
        Self { tracker: RefCell::new(tracker), changed: Notify::new(), is_awaited: Cell::new(false) }
    }

    pub(super) fn tracker(&self) -> Ref<'_, Tracker> {
        self.tracker.borrow()
    }

    pub(super) fn recognition(&self) -> Recognition {
        self.tracker().recognition()
    }

    /// Returns true if the stream is HTTP/2, or may still turn out to be.
    pub(super) fn is_following(&self) -> bool {
        self.recognition() != Recognition::Other
    }

    /// Takes a side's next bytes, and returns those to send to the other side.
    pub(super) fn pass(&self, from: Side, chunk: Vec<u8>) -> Vec<u8> {
        self.update(|tracker| tracker.pass(from, chunk, clock::now()))
    }

    /// Records that a side has closed or reset the connection.
    pub(super) fn end(&self, from: Side) {
        self.update(|tracker| tracker.end(from, clock::now()));
    }

    /// Waits until the proxy has frames of its own for the client, and returns them.
    pub(super) async fn own_frames(&self) -> Vec<u8> {
        let mut frames = Vec::new();
        loop {
            self.tracker.borrow_mut().insert_frames(&mut frames);
            if !frames.is_empty() {
                self.changed.notify_waiters();
                return frames;
            }
            self.changed.notified().await;
        }
    }

    /// Waits until the tracker meets a condition, but not beyond `end`.
    pub(super) async fn wait(&self, end: impl Fn() -> Moment, is_met: impl Fn(&Tracker) -> bool) {
        self.is_awaited.set(true);
        while !is_met(&self.tracker()) && clock::now() < end() {
            // The loop's condition tells a change from a timeout.
            let _ = timeout(end().since(clock::now()), self.changed.notified()).await;
        }
    }

    /// Sends GOAWAY, and waits for the open calls of a drain that began at `began`. Returns early if the stream is not
    /// HTTP/2, or no longer.
    pub(super) async fn drain(&self, began: Moment, drain_timeout: Duration) {
        let is_over = |tracker: &Tracker| tracker.recognition() != Recognition::Http2 || tracker.is_drained();
        self.is_awaited.set(true);
        self.update(Tracker::warn);
        let refuse_at = clock::now() + ACK_LIMIT;
        self.wait(|| refuse_at, is_over).await;
        self.update(Tracker::refuse_new_calls);

        // A slow unary call and a watch look the same, so age decides.
        let earliest_end = began + WORK_LIMIT;
        let end = || self.tracker().last_opened().map_or(earliest_end, |at| earliest_end.max(at + drain_timeout));
        self.wait(end, is_over).await;
    }

    /// Waits until no complete request is without a message from the app, and then briefly for the end of those calls.
    pub(super) async fn requests_answered(&self) {
        if self.tracker().open_calls().requests == 0 {
            return;
        }
        self.is_awaited.set(true);
        while self.tracker().open_calls().requests > 0 {
            self.changed.notified().await;
        }
        let end = clock::now() + WORK_LIMIT;
        self.wait(|| end, Tracker::is_drained).await;
    }

    /// Appends the final GOAWAY to the client's last bytes, unless it has been sent or these end within a frame.
    pub(super) fn finish(&self, output: &mut Vec<u8>) {
        self.update(|tracker| {
            tracker.refuse_new_calls();
            tracker.insert_frames(output);
        });
    }

    fn update<T>(&self, change: impl FnOnce(&mut Tracker) -> T) -> T {
        let result = change(&mut self.tracker.borrow_mut());
        if self.is_awaited.get() {
            self.changed.notify_waiters();
        }
        result
    }
}
