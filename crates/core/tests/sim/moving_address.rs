//! The address of a single Redis node moves to another server, while the old one keeps answering (rule 29).

use redleader_core::timing::{Timing, TimingConfig};

use crate::contention::{elected, world};
use crate::profile::{RATE, micros};
use crate::world::World;
use test_model::rng::Rng64;

/// The server at the address when the world starts, and the other one.
const FIRST: usize = 0;
const SECOND: usize = 1;

/// The server to which the address moves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Destination {
    /// A server without data.
    Empty,
    /// A Redis replica that has just been promoted.
    Promoted,
    /// A promoted Redis replica whose quarantine began earlier, when the address briefly led to it.
    Visited,
    /// The server that the address has left before, whose quarantine is long over.
    Former,
}

const DESTINATIONS: [Destination; 4] =
    [Destination::Empty, Destination::Promoted, Destination::Visited, Destination::Former];

/// Runs one world and returns its violation, if any.
pub fn failure(seed: u64) -> Option<String> {
    let mut rng = Rng64::new(seed).fork();
    let mut world = world(seed, rng.pick(&[2, 3]), 2, rng.pick(&[250, 5000]));
    world.profile.lists = vec![vec![FIRST]];

    let ttl = world.profile.longest();
    let mut config = TimingConfig::with_ttl(ttl);
    config.extend_every = rng.pick(&[None, None, Some(ttl / 8), Some(ttl / 2), Some(ttl * 6 / 10)]);
    world.scripted = Some(Timing::new(&config).unwrap());

    let destination = rng.pick(&DESTINATIONS);
    world.move_address(destination);
    world.failure.map(|failure| format!("{destination:?}, seed {seed}, {failure}"))
}

impl World {
    /// Prepares the destination, and moves the address there. The world's own checks fail if leaderships overlap.
    fn move_address(&mut self, destination: Destination) {
        let mut leader = self.settle_on_single_node();
        let mut server = SECOND;

        match destination {
            Destination::Empty => {}
            Destination::Promoted => self.promote_copy(),
            Destination::Visited => {
                self.promote_copy();
                let visitor = (leader + 1) % self.candidates.len();
                self.restart_at(visitor, SECOND);
                self.pass_time(self.ttl() / 10);
                self.restart_at(visitor, FIRST);
                self.pass_random_time(2 * self.ttl());
            }
            Destination::Former => {
                self.candidates.iter_mut().for_each(|candidate| candidate.targets = vec![SECOND]);
                leader = self.settle_on_single_node();
                server = FIRST;
            }
        }

        let max_lateness = self.choose_clock_rates(leader);
        self.move_for_standbys(leader, server);

        let some_lateness = self.fault_rng.between(0, max_lateness);
        let lateness = self.fault_rng.pick(&[0, some_lateness, max_lateness]);
        let elections = elected(self);
        self.pass_time(lateness);
        self.candidates[leader].targets = vec![server];

        // A leader that cannot reach the new server is left with its old connection.
        self.paths[leader][server].cut_up = self.fault_rng.permille(300);

        self.await_election(elections);
        self.pass_time(2 * self.ttl());
    }

    fn ttl(&self) -> u64 {
        micros(self.profile.longest())
    }

    fn pass_time(&mut self, time: u64) {
        self.run_until(self.now + time, |_| false);
    }

    fn pass_random_time(&mut self, most: u64) {
        let time = self.fault_rng.between(0, most);
        self.pass_time(time);
    }

    /// Waits for an election after the first `elections`. A standby may first wait for the key on the old server, which
    /// the leader can extend for half a TTL.
    fn await_election(&mut self, elections: u64) {
        let bound = self.ttl() / 2 + self.quiet_bound();
        if !self.run_until(self.now + bound, |world| elected(world) > elections) {
            self.fail("no leader, though the address has led to one server for long enough");
        }
    }

    /// Waits for the next leader, checks that renewed connections do not depose it, and returns it at a random phase.
    fn settle_on_single_node(&mut self) -> usize {
        let elections = elected(self);
        self.await_election(elections);
        let leader = self.last_leader.unwrap_or_default();

        self.pass_time(3 * self.ttl());
        self.pass_random_time(self.ttl());
        if self.candidates[leader].published.is_none() || elected(self) != elections + 1 {
            self.fail(&format!("candidate {leader} lost its leadership while nothing was wrong"));
        }

        leader
    }

    /// Gives the second server the data of the first, and promotes it.
    fn promote_copy(&mut self) {
        let primary = &self.servers[FIRST].state;
        let data = (primary.lock.clone(), primary.state.clone());
        self.servers[SECOND].forget(data);
        self.servers[SECOND].state.promotion = Some(1);
    }

    /// Replaces a replica's process with one that has seen no server, and whose address leads to `server`.
    fn restart_at(&mut self, slot: usize, server: usize) {
        self.terminate(slot);
        self.start(slot);
        self.candidates[slot].targets = vec![server];
    }

    /// In half of the worlds, makes the leader's clock as slow as permitted, and all others as fast. Returns the
    /// documented time by which the address may then move late: TTL / 4, or 0.7 s of a TTL of 8 s.
    fn choose_clock_rates(&mut self, leader: usize) -> u64 {
        if self.fault_rng.permille(500) {
            return self.ttl() / 4;
        }

        let now = self.now;
        self.servers.iter_mut().for_each(|server| server.clock.set_rate(now, RATE));
        for slot in 0..self.candidates.len() {
            self.candidates[slot].clock.set_rate(now, if slot == leader { -RATE } else { RATE });
            self.reset_timers(slot);
        }

        self.ttl() * 7 / 80
    }

    /// Moves the address for the standbys. Each one restarts, reconnects, or keeps its connection to the old server.
    fn move_for_standbys(&mut self, leader: usize, server: usize) {
        for slot in (0..self.candidates.len()).filter(|slot| *slot != leader) {
            let old = std::mem::replace(&mut self.candidates[slot].targets[0], server);
            match self.fault_rng.between(0, 2) {
                0 => self.restart_at(slot, server),
                1 => self.reset(slot, old),
                _ => {}
            }
        }
    }
}
