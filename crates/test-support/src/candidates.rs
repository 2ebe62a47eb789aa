//! A group of replicas that contend for one lock. It finds the leader from their logs, and keeps the leaderships of
//! exited processes for the checker.

use std::time::Duration;

use crate::replica::terms;
use crate::{Checker, Flavour, Replica, Report, Server, Term, Timers, Track, eventually};

/// A timeout far above the time for a start, a quarantine and an election on a loaded host.
pub const PATIENCE: Duration = Duration::from_secs(30);

/// The lock name. One is enough, because each test has its own nodes.
pub const LOCK: &str = "job";

/// The server flavours and node counts that tests/README.md lists.
const SETS: [(Flavour, usize); 4] =
    [(Flavour::Redis70, 3), (Flavour::Redis70, 5), (Flavour::Redis62, 3), (Flavour::Valkey9, 3)];

/// Returns the sets for a test that repeats on each. SCALE=ci takes five nodes of Redis 7.0 and three of Redis 6.2.
pub fn sets() -> &'static [(Flavour, usize)] {
    crate::selection().pick(&SETS[1..3], &SETS)
}

/// A current leadership, according to the leader's log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Led {
    /// The candidate's index.
    pub slot: usize,
    /// The fencing token.
    pub token: u64,
    /// The boot time of the election.
    pub elected: u64,
}

/// The way in which a candidate's process is terminated before it is replaced.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum End {
    /// SIGTERM, followed by a wait for the exit.
    Term,
    /// SIGKILL.
    Kill,
}

/// All candidates of one lock.
pub struct Candidates {
    timers: Timers,
    slots: Vec<Slot>,
    exited: Vec<Track>,
    /// The leaderships of exited processes whose end is unknown, because their last log lines were lost.
    unfinished: Vec<Term>,
}

struct Slot {
    urls: Vec<String>,
    replica: Replica,
    /// The number of log lines read so far.
    read: usize,
    leads: Option<(u64, u64)>,
}

impl Candidates {
    /// Starts one candidate for each list of URLs in `paths`.
    pub fn start(timers: Timers, paths: &[Vec<String>]) -> Self {
        let slot = |(index, urls): (usize, &Vec<String>)| {
            let replica = timers.replica(LOCK, &name(index), urls).start();
            // Start them sequentially, so that a large group leaves CPU time for other tests.
            replica.wait_for_message("started", 1, PATIENCE);
            Slot { replica, urls: urls.clone(), read: 0, leads: None }
        };
        let slots = paths.iter().enumerate().map(slot).collect();
        Self { timers, slots, exited: Vec::new(), unfinished: Vec::new() }
    }

    /// Returns the current process of a slot.
    pub fn replica(&self, slot: usize) -> &Replica {
        &self.slots[slot].replica
    }

    /// Returns the current process of every slot.
    pub fn replicas(&self) -> impl Iterator<Item = &Replica> {
        self.slots.iter().map(|slot| &slot.replica)
    }

    /// Returns the current leader according to the logs. If several claim to lead, the largest token wins.
    pub fn leader(&mut self) -> Option<Led> {
        for slot in &mut self.slots {
            slot.follow_log();
        }
        let led = |(slot, at): (usize, &Slot)| at.leads.map(|(token, elected)| Led { slot, token, elected });
        self.slots.iter().enumerate().filter_map(led).max_by_key(|led| led.token)
    }

    /// Waits for a leader whose token is larger than `after`.
    #[track_caller]
    pub fn wait_leader(&mut self, after: u64) -> Led {
        eventually(&format!("a leader with a token above {after}"), PATIENCE, || {
            self.leader().filter(|led| led.token > after)
        })
    }

    /// Waits until all these nodes hold the leader's key, and returns its value. At the moment of the election, some
    /// may still hold the key of a losing candidate.
    #[track_caller]
    pub fn wait_owner<'a>(&self, led: Led, nodes: impl Iterator<Item = &'a Server> + Clone) -> String {
        let prefix = format!("{}:", self.replica(led.slot).identity());
        eventually("all nodes hold the leader's key", PATIENCE, || {
            let mut values = nodes.clone().map(|node| node.cli(&["GET", LOCK]).text());
            let first = values.next()?;
            (first.starts_with(&prefix) && values.all(|value| value == first)).then_some(first)
        })
    }

    /// Terminates the process in a slot and starts another with the same identity.
    #[track_caller]
    pub fn replace(&mut self, slot: usize, end: End) {
        let old = &self.slots[slot].replica;
        match end {
            End::Term => {
                old.term();
                let code = old.wait_exit(PATIENCE);
                // A process that has not installed its signal handlers yet is killed by the signal.
                let was_starting = code == 143 && old.logged("started").is_empty();
                assert!(code == 0 || was_starting, "{} exited with {code} after SIGTERM", old.identity());
            }
            End::Kill => {
                old.kill9();
            }
        }
        let entry = &mut self.slots[slot];
        let new = self.timers.replica(LOCK, &name(slot), &entry.urls).start();
        let old = std::mem::replace(&mut entry.replica, new);
        (entry.read, entry.leads) = (0, None);
        let mut track = old.track();
        // On an overloaded host, a process can exit before its log is written. After SIGTERM it has released the lock
        // before the exit, so taking the exit for the end of its leadership would show an overlap with its successor.
        let is_open = terms(old.identity(), &old.log(), None).last().is_some_and(|term| term.end.is_none());
        if end == End::Term && is_open {
            self.unfinished.extend(track.terms.pop());
        }
        self.exited.push(track);
    }

    /// Checks the leaderships of all current and earlier processes. Fails if the logs do not allow checking all.
    #[track_caller]
    pub fn report(&self) -> Report {
        let report = Checker::check_with(&self.exited, self.replicas());
        assert!(self.unfinished.is_empty(), "no step-down was logged before the exit: {:?}", self.unfinished);
        report
    }
}

impl Slot {
    fn follow_log(&mut self) {
        for line in self.replica.log_from(self.read) {
            self.read += 1;
            match line.message() {
                "elected" => self.leads = line.number("token").zip(line.number("boot_ms")),
                "stepped down" => self.leads = None,
                _ => {}
            }
        }
    }
}

fn name(index: usize) -> String {
    format!("replica-{index}")
}
