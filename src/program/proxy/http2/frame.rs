//! The start of an HTTP/2 frame, and the few frames that the proxy writes itself.

/// The largest stream ID, and the largest increment of a flow-control window.
pub(super) const MAX_31_BITS: u32 = (1 << 31) - 1;

const HEADER_BYTES: usize = 9;
/// The payload of a PING, and the part of a GOAWAY before its debug data.
const FIXED_PAYLOAD_BYTES: usize = 8;

const END_STREAM: u8 = 0x1;
const ACK: u8 = 0x1;
const END_HEADERS: u8 = 0x4;

/// The payload of the proxy's PING. A standby and the leader may both send it on one connection. Each then takes one
/// acknowledgement, and either one shows that the client has read a GOAWAY.
const PING_PAYLOAD: [u8; FIXED_PAYLOAD_BYTES] = *b"redleadr";

/// The sender of some bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Side {
    /// The client, or a standby that forwards for it.
    Client,
    /// The app, or the leader in front of it.
    App,
}

/// The frame types that the proxy tells apart.
pub(super) mod kind {
    pub(crate) const DATA: u8 = 0x0;
    pub(crate) const HEADERS: u8 = 0x1;
    pub(crate) const RST_STREAM: u8 = 0x3;
    pub(crate) const SETTINGS: u8 = 0x4;
    pub(crate) const PUSH_PROMISE: u8 = 0x5;
    pub(crate) const PING: u8 = 0x6;
    pub(crate) const GOAWAY: u8 = 0x7;
    pub(crate) const WINDOW_UPDATE: u8 = 0x8;
    pub(crate) const CONTINUATION: u8 = 0x9;
}

/// The header of a frame. That of a PING or GOAWAY includes the first 8 bytes of the payload.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Head {
    bytes: [u8; HEADER_BYTES + FIXED_PAYLOAD_BYTES],
    filled: usize,
}

impl Head {
    /// Takes bytes from `input` until the head is complete, and returns true if it is.
    pub(super) fn fill(&mut self, input: &mut &[u8]) -> bool {
        while self.filled < self.size() && !input.is_empty() {
            let (taken, rest) = input.split_at(input.len().min(self.size() - self.filled));
            self.bytes[self.filled..][..taken.len()].copy_from_slice(taken);
            self.filled += taken.len();
            *input = rest;
        }
        self.filled == self.size()
    }

    fn size(&self) -> usize {
        if self.has_fixed_payload() { self.bytes.len() } else { HEADER_BYTES }
    }

    /// Returns true for a PING or GOAWAY that is long enough to be one.
    pub(super) fn has_fixed_payload(&self) -> bool {
        matches!(self.kind(), kind::PING | kind::GOAWAY) && self.length() as usize >= FIXED_PAYLOAD_BYTES
    }

    /// Returns the bytes that have arrived.
    pub(super) fn bytes(&self) -> &[u8] {
        &self.bytes[..self.filled]
    }

    /// Returns the length of the whole payload.
    pub(super) fn length(&self) -> u32 {
        self.word_at(0) >> 8
    }

    /// Returns the number of the frame's bytes that follow this head.
    pub(super) fn bytes_left(&self) -> usize {
        HEADER_BYTES + self.length() as usize - self.size()
    }

    pub(super) const fn kind(&self) -> u8 {
        self.bytes[3]
    }

    pub(super) fn stream(&self) -> u32 {
        self.word_at(5) & MAX_31_BITS
    }

    /// Returns true if the frame belongs to a stream that the client opens.
    pub(super) fn is_of_call(&self) -> bool {
        self.stream() % 2 == 1
    }

    pub(super) const fn ends_stream(&self) -> bool {
        matches!(self.kind(), kind::DATA | kind::HEADERS) && self.has(END_STREAM)
    }

    pub(super) const fn has_header_fragment(&self) -> bool {
        matches!(self.kind(), kind::HEADERS | kind::PUSH_PROMISE | kind::CONTINUATION)
    }

    /// Returns true if a CONTINUATION frame must follow.
    pub(super) const fn is_continued(&self) -> bool {
        self.has_header_fragment() && !self.has(END_HEADERS)
    }

    /// Returns true for the frame with which each side must begin.
    pub(super) fn is_initial_settings(&self) -> bool {
        self.kind() == kind::SETTINGS && !self.has(ACK) && self.stream() == 0 && self.length().is_multiple_of(6)
    }

    /// Returns true if the frame acknowledges the PING of a proxy.
    pub(super) fn is_ack_of_proxy_ping(&self) -> bool {
        self.kind() == kind::PING && self.has(ACK) && self.bytes[HEADER_BYTES..] == PING_PAYLOAD
    }

    /// Returns true for a GOAWAY with the code `NO_ERROR`.
    pub(super) fn is_graceful_goaway(&self) -> bool {
        self.kind() == kind::GOAWAY && self.word_at(HEADER_BYTES + 4) == 0
    }

    /// Returns the last stream ID of a GOAWAY.
    pub(super) fn last_stream(&self) -> u32 {
        self.word_at(HEADER_BYTES) & MAX_31_BITS
    }

    pub(super) fn set_last_stream(&mut self, id: u32) {
        self.bytes[HEADER_BYTES..][..4].copy_from_slice(&id.to_be_bytes());
    }

    const fn has(&self, flag: u8) -> bool {
        self.bytes[4] & flag != 0
    }

    fn word_at(&self, at: usize) -> u32 {
        u32::from_be_bytes(std::array::from_fn(|index| self.bytes[at + index]))
    }
}

/// Appends a GOAWAY with the code `NO_ERROR`.
pub(super) fn put_goaway(output: &mut Vec<u8>, last_stream: u32) {
    put(output, kind::GOAWAY, [last_stream.to_be_bytes(), [0; 4]].as_flattened());
}

pub(super) fn put_ping(output: &mut Vec<u8>) {
    put(output, kind::PING, &PING_PAYLOAD);
}

/// Appends a `WINDOW_UPDATE` for the whole connection.
pub(super) fn put_window_update(output: &mut Vec<u8>, increment: u32) {
    put(output, kind::WINDOW_UPDATE, &increment.to_be_bytes());
}

/// Appends a short frame on stream 0, without flags.
fn put(output: &mut Vec<u8>, kind: u8, payload: &[u8]) {
    output.extend([0, 0, payload.len() as u8, kind, 0, 0, 0, 0, 0]);
    output.extend(payload);
}
