//! Fault injection and healing. Fault periods alternate with quiet periods, in which a majority of servers is healthy.

use redleader_core::event::StepDown;
use redleader_core::name::Owner;
use redleader_core::reply::{Kind, RunId, quorum};
use redleader_core::request::Request;

use crate::candidate::Feed;
use crate::event::Event;
use crate::profile::{ClockOf, Flavour, RATE, micros};
use crate::world::{World, identity};
use test_model::mutant::Mutant;
use test_model::node::{Lock, State};

/// The largest token or time that a lock's state can hold.
const MAX_STORED: u64 = (1 << 53) - 1;

/// Defines the faults and their names. A fault's index is its bit in `FAULTS=`.
macro_rules! faults {
    ($($fault:ident: $name:literal,)*) => {
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        enum Fault {
            $($fault,)*
        }

        const FAULTS: &[Fault] = &[$(Fault::$fault,)*];
        const NAMES: &[&str] = &[$($name,)*];
    };
}

faults! {
    Crash: "crash",
    Pause: "pause",
    Resign: "resign",
    Drain: "drain",
    Shutdown: "shutdown",
    Unhealthy: "app unhealthy",
    Restart: "restart",
    RestartEmpty: "restart empty",
    RestartOlder: "restart from an older snapshot",
    Failover: "failover behind kept connections",
    Hang: "hang",
    FlushAll: "flushall",
    DeleteLock: "lock key deleted",
    DeleteState: "state key deleted",
    OutOfMemory: "out of memory",
    ReadOnly: "writes rejected",
    StepBack: "clock stepped back",
    Cut: "path cut",
    CutCandidate: "candidate partitioned",
    CutServer: "server partitioned",
    Reset: "connection reset",
    Foreign: "foreign key",
    Unreadable: "state unreadable",
    Rates: "rates changed",
    Snapshot: "snapshot",
    FlushScripts: "script flush",
    StepAllBack: "all clocks stepped back",
    Readdress: "DNS changed",
    Damage: "state damaged",
    HandOver: "handover to a named one",
    Demote: "demoted, and promoted again",
}

/// Returns the bit mask of the faults that a flavour enables.
pub fn enabled_by(flavour: Flavour) -> u64 {
    use Fault::{
        Crash, Cut, CutCandidate, DeleteLock, DeleteState, Demote, Failover, FlushAll, HandOver, OutOfMemory, Pause,
        Rates, Reset, Resign, RestartEmpty, RestartOlder, Shutdown, Snapshot, StepAllBack,
    };
    let chosen: &[Fault] = match flavour {
        Flavour::Everything => return u64::MAX,
        Flavour::Contention => {
            &[Crash, Pause, Resign, HandOver, Shutdown, Cut, CutCandidate, Reset, Rates, DeleteLock, StepAllBack]
        }
        Flavour::Rush => &[Crash, Pause, Resign, HandOver, Rates, Shutdown],
        Flavour::Forgetting => &[
            Crash,
            Pause,
            Resign,
            HandOver,
            Cut,
            DeleteLock,
            DeleteState,
            FlushAll,
            RestartEmpty,
            RestartOlder,
            Failover,
            Demote,
            Snapshot,
            Rates,
            OutOfMemory,
        ],
    };
    chosen.iter().fold(0, |bits, fault| bits | 1 << *fault as u32)
}

/// The number of fault kinds.
pub const KINDS: usize = FAULTS.len();

/// Returns the names of the faults in a bit mask.
pub fn names(bits: u64) -> Vec<&'static str> {
    let is_enabled = |number: &usize| bits & (1 << number) != 0;
    (0..KINDS).filter(is_enabled).map(|number| NAMES[number]).collect()
}

impl Fault {
    /// Returns true if the fault hits a candidate. These faults are not injected in a quiet period.
    fn targets_candidate(self) -> bool {
        use Fault::{Crash, CutCandidate, Drain, HandOver, Pause, Resign, Shutdown, Unhealthy};
        matches!(self, Crash | Pause | Resign | HandOver | Drain | Shutdown | Unhealthy | CutCandidate)
    }
}

impl World {
    fn ttl_us(&self) -> u64 {
        micros(self.profile.longest())
    }

    pub fn start_fault_period(&mut self) {
        self.is_quiet = false;
        self.is_fault_free = false;
        self.quiet_since = None;
        for slot in 0..self.candidates.len() {
            if std::mem::take(&mut self.candidates[slot].is_partitioned) {
                self.paths[slot].iter_mut().for_each(|path| (path.cut_up, path.cut_down) = (false, false));
            }
        }
        self.note("trouble begins");
        let ttl = self.ttl_us();
        let longest = match self.profile.flavour {
            Flavour::Everything => 15,
            Flavour::Contention | Flavour::Rush => 60,
            Flavour::Forgetting => 30,
        };
        let duration = self.fault_rng.between(ttl, longest * ttl);
        self.schedule(self.now + duration, Event::QuietPeriod);
        if self.profile.flavour == Flavour::Forgetting {
            self.choose_healthy();
            for server in 0..self.servers.len() {
                if !self.healthy.contains(&server) && self.servers[server].is_up {
                    self.server_down(server, true);
                    let at = self.now + self.fault_rng.between(duration / 2, duration);
                    self.schedule(at, Event::ServerUp(server, self.servers[server].epoch));
                }
            }
        }
    }

    /// Schedules the next fault. In a quiet period, faults continue on the servers outside the healthy majority.
    pub fn schedule_fault(&mut self) {
        let wait = self.fault_rng.between(1, 2 * self.profile.fault_every);
        self.schedule(self.now + wait, Event::Fault);
    }

    /// Starts a quiet period, in which every node list has a healthy majority.
    pub fn start_quiet_period(&mut self) {
        self.is_quiet = true;
        self.quiet_since = Some(self.now);
        self.choose_healthy();
        let healthy = self.healthy.clone();
        if self.fault_rng.permille(300) {
            self.step_all_back();
        }
        self.note(&format!("calm begins: servers {healthy:?} are healthy"));

        // The healthy servers must be reachable and able to vote, which also requires clocks that agree (rule 9).
        for server in healthy {
            self.heal_server(server);
            self.thaw(server);
            let offset = self.servers[server].clock.offset(self.now, self.date).unsigned_abs();
            let has_drifted = offset > micros(self.profile.quarantine) / 8;
            if has_drifted && self.servers[server].is_up {
                self.server_down(server, false);
            }
            if !self.servers[server].is_up {
                let epoch = self.servers[server].epoch;
                self.server_up(server, epoch);
            }
            self.remove_strays(server);
            for slot in 0..self.candidates.len() {
                self.paths[slot][server].cut_up = false;
                self.paths[slot][server].cut_down = false;
            }
        }

        // In half of the periods, the election cannot rely on the remaining servers.
        self.is_fault_free = self.fault_rng.permille(500);
        for server in 0..self.servers.len() {
            if self.is_fault_free && !self.healthy.contains(&server) {
                self.disable_voting(server);
            }
        }

        // Undo the candidates' own faults: pauses, misrouted addresses and failed apps.
        self.choose_partitioned();
        for slot in 0..self.candidates.len() {
            self.resume(slot);
            if self.candidates[slot].targets != self.candidates[slot].list {
                let list = self.candidates[slot].list.clone();
                self.candidates[slot].targets = list;
                for server in 0..self.servers.len() {
                    self.reset(slot, server);
                }
            }
            if self.candidates[slot].process.is_some() && !self.candidates[slot].is_healthy {
                self.candidates[slot].is_healthy = true;
                self.feed(slot, Feed::Request(Request::Health(true)));
            }
        }

        // The check can demand a leader only if a connected candidate campaigns.
        let is_campaigning = |c: &crate::candidate::Candidate| {
            c.process.is_some() && !c.is_draining && !c.is_partitioned && c.stopping_since.is_none()
        };
        if !self.candidates.iter().any(is_campaigning) {
            let slot = self.candidates.iter().position(|c| !c.is_partitioned).expect("one candidate is connected");
            self.terminate(slot);
            self.start(slot);
        }

        self.schedule(self.now + self.quiet_bound(), Event::Check);
    }

    /// Returns the time within which a quiet period must produce a leader. It covers late messages, the last key's
    /// expiry and the last quarantine on the slowest clock, a hanging connect, noticing a failover, the priority delay,
    /// and the election itself.
    pub fn quiet_bound(&self) -> u64 {
        let configured = micros(self.profile.quarantine);
        let is_single_node = self.profile.lists[0].len() == 1;
        let quarantine = if is_single_node { configured * 3 / 2 } else { configured };
        let ttl = self.ttl_us();
        self.profile.max_late
            + (ttl + quarantine) * 11 / 10
            + ttl / 2
            + self.max_detection_time()
            + self.max_priority_delay()
            + ttl
    }

    /// Returns the priority delay of the lowest priority.
    pub fn max_priority_delay(&self) -> u64 {
        self.profile.ranks.iter().copied().max().map_or(0, u64::from) * self.ttl_us() / 4
    }

    /// Returns the maximum time that a link needs to notice a replaced server, which is the longest extend interval.
    fn max_detection_time(&self) -> u64 {
        self.ttl_us() / 3
    }

    /// Deletes foreign keys, as an operator would. After all clocks were stepped back, it also deletes a key whose
    /// state is gone, because its intended expiry is unknown.
    fn remove_strays(&mut self, server: usize) {
        let state = &mut self.servers[server].state;
        let owner = state.state.owner.clone();
        let is_stray = |lock: &Lock| lock.owner.identity().is_none() || owner.as_ref() != Some(&lock.owner);
        if self.has_stepped {
            state.lock.take_if(|lock| is_stray(lock));
        } else {
            state.lock.take_if(|lock| lock.owner.identity().is_none());
        }
    }

    /// Makes a node reachable, and in most cases unable to vote, for a whole quiet period.
    fn disable_voting(&mut self, server: usize) {
        let epoch = self.servers[server].epoch;
        self.server_up(server, epoch);
        self.thaw(server);
        for slot in 0..self.candidates.len() {
            (self.paths[slot][server].cut_up, self.paths[slot][server].cut_down) = (false, false);
        }
        let owner = Owner::found("person");
        let state = &mut self.servers[server].state;
        match self.fault_rng.between(0, 5) {
            0 => state.write_error = Some(Kind::Oom),
            1 => state.lock = Some(Lock { owner: owner.clone(), expires: None }),
            2 => state.lock = Some(Lock { owner: owner.clone(), expires: Some(MAX_STORED) }),
            3 => state.state.unreadable = true,
            4 => self.damage(server),
            _ => {}
        }
        let at = self.now + self.quiet_bound() + 2 * self.ttl_us();
        self.schedule(at, Event::Unblock(server, owner));
        self.schedule(at, Event::HealServer(server));
    }

    /// Partitions some candidates, in one or both directions, for the whole quiet period. At least one stays connected.
    fn choose_partitioned(&mut self) {
        let connected = self.fault_rng.index(self.candidates.len());
        for slot in 0..self.candidates.len() {
            let is_partitioned = slot != connected && self.fault_rng.permille(200);
            self.candidates[slot].is_partitioned = is_partitioned;
            let directions = self.fault_rng.between(1, 3);
            for path in self.paths[slot].iter_mut().filter(|_| is_partitioned) {
                (path.cut_up, path.cut_down) = (directions & 1 != 0, directions & 2 != 0);
            }
        }
    }

    fn choose_healthy(&mut self) {
        let mut healthy: Vec<usize> = (0..self.servers.len()).collect();
        let suffices = |healthy: &[usize], lists: &[Vec<usize>]| {
            lists.iter().all(|list| list.iter().filter(|s| healthy.contains(s)).count() >= quorum(list.len()))
        };
        for round in 0..=self.fault_rng.between(0, 3) {
            let mut fewer = healthy.clone();
            // A node whose clock is far ahead cannot vote.
            let is_skewed = round == 0 && self.profile.has_skewed_clock;
            fewer.remove(if is_skewed { 0 } else { self.fault_rng.index(fewer.len()) });
            if suffices(&fewer, &self.profile.lists) {
                healthy = fewer;
            }
        }
        self.healthy = healthy;
    }

    pub fn fault(&mut self) {
        self.schedule_fault();
        let number = self.draw_fault();
        let fault = FAULTS[number];
        let (mut slot, mut server) =
            (self.fault_rng.index(self.candidates.len()), self.fault_rng.index(self.servers.len()));
        // Faults that hit the leader matter most.
        let is_leader_request = matches!(fault, Fault::Resign | Fault::HandOver);
        if let (Some(leader), true) =
            (self.last_leader, self.fault_rng.permille(if is_leader_request { 900 } else { 400 }))
        {
            slot = leader;
        }
        if self.is_quiet && self.profile.servers > self.healthy.len() {
            while self.healthy.contains(&server) {
                server = (server + 1) % self.profile.servers;
            }
        }
        let is_allowed = self.is_fault_period()
            || !self.is_fault_free
                && !fault.targets_candidate()
                && !matches!(fault, Fault::StepAllBack | Fault::Readdress)
                && self.is_fault_period_at(server);
        if !is_allowed {
            return;
        }
        self.count_as("faults", NAMES[number]);
        self.note(&format!("{} (candidate {slot}, server {server})", NAMES[number]));
        if fault.targets_candidate() {
            self.inject_into_candidate(fault, slot)
        } else {
            self.inject_into_server(fault, slot, server)
        }
    }

    /// Picks a fault that is enabled in this world.
    fn draw_fault(&mut self) -> usize {
        let required = match self.mutant {
            Some(Mutant::StepForward) => Some(Fault::StepBack),
            Some(Mutant::OlderProcess) => Some(self.fault_rng.pick(&[Fault::Snapshot, Fault::RestartOlder])),
            Some(Mutant::ToldRunIsBelieved) => Some(self.fault_rng.pick(&[Fault::Snapshot, Fault::Failover])),
            Some(Mutant::RedsyncBeside) => Some(Fault::RestartEmpty),
            Some(Mutant::UntilForgottenByStep) => Some(Fault::DeleteLock),
            Some(Mutant::LeftToAnother) => Some(Fault::HandOver),
            Some(Mutant::FrozenMachine) => Some(Fault::Pause),
            Some(_) | None => None,
        };
        // A fault that exposes a known limit or a rarely triggered mutant is injected in every world.
        if let Some(fault) = required
            && self.fault_rng.permille(200)
        {
            return fault as usize;
        }
        for _ in 0..20 {
            let number = self.fault_rng.index(FAULTS.len());
            if self.profile.faults & (1 << number) != 0 {
                return number;
            }
        }
        0
    }

    fn inject_into_candidate(&mut self, fault: Fault, slot: usize) {
        let ttl = self.ttl_us();
        if self.candidates[slot].process.is_none() || self.candidates[slot].is_paused {
            return;
        }
        let id = self.process_id(slot);
        match fault {
            Fault::Crash => self.terminate(slot),
            Fault::Pause => {
                let longest = self.fault_rng.pick(&[ttl / 20, ttl, 3 * ttl]);
                let time = self.fault_rng.between(1, longest);
                self.pause(slot, time);
            }
            Fault::Resign => {
                let longest = self.fault_rng.pick(&[1, ttl / 40, ttl]);
                let cooldown = std::time::Duration::from_micros(self.fault_rng.between(0, longest));
                self.feed(slot, Feed::Request(Request::Resign { reason: StepDown::Resign, cooldown }));
            }
            Fault::HandOver => {
                // The target is arbitrary: it may be the leader itself, or a candidate that has exited.
                let other = self.fault_rng.index(self.candidates.len());
                let cooldown = std::time::Duration::from_micros(self.fault_rng.between(0, ttl));
                self.feed(slot, Feed::Request(Request::HandOver { to: identity(other), cooldown }));
            }
            Fault::Drain => {
                // A second drain fault undoes the first.
                self.candidates[slot].is_draining ^= true;
                let request = if self.candidates[slot].is_draining { Request::Drain } else { Request::Undrain };
                self.feed(slot, Feed::Request(request));
                self.feed(slot, Feed::Request(Request::Check));
            }
            Fault::Shutdown => {
                self.candidates[slot].stopping_since.get_or_insert(self.now);
                self.feed(slot, Feed::Request(Request::Shutdown));
            }
            Fault::Unhealthy => {
                self.candidates[slot].is_healthy = false;
                self.feed(slot, Feed::Request(Request::Health(false)));
                let at = self.now + self.fault_rng.between(1, 2 * ttl);
                self.schedule(at, Event::Healthy(id));
            }
            Fault::CutCandidate => {
                for server in 0..self.servers.len() {
                    self.cut(slot, server);
                }
            }
            _ => unreachable!("not a candidate fault"),
        }
    }

    /// Corrupts the lock's state, as an operator or another application might.
    pub fn damage(&mut self, server: usize) {
        let state = &mut self.servers[server].state.state;
        match self.fault_rng.between(0, 4) {
            0 => state.over = MAX_STORED,
            1 => state.token = MAX_STORED,
            2 => state.ttl = MAX_STORED,
            3 => state.until = MAX_STORED,
            _ => state.born = Some(MAX_STORED),
        }
    }

    fn inject_into_server(&mut self, fault: Fault, slot: usize, server: usize) {
        let ttl = self.ttl_us();
        let until = self.now + self.fault_rng.between(1, 2 * ttl);
        let target = &mut self.servers[server];
        match fault {
            Fault::Restart | Fault::RestartEmpty | Fault::RestartOlder => self.restart(fault, server),
            Fault::Failover => self.failover(server),
            Fault::Demote => {
                // The new primary is the server's own replica, which was lagging.
                target.forget(target.snapshot.clone());
                target.state.is_replica = true;
                self.has_lost_data = true;
                let at = self.fault_rng.pick(&[self.now, until]);
                self.schedule(at, Event::HealServer(server));
            }
            Fault::Hang if target.is_up => {
                target.is_hung = true;
                self.schedule(until, Event::Thaw(server));
            }
            Fault::FlushAll => {
                target.forget((None, State::default()));
                self.has_lost_data = true;
            }
            Fault::DeleteLock => self.delete_lock(server),
            Fault::DeleteState => {
                target.forget((target.state.lock.clone(), State::default()));
                self.has_lost_data = true;
            }
            Fault::OutOfMemory | Fault::ReadOnly => {
                target.state.write_error = Some(if fault == Fault::ReadOnly { Kind::Misconf } else { Kind::Oom });
                self.schedule(until, Event::HealServer(server));
            }
            Fault::Unreadable => {
                target.state.state.unreadable = true;
                self.schedule(until, Event::HealServer(server));
            }
            Fault::Damage => {
                self.damage(server);
                self.schedule(until, Event::HealServer(server));
            }
            Fault::StepBack => self.step_back(server),
            Fault::StepAllBack => self.step_all_back(),
            Fault::Readdress => self.readdress(slot, server),
            Fault::Cut => self.cut(slot, server),
            Fault::CutServer => {
                for slot in 0..self.candidates.len() {
                    self.cut(slot, server);
                }
            }
            Fault::Reset => self.reset(slot, server),
            Fault::Foreign => self.set_foreign(server),
            Fault::Rates => self.change_rates(slot, server),
            Fault::Snapshot => {
                target.snapshot = (target.state.lock.clone(), target.state.state.clone());
                target.older = Some(target.state.clone());
            }
            Fault::FlushScripts => target.cached_scripts = 0,
            Fault::Hang => {}
            _ => unreachable!("not a server fault"),
        }
    }

    /// Deletes the lock's key on one node, or on several at once.
    fn delete_lock(&mut self, server: usize) {
        let others = self.fault_rng.pick(&[0, 0, 500, 1000]);
        for other in 0..self.servers.len() {
            if self.is_fault_period_at(other) && (other == server || self.fault_rng.permille(others)) {
                self.servers[other].state.lock = None;
            }
        }
        if self.is_fault_period() && self.fault_rng.permille(200) {
            self.step_all_back();
        }
    }

    fn restart(&mut self, fault: Fault, server: usize) {
        if !self.servers[server].is_up {
            return;
        }
        if self.mutant == Some(Mutant::OlderProcess) && fault == Fault::RestartOlder {
            return self.restore_older_copy(server);
        }
        let is_blackholed = self.fault_rng.permille(300);
        self.server_down(server, is_blackholed);
        let target = &mut self.servers[server];
        if fault != Fault::Restart {
            let is_empty = fault == Fault::RestartEmpty;
            let kept = if is_empty { (None, State::default()) } else { target.snapshot.clone() };
            target.forget(kept);
            self.has_lost_data = true;
        }
        let (epoch, longest) = (self.servers[server].epoch, self.ttl_us() * self.fault_rng.pick(&[1, 10, 40]) / 20);
        let at = self.now + self.fault_rng.between(1, longest);
        self.schedule(at, Event::ServerUp(server, epoch));
    }

    /// Promotes a lagging Redis replica behind a proxy that keeps every connection open.
    pub fn failover(&mut self, server: usize) {
        if !self.servers[server].is_up {
            return;
        }
        self.runs += 1;
        let target = &mut self.servers[server];
        target.forget(target.snapshot.clone());
        target.state.run = RunId(self.runs);
        self.has_lost_data = true;
        // Each link periodically checks the server's identity.
        for slot in 0..self.candidates.len() {
            let later = self.fault_rng.between(0, self.max_detection_time());
            self.reset_later(slot, server, later);
        }
        self.note(&format!("server {server}: a replica has taken its place, run {}", self.runs));
    }

    /// Promotes a Redis replica to primary. It reports the promotion for at least one quarantine.
    pub fn promote(&mut self, server: usize) {
        if !std::mem::take(&mut self.servers[server].state.is_replica) {
            return;
        }
        self.runs += 1;
        let promotion = u32::try_from(self.runs).expect("the run count fits in u32");
        self.servers[server].state.promotion = Some(promotion);
        let reported_for = micros(self.profile.quarantine) * self.fault_rng.between(1, 10);
        self.schedule(self.now + reported_for, Event::BacklogExpires(server, promotion));
        self.note(&format!("server {server} is promoted"));
    }

    /// Points the address to an earlier copy of the running server.
    fn restore_older_copy(&mut self, server: usize) {
        let target = &mut self.servers[server];
        let Some(older) = target.older.clone() else { return };
        target.state = older;
        target.released.clear();
        target.owed = None;
        for slot in 0..self.candidates.len() {
            self.reset(slot, server);
        }
    }

    pub fn server_down(&mut self, server: usize, is_blackholed: bool) {
        let target = &mut self.servers[server];
        target.is_up = false;
        target.is_blackholed = is_blackholed;
        target.is_hung = false;
        target.waiting.clear();
        target.owed = None;
        target.epoch += 1;
        target.cached_scripts = 0;
        if !is_blackholed {
            for slot in 0..self.candidates.len() {
                self.reset(slot, server);
            }
        }
    }

    pub fn server_up(&mut self, server: usize, epoch: u32) {
        if self.servers[server].is_up || self.servers[server].epoch != epoch {
            return;
        }
        self.runs += 1;
        let small = i64::try_from(micros(self.profile.quarantine) / 10).expect("the duration fits in i64");
        let offset = self.servers[server].clock.offset(self.now, self.date);
        let wanted = self.fault_rng.signed(-small, small);
        let target = &mut self.servers[server];
        target.state.run = RunId(self.runs);
        target.is_up = true;
        target.is_blackholed = false;
        // A restarted server's clock may be stepped in either direction, because its earlier grants no longer count.
        if !(server == 0 && self.profile.has_skewed_clock) {
            target.clock.step(self.now, wanted - offset);
        }
        self.note(&format!("server {server} is up, run {}", self.runs));
    }

    pub fn thaw(&mut self, server: usize) {
        let target = &mut self.servers[server];
        target.is_hung = false;
        for (at, event) in (self.now + 1..).zip(std::mem::take(&mut self.servers[server].waiting)) {
            self.schedule(at, event);
        }
    }

    /// Heals a server: it accepts writes again, and an operator deletes any unreadable or corrupt state.
    pub fn heal_server(&mut self, server: usize) {
        self.promote(server);
        let target = &mut self.servers[server];
        target.state.write_error = None;
        // An older snapshot may have restored the corruption.
        let state = &target.state.state;
        let is_damaged =
            [state.over, state.token, state.ttl, state.until, state.born.unwrap_or(0)].contains(&MAX_STORED);
        if state.unreadable || is_damaged {
            target.forget((target.state.lock.clone(), State::default()));
            self.has_lost_data = true;
        }
    }

    fn step_back(&mut self, server: usize) {
        if self.mutant == Some(Mutant::StepForward) {
            return self.schedule_step_forward(server);
        }
        let most = if self.profile.has_big_steps { 3 * self.ttl_us() } else { micros(self.profile.quarantine) / 10 };
        let limit = i64::try_from(most).expect("the duration fits in i64");
        let by = self.fault_rng.signed(-limit, -1);
        let target = &mut self.servers[server];
        if self.profile.has_big_steps || target.clock.offset(self.now, self.date) + by >= -limit {
            target.clock.step(self.now, by);
        }
    }

    /// Leaves the leader with a bare quorum, then steps the clock of one node in that quorum forward.
    fn schedule_step_forward(&mut self, server: usize) {
        let (Some(leader), ttl) = (self.last_leader, self.ttl_us()) else { return };
        let servers = self.profile.lists[0].len();
        for other in 1..servers.div_ceil(2) {
            let path = &mut self.paths[leader][(server + other) % servers];
            (path.cut_up, path.cut_down) = (true, true);
            let heals = Event::Heal { slot: leader, server: (server + other) % servers };
            self.schedule(self.now + 3 * ttl, heals);
        }
        self.schedule(self.now + ttl * 12 / 10, Event::StepForward(server));
    }

    /// Steps a node's clock forward and restarts the standbys, so that only the leader has seen the earlier time.
    pub fn step_forward(&mut self, server: usize) {
        let by = i64::try_from(2 * self.ttl_us()).expect("the duration fits in i64");
        self.servers[server].clock.step(self.now, by);
        self.note(&format!("server {server}: clock stepped forward"));
        let leader = self.last_leader;
        for slot in (0..self.candidates.len()).filter(|slot| Some(*slot) != leader) {
            self.terminate(slot);
        }
    }

    /// Steps all node clocks back, as when their common time source is corrected.
    fn step_all_back(&mut self) {
        if !self.profile.has_big_steps {
            return;
        }
        let by = self.fault_rng.signed(-20 * i64::try_from(self.ttl_us()).expect("the duration fits in i64"), -1);
        self.date = self.date.saturating_add_signed(by);
        self.has_stepped = true;
        for server in &mut self.servers {
            server.clock.step(self.now, by);
        }
    }

    fn change_rates(&mut self, slot: usize, server: usize) {
        if self.mutant == Some(Mutant::RatesBeyond) {
            return;
        }
        let ppm = self.profile.rate(&mut self.fault_rng, ClockOf::Node);
        self.servers[server].clock.set_rate(self.now, ppm);
        let ppm = self.profile.rate(&mut self.fault_rng, ClockOf::Candidate);
        self.candidates[slot].clock.set_rate(self.now, ppm);
        self.reset_timers(slot);
    }

    /// Slews each node's clock towards the true time, as NTP does.
    pub fn slew_clocks(&mut self) {
        self.schedule(self.now + self.ttl_us() / 4, Event::SlewClocks);
        if self.mutant == Some(Mutant::RatesBeyond) {
            return;
        }
        let limit = i64::try_from(micros(self.profile.quarantine) / 10).expect("the duration fits in i64");
        for server in usize::from(self.profile.has_skewed_clock)..self.servers.len() {
            let offset = self.servers[server].clock.offset(self.now, self.date);
            if offset.abs() < limit / 4 && self.profile.has_worst_rates {
                let ppm = self.profile.rate(&mut self.fault_rng, ClockOf::Node);
                self.servers[server].clock.set_rate(self.now, ppm);
            } else if offset.abs() > limit {
                self.servers[server].clock.set_rate(self.now, -offset.signum() * RATE);
            }
        }
    }

    fn cut(&mut self, slot: usize, server: usize) {
        let directions = self.fault_rng.between(1, 3);
        let path = &mut self.paths[slot][server];
        path.cut_up |= directions & 1 != 0;
        path.cut_down |= directions & 2 != 0;
        let duration = self.fault_rng.between(1, 3 * self.ttl_us());
        self.schedule(self.now + duration, Event::Heal { slot, server });
    }

    /// Resolves a node's name to another server in the list. A server outside the list would amount to a different
    /// list.
    fn readdress(&mut self, slot: usize, server: usize) {
        if self.candidates[slot].process.is_none() {
            return;
        }
        let node = self.fault_rng.index(self.candidates[slot].targets.len());
        let old = self.candidates[slot].targets[node];
        if !self.candidates[slot].list.contains(&server) {
            return;
        }
        let is_back = self.fault_rng.permille(500);
        self.candidates[slot].targets[node] = if is_back { self.candidates[slot].list[node] } else { server };
        self.reset(slot, old);
    }

    pub fn reset(&mut self, slot: usize, server: usize) {
        self.reset_later(slot, server, 0);
    }

    fn reset_later(&mut self, slot: usize, server: usize, later: u64) {
        let id = self.process_id(slot);
        let Some(process) = &self.candidates[slot].process else { return };
        let closed: Vec<_> =
            process.wires.iter().copied().filter(|(_, wire)| self.wires[*wire].server == server).collect();
        for (node, wire) in closed {
            let at = self.now + later + self.paths[slot][server].trip;
            self.schedule(at, Event::Closed(id, node, wire));
        }
    }

    /// Takes the lock as go-redsync does: whenever a quorum of keys is missing, without any other check.
    pub fn contend_as_redsync(&mut self) {
        let ttl = self.ttl_us();
        self.schedule(self.now + ttl / 16, Event::Redsync);
        let is_free = |server: &usize| {
            let target = &self.servers[*server];
            let is_reached = target.is_up && !target.is_hung && target.state.write_error.is_none();
            is_reached && target.state.owner(self.node_time(*server) / 1000).is_none()
        };
        let list = self.profile.lists[0].clone();
        let free: Vec<usize> = list.iter().copied().filter(is_free).collect();
        if self.now < self.redsync_until || free.len() < quorum(list.len()) {
            return;
        }
        let owner = Owner::found(&format!("redsync{}", self.now));
        for server in free {
            let expires = Some(self.node_time(server) / 1000 + ttl / 1000);
            self.servers[server].state.lock = Some(Lock { owner: owner.clone(), expires });
        }
        // Subtract go-redsync's allowance for clock drift.
        self.redsync_until = self.now + ttl * 99 / 100;
        self.note("a contender that speaks Redsync leads");
        for slot in 0..self.candidates.len() {
            let now = self.clock_now(slot);
            if self.candidates[slot].published.is_some_and(|belief| now < belief.deadline) {
                self.fail(&format!("a contender that speaks Redsync leads while candidate {slot} believes"));
            }
        }
    }

    /// Sets a foreign key if the lock is free, as go-redsync or an operator might.
    fn set_foreign(&mut self, server: usize) {
        let now = self.node_time(server) / 1000;
        let has_expiry = self.fault_rng.permille(700);
        let longest = self.fault_rng.pick(&[1, 1, 40]) * micros(self.profile.longest()) / 1000;
        let ttl = self.fault_rng.between(1, longest);
        let owner = Owner::found(&format!("foreign{}", self.fault_rng.next()));
        let target = &mut self.servers[server].state;
        if target.owner(now).is_some() {
            return;
        }
        target.lock = Some(Lock { owner: owner.clone(), expires: has_expiry.then_some(now + ttl) });
        if !has_expiry {
            let at = self.now + self.fault_rng.between(1, 2 * self.ttl_us());
            self.schedule(at, Event::Unblock(server, owner));
        }
    }
}
