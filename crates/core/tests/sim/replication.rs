//! Demotions, promotions and restores of running servers, in worlds without other faults (rules 2 and 9).
//!
//! Demotions and promotions also occur among the random faults. Restores do not, because only replicas that saw the
//! newer data can detect one. In these worlds, all replicas have seen it.

use std::time::Duration;

use redleader_core::event::StepDown;
use redleader_core::reply::quorum;
use redleader_core::request::Request;

use crate::candidate::Feed;
use crate::contention::{elected, world};
use crate::profile::micros;
use crate::world::World;
use test_model::mutant::Mutant;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum History {
    /// The servers receive older data as Redis replicas, and are promoted.
    Promoted,
    /// The servers receive older data as Redis replicas, and accept writes.
    Writable,
    /// Like `Promoted`, with data from a redleader version that recorded no promotions.
    PromotedUnrecorded,
    /// A backup is restored, or databases are swapped.
    Restored,
    /// The servers no longer report an old promotion.
    BacklogExpired,
    /// The servers were promoted long ago, under a redleader version that did not record it.
    Upgraded,
}

const HISTORIES: [History; 6] = [
    History::Promoted,
    History::Writable,
    History::PromotedUnrecorded,
    History::Restored,
    History::BacklogExpired,
    History::Upgraded,
];

/// Runs one world and returns its violation, if any.
pub fn failure(seed: u64, mutant: Option<Mutant>) -> Option<String> {
    let replicas = if seed.is_multiple_of(5) { 3 } else { 2 };
    let servers = if seed.is_multiple_of(2) { 1 } else { 3 };
    let mut world = world(seed, replicas, servers, 500);
    if let Some(mutant) = mutant {
        world.activate(mutant);
    }

    let history = world.fault_rng.pick(&HISTORIES);
    match history {
        History::BacklogExpired | History::Upgraded => world.keep_data(history),
        History::Promoted | History::Writable | History::PromotedUnrecorded | History::Restored => {
            world.lose_data(history)
        }
    }

    world.failure.map(|failure| format!("{history:?}, seed {seed}, {failure}"))
}

impl World {
    /// Advances time by `min` to `max` tenths of the TTL.
    fn advance_ttl_tenths(&mut self, min: u64, max: u64) {
        let tenth = micros(self.profile.longest()) / 10;
        let until = self.now + self.fault_rng.between(min * tenth, max * tenth);
        self.run_until(until, |_| false);
    }

    /// Waits for the next election, and returns the winner.
    fn elect(&mut self) -> usize {
        let before = elected(self);
        if !self.run_until(self.now + self.quiet_bound(), |world| elected(world) > before) {
            self.fail("no leader, though a majority has been healthy for long enough");
        }
        self.last_leader.unwrap_or_default()
    }

    fn standbys_of(&self, leader: usize) -> Vec<usize> {
        (0..self.candidates.len()).filter(|slot| *slot != leader).collect()
    }

    /// Checks that the leader stays when no data is lost.
    fn keep_data(&mut self, history: History) {
        for server in &mut self.servers {
            server.state.promotion = Some(1);
        }
        let leader = self.elect();
        self.advance_ttl_tenths(3, 6);

        // Either our record of the promotion disappears, or the server's report of it.
        for server in &mut self.servers {
            if history == History::Upgraded {
                server.state.state.promoted = None;
            } else {
                server.state.promotion = None;
            }
        }
        self.advance_ttl_tenths(10, 11);

        if self.candidates[leader].published.is_none() || elected(self) > 1 {
            self.fail(&format!("candidate {leader} lost its leadership while nothing was wrong"));
        }
    }

    /// Rolls a quorum back to older data while the leader is paused, so that it cannot repair anything.
    fn lose_data(&mut self, history: History) {
        let mut leader = self.elect();
        self.advance_ttl_tenths(0, 4);
        self.take_snapshots(history);

        // After a handover, the snapshots also have an older token.
        let is_handed_over = self.fault_rng.permille(500);
        if is_handed_over {
            let cooldown = Duration::from_secs(1);
            self.feed(leader, Feed::Request(Request::Resign { reason: StepDown::Resign, cooldown }));
            leader = self.elect();
        }

        if history == History::Restored {
            self.let_standbys_see_newer_data(leader, is_handed_over);
        } else {
            self.advance_ttl_tenths(1, 12);
        }

        self.pause(leader, 2 * self.quiet_bound());
        let rolled_back = quorum(self.servers.len());
        for server in &mut self.servers[..rolled_back] {
            server.forget(server.snapshot.clone());
            server.state.is_replica = history != History::Restored;
        }

        // New processes have seen no token, and rely on the scripts alone.
        if history != History::Restored {
            for slot in self.standbys_of(leader) {
                self.terminate(slot);
                self.start(slot);
            }
        }

        // The standbys campaign on the writable Redis replicas before these are promoted.
        if history == History::Writable {
            self.advance_ttl_tenths(5, 10);
        }
        for server in 0..rolled_back {
            self.promote(server);
        }

        // The world's own checks fail if this election comes too early, or repeats a token.
        self.elect();
    }

    /// Saves the data to which the servers are rolled back.
    fn take_snapshots(&mut self, history: History) {
        for server in &mut self.servers {
            let mut state = server.state.state.clone();
            if history == History::PromotedUnrecorded {
                state.promoted = None;
            }
            server.snapshot = (server.state.lock.clone(), state);
        }
    }

    /// Waits until every standby has checked the lock since the handover, or since the snapshot's key expired.
    fn let_standbys_see_newer_data(&mut self, leader: usize, is_handed_over: bool) {
        if !is_handed_over {
            self.advance_ttl_tenths(10, 14);
            return;
        }
        self.advance_ttl_tenths(7, 14);

        // Pause the standbys until the key that they saw has expired, so that only the token reveals the rollback.
        for slot in self.standbys_of(leader) {
            self.pause(slot, micros(self.profile.longest()));
        }
        self.advance_ttl_tenths(8, 9);
    }
}
