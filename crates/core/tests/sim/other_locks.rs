//! Interference from the other locks of a process, which share its connections (rule 16).

use redleader_core::link::Link;
use redleader_core::reply::NodeIndex;

use crate::contention::world;
use crate::event::{Event, ProcessId};
use crate::profile::micros;
use crate::wire::{CONNECT, WireId};
use crate::world::World;

impl World {
    /// Randomly lets another lock's request interfere with one that was just written to the same connection.
    pub fn inject_other_lock_traffic(&mut self, id: ProcessId, node: NodeIndex, wire: WireId) {
        if !self.others.permille(self.profile.others) {
            return;
        }
        let at = self.now + self.others.between(1, 2 * micros(self.profile.node_timeout));
        let server = self.wires[wire].server;
        if !self.is_fault_period_at(server) {
            // A round that waits for a reconnect only finishes in time if the node is close enough.
            let duration = (CONNECT + 2) * self.paths[id.slot][server].trip;
            if duration * 11 / 10 < micros(self.profile.node_timeout) {
                self.schedule(at, Event::Silent(id, node, wire));
            }
            return;
        }
        if self.others.permille(500) {
            return self.schedule(at, Event::Silent(id, node, wire));
        }
        // The other lock's reply is slow, and this lock's reply is queued behind it.
        let (target, connection) = (&self.servers[server], &mut self.wires[wire]);
        if target.is_up && !target.is_hung && target.epoch == connection.epoch && !connection.is_down_dead {
            connection.down_last = connection.down_last.max(at);
            self.schedule(at, Event::OtherLockReply(id, node, wire));
            self.count("held up by others");
        }
    }

    /// Replaces a connection on behalf of another lock, regardless of this lock's replies and pending requests. This is
    /// the worst case.
    pub fn handle_other_lock_timeout(&mut self, slot: usize, node: NodeIndex, wire: WireId) {
        let Some(process) = &self.candidates[slot].process else { return };
        let link = &process.links[node];
        // The other lock may have a shorter node timeout, but it also waits for three round trips.
        let min_timeout =
            (6 * self.paths[slot][self.wires[wire].server].trip).max(micros(self.profile.node_timeout) / 4);
        if link.current() != Some(wire) || self.now < self.wires[wire].opened + min_timeout {
            return;
        }
        self.count(if link.oldest(wire).is_some() { "replaced under a request" } else { "replaced while idle" });
        self.note(&format!(
            "candidate {slot}: another lock hears nothing from node {node}, so the connection is replaced"
        ));
        // A refresh, as for two addresses of one server, reorders requests in the same way.
        let replace = if wire.is_multiple_of(4) { Link::refresh } else { Link::replace };
        self.with_link(slot, node, replace);
    }
}

/// Without other faults, each node's validity is still extended once per interval (rule 16).
#[test]
fn validities_are_extended_while_other_locks_replace_connections() {
    let mut idle = 0;
    let mut busy = 0;
    for seed in 0..40 {
        // Another lock interferes with every request.
        let mut world = world(seed, 2, if seed % 2 == 0 { 3 } else { 5 }, 50_000);
        world.profile.others = 1000;
        assert!(world.run_until(100_000_000, |world| world.last_leader.is_some()), "{:?}", world.failure);

        let leader = world.last_leader.expect("a leader was elected");
        let token = world.candidates[leader].published.expect("the leadership is published").token;
        let process = world.candidates[leader].process.as_ref().expect("the leader is running");
        let every = process.extend_every;
        let validity = process.validity;
        let ttl = micros(process.ttl);

        // The first extend reaches all nodes.
        let settled = world.now + micros(every + world.profile.node_timeout);
        world.run_until(settled, |_| false);

        // A validity falls below this bound only if its node has missed an extend.
        let min_validity = validity - every - world.profile.node_timeout;
        let is_short = |world: &World| {
            let now = world.clock_now(leader);
            let process = world.candidates[leader].process.as_ref().expect("the leader is running");
            process.core.leadership().nodes.iter().any(|node| node.lease.is_none_or(|until| until < now + min_validity))
        };
        let end = world.now + 40 * ttl;
        assert!(!world.run_until(end, is_short), "seed {seed}: a validity was not extended in time");

        // The same leadership must have lasted throughout.
        let current_token = world.candidates[leader].published.map(|belief| belief.token);
        assert_eq!((current_token, world.failure.as_ref()), (Some(token), None), "seed {seed}");

        let count = |what| world.counts.get(&(what, "")).copied().unwrap_or_default();
        idle += count("replaced while idle");
        busy += count("replaced under a request");
    }

    // The result proves something only if both kinds of replacement were frequent.
    println!("connections replaced: {idle} while idle, {busy} under a request");
    assert!(idle > 1000 && busy > 1000, "too few replacements: {idle} idle, {busy} busy");
}
