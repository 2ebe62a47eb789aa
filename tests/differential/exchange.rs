//! The description of one request and its response, and of what the client and the app observe.

use test_support::connection::{Fields, Message};

/// The behaviour of the client and of the app in one exchange. The app learns its part from the request's query.
#[derive(Clone, Debug)]
pub struct Exchange {
    pub method: &'static str,
    /// The path. Without one, it names the file of the response's size that nginx serves.
    pub path: Option<&'static str>,
    pub version: Version,
    /// Further header lines.
    pub headers: &'static str,
    pub upload: Upload,
    pub client_end: ClientEnd,
    /// Whether the connection has already carried a request.
    pub is_reused: bool,
    /// The positions at which the client pauses, in thousandths of the request's length.
    pub pauses: Vec<usize>,
    pub reply: Reply,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Version {
    Http10,
    Http11,
}

/// The framing and size of a request's body.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Upload {
    None,
    Length(usize),
    Chunked(usize),
    /// The start of a body that is too large for nginx. The client sends no more, and waits for a response.
    Stalled,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum ClientEnd {
    Waits,
    /// Sends a FIN after the complete request, and reads on.
    HalfCloses,
    ClosesInBody,
    ResetsInBody,
}

/// The app's part of an exchange.
#[derive(Clone, Debug)]
pub struct Reply {
    pub status: u16,
    pub size: usize,
    pub framing: Framing,
    pub end: AppEnd,
    /// The pause before each part of the response. Only the scripted app pauses.
    pub pause_ms: u64,
}

/// The framing of a response. Only the scripted app knows more than the first two.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Framing {
    Length,
    /// Chunks, or the end of the connection, as the server chooses.
    Stream,
    UntilClose,
    /// An HTTP/1.0 response with a length, also to an HTTP/1.1 request.
    Http10,
    /// Chunks and a trailer.
    Trailer,
}

/// The end of the app's part. Only the scripted app resets.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum AppEnd {
    Complete,
    /// Responds with 413 without reading the body, and closes.
    Early,
    CloseBeforeHead,
    CloseInBody,
    ResetBeforeHead,
    ResetInBody,
}

impl Exchange {
    /// Returns an ordinary exchange without a request body.
    pub fn plain(method: &'static str) -> Self {
        Self {
            method,
            path: None,
            version: Version::Http11,
            headers: "",
            upload: Upload::None,
            client_end: ClientEnd::Waits,
            is_reused: false,
            pauses: Vec::new(),
            reply: Reply { status: 200, size: 100, framing: Framing::Length, end: AppEnd::Complete, pause_ms: 0 },
        }
    }

    /// Returns the request target, with the query that `tests/programs/apps/echo.go` describes.
    pub fn target(&self) -> String {
        let Reply { status, size, framing, end, pause_ms } = self.reply;
        let framing = match framing {
            Framing::Length => "length",
            Framing::Stream => "stream",
            Framing::UntilClose => "until-close",
            Framing::Http10 => "http-1.0",
            Framing::Trailer => "trailer",
        };
        let end = match end {
            AppEnd::Complete => "complete",
            AppEnd::Early => "early",
            AppEnd::CloseBeforeHead => "close-before-head",
            AppEnd::CloseInBody => "close-in-body",
            AppEnd::ResetBeforeHead => "reset-before-head",
            AppEnd::ResetInBody => "reset-in-body",
        };
        let path = self.path.map_or_else(|| format!("/{size}"), str::to_owned);
        format!("{path}?status={status}&size={size}&framing={framing}&end={end}&pause={pause_ms}")
    }

    pub fn client_leaves(&self) -> bool {
        matches!(self.client_end, ClientEnd::ClosesInBody | ClientEnd::ResetsInBody)
    }
}

/// The client's view of an exchange.
#[derive(Clone, Debug, PartialEq)]
pub enum Outcome {
    Complete(Message),
    /// The connection ended in the body. The message is the head, because the part that arrives varies directly too.
    Broken(Message),
    ClosedWithoutResponse,
    ResetWithoutResponse,
    TimedOut,
    /// The client left before a response was due.
    Left,
}

/// The app's view of an exchange.
#[derive(Clone, Debug, PartialEq)]
pub struct Received {
    pub line: String,
    pub headers: Fields,
    /// The body's digest, `broken` or `unread`.
    pub body: String,
}

/// Returns the content of a body. Its period is a prime, so a lost or repeated buffer shifts the pattern.
pub fn content(size: usize) -> Vec<u8> {
    let mut bytes = b"0123456789abcdefg".repeat(size / 17 + 1);
    bytes.truncate(size);
    bytes
}
