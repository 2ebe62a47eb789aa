//! The open calls of an HTTP/2 connection. A call is a stream that the client has opened.

use std::collections::BTreeMap;

use super::frame::{Head, MAX_31_BITS, Side, kind};
use super::reader::Unfollowable;
use crate::clock::Moment;

/// The number of open calls beyond which a connection is an ordinary stream. It bounds the memory of a connection.
pub const MAX_CALLS: usize = 4096;

/// The numbers of open calls, by their kind.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct OpenCalls {
    /// Those with a complete request and no byte of a response body, such as a slow unary call.
    pub requests: u64,
    /// All others, such as a watch.
    pub streams: u64,
}

/// The progress of a call's request or response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Progress {
    BeforeBody,
    InBody,
    Complete,
}

#[derive(Clone, Copy, Debug)]
struct Call {
    opened: Moment,
    last_input: Moment,
    request: Progress,
    response: Progress,
}

impl Call {
    const fn progress_of(&mut self, side: Side) -> &mut Progress {
        match side {
            Side::Client => &mut self.request,
            Side::App => &mut self.response,
        }
    }
}

/// The calls that the app has received and not finished.
#[derive(Debug)]
pub(super) struct Calls {
    open: BTreeMap<u32, Call>,
    highest_id: u32,
    /// The smallest last stream ID of any GOAWAY. Later calls are never answered.
    limit: u32,
    /// The time at which a call last ended without a complete response, or with one that has no DATA.
    /// The app may still be working on it.
    last_abandoned: Option<Moment>,
    has_pushed: bool,
}

impl Default for Calls {
    fn default() -> Self {
        Self { open: BTreeMap::new(), highest_id: 0, limit: MAX_31_BITS, last_abandoned: None, has_pushed: false }
    }
}

impl Calls {
    /// Records the start of a frame that is passed on.
    pub(super) fn begin_frame(&mut self, from: Side, head: &Head, now: Moment) -> Result<(), Unfollowable> {
        self.has_pushed |= head.kind() == kind::PUSH_PROMISE;
        if from == Side::App && head.kind() == kind::GOAWAY {
            self.limit = self.limit.min(head.last_stream());
            self.open.retain(|id, _| *id <= self.limit);
        }
        if from == Side::Client && head.kind() == kind::HEADERS && head.is_of_call() {
            self.open_if_new(head.stream(), now)?;
        }
        if head.kind() == kind::DATA
            && let Some(call) = self.open.get_mut(&head.stream())
            && *call.progress_of(from) == Progress::BeforeBody
        {
            *call.progress_of(from) = Progress::InBody;
        }
        Ok(())
    }

    /// Records the end of a frame or header block that was passed on. Only then has its receiver all of it.
    pub(super) fn end_frame(&mut self, from: Side, head: &Head, now: Moment) {
        let Some(call) = self.open.get_mut(&head.stream()) else { return };
        if from == Side::Client && matches!(head.kind(), kind::HEADERS | kind::DATA) {
            call.last_input = now;
        }

        // A gRPC server sends only trailers at a call's deadline, while the handler runs on.
        if from == Side::App && head.ends_stream() && call.response == Progress::BeforeBody {
            self.last_abandoned = Some(now);
        }
        if head.ends_stream() {
            *call.progress_of(from) = Progress::Complete;
        }

        let is_answered = call.response == Progress::Complete;
        let is_reset = head.kind() == kind::RST_STREAM;
        if is_reset && !is_answered {
            self.last_abandoned = Some(now);
        }
        if is_reset || (is_answered && call.request == Progress::Complete) {
            self.open.remove(&head.stream());
        }
    }

    /// Records that a side has closed or reset the connection.
    pub(super) fn end_connection(&mut self, from: Side, now: Moment) {
        if !self.open.is_empty() {
            self.last_abandoned = Some(now);
        }
        // A client that has only half-closed still gets its responses.
        if from == Side::App {
            self.open.clear();
        }
    }

    /// Makes the latest call the last one.
    pub(super) fn close(&mut self) {
        self.limit = self.limit.min(self.highest_id);
    }

    pub(super) const fn has_pushed(&self) -> bool {
        self.has_pushed
    }

    pub(super) const fn limit(&self) -> u32 {
        self.limit
    }

    pub(super) fn is_empty(&self) -> bool {
        self.open.is_empty()
    }

    pub(super) fn has_incomplete_request(&self) -> bool {
        self.open.values().any(|call| call.request != Progress::Complete)
    }

    /// Returns the time at which the youngest open call began.
    pub(super) fn last_opened(&self) -> Option<Moment> {
        self.open.last_key_value().map(|(_, call)| call.opened)
    }

    pub(super) fn last_unanswered_input(&self) -> Option<Moment> {
        self.open.values().map(|call| call.last_input).max().max(self.last_abandoned)
    }

    pub(super) fn count(&self) -> OpenCalls {
        let is_request = |call: &&Call| call.request == Progress::Complete && call.response == Progress::BeforeBody;
        let requests = self.open.values().filter(is_request).count() as u64;
        OpenCalls { requests, streams: self.open.len() as u64 - requests }
    }

    fn open_if_new(&mut self, id: u32, now: Moment) -> Result<(), Unfollowable> {
        if id <= self.highest_id || id > self.limit {
            return Ok(());
        }
        if self.open.len() >= MAX_CALLS {
            return Err(Unfollowable::TooManyCalls);
        }
        self.highest_id = id;
        let call = Call { opened: now, last_input: now, request: Progress::BeforeBody, response: Progress::BeforeBody };
        self.open.insert(id, call);
        Ok(())
    }
}
