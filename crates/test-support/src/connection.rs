//! A raw TCP connection that reads HTTP/1.1 messages without normalising them, which a real client would do.
//! This is the only HTTP/1.1 parser of the tests.

use std::io::{self, BufRead as _, BufReader, ErrorKind, Read as _, Write as _};
use std::net::TcpStream;

use serde_json::Value as Json;

use crate::SOON;

/// Header or trailer fields in their order, with the original case of each name.
pub type Fields = Vec<(String, String)>;

/// A request or a response.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Message {
    pub first_line: String,
    pub headers: Fields,
    pub body: Vec<u8>,
    pub trailers: Fields,
}

impl Message {
    pub fn status(&self) -> u16 {
        self.try_status().expect("a status line")
    }

    /// Returns the status, unless the message has no status line.
    pub fn try_status(&self) -> Option<u16> {
        self.first_line.split(' ').nth(1)?.parse().ok()
    }

    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers.iter().find(|(header, _)| header.eq_ignore_ascii_case(name)).map(|(_, value)| value.as_str())
    }

    pub fn text(&self) -> String {
        latin1(&self.body)
    }

    /// Returns the Go app's description of the request that it received.
    #[track_caller]
    pub fn echo(&self) -> Json {
        serde_json::from_slice(&self.body).unwrap_or_else(|_| panic!("no echo: {self:?}"))
    }
}

#[derive(Debug)]
pub struct Connection(pub BufReader<TcpStream>);

impl Connection {
    #[track_caller]
    pub fn open(address: &str) -> Self {
        Self::new(TcpStream::connect(address).unwrap())
    }

    pub fn new(stream: TcpStream) -> Self {
        stream.set_nodelay(true).unwrap();
        stream.set_read_timeout(Some(SOON)).unwrap();
        stream.set_write_timeout(Some(SOON)).unwrap();
        Self(BufReader::new(stream))
    }

    pub fn socket(&self) -> &TcpStream {
        self.0.get_ref()
    }

    /// Sends the bytes. Errors are ignored, because a server may respond and close before it has read them all.
    pub fn send(&mut self, bytes: impl AsRef<[u8]>) -> &mut Self {
        let _ = self.socket().write_all(bytes.as_ref());
        self
    }

    /// Sends a request, and reads the response.
    pub fn exchange(&mut self, request: &str) -> io::Result<Message> {
        let head = self.send(request).head()?;
        if request.starts_with("HEAD ") { Ok(head) } else { self.body(head) }
    }

    pub fn response(&mut self) -> io::Result<Message> {
        self.head().and_then(|head| self.body(head))
    }

    pub fn line(&mut self) -> io::Result<String> {
        let mut line = Vec::new();
        self.0.read_until(b'\n', &mut line)?;
        let line = line.strip_suffix(b"\n").ok_or(ErrorKind::UnexpectedEof)?;
        Ok(latin1(line.trim_suffix(b"\r")))
    }

    pub fn head(&mut self) -> io::Result<Message> {
        Ok(Message { first_line: self.line()?, headers: self.fields()?, ..Message::default() })
    }

    /// Reads the body of a response. Fails if a client could tell that it is incomplete.
    pub fn body(&mut self, mut message: Message) -> io::Result<Message> {
        if matches!(message.status(), ..200 | 204 | 304) {
            return Ok(message);
        }
        if message.header("transfer-encoding").is_some_and(|codings| codings.ends_with("chunked")) {
            while let Some(chunk) = self.chunk()? {
                message.body.extend(chunk);
            }
            message.trailers = self.fields()?;
        } else if let Some(length) = message.header("content-length") {
            message.body = vec![0; length.parse().map_err(io::Error::other)?];
            self.0.read_exact(&mut message.body)?;
        } else {
            self.0.read_to_end(&mut message.body)?;
        }
        Ok(message)
    }

    /// Reads one chunk, or returns `None` for the last chunk.
    pub fn chunk(&mut self) -> io::Result<Option<Vec<u8>>> {
        let mut chunk = vec![0; usize::from_str_radix(&self.line()?, 16).map_err(io::Error::other)?];
        if chunk.is_empty() {
            return Ok(None);
        }
        self.0.read_exact(&mut chunk)?;
        assert_eq!(self.line()?, "");
        Ok(Some(chunk))
    }

    /// Reads until the other side closes or resets the connection, and panics if it does neither.
    #[track_caller]
    pub fn rest(&mut self) -> String {
        let mut bytes = Vec::new();
        if let Err(error) = self.0.read_to_end(&mut bytes) {
            assert!(!is_timeout(&error), "the connection stays open after {:?}", latin1(&bytes));
        }
        latin1(&bytes)
    }

    fn fields(&mut self) -> io::Result<Fields> {
        let mut fields = Vec::new();
        while let Some((name, value)) = self.line()?.split_once(':') {
            fields.push((name.to_owned(), value.trim().to_owned()));
        }
        Ok(fields)
    }
}

/// Formats a request head. `headers` consists of whole lines.
pub fn request(method_and_target: &str, headers: &str) -> String {
    format!("{method_and_target} HTTP/1.1\r\nHost: app\r\n{headers}\r\n")
}

/// Sends a request on a new connection, and reads the response.
#[track_caller]
pub fn ask(address: &str, request: &str) -> Message {
    Connection::open(address).exchange(request).unwrap_or_else(|error| panic!("{address}: {request:.200?}: {error}"))
}

pub fn is_timeout(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut)
}

pub fn latin1(bytes: &[u8]) -> String {
    bytes.iter().copied().map(char::from).collect()
}
