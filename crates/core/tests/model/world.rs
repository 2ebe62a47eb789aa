//! The model's states and transitions.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use redleader_core::backend_kind::BackendKind;
use redleader_core::event::{Event, StepDown};
use redleader_core::link::{self, ConnectionId, Link, Peer, Pending, Response};
use redleader_core::moment::Moment;
use redleader_core::name::Identity;
use redleader_core::reply::{AttemptId, NodeIndex, Operation, Outcome, Reply, RunId, Token};
use redleader_core::request::Request;
use redleader_core::timing::{Timing, TimingConfig};
use redleader_core::{Action, Core, CoreConfig, LockConfig};

use crate::app::{self, App, AppStep};
use test_model::clock::Clock;
use test_model::mutant::Mutant;
use test_model::node::{NEVER, NodeState, State as LockState, apply};

pub const CANDIDATES: usize = 2;
pub const NODES: usize = 3;
const TTL: Duration = Duration::from_secs(1);
/// The clock rate error in ppm. Two clocks with opposite errors stay just within the margin of 10 %.
const RATE: i64 = 52_000;
const START_TIME: u64 = 1_700_000_000_000_000;
/// An empty handshake, so that the cores learn about a server from its replies only.
const PEER: Peer = Peer { run: RunId(0), replid: 0, evicts: false, unfit: None, trip: Duration::ZERO };
const LIST: &str = "00000001,00000002,00000003";

/// The limits of a search.
#[derive(Clone, Copy, Debug)]
pub struct Bounds {
    /// The simulated time, in microseconds.
    pub horizon: u64,
    /// The number of messages that may be delayed in one history.
    pub held: u8,
    pub restarts: u8,
    pub resigns: u8,
    /// The number of promises that the first candidate's app may get.
    pub promises: u8,
}

/// The complete state at one instant. Unchanged parts are shared between states.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct World {
    pub now: u64,
    pub candidates: [Arc<Candidate>; CANDIDATES],
    pub nodes: [Arc<NodeState>; NODES],
    pub held: Vec<Held>,
    pub holds: u8,
    pub restarts: u8,
    pub resigns: u8,
    /// The app of the first candidate.
    pub app: App,
    pub promises: u8,
    /// True once a withdrawal has ended a promise that a step-down was waiting for.
    pub has_withdrawn: bool,
    pub last_token: Token,
    pub wins: u8,
    /// The invariant that this state violates, if any.
    pub violation: Option<&'static str>,
}

/// A core and its links.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Candidate {
    pub core: Core,
    pub belief: Option<(Token, Moment)>,
    links: [Arc<Link<()>>; NODES],
    live: Option<AttemptId>,
    /// The number of connections opened to each node.
    dials: [ConnectionId; NODES],
    /// Requests that are written but not in transit yet.
    written: VecDeque<(Wire, Operation)>,
    /// Replies for the core; empty between steps.
    inbox: VecDeque<Reply>,
    nonces: u8,
}

/// One connection. A delayed message also delays all later messages in the same direction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Wire {
    slot: usize,
    node: NodeIndex,
    id: ConnectionId,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Held {
    Request(Wire, Operation),
    Replies(Wire, Vec<Outcome>),
}

/// The delivery of a candidate's next request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Delivery {
    /// The request and its reply both arrive.
    Arrives,
    /// The request is delayed for an arbitrary time, or forever.
    RequestHeld,
    /// The request takes effect, and its reply is delayed for an arbitrary time.
    ReplyHeld,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Step {
    Send(usize, Delivery),
    /// A delayed message arrives.
    Arrive(usize),
    /// A timer fires. If it is not due yet, time advances first, which is valid because only delayed messages are in
    /// transit.
    Timer(usize),
    RestartEmpty(NodeIndex),
    Resign(usize),
    App(AppStep),
    /// The app's withdrawal arrives, perhaps late or again.
    Withdraw(Token),
}

/// The parameters that all states share.
#[derive(Clone, Debug)]
pub struct Case {
    pub bounds: Bounds,
    pub mutant: Option<Mutant>,
    timing: Timing,
    node_clocks: [Clock; NODES],
    clocks: [Clock; CANDIDATES],
}

impl Case {
    pub fn new(bounds: Bounds, mutant: Option<Mutant>) -> Self {
        let mut config = TimingConfig::with_ttl(TTL);
        config.extend_every = Some(TTL * 2 / 5);
        config.node_timeout = Some(TTL / 10);
        config.grace = Some(TTL / 100);
        let timing = Timing::new(&config);
        Self {
            bounds,
            mutant,
            timing: timing.unwrap(),
            node_clocks: [0, 3_000, 7_000].map(|offset| Clock::new(START_TIME + offset, RATE)),
            clocks: [5_000_000_000, 9_000_000_000].map(|boot| Clock::new(boot, -RATE)),
        }
    }

    /// Returns the initial state: the nodes are out of quarantine, the lock is free, and both candidates start.
    pub fn initial_state(&self) -> World {
        let node = |number: usize| {
            let mut node = NodeState::new(RunId(number as u64 + 1));
            node.state =
                LockState { run: Some(node.run), promoted: Some(NEVER), born: Some(1), ..LockState::default() };
            node.mutant = self.mutant;
            Arc::new(node)
        };
        let lock_config = Arc::new(LockConfig::new(
            BackendKind::Redis,
            (0..NODES).map(|node| node.to_string()).collect(),
            LIST.into(),
            &self.timing,
        ));
        let candidate = |slot: usize| {
            let core_config = CoreConfig {
                identity: Identity::parse(["a", "b"][slot]).unwrap(),
                lock_config: Arc::clone(&lock_config),
                guarded: false,
                app_grace: None,
                rank: 0,
                seed: slot as u64,
            };
            let core = Core::new(core_config, Moment::from_micros(self.clocks[slot].read(0)));
            let links = std::array::from_fn(|node| Arc::new(Link::new(node, self.timing.node_timeout())));
            let (live, dials, written, inbox) = Default::default();
            let mut candidate =
                Candidate { core, belief: None, links, live, dials, written, inbox, nonces: slot as u8 };
            candidate.supply_nonce();
            Arc::new(candidate)
        };
        World {
            now: 0,
            candidates: [candidate(0), candidate(1)],
            nodes: [node(0), node(1), node(2)],
            held: Vec::new(),
            holds: 0,
            restarts: 0,
            resigns: 0,
            app: App::default(),
            promises: 0,
            has_withdrawn: false,
            last_token: 0,
            wins: 0,
            violation: None,
        }
    }

    pub fn is_leading(&self, world: &World, slot: usize) -> bool {
        let now = self.now(world, slot);
        world.candidates[slot].belief.is_some_and(|(_, deadline)| now < deadline)
    }

    /// Collects the steps that are possible in `world`.
    pub fn steps(&self, world: &World, steps: &mut Vec<Step>) {
        if world.violation.is_some() {
            return;
        }

        // A message can be held in either direction, and arrive at any later step.
        for slot in 0..CANDIDATES {
            if let Some(next) = world.next_written(slot) {
                steps.push(Step::Send(slot, Delivery::Arrives));
                if world.holds < self.bounds.held && world.candidates[slot].written[next].1 != Operation::Survey {
                    steps.push(Step::Send(slot, Delivery::RequestHeld));
                    steps.push(Step::Send(slot, Delivery::ReplyHeld));
                }
            }
        }
        steps.extend((0..world.held.len()).map(Step::Arrive));

        // The bounds on faults keep the search finite.
        if world.restarts < self.bounds.restarts {
            steps.extend((0..NODES).map(Step::RestartEmpty));
        }
        for slot in (0..CANDIDATES).filter(|_| world.resigns < self.bounds.resigns) {
            if self.is_leading(world, slot) {
                steps.push(Step::Resign(slot));
            }
        }

        // The app acts only when nothing is left to send, which keeps the search small.
        let is_quiet = (0..CANDIDATES).all(|slot| world.next_written(slot).is_none());
        if is_quiet && self.bounds.promises > 0 {
            let is_allowed = |step: &&AppStep| **step == AppStep::EndTask || world.promises < self.bounds.promises;
            let possible = world.app.steps(&world.candidates[0].core, self.now(world, 0));
            steps.extend(possible.iter().filter(is_allowed).copied().map(Step::App));
            steps.extend(world.app.withdrawal.map(Step::Withdraw));
        }

        // Time advances only when nothing is left to send, and only to the earliest timer.
        let timers = [0, 1].map(|slot| self.timer(world, slot));
        let next = timers.into_iter().flatten().min();
        for (slot, timer) in timers.into_iter().enumerate() {
            let may_fire = |at: u64| at <= world.now || is_quiet && Some(at) == next && at <= self.bounds.horizon;
            if timer.is_some_and(may_fire) {
                steps.push(Step::Timer(slot));
            }
        }
    }

    pub fn apply_step(&self, before: &World, step: Step) -> World {
        let mut world = before.clone();
        match step {
            Step::Send(slot, delivery) => self.send(&mut world, slot, delivery),
            Step::Arrive(index) => match world.held.remove(index) {
                Held::Request(wire, what) => self.arrive(&mut world, wire, &what),
                Held::Replies(wire, all) => all.into_iter().for_each(|reply| self.answer(&mut world, wire, reply)),
            },
            Step::Timer(slot) => self.fire(&mut world, slot),
            Step::RestartEmpty(node) => {
                // The connections stay open, as behind a proxy, so the candidates do not notice the restart.
                world.restarts += 1;
                let server = Arc::make_mut(&mut world.nodes[node]);
                *server = NodeState { mutant: self.mutant, ..NodeState::new(RunId(server.run.0 + NODES as u64)) };
            }
            Step::Resign(slot) => {
                world.resigns += 1;
                let request = Request::Resign { reason: StepDown::Resign, cooldown: TTL / 10 };
                self.turn(&mut world, slot, |core, now| core.handle_request(now, &request));
            }
            Step::App(step) => {
                world.promises += u8::from(step != AppStep::EndTask);
                let now = self.now(&world, 0);
                world.app.apply(step, &mut Arc::make_mut(&mut world.candidates[0]).core, now);
            }
            Step::Withdraw(token) => {
                if Arc::make_mut(&mut world.candidates[0]).core.withdraw(app::ID, token) {
                    world.has_withdrawn = true;
                    self.turn(&mut world, 0, |core, now| core.handle_request(now, &Request::Check));
                }
            }
        }
        for slot in 0..CANDIDATES {
            while !world.candidates[slot].inbox.is_empty() {
                let reply = Arc::make_mut(&mut world.candidates[slot]).inbox.pop_front().unwrap();
                self.turn(&mut world, slot, |core, now| core.handle_reply(now, reply));
            }
        }
        world
    }

    fn now(&self, world: &World, slot: usize) -> Moment {
        Moment::from_micros(self.clocks[slot].read(world.now))
    }

    fn send(&self, world: &mut World, slot: usize, delivery: Delivery) {
        let next = world.next_written(slot).expect("the step is enabled");
        let (wire, what) = Arc::make_mut(&mut world.candidates[slot]).written.remove(next).unwrap();
        world.holds += u8::from(delivery != Delivery::Arrives);
        match delivery {
            Delivery::RequestHeld => return world.held.push(Held::Request(wire, what)),
            Delivery::ReplyHeld if world.held_replies(wire).is_none() => {
                world.held.push(Held::Replies(wire, Vec::new()))
            }
            Delivery::ReplyHeld | Delivery::Arrives => {}
        }
        self.arrive(world, wire, &what);
    }

    /// Applies a request to its node, even if the reply is no longer awaited.
    fn arrive(&self, world: &mut World, wire: Wire, what: &Operation) {
        let time = self.node_clocks[wire.node].read(world.now);
        let (outcome, is_published) = apply(Arc::make_mut(&mut world.nodes[wire.node]), time, LIST, what);
        for other in (0..CANDIDATES).filter(|other| is_published && *other != wire.slot) {
            self.turn(world, other, Core::handle_wake);
        }
        match world.held_replies(wire) {
            Some(replies) => replies.push(outcome),
            None => self.answer(world, wire, outcome),
        }
    }

    fn answer(&self, world: &mut World, Wire { slot, node, id }: Wire, outcome: Outcome) {
        self.with_link(world, slot, node, |link, now| link.handle_answer(now, id, Response::Done(outcome), true));
    }

    /// Returns the time at which a candidate's next timer is due.
    fn timer(&self, world: &World, slot: usize) -> Option<u64> {
        let Candidate { core, links, .. } = &*world.candidates[slot];
        let due = links.iter().filter_map(|link| link.poll_timeout()).chain(core.poll_timeout()).min()?;
        Some(self.clocks[slot].when(due.as_micros()).max(world.now))
    }

    fn fire(&self, world: &mut World, slot: usize) {
        world.now = self.timer(world, slot).expect("the step is enabled");
        let now = self.now(world, slot);
        match world.candidates[slot].links.iter().position(|link| link.poll_timeout().is_some_and(|at| at <= now)) {
            Some(node) => self.with_link(world, slot, node, Link::handle_timeout),
            None => self.turn(world, slot, Core::handle_timeout),
        }
    }

    /// Passes an input to a link and runs the resulting actions. Connecting succeeds immediately.
    fn with_link(&self, world: &mut World, slot: usize, node: NodeIndex, input: impl FnOnce(&mut Link<()>, Moment)) {
        let now = self.now(world, slot);
        let Candidate { links, dials, written, inbox, .. } = Arc::make_mut(&mut world.candidates[slot]);
        let link = Arc::make_mut(&mut links[node]);
        input(link, now);
        while let Some(action) = link.poll_action() {
            match action {
                link::Action::Dial => {
                    dials[node] += 1;
                    link.handle_connected(now, dials[node], PEER);
                }
                link::Action::Write(id, what, ()) => written.push_back((Wire { slot, node, id }, what)),
                link::Action::Close(id) => {
                    world.held.retain(|held| !matches!(held, Held::Replies(on, _) if *on == Wire { slot, node, id }));
                }
                link::Action::Reply(reply, ()) => inbox.push_back(reply),
                link::Action::Report(_) | link::Action::Silent(..) => {}
            }
        }
    }

    /// Runs one iteration of the driver's loop, then checks the invariants.
    fn turn(&self, world: &mut World, slot: usize, input: impl FnOnce(&mut Core, Moment)) {
        let now = self.now(world, slot);
        let candidate = Arc::make_mut(&mut world.candidates[slot]);
        input(&mut candidate.core, now);
        candidate.supply_nonce();

        // The invariants compare the leadership before and after the input.
        let before = candidate.belief;
        candidate.belief = candidate.core.belief().map(|belief| (belief.token, belief.deadline));
        let mut asks = Vec::new();
        let mut elected = Vec::new();
        while let Some(action) = candidate.core.poll_action() {
            match action {
                Action::Ask(node, ask) => asks.push((node, ask)),
                Action::Report(Event::Elected { token, .. }) => elected.push(token),
                Action::Report(_) => {}
            }
        }
        let live = candidate.core.live_attempt();
        let was_live = std::mem::replace(&mut candidate.live, live);

        // A leadership ends at its deadline, and nothing restores it (rule 12).
        match (before, candidate.belief) {
            (_, Some((_, deadline))) if now >= deadline => world.violation = Some("a leadership outlasts its deadline"),
            (Some((old, ended)), Some((token, _))) if old == token && now >= ended => {
                world.violation = Some("an expired leadership resumed");
            }
            _ => {}
        }

        // Each leadership has a larger token than all earlier ones (rule 18).
        for token in elected {
            world.wins += 1;
            if token <= world.last_token {
                world.violation = Some("a token did not increase");
            }
            world.last_token = world.last_token.max(token);
        }

        if (0..CANDIDATES).filter(|slot| self.is_leading(world, *slot)).count() > 1 {
            world.violation = Some("two leaders");
        }
        if self.is_leading(world, 1) && world.app.works(self.now(world, 0)) {
            world.violation = Some("a candidate leads while the other's app relies on a promise");
        }

        // The links learn the current attempt first, because they drop the requests of any other.
        for node in (0..NODES).filter(|_| live != was_live) {
            self.with_link(world, slot, node, |link, now| link.set_live(now, 0, live));
        }
        for (node, ask) in asks {
            let pending = Pending::new(now, 0, ask, now + self.timing.node_timeout(), ());
            self.with_link(world, slot, node, |link, now| link.ask(now, pending));
        }
    }
}

impl World {
    /// Returns the index of a candidate's next request that is not queued behind a delayed one.
    fn next_written(&self, slot: usize) -> Option<usize> {
        let is_held = |wire: &Wire| self.held.iter().any(|held| matches!(held, Held::Request(on, _) if on == wire));
        self.candidates[slot].written.iter().position(|(wire, _)| !is_held(wire))
    }

    fn held_replies(&mut self, wire: Wire) -> Option<&mut Vec<Outcome>> {
        self.held.iter_mut().find_map(|held| match held {
            Held::Replies(on, replies) if *on == wire => Some(replies),
            _ => None,
        })
    }
}

impl Candidate {
    fn supply_nonce(&mut self) {
        if self.core.wants_nonce() {
            self.nonces += u8::try_from(CANDIDATES).expect("the candidate count fits in u8");
            self.core.supply([self.nonces; 16]);
        }
    }
}
