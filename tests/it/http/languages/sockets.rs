//! Servers that observe an app: a store records its writes, and a relay counts its requests.

use std::io::{self, BufRead, BufReader, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, OnceLock};
use std::thread;

use rustix::event::{PollFd, PollFlags, Timespec, poll};

use test_support::boot_ms;

/// Serves each connection in a thread of its own, until the test process ends.
fn listen(serve: impl Fn(TcpStream) + Clone + Send + 'static) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    thread::spawn(move || {
        for client in listener.incoming().flatten() {
            let serve = serve.clone();
            thread::spawn(move || serve(client));
        }
    });
    address
}

#[derive(Clone, Debug)]
pub struct Connection {
    pub lines: Vec<String>,
    /// The boot time at which each line arrived, in milliseconds.
    pub arrivals: Vec<u64>,
    /// The boot time at which it was closed.
    pub closed_at: Option<u64>,
    fin_seen_at: Arc<OnceLock<u64>>,
}

/// The open sockets of all stores, with their [`Connection::ended_at`].
static SOCKETS: Mutex<Vec<(TcpStream, Arc<OnceLock<u64>>)>> = Mutex::new(Vec::new());

/// Asks the kernel which connections have ended, and returns a time after that. A successor can start within
/// milliseconds, and on a busy host before the thread of its predecessor's connection has run.
fn time_after_all_ends() -> u64 {
    SOCKETS.lock().unwrap().retain(|(socket, ended_at)| {
        let has_ended = poll(&mut [PollFd::new(socket, PollFlags::RDHUP)], Some(&Timespec::default())) == Ok(1);
        if has_ended {
            ended_at.get_or_init(boot_ms);
        }
        !has_ended
    });
    boot_ms()
}

impl Connection {
    /// Returns the boot time at which its end was first seen, which may be before its last lines were read.
    pub fn ended_at(&self) -> Option<u64> {
        self.fin_seen_at.get().copied()
    }

    pub const fn is_open(&self) -> bool {
        self.closed_at.is_none()
    }
}

/// A server that keeps the lines of each connection, and never closes one.
pub struct Store {
    address: SocketAddr,
    connections: Arc<Mutex<Vec<Connection>>>,
}

impl Store {
    pub fn start() -> Self {
        let connections = Arc::new(Mutex::new(Vec::new()));
        let all = Arc::clone(&connections);
        let address = listen(move |client| {
            let fin_seen_at = Arc::new(OnceLock::new());
            SOCKETS.lock().unwrap().push((client.try_clone().unwrap(), Arc::clone(&fin_seen_at)));
            let index = {
                let mut all = all.lock().unwrap();
                all.push(Connection { lines: Vec::new(), arrivals: Vec::new(), closed_at: None, fin_seen_at });
                all.len() - 1
            };
            for line in BufReader::new(client).lines().map_while(Result::ok) {
                let connection = &mut all.lock().unwrap()[index];
                connection.lines.push(line);
                connection.arrivals.push(time_after_all_ends());
            }
            all.lock().unwrap()[index].closed_at = Some(time_after_all_ends());
        });
        Self { address, connections }
    }

    pub fn port(&self) -> u16 {
        self.address.port()
    }

    pub fn connections(&self) -> Vec<Connection> {
        self.connections.lock().unwrap().clone()
    }
}

/// An HTTP proxy for a sidecar that counts the requests for `/leader`.
pub struct Relay {
    address: SocketAddr,
    requests: Arc<AtomicUsize>,
}

impl Relay {
    pub fn start(sidecar: &str) -> Self {
        let requests = Arc::new(AtomicUsize::new(0));
        let (sidecar, count) = (sidecar.to_owned(), Arc::clone(&requests));
        Self { address: listen(move |client| drop(relay(client, &sidecar, &count))), requests }
    }

    pub fn address(&self) -> String {
        self.address.to_string()
    }

    pub fn requests(&self) -> usize {
        self.requests.load(Ordering::SeqCst)
    }
}

fn relay(client: TcpStream, sidecar: &str, count: &AtomicUsize) -> io::Result<()> {
    let mut server = TcpStream::connect(sidecar)?;
    server.set_nodelay(true)?;
    let (mut from, mut to) = (server.try_clone()?, client.try_clone()?);
    thread::spawn(move || io::copy(&mut from, &mut to).and_then(|_| to.shutdown(Shutdown::Write)));
    for line in BufReader::new(client).lines() {
        let line = line?;
        count.fetch_add(usize::from(line.starts_with("GET /leader?")), Ordering::SeqCst);
        server.write_all(format!("{line}\r\n").as_bytes())?;
    }
    server.shutdown(Shutdown::Write)
}
