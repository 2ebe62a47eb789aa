//! The configuration and faults of one run. The seed determines everything except which replica leads.

use std::time::Duration;

use crate::kind::{CandidateFault, Kind, NodeFault, PathFault};
use test_support::{Flavour, Rng};

/// One schedule.
#[derive(Clone, Debug)]
pub struct Schedule {
    /// The seed.
    pub seed: u64,
    /// The lock's TTL. All other timers have their defaults for it, except [`Self::node_timeout`].
    pub ttl: Duration,
    /// The configuration of each node.
    pub nodes: Vec<Node>,
    /// For each candidate, true if it connects through fault-injecting proxies.
    pub candidates: Vec<bool>,
    /// The faults, in chronological order.
    pub faults: Vec<Fault>,
}

/// The configuration of a node.
#[derive(Clone, Copy, Debug)]
pub struct Node {
    /// The server product and version.
    pub flavour: Flavour,
    /// True if the node keeps an append-only file.
    pub has_aof: bool,
    /// The clock's offset in microseconds and its rate error in ppm. `None` if the node uses the host's clock.
    pub clock: Option<(i64, i64)>,
}

/// One fault.
#[derive(Clone, Debug)]
pub struct Fault {
    /// The kind of fault.
    pub kind: Kind,
    /// The start, in milliseconds after the first election.
    pub at: u64,
    /// The duration in milliseconds, or 0 for an instantaneous fault.
    pub lasts: u64,
    /// The target candidate.
    pub slot: usize,
    /// True if the fault targets the leader instead, when there is one.
    pub leader: bool,
    /// The target nodes.
    pub nodes: Vec<usize>,
    /// A parameter that depends on the kind: a clock step in microseconds, a delay in milliseconds, or a variant.
    pub amount: u64,
}

impl Schedule {
    /// Draws a schedule from a seed.
    pub fn draw(seed: u64) -> Self {
        let mut rng = Rng::new(seed);
        let ttl = Duration::from_millis(*rng.pick(&[500, 500, 500, 600, 700, 1000]));
        let count = if rng.one_in(3) { 5 } else { 3 };
        let nodes = draw_nodes(&mut rng, count, ttl);
        let mut candidates: Vec<bool> = (0..3 + rng.index(3)).map(|_| !rng.one_in(3)).collect();
        candidates[0] = true;
        let schedule = Self { seed, ttl, nodes, candidates, faults: Vec::new() };
        let occupied = vec![Vec::new(); count];
        Draft { rng, schedule, occupied, nudged: 0, went_back: false }.fill()
    }

    /// Returns a fifth of the TTL. This is generous for a loaded host, because these tests check safety and not speed.
    pub fn node_timeout(&self) -> Duration {
        self.ttl / 5
    }

    /// Returns the default quarantine.
    pub fn quarantine(&self) -> Duration {
        self.ttl * 11 / 10
    }

    /// Returns the acquisition time without faults: two rounds and the jitter.
    pub fn acquisition_time(&self) -> Duration {
        self.node_timeout() * 2 + Duration::from_millis(1)
    }

    /// Returns the time for which a healed fault can still explain a missing leader. The last key has to expire and the
    /// quarantine has to end, and then a candidate has to connect, check the lock and acquire it.
    pub fn aftermath(&self) -> Duration {
        self.ttl + self.quarantine() + self.ttl
    }

    /// Returns the number of votes in a quorum.
    pub fn quorum(&self) -> usize {
        self.nodes.len() / 2 + 1
    }
}

fn draw_nodes(rng: &mut Rng, count: usize, ttl: Duration) -> Vec<Node> {
    let others = [Flavour::Redis62, Flavour::Valkey9];
    let flavour = |rng: &mut Rng| if rng.one_in(4) { *rng.pick(&others) } else { Flavour::Redis70 };
    let draw = |_| Node { flavour: flavour(rng), has_aof: rng.one_in(3), clock: None };
    let mut nodes: Vec<Node> = (0..count).map(draw).collect();
    if rng.one_in(2) {
        // Assumption: the nodes' clocks agree within the quarantine. One node has a shifted clock, whose offset and
        // steps together stay below half a quarantine. The exception is one forward step, which the median ignores.
        let ahead = rng.between(0, micros(ttl) * 3 / 10).cast_signed() - micros(ttl / 10).cast_signed();
        // Assumption: clock rates differ by less than the margin, which is ten times this error.
        let fast = rng.between(0, 20_001).cast_signed() - 10_000;
        nodes[rng.index(count)].clock = Some((ahead, fast));
    }
    nodes
}

/// A schedule that is being drawn.
struct Draft {
    rng: Rng,
    schedule: Schedule,
    /// For each node, the periods in which it has a fault, in milliseconds.
    occupied: Vec<Vec<(u64, u64)>>,
    /// The sum of the small forward clock steps, in microseconds.
    nudged: u64,
    went_back: bool,
}

impl Draft {
    /// Draws bursts of faults, so that each fault meets the effects of others. There must be a leader after the last
    /// burst.
    fn fill(mut self) -> Schedule {
        let ttl = millis(self.schedule.ttl);
        let bursts = if ttl < 800 { 2 } else { 1 };
        let mut at = 0;
        for burst in 0..bursts {
            if burst > 0 {
                at = self.end() + self.rng.between(0, millis(self.schedule.aftermath()) * 5 / 4);
            }
            for _ in 0..4 + self.rng.index(5) {
                // Half of the faults are almost simultaneous, because real faults are often correlated.
                at += if self.rng.one_in(2) { self.rng.between(0, 30) } else { self.rng.between(30, ttl / 2) };
                let fault = self.fault(at);
                self.schedule.faults.extend(fault);
            }
        }
        if self.rng.one_in(5) {
            let fault = self.clock_forward();
            self.schedule.faults.extend(fault);
        }
        self.schedule
    }

    /// Returns the time at which the last fault so far ends.
    fn end(&self) -> u64 {
        self.schedule.faults.iter().map(|fault| fault.at + fault.lasts).max().unwrap_or(0)
    }

    /// Draws a fault that is possible at the time `at`. Returns `None` if twenty draws find none.
    fn fault(&mut self, at: u64) -> Option<Fault> {
        (0..20).find_map(|_| {
            let kind = self.kind();
            let lasts = self.lasts(kind);
            let nodes = self.nodes(kind, at, lasts)?;
            let amount = self.amount(kind)?;
            let slot = self.rng.index(self.schedule.candidates.len());
            Some(Fault { kind, at, lasts, slot, leader: !self.rng.one_in(3), nodes, amount })
        })
    }

    fn kind(&mut self) -> Kind {
        let total = Kind::ALL.iter().map(|(_, weight)| weight).sum();
        let mut drawn = self.rng.between(0, total);
        let chosen = Kind::ALL.iter().find(|(_, weight)| {
            let is_chosen = drawn < *weight;
            drawn = drawn.saturating_sub(*weight);
            is_chosen
        });
        chosen.expect("the drawn number is below the total weight").0
    }

    fn lasts(&mut self, kind: Kind) -> u64 {
        let ttl = millis(self.schedule.ttl);
        let short = (ttl / 20, ttl * 9 / 10);
        let long = (ttl * 11 / 10, ttl * 2);
        let either = (ttl / 25, ttl * 3 / 2);
        let (least, most) = match kind {
            Kind::Candidate(of) => match of {
                CandidateFault::Killed | CandidateFault::Ended => (0, ttl),
                CandidateFault::Resigned => either,
                CandidateFault::PausedShort => short,
                CandidateFault::PausedLong => long,
            },
            Kind::Node(of) => match of {
                NodeFault::RestartedEmpty
                | NodeFault::RestartedWithAof
                | NodeFault::MostRestartedEmpty
                | NodeFault::AllRestartedEmpty => (0, ttl / 2),
                NodeFault::HungShort => short,
                NodeFault::HungLong | NodeFault::Down => long,
                NodeFault::OutOfMemory | NodeFault::PermissionsRevoked => either,
                NodeFault::ScriptsFlushed
                | NodeFault::Evicted
                | NodeFault::ClientsKilled
                | NodeFault::Flushed
                | NodeFault::MostFlushed
                | NodeFault::KeyDeleted
                | NodeFault::ClockForward
                | NodeFault::ClockNudged
                | NodeFault::ClockBack => return 0,
            },
            Kind::Path(of) => match of {
                PathFault::Delayed
                | PathFault::Blackhole
                | PathFault::RepliesDropped
                | PathFault::Stalled
                | PathFault::Refused => either,
                PathFault::RequestHeld | PathFault::ReplyHeld => (ttl / 10, ttl * 2),
                PathFault::Reset | PathFault::HalfClosed | PathFault::Truncated => return 0,
            },
        };
        self.rng.between(least, most)
    }

    /// Chooses the target nodes. A node fault never targets a node that has another fault at that time.
    fn nodes(&mut self, kind: Kind, at: u64, lasts: u64) -> Option<Vec<usize>> {
        let all = self.schedule.nodes.len();
        let first = self.rng.index(all);
        let mut nodes: Vec<usize> = (first..first + all).map(|node| node % all).collect();
        let of = match kind {
            Kind::Candidate(_) => return Some(Vec::new()),
            Kind::Path(_) if self.rng.one_in(2) => return Some(nodes),
            Kind::Path(_) => {
                nodes.truncate(1 + self.rng.index(self.schedule.quorum()));
                return Some(nodes);
            }
            Kind::Node(of) => of,
        };
        let count = if of == NodeFault::AllRestartedEmpty {
            all
        } else if matches!(of, NodeFault::MostRestartedEmpty | NodeFault::MostFlushed) {
            self.schedule.quorum()
        } else {
            1
        };
        // Assumption: no address is served by an older process. A node only restarts after its old process is dead, so
        // it gets no other fault until then. The extra 100 ms cover the start.
        let until = at + lasts + 100;
        nodes.retain(|node| self.occupied[*node].iter().all(|(from, to)| until < *from || *to < at));
        nodes.retain(|node| {
            let Node { has_aof, clock, .. } = self.schedule.nodes[*node];
            (has_aof || of != NodeFault::RestartedWithAof) && (clock.is_some() || !of.moves_a_clock())
        });
        if nodes.len() < count {
            return None;
        }
        nodes.truncate(count);
        nodes.iter().for_each(|node| self.occupied[*node].push((at, until)));
        Some(nodes)
    }

    fn amount(&mut self, kind: Kind) -> Option<u64> {
        let ttl = micros(self.schedule.ttl);
        if kind == Kind::Node(NodeFault::ClockNudged) {
            // Assumption: no clock is stepped forward while its server runs. Steps within the margin are permitted. One
            // validity may span all of a schedule's steps, so they add up to at most half the margin.
            let nudge = self.rng.between(ttl / 100, ttl * 25 / 1000);
            self.nudged += nudge;
            (self.nudged <= ttl / 20).then_some(nudge)
        } else if kind == Kind::Node(NodeFault::ClockBack) {
            // By the same assumption, a clock that was stepped back is never corrected, since that would be a forward
            // step.
            let is_first = !std::mem::replace(&mut self.went_back, true);
            is_first.then(|| self.rng.between(ttl / 10, ttl * 3 / 10))
        } else if kind == Kind::Path(PathFault::Delayed) {
            Some(self.rng.between(2, millis(self.schedule.node_timeout()) * 3 / 2))
        } else {
            Some(self.rng.between(0, 1000))
        }
    }

    /// Draws a clock step past the key's expiry. That frees the node's vote, which is unsafe for a leader with a bare
    /// quorum. So this fault comes last, while every node holds the leader's key, and nothing else happens until the
    /// vote is back.
    fn clock_forward(&mut self) -> Option<Fault> {
        let at = self.end() + millis(self.schedule.aftermath()) + 50;
        let lasts = millis(self.schedule.ttl) / 2;
        let kind = Kind::Node(NodeFault::ClockForward);
        let nodes = self.nodes(kind, at, lasts)?;
        let ttl = micros(self.schedule.ttl);
        let amount = self.rng.between(ttl, ttl * 108 / 100);
        Some(Fault { kind, at, lasts, slot: 0, leader: false, nodes, amount })
    }
}

/// Converts a duration to whole milliseconds.
pub fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).expect("durations in tests are short")
}

fn micros(duration: Duration) -> u64 {
    u64::try_from(duration.as_micros()).expect("durations in tests are short")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn schedules() -> impl Iterator<Item = Schedule> {
        (0..2000).map(Schedule::draw)
    }

    fn amounts(schedule: &Schedule, of: NodeFault) -> Vec<u64> {
        schedule.faults.iter().filter(|fault| fault.kind == Kind::Node(of)).map(|fault| fault.amount).collect()
    }

    #[test]
    fn a_seed_determines_the_schedule() {
        for schedule in schedules().take(50) {
            let again = Schedule::draw(schedule.seed);
            assert_eq!(format!("{schedule:?}"), format!("{again:?}"));
        }
    }

    #[test]
    fn clock_faults_stay_within_the_safety_assumptions() {
        let mut forward = 0;
        for schedule in schedules() {
            let ttl = micros(schedule.ttl);
            let seed = schedule.seed;
            let back: u64 = amounts(&schedule, NodeFault::ClockBack).iter().sum();
            let nudged: u64 = amounts(&schedule, NodeFault::ClockNudged).iter().sum();
            let own: Vec<(i64, i64)> = schedule.nodes.iter().filter_map(|node| node.clock).collect();
            assert!(own.len() <= 1 && nudged <= ttl / 20, "{seed}");
            for (ahead, fast) in own {
                let drift = fast.unsigned_abs() * 20;
                let off = ahead.unsigned_abs() + back + nudged + drift;
                assert!(off < micros(schedule.quarantine()), "{seed}: {off} µs in 20 s");
                assert!(fast.abs() <= 10_000, "{seed}");
            }
            let Some(at) = schedule.faults.iter().position(|f| f.kind == Kind::Node(NodeFault::ClockForward)) else {
                continue;
            };
            forward += 1;
            assert_eq!(at + 1, schedule.faults.len(), "{seed}: the forward step must be the last fault");
            let before = schedule.faults[..at].iter().map(|fault| fault.at + fault.lasts).max().unwrap_or(0);
            assert!(schedule.faults[at].at > before + millis(schedule.aftermath()), "{seed}");
        }
        assert!(forward > 50, "only {forward} schedules have a forward clock step");
    }

    #[test]
    fn no_node_has_two_faults_at_once() {
        for schedule in schedules() {
            let of_nodes = schedule.faults.iter().filter(|fault| matches!(fault.kind, Kind::Node(_)));
            let of_nodes: Vec<&Fault> = of_nodes.collect();
            for (index, fault) in of_nodes.iter().enumerate() {
                for later in &of_nodes[index + 1..] {
                    let same = fault.nodes.iter().any(|node| later.nodes.contains(node));
                    let apart = fault.at + fault.lasts < later.at;
                    assert!(!same || apart, "{}: {fault:?}, {later:?}", schedule.seed);
                }
            }
        }
    }
}
