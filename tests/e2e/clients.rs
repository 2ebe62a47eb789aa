//! Two ordinary HTTP clients of a Service that never retry, and the check that only leaders answer them.
//!
//! One keeps its connections, as most clients do by default, and the other opens one for each request. The app must
//! begin each response with its pod's name.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use crate::load::PATIENCE;
use crate::pooled_client::Client;
use crate::release::LONG;
use test_support::fixed_rate::{Call, Calls, FixedRate, request_id};
use test_support::{Report, assert_safe, wait_until};

/// Requests a second, of each client.
const RATE: u64 = 20;

/// The running clients.
pub struct Clients {
    kept: FixedRate,
    new: FixedRate,
    answered: Arc<Mutex<BTreeMap<u64, Answer>>>,
}

/// A successful response.
#[derive(Clone)]
struct Answer {
    pod: String,
    connection: Connection,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Connection {
    Kept,
    New,
}

/// The results of [`Clients`].
pub struct Requests {
    kept: Calls,
    new: Calls,
    /// The answers, by the ID of their request.
    answered: BTreeMap<u64, Answer>,
}

impl Clients {
    /// Waits until an address answers, starts the clients, and returns when both have a response.
    pub fn start(address: &str) -> Self {
        let probe = Client::new(address, Duration::from_secs(1));
        wait_until("the Service answers", LONG, || probe.get("/").is_ok());

        let answered = Arc::new(Mutex::new(BTreeMap::new()));
        let start = |connection: Connection| {
            let client = Client::new(address, PATIENCE);
            let answered = Arc::clone(&answered);
            FixedRate::start(RATE, move |_, id| {
                let body = match connection {
                    Connection::Kept => client.get("/"),
                    Connection::New => client.unconnected().get("/"),
                }?;
                let pod = body.split(' ').next().unwrap_or_default().to_owned();
                answered.lock().unwrap().insert(id, Answer { pod, connection });
                Ok(())
            })
        };

        let clients = Self { kept: start(Connection::Kept), new: start(Connection::New), answered };
        clients.wait_served();
        clients
    }

    /// Waits until each client has a response to a request that it sends a second from now, or later.
    #[track_caller]
    pub fn wait_served(&self) {
        self.kept.wait_served();
        self.new.wait_served();
    }

    /// Waits until this pod has answered a further request of each client.
    #[track_caller]
    pub fn wait_for(&self, pod: &str) {
        let first = request_id();
        let has_answer = |connection: Connection| {
            let answered = self.answered.lock().unwrap();
            answered.range(first..).any(|(_, answer)| answer.pod == pod && answer.connection == connection)
        };
        wait_until(&format!("both clients follow {pod}"), LONG, || {
            has_answer(Connection::Kept) && has_answer(Connection::New)
        });
    }

    /// Stops the clients, and waits for their outstanding requests.
    pub fn finish(self) -> Requests {
        // A client that waits for its last request would otherwise let the other one run on.
        let [kept, new] = std::thread::scope(|scope| {
            [self.kept, self.new].map(|client| scope.spawn(|| client.finish())).map(|client| client.join().unwrap())
        });
        Requests { kept, new, answered: self.answered.lock().unwrap().clone() }
    }
}

impl Requests {
    /// Returns the number of failed requests.
    pub fn failed(&self) -> usize {
        self.kept.failed() + self.new.failed()
    }

    /// Returns the longest time between two responses to the same client.
    pub fn gap(&self) -> Duration {
        gap(&self.kept).max(gap(&self.new))
    }

    /// Returns the requests whose answer came from a pod that led at no time between the request and the response.
    pub fn answered_by_non_leaders(&self, report: &Report) -> Vec<(&str, &Call)> {
        let has_led = |pod: &str, call: &Call| {
            let mut terms = report.terms.iter().filter(|term| term.who == pod);
            terms.any(|term| term.start <= call.ended && term.end.is_none_or(|end| call.sent <= end))
        };

        let successes = self.kept.successes().chain(self.new.successes());
        let answers = successes.map(|call| (self.answered[&call.id].pod.as_str(), call));
        answers.filter(|(pod, call)| !has_led(pod, call)).collect()
    }

    /// Asserts that each answer came from a leader.
    #[track_caller]
    pub fn assert_only_leaders_answered(&self, what: &str, report: &Report) {
        let wrong = self.answered_by_non_leaders(report);
        assert_safe!(
            wrong.is_empty(),
            "{what}: non-leaders answered {} requests, first {:?}, in {:?}",
            wrong.len(),
            wrong.first(),
            report.terms
        );
    }
}

impl fmt::Display for Requests {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { kept, new, .. } = self;
        write!(f, "kept connections: no response for {:.1} s, {kept}; ", gap(kept).as_secs_f64())?;
        write!(f, "new connections: no response for {:.1} s, {new}", gap(new).as_secs_f64())
    }
}

/// Returns the longest time between two successful responses.
fn gap(calls: &Calls) -> Duration {
    let mut times = Vec::from_iter(calls.successes().map(|call| call.ended));
    times.sort_unstable();
    Duration::from_millis(times.windows(2).map(|pair| pair[1] - pair[0]).max().unwrap_or_default())
}
