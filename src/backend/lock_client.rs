//! A client for one lock without an election. Requests are sent immediately, and replies arrive in an [`Inbox`].

use std::future::poll_fn;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::{Notify, mpsc, watch};
use tokio::task::JoinSet;

use crate::backend::cas::CasNode;
use crate::backend::client::{Client, ClientEvent};
use crate::backend::lock::LockId;
use crate::backend::redis::node::NodeSettings;
use crate::backend::redis::node::request::ErrorDetail;
use crate::backend::redis::script::Scripts;
use crate::clock;
use redleader_core::name::LockName;
use redleader_core::reply::{AttemptId, Input, NodeIndex, NodeRequest};

/// Capacity of the inbox per node.
const INPUTS: usize = 64;

/// The sending half. Dropping it closes the connections.
#[derive(Debug)]
pub struct LockClient {
    client: Arc<Mutex<Client>>,
    lock: LockId,
    node_timeouts: Vec<Duration>,
    _polling: JoinSet<()>,
}

/// The receiving half of a [`LockClient`].
#[derive(Debug)]
pub struct Inbox {
    /// One reply for each request, and connection events.
    pub inputs: mpsc::Receiver<Input>,
    /// Notified when any node announces a release. The notification is stored until it is awaited.
    pub woken: Arc<Notify>,
    /// The error of the latest reply, if it had one. It is set before the reply arrives.
    pub last_error: watch::Receiver<ErrorDetail>,
}

impl LockClient {
    /// Connects to all nodes, and subscribes to releases if `wants_wakeups` is set. Must be called inside a tokio
    /// runtime.
    ///
    /// # Errors
    /// Fails if the process has no file descriptors left.
    pub fn start(nodes: Vec<NodeSettings>, lock: &LockName, wants_wakeups: bool) -> io::Result<(Self, Inbox)> {
        let mut client = Client::new(nodes.clone())?;
        let lock = client.join(Scripts::new(lock, nodes.iter().map(|node| &node.url)), &nodes, wants_wakeups, None);
        Ok(Self::with(client, lock, nodes.iter().map(|node| node.node_timeout).collect()))
    }

    /// Creates a client for a CAS backend.
    ///
    /// # Errors
    /// Same as [`LockClient::start`].
    pub fn on_cas_backend(cas: CasNode, node_timeout: Duration) -> io::Result<(Self, Inbox)> {
        let mut client = Client::new(Vec::new())?;
        client.attach(cas);
        let lock = client.join(Scripts::plain(), &[], false, None);
        Ok(Self::with(client, lock, vec![node_timeout]))
    }

    fn with(client: Client, lock: LockId, node_timeouts: Vec<Duration>) -> (Self, Inbox) {
        let client = Arc::new(Mutex::new(client));
        let (sender, inputs) = mpsc::channel(INPUTS * node_timeouts.len().max(1));
        let woken = Arc::new(Notify::new());
        let (errors, last_error) = watch::channel(None);
        let mut polling = JoinSet::new();
        polling.spawn(forward_events(client.clone(), sender, Arc::clone(&woken), errors));
        (Self { client, lock, node_timeouts, _polling: polling }, Inbox { inputs, woken, last_error })
    }

    /// Sends a request to one node. Exactly one reply arrives in the inbox within the node timeout.
    pub fn ask(&self, node: NodeIndex, ask: NodeRequest) {
        let Some(timeout) = self.node_timeouts.get(node) else { return };
        let mut client = locked(&self.client);
        client.ask(self.lock, node, ask, clock::now() + *timeout);
        client.flush();
    }

    /// Sets the current attempt; see `Client::set_live`.
    pub fn set_live(&self, attempt: Option<AttemptId>) {
        let mut client = locked(&self.client);
        client.set_live(self.lock, attempt);
        client.flush();
    }
}

async fn forward_events(
    client: Arc<Mutex<Client>>,
    inputs: mpsc::Sender<Input>,
    woken: Arc<Notify>,
    errors: watch::Sender<ErrorDetail>,
) {
    // The loop ends when the timer fails or the inbox is dropped.
    while let Ok(event) = poll_fn(|cx| locked(&client).poll(cx)).await {
        let input = match event {
            ClientEvent::Reply(_, reply, error) => {
                errors.send_replace(error);
                Input::Reply(reply)
            }
            ClientEvent::Node(_, event, _) => Input::Node(event),
            ClientEvent::Woken(_) => {
                woken.notify_one();
                continue;
            }
            ClientEvent::Connected(..) | ClientEvent::Plain(_) => continue,
        };

        if inputs.send(input).await.is_err() {
            return;
        }
    }
}

/// Locks the client. Poisoning is ignored, because no critical section can panic halfway.
fn locked(client: &Mutex<Client>) -> MutexGuard<'_, Client> {
    client.lock().unwrap_or_else(PoisonError::into_inner)
}
