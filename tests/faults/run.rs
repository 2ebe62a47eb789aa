//! Runs one schedule with real processes, and evaluates the result.

use std::path::PathBuf;
use std::time::Duration;

use crate::inject::{Undo, heal, inject_into_candidate, inject_into_nodes, inject_into_paths};
use crate::kind::{Kind, NodeFault};
use crate::schedule::{Fault, Schedule, millis};
use crate::verdict::{Scope, Span, Verdict, Window, late, leaderless, longest, required, wrongly_ready};
use crate::world::{PATIENCE, Slot, State, World};
use test_support::{Checker, Replica, Sample, Track, boot_ms, count_proofs, let_time_pass, record_violation};

/// The time at the end of a run during which there must be a leader.
const STABLE_TAIL: Duration = Duration::from_millis(300);

/// The record of one finished schedule.
pub struct Run {
    /// The planned faults.
    pub schedule: Schedule,
    /// The injected faults, in order of their start.
    pub events: Vec<Event>,
    /// The results of the checks.
    pub verdict: Verdict,
    /// Every process.
    pub processes: Vec<Replica>,
    began: u64,
}

/// An injected fault. Times are milliseconds of boot time.
#[derive(Debug)]
pub struct Event {
    /// The kind of fault. `None` for the start of the run, and for a fault that never took effect.
    pub kind: Option<Kind>,
    from: u64,
    to: u64,
    scope: Scope,
    text: String,
}

impl Run {
    /// Runs a schedule.
    pub fn of(schedule: Schedule, program: PathBuf, lock: String) -> Self {
        let mut world = World::start(&schedule, program, lock);
        let began = boot_ms();
        world.wait_leader();

        // The start counts as a fault, because a new lock has no leader until its quarantine ends.
        let start = Event { kind: None, from: began, to: began, scope: Scope::All, text: "start".to_owned() };
        let mut events = vec![start];
        play(&schedule, &mut world, &mut events);

        // Run on until no fault explains a missing leader any more.
        let aftermath = millis(schedule.aftermath());
        let explained_until = events.iter().map(|event| event.to + aftermath).max().unwrap_or(0);
        let left = Duration::from_millis(explained_until.saturating_sub(boot_ms()));
        let_time_pass("a leader is elected and stays", left + STABLE_TAIL);
        let ended = boot_ms();

        // Ending the world stops every process, so the exits are checked first.
        let mut faults = unexpected_exits(&world);
        let (samples, processes) = world.end();
        let tracks: Vec<Track> = processes.iter().map(Replica::track).collect();
        let report = Checker::observe(&tracks);

        let mut wrong_responses = 0;
        for ((process, track), samples) in processes.iter().zip(&tracks).zip(&samples) {
            let wrong = wrongly_ready(samples, track, process.killed_at());
            if !wrong.is_empty() {
                wrong_responses += wrong.len();
                faults.push(format!("{} was ready and did not lead: {wrong:?} µs", track.who));
            }
        }

        let stalls = host_stalls(&samples, &schedule, &events);
        let windows = explained_windows(&events, &stalls, aftermath);
        let required = required((began, ended), &windows, schedule.nodes.len(), schedule.candidates.len());

        let verdict = Verdict {
            metered_overlaps: count_proofs(&samples),
            ready: samples.iter().flatten().filter(|sample| sample.ready).count(),
            unexplained: longest(&leaderless(&required, &report.terms)),
            late: stalls,
            required: required.iter().map(|(from, to)| to - from).sum(),
            report,
            wrongly_ready: wrong_responses,
            faults,
        };
        Self { schedule, events, verdict, processes, began }
    }

    /// Returns the failures that a busy host cannot explain, and records those that are safety violations.
    pub fn check(&self) -> Vec<String> {
        let Verdict { report, metered_overlaps, faults, wrongly_ready, .. } = &self.verdict;

        let mut violations = Vec::new();
        if !report.overlaps.is_empty() {
            violations.push(format!("two leaders: {:?}", report.overlaps));
        }
        if !report.tokens_increase {
            violations.push("a token did not grow".to_owned());
        }
        if *metered_overlaps > 0 {
            violations.push(format!("/readyz of two was 200 at once, {metered_overlaps} times"));
        }
        if *wrongly_ready > 0 {
            violations.push(format!("/readyz was 200 outside a leadership, {wrongly_ready} times"));
        }

        for violation in &violations {
            record_violation(&format!("SEED={}: {violation}", self.schedule.seed));
        }
        [violations, faults.clone()].concat()
    }

    /// Describes the longest leaderless gap that no fault explains, if it is longer than an election.
    pub fn unexplained(&self) -> Option<String> {
        let (from, to) = self.verdict.unexplained?;
        let took = to - from;
        if took <= millis(self.schedule.acquisition_time()) {
            return None;
        }

        let from = self.since_start(from);
        let to = self.since_start(to);
        Some(format!("nobody led from {from} to {to}, {took} ms, and no fault is the reason"))
    }

    /// Formats the configuration, and a timeline of faults and leaderships.
    pub fn timeline(&self) -> String {
        let mut entries: Vec<(u64, String)> = Vec::new();
        let mut add = |from: u64, to: Option<u64>, text: String| {
            let from = self.since_start(from);
            let to = to.map_or_else(String::new, |to| self.since_start(to).to_string());
            entries.push((from, format!("{from:>6} to {to:>6}  {text}")));
        };

        for event in &self.events {
            let name = event.kind.map(|kind| format!("{kind:?}")).unwrap_or_default();
            add(event.from, Some(event.to), format!("{name} {}", event.text));
        }
        for term in &self.verdict.report.terms {
            add(term.start, term.end, format!("{} leads, token {}", term.who, term.token));
        }
        for (from, to) in &self.verdict.late {
            add(*from, Some(*to), "the host is late".to_owned());
        }
        entries.sort();

        let Schedule { seed, ttl, nodes, candidates, .. } = &self.schedule;
        let mut lines = vec![
            format!("SEED={seed} ttl {} ms, paths that can be disturbed: {candidates:?}", ttl.as_millis()),
            format!("nodes {nodes:?}"),
        ];
        lines.extend(entries.into_iter().map(|(_, line)| line));
        lines.join("\n")
    }

    /// Merges the logs of all processes, with the milliseconds since the start.
    pub fn logs(&self) -> String {
        let mut lines: Vec<(u64, String)> = Vec::new();
        for process in &self.processes {
            for line in process.process().stderr() {
                let at = self.since_start(line.boot_ms);
                lines.push((at, format!("{at:>6} {} {}", process.identity(), line.text)));
            }
        }

        lines.sort_by_key(|(at, _)| *at);
        lines.into_iter().map(|(_, line)| line + "\n").collect()
    }

    fn since_start(&self, boot_ms: u64) -> u64 {
        boot_ms.saturating_sub(self.began)
    }
}

/// The start or the end of a scheduled fault.
struct Edge {
    /// Milliseconds since the schedule began.
    at: u64,
    action: Action,
    /// The fault's index in the schedule.
    fault: usize,
}

/// The actions on a fault, in the order in which they run at equal times.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Action {
    /// Injects a fault without a duration, which must precede its own healing.
    InjectInstantaneous,
    Heal,
    /// Injects a lasting fault, after the old ones have healed.
    Inject,
}

/// A fault that is in effect.
struct Running {
    /// The index of the fault's event.
    event: usize,
    undo: Undo,
}

/// The result of injecting a fault.
struct Injection {
    undo: Undo,
    scope: Scope,
    /// A description of the fault's target.
    target: String,
}

/// Returns the starts and ends of a schedule's faults, in the order in which they run.
fn edges(schedule: &Schedule) -> Vec<Edge> {
    let mut edges = Vec::new();
    for (index, fault) in schedule.faults.iter().enumerate() {
        let inject = if fault.lasts == 0 { Action::InjectInstantaneous } else { Action::Inject };
        edges.push(Edge { at: fault.at, action: inject, fault: index });
        edges.push(Edge { at: fault.at + fault.lasts, action: Action::Heal, fault: index });
    }

    edges.sort_by_key(|edge| (edge.at, edge.action));
    edges
}

/// Injects and heals the faults at their scheduled times.
fn play(schedule: &Schedule, world: &mut World, events: &mut Vec<Event>) {
    let edges = edges(schedule);
    let began = boot_ms();
    let mut running: Vec<Option<Running>> = schedule.faults.iter().map(|_| None).collect();

    for edge in edges {
        let left = (began + edge.at).saturating_sub(boot_ms());
        let_time_pass("until the next fault starts or ends", Duration::from_millis(left));

        match edge.action {
            Action::Inject | Action::InjectInstantaneous => {
                let fault = &schedule.faults[edge.fault];
                let from = boot_ms();
                let Some(Injection { undo, scope, target }) = inject(world, fault) else { continue };

                running[edge.fault] = Some(Running { event: events.len(), undo });
                events.push(Event { kind: Some(fault.kind), from, to: boot_ms(), scope, text: target });
            }
            Action::Heal => {
                let Some(Running { event, undo }) = running[edge.fault].take() else { continue };
                let event = &mut events[event];

                let had_effect = heal(world, undo);
                if !had_effect {
                    event.text.push_str(": no message was held");
                    event.kind = None;
                }
                event.to = boot_ms();
            }
        }
    }
}

/// Injects a fault. Returns `None` if there is no eligible target.
fn inject(world: &mut World, fault: &Fault) -> Option<Injection> {
    let leader = world.leader();
    // A fault of a standby only affects that standby.
    let scope_of = |slot: usize, if_it_leads: Scope| match leader {
        Some(leader) if leader != slot => Scope::Candidate(slot),
        Some(_) | None => if_it_leads,
    };

    match fault.kind {
        Kind::Candidate(kind) => {
            let slot = choose(world, fault, leader, |slot| slot.state == State::Running)?;
            let target = world.at(slot).identity().to_owned();
            let undo = inject_into_candidate(world, fault, kind, slot);
            Some(Injection { undo, scope: scope_of(slot, Scope::All), target })
        }
        Kind::Node(kind) => {
            // A flushed script is sent again, and a clock step within the margin is tolerated.
            let is_harmless = matches!(kind, NodeFault::ScriptsFlushed | NodeFault::ClockNudged);
            let scope = if is_harmless { Scope::Nothing } else { Scope::Nodes(fault.nodes.clone()) };
            let undo = inject_into_nodes(world, fault, kind);
            Some(Injection { undo, scope, target: format!("{:?}", fault.nodes) })
        }
        Kind::Path(kind) => {
            let slot = choose(world, fault, leader, |slot| !slot.paths.is_empty() && !slot.has_path_fault)?;
            let target = format!("{} to {:?}, {}", world.at(slot).identity(), fault.nodes, fault.amount);
            let undo = inject_into_paths(world, fault, kind, slot);
            Some(Injection { undo, scope: scope_of(slot, Scope::Nodes(fault.nodes.clone())), target })
        }
    }
}

/// Chooses the target slot: the leader if the fault asks for it, otherwise the first eligible slot from the drawn one
/// on.
fn choose(world: &World, fault: &Fault, leader: Option<usize>, is_eligible: impl Fn(&Slot) -> bool) -> Option<usize> {
    let preferred = if fault.leader { leader } else { None };
    let count = world.slots.len();
    let from_the_drawn_slot = (0..count).map(|next| (fault.slot + next) % count);

    preferred.into_iter().chain(from_the_drawn_slot).find(|slot| is_eligible(&world.slots[*slot]))
}

/// Returns the periods in which a fault or a host stall can explain a missing leader.
fn explained_windows(events: &[Event], stalls: &[Span], aftermath: u64) -> Vec<Window> {
    let mut windows = Vec::new();
    for event in events {
        windows.push(Window { from: event.from, to: event.to + aftermath, scope: event.scope.clone() });
    }
    for (from, to) in stalls {
        windows.push(Window { from: *from, to: *to + aftermath, scope: Scope::All });
    }
    windows
}

/// Returns the host stalls that exceed half the node timeout, except those during a fault of a candidate.
fn host_stalls(samples: &[Vec<Sample>], schedule: &Schedule, events: &[Event]) -> Vec<Span> {
    let patience_micros = millis(schedule.node_timeout()) * 1000 / 2;
    let mut stalls = late(samples, patience_micros);

    // A stopped candidate also answers late, which says nothing about the host.
    for event in events.iter().filter(|event| matches!(event.kind, Some(Kind::Candidate(_)))) {
        stalls.retain(|(from, to)| *to < event.from || event.to + 1 < *from);
    }
    stalls
}

/// Describes the candidates that exited with a wrong code, or without being asked to.
fn unexpected_exits(world: &World) -> Vec<String> {
    let mut exits = Vec::new();
    for (index, process) in world.processes.iter().enumerate() {
        let who = process.identity();

        if world.ended.contains(&index) {
            let code = process.wait_exit(PATIENCE);
            // A process that has not installed its signal handlers yet is killed by the signal.
            let was_starting = code == 143 && process.logged("started").is_empty();
            if code != 0 && !was_starting {
                exits.push(format!("{who} was asked to end, and ended with {code}"));
            }
        } else if !world.killed.contains(&index) && !process.is_running() {
            exits.push(format!("{who} has ended by itself"));
        }
    }
    exits
}
