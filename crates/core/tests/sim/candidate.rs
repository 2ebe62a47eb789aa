//! A simulated candidate: the real core and links, with a model of the loop in `src/driver.rs`.

use std::collections::VecDeque;
use std::time::Duration;

use redleader_core::event::{AcquireOutcome, Event as Report};
use redleader_core::link::{self, Link, Pending};
use redleader_core::moment::Moment;
use redleader_core::name::Owner;
use redleader_core::reply::{
    AttemptId, Input, Kind, NodeIndex, NodeRequest, Op, Operation, Outcome, Reply, RunId, Token,
};
use redleader_core::request::Request;
use redleader_core::{Action, Core};

use crate::event::{Event, ProcessId};
use crate::readers::Readers;
use crate::wire::{Tag, WireId};
use crate::world::World;
use test_model::clock::Clock;

/// The number of releases to remember. No late request belongs to an older attempt.
const MAX_RELEASES: usize = 500;

pub struct Candidate {
    pub generation: u32,
    pub clock: Clock,
    /// The configured servers, in this candidate's order.
    pub list: Vec<usize>,
    pub list_text: String,
    /// The servers that the node names currently resolve to. DNS may be wrong.
    pub targets: Vec<usize>,
    /// True if the candidate is partitioned from all servers for a whole quiet period.
    pub is_partitioned: bool,
    /// The time of the shutdown request.
    pub stopping_since: Option<u64>,
    pub process: Option<Process>,
    /// The leadership that readers of the watch see.
    pub published: Option<Published>,
    /// The leadership that the app of a dead sidecar relies on until the replica leads again.
    pub last_answer: Option<Published>,
    pub is_paused: bool,
    pub deferred: Vec<Event>,
    pub is_draining: bool,
    pub is_healthy: bool,
    pub is_guarded: bool,
    pub work: Option<Token>,
    pub is_work_ending: bool,
}

impl Candidate {
    pub fn new(clock: Clock, is_guarded: bool) -> Self {
        Self {
            generation: 0,
            clock,
            list: Vec::new(),
            list_text: String::new(),
            targets: Vec::new(),
            is_partitioned: false,
            stopping_since: None,
            process: None,
            published: None,
            last_answer: None,
            is_paused: false,
            deferred: Vec::new(),
            is_draining: false,
            is_healthy: true,
            is_guarded,
            work: None,
            is_work_ending: false,
        }
    }
}

/// The state that is lost when the process exits.
pub struct Process {
    pub core: Core,
    /// The owner value to which a dead holder's lock was moved. That attempt is not cleaned up (rule 25).
    pub recovered_owner: Option<Owner>,
    pub links: Vec<Link<Tag>>,
    /// The open connections.
    pub wires: Vec<(NodeIndex, WireId)>,
    /// The number of requests so far.
    pub request_count: u64,
    pub inbox: VecDeque<Input>,
    pub readers: Readers,
    /// The scheduled times of the core's timer and each link's timer, so that none is scheduled twice.
    pub core_timer: Option<u64>,
    pub link_timers: Vec<Option<u64>>,
    /// The grants from each node, for checking validities.
    pub grants: Vec<VecDeque<Grant>>,
    pub ticks: Ticks,
    /// The latest attempt and its token.
    pub acquired: (AttemptId, Token),
    pub attempt: Option<Owner>,
    /// The number of that attempt's unanswered acquires, by node.
    pub unanswered: Vec<u32>,
    /// The most recent release requests.
    pub recent_releases: VecDeque<(NodeIndex, Owner)>,
    pub ttl: Duration,
    pub validity: Duration,
    pub extend_every: Duration,
    pub connect_timeout: Duration,
}

impl Process {
    /// Marks an acquire as answered. After an error or timeout, it may still take effect.
    fn note_answer(&mut self, reply: &Reply) {
        let is_answer = matches!(reply.outcome, Outcome::Answer(_)) && reply.op == Op::Acquire;
        if is_answer && reply.attempt == self.acquired.0 {
            self.unanswered[reply.node] = self.unanswered[reply.node].saturating_sub(1);
        }
    }
}

/// A grant that can justify a validity: its token, the time of its request, and the server run.
#[derive(Clone, Copy, Debug)]
pub struct Grant {
    pub token: Token,
    pub sent: Moment,
    pub run: RunId,
}

/// Counts of timer wake-ups and requests within one TTL.
#[derive(Default)]
pub struct Ticks {
    pub since: Moment,
    pub timers: u64,
    pub asks: u64,
}

/// A published leadership.
#[derive(Clone, Copy, Debug)]
pub struct Published {
    pub token: Token,
    pub deadline: Moment,
    pub is_stepping_down: bool,
}

pub enum Feed {
    Input(Input),
    Wake,
    Request(Request),
    Timeout,
}

impl World {
    pub fn process_id(&self, slot: usize) -> ProcessId {
        ProcessId { slot, generation: self.candidates[slot].generation }
    }

    pub fn is_alive(&self, id: ProcessId) -> bool {
        let candidate = &self.candidates[id.slot];
        candidate.generation == id.generation && candidate.process.is_some()
    }

    pub fn clock_now(&self, slot: usize) -> Moment {
        Moment::from_micros(self.candidates[slot].clock.read(self.now))
    }

    /// Runs one iteration of the driver's loop, then further ones until the inbox is empty.
    pub fn feed(&mut self, slot: usize, feed: Feed) {
        let mut next = Some(feed);
        while let Some(feed) = next {
            let now = self.clock_now(slot);
            let Some(process) = &mut self.candidates[slot].process else { return };
            self.steps += 1;
            if let Feed::Input(Input::Reply(reply)) = &feed {
                process.note_answer(reply);
            }
            match feed {
                Feed::Input(Input::Reply(reply)) => process.core.handle_reply(now, reply),
                Feed::Input(Input::Node(event)) => process.core.handle_node(now, &event),
                Feed::Wake => process.core.handle_wake(now),
                Feed::Request(request) => process.core.handle_request(now, &request),
                Feed::Timeout => {
                    process.ticks.timers += 1;
                    process.core.handle_timeout(now);
                }
            }
            self.run_actions(slot);
            if self.candidates[slot].is_paused {
                return;
            }
            next =
                self.candidates[slot].process.as_mut().and_then(|process| process.inbox.pop_front()).map(Feed::Input);
        }
        self.set_timers(slot);
    }

    /// Runs the driver's steps after an input, in the driver's order.
    fn run_actions(&mut self, slot: usize) {
        let now = self.clock_now(slot);
        // The first half stays empty, because the core may overwrite it with the host fingerprint.
        let mut nonce = [0; 16];
        nonce[8..].copy_from_slice(&self.nonces.next().to_le_bytes());
        let Some(process) = &mut self.candidates[slot].process else { return };
        if process.core.wants_nonce() {
            process.core.supply(nonce);
        }

        // The links drop the unsent requests of an attempt that has ended.
        let leadership = process.core.leadership();
        let live = process.core.live_attempt();
        process.links.iter_mut().for_each(|link| link.set_live(now, 0, live));

        let mut asks = Vec::new();
        let mut reports = Vec::new();
        while let Some(action) = process.core.poll_action() {
            match action {
                Action::Ask(node, ask) => asks.push((node, ask)),
                Action::Report(event) => reports.push(event),
            }
        }
        process.ticks.asks += asks.len() as u64;

        // One input causes a bounded number of actions.
        let is_finished = process.core.is_finished();
        let refused = process.core.refused();
        let nodes = process.links.len();
        if asks.len() > 2 * nodes + 1 || reports.len() > 3 * nodes + 8 {
            self.fail(&format!("candidate {slot}: {} asks and {} events at one turn", asks.len(), reports.len()));
        }

        if let Some(refused) = refused {
            // The only valid reason to give up is two names that resolve to one server from the start.
            if refused.iter().any(|(_, kind)| *kind != Kind::SameNode) {
                self.fail(&format!("candidate {slot}: refuses to go on: {refused:?}"));
            }
            self.count("rejections");
            return self.terminate(slot);
        }

        // The leadership is published before any request is sent, so that it ends before its release (rule 13).
        self.check_clean_up(slot, &asks, &reports);
        reports.iter().for_each(|event| self.check_event(slot, event));
        self.check_published(slot, &leadership);
        self.simulate_work(slot);

        if self.is_fault_period()
            && reports.iter().any(|event| matches!(event, Report::Elected { .. } | Report::Former { .. }))
        {
            self.disrupt_winner(slot);
        }

        // A process can stall after it has decided on its requests and before it writes them.
        if !asks.is_empty() && self.is_fault_period() && self.profile.stall > 0 && self.net.permille(self.profile.stall)
        {
            let id = self.process_id(slot);
            let time = self.net.between(1, 3 * crate::profile::micros(self.profile.longest()));
            self.pause(slot, time);
            self.candidates[slot].deferred.push(Event::Asks(id, asks));
        } else {
            self.ask_all(slot, asks);
        }

        if is_finished {
            self.terminate(slot);
        }
    }

    /// Randomly pauses or crashes a process that has just won or recovered the lock, before it can extend.
    fn disrupt_winner(&mut self, slot: usize) {
        if !self.net.permille(self.profile.winner_faults) {
            return;
        }
        let ttl = crate::profile::micros(self.profile.longest());
        let id = self.process_id(slot);
        let time = self.net.between(ttl / 2, 2 * ttl);
        let event = if self.net.permille(500) { Event::PauseAfterWin(id, time) } else { Event::Crash(id) };
        self.schedule(self.now + 1, event);
    }

    pub fn ask_all(&mut self, slot: usize, asks: Vec<(NodeIndex, NodeRequest)>) {
        let now = self.clock_now(slot);
        self.note_acquires(slot, &asks);
        let Some(process) = &mut self.candidates[slot].process else { return };
        for (node, ask) in asks {
            if let Operation::Release { owner, successor, .. } = &ask.what {
                if ask.attempt == 0 {
                    process.recovered_owner = successor.as_ref().map(|recovered_owner| recovered_owner.owner.clone());
                }
                process.recent_releases.push_front((node, owner.clone()));
                process.recent_releases.truncate(MAX_RELEASES);
            }
            process.request_count += 1;
            let tag = Tag { serial: process.request_count, is_full_script: false };
            process.links[node].ask(now, Pending::new(now, 0, ask, now + self.profile.node_timeout, tag));
        }
        for node in 0..process.links.len() {
            self.run_link_actions(slot, node);
        }
    }

    fn note_acquires(&mut self, slot: usize, asks: &[(NodeIndex, NodeRequest)]) {
        let requested = asks.iter().find_map(|(_, ask)| match &ask.what {
            Operation::Acquire(claim) => Some((claim.owner.clone(), (ask.attempt, claim.token))),
            _ => None,
        });
        let Some((owner, requested)) = requested else { return };
        let Some(process) = &mut self.candidates[slot].process else { return };
        let before = std::mem::replace(&mut process.acquired, requested);
        process.attempt = Some(owner);
        if before.0 != requested.0 {
            process.unanswered = vec![0; process.links.len()];
        }
        for (node, _) in asks.iter().filter(|(_, ask)| matches!(ask.what, Operation::Acquire(_))) {
            process.unanswered[*node] += 1;
        }
        self.check_proposal(slot, requested.1);
        let (is_fault_period, most) =
            (self.is_fault_period(), crate::profile::micros(self.profile.quarantine) * 8 / 10);
        if is_fault_period && self.net.permille(self.profile.burns) {
            let server = self.net.index(self.servers.len());
            let (at, token) =
                (self.now + self.net.between(0, 2 * self.profile.trip), requested.1 + self.net.between(0, most));
            self.schedule(at, Event::Burn(server, token));
        }
        if before.0 == requested.0 {
            self.count(if before.1 == requested.1 { "asked the rest again" } else { "raised the token" });
        }
    }

    /// Runs a link's pending actions.
    fn run_link_actions(&mut self, slot: usize, node: NodeIndex) {
        while let Some(process) = &mut self.candidates[slot].process
            && let Some(action) = process.links[node].poll_action()
        {
            match action {
                link::Action::Dial => self.dial(slot, node),
                link::Action::Write(wire, what, tag) => {
                    let current = process.links[node].current();
                    // Rule 15. The exception is a replaced connection whose server asks for the full text of a script.
                    if !tag.is_full_script && current.is_some_and(|current| current != wire) {
                        self.fail(&format!("candidate {slot} has a new connection, and uses one that may be dead"));
                    }
                    self.send(
                        slot,
                        node,
                        wire,
                        what,
                        Tag { is_full_script: tag.is_full_script || current.is_none(), ..tag },
                    );
                }
                link::Action::Close(wire) => process.wires.retain(|(_, open)| *open != wire),
                link::Action::Reply(reply, _) => process.inbox.push_back(Input::Reply(reply)),
                link::Action::Report(event) | link::Action::Silent(event, _) => {
                    process.inbox.push_back(Input::Node(event))
                }
            }
        }
    }

    /// Passes an input to a link, and the link's replies and events to the core.
    pub fn with_link(&mut self, slot: usize, node: NodeIndex, act: impl FnOnce(&mut Link<Tag>, Moment)) {
        let now = self.clock_now(slot);
        let Some(process) = &mut self.candidates[slot].process else { return };
        act(&mut process.links[node], now);
        self.run_link_actions(slot, node);
        self.read_inbox(slot);
    }

    pub fn read_inbox(&mut self, slot: usize) {
        let input = self.candidates[slot].process.as_mut().and_then(|process| process.inbox.pop_front());
        match input {
            Some(input) => self.feed(slot, Feed::Input(input)),
            None => self.set_timers(slot),
        }
    }

    /// Schedules timers that are due earlier than the scheduled ones. A timer that fires too early is harmless.
    pub fn set_timers(&mut self, slot: usize) {
        let id = self.process_id(slot);
        let (clock, now) = (self.candidates[slot].clock, self.now);
        let Some(process) = &mut self.candidates[slot].process else { return };
        let mut due = Vec::new();
        let mut set = |timer: &mut Option<u64>, wanted: Option<Moment>, event: &dyn Fn(u64) -> Event| {
            let Some(at) = wanted.map(|moment| clock.when(moment.as_micros()).max(now)) else { return };
            if timer.is_none_or(|set| at < set) {
                *timer = Some(at);
                due.push((at, event(at)));
            }
        };
        set(&mut process.core_timer, process.core.poll_timeout(), &|at| Event::Core(id, at));
        for (node, (timer, link)) in process.link_timers.iter_mut().zip(&process.links).enumerate() {
            set(timer, link.poll_timeout(), &|at| Event::Link(id, node, at));
        }
        for (at, event) in due {
            let late = self.net.between(0, 120);
            self.schedule(at + late, event);
        }
    }

    /// Reschedules all timers after the rate of the candidate's clock has changed.
    pub fn reset_timers(&mut self, slot: usize) {
        if let Some(process) = &mut self.candidates[slot].process {
            process.core_timer = None;
            process.link_timers.iter_mut().for_each(|timer| *timer = None);
        }
        self.set_timers(slot);
    }

    /// Simulates the guarded work, which starts with a leadership and is asked to stop when the leader steps down.
    fn simulate_work(&mut self, slot: usize) {
        let candidate = &mut self.candidates[slot];
        if !candidate.is_guarded {
            return;
        }
        match (candidate.published, candidate.work) {
            (Some(belief), work) if work != Some(belief.token) => {
                candidate.work = Some(belief.token);
                candidate.is_work_ending = false;
            }
            (Some(_) | None, _) => {}
        }
        let stops = candidate.published.is_none_or(|belief| belief.is_stepping_down);
        if let (true, Some(token), false) = (stops, candidate.work, candidate.is_work_ending) {
            candidate.is_work_ending = true;
            let id = self.process_id(slot);
            let most = crate::profile::micros(self.profile.longest()) / 2;
            let duration = self.net.between(0, most);
            self.schedule(self.now + duration, Event::WorkStopped(id, token));
        }
    }

    /// Checks rule 14: every acquire that may still take effect is released.
    fn check_clean_up(&mut self, slot: usize, asks: &[(NodeIndex, NodeRequest)], reports: &[Report]) {
        let is_lost =
            |event: &Report| matches!(event, Report::Acquire { outcome, .. } if *outcome != AcquireOutcome::Won);
        let Some(process) = self.candidates[slot].process.as_ref().filter(|_| reports.iter().any(is_lost)) else {
            return;
        };
        if process.attempt == process.recovered_owner {
            return;
        }
        let is_released =
            |node: NodeIndex| asks.iter().any(|(at, ask)| *at == node && matches!(ask.what, Operation::Release { .. }));
        let unreleased = (0..process.links.len()).find(|node| process.unanswered[*node] > 0 && !is_released(*node));
        if let Some(node) = unreleased {
            self.fail(&format!(
                "candidate {slot} gives up an attempt that node {node} has not answered, and cleans up nothing there"
            ));
        }
    }
}
