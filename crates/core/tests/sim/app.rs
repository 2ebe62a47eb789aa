//! Replicas whose apps fail, restart and rely on a reported validity, on healthy Redis nodes (protocol rules 27 and
//! 28).
//!
//! Each history alternates between a burst of random faults and a quiet period. In the quiet period a replica with a
//! working app has to lead within the app grace plus one TTL. No replica may ever be elected while another replica's
//! app relies on a validity, whatever happens to the withdrawals of its tasks.

use std::time::Duration;

use redleader_core::event::StepDown;
use redleader_core::request::{Readiness, Request};

use crate::candidate::Feed;
use crate::contention;
use crate::profile::micros;
use crate::task::Task;
use crate::trace::Trace;
use crate::world::World;
use test_model::figures::setting;
use test_model::rng::Rng64;

const BURSTS: usize = 6;
/// Lines of the timeline that the replay of one seed prints.
const LINES: usize = 2000;
/// The maximum interval between two reports of an app's state, in microseconds.
const CHECK_EVERY: u64 = 250_000;
/// The validity that an app needs for a short unit of work.
const CHECK_VALIDITY: Duration = Duration::from_secs(2);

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

/// A state that was reported to one process of a replica.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Report {
    generation: u32,
    state: State,
}

#[derive(Clone, Copy)]
struct App {
    state: State,
    last_report: Option<Report>,
    /// The generation of the last process that got SIGTERM.
    terminated: Option<u32>,
    /// The end of the validity that the app was given, in true time.
    works_until: u64,
}

/// The way in which the replicas of a world learn the states of their apps.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Source {
    Detection,
    HealthCheck,
    /// An `Elector`, which has no app grace, and does not recover the lock of a dead process.
    Library,
}

impl Source {
    /// Returns the states that this source can report.
    fn states(self) -> &'static [State] {
        match self {
            Self::Detection => &[State::Working, State::NotReady, State::Absent],
            Self::HealthCheck => &[State::Working, State::Unhealthy],
            Self::Library => &[State::Working, State::NotReady],
        }
    }

    /// Returns the state that this source reports for an app that has crashed.
    fn after_crash(self) -> State {
        match self {
            Self::Detection | Self::Library => State::NotReady,
            Self::HealthCheck => State::Unhealthy,
        }
    }
}

struct Simulation {
    world: World,
    rng: Rng64,
    apps: Vec<App>,
    /// One task for each app, or none in this world.
    tasks: Vec<Task>,
    /// The values of `for` in the apps' ordinary requests. The long ones would cover every task's promise.
    limits: &'static [Duration],
    source: Source,
}

/// Runs the history of one seed. Returns its longest wait for a working leader, in percent of the bound.
pub fn history(seed: u64) -> Result<u64, String> {
    let mut rng = Rng64::new(seed);
    let replicas = rng.pick(&[2, 2, 3, 4]);
    let mut world = contention::world(seed, replicas, 3, 250);
    let ttl = world.profile.longest();
    world.profile.ranks = if rng.permille(300) { vec![2, 0, 1] } else { vec![0] };
    world.profile.min_tenure = Some(rng.pick(&[0, 500]));

    let source = rng.pick(&[Source::Detection, Source::HealthCheck, Source::Library]);
    world.app_grace = match source {
        Source::Detection | Source::HealthCheck => Some(ttl * rng.pick(&[1, 3, 8])),
        Source::Library => None,
    };

    if setting("SEED").is_some() {
        world.trace = Trace::on();
    }

    let apps = vec![App { state: State::Working, last_report: None, terminated: None, works_until: 0 }; replicas];
    let has_tasks = rng.permille(500);
    let tasks = vec![Task::default(); if has_tasks { replicas } else { 0 }];
    let limits: &[Duration] = if has_tasks { &[CHECK_VALIDITY] } else { &[CHECK_VALIDITY, Duration::MAX] };
    let mut simulation = Simulation { world, rng, apps, tasks, limits, source };
    let result = simulation.run();

    for line in simulation.world.trace.last(LINES) {
        println!("{line}");
    }
    result.map_err(|message| format!("seed {seed}: {message}"))
}

impl Simulation {
    fn run(&mut self) -> Result<u64, String> {
        let ttl = micros(self.world.profile.longest());
        let grace = self.world.app_grace.map_or(ttl, micros);

        // Let the quarantine of the new lock pass.
        self.advance(2 * ttl)?;

        let mut longest = 0;
        for _ in 0..BURSTS {
            for _ in 0..self.rng.between(1, 12) {
                self.inject();
                let longest_pause = self.rng.pick(&[ttl / 8, ttl, 2 * grace]);
                let pause = self.rng.between(0, longest_pause);
                self.advance(pause)?;
            }

            // The quiet period needs at least one working app.
            let recovered = self.rng.index(self.apps.len());
            self.apps[recovered].state = State::Working;
            let is_quiet = self.advance_until(4 * ttl, Self::is_quiet)?;
            assert!(is_quiet, "not every replica has restarted");

            longest = longest.max(self.wait_for_work(grace + ttl)?);
            longest = longest.max(self.crash_with_app(ttl)?);
        }
        Ok(longest)
    }

    /// Injects a random fault, into the leader more often than into another replica.
    fn inject(&mut self) {
        let anyone = self.rng.index(self.apps.len());
        let slot = match self.leader() {
            Some(leader) if self.rng.permille(600) => leader,
            Some(_) | None => anyone,
        };

        match self.rng.between(0, 7) {
            0 => self.world.terminate(slot),
            1 => self.request(slot, Request::Yield { to: None }),
            2 => {
                self.apps[slot].terminated = Some(self.world.candidates[slot].generation);
                self.request(slot, Request::Shutdown);
            }
            _ => self.apps[slot].state = self.rng.pick(self.source.states()),
        }
    }

    /// Kills a leader together with its app. If another replica can work, that costs no more than the lock's expiry.
    fn crash_with_app(&mut self, ttl: u64) -> Result<u64, String> {
        if self.source == Source::Library {
            return Ok(0);
        }
        let Some(leader) = self.leader() else { return Ok(0) };

        let standby = (leader + 1) % self.apps.len();
        self.apps[standby].state = State::Working;
        self.advance(3 * ttl)?;
        // The standby may have taken over by priority.
        if self.leader() != Some(leader) {
            return Ok(0);
        }

        self.apps[leader].state = self.source.after_crash();
        self.world.terminate(leader);

        // A standby that has resigned campaigns last.
        self.wait_for_work(ttl + ttl / 8)
    }

    /// Runs until the leader's app works. Returns the time that this took, in percent of `bound`.
    fn wait_for_work(&mut self, bound: u64) -> Result<u64, String> {
        let began = self.world.now;
        if self.advance_until(bound, Self::has_working_leader)? {
            return Ok((self.world.now - began) * 100 / bound);
        }

        let states: Vec<State> = self.apps.iter().map(|app| app.state).collect();
        Err(format!("no leader with a working app after {} ms: {:?} leads, {states:?}", bound / 1000, self.leader()))
    }

    fn advance(&mut self, time: u64) -> Result<(), String> {
        self.advance_until(time, |_| false).map(drop)
    }

    /// Runs for `time`, or until `is_done`. Returns true if `is_done` holds.
    fn advance_until(&mut self, time: u64, is_done: impl Fn(&Self) -> bool) -> Result<bool, String> {
        let end = self.world.now + time;

        while self.world.now < end && !is_done(self) {
            // Stop at each election, so that the validities are checked at its very moment.
            let next_check = end.min(self.world.now + self.rng.between(1, CHECK_EVERY));
            let token = self.world.last_token;
            self.world.run_until(next_check, |world| world.last_token != token);
            self.check_promises()?;

            for slot in 0..self.apps.len() {
                self.report_change(slot);
                self.read_validity(slot);
            }
            for (slot, task) in self.tasks.iter_mut().enumerate() {
                task.step(&mut self.world, &mut self.rng, slot);
            }
        }
        Ok(is_done(self))
    }

    /// Fails if the app of a former leader still relies on its validity, or if a check of the world has failed.
    fn check_promises(&self) -> Result<(), String> {
        for (slot, app) in self.apps.iter().enumerate() {
            let is_superseded = Some(slot) != self.world.last_leader;
            let task_works_until = self.tasks.get(slot).map_or(0, Task::works_until);
            if is_superseded && self.world.now < app.works_until.max(task_works_until) {
                return Err(format!("a replica is elected while the app of candidate {slot} believes its validity"));
            }
        }

        self.world.failure.clone().map_or(Ok(()), Err)
    }

    /// Returns the report that a replica's current process must have got.
    fn due_report(&self, slot: usize) -> Report {
        Report { generation: self.world.candidates[slot].generation, state: self.apps[slot].state }
    }

    /// Reports the app's state to its replica, if the state has changed or the replica has restarted.
    fn report_change(&mut self, slot: usize) {
        let report = self.due_report(slot);
        if self.apps[slot].last_report == Some(report) {
            return;
        }
        self.apps[slot].last_report = Some(report);

        let is_ready = matches!(report.state, State::Working | State::Unhealthy);
        let is_healthy = matches!(report.state, State::Working | State::NotReady);
        self.request(slot, Request::Readiness(if is_ready { Readiness::Ready } else { Readiness::NotReady }));
        self.request(slot, Request::Health(is_healthy));

        // App detection resigns early if the leader's app has disappeared, but not if its probe fails.
        let is_detected = report.state == State::NotReady && self.source != Source::Library;
        if is_detected && self.leader() == Some(slot) && self.rng.permille(500) {
            self.request(slot, Request::Resign { reason: StepDown::AppUnhealthy, cooldown: Duration::ZERO });
        }
    }

    /// Lets a working app read `/leader` now and then, and rely on the validity in the response.
    fn read_validity(&mut self, slot: usize) {
        let now = self.world.clock_now(slot);
        let app = &mut self.apps[slot];
        let candidate = &mut self.world.candidates[slot];
        let Some(process) = &mut candidate.process else { return };

        let validity = process.core.leadership().valid_for(now);
        if app.state != State::Working || validity.is_zero() || !self.rng.permille(200) {
            return;
        }

        let limit = self.rng.pick(self.limits);
        let until = now + validity.min(limit);
        process.core.promise(until, None);
        app.works_until = app.works_until.max(candidate.clock.when(until.as_micros()));
    }

    fn request(&mut self, slot: usize, request: Request) {
        self.world.note(&format!("candidate {slot} is asked {request:?}"));
        self.world.feed(slot, Feed::Request(request));
    }

    /// Returns true if every replica runs, is not terminating, and knows the state of its app.
    fn is_quiet(&self) -> bool {
        self.apps.iter().enumerate().all(|(slot, app)| {
            let candidate = &self.world.candidates[slot];
            let is_running = candidate.process.is_some() && app.terminated != Some(candidate.generation);
            is_running && app.last_report == Some(self.due_report(slot))
        })
    }

    fn has_working_leader(&self) -> bool {
        self.leader().is_some_and(|slot| self.apps[slot].state == State::Working)
    }

    fn leader(&self) -> Option<usize> {
        let leads =
            |slot: &usize| self.world.candidates[*slot].published.is_some_and(|belief| !belief.is_stepping_down);
        (0..self.apps.len()).find(leads)
    }
}
