//! An ordinary HTTP client for third-party apps and callers at a fixed rate. Unlike `test_support::HttpClient`, it
//! follows redirects, shares its connections between threads, and discards those that the server has closed.

use std::time::Duration;

use ureq::Agent;
use ureq::http::Response;

use crate::traefik::HOST_NAME;
use test_support::fixed_rate::FixedRate;

/// An HTTP client for one address.
pub struct Client {
    agent: Agent,
    address: String,
    timeout: Duration,
}

impl Client {
    /// Creates a client that keeps its connections.
    pub fn new(address: &str, timeout: Duration) -> Self {
        // With a global timeout, ureq would start another thread for each request, to resolve the address.
        let config = Agent::config_builder().timeout_connect(Some(timeout)).timeout_recv_response(Some(timeout));
        let config = config.timeout_recv_body(Some(timeout)).proxy(None).http_status_as_error(false);
        Self { agent: config.build().into(), address: address.to_owned(), timeout }
    }

    /// Returns a client that shares no connection with this one.
    pub fn unconnected(&self) -> Self {
        Self::new(&self.address, self.timeout)
    }

    /// Starts `rate` requests a second. Every other request has a new connection.
    pub fn at_fixed_rate<F>(self, rate: u64, send: F) -> FixedRate
    where
        F: Fn(&Self, u64) -> Result<(), String> + Send + Sync + 'static,
    {
        FixedRate::start(rate, move |position, id| {
            let unconnected = position.is_multiple_of(2).then(|| self.unconnected());
            send(unconnected.as_ref().unwrap_or(&self), id)
        })
    }

    /// Gets a path, and returns the body of a successful response.
    pub fn get(&self, path: &str) -> Result<String, String> {
        body_of(self.agent.get(format!("http://{}{path}", self.address)).header("Host", HOST_NAME).call())
    }

    /// Posts to a path, and returns the body of a successful response.
    pub fn post(&self, path: &str, headers: &[(&str, &str)], body: &str) -> Result<String, String> {
        let request = self.agent.post(format!("http://{}{path}", self.address)).header("Host", HOST_NAME);
        body_of(headers.iter().fold(request, |request, (name, value)| request.header(*name, *value)).send(body))
    }
}

fn body_of(response: Result<Response<ureq::Body>, ureq::Error>) -> Result<String, String> {
    let mut response = response.map_err(|err| err.to_string())?;
    let body = response.body_mut().read_to_string().map_err(|err| err.to_string())?;
    if response.status().is_success() { Ok(body) } else { Err(format!("{}: {:.80}", response.status(), body.trim())) }
}
