//! Requests at a fixed rate, on new and on kept connections, and the pods that answer them.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use crate::pooled_client::Client;
use crate::release::LONG;
use test_support::fixed_rate::{Calls, FixedRate};
use test_support::wait::wait_until;

/// Requests per second.
const RATE: u64 = 20;
/// A busy host delays a request, and a Service without a Ready pod rejects it at once.
const TIMEOUT: Duration = Duration::from_secs(10);

/// The running requests.
pub struct Traffic {
    requests: FixedRate,
    /// The pods that have answered since [`Self::wait_for_answers_from`] began.
    answered: Arc<Mutex<BTreeSet<String>>>,
}

impl Traffic {
    /// Waits until an address answers, and then starts the requests.
    pub fn start(address: &str) -> Self {
        let client = Client::new(address, TIMEOUT);
        wait_until("the address answers", LONG, || client.get("/").is_ok());

        let answered = Arc::new(Mutex::new(BTreeSet::new()));
        let shared = Arc::clone(&answered);
        let requests = FixedRate::start(RATE, move |position, _| {
            let pod = if position.is_multiple_of(2) { client.unconnected().get("/") } else { get_on_kept(&client) }?;
            shared.lock().unwrap().insert(pod);
            Ok(())
        });
        Self { requests, answered }
    }

    /// Waits until each of these pods has answered another request.
    #[track_caller]
    pub fn wait_for_answers_from(&self, pods: &[String]) {
        assert!(pods.len() > 1, "only {pods:?}");
        self.answered.lock().unwrap().clear();
        wait_until("every replica answers", LONG, || {
            let answered = self.answered.lock().unwrap();
            pods.iter().all(|pod| answered.contains(pod))
        });
    }

    /// Stops after the next success, and returns the requests.
    pub fn finish(self) -> Calls {
        self.requests.wait_served();
        self.requests.finish()
    }
}

/// Sends a request on a kept connection. Any app that exits can close one just as a request arrives, so this repeats a
/// GET once on a new connection then, as browsers and Go's default client do.
fn get_on_kept(client: &Client) -> Result<String, String> {
    let was_closed = |err: &str| ["disconnected", "reset by peer", "Broken pipe"].iter().any(|text| err.contains(text));
    match client.get("/") {
        Err(err) if was_closed(&err) => client.unconnected().get("/"),
        result => result,
    }
}
