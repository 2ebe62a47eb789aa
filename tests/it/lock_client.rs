//! A blocking wrapper that runs the Redis client on its own runtime. Tests send requests, and take replies and events
//! as they arrive.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::Duration;

use redleader::internals::backend::LockClient as Connections;
use redleader::internals::backend::NodeUrl;
use redleader::internals::backend::{NodeSettings, Password, TlsFiles};
use redleader_core::name::{LockName, Owner};
use redleader_core::reply::{
    Answer, AttemptId, Claim, Ended, Input, Kind, NodeEvent, NodeIndex, NodeRequest, Operation, Outcome, Reply, Token,
    Verdict,
};

/// Much longer than any timeout that a test asserts.
const TIMEOUT: Duration = Duration::from_secs(10);

/// Returns the default test settings: a node timeout of 300 ms, a connect timeout of 1 s, and a reconnect after 500 ms.
pub fn settings(url: &str) -> NodeSettings {
    NodeSettings {
        url: NodeUrl::parse(url).unwrap(),
        username: None,
        password: Password::None,
        tls: TlsFiles::default(),
        node_timeout: Duration::from_millis(300),
        connect_timeout: Duration::from_secs(1),
        redial: Duration::from_millis(500),
        max_connection_age: None,
    }
}

/// Returns settings for a test in which no request should time out.
pub fn patient(url: &str) -> NodeSettings {
    NodeSettings { node_timeout: TIMEOUT / 2, connect_timeout: TIMEOUT / 2, ..settings(url) }
}

/// Returns a claim for an acquire or extend, with a TTL of 500 ms and a quarantine of 200 ms.
pub fn claim(owner: &str, token: Token) -> Claim {
    Claim { owner: Owner::found(owner), ttl: Duration::from_millis(500), token, quarantine: Duration::from_millis(200) }
}

pub fn acquire(owner: &str, token: Token) -> Operation {
    Operation::Acquire(claim(owner, token))
}

pub fn extend(owner: &str, token: Token) -> Operation {
    Operation::Extend(claim(owner, token))
}

pub fn release(owner: &str, token: Token, ended: Ended) -> Operation {
    Operation::Release { owner: Owner::found(owner), token, ended, successor: None }
}

pub fn lock_check() -> Operation {
    Operation::Check { quarantine: Duration::from_millis(200) }
}

pub fn observe() -> Operation {
    Operation::Observe { quarantine: Duration::from_millis(200) }
}

enum Command {
    NodeRequest(NodeIndex, NodeRequest),
    Live(Option<AttemptId>),
}

/// The client, and the replies and events that the test has not taken yet.
pub struct LockClient {
    commands: tokio::sync::mpsc::UnboundedSender<Command>,
    inputs: Receiver<Input>,
    replies: Vec<Reply>,
    events: Vec<NodeEvent>,
    rounds: u64,
    wakes: Arc<AtomicU64>,
}

impl LockClient {
    pub fn start(lock: &str, nodes: Vec<NodeSettings>) -> Self {
        let lock = LockName::parse(lock).unwrap();
        let (commands, mut pending) = tokio::sync::mpsc::unbounded_channel();
        let (out, inputs) = std::sync::mpsc::channel();
        let wakes = Arc::new(AtomicU64::new(0));
        let woken = Arc::clone(&wakes);
        std::thread::spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
            runtime.block_on(async move {
                let (client, mut inbox) = Connections::start(nodes, &lock, true).unwrap();
                loop {
                    tokio::select! {
                        command = pending.recv() => match command {
                            Some(Command::NodeRequest(node, ask)) => client.ask(node, ask),
                            Some(Command::Live(attempt)) => client.set_live(attempt),
                            None => return,
                        },
                        Some(input) = inbox.inputs.recv() => drop(out.send(input)),
                        () = inbox.woken.notified() => { woken.fetch_add(1, Ordering::SeqCst); }
                    }
                }
            });
            // A hung DNS query must not block the test.
            runtime.shutdown_background();
        });
        Self { commands, inputs, replies: Vec::new(), events: Vec::new(), rounds: 0, wakes }
    }

    /// Starts a client for one node, and asserts that its first event is `Up`.
    pub fn connected(lock: &str, settings: NodeSettings) -> Self {
        let mut lock_client = Self::start(lock, vec![settings]);
        let event = lock_client.event();
        assert!(matches!(event, NodeEvent::Up { .. }), "{event:?}");
        lock_client
    }

    /// Sends a request without waiting, and returns its round.
    pub fn send(&mut self, attempt: AttemptId, what: Operation) -> u64 {
        self.rounds += 1;
        self.commands.send(Command::NodeRequest(0, NodeRequest { attempt, round: self.rounds, what })).ok().unwrap();
        self.rounds
    }

    /// Sets the current attempt. The client drops unsent requests of any other attempt.
    pub fn set_live(&self, attempt: Option<AttemptId>) {
        self.commands.send(Command::Live(attempt)).ok().unwrap();
    }

    /// Waits for the reply to a round.
    #[track_caller]
    pub fn reply(&mut self, round: u64) -> Reply {
        loop {
            if let Some(at) = self.replies.iter().position(|reply| reply.round == round) {
                return self.replies.remove(at);
            }
            assert!(self.receive(TIMEOUT), "no reply to round {round}");
        }
    }

    /// Waits for the node's next event.
    #[track_caller]
    pub fn event(&mut self) -> NodeEvent {
        loop {
            if !self.events.is_empty() {
                return self.events.remove(0);
            }
            assert!(self.receive(TIMEOUT), "no event");
        }
    }

    /// Returns the events that have not been taken yet.
    pub fn events(&self) -> &[NodeEvent] {
        &self.events
    }

    /// Asserts that the next event is `Down`, and returns its error kind.
    #[track_caller]
    pub fn down(&mut self) -> Kind {
        let event = self.event();
        let NodeEvent::Down { kind, .. } = event else { panic!("{event:?}") };
        kind
    }

    /// Waits until the node is up, and discards earlier events.
    #[track_caller]
    pub fn wait_up(&mut self) {
        while !matches!(self.event(), NodeEvent::Up { .. }) {}
    }

    /// Sends a request as part of a live attempt, and waits for its outcome.
    #[track_caller]
    pub fn ask(&mut self, what: Operation) -> Outcome {
        self.set_live(Some(1));
        let round = self.send(1, what);
        self.reply(round).outcome
    }

    /// Calls [`Self::ask`], and asserts that the outcome is a full script reply.
    #[track_caller]
    pub fn answer(&mut self, what: Operation) -> Answer {
        match self.ask(what) {
            Outcome::Answer(answer) => answer,
            other @ (Outcome::Released { .. }
            | Outcome::Survey { .. }
            | Outcome::Plain { .. }
            | Outcome::Unsent
            | Outcome::Failed(_)) => {
                panic!("{other:?}")
            }
        }
    }

    #[track_caller]
    pub fn verdict(&mut self, what: Operation) -> Verdict {
        self.answer(what).verdict
    }

    #[track_caller]
    pub fn failure(&mut self, what: Operation) -> Kind {
        match self.ask(what) {
            Outcome::Failed(kind) => kind,
            other @ (Outcome::Released { .. }
            | Outcome::Survey { .. }
            | Outcome::Plain { .. }
            | Outcome::Unsent
            | Outcome::Answer(_)) => {
                panic!("{other:?}")
            }
        }
    }

    /// Sends a release, and returns true if it deleted the key.
    #[track_caller]
    pub fn deleted(&mut self, what: Operation) -> bool {
        match self.ask(what) {
            Outcome::Released { deleted, .. } => deleted,
            other @ (Outcome::Answer(_)
            | Outcome::Survey { .. }
            | Outcome::Plain { .. }
            | Outcome::Unsent
            | Outcome::Failed(_)) => {
                panic!("{other:?}")
            }
        }
    }

    /// Returns the number of wake-ups so far.
    pub fn wakes(&self) -> u64 {
        self.wakes.load(Ordering::SeqCst)
    }

    fn receive(&mut self, timeout: Duration) -> bool {
        match self.inputs.recv_timeout(timeout) {
            Ok(Input::Reply(reply)) => self.replies.push(reply),
            Ok(Input::Node(event)) => self.events.push(event),
            Err(RecvTimeoutError::Timeout | RecvTimeoutError::Disconnected) => return false,
        }
        true
    }
}
