//! Replicas and client-go contend for one Lease, with separate clocks and a network that drops and delays messages.
//! Every step checks mutual exclusion and token order, and measures the time without a working leader.

use std::collections::{BTreeMap, BTreeSet};

use redleader_core::DeadHolder;
use redleader_core::cas::{Call, Entry, Response, Stored};
use redleader_core::moment::{Moment, micros};
use redleader_core::name::Owner;
use redleader_core::reply::{Kind, Token};
use redleader_core::request::Request;
use redleader_core::timing::Timing;
use test_model::api_server::{Faults, Server};
use test_model::clock::Clock;
use test_model::figures::setting;
use test_model::rng::Rng64;

use super::client_go::ClientGo;
use super::replica::Replica;
use super::timers::Timers;
use super::{SECOND, Verdict, ensure};

const EPOCH: u64 = 1_700_000_000 * SECOND;

enum Process {
    Redleader(Box<Replica>),
    Go(ClientGo),
    Dead,
}

pub struct Slot {
    process: Process,
    generation: u64,
    pub clock: Clock,
    /// The timers of the next process that starts in this slot.
    pub timing: Timing,
    /// True for a process wrapper, and false for a sidecar.
    pub is_wrapper: bool,
    paused_until: u64,
    pub cut_until: u64,
    /// The arrival time of the last watch event, which keeps the events in order.
    pub last_watch_event: u64,
    /// The state in the last watch event, or `None` if the watch has missed an event since.
    pub watched: Option<Stored>,
    timer: u64,
    /// The time until which the work or app relies on the leadership.
    leads_until: u64,
    /// The time until which `/readyz` returns 200, or returned it last.
    ready_until: u64,
}

/// A call on its way to the server.
#[derive(Debug)]
pub struct Message {
    pub slot: usize,
    pub generation: u64,
    pub id: u64,
    pub call: Call,
}

#[derive(Debug)]
pub enum Event {
    Start(usize),
    Arrive(Message),
    Apply(Message),
    /// An input for a slot, if its process still has this generation.
    Input(usize, u64, Input),
}

#[derive(Debug)]
pub enum Input {
    Timer,
    Response(u64, Result<Response, Kind>),
    /// The API client's timeout for a call.
    Timeout(u64),
    /// A watch event, with the state that it directly replaced if the same watch has shown that.
    Change {
        previous: Option<Box<Stored>>,
        stored: Option<Stored>,
    },
    Request(Request),
}

pub struct World {
    pub timers: Timers,
    pub rng: Rng64,
    pub now: u64,
    pub steps: u64,
    events: BTreeMap<(u64, u64), Event>,
    scheduled: u64,
    is_traced: bool,
    /// The slots of redleader, followed by those of client-go.
    pub slots: Vec<Slot>,
    pub ours: usize,

    pub server: Server<Entry>,
    pub created_us: u64,
    pub faults: Faults,
    /// The calls that a stopped server has yet to read.
    pub stalled: Vec<Message>,
    /// The API server's clock at the start of the world.
    pub epoch: u64,
    /// True for the mutant whose PUT omits the uid.
    pub omits_uid: bool,
    /// The share of lost messages, in thousandths. The same share is delayed.
    pub message_fault_permille: u64,
    /// The time that each message takes in addition to the healthy latency.
    pub extra_latency: u64,

    token: Token,
    pub released: BTreeSet<Owner>,
    /// The last version that outlived a successful write, because a webhook undid the whole change.
    pub unchanged_version: u64,
    pub leaderships: u64,
    /// The number of writes that changed the Lease.
    pub writes: u64,
    /// The time at which a process last sent a write.
    pub write_sent_at: u64,
    /// The time at which a replica last sent a read.
    pub read_sent_at: u64,
    /// The end of the last effect of a fault so far, such as a pause or a delayed message.
    pub disturbed_until: u64,
    /// The time until which two leaders are expected, because the holder was cleared.
    pub excused_until: u64,
    /// The token of the cleared holder. The response that elects it may arrive after its successor's.
    pub cleared_token: Option<u64>,
    measured_from: u64,
    longest_gap: u64,
}

impl World {
    /// Creates a world without a Lease, in which no process runs yet.
    pub fn new(rng: Rng64, timers: Timers, ours: usize, theirs: usize) -> Self {
        let slot = |at| Slot {
            process: Process::Dead,
            generation: 0,
            clock: Clock::new(100 * SECOND * (at as u64 + 1), 0),
            timing: Timing::new(&timers.config()).unwrap(),
            is_wrapper: at % 2 == 1,
            paused_until: 0,
            cut_until: 0,
            last_watch_event: 0,
            watched: None,
            timer: 0,
            leads_until: 0,
            ready_until: 0,
        };
        Self {
            timers,
            rng,
            now: 0,
            steps: 0,
            events: BTreeMap::new(),
            scheduled: 0,
            is_traced: setting("SEED").is_some() && setting("LINES").is_some(),
            slots: (0..ours + theirs).map(slot).collect(),
            ours,
            server: Server::new(),
            created_us: 0,
            faults: Faults::default(),
            stalled: Vec::new(),
            epoch: EPOCH,
            omits_uid: false,
            message_fault_permille: 0,
            extra_latency: 0,
            token: 0,
            released: BTreeSet::new(),
            unchanged_version: u64::MAX,
            leaderships: 0,
            writes: 0,
            write_sent_at: 0,
            read_sent_at: 0,
            disturbed_until: 0,
            excused_until: 0,
            cleared_token: None,
            measured_from: 0,
            longest_gap: 0,
        }
    }

    /// Runs for `time`, or stops at the first violation.
    pub fn run_for(&mut self, time: u64) -> Verdict {
        self.run_until(time, |_| false)
    }

    /// Runs until `is_done` returns true, and for at most `time`.
    pub fn run_until(&mut self, time: u64, is_done: impl Fn(&Self) -> bool) -> Verdict {
        let end = self.now + time;
        while !is_done(self) {
            let Some(next) = self.events.first_entry().filter(|next| next.key().0 <= end) else {
                self.now = end;
                break;
            };
            let ((at, _), event) = next.remove_entry();
            (self.now, self.steps) = (at, self.steps + 1);
            self.trace(&event);
            match event {
                Event::Start(slot) => self.start(slot),
                Event::Arrive(message) => self.admit(message),
                Event::Apply(message) => self.apply(&message)?,
                Event::Input(slot, generation, input) if generation == self.slots[slot].generation => {
                    self.feed(slot, input)?;
                    self.check_exclusion()?;
                }
                Event::Input(..) => {}
            }
        }
        Ok(())
    }

    /// Prints a line of the timeline, if `SEED` and `LINES` are set.
    pub fn trace(&self, what: &dyn std::fmt::Debug) {
        if self.is_traced {
            println!("{:>10} µs  {what:?}", self.now);
        }
    }

    /// Returns the slot whose `/readyz` returns 200.
    pub fn leader(&self) -> Option<usize> {
        self.slots.iter().position(|slot| self.now < slot.ready_until)
    }

    /// Returns the token of the other leader that a replica knows.
    pub fn token_seen_by(&self, slot: usize) -> Option<Token> {
        let Process::Redleader(replica) = &self.slots[slot].process else { return None };
        replica.core.leadership().holder?.token
    }

    /// Restarts the measurement of gaps.
    pub fn measure_from_now(&mut self) {
        (self.measured_from, self.longest_gap) = (self.now, 0);
    }

    /// Returns the longest time without a working leader since the measurement began, including a current gap.
    pub fn gap(&self) -> u64 {
        let ready_until = self.slots.iter().map(|slot| slot.ready_until).fold(self.measured_from, u64::max);
        self.longest_gap.max(self.now.saturating_sub(ready_until))
    }

    /// Returns the API server's time.
    pub fn wall(&self) -> u64 {
        self.epoch + self.now
    }

    pub fn is_running(&self, slot: usize) -> bool {
        !matches!(self.slots[slot].process, Process::Dead)
    }

    pub fn kill(&mut self, at: usize) {
        self.set_ready(at, 0);
        let slot = &mut self.slots[at];
        // Only the app of a sidecar outlives its process.
        if slot.is_wrapper || at >= self.ours {
            slot.leads_until = 0;
        }
        (slot.process, slot.generation) = (Process::Dead, slot.generation + 1);
    }

    pub fn start_after(&mut self, slot: usize, delay: u64) {
        self.disturb(self.now + delay);
        self.schedule(self.now + delay, Event::Start(slot));
    }

    pub fn pause(&mut self, slot: usize, time: u64) {
        self.set_ready(slot, 0);
        self.disturb(self.now + time);
        self.slots[slot].paused_until = self.now + time;
        self.input(self.now + time, slot, Input::Timer);
    }

    pub fn partition(&mut self, slot: usize, time: u64) {
        self.disturb(self.now + time);
        self.slots[slot].cut_until = self.now + time;
    }

    /// Loses the replies that are on their way.
    pub fn drop_replies(&mut self) {
        self.events.retain(|_, event| !matches!(event, Event::Input(_, _, Input::Response(..))));
    }

    pub fn request(&mut self, slot: usize, request: Request) {
        self.input(self.now, slot, Input::Request(request));
    }

    pub fn disturb(&mut self, until: u64) {
        self.disturbed_until = self.disturbed_until.max(until);
    }

    pub fn schedule(&mut self, at: u64, event: Event) {
        self.scheduled += 1;
        self.events.insert((at, self.scheduled), event);
    }

    pub fn input(&mut self, at: u64, slot: usize, input: Input) {
        self.schedule(at, Event::Input(slot, self.slots[slot].generation, input));
    }

    /// Returns the arrival time of a message from or to a slot that is sent after `delay`, or `None` if it is lost.
    pub fn arrival(&mut self, slot: usize, mut delay: u64) -> Option<u64> {
        if self.now < self.slots[slot].cut_until || self.rng.permille(self.message_fault_permille) {
            return None;
        }
        if self.rng.permille(self.message_fault_permille) {
            let most = self.rng.pick(&[5, 5, 40]) * SECOND;
            delay += self.rng.between(0, most);
        }
        let at = self.now + delay + self.extra_latency + self.rng.between(500, self.timers.round_trip / 2);
        if delay > 0 {
            self.disturb(at);
        }
        Some(at)
    }

    fn set_ready(&mut self, slot: usize, until: u64) {
        self.longest_gap = self.gap();
        let ready_until = &mut self.slots[slot].ready_until;
        *ready_until = if self.now < until { until } else { self.now.min(*ready_until) };
    }

    fn check_exclusion(&self) -> Verdict {
        let leaders = || (0..self.slots.len()).filter(|at| self.now < self.slots[*at].leads_until);
        // An overlap between two client-go processes is not redleader's failure.
        let is_overlap = leaders().count() > 1 && leaders().any(|at| at < self.ours);
        ensure(!is_overlap || self.now < self.excused_until, || format!("{:?} all believe", Vec::from_iter(leaders())))
    }

    fn start(&mut self, at: usize) {
        let slot = &mut self.slots[at];
        let now = Moment::from_micros(slot.clock.read(self.now));
        let dead_holder =
            if slot.is_wrapper { DeadHolder::Wrapper } else { DeadHolder::Sidecar { min_tenure: slot.timing.ttl() } };
        slot.generation += 1;
        slot.watched = None;
        slot.process = if at < self.ours {
            Process::Redleader(Box::new(Replica::new(at, &slot.timing, dead_holder, now, self.rng.next())))
        } else {
            Process::Go(ClientGo::new(&format!("go-{at}")))
        };
        self.input(self.now, at, Input::Timer);
    }

    fn feed(&mut self, at: usize, input: Input) -> Verdict {
        // Each process knows the server's clock to within a second.
        let wall = self.wall() + at as u64 * SECOND / 5;
        let slot = &mut self.slots[at];

        // A paused process gets its input when it resumes.
        if self.now < slot.paused_until {
            let until = slot.paused_until;
            self.input(until, at, input);
            return Ok(());
        }

        let local_time = slot.clock.read(self.now);
        let now = Moment::from_micros(local_time);
        let (calls, due, ready_until) = match &mut slot.process {
            Process::Dead => return Ok(()),
            Process::Go(peer) => {
                let call = match input {
                    // An error ends the try, as a conflict does.
                    Input::Response(id, response) if id == peer.calls => {
                        peer.handle(local_time, wall, response.unwrap_or(Response::Conflict))
                    }
                    _ => (peer.next_try <= local_time).then(|| peer.begin(local_time)),
                };
                slot.leads_until = slot.clock.when(peer.leads_until);
                (Vec::from_iter(call.map(|call| (peer.calls, call))), Some(peer.next_try), slot.leads_until)
            }
            Process::Redleader(replica) => {
                let was_leading = replica.belief.is_some();
                match input {
                    Input::Timer => {}
                    Input::Timeout(id) if !replica.backend.awaits(id) => return Ok(()),
                    Input::Timeout(id) => replica.backend.handle_response(now, id, Err(Kind::Timeout)),
                    Input::Response(id, it) => replica.backend.handle_response(now, id, it.map(|it| (it, wall))),
                    Input::Change { previous, stored } => replica.handle_change(now, previous.as_deref(), stored),
                    Input::Request(request) => replica.core.handle_request(now, &request),
                }

                let turn = replica.turn(now, &mut self.rng);
                replica.readers.publish(now, replica.belief.as_ref())?;
                let (belief, when) = (replica.belief.as_ref(), |moment: Moment| slot.clock.when(moment.as_micros()));
                // An app relies on the last answer of a dead process until the restarted process leads.
                if was_leading || belief.is_some() {
                    slot.leads_until = belief.map_or(0, |belief| when(belief.deadline));
                }

                // A new leadership needs a larger token (rule 18).
                if let Some(token) = turn.elected {
                    let is_overtaken = token < self.token && self.cleared_token == Some(token);
                    ensure(token > self.token || is_overtaken, || format!("token {token} after token {}", self.token))?;
                    (self.token, self.leaderships) = (token.max(self.token), self.leaderships + 1);
                }

                self.released.extend(turn.released);
                let ready_until = belief.filter(|it| it.over(now).is_none()).map_or(0, |it| when(it.work_until));
                (turn.calls, replica.poll_timeout().map(Moment::as_micros), ready_until)
            }
        };

        // An unchanged timer is already scheduled.
        let due = due.map(|due| slot.clock.when(due).max(self.now + 1));
        if let Some(due) = due.filter(|due| std::mem::replace(&mut slot.timer, *due) != *due) {
            self.input(due, at, Input::Timer);
        }

        self.set_ready(at, ready_until);
        calls.into_iter().for_each(|(id, call)| self.send(at, id, call));
        Ok(())
    }

    fn send(&mut self, slot: usize, id: u64, call: Call) {
        if call != Call::Read {
            self.write_sent_at = self.now;
        }
        if slot < self.ours && call == Call::Read {
            self.read_sent_at = self.now;
        }
        if slot < self.ours {
            let timeout = micros(self.slots[slot].timing.node_timeout()) * 18 / 10;
            self.input(self.now + timeout, slot, Input::Timeout(id));
        }
        if let Some(at) = self.arrival(slot, 0) {
            self.schedule(at, Event::Arrive(Message { slot, generation: self.slots[slot].generation, id, call }));
        }
    }
}
