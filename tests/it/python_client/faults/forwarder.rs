//! A forwarder between an app and its sidecar, which can intercept the withdrawals of promises.

use std::collections::BTreeSet;
use std::io::{self, Write as _};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::{Arc, Mutex};

use test_support::Port;
use test_support::connection::{Connection, Message, ask};

/// The treatment of a withdrawal. All other requests pass.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Treatment {
    #[default]
    Forward,
    /// The forwarder keeps it, and closes the connection.
    Withhold,
    /// The forwarder passes it on, and keeps a copy.
    Copy,
}

#[derive(Default)]
struct Withdrawals {
    treatment: Treatment,
    kept: Vec<String>,
    /// The IDs under which the app has asked for promises since the kept withdrawals were last taken.
    later_ids: BTreeSet<String>,
}

/// A running forwarder. Dropping it closes its port.
pub struct Forwarder {
    port: Port,
    listener: TcpListener,
    sidecar: String,
    withdrawals: Arc<Mutex<Withdrawals>>,
}

impl Forwarder {
    /// Starts forwarding to the address of a sidecar.
    pub fn start(sidecar: &str) -> Self {
        let port = Port::claim();
        let listener = TcpListener::bind(port.address()).unwrap();
        let withdrawals = Arc::default();

        let accepting = listener.try_clone().unwrap();
        let upstream = sidecar.to_owned();
        let shared = Arc::clone(&withdrawals);
        std::thread::spawn(move || {
            while let Ok((app, _)) = accepting.accept() {
                let upstream = upstream.clone();
                let shared = Arc::clone(&shared);
                // An error closes the app's connection, as an unavailable sidecar would.
                std::thread::spawn(move || forward(app, &upstream, &shared));
            }
        });
        Self { port, listener, sidecar: sidecar.to_owned(), withdrawals }
    }

    pub fn url(&self) -> String {
        format!("http://{}", self.port.address())
    }

    pub fn treat(&self, treatment: Treatment) {
        self.withdrawals.lock().unwrap().treatment = treatment;
    }

    /// Removes and returns the withdrawals that were withheld or copied.
    pub fn take_kept(&self) -> Vec<String> {
        let mut withdrawals = self.withdrawals.lock().unwrap();
        withdrawals.later_ids.clear();
        std::mem::take(&mut withdrawals.kept)
    }

    /// Sends a kept withdrawal to the sidecar, and copies of it with the app's later IDs.
    ///
    /// The client draws a new ID after each withdrawal. Another app may keep its ID, and then only the token tells
    /// that a withdrawal is old.
    #[track_caller]
    pub fn replay(&self, withdrawal: &str) {
        let id = promise_id(withdrawal).unwrap();
        let later_ids = self.withdrawals.lock().unwrap().later_ids.clone();
        for replayed_id in later_ids.iter().map(String::as_str).chain([id]) {
            let response = ask(&self.sidecar, &withdrawal.replace(id, replayed_id));
            assert_eq!(response.status(), 204, "{}", response.text());
        }
    }
}

impl Drop for Forwarder {
    fn drop(&mut self) {
        // This fails the thread's `accept`.
        rustix::net::shutdown(&self.listener, rustix::net::Shutdown::Both).unwrap();
    }
}

/// Forwards the requests of one connection, none of which has a body, and their responses.
fn forward(app: TcpStream, sidecar: &str, withdrawals: &Mutex<Withdrawals>) -> io::Result<()> {
    let mut upstream = TcpStream::connect(sidecar)?;
    let mut responses = upstream.try_clone()?;
    let mut downstream = app.try_clone()?;
    std::thread::spawn(move || {
        let copied = io::copy(&mut responses, &mut downstream);
        downstream.shutdown(Shutdown::Both).and(copied)
    });

    // The app sends nothing more while it reads the stream.
    let mut requests = Connection::new(app);
    requests.socket().set_read_timeout(None)?;
    while let Ok(head) = requests.head() {
        let request = serialize(&head);
        if !passes(&request, &mut withdrawals.lock().unwrap()) || upstream.write_all(request.as_bytes()).is_err() {
            break;
        }
    }
    upstream.shutdown(Shutdown::Both)
}

/// Applies the treatment to a request, and returns true if the sidecar gets it now.
fn passes(request: &str, withdrawals: &mut Withdrawals) -> bool {
    let Some(id) = promise_id(request) else { return true };
    if !request.starts_with("POST /leader/done?") {
        withdrawals.later_ids.insert(id.to_owned());
        return true;
    }

    if withdrawals.treatment != Treatment::Forward {
        withdrawals.kept.push(request.to_owned());
    }
    withdrawals.treatment != Treatment::Withhold
}

fn promise_id(request: &str) -> Option<&str> {
    request.split(['?', '&', ' ']).find_map(|parameter| parameter.strip_prefix("promise="))
}

fn serialize(head: &Message) -> String {
    let headers = Vec::from_iter(head.headers.iter().map(|(name, value)| format!("{name}: {value}\r\n")));
    format!("{}\r\n{}\r\n", head.first_line, headers.concat())
}
