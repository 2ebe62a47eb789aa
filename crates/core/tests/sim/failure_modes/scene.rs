//! A world with exact clocks and a healthy network, in which a script injects one fault and measures the gap.

use std::time::Duration;

use redleader_core::request::Request;
use redleader_core::timing::{Timing, TimingConfig};

use crate::candidate::Feed;
use crate::contention;
use crate::trace::Trace;
use crate::world::World;
use test_model::clock::Clock;
use test_model::figures::setting;
use test_model::rng::Rng64;

const SECOND: u64 = 1_000_000;

/// The durations of docs/concepts/timing.md, in microseconds. They follow from that page, and never from the core.
#[derive(Clone, Copy, Debug)]
pub struct Timers {
    pub ttl: u64,
    /// The clock margin times the TTL.
    pub margin: u64,
    pub extend: u64,
    pub node_timeout: u64,
    pub grace: u64,
    pub quarantine: u64,
    pub handover_delay: u64,
    pub reconnection: u64,
    pub acquisition: u64,
}

pub struct Scene {
    pub world: World,
    pub rng: Rng64,
    pub timers: Timers,
    /// True if a paused replica still answers `/readyz`, because only its election loop hangs.
    pub answers_while_paused: bool,
    /// The longest gap so far, in percent of its bound.
    longest: u64,
    /// True if a vote was split during the last measurement.
    was_split: bool,
}

impl Scene {
    /// Creates a world with two or three replicas that start at once, on three or five Redis nodes.
    pub fn new(seed: u64) -> Self {
        Self::with_nodes(seed, Rng64::new(!seed).pick(&[3, 3, 5]))
    }

    pub fn with_nodes(seed: u64, nodes: usize) -> Self {
        let mut rng = Rng64::new(seed).fork();
        let ttl = rng.pick(&[2, 8, 8, 30]) * SECOND;

        // A third of the worlds leave every timer at its default.
        let mut custom = |values: &[u64]| (!seed.is_multiple_of(3)).then(|| rng.pick(values));
        let (extend, grace) = (custom(&[ttl / 8, ttl / 4, ttl / 3]), custom(&[ttl / 20, ttl / 4]));
        let (node_timeout, handover_delay) = (custom(&[ttl / 40, ttl / 20]), custom(&[0, ttl / 4]).unwrap_or(0));
        let mut config = TimingConfig::with_ttl(Duration::from_micros(ttl));
        [config.extend_every, config.grace, config.node_timeout] =
            [extend, grace, node_timeout].map(|time| time.map(Duration::from_micros));
        config.handover_delay = Duration::from_micros(handover_delay);
        let (extend, node_timeout) = (extend.unwrap_or(ttl / 4), node_timeout.unwrap_or(ttl / 20));

        // The expected timers repeat the defaults, so that the bounds do not depend on the code under test.
        let replicas = rng.pick(&[2, 2, 3]);
        let configured_quarantine = ttl + ttl / 10;
        let timers = Timers {
            ttl,
            margin: ttl / 10,
            extend,
            node_timeout,
            grace: grace.unwrap_or(ttl / 8),
            quarantine: if nodes == 1 { configured_quarantine * 3 / 2 } else { configured_quarantine },
            handover_delay,
            reconnection: extend.max(SECOND.max(ttl / 4)),
            acquisition: 2 * node_timeout + 500 * replicas as u64,
        };

        let mut world = contention::world(seed, replicas, nodes, rng.pick(&[250, node_timeout / 20]));
        world.profile.ttls = vec![Duration::from_micros(ttl)];
        world.profile.quarantine = Duration::from_micros(configured_quarantine);
        world.profile.node_timeout = Duration::from_micros(node_timeout);

        // The nodes' clocks differ, but by too little to cost a vote (rule 9).
        let most = i64::try_from(timers.quarantine / 10).unwrap();
        for server in &mut world.servers {
            server.clock = Clock::new(world.date.saturating_add_signed(rng.signed(-most, most)), 0);
        }

        world.scripted = Some(Timing::new(&config).unwrap());
        if setting("SEED").and(setting("ROW")).is_some() {
            world.trace = Trace::on();
        }
        Self { world, rng, timers, answers_while_paused: false, longest: 0, was_split: false }
    }

    /// Runs until a random moment of a settled leadership, and returns the leader.
    pub fn settle(&mut self) -> usize {
        self.wait_between(3 * self.timers.ttl, 4 * self.timers.ttl);
        let leader = (0..self.world.candidates.len()).find(|slot| self.world.candidates[*slot].published.is_some());
        if leader.is_none() {
            self.world.fail("no leader before the fault");
        }
        self.world.note("the leadership is settled");
        leader.unwrap_or(0)
    }

    pub fn wait(&mut self, time: u64) {
        self.world.run_until(self.world.now + time, |_| false);
    }

    pub fn wait_between(&mut self, min: u64, max: u64) {
        let time = self.rng.between(min, max);
        self.wait(time);
    }

    pub fn request(&mut self, slot: usize, request: Request) {
        self.world.feed(slot, Feed::Request(request));
    }

    pub fn request_all(&mut self, request: &Request) {
        (0..self.world.candidates.len()).for_each(|slot| self.request(slot, request.clone()));
    }

    /// Returns the largest set of Redis nodes that leaves a quorum.
    pub fn minority(&self) -> std::ops::Range<usize> {
        0..self.world.servers.len() / 2
    }

    /// Returns a bare quorum of the Redis nodes, or all of them.
    pub fn majority(&mut self) -> std::ops::Range<usize> {
        let all = self.world.servers.len();
        0..self.rng.pick(&[all / 2 + 1, all])
    }

    /// Runs for `time`, and returns the length of each period in which no replica's `/readyz` returns 200.
    pub fn gaps(&mut self, time: u64) -> Vec<u64> {
        let (grace, answers_while_paused) = (self.timers.grace, self.answers_while_paused);
        let (mut gaps, mut ready_until) = (Vec::new(), self.world.now);
        let splits = |world: &World| world.counts.get(&("attempts", "split")).copied();
        let (end, splits_before) = (self.world.now + time, splits(&self.world));
        self.world.run_until(end, |world| {
            let answering = world.candidates.iter().filter(|replica| answers_while_paused || !replica.is_paused);
            let ends = answering.filter_map(|replica| {
                let leadership = replica.published.filter(|leadership| !leadership.is_stepping_down)?;
                Some(replica.clock.when(leadership.deadline.as_micros() - grace))
            });
            match ends.max().filter(|until| world.now < *until) {
                Some(until) => {
                    gaps.extend(world.now.checked_sub(ready_until).filter(|gap| *gap > 0));
                    ready_until = until;
                }
                None => ready_until = ready_until.min(world.now),
            }
            false
        });
        self.was_split = splits(&self.world) != splits_before;
        gaps.extend(end.checked_sub(ready_until).filter(|gap| *gap > 0));
        gaps
    }

    /// Checks that all gaps from now on add up to at most `bound`.
    pub fn expect_gap(&mut self, bound: u64) {
        let total = self.gaps(bound + 4 * self.timers.ttl).iter().sum();
        self.check(total, bound);
    }

    /// Checks one gap. A split vote may add a quarter of the TTL to the acquisition time.
    pub fn check(&mut self, gap: u64, bound: u64) {
        self.longest = self.longest.max((gap * 100).div_ceil(bound.max(1)));
        let pause = if self.was_split && bound > 0 { self.timers.ttl / 4 } else { 0 };
        if gap > bound + pause {
            let ttl = self.timers.ttl / 1000;
            let text =
                format!("no leader for {} ms, and the bound is {} ms at a TTL of {ttl} ms", gap / 1000, bound / 1000);
            self.world.fail(&text);
        }
    }

    /// Returns the longest gap in percent of its bound. Prints the timeline if `SEED` is set and `ROW` is a part of
    /// `fault`.
    pub fn finish(self, fault: &str) -> Result<u64, String> {
        if self.world.trace.is_on() && setting("ROW").is_some_and(|row| fault.contains(&row)) {
            println!("{:?}\n{}", self.timers, self.world.trace.last(usize::MAX).join("\n"));
        }
        self.world.failure.map_or(Ok(self.longest), Err)
    }
}
