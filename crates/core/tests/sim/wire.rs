//! The simulated network: connections, message delivery, and the execution of requests on servers.

use std::time::Duration;

use redleader_core::link::{Peer, Response};
use redleader_core::name::Owner;
use redleader_core::reply::{Ended, Kind, NodeIndex, Operation, Outcome, RunId, Token};

use crate::candidate::Candidate;
use crate::event::{Event, Message, ProcessId};
use crate::profile::{Profile, micros};
use crate::world::World;
use test_model::node::{Applied, apply};

/// The number of one-way trips to connect, including the handshake.
pub const CONNECT: u64 = 4;

/// An index into the world's wires.
pub type WireId = usize;

/// The metadata that a link stores with a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Tag {
    pub serial: u64,
    /// True if the script's full text is sent, so that the server need not have it cached.
    pub is_full_script: bool,
}

/// One connection. Messages arrive in order, and none arrives after the first loss.
pub struct Wire {
    pub server: usize,
    pub epoch: u32,
    /// The run of the server when the connection was made.
    run: RunId,
    pub opened: u64,
    up_last: u64,
    pub down_last: u64,
    is_up_dead: bool,
    pub is_down_dead: bool,
}

/// The partitions and the delay between one candidate and one server.
#[derive(Clone, Copy, Debug, Default)]
pub struct Path {
    pub cut_up: bool,
    pub cut_down: bool,
    pub trip: u64,
}

enum Direction {
    Up,
    Down,
}

impl World {
    pub fn send(&mut self, slot: usize, node: NodeIndex, wire: WireId, what: Operation, tag: Tag) {
        let from = self.process_id(slot);
        let message = Message { from, node, wire, tag, sent: self.clock_now(slot), what, is_same_server: true };
        self.inject_other_lock_traffic(from, node, wire);
        if let Some(at) = self.travel(slot, wire, Direction::Up) {
            self.schedule(at, Event::Arrive(Box::new(message)));
        } else if self.trace.is_on() {
            self.note(&format!("candidate {slot}: lost on its way: {:?}", message.what));
        }
    }

    /// Returns the arrival time of a message that is sent now, or `None` if it is lost.
    fn travel(&mut self, slot: usize, wire: WireId, direction: Direction) -> Option<u64> {
        let server = self.wires[wire].server;
        let path = self.paths[slot][server];
        let is_fault_period = self.is_fault_period_at(server);
        let node_timeout = micros(self.profile.node_timeout);
        let late = self.profile.max_late;
        let is_cut = match direction {
            Direction::Up => path.cut_up,
            Direction::Down => path.cut_down,
        };

        // A partition loses or delays every message, and other faults affect only some.
        let mut delay = self.net.between(path.trip / 2, path.trip);
        let mut is_lost = false;
        if is_cut {
            is_lost = self.net.permille(700) || self.scripted.is_some();
            delay += self.net.between(0, late);
        } else if is_fault_period {
            let roll = self.net.between(0, 999);
            let Profile { lost, late: late_permille, slow, .. } = self.profile;
            if roll < lost {
                is_lost = true;
            } else if roll < lost + late_permille {
                delay += self.net.between(0, late);
            } else if roll < lost + late_permille + slow {
                delay += self.net.between(0, 2 * node_timeout);
            }
        }

        // As in TCP, no message arrives after a lost one, and none overtakes another.
        let now = self.now;
        let wire = &mut self.wires[wire];
        let (is_dead, last) = match direction {
            Direction::Up => (&mut wire.is_up_dead, &mut wire.up_last),
            Direction::Down => (&mut wire.is_down_dead, &mut wire.down_last),
        };
        *is_dead |= is_lost;
        if *is_dead {
            return None;
        }
        *last = (now + delay).max(*last + 1);
        Some(*last)
    }

    pub fn arrive(&mut self, message: Message) {
        let Wire { server, epoch, .. } = self.wires[message.wire];
        let slot = message.from.slot;
        let node = message.node;
        let target = &mut self.servers[server];

        // A hung server keeps its connections, and runs their requests when it continues.
        if target.is_hung && target.epoch == epoch && target.is_up {
            target.waiting.push(Event::Arrive(Box::new(message)));
            return;
        }

        // The connection has ended with its server run. The client learns that only if the reset can reach it.
        if !target.is_up || target.epoch != epoch {
            let is_silent = target.is_blackholed || self.paths[slot][server].cut_down;
            if !is_silent {
                let at = self.now + self.paths[slot][server].trip;
                self.schedule(at, Event::Closed(message.from, node, message.wire));
            }
            return;
        }

        // A script that is not cached gets NOSCRIPT, and has no effect.
        let script = script_bit(&message.what);
        if !message.tag.is_full_script && target.cached_scripts & script != script {
            return self.send_back(message, None);
        }
        target.cached_scripts |= script;

        // A request takes effect even if its sender has died or no longer waits for it.
        self.steps += 1;
        let awaited = self.is_alive(message.from)
            && self.candidates[slot]
                .process
                .as_ref()
                .is_some_and(|process| process.links[node].awaited().any(|tag| tag.serial == message.tag.serial));
        if !awaited {
            self.count("late effects");
        }

        let time = self.node_time(server);
        let list = std::mem::take(&mut self.candidates[slot].list_text);
        let before = self.servers[server].state.lock.clone();
        let (mut outcome, published) = self.apply(&message, time, &list);
        self.candidates[slot].list_text = list;

        // The node's model has no channels, so the world counts the subscribers.
        if let Outcome::Survey { subscribers, .. } = &mut outcome {
            let listens = |candidate: &&Candidate| candidate.process.is_some() && candidate.list.contains(&server);
            *subscribers = Some(self.candidates.iter().filter(listens).count() as u64);
        }

        if self.trace.is_on() {
            let late = if awaited { "" } else { " (late)" };
            self.note(&format!("server {server} is asked by candidate {slot}{late}: {:?}: {outcome:?}", message.what));
        }
        self.check_applied(server, &message, &outcome);
        self.check_others_key(server, &message, before);

        if published {
            self.publish_wake(server);
        }
        self.send_back(message, Some(outcome));
    }

    /// Runs a script. If it may not call INFO, it uses the server run that the client passes (rule 2).
    fn apply(&mut self, message: &Message, time: u64, list: &str) -> Applied {
        let Wire { server, run: known_run, .. } = self.wires[message.wire];
        let run = self.servers[server].state.run;
        // A failover may occur between the check that permits writing the marker and the script that writes it.
        let may_mark = run == known_run || self.net.permille(100);
        let target = &mut self.servers[server].state;
        if self.profile.passes_run_id {
            (target.run, target.may_mark) = (known_run, may_mark);
        }
        let applied = apply(target, time, list, &message.what);
        (target.run, target.may_mark) = (run, true);
        applied
    }

    /// Returns true if the INFO calls before and after a script reveal that the server was replaced.
    fn is_replaced(&self, message: &Message) -> bool {
        let Wire { server, run, .. } = self.wires[message.wire];
        self.profile.passes_run_id
            && self.servers[server].state.run != run
            && !matches!(message.what, Operation::Release { .. } | Operation::Survey)
    }

    /// Applies a late release from a process that has exited.
    pub fn burn(&mut self, server: usize, token: Token) {
        if !self.servers[server].is_up || self.servers[server].is_hung {
            return;
        }
        let owner = Owner::found(&format!("gone:{:022}", self.net.next() >> 1));
        let time = self.node_time(server);
        let what = Operation::Release { owner, token, ended: Ended::Aborted, successor: None };
        let _ = apply(&mut self.servers[server].state, time, "", &what);
        self.count("late releases of others");
        self.high_token = self.high_token.max(token);
        self.note(&format!("server {server} burns token {token} for somebody"));
    }

    fn send_back(&mut self, mut message: Message, outcome: Option<Outcome>) {
        message.is_same_server = !self.is_replaced(&message);
        if let Some(at) = self.travel(message.from.slot, message.wire, Direction::Down) {
            self.schedule(at, Event::Answer(Box::new(message), outcome));
        }
    }

    pub fn answer(&mut self, message: &Message, outcome: Option<Outcome>) {
        if let Some(outcome) = &outcome {
            self.record_grant(message, outcome);
        }
        let response = outcome.map_or(Response::Again(Tag { is_full_script: true, ..message.tag }), Response::Done);
        self.with_link(message.from.slot, message.node, |link, now| {
            link.handle_answer(now, message.wire, response, message.is_same_server);
        });
    }

    fn publish_wake(&mut self, server: usize) {
        for slot in 0..self.candidates.len() {
            let candidate = &self.candidates[slot];
            let is_lost = self.paths[slot][server].cut_down
                || self.is_fault_period_at(server) && self.net.permille(self.profile.wake_lost);
            if candidate.process.is_some() && candidate.list.contains(&server) && !is_lost {
                let at = self.now + self.net.between(0, 2 * self.paths[slot][server].trip);
                let id = self.process_id(slot);
                self.schedule(at, Event::Wake(id));
            }
        }
    }

    pub fn dial(&mut self, slot: usize, node: NodeIndex) {
        let id = self.process_id(slot);
        let server = self.candidates[slot].targets[node];
        let (path, target) = (self.paths[slot][server], &self.servers[server]);
        let timeout = self.candidates[slot].process.as_ref().map_or(0, |process| micros(process.connect_timeout));
        let is_silent = path.cut_up || path.cut_down || target.is_hung || target.is_blackholed;
        let (duration, failed) = match (is_silent, target.is_up) {
            (true, _) => (timeout, Some(Kind::Timeout)),
            (false, false) => (2 * path.trip, Some(Kind::Connect)),
            (false, true) => (CONNECT * path.trip, None),
        };
        self.schedule(self.now + duration, Event::Dialled(id, node, failed));
    }

    pub fn dialled(&mut self, id: ProcessId, node: NodeIndex, failed: Option<Kind>) {
        let server = self.candidates[id.slot].targets[node];
        let target = &self.servers[server];
        if let Some(kind) = failed.or((!target.is_up).then_some(Kind::Connect)) {
            return self.with_link(id.slot, node, |link, now| link.handle_dial_failed(now, kind));
        }
        let (wire, epoch, run) = (self.wires.len(), target.epoch, target.state.run);
        self.wires.push(Wire {
            server,
            epoch,
            run,
            opened: self.now,
            up_last: self.now,
            down_last: self.now,
            is_up_dead: false,
            is_down_dead: false,
        });
        if let Some(process) = &mut self.candidates[id.slot].process {
            process.wires.push((node, wire));
        }
        let trip = Duration::from_micros(2 * self.paths[id.slot][server].trip);
        let peer = Peer { run, replid: (server as u64) << 32 | u64::from(epoch), evicts: false, unfit: None, trip };
        self.with_link(id.slot, node, |link, now| _ = link.handle_connected(now, wire, peer));
    }
}

/// Returns the script's bit in `cached_scripts`. A server caches each script separately.
fn script_bit(what: &Operation) -> u8 {
    match what {
        Operation::Check { .. } => 1,
        Operation::Observe { .. } => 2,
        Operation::Acquire(_) => 4,
        Operation::Extend(_) => 8,
        Operation::Release { .. } => 16,
        Operation::Survey | Operation::Plain(_) => 0,
    }
}
