//! A client that continuously calls the Service from outside the pods, and records which pod answers.

use std::io::{Read as _, Write as _};
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::ops::Range;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use socket2::{Domain, Socket, Type};
use test_support::wait::boot_ms;
use test_support::{HttpClient, Repeated, assert_safe};

/// Interval between calls. It is short compared with any gap that is worth reporting.
const INTERVAL: Duration = Duration::from_millis(20);
/// Timeout of one call.
pub const TIMEOUT: Duration = Duration::from_millis(500);

/// Minimum time between two leaderships of one replica. The cooldown after a resign is much longer.
const REELECTION_MILLIS: u64 = 3000;

/// Minimum time between two answers that indicates a failed call.
const FAILED_CALL_MILLIS: u64 = 400;

/// One call that was answered.
#[derive(Clone, Debug)]
pub struct Answer {
    /// Time of the request, in milliseconds of the boot clock.
    pub sent: u64,
    /// Time of the response.
    pub received: u64,
    /// Name of the pod that answered.
    pub name: String,
}

/// A client that calls continuously. Finishing or dropping it asserts that no two pods answered in turn.
pub struct Caller {
    answers: Option<Repeated<Vec<Answer>>>,
    began: u64,
    /// True if no two pods may answer in turn.
    is_checked: bool,
}

impl Drop for Caller {
    fn drop(&mut self) {
        self.end();
    }
}

/// The results of a [`Caller`].
pub struct CallLog {
    /// All answers, in request order.
    pub answers: Vec<Answer>,
    /// Start time of the calls.
    pub began: u64,
    /// End time of the calls.
    pub ended: u64,
}

impl Caller {
    /// Starts calling this address, with a new connection for each call.
    pub fn start(address: &str) -> Self {
        let mut caller = Self::unchecked(address);
        caller.is_checked = true;
        caller
    }

    /// Like [`Self::start`], but asserts nothing, for a test in which pods may answer in turn.
    pub fn unchecked(address: &str) -> Self {
        let address = address.to_owned();
        Self::with(move || call(&address))
    }

    /// Starts calling a path on one keep-alive connection, until the server closes it. Asserts nothing, because a
    /// former leader may answer on an open connection.
    pub fn keep_alive(address: &str, path: &'static str) -> Self {
        let mut client = HttpClient::keep_alive(address, TIMEOUT);
        Self::with(move || call_keep_alive(&mut client, path))
    }

    fn with(mut call: impl FnMut() -> Option<String> + Send + 'static) -> Self {
        let answers = Repeated::start(INTERVAL, move |answers: &mut Vec<Answer>| {
            let sent = boot_ms();
            if let Some(name) = call() {
                answers.push(Answer { sent, received: boot_ms(), name });
            }
        });
        Self { answers: Some(answers), began: boot_ms(), is_checked: false }
    }

    /// Stops calling and returns the results.
    #[track_caller]
    pub fn finish(mut self) -> CallLog {
        self.end()
    }

    #[track_caller]
    fn end(&mut self) -> CallLog {
        let answers = self.answers.take().map(Repeated::finish).unwrap_or_default();
        let seen = CallLog { answers, began: self.began, ended: boot_ms() };
        if self.is_checked {
            let overlap = seen.overlap();
            assert_safe!(overlap == 0, "two pods answered in turn for {overlap} ms: {:?}", seen.names());
        }
        seen
    }
}

impl CallLog {
    /// Returns the longest time without an answer, in milliseconds.
    pub fn gap(&self) -> u64 {
        let starts = std::iter::once(self.began).chain(self.answers.iter().map(|answer| answer.received));
        let ends = self.answers.iter().map(|answer| answer.sent).chain(std::iter::once(self.ended));
        starts.zip(ends).map(|(start, end)| end.saturating_sub(start)).max().unwrap_or_default()
    }

    /// Returns the time during which two pods answered in turn, in milliseconds: from a new leader's first answer to
    /// the last request that an earlier leader answered. A pod that returns much later was re-elected, which is not an
    /// overlap.
    pub fn overlap(&self) -> u64 {
        let runs: Vec<&[Answer]> = self.answers.chunk_by(|one, next| one.name == next.name).collect();
        let mut longest = 0;
        for (at, run) in runs.iter().enumerate() {
            let Some(next) = runs.get(at + 1) else { break };
            let (left, taken_over) = (run[run.len() - 1].sent, next[0].received);
            let back = runs[at + 2..].iter().filter(|later| later[0].name == run[0].name);
            for later in back.filter(|later| later[0].sent.saturating_sub(left) < REELECTION_MILLIS) {
                longest = longest.max(later[later.len() - 1].sent.saturating_sub(taken_over));
            }
        }
        longest
    }

    /// Returns the time during which a former leader answered this caller, in milliseconds. It runs from the
    /// successor's first answer to `new`, which opens new connections, to the last request that the former leader
    /// answered. Returns `None` if the former leader answered until the end.
    pub fn stale_time(&self, new: &Self) -> Option<u64> {
        let runs: Vec<&[Answer]> = new.answers.chunk_by(|one, next| one.name == next.name).collect();
        let (mut longest, mut is_last) = (0, false);
        for answer in &self.answers {
            // The other caller got the same name both before and after this answer.
            let is_within = |run: &&[Answer]| run[0].received <= answer.sent && answer.sent <= run[run.len() - 1].sent;
            let Some(now) = runs.iter().position(is_within) else { continue };
            is_last = answer.name != runs[now][0].name && runs[..now].iter().any(|run| run[0].name == answer.name);
            if is_last {
                longest = longest.max(answer.sent - runs[now][0].received);
            }
        }
        (!is_last).then_some(longest)
    }

    /// Returns the total time lost to failed calls, in milliseconds: the gap, plus later calls without an answer.
    pub fn calls_failed(&self) -> u64 {
        let between = self.answers.windows(2).map(|pair| pair[1].sent.saturating_sub(pair[0].received));
        between.filter(|gap| *gap > FAILED_CALL_MILLIS).sum()
    }

    /// Returns the names of the pods that answered, in order and without repeats.
    pub fn names(&self) -> Vec<String> {
        let mut names: Vec<String> = self.answers.iter().map(|answer| answer.name.clone()).collect();
        names.dedup();
        names
    }
}

/// Calls an address on new connections during an action, and asserts that no call fails. Returns their number.
#[track_caller]
pub fn assert_no_call_fails(what: &str, address: &str, action: impl FnOnce()) -> usize {
    let address = address.to_owned();
    let calls = Repeated::start(INTERVAL, move |answered: &mut Vec<bool>| {
        // A busy host delays a call, and a Service without a Ready pod rejects it at once.
        answered.push(matches!(get_within(&address, 10 * TIMEOUT, "/"), Some((200, _))));
    });
    action();
    let answered = calls.finish();
    let failed = answered.iter().filter(|is_answered| !**is_answered).count();
    assert!(failed == 0 && !answered.is_empty(), "{what}: {failed} of {} calls failed", answered.len());
    answered.len()
}

/// Makes one call on a new connection, because a Service balances connections. An error of the proxy is no answer.
pub fn call(address: &str) -> Option<String> {
    let (status, name) = get(address, "/")?;
    (status == 200 && !name.is_empty()).then_some(name)
}

/// Like [`call`], but from a source port that no recent call has used. For two minutes, conntrack sends a connection to
/// the same pod as an unanswered one from that port, whatever the Service's endpoints are by then.
pub fn call_from_unused_port(address: &str) -> Option<String> {
    call_from_unused_port_within(address, TIMEOUT)
}

/// Like [`call_from_unused_port`], but with this timeout.
pub fn call_from_unused_port_within(address: &str, timeout: Duration) -> Option<String> {
    // The kernel itself assigns only higher ports.
    const PORTS: Range<u16> = 11_000..32_000;
    static CALLS: AtomicUsize = AtomicUsize::new(0);
    let port = PORTS.clone().nth(CALLS.fetch_add(1, Ordering::Relaxed) % PORTS.len()).expect("a port in the range");

    let socket = Socket::new(Domain::IPV4, Type::STREAM, None).expect("a socket");
    socket.set_reuse_address(true).expect("a socket option");
    if socket.bind(&SocketAddr::from((Ipv4Addr::UNSPECIFIED, port)).into()).is_err() {
        // A server listens there.
        return call_from_unused_port_within(address, timeout);
    }

    let target: SocketAddr = address.parse().expect("an IP address and a port");
    socket.connect_timeout(&target.into(), timeout).ok()?;
    socket.set_read_timeout(Some(timeout)).expect("a socket option");

    let mut stream = TcpStream::from(socket);
    let mut response = String::new();
    stream.write_all(b"GET / HTTP/1.1\r\nHost: test\r\nConnection: close\r\n\r\n").ok()?;
    stream.read_to_string(&mut response).ok()?;
    Some(response.split_once("\r\n\r\n")?.1.to_owned()).filter(|name| !name.is_empty())
}

/// Makes one call on the keep-alive connection, and reconnects if it was closed.
fn call_keep_alive(client: &mut HttpClient, path: &str) -> Option<String> {
    let tries = if client.is_connected() { 2 } else { 1 };
    (0..tries).find_map(|_| client.get(path).ok()).map(|response| response.body)
}

/// Sends a GET request. Returns the status and body, or `None` on a timeout.
pub fn get(address: &str, path: &str) -> Option<(u16, String)> {
    get_within(address, TIMEOUT, path)
}

/// Like [`get`], but with this timeout.
pub fn get_within(address: &str, timeout: Duration, path: &str) -> Option<(u16, String)> {
    let response = HttpClient::new(address, timeout).get(path).ok()?;
    Some((response.status, response.body))
}
