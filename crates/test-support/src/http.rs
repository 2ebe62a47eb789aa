//! A minimal blocking HTTP/1.1 client for tests.

use std::io::{self, BufReader, Write};
use std::net::{TcpStream, ToSocketAddrs};
use std::time::Duration;

use crate::connection::{Connection, Fields, Message};

/// An HTTP response.
#[derive(Clone, Debug)]
pub struct Response {
    /// The status code.
    pub status: u16,
    /// The headers, as lower-case name and value.
    pub headers: Fields,
    /// The body.
    pub body: String,
}

impl Response {
    /// Returns the first header with this lower-case name.
    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers.iter().find(|(header, _)| header == name).map(|(_, value)| value.as_str())
    }
}

/// A connection that is kept open between requests.
#[derive(Debug)]
pub struct HttpConnection {
    address: String,
    connection: Connection,
}

impl HttpConnection {
    /// Connects to `host:port`; `timeout` is for the connect, and for each read and write.
    pub fn connect(address: &str, timeout: Duration) -> io::Result<Self> {
        let target = address.to_socket_addrs()?.next().ok_or(io::ErrorKind::NotFound)?;
        let stream = TcpStream::connect_timeout(&target, timeout)?;
        stream.set_nodelay(true)?;
        stream.set_read_timeout(Some(timeout))?;
        stream.set_write_timeout(Some(timeout))?;
        Ok(Self { address: address.to_owned(), connection: Connection(BufReader::new(stream)) })
    }

    /// Sends a GET request.
    pub fn get(&mut self, path: &str) -> io::Result<Response> {
        self.request("GET", path, "")
    }

    /// Sends a request with any method. `headers` consists of whole lines, each ending in `\r\n`.
    pub fn request(&mut self, method: &str, path: &str, headers: &str) -> io::Result<Response> {
        let request = format!("{method} {path} HTTP/1.1\r\nHost: {}\r\n{headers}\r\n", self.address);
        self.send(request.as_bytes())?;
        self.read_response(method == "HEAD")
    }

    /// Sends raw bytes, such as a partial or malformed request.
    pub fn send(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.connection.socket().write_all(bytes)
    }

    /// Reads one response. A response to HEAD has no body, regardless of its headers.
    pub fn read_response(&mut self, is_head: bool) -> io::Result<Response> {
        let head = self.connection.head()?;
        let status = head.try_status().ok_or_else(|| io::Error::other(format!("not a status line: {head:?}")))?;
        let Message { headers, body, .. } = if is_head { head } else { self.connection.body(head)? };
        let headers = headers.into_iter().map(|(name, value)| (name.to_ascii_lowercase(), value)).collect();
        Ok(Response { status, headers, body: String::from_utf8(body).map_err(io::Error::other)? })
    }

    /// Reads one line without its terminator, for streaming responses.
    pub fn line(&mut self) -> io::Result<String> {
        self.connection.line()
    }
}

/// A client for one address. It never retries, not even on a kept connection that the server has closed.
#[derive(Debug)]
pub struct HttpClient {
    address: String,
    timeout: Duration,
    keeps_alive: bool,
    kept: Option<HttpConnection>,
}

impl HttpClient {
    /// Creates a client that opens a connection for each request.
    pub fn new(address: &str, timeout: Duration) -> Self {
        Self { address: address.to_owned(), timeout, keeps_alive: false, kept: None }
    }

    /// Creates a client that keeps its connection until a request fails or a response has `Connection: close`.
    pub fn keep_alive(address: &str, timeout: Duration) -> Self {
        Self { keeps_alive: true, ..Self::new(address, timeout) }
    }

    /// Returns true if the next request reuses a connection.
    pub fn is_connected(&self) -> bool {
        self.kept.is_some()
    }

    /// Sends a GET request.
    pub fn get(&mut self, path: &str) -> io::Result<Response> {
        self.request("GET", path, "", "")
    }

    /// Sends a request with any method but HEAD. `headers` consists of whole lines, each ending in `\r\n`.
    pub fn request(&mut self, method: &str, path: &str, headers: &str, body: &str) -> io::Result<Response> {
        let connect = || HttpConnection::connect(&self.address, self.timeout);
        let mut connection = self.kept.take().map_or_else(connect, Ok)?;
        let close = if self.keeps_alive { "" } else { "Connection: close\r\n" };
        let length = if method == "GET" { String::new() } else { format!("Content-Length: {}\r\n", body.len()) };
        let head = format!("{method} {path} HTTP/1.1\r\nHost: {}\r\n{close}{length}{headers}\r\n", self.address);
        connection.send((head + body).as_bytes())?;
        let response = connection.read_response(false)?;
        let closes = response.header("connection").is_some_and(|value| value.eq_ignore_ascii_case("close"));
        if self.keeps_alive && !closes {
            self.kept = Some(connection);
        }
        Ok(response)
    }

    /// Posts `size` bytes to a server in `tests/programs/apps`, which works on them for `ms` milliseconds. Returns an
    /// error unless the server confirms this ID and the whole body.
    pub fn post_work(&mut self, id: u64, ms: u64, size: usize) -> Result<(), String> {
        let response = self.request("POST", &format!("/?id={id}&ms={ms}"), "", &"x".repeat(size));
        let Response { status, body, .. } = response.map_err(|err| err.to_string())?;
        if status == 200 && body == format!("{id} {size}") { Ok(()) } else { Err(format!("{status}: {}", body.trim())) }
    }
}

/// Sends one GET request on a new connection.
pub fn get(address: &str, path: &str) -> io::Result<Response> {
    HttpConnection::connect(address, Duration::from_secs(5))?.get(path)
}
