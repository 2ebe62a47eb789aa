//! Follows both directions of a connection, and edits them during a drain.
//!
//! At rest, every chunk passes unchanged and at once. A drain has three steps:
//!
//! 1. The client gets a GOAWAY with the largest stream ID, and a PING. Calls that are already on their way still pass.
//! 2. Once the client has acknowledged the PING, or has had its time, the latest call becomes the last one.
//! 3. The client gets the final GOAWAY. Later calls are dropped, and the client may send them again elsewhere.

use tracing::debug;

use super::calls::{Calls, OpenCalls};
use super::frame::{self, Head, MAX_31_BITS, Side, kind};
use super::reader::{Piece, Reader, Unfollowable};
use crate::clock::Moment;

/// The protocol of a connection, as far as its bytes have shown it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Recognition {
    /// Too few bytes have arrived.
    Unknown,
    /// One side has begun as in HTTP/2, but the client's preface is not complete.
    Likely,
    /// The client has sent the preface, and all frames so far could be followed.
    Http2,
    /// Anything else. This is final.
    Other,
}

/// The treatment of new calls.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
enum Phase {
    /// They pass, and no drain has begun.
    #[default]
    AtRest,
    /// They pass, because the client may not have read the first GOAWAY yet.
    Warning,
    /// The client has read it. They pass until every request is complete: a dropped header block would leave the app's
    /// HPACK table behind the client's, so that the app could not decode a request's trailers.
    Acknowledged,
    /// The time for that is over. They pass only until the head of the client's current frame is complete.
    Overdue,
    /// They are dropped.
    Refusing,
}

/// The state of one direction.
#[derive(Debug)]
struct Direction {
    reader: Reader,
    /// The number of bytes of the reader's partial head that were passed on. A drain holds back the others.
    passed_of_head: usize,
    is_dropping_frame: bool,
}

impl Direction {
    fn new(side: Side) -> Self {
        Self { reader: Reader::new(side), passed_of_head: 0, is_dropping_frame: false }
    }

    /// Returns the bytes that were held back, and counts them as passed on.
    fn release(&mut self) -> &[u8] {
        let partial = self.reader.partial_head();
        &partial[std::mem::replace(&mut self.passed_of_head, partial.len())..]
    }
}

/// The frames that the client has received from the proxy, and those that it is owed.
#[derive(Debug, Default)]
struct Inserted {
    has_warning: bool,
    is_ack_outstanding: bool,
    has_final_goaway: bool,
    /// The dropped bytes of DATA frames. The client has charged them to the window that the remaining calls share.
    owed_window: u32,
}

/// The HTTP/2 state of a connection on a `tcp` port.
#[derive(Debug)]
pub struct Tracker {
    client: Direction,
    app: Direction,
    calls: Calls,
    phase: Phase,
    inserted: Inserted,
    is_following: bool,
    /// The time at which the client completed its preface.
    preface_at: Option<Moment>,
    has_dropped_headers: bool,
    has_dropped_trailers: bool,
    has_app_closed: bool,
}

impl Default for Tracker {
    fn default() -> Self {
        Self {
            client: Direction::new(Side::Client),
            app: Direction::new(Side::App),
            calls: Calls::default(),
            phase: Phase::default(),
            inserted: Inserted::default(),
            is_following: true,
            preface_at: None,
            has_dropped_headers: false,
            has_dropped_trailers: false,
            has_app_closed: false,
        }
    }
}

impl Tracker {
    /// Returns a tracker that takes no connection for HTTP/2.
    #[must_use]
    pub fn disabled() -> Self {
        Self { is_following: false, ..Self::default() }
    }

    /// Returns the connection's protocol.
    #[must_use]
    pub fn recognition(&self) -> Recognition {
        if !self.is_following {
            Recognition::Other
        } else if !self.client.reader.is_in_preface() {
            Recognition::Http2
        } else if self.client.reader.has_begun(Side::Client) || self.app.reader.has_begun(Side::App) {
            Recognition::Likely
        } else {
            Recognition::Unknown
        }
    }

    /// Takes a side's next bytes, and returns those to send to the other side.
    pub fn pass(&mut self, from: Side, chunk: Vec<u8>, now: Moment) -> Vec<u8> {
        if self.phase != Phase::AtRest {
            return self.edit(from, &chunk, now);
        }
        if self.is_following {
            if let Err(reason) = self.observe(from, &chunk, now) {
                self.stop_following(reason);
            }
            let direction = self.direction(from);
            direction.passed_of_head = direction.reader.partial_head().len();
            if self.preface_at.is_none() && !self.client.reader.is_in_preface() {
                self.preface_at = Some(now);
            }
        }
        chunk
    }

    /// Records that a side has closed or reset the connection.
    pub fn end(&mut self, from: Side, now: Moment) {
        self.calls.end_connection(from, now);
        self.has_app_closed |= from == Side::App;
    }

    /// Begins the drain, if the connection is HTTP/2.
    pub fn warn(&mut self) {
        if self.recognition() == Recognition::Http2 {
            self.phase = self.phase.max(Phase::Warning);
        }
    }

    /// Stops waiting for the acknowledgement of the PING, and for incomplete requests.
    pub fn refuse_new_calls(&mut self) {
        if self.recognition() == Recognition::Http2 {
            self.phase = self.phase.max(Phase::Overdue);
            self.refuse_if_due();
        }
    }

    /// Appends the proxy's own frames to the client's output, if any are due and the app is between two frames.
    pub fn insert_frames(&mut self, output: &mut Vec<u8>) {
        let is_possible = self.is_following && !self.has_app_closed && self.app.reader.is_between_frames();
        if self.phase == Phase::AtRest || !is_possible {
            return;
        }
        let inserted = &mut self.inserted;
        if self.phase < Phase::Refusing {
            if !std::mem::replace(&mut inserted.has_warning, true) {
                frame::put_goaway(output, self.calls.limit());
                frame::put_ping(output);
                inserted.is_ack_outstanding = true;
            }
        } else if !std::mem::replace(&mut inserted.has_final_goaway, true) {
            frame::put_goaway(output, self.calls.limit());
        }
        if inserted.owed_window > 0 {
            frame::put_window_update(output, std::mem::take(&mut inserted.owed_window));
        }
    }

    /// Returns true if the client has the final GOAWAY and all responses, or can get nothing more.
    #[must_use]
    pub fn is_drained(&self) -> bool {
        self.has_app_closed || (self.inserted.has_final_goaway && self.calls.is_empty())
    }

    /// Returns the time at which the youngest open call began.
    #[must_use]
    pub fn last_opened(&self) -> Option<Moment> {
        self.calls.last_opened().or(self.awaits_settings_since())
    }

    /// Returns the time since which the client has waited for the app's SETTINGS. A gRPC client sends its call only
    /// after those, and fails it if the connection ends first, so the wait counts as an open call.
    fn awaits_settings_since(&self) -> Option<Moment> {
        let is_waiting = self.is_following && !self.has_app_closed && self.app.reader.awaits_settings();
        if is_waiting { self.preface_at } else { None }
    }

    /// Returns true if the app has pushed a stream, which does not count as a call.
    #[must_use]
    pub const fn has_pushed(&self) -> bool {
        self.calls.has_pushed()
    }

    /// Returns true if the trailers of an open call were dropped, so that it cannot end.
    #[must_use]
    pub const fn has_dropped_trailers(&self) -> bool {
        self.has_dropped_trailers
    }

    /// Returns the time of the last input for a call that has no complete response. A cancellation is such input.
    #[must_use]
    pub fn last_unanswered_input(&self) -> Option<Moment> {
        self.calls.last_unanswered_input()
    }

    /// Counts the open calls.
    #[must_use]
    pub fn open_calls(&self) -> OpenCalls {
        let calls = self.calls.count();
        if self.calls.is_empty() && self.awaits_settings_since().is_some() {
            OpenCalls { requests: 1, ..calls }
        } else {
            calls
        }
    }

    const fn direction(&mut self, from: Side) -> &mut Direction {
        match from {
            Side::Client => &mut self.client,
            Side::App => &mut self.app,
        }
    }

    fn stop_following(&mut self, reason: Unfollowable) {
        if self.recognition() == Recognition::Http2 {
            debug!(%reason, "an HTTP/2 connection is now an ordinary stream");
        }
        self.is_following = false;
        self.calls = Calls::default();
    }

    fn observe(&mut self, from: Side, mut input: &[u8], now: Moment) -> Result<(), Unfollowable> {
        while let Some(piece) = self.direction(from).reader.next(&mut input)? {
            match piece {
                Piece::Head(head) => self.calls.begin_frame(from, &head, now)?,
                Piece::Payload(_) => {}
                Piece::End(head) => self.calls.end_frame(from, &head, now),
            }
        }
        Ok(())
    }

    fn edit(&mut self, from: Side, mut input: &[u8], now: Moment) -> Vec<u8> {
        let mut output = Vec::with_capacity(input.len());
        if self.is_following {
            match self.edit_frames(from, &mut input, &mut output, now) {
                // Some clients write the acknowledgement ahead of calls that they had queued, so this comes last.
                Ok(()) => self.refuse_if_due(),
                Err(reason) => self.stop_following(reason),
            }
        }
        // Bytes that cannot be followed may contain a call that the client has been told to send again.
        let may_pass_rest = from == Side::App || self.phase != Phase::Refusing;
        if !self.is_following && may_pass_rest {
            output.extend(self.direction(from).release());
            output.extend(input);
        }
        output
    }

    fn edit_frames(
        &mut self,
        from: Side,
        input: &mut &[u8],
        output: &mut Vec<u8>,
        now: Moment,
    ) -> Result<(), Unfollowable> {
        while let Some(piece) = self.direction(from).reader.next(input)? {
            match piece {
                Piece::Head(head) => self.edit_head(from, head, output, now)?,
                Piece::Payload(_) | Piece::End(_) if self.direction(from).is_dropping_frame => {}
                Piece::Payload(bytes) => output.extend(bytes),
                Piece::End(head) => {
                    self.calls.end_frame(from, &head, now);
                    if from == Side::App {
                        self.insert_frames(output);
                    }
                }
            }
        }
        Ok(())
    }

    fn edit_head(&mut self, from: Side, mut head: Head, output: &mut Vec<u8>, now: Moment) -> Result<(), Unfollowable> {
        let passed = std::mem::take(&mut self.direction(from).passed_of_head);
        // Node.js answers a GOAWAY with its own, at which some servers drop the open calls. The app has sent none.
        let is_dropped = from == Side::Client
            && passed == 0
            && (head.is_graceful_goaway() || self.take_ack(&head) || self.refuse(&head));
        self.direction(from).is_dropping_frame = is_dropped;
        if is_dropped {
            return Ok(());
        }
        // A client treats a last stream ID that grows as a connection error.
        if from == Side::App && head.kind() == kind::GOAWAY && passed == 0 && head.last_stream() > self.calls.limit() {
            head.set_last_stream(self.calls.limit());
        }
        output.extend(&head.bytes()[passed..]);
        self.calls.begin_frame(from, &head, now)
    }

    /// Returns true if the client's frame acknowledges this proxy's PING, which the app has never sent.
    fn take_ack(&mut self, head: &Head) -> bool {
        let is_own = self.inserted.is_ack_outstanding && head.is_ack_of_proxy_ping();
        if is_own {
            self.inserted.is_ack_outstanding = false;
            self.phase = self.phase.max(Phase::Acknowledged);
        }
        is_own
    }

    /// Returns true if the client's frame must not reach the app, and accounts for its loss.
    fn refuse(&mut self, head: &Head) -> bool {
        if self.phase != Phase::Refusing {
            return false;
        }
        let is_too_late = head.is_of_call() && head.stream() > self.calls.limit();
        if head.has_header_fragment() {
            // After one dropped block, the app would decode every later one to wrong headers. A call whose trailers are
            // dropped stays open, and is cut.
            self.has_dropped_headers |= is_too_late;
            self.has_dropped_trailers |= self.has_dropped_headers && !is_too_late;
            return self.has_dropped_headers;
        }
        if is_too_late && head.kind() == kind::DATA {
            self.inserted.owed_window = (self.inserted.owed_window + head.length()).min(MAX_31_BITS);
        }
        is_too_late
    }

    fn refuse_if_due(&mut self) {
        let is_due = match self.phase {
            Phase::AtRest | Phase::Warning | Phase::Refusing => false,
            Phase::Acknowledged => !self.calls.has_incomplete_request(),
            Phase::Overdue => true,
        };
        // A frame of which the app already has a part cannot be dropped, and may open a call.
        if is_due && self.client.passed_of_head == 0 {
            self.calls.close();
            self.phase = Phase::Refusing;
        }
    }
}
