//! An HTTP server whose responses a test writes itself, so that they can also be malformed or missing.

use std::io::{BufRead, BufReader, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::time::Duration;

use crate::{Repeated, SOON};

/// A server on loopback that handles one connection at a time. Dropping it closes its port.
pub struct Responder {
    pub address: SocketAddr,
    _server: Repeated<()>,
}

impl Responder {
    /// Calls `respond` with the head of each connection's first request.
    pub fn start(mut respond: impl FnMut(&str, TcpStream) + Send + 'static) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        listener.set_nonblocking(true).unwrap();
        let address = listener.local_addr().unwrap();

        let server = Repeated::start(Duration::from_millis(10), move |(): &mut ()| {
            while let Ok((stream, _)) = listener.accept() {
                stream.set_read_timeout(Some(SOON)).unwrap();
                let lines = BufReader::new(&stream).lines().map_while(Result::ok);
                let head = Vec::from_iter(lines.take_while(|line| !line.is_empty())).join("\n");
                if !head.is_empty() {
                    respond(&head, stream);
                }
            }
        });
        Self { address, _server: server }
    }

    /// Sends a response that announces a body of `length` bytes. The client may have given up already.
    pub fn send(mut stream: TcpStream, status: u16, length: usize, body: &str) {
        let _ = stream.write_all(format!("HTTP/1.1 {status} X\r\nContent-Length: {length}\r\n\r\n{body}").as_bytes());
    }
}
