//! A DNS server on a loopback address, which gives one answer for every name. Needs root, because it uses port 53.

use std::net::{IpAddr, Ipv4Addr, SocketAddr, UdpSocket};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use super::process::lock;
use super::repeated::Repeated;
use super::wait::pause;

/// The length of a message's header, and of the type and class that end its question.
const HEADER: usize = 12;
const TYPE_AND_CLASS: usize = 4;
/// The type and class of an IPv4 address.
const A_RECORD: [u8; TYPE_AND_CLASS] = [0, 1, 0, 1];
const SERVFAIL: u8 = 2;

/// The server's reaction to a query.
#[derive(Clone, Copy, Debug)]
pub enum DnsAnswer {
    /// The name has this address, and the response is sent after this time.
    Address(Ipv4Addr, Duration),
    /// The response is SERVFAIL.
    Failure,
    /// The query is dropped.
    Silence,
}

/// The server. It stops on drop.
pub struct NameServer {
    address: IpAddr,
    state: Arc<Mutex<State>>,
    _listener: Repeated<()>,
}

struct State {
    answer: DnsAnswer,
    queries: usize,
}

impl NameServer {
    /// Starts a server on a free address.
    pub fn start(answer: DnsAnswer) -> Self {
        let bind = |last| UdpSocket::bind((Ipv4Addr::new(127, 0, 116, last), 53)).ok();
        let socket = Arc::new((1..255).find_map(bind).expect("root can bind port 53 of a loopback address"));
        socket.set_read_timeout(Some(Duration::from_millis(200))).unwrap();
        let address = socket.local_addr().unwrap().ip();

        let state = Arc::new(Mutex::new(State { answer, queries: 0 }));
        let shared = Arc::clone(&state);
        let listener = Repeated::start(Duration::ZERO, move |(): &mut ()| {
            let mut buffer = [0; 512];
            let Ok((length, client)) = socket.recv_from(&mut buffer) else { return };

            let mut state = lock(&shared);
            state.queries += 1;
            let answer = state.answer;
            let socket = Arc::clone(&socket);
            std::thread::spawn(move || respond(&socket, client, &buffer[..length], answer));
        });

        Self { address, state, _listener: listener }
    }

    /// Returns the server's address.
    pub fn address(&self) -> IpAddr {
        self.address
    }

    /// Changes the answer to further queries.
    pub fn set(&self, answer: DnsAnswer) {
        lock(&self.state).answer = answer;
    }

    /// Returns the number of queries so far.
    pub fn queries(&self) -> usize {
        lock(&self.state).queries
    }
}

fn respond(socket: &UdpSocket, client: SocketAddr, query: &[u8], answer: DnsAnswer) {
    // The response repeats the ID and the question, and has no other records at first.
    let name_length = query[HEADER..].iter().position(|byte| *byte == 0).expect("the name ends") + 1;
    let mut response = query[..HEADER + name_length + TYPE_AND_CLASS].to_vec();
    response[2..HEADER].copy_from_slice(&[0x81, 0x80, 0, 1, 0, 0, 0, 0, 0, 0]);

    match answer {
        DnsAnswer::Silence => return,
        DnsAnswer::Failure => response[3] |= SERVFAIL,
        DnsAnswer::Address(address, delay) => {
            pause(delay);
            if response.ends_with(&A_RECORD) {
                // One record: a pointer to the question's name, the type and class, a TTL of 0, and four bytes.
                response[7] = 1;
                response.extend([&[0xc0, 12][..], &A_RECORD, &[0, 0, 0, 0, 0, 4], &address.octets()].concat());
            }
        }
    }

    socket.send_to(&response, client).expect("a datagram to a loopback address can be sent");
}
