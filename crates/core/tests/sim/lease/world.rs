//! Replicas and client-go contend for one Lease, with separate clocks and a network that drops and delays messages.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use redleader_core::DeadHolder;
use redleader_core::cas::{Call, Entry, Response, Stored};
use redleader_core::event::StepDown;
use redleader_core::moment::Moment;
use redleader_core::name::Owner;
use redleader_core::reply::Token;
use redleader_core::request::Request;
use redleader_core::timing::{Timing, TimingConfig};

use super::SECOND;
use super::client_go::{ClientGo, compared_fields};
use super::replica::{Replica, identity};
use test_model::api_server::{Object, Rejection, Server};
use test_model::clock::Clock;
use test_model::rng::Rng64;

/// The end of fault injection. There must be a leader at `END`.
const FAULTS_END: u64 = 600 * SECOND;
const END: u64 = FAULTS_END + 120 * SECOND;
const EPOCH: u64 = 1_700_000_000 * SECOND;
/// The time that a leader on a fast network needs to notice a cleared Lease: a watch, an extend, a conflict and a read.
const NOTICED_WITHIN: u64 = SECOND / 4;

/// The contenders and faults of a world.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// Only redleader contends, and the Lease is occasionally deleted.
    Alone,
    /// Client-go contends too.
    Mixed,
    /// The only fault is a cleared holder, as caused by the late release of client-go v0.34 to v0.37.
    Cleared,
}

enum Process {
    Redleader(Box<Replica>),
    Go(ClientGo),
    Dead,
}

struct Slot {
    process: Process,
    generation: u64,
    clock: Clock,
    paused_until: u64,
    cut_until: u64,
    /// The arrival time of the last watch event, which keeps the events in order.
    last_watch_event: u64,
    timer: u64,
    /// The time until which the work or app relies on the leadership.
    leads_until: u64,
}

enum Event {
    Fault,
    Start(usize),
    /// A call arrives at the server. The fields are the slot, its generation, the call's id and the call.
    Call(usize, u64, u64, Call),
    Input(usize, u64, Input),
}

enum Input {
    Timer,
    Response(u64, Response),
    Change(Option<Stored>),
    Request(Request),
}

pub struct World {
    kind: Kind,
    /// True for the mutant whose PUT omits the uid.
    pub omits_uid: bool,
    rng: Rng64,
    timing: Timing,
    /// The share of lost messages, in thousandths. The same share is delayed.
    message_fault_permille: u64,
    pub now: u64,
    pub steps: u64,
    events: BTreeMap<(u64, u64), Event>,
    scheduled: u64,
    server: Server<Entry>,
    slots: Vec<Slot>,
    ours: usize,
    token: Token,
    released: BTreeSet<Owner>,
    cleared_at: u64,
    pub leaderships: u64,
}

type Verdict = Result<(), String>;

impl World {
    pub fn new(seed: u64) -> Self {
        let mut rng = Rng64::new(seed);
        let kind = rng.pick(&[Kind::Alone, Kind::Alone, Kind::Mixed, Kind::Mixed, Kind::Cleared]);
        let config = TimingConfig::with_ttl(Duration::from_secs(rng.pick(&[5, 15, 15]))).for_lease();
        let (ours, theirs) = (rng.between(2, 4), if kind == Kind::Alone { 0 } else { rng.between(1, 2) });
        let slot = |_| Slot {
            process: Process::Dead,
            generation: 0,
            clock: Clock::new(rng.between(100, 1000) * SECOND, rng.pick(&[-45_000, 0, 45_000])),
            paused_until: 0,
            cut_until: 0,
            last_watch_event: 0,
            timer: 0,
            leads_until: 0,
        };
        Self {
            kind,
            omits_uid: false,
            slots: (0..ours + theirs).map(slot).collect(),
            message_fault_permille: if kind == Kind::Cleared { 0 } else { rng.pick(&[0, 20, 150]) },
            rng,
            timing: Timing::new(&config).unwrap(),
            now: 0,
            steps: 0,
            events: BTreeMap::new(),
            scheduled: 0,
            server: Server::new(),
            ours: usize::try_from(ours).unwrap(),
            token: 0,
            released: BTreeSet::new(),
            cleared_at: 0,
            leaderships: 0,
        }
    }

    /// Runs the whole history, or stops at the first violation.
    pub fn run(&mut self) -> Verdict {
        (0..self.slots.len()).for_each(|slot| self.restart(slot));
        self.schedule(0, Event::Fault);
        while let Some(((at, _), event)) = self.events.pop_first().filter(|((at, _), _)| *at < END) {
            (self.now, self.steps) = (at, self.steps + 1);
            match event {
                Event::Fault => self.fault(),
                Event::Start(slot) => self.start(slot),
                Event::Call(slot, generation, id, call) => self.serve(slot, generation, id, call)?,
                Event::Input(slot, generation, input) if generation == self.slots[slot].generation => {
                    self.feed(slot, input)?
                }
                Event::Input(..) => {}
            }
            self.check_exclusion()?;
        }
        ensure(self.leader().is_some(), || "no leader, though nothing has been wrong for long".to_owned())
    }

    fn schedule(&mut self, at: u64, event: Event) {
        self.scheduled += 1;
        self.events.insert((at, self.scheduled), event);
    }

    fn input(&mut self, at: u64, slot: usize, input: Input) {
        self.schedule(at, Event::Input(slot, self.slots[slot].generation, input));
    }

    /// Returns the arrival time of a message from or to a slot, or `None` if it is lost.
    fn arrival(&mut self, slot: usize) -> Option<u64> {
        let message_fault_permille = if self.now < FAULTS_END { self.message_fault_permille } else { 0 };
        let most =
            if self.rng.permille(message_fault_permille) { self.rng.pick(&[5, 5, 40]) * SECOND } else { SECOND / 50 };
        let is_lost = self.now < self.slots[slot].cut_until || self.rng.permille(message_fault_permille);
        (!is_lost).then(|| self.now + self.rng.between(500, most))
    }

    fn leader(&self) -> Option<usize> {
        self.slots.iter().position(|slot| self.now < slot.leads_until)
    }

    fn check_exclusion(&self) -> Verdict {
        let leaders: Vec<_> = (0..self.slots.len()).filter(|at| self.now < self.slots[*at].leads_until).collect();
        // An overlap between two client-go processes is not redleader's failure.
        let is_overlap = leaders.len() > 1 && leaders[0] < self.ours;
        ensure(!is_overlap || self.now < self.cleared_at + NOTICED_WITHIN, || format!("{leaders:?} all believe"))
    }

    fn restart(&mut self, slot: usize) {
        // Only the app of a sidecar outlives its process.
        if slot % 2 == 1 || slot >= self.ours {
            self.slots[slot].leads_until = 0;
        }
        (self.slots[slot].process, self.slots[slot].generation) = (Process::Dead, self.slots[slot].generation + 1);
        let at = self.now + self.rng.between(1, 3) * self.rng.pick(&[SECOND / 10, SECOND, 10 * SECOND]);
        self.schedule(at, Event::Start(slot));
    }

    fn start(&mut self, slot: usize) {
        let now = Moment::from_micros(self.slots[slot].clock.read(self.now));
        let dead_holder =
            if slot % 2 == 1 { DeadHolder::Wrapper } else { DeadHolder::Sidecar { min_tenure: self.timing.ttl() } };
        self.slots[slot].process = if slot < self.ours {
            Process::Redleader(Box::new(Replica::new(slot, &self.timing, dead_holder, now, self.rng.next())))
        } else {
            Process::Go(ClientGo::new(&format!("go-{slot}")))
        };
        self.input(self.now, slot, Input::Timer);
    }

    fn fault(&mut self) {
        let next = self.now + self.rng.between(1, 20 * SECOND);
        if next < FAULTS_END {
            self.schedule(next, Event::Fault);
        }
        let anyone = self.rng.index(self.slots.len());
        let slot = self.leader().filter(|_| self.rng.permille(700)).unwrap_or(anyone);
        let (until, cooldown) = (self.now + self.rng.between(1, 25 * SECOND), Duration::from_secs(5));
        match self.rng.between(0, 7) {
            _ if self.kind == Kind::Cleared => self.clear(),
            0 | 1 => self.slots[slot].cut_until = until,
            // Only our replicas are paused: client-go still considers itself the leader after a pause of any length.
            2 if slot < self.ours => self.slots[slot].paused_until = until,
            3 if !matches!(self.slots[slot].process, Process::Dead) => self.restart(slot),
            4 => self.input(self.now, slot, Input::Request(Request::Resign { reason: StepDown::Resign, cooldown })),
            5 => self.input(self.now, slot, Input::Request(Request::HandOver { to: identity(anyone), cooldown })),
            6 | 7 if self.kind == Kind::Alone && self.server.delete().is_ok() => self.recreate(),
            _ => {}
        }
    }

    /// Notifies the watches of a deletion, which a GitOps tool sometimes follows with an empty Lease.
    fn recreate(&mut self) {
        self.notify_watches();
        if self.rng.permille(300) {
            let blank = Entry { holder: None, duration: Duration::from_secs(15), token: 0, renewed_us: 0 };
            self.server.create(blank).unwrap();
            self.notify_watches();
        }
    }

    fn clear(&mut self) {
        let Some(Object { uid, version, content }) = self.server.get().ok() else { return };
        // Skip a client-go holder, which would keep leading for 10 s.
        if content.holder.as_ref().is_some_and(|holder| holder.identity().is_some()) {
            self.server.replace(Some(uid), version, Entry { holder: None, ..content }).unwrap();
            self.cleared_at = self.now;
            self.notify_watches();
        }
    }

    fn notify_watches(&mut self) {
        for slot in 0..self.ours {
            let Some(at) = self.arrival(slot) else { continue };
            self.slots[slot].last_watch_event = self.slots[slot].last_watch_event.max(at);
            self.input(self.slots[slot].last_watch_event, slot, Input::Change(self.server.get().ok().map(stored)));
        }
    }

    fn serve(&mut self, slot: usize, generation: u64, id: u64, call: Call) -> Verdict {
        let before = self.server.get().ok();
        let result = match call {
            Call::Read => self.server.get(),
            Call::Create(entry) => self.server.create(entry),
            Call::Replace(version, entry) => {
                let (uid, version) = version.split_once('/').unwrap();
                self.server.replace(uid.parse().ok().filter(|_| !self.omits_uid), version.parse().unwrap(), entry)
            }
        };
        if let Some(Object { content, .. }) = self.server.get().ok().filter(|after| before.as_ref() != Some(after)) {
            let is_space_or_invisible =
                slot < self.ours && before.is_some_and(|it| compared_fields(&it.content) == compared_fields(&content));
            ensure(!is_space_or_invisible, || format!("client-go cannot see the write of {content:?}"))?;
            let again = content.holder.filter(|holder| self.released.contains(holder) && !self.omits_uid);
            ensure(again.is_none(), || format!("the Lease has {again:?} again after its release"))?;
            self.notify_watches();
        }
        let response = match result {
            Ok(object) => Response::Found(stored(object)),
            Err(Rejection::Missing) => Response::Missing,
            Err(Rejection::Conflict) => Response::Conflict,
        };
        if let Some(at) = self.arrival(slot) {
            self.schedule(at, Event::Input(slot, generation, Input::Response(id, response)));
        }
        Ok(())
    }

    fn feed(&mut self, at: usize, input: Input) -> Verdict {
        let slot = &mut self.slots[at];
        if self.now < slot.paused_until {
            let until = slot.paused_until;
            self.input(until, at, input);
            return Ok(());
        }
        // Each process knows the server's clock to within a second.
        let (local_time, wall) = (slot.clock.read(self.now), EPOCH + self.now + at as u64 * SECOND / 5);
        let now = Moment::from_micros(local_time);
        let (calls, due) = match &mut slot.process {
            Process::Dead => return Ok(()),
            Process::Go(peer) => {
                let call = match input {
                    Input::Response(id, response) if id == peer.calls => peer.handle(local_time, wall, response),
                    _ => (peer.next_try <= local_time).then(|| peer.begin(local_time)),
                };
                slot.leads_until = slot.clock.when(peer.leads_until);
                (Vec::from_iter(call.map(|call| (peer.calls, call))), Some(peer.next_try))
            }
            Process::Redleader(replica) => {
                let was_leading = replica.core.leadership().belief.is_some();
                match input {
                    Input::Timer => {}
                    Input::Response(id, response) => replica.backend.handle_response(now, id, Ok((response, wall))),
                    Input::Change(stored) => replica.backend.handle_change(now, stored),
                    Input::Request(request) => replica.core.handle_request(now, &request),
                }
                let turn = replica.turn(now, &mut self.rng);
                let belief = replica.core.leadership().belief;
                // An app relies on the last answer of a dead process until the restarted process leads.
                if was_leading || belief.is_some() {
                    slot.leads_until = belief.map_or(0, |belief| slot.clock.when(belief.deadline.as_micros()));
                }
                if let Some(token) = turn.elected {
                    ensure(token > self.token, || format!("token {token} after token {}", self.token))?;
                    (self.token, self.leaderships) = (token, self.leaderships + 1);
                }
                self.released.extend(turn.released);
                (turn.calls, replica.poll_timeout().map(Moment::as_micros))
            }
        };
        let (generation, due) = (slot.generation, due.map(|due| slot.clock.when(due).max(self.now + 1)));
        if let Some(due) = due.filter(|due| std::mem::replace(&mut slot.timer, *due) != *due) {
            self.input(due, at, Input::Timer);
        }
        for (id, call) in calls {
            if let Some(arrival) = self.arrival(at) {
                self.schedule(arrival, Event::Call(at, generation, id, call));
            }
        }
        Ok(())
    }
}

fn stored(Object { uid, version, content }: Object<Entry>) -> Stored {
    Stored { object: uid.to_string().into(), version: format!("{uid}/{version}").into(), entry: content }
}

fn ensure(holds: bool, message: impl FnOnce() -> String) -> Verdict {
    if holds { Ok(()) } else { Err(message()) }
}
