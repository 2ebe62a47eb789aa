//! Replicas whose apps fail, restart and rely on a reported validity, on healthy Redis nodes (protocol rules 27 and
//! 28).
//!
//! Each history alternates between a burst of random faults and a quiet period. In the quiet period a replica with a
//! working app has to lead within the app grace plus one TTL. No replica may ever be elected while another replica's
//! app relies on a validity.

use std::time::Duration;

use redleader_core::event::StepDown;
use redleader_core::request::{Readiness, Request};

use crate::candidate::Feed;
use crate::contention;
use crate::profile::micros;
use crate::trace::Trace;
use crate::world::World;
use test_model::figures::setting;
use test_model::rng::Rng64;

const BURSTS: usize = 6;
/// Lines of the timeline that the replay of one seed prints.
const LINES: usize = 2000;
/// The maximum interval between two reports of an app's state, in microseconds.
const CHECK_EVERY: u64 = 250_000;

/// The state of an app, as its replica sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Working,
    /// The app's port is closed, or an `Elector` has no work.
    NotReady,
    /// The app fails `--app-ready`.
    Unhealthy,
    /// None of the app's containers is running.
    Absent,
}

#[derive(Clone, Copy)]
struct App {
    state: State,
    /// The process that was last notified, and the state that was reported to it.
    reported: Option<(u32, State)>,
    /// The last process that got SIGTERM.
    terminated: Option<u32>,
    /// The end of the validity that the app was given, in true time.
    works_until: u64,
}

struct Simulation {
    world: World,
    rng: Rng64,
    apps: Vec<App>,
    /// The states that apps can have under this world's configuration.
    states: &'static [State],
}

/// Runs the history of one seed. Returns its longest wait for a working leader, in percent of the bound.
pub fn history(seed: u64) -> Result<u64, String> {
    let mut rng = Rng64::new(seed);
    let replicas = rng.pick(&[2, 2, 3, 4]);
    let mut world = contention::world(seed, replicas, 3, 250);
    let ttl = world.profile.longest();
    world.profile.ranks = if rng.permille(300) { vec![2, 0, 1] } else { vec![0] };
    world.profile.min_tenure = Some(rng.pick(&[0, 500]));
    // App detection, a health check, or the library, which has no app grace.
    let (states, has_grace): (&[State], _) = rng.pick(&[
        (&[State::Working, State::NotReady, State::Absent][..], true),
        (&[State::Working, State::Unhealthy], true),
        (&[State::Working, State::NotReady], false),
    ]);
    world.app_grace = has_grace.then(|| ttl * rng.pick(&[1, 3, 8]));
    let apps = vec![App { state: State::Working, reported: None, terminated: None, works_until: 0 }; replicas];
    if setting("SEED").is_some() {
        world.trace = Trace::on();
    }
    let mut simulation = Simulation { world, rng, apps, states };
    let result = simulation.run();
    simulation.world.trace.last(LINES).iter().for_each(|line| println!("{line}"));
    result.map_err(|message| format!("seed {seed}: {message}"))
}

impl Simulation {
    fn run(&mut self) -> Result<u64, String> {
        let ttl = micros(self.world.profile.longest());
        let grace = self.world.app_grace.map_or(ttl, micros);
        let mut longest = 0;
        self.advance(2 * ttl, |_| false)?;
        for _ in 0..BURSTS {
            for _ in 0..self.rng.between(1, 12) {
                self.inject();
                let most = self.rng.pick(&[ttl / 8, ttl, 2 * grace]);
                let pause = self.rng.between(0, most);
                self.advance(pause, |_| false)?;
            }
            let recovered = self.rng.index(self.apps.len());
            self.apps[recovered].state = State::Working;
            assert!(self.advance(4 * ttl, Self::is_quiet)?, "not every replica has restarted");
            longest = longest.max(self.wait_for_work(grace + ttl)?);
            longest = longest.max(self.crash_with_app(ttl)?);
        }
        Ok(longest)
    }

    fn inject(&mut self) {
        let anyone = self.rng.index(self.apps.len());
        let slot = self.leader().filter(|_| self.rng.permille(600)).unwrap_or(anyone);
        match self.rng.between(0, 7) {
            0 => self.world.terminate(slot),
            1 => self.request(slot, Request::Yield { to: None }),
            2 => {
                self.apps[slot].terminated = Some(self.world.candidates[slot].generation);
                self.request(slot, Request::Shutdown);
            }
            _ => self.apps[slot].state = self.rng.pick(self.states),
        }
    }

    /// Kills a leader together with its app. If another replica can work, that costs no more than the lock's expiry.
    fn crash_with_app(&mut self, ttl: u64) -> Result<u64, String> {
        // The library does not recover the lock of a dead process.
        let Some(leader) = self.leader().filter(|_| self.world.app_grace.is_some()) else { return Ok(0) };
        let standby = (leader + 1) % self.apps.len();
        self.apps[standby].state = State::Working;
        self.advance(3 * ttl, |_| false)?;
        if self.leader() != Some(leader) {
            return Ok(0);
        }
        self.apps[leader].state = self.states[1];
        self.world.terminate(leader);
        // A standby that has resigned campaigns last.
        self.wait_for_work(ttl + ttl / 8)
    }

    fn wait_for_work(&mut self, bound: u64) -> Result<u64, String> {
        let began = self.world.now;
        let is_working = |this: &Self| this.leader().is_some_and(|slot| this.apps[slot].state == State::Working);
        if self.advance(bound, is_working)? {
            return Ok((self.world.now - began) * 100 / bound);
        }
        let states: Vec<State> = self.apps.iter().map(|app| app.state).collect();
        Err(format!("no leader with a working app after {} ms: {:?} leads, {states:?}", bound / 1000, self.leader()))
    }

    /// Runs for `time`, or until `is_done`. Returns true if `is_done` holds.
    fn advance(&mut self, time: u64, is_done: impl Fn(&Self) -> bool) -> Result<bool, String> {
        let end = self.world.now + time;
        while self.world.now < end && !is_done(self) {
            let next = end.min(self.world.now + self.rng.between(1, CHECK_EVERY));
            let before = self.world.last_token;
            self.world.run_until(next, |world| world.last_token != before);
            self.check_promises()?;
            (0..self.apps.len()).for_each(|slot| self.serve(slot));
        }
        Ok(is_done(self))
    }

    fn check_promises(&self) -> Result<(), String> {
        let is_violated =
            |slot: &usize| Some(*slot) != self.world.last_leader && self.world.now < self.apps[*slot].works_until;
        match (0..self.apps.len()).find(is_violated) {
            Some(slot) => Err(format!("a replica is elected while the app of candidate {slot} believes its validity")),
            None => self.world.failure.clone().map_or(Ok(()), Err),
        }
    }

    /// Reports a change of the app's state to its replica, and lets a working app read `/leader` now and then.
    fn serve(&mut self, slot: usize) {
        let (state, generation) = (self.apps[slot].state, self.world.candidates[slot].generation);
        let before = self.apps[slot].reported.replace((generation, state));
        if before != Some((generation, state)) {
            self.report(slot, state);
        }
        let now = self.world.clock_now(slot);
        let candidate = &mut self.world.candidates[slot];
        let Some(process) = &mut candidate.process else { return };
        let validity = process.core.leadership().valid_for(now);
        if state == State::Working && !validity.is_zero() && self.rng.permille(200) {
            let until = now + validity.min(self.rng.pick(&[Duration::from_secs(2), Duration::MAX]));
            process.core.promise(until);
            self.apps[slot].works_until = self.apps[slot].works_until.max(candidate.clock.when(until.as_micros()));
        }
    }

    fn report(&mut self, slot: usize, state: State) {
        let is_ready = matches!(state, State::Working | State::Unhealthy);
        self.request(slot, Request::Readiness(if is_ready { Readiness::Ready } else { Readiness::NotReady }));
        self.request(slot, Request::Health(matches!(state, State::Working | State::NotReady)));
        // App detection resigns early if the leader's app has disappeared, but not if its probe fails.
        let is_detected = state == State::NotReady && self.world.app_grace.is_some();
        if is_detected && self.leader() == Some(slot) && self.rng.permille(500) {
            self.request(slot, Request::Resign { reason: StepDown::AppUnhealthy, cooldown: Duration::ZERO });
        }
    }

    fn request(&mut self, slot: usize, request: Request) {
        self.world.note(&format!("candidate {slot} is asked {request:?}"));
        self.world.feed(slot, Feed::Request(request));
    }

    /// Returns true if every replica runs, is not terminating, and knows the state of its app.
    fn is_quiet(&self) -> bool {
        self.apps.iter().zip(&self.world.candidates).all(|(app, candidate)| {
            let is_running = candidate.process.is_some() && app.terminated != Some(candidate.generation);
            is_running && app.reported == Some((candidate.generation, app.state))
        })
    }

    fn leader(&self) -> Option<usize> {
        let leads =
            |slot: &usize| self.world.candidates[*slot].published.is_some_and(|belief| !belief.is_stepping_down);
        (0..self.apps.len()).find(leads)
    }
}
