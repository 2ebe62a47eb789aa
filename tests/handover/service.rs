//! A stand-in for a Kubernetes Service that selects the leader's label. `tests/e2e` tests the real one.
//!
//! It relays each new connection to the pod that `/readyz` showed as the leader [`LAG`] earlier, and leaves open
//! connections alone. A pod stays selected until another one leads, as its label does. Only a sidecar without the proxy
//! removes its own label when it steps down.

use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::{Arc, Mutex, Weak};
use std::thread::spawn;
use std::time::Duration;

use test_support::{HttpConnection, Port, SOON, boot_ms, eventually, let_time_pass};

use super::pod::Pod;

/// The time that Kubernetes needs to route by a new label, in milliseconds.
pub const LAG: u64 = 500;
const POLL_INTERVAL: Duration = Duration::from_millis(50);

#[derive(Clone)]
struct Endpoint {
    probe: String,
    target: String,
    has_proxy: bool,
}

#[derive(Default)]
struct State {
    endpoints: Vec<Endpoint>,
    /// The selected targets, each with the boot time from which it applies.
    routes: Vec<(u64, Option<String>)>,
}

impl State {
    fn target(&self) -> Option<String> {
        self.routes.iter().rfind(|(from, _)| *from <= boot_ms())?.1.clone()
    }
}

pub struct Service {
    port: Port,
    state: Arc<Mutex<State>>,
}

impl Service {
    /// Starts the relay, and waits until it has an endpoint.
    pub fn start<'a>(pods: impl IntoIterator<Item = &'a Pod>) -> Self {
        let service = Self { port: Port::claim(), state: Arc::default() };
        pods.into_iter().for_each(|pod| service.add(pod));
        let listener = TcpListener::bind(service.address()).unwrap();
        let (polled, routed) = (Arc::downgrade(&service.state), Arc::downgrade(&service.state));
        spawn(move || follow_leader(&polled));
        spawn(move || {
            while let (Ok((client, _)), Some(state)) = (listener.accept(), routed.upgrade()) {
                let target = state.lock().unwrap().target();
                spawn(move || relay(&client, &TcpStream::connect(target?).ok()?));
            }
        });
        eventually("the Service has an endpoint", SOON, || service.state.lock().unwrap().target());
        service
    }

    pub fn add(&self, pod: &Pod) {
        let (probe, target, has_proxy) = (pod.sidecar.address(), pod.address(), pod.template.protocol.is_some());
        self.state.lock().unwrap().endpoints.push(Endpoint { probe, target, has_proxy });
    }

    pub fn address(&self) -> String {
        self.port.address()
    }
}

impl Drop for Service {
    fn drop(&mut self) {
        // The threads end with the state, and this connection wakes the one that accepts.
        self.state = Arc::default();
        drop(TcpStream::connect(self.address()));
    }
}

fn follow_leader(state: &Weak<Mutex<State>>) {
    let mut selected = None;
    while let Some(endpoints) = state.upgrade().map(|state| state.lock().unwrap().endpoints.clone()) {
        for endpoint in endpoints {
            let response = HttpConnection::connect(&endpoint.probe, POLL_INTERVAL).and_then(|mut it| it.get("/readyz"));
            let is_selected = selected.as_ref() == Some(&endpoint.target);
            selected = match response.map(|response| response.status == 200) {
                Ok(true) if !is_selected => Some(endpoint.target),
                Ok(false) if is_selected && !endpoint.has_proxy => None,
                _ => continue,
            };
            let Some(state) = state.upgrade() else { return };
            state.lock().unwrap().routes.push((boot_ms() + LAG, selected.clone()));
        }
        let_time_pass("the next poll is due", POLL_INTERVAL);
    }
}

fn relay(client: &TcpStream, server: &TcpStream) -> Option<()> {
    let copy = |mut from: &TcpStream, mut to: &TcpStream| {
        let _ = to.set_nodelay(true);
        let is_clean = std::io::copy(&mut from, &mut to).is_ok();
        let _ = to.shutdown(if is_clean { Shutdown::Write } else { Shutdown::Both });
    };
    std::thread::scope(|scope| {
        let upload = scope.spawn(|| copy(client, server));
        copy(server, client);
        upload.join().ok()
    })
}
