//! Splits one direction of a connection into HTTP/2 frames. It stores at most the 17 bytes of a frame's head.

use super::frame::{Head, Side, kind};

/// The bytes with which an HTTP/2 client begins.
pub const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

/// The reason why the proxy does not follow a connection, or no longer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum Unfollowable {
    #[error("it does not begin as HTTP/2")]
    OtherProtocol,
    #[error("it has an invalid frame of type {0}")]
    InvalidFrame(u8),
    #[error("it has too many open calls")]
    TooManyCalls,
}

/// A part of the input.
#[derive(Clone, Copy, Debug)]
pub(super) enum Piece<'a> {
    /// The start of a frame.
    Head(Head),
    /// Some of the bytes after that head.
    Payload(&'a [u8]),
    /// The end of a frame, or of all frames of a header block. It has the head of the first one.
    End(Head),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Position {
    Preface { matched: usize },
    FirstHead,
    Head,
    Payload { left: usize, is_continued: bool },
    ContinuationHead,
}

/// The position in one side's bytes.
#[derive(Debug)]
pub(super) struct Reader {
    position: Position,
    /// The head that is arriving.
    partial: Head,
    /// The head of the current frame, or of the first frame of the current header block.
    first: Head,
    has_settings: bool,
}

impl Reader {
    pub(super) fn new(side: Side) -> Self {
        let position = match side {
            Side::Client => Position::Preface { matched: 0 },
            Side::App => Position::FirstHead,
        };
        Self { position, partial: Head::default(), first: Head::default(), has_settings: false }
    }

    /// Takes the next piece from `input`, or returns `None` once that is used up. After an error, the bytes that were
    /// taken of a head remain in [`Reader::partial_head`].
    pub(super) fn next<'a>(&mut self, input: &mut &'a [u8]) -> Result<Option<Piece<'a>>, Unfollowable> {
        loop {
            match self.position {
                Position::Payload { left: 0, is_continued: true } => self.position = Position::ContinuationHead,
                Position::Payload { left: 0, is_continued: false } => {
                    self.position = Position::Head;
                    self.has_settings = true;
                    return Ok(Some(Piece::End(self.first)));
                }
                _ if input.is_empty() => return Ok(None),
                Position::Preface { matched } => self.read_preface(matched, input)?,
                Position::Payload { left, is_continued } => {
                    let (payload, rest) = input.split_at(left.min(input.len()));
                    *input = rest;
                    self.position = Position::Payload { left: left - payload.len(), is_continued };
                    return Ok(Some(Piece::Payload(payload)));
                }
                Position::FirstHead | Position::Head | Position::ContinuationHead => {
                    if self.partial.fill(input) {
                        return self.begin_frame().map(|head| Some(Piece::Head(head)));
                    }
                }
            }
        }
    }

    /// Returns the bytes of a head that is not complete yet.
    pub(super) fn partial_head(&self) -> &[u8] {
        self.partial.bytes()
    }

    /// Returns true if this side has begun as in HTTP/2: the client with a part of the preface, or the app with the
    /// head of its SETTINGS.
    pub(super) fn has_begun(&self, side: Side) -> bool {
        match side {
            Side::Client => self.position != Position::Preface { matched: 0 },
            Side::App => self.position != Position::FirstHead,
        }
    }

    /// Returns true until this side's first frame, which is its SETTINGS, is complete.
    pub(super) const fn awaits_settings(&self) -> bool {
        !self.has_settings
    }

    pub(super) const fn is_in_preface(&self) -> bool {
        matches!(self.position, Position::Preface { .. })
    }

    /// Returns true if another frame may be inserted here: after the SETTINGS, and outside any frame or header block.
    pub(super) fn is_between_frames(&self) -> bool {
        self.position == Position::Head && self.partial_head().is_empty()
    }

    fn read_preface(&mut self, matched: usize, input: &mut &[u8]) -> Result<(), Unfollowable> {
        let expected = &PREFACE[matched..];
        let count = expected.len().min(input.len());
        *input = input.strip_prefix(&expected[..count]).ok_or(Unfollowable::OtherProtocol)?;
        self.position =
            if count == expected.len() { Position::FirstHead } else { Position::Preface { matched: matched + count } };
        Ok(())
    }

    fn begin_frame(&mut self) -> Result<Head, Unfollowable> {
        let head = self.partial;
        if self.position == Position::FirstHead && !head.is_initial_settings() {
            return Err(Unfollowable::OtherProtocol);
        }

        let is_in_block = self.position == Position::ContinuationHead;
        let is_valid = match head.kind() {
            kind::CONTINUATION => is_in_block && head.stream() == self.first.stream(),
            _ if is_in_block => false,
            kind::PING | kind::GOAWAY => head.has_fixed_payload() && head.stream() == 0,
            _ => true,
        };
        if !is_valid {
            return Err(Unfollowable::InvalidFrame(head.kind()));
        }

        if !is_in_block {
            self.first = head;
        }
        self.partial = Head::default();
        self.position = Position::Payload { left: head.bytes_left(), is_continued: head.is_continued() };
        Ok(head)
    }
}
