//! The simulated world: true time, servers, candidates, the connections between them, and the event queue.

use std::collections::{BTreeMap, BinaryHeap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use redleader_core::backend_kind::BackendKind;
use redleader_core::link::Link;
use redleader_core::moment::Moment;
use redleader_core::name::{Identity, Owner};
use redleader_core::reply::{Ended, Kind, NodeIndex, RunId, Token};
use redleader_core::request::Request;
use redleader_core::timing::Timing;
use redleader_core::{Core, CoreConfig, DeadHolder, LockConfig};

use crate::candidate::{Candidate, Feed, Process, Ticks};
use crate::event::{Due, Event, ProcessId};
use crate::profile::{ClockOf, Profile, micros};
use crate::readers::Readers;
use crate::trace::Trace;
use crate::wire::{Path, Wire};
use test_model::clock::Clock;
use test_model::mutant::Mutant;
use test_model::node::{Lock, NodeState, State};
use test_model::rng::Rng64;

/// The approximate time on all node clocks at the start.
const START_TIME: u64 = 1_700_000_000_000_000;
/// A clock rate error, in ppm, that exceeds the margin.
const EXCESSIVE_RATE: i64 = 150_000;
/// The minimum time on the replicas' boot clocks at the start.
const BOOT: u64 = 5_000_000_000;

/// Returns the identity of a candidate.
pub fn identity(slot: usize) -> Identity {
    Identity::parse(&format!("c{slot}")).expect("a valid identity")
}

pub struct World {
    pub now: u64,
    pub profile: Profile,
    queue: BinaryHeap<Due>,
    scheduled: u64,
    pub net: Rng64,
    pub fault_rng: Rng64,
    pub nonces: Rng64,
    /// The random stream for the other locks of a process.
    pub others: Rng64,
    pub servers: Vec<Server>,
    pub wires: Vec<Wire>,
    pub paths: Vec<Vec<Path>>,
    pub candidates: Vec<Candidate>,
    pub healthy: Vec<usize>,
    pub is_quiet: bool,
    /// True if this quiet period has no new faults, even outside the healthy majority.
    pub is_fault_free: bool,
    pub quiet_since: Option<u64>,
    pub quiet_leader: Option<(usize, Token)>,
    pub last_leader: Option<usize>,
    pub last_token: Token,
    /// The largest token that was requested or burnt.
    pub high_token: Token,
    pub has_lost_data: bool,
    pub has_stepped: bool,
    /// The time that a correct node clock would have shown at the start.
    pub date: u64,
    pub runs: u64,
    pub steps: u64,
    pub counts: BTreeMap<(&'static str, &'static str), u64>,
    pub maxima: BTreeMap<&'static str, u64>,
    pub trace: Trace,
    pub failure: Option<String>,
    pub mutant: Option<Mutant>,
    /// The app grace of sidecars, whose apps `app.rs` then simulates.
    pub app_grace: Option<Duration>,
    /// The timing of every replica in a world of `failure_modes.rs`. In such a world, a partition drops every message,
    /// and no process restarts by itself.
    pub scripted: Option<Timing>,
    /// The end of the plain Redsync contender's leadership.
    pub redsync_until: u64,
    /// A hash of the whole history, for comparing two runs.
    pub digest: u64,
}

pub struct Server {
    pub state: NodeState,
    pub clock: Clock,
    pub is_up: bool,
    /// True if the server is down and does not even reset connections.
    pub is_blackholed: bool,
    pub epoch: u32,
    pub is_hung: bool,
    pub waiting: Vec<Event>,
    pub snapshot: (Option<Lock>, State),
    /// An earlier copy of the entire server.
    pub older: Option<NodeState>,
    pub cached_scripts: u8,
    pub released: VecDeque<(Owner, Ended)>,
    /// The last owner that was granted the lock, and the true time until which the grant must hold unless data is lost.
    pub owed: Option<(Owner, u64)>,
}

impl Server {
    /// Replaces the server's data with empty or older data.
    pub fn forget(&mut self, (lock, state): (Option<Lock>, State)) {
        (self.state.lock, self.state.state) = (lock, state);
        self.released.clear();
        self.owed = None;
    }

    fn new(run: RunId, clock: Clock) -> Self {
        Self {
            state: NodeState::new(run),
            clock,
            is_up: true,
            is_blackholed: false,
            epoch: 0,
            is_hung: false,
            waiting: Vec::new(),
            snapshot: (None, State::default()),
            older: None,
            cached_scripts: 0,
            released: VecDeque::new(),
            owed: None,
        }
    }
}

impl World {
    pub fn new(seed: u64, trace: Trace) -> Self {
        let mut rng = Rng64::new(seed);
        let profile = Profile::draw(&mut rng.fork());
        let mut world = Self::from_profile(profile, &mut rng, trace);
        world.digest = seed;
        world.note(&format!("seed {seed}: {:?}", world.profile));
        for slot in 0..world.candidates.len() {
            let at = world.fault_rng.between(0, micros(world.profile.longest()));
            world.schedule(at, Event::Start(slot));
        }
        world.start_fault_period();
        world.schedule_fault();
        world.slew_clocks();
        world
    }

    /// Creates a world with no scheduled events.
    pub fn from_profile(profile: Profile, rng: &mut Rng64, trace: Trace) -> Self {
        let (net, fault_rng, nonces, mut setup) = (rng.fork(), rng.fork(), rng.fork(), rng.fork());
        let others = rng.fork();
        let tenth = i64::try_from(micros(profile.quarantine) / 10).expect("the duration fits in i64");
        let servers = (0..profile.servers)
            .map(|server| {
                let ppm = profile.rate(&mut setup, ClockOf::Node);
                let base = START_TIME.saturating_add_signed(setup.signed(-tenth, tenth));
                let ahead = if server == 0 && profile.has_skewed_clock { 50 * tenth.unsigned_abs() } else { 0 };
                Server::new(RunId(server as u64 + 1), Clock::new(base + ahead, ppm))
            })
            .collect();
        let candidates = (0..profile.candidates)
            .map(|_| {
                let ppm = profile.rate(&mut setup, ClockOf::Candidate);
                let clock = Clock::new(BOOT + setup.between(0, 1_000_000_000), ppm);
                Candidate::new(clock, setup.permille(300))
            })
            .collect();
        let paths = (0..profile.candidates)
            .map(|_| {
                let mut path = |server| {
                    let far = if server == profile.servers - 1 { profile.far } else { 1 };
                    Path { trip: far * setup.between(profile.trip / 3, profile.trip), ..Path::default() }
                };
                (0..profile.servers).map(&mut path).collect()
            })
            .collect();
        Self {
            now: 0,
            queue: BinaryHeap::new(),
            scheduled: 0,
            net,
            fault_rng,
            nonces,
            others,
            runs: profile.servers as u64,
            servers,
            wires: Vec::new(),
            paths,
            candidates,
            healthy: Vec::new(),
            is_quiet: false,
            is_fault_free: false,
            quiet_since: None,
            quiet_leader: None,
            last_leader: None,
            last_token: 0,
            high_token: 0,
            has_lost_data: false,
            has_stepped: false,
            date: START_TIME,
            steps: 0,
            counts: BTreeMap::new(),
            maxima: BTreeMap::new(),
            trace,
            failure: None,
            mutant: None,
            app_grace: None,
            scripted: None,
            redsync_until: 0,
            digest: 0,
            profile,
        }
    }

    /// Activates a mutant in every server's scripts, or violates one of the protocol's assumptions.
    pub fn activate(&mut self, mutant: Mutant) {
        self.servers.iter_mut().for_each(|server| server.state.mutant = Some(mutant));
        self.mutant = Some(mutant);
        match mutant {
            Mutant::OtherLists => self.use_lists(vec![vec![0, 1, 2], vec![0, 1, 3]]),
            Mutant::LongerLists => self.use_lists(vec![vec![0, 1, 2], vec![0, 1, 2, 3, 4]]),
            Mutant::RatesBeyond => {
                self.servers.iter_mut().for_each(|server| server.clock.set_rate(0, EXCESSIVE_RATE));
                self.candidates.iter_mut().for_each(|candidate| candidate.clock.set_rate(0, -EXCESSIVE_RATE));
            }
            Mutant::ToldRunIsBelieved => self.profile.passes_run_id = true,
            Mutant::UntilForgottenByStep | Mutant::LongKeyIsNotCapped => self.profile.has_big_steps = true,
            Mutant::SilenceFailsAll => self.profile.others = 300,
            Mutant::RedsyncBeside => {
                self.profile.lists.truncate(1);
                self.schedule(0, Event::Redsync);
            }
            _ => {}
        }
    }

    fn use_lists(&mut self, lists: Vec<Vec<usize>>) {
        let count = lists.iter().flatten().max().expect("the node lists are not empty") + 1;
        self.profile.lists = lists;
        while self.servers.len() < count {
            let number = self.servers.len() as u64;
            self.servers.push(Server::new(RunId(1000 + number), Clock::new(START_TIME, 0)));
            self.paths.iter_mut().for_each(|paths| paths.push(paths[0]));
        }
        self.profile.servers = self.servers.len();
    }

    /// Runs for about `steps` steps, or until the first violation.
    pub fn run(&mut self, steps: u64) {
        while self.steps < steps && self.failure.is_none() {
            let due = self.queue.pop().expect("a fault is always scheduled");
            debug_assert!(due.at >= self.now, "an event is scheduled in the past");
            self.now = due.at;
            self.digest = (self.digest ^ due.at ^ (due.number << 32)).wrapping_mul(0x0000_0100_0000_01b3);
            self.dispatch(due.event);
        }
    }

    /// Runs until `is_done` holds, and returns true. Returns false at the time `at` or on a violation.
    pub fn run_until(&mut self, at: u64, mut is_done: impl FnMut(&Self) -> bool) -> bool {
        while self.failure.is_none() && !is_done(self) {
            if self.queue.peek().is_none_or(|due| due.at > at) {
                self.now = at;
                return false;
            }
            let Some(due) = self.queue.pop() else { return false };
            self.now = due.at;
            self.dispatch(due.event);
        }
        self.failure.is_none()
    }

    pub fn schedule(&mut self, at: u64, event: Event) {
        self.scheduled += 1;
        self.queue.push(Due { at, number: self.scheduled, event });
    }

    fn dispatch(&mut self, event: Event) {
        if let Some(slot) = self.process_of(&event) {
            let Some(id) = slot else { return };
            if self.candidates[id.slot].is_paused && !matches!(event, Event::Resume(_)) {
                self.candidates[id.slot].deferred.push(event);
                return;
            }
        }
        match event {
            Event::Core(id, set) => self.core_timer(id.slot, set),
            Event::Link(id, node, set) => self.link_timer(id.slot, node, set),
            Event::Arrive(message) => self.arrive(*message),
            Event::Answer(message, outcome) => self.answer(&message, outcome),
            Event::Closed(id, node, wire) => {
                self.with_link(id.slot, node, |link, now| link.handle_closed(now, wire, Kind::Connect));
            }
            Event::Dialled(id, node, failed) => self.dialled(id, node, failed),
            Event::OtherLockReply(id, node, wire) => {
                self.with_link(id.slot, node, |link, now| link.handle_heard(now, wire))
            }
            Event::Silent(id, node, wire) => self.handle_other_lock_timeout(id.slot, node, wire),
            Event::Wake(id) => self.feed(id.slot, Feed::Wake),
            Event::WorkStopped(id, token) => self.work_stopped(id.slot, token),
            Event::Asks(id, asks) => {
                self.ask_all(id.slot, asks);
                self.read_inbox(id.slot);
            }
            Event::Resume(id) => self.resume(id.slot),
            Event::Start(slot) => self.start(slot),
            Event::Healthy(id) => {
                self.candidates[id.slot].is_healthy = true;
                self.feed(id.slot, Feed::Request(Request::Health(true)));
            }
            Event::PauseAfterWin(id, time) => self.pause(id.slot, time),
            Event::Crash(id) => self.terminate(id.slot),
            Event::NothingLeft(id, owner) => self.check_nothing_left(id.slot, &owner),
            Event::Fault => self.fault(),
            Event::ServerUp(server, epoch) => self.server_up(server, epoch),
            Event::Thaw(server) => self.thaw(server),
            Event::HealServer(server) => self.heal_server(server),
            Event::BacklogExpires(server, promotion) => {
                self.servers[server].state.promotion.take_if(|reported| *reported == promotion);
            }
            Event::Heal { slot, server } => {
                if !self.candidates[slot].is_partitioned {
                    self.paths[slot][server].cut_up = false;
                    self.paths[slot][server].cut_down = false;
                }
            }
            Event::Unblock(server, owner) => {
                let lock = &mut self.servers[server].state.lock;
                lock.take_if(|lock| lock.owner == owner);
            }
            Event::SlewClocks => self.slew_clocks(),
            Event::Redsync => self.contend_as_redsync(),
            Event::StepForward(server) => self.step_forward(server),
            Event::Burn(server, token) => self.burn(server, token),
            Event::QuietPeriod => self.start_quiet_period(),
            Event::Check => self.check_quiet_period(),
            Event::FaultPeriod => {
                self.check_end_of_quiet_period();
                self.start_fault_period();
            }
        }
    }

    /// Returns `None` if the event belongs to no process, and `Some(None)` if its process has exited.
    fn process_of(&self, event: &Event) -> Option<Option<ProcessId>> {
        let id = match event {
            Event::Core(id, _)
            | Event::Link(id, ..)
            | Event::Closed(id, ..)
            | Event::Dialled(id, ..)
            | Event::OtherLockReply(id, ..)
            | Event::Silent(id, ..)
            | Event::Wake(id)
            | Event::WorkStopped(id, _)
            | Event::Asks(id, _)
            | Event::Healthy(id)
            | Event::PauseAfterWin(id, _)
            | Event::Crash(id)
            | Event::NothingLeft(id, _)
            | Event::Resume(id) => *id,
            Event::Answer(message, _) => message.from,
            Event::Arrive(_)
            | Event::Start(_)
            | Event::Fault
            | Event::ServerUp(..)
            | Event::Thaw(_)
            | Event::HealServer(_)
            | Event::BacklogExpires(..)
            | Event::Heal { .. }
            | Event::Unblock(..)
            | Event::SlewClocks
            | Event::Redsync
            | Event::StepForward(_)
            | Event::Burn(..)
            | Event::QuietPeriod
            | Event::Check
            | Event::FaultPeriod => return None,
        };
        Some(self.is_alive(id).then_some(id))
    }

    fn core_timer(&mut self, slot: usize, set: u64) {
        let Some(process) = &mut self.candidates[slot].process else { return };
        if process.core_timer.take_if(|at| *at == set).is_some() {
            self.feed(slot, Feed::Timeout);
            self.check_activity_limits(slot);
        }
    }

    fn link_timer(&mut self, slot: usize, node: NodeIndex, set: u64) {
        let Some(process) = &mut self.candidates[slot].process else { return };
        if process.link_timers[node].take_if(|at| *at == set).is_some() {
            self.with_link(slot, node, Link::handle_timeout);
        }
    }

    fn work_stopped(&mut self, slot: usize, token: Token) {
        if self.candidates[slot].work == Some(token) {
            self.candidates[slot].work = None;
        }
        self.feed(slot, Feed::Request(Request::WorkStopped(token)));
    }

    /// Starts a process with a fresh core and unconnected links.
    pub fn start(&mut self, slot: usize) {
        if self.candidates[slot].process.is_some() {
            return;
        }

        // Replicas may list the same nodes in different orders, so the text that they compare is sorted.
        let timing = self.profile.timing(&mut self.fault_rng, self.mutant == Some(Mutant::OwnQuarantine));
        let timing = self.scripted.clone().unwrap_or(timing);
        let mut list = self.profile.lists[self.fault_rng.index(self.profile.lists.len())].clone();
        let rotation = self.fault_rng.index(list.len());
        list.rotate_left(rotation);
        let mut sorted = list.clone();
        sorted.sort_unstable();
        let list_text = sorted.iter().map(|server| format!("{server:08x}")).collect::<Vec<_>>().join(",");
        let names = list.iter().map(|server| format!("s{server}:1")).collect();
        let lock_config = Arc::new(LockConfig::new(BackendKind::Redis, names, list_text.as_str().into(), &timing));
        let timing = lock_config.timing().clone();

        let candidate = &mut self.candidates[slot];
        candidate.generation += 1;
        let now = Moment::from_micros(candidate.clock.read(self.now));
        let core_config = CoreConfig {
            identity: identity(if self.profile.has_shared_identity && slot == 1 { 0 } else { slot }),
            lock_config: Arc::clone(&lock_config),
            guarded: candidate.is_guarded,
            app_grace: candidate.is_guarded.then(|| timing.ttl()).or(self.app_grace),
            rank: self.profile.ranks[slot % self.profile.ranks.len()],
            seed: self.fault_rng.next(),
        };
        let mut links: Vec<_> = (0..list.len()).map(|node| Link::new(node, timing.node_timeout())).collect();
        if let Some(max_age) = timing.max_connection_age() {
            links[0].limit_age(0, max_age);
        }
        let mut core = Core::new(core_config, now);
        if let Some(min_tenure) = self.profile.min_tenure.map(|part| timing.ttl() * part / 1000) {
            // Guarded work ends with its process here. The app of a sidecar does not.
            let dead_holder =
                if candidate.is_guarded { DeadHolder::Wrapper } else { DeadHolder::Sidecar { min_tenure } };
            core.recover_lock(Some([u8::try_from(slot).unwrap(); 8]), Some(dead_holder));
        }

        candidate.process = Some(Process {
            core,
            recovered_owner: None,
            wires: Vec::new(),
            request_count: 0,
            inbox: VecDeque::new(),
            readers: Readers::default(),
            core_timer: None,
            link_timers: vec![None; links.len()],
            grants: vec![VecDeque::new(); links.len()],
            ticks: Ticks { since: now, ..Ticks::default() },
            acquired: (0, 0),
            attempt: None,
            unanswered: vec![0; links.len()],
            recent_releases: VecDeque::new(),
            ttl: timing.ttl(),
            validity: timing.validity(),
            extend_every: timing.extend_every(),
            connect_timeout: timing.connect_timeout(),
            links,
        });

        // The candidate outlives its processes, and must not pass the last one's state on.
        candidate.is_draining = false;
        candidate.is_healthy = true;
        candidate.work = None;
        candidate.targets.clone_from(&list);
        candidate.stopping_since = None;
        candidate.list = list;
        candidate.list_text = list_text;

        let nodes = candidate.list.len();
        let list = candidate.list.clone();
        self.count("starts");
        self.note(&format!("candidate {slot} starts: servers {list:?}, {timing:?}"));

        // Connect and start the first lock check. A world that simulates apps reports their health itself.
        for node in 0..nodes {
            self.with_link(slot, node, |link, now| link.keep_open(now, timing.extend_every()));
        }
        self.feed(slot, Feed::Timeout);
        if self.app_grace.is_none() {
            self.feed(slot, Feed::Request(Request::Health(true)));
        }
    }

    /// Terminates a process, discards its state, and schedules a restart.
    pub fn terminate(&mut self, slot: usize) {
        let candidate = &mut self.candidates[slot];
        if candidate.process.take().is_none() {
            return;
        }
        candidate.generation += 1;
        candidate.last_answer = candidate.published.take().filter(|_| !candidate.is_guarded).or(candidate.last_answer);
        candidate.is_paused = false;
        candidate.deferred.clear();
        candidate.work = None;
        if self.scripted.is_some() {
            return;
        }
        let ttl = micros(self.profile.longest());
        let longest = self.fault_rng.pick(&[ttl / 50, 2 * ttl]);
        let at = self.now + self.fault_rng.between(1000, longest);
        self.schedule(at, Event::Start(slot));
    }

    pub fn pause(&mut self, slot: usize, time: u64) {
        self.count("pauses");
        self.note(&format!("candidate {slot} is stopped for {} ms", time / 1000));
        self.candidates[slot].is_paused = true;
        if matches!(self.mutant, Some(Mutant::MonotonicClock | Mutant::FrozenMachine)) {
            self.candidates[slot].clock.halt(self.now);
        }
        let id = self.process_id(slot);
        self.schedule(self.now + time, Event::Resume(id));
    }

    /// Resumes a paused process and delivers all deferred events. Either timers or replies come first, at random, and
    /// replies keep their order.
    pub fn resume(&mut self, slot: usize) {
        if !self.candidates[slot].is_paused {
            return;
        }

        self.note(&format!("candidate {slot} goes on"));
        self.candidates[slot].is_paused = false;
        if matches!(self.mutant, Some(Mutant::MonotonicClock | Mutant::FrozenMachine)) {
            self.candidates[slot].clock.set_rate(self.now, 0);
        }
        // The time limit for a shutdown restarts now.
        self.candidates[slot].stopping_since = self.candidates[slot].stopping_since.map(|_| self.now);

        let deferred = std::mem::take(&mut self.candidates[slot].deferred);
        let is_timer = |event: &Event| matches!(event, Event::Core(..) | Event::Link(..));
        let (asks, rest): (Vec<Event>, Vec<Event>) =
            deferred.into_iter().partition(|event| matches!(event, Event::Asks(..)));
        let (timers, rest): (Vec<Event>, Vec<Event>) = rest.into_iter().partition(is_timer);
        let (first, last) = if self.net.permille(500) { (timers, rest) } else { (rest, timers) };

        // The deferred requests and the inbox belong to the interrupted loop iteration, so they come first.
        for event in asks {
            self.dispatch(event);
        }
        if !self.candidates[slot].is_paused {
            self.read_inbox(slot);
        }
        for event in first.into_iter().chain(last) {
            self.dispatch(event);
        }
        if !self.candidates[slot].is_paused {
            self.reset_timers(slot);
        }
    }

    pub fn node_time(&self, server: usize) -> u64 {
        self.servers[server].clock.read(self.now)
    }

    pub fn is_fault_period(&self) -> bool {
        !self.is_quiet
    }

    pub fn is_fault_period_at(&self, server: usize) -> bool {
        !(self.is_quiet && self.healthy.contains(&server))
    }

    pub fn count(&mut self, what: &'static str) {
        self.count_as(what, "");
    }

    pub fn count_as(&mut self, what: &'static str, which: &'static str) {
        *self.counts.entry((what, which)).or_default() += 1;
    }

    pub fn note_max(&mut self, what: &'static str, value: u64) {
        let most = self.maxima.entry(what).or_default();
        *most = (*most).max(value);
    }

    pub fn note(&mut self, text: &str) {
        self.trace.note(self.now, self.steps, text);
    }

    pub fn fail(&mut self, what: &str) {
        // A world that violates an assumption of the protocol is only checked for overlapping leaderships.
        if self.mutant.is_some_and(|mutant| Mutant::LIMITS.contains(&mutant)) && !what.contains("believes") {
            return;
        }
        self.note(&format!("VIOLATION: {what}"));
        if self.failure.is_none() {
            self.failure = Some(format!("at {} ms, step {}: {what}", self.now / 1000, self.steps));
        }
    }
}
