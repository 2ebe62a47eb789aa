//! One world for each row of the failure tables. Each `expect_gap` has the row's formula as its argument.

use std::ops::Range;
use std::time::Duration;

use redleader_core::event::StepDown;
use redleader_core::name::Owner;
use redleader_core::promise::PromiseId;
use redleader_core::reply::Kind;
use redleader_core::request::Request;

use super::scene::{Scene, Timers};
use test_model::node::{Lock, State};

/// A way in which a Redis node is unavailable without losing its data.
#[derive(Clone, Copy, Debug)]
enum Outage {
    Hang,
    Partition,
    /// The node closes its connections, and rejects new ones.
    Reject,
    /// The node answers every write with an error.
    Error,
}

const OUTAGES: [Outage; 4] = [Outage::Hang, Outage::Partition, Outage::Reject, Outage::Error];

/// Returns a world with a settled leadership, its leader and its timers.
fn settled(mut scene: Scene) -> (Scene, usize, Timers) {
    let (leader, timers) = (scene.settle(), scene.timers);
    (scene, leader, timers)
}

impl Scene {
    fn set_outage(&mut self, outage: Outage, servers: Range<usize>, is_on: bool) {
        self.world.note(&format!("{outage:?} of servers {servers:?}: {is_on}"));
        for server in servers {
            match outage {
                Outage::Hang if is_on => self.world.servers[server].is_hung = true,
                Outage::Hang => self.world.thaw(server),
                Outage::Partition => {
                    for paths in &mut self.world.paths {
                        (paths[server].cut_up, paths[server].cut_down) = (is_on, is_on);
                    }
                }
                Outage::Reject if is_on => self.world.server_down(server, false),
                Outage::Reject => self.world.servers[server].is_up = true,
                Outage::Error => self.world.servers[server].state.write_error = is_on.then_some(Kind::Misconf),
            }
        }
    }

    fn partition(&mut self, slot: usize) {
        self.world.paths[slot].iter_mut().for_each(|path| (path.cut_up, path.cut_down) = (true, true));
    }

    fn flush(&mut self, servers: Range<usize>) {
        self.world.note(&format!("servers {servers:?} are flushed"));
        self.world.servers[servers].iter_mut().for_each(|server| server.forget((None, State::default())));
    }

    /// Restarts Redis nodes without their data, and returns when they are up again.
    fn restart(&mut self, servers: Range<usize>) {
        let is_silent = self.rng.permille(500);
        servers.clone().for_each(|server| self.world.server_down(server, is_silent));
        self.flush(servers.clone());
        self.wait_between(1, 2 * self.timers.ttl);
        servers.for_each(|server| self.world.server_up(server, self.world.servers[server].epoch));
    }

    /// Overwrites the lock's key as another program would. The key lasts for `time`, or forever.
    fn set_foreign_key(&mut self, servers: Range<usize>, time: Option<u64>) {
        for server in servers {
            let expires = time.map(|time| (self.world.node_time(server) + time) / 1000);
            self.world.servers[server].state.lock = Some(Lock { owner: Owner::found("foreign"), expires });
        }
    }

    fn delete_key(&mut self, servers: Range<usize>) {
        self.world.servers[servers].iter_mut().for_each(|server| server.state.lock = None);
    }

    fn step_clocks(&mut self, servers: Range<usize>, ttls: i64) {
        let (now, by) = (self.world.now, ttls * i64::try_from(self.timers.ttl).unwrap());
        self.world.profile.has_big_steps = true;
        self.world.servers[servers].iter_mut().for_each(|server| server.clock.step(now, by));
    }

    fn resign(&mut self, leader: usize) {
        let cooldown = Duration::from_micros(self.timers.ttl);
        self.request(leader, Request::Resign { reason: StepDown::Resign, cooldown });
    }

    /// Lets the leader report a random validity to its app, and returns that validity. Any withdrawal is lost.
    fn promise(&mut self, leader: usize) -> u64 {
        let validity = self.rng.pick(&[0, self.timers.ttl / 10, self.timers.ttl / 2]);
        let until = self.world.clock_now(leader) + Duration::from_micros(validity);
        let id = self.rng.pick(&[None, Some(PromiseId(1))]);
        self.world.candidates[leader].process.iter_mut().for_each(|process| process.core.promise(until, id));
        validity
    }

    /// Starts the replicas with healthy apps and this app grace.
    fn with_apps(mut self, app_grace: u64) -> Self {
        self.world.app_grace = Some(Duration::from_micros(app_grace));
        self.wait(1);
        self.request_all(&Request::Health(true));
        self
    }

    fn with_wrappers(mut self) -> Self {
        self.world.candidates.iter_mut().for_each(|candidate| candidate.is_guarded = true);
        self
    }

    /// Enables lock recovery for leaderships that have lasted this many TTLs.
    fn with_recovery(mut self, ttls: u32) -> Self {
        self.world.profile.min_tenure = Some(ttls * 1000);
        self
    }
}

pub fn step_down(seed: u64) -> Scene {
    let (mut scene, leader, t) = settled(Scene::new(seed));
    let validity = scene.promise(leader);
    if scene.rng.permille(500) {
        scene.request(leader, Request::Shutdown);
        scene.expect_gap(validity + t.acquisition);
    } else {
        scene.resign(leader);
        scene.expect_gap(validity.max(t.handover_delay) + t.acquisition);
    }
    scene
}

pub fn lost_notification(seed: u64) -> Scene {
    let (mut scene, leader, t) = settled(Scene::new(seed));
    scene.world.healthy.clear();
    scene.world.profile.wake_lost = 1000;
    scene.request(leader, Request::Shutdown);
    scene.expect_gap(t.ttl * 6 / 10 + t.acquisition);
    scene
}

pub fn lost_release(seed: u64) -> Scene {
    let (mut scene, leader, t) = settled(Scene::new(seed));
    scene.partition(leader);
    scene.request(leader, Request::Shutdown);
    scene.expect_gap(t.ttl + t.acquisition);
    scene
}

fn restart_leader(scene: Scene) -> Scene {
    let (mut scene, leader, t) = settled(scene);
    scene.world.terminate(leader);
    scene.wait_between(1, t.ttl / 2);
    scene.world.start(leader);
    scene.expect_gap(t.acquisition);
    scene
}

pub fn sidecar_restart(seed: u64) -> Scene {
    restart_leader(Scene::new(seed).with_recovery(1))
}

pub fn container_restart(seed: u64) -> Scene {
    restart_leader(Scene::new(seed).with_recovery(1).with_wrappers())
}

pub fn early_sidecar_crash(seed: u64) -> Scene {
    let (mut scene, leader, t) = settled(Scene::new(seed).with_recovery(10));
    scene.world.terminate(leader);
    scene.world.start(leader);
    scene.expect_gap(t.ttl + t.acquisition);
    scene
}

pub fn crash(seed: u64) -> Scene {
    let (mut scene, leader, t) = settled(Scene::new(seed));
    scene.world.terminate(leader);
    scene.expect_gap(t.ttl + t.acquisition);
    scene
}

fn pause_leader(scene: Scene) -> Scene {
    let (mut scene, leader, t) = settled(scene);
    scene.world.pause(leader, scene.rng.between(1, 3 * t.ttl));
    scene.expect_gap(t.ttl + t.acquisition);
    scene
}

pub fn stopped_leader(seed: u64) -> Scene {
    pause_leader(Scene::new(seed))
}

pub fn hung_loop(seed: u64) -> Scene {
    let mut scene = Scene::new(seed);
    scene.answers_while_paused = true;
    pause_leader(scene)
}

pub fn partitioned_leader(seed: u64) -> Scene {
    let (mut scene, leader, t) = settled(Scene::new(seed));
    let awaits_reply = |scene: &Scene| {
        let process = scene.world.candidates[leader].process.as_ref();
        process.is_some_and(|process| process.links.iter().any(|link| link.awaited().next().is_some()))
    };
    let is_one_way = scene.rng.permille(500);
    let unanswered_extend = if is_one_way || awaits_reply(&scene) { t.extend } else { 0 };
    scene.partition(leader);
    scene.world.paths[leader].iter_mut().for_each(|path| path.cut_up = !is_one_way);
    scene.expect_gap(t.grace + t.margin + t.node_timeout + t.acquisition + unanswered_extend);
    scene
}

pub fn unhealthy_app(seed: u64) -> Scene {
    let (mut scene, leader, t) = settled(Scene::new(seed).with_apps(60_000_000));
    let validity = scene.promise(leader);
    scene.request(leader, Request::Health(false));
    scene.expect_gap(validity.max(t.handover_delay) + t.acquisition);
    scene
}

pub fn all_apps_unhealthy(seed: u64) -> Scene {
    let mut scene = Scene::new(seed);
    let app_grace = scene.timers.ttl * scene.rng.pick(&[1, 3, 8]);
    let (mut scene, _, t) = settled(scene.with_apps(app_grace));
    scene.request_all(&Request::Health(false));
    let gaps = scene.gaps(5 * (app_grace + t.ttl));
    if gaps.len() < 4 {
        scene.world.fail(&format!("no leader has yielded after each app grace: {gaps:?}"));
    }
    for (number, gap) in gaps.into_iter().enumerate() {
        let wait = if number == 0 { app_grace + t.ttl * 6 / 10 } else { t.ttl * 3 / 4 };
        scene.check(gap, t.handover_delay + wait + t.acquisition);
    }
    scene
}

pub fn redsync_holder(seed: u64) -> Scene {
    let (mut scene, leader, t) = settled(Scene::new(seed));
    let (all, time) = (0..scene.world.servers.len(), scene.rng.between(2 * t.ttl, 3 * t.ttl));
    scene.world.terminate(leader);
    scene.set_foreign_key(all.clone(), Some(time));
    if scene.rng.permille(500) {
        scene.wait(time);
        scene.expect_gap(t.acquisition);
    } else {
        scene.wait(time - t.ttl);
        scene.delete_key(all);
        scene.expect_gap(t.ttl * 6 / 10 + t.acquisition);
    }
    scene
}

pub fn surviving_process(seed: u64) -> Scene {
    let (mut scene, leader, t) = settled(Scene::new(seed).with_wrappers());
    let token = scene.world.last_token;
    scene.world.candidates[leader].is_work_ending = true;
    scene.request(leader, Request::Shutdown);
    scene.request(leader, Request::WorkSurvives(token));
    scene.wait_between(1, 5 * t.ttl);
    scene.request(leader, Request::WorkStopped(token));
    scene.expect_gap(t.acquisition);
    scene
}

pub fn minority_fails(seed: u64) -> Scene {
    let (mut scene, ..) = settled(Scene::new(seed));
    let outage = scene.rng.pick(&OUTAGES);
    for is_on in [true, false] {
        scene.set_outage(outage, scene.minority(), is_on);
        scene.expect_gap(0);
    }
    scene
}

fn quorum_outage(seed: u64, outages: &[Outage]) -> Scene {
    let (mut scene, _, t) = settled(Scene::new(seed));
    let (outage, servers) = (scene.rng.pick(outages), scene.majority());
    scene.set_outage(outage, servers.clone(), true);
    scene.wait_between(1, 3 * t.ttl);
    scene.set_outage(outage, servers, false);
    scene.expect_gap(t.reconnection + t.acquisition);
    scene
}

pub fn no_quorum(seed: u64) -> Scene {
    quorum_outage(seed, &OUTAGES)
}

pub fn connection_limit(seed: u64) -> Scene {
    quorum_outage(seed, &[Outage::Reject])
}

pub fn lost_connections(seed: u64) -> Scene {
    let (mut scene, leader, _) = settled(Scene::new(seed));
    (0..scene.world.servers.len()).for_each(|server| scene.world.reset(leader, server));
    scene.expect_gap(0);
    scene.world.wires.iter_mut().for_each(|wire| wire.is_down_dead = true);
    scene.expect_gap(0);
    scene
}

pub fn lossy_network(seed: u64) -> Scene {
    let (mut scene, _, t) = settled(Scene::new(seed));
    scene.world.healthy.drain(scene.minority());
    let profile = &mut scene.world.profile;
    (profile.lost, profile.late, profile.slow, profile.max_late) = (200, 200, 200, t.ttl);
    scene.expect_gap(0);
    scene
}

pub fn one_node_loses_data(seed: u64) -> Scene {
    let (mut scene, ..) = settled(Scene::new(seed));
    scene.flush(0..1);
    scene.expect_gap(0);
    scene.world.server_down(0, false);
    scene.flush(0..1);
    scene.expect_gap(0);
    scene.world.server_up(0, scene.world.servers[0].epoch);
    scene.expect_gap(0);
    scene
}

pub fn majority_loses_data(seed: u64) -> Scene {
    let (mut scene, _, t) = settled(Scene::new(seed));
    let servers = scene.majority();
    if scene.rng.permille(300) {
        scene.flush(servers);
    } else {
        scene.restart(servers);
    }
    scene.expect_gap(t.reconnection + t.quarantine + t.acquisition);
    scene
}

pub fn long_key_is_flushed(seed: u64) -> Scene {
    let mut scene = Scene::new(seed);
    let (t, all) = (scene.timers, 0..scene.world.servers.len());
    let time = t.ttl * scene.rng.pick(&[6, 450]);
    scene.set_foreign_key(all.clone(), Some(time));
    // The flush may come during the first quarantine, or just after it.
    scene.wait_between(t.ttl / 4, 3 * t.ttl);
    scene.flush(all);
    let wait = time.min(10 * t.ttl) * 11 / 10;
    let gap = scene.gaps(wait + 4 * t.ttl).iter().sum();
    scene.check(gap, t.ttl * 6 / 10 + wait + t.acquisition);
    if gap + t.node_timeout < wait {
        scene.world.fail(&format!("a leader after {} ms, while the key's holder may still be working", gap / 1000));
    }
    scene
}

pub fn new_lock(seed: u64) -> Scene {
    let mut scene = Scene::new(seed);
    scene.expect_gap(scene.timers.quarantine + scene.timers.acquisition);
    scene
}

/// Returns a world with one or three Redis nodes, and true if it has one.
fn single_or_three(seed: u64) -> (Scene, bool) {
    let is_single = seed.is_multiple_of(2);
    (settled(Scene::with_nodes(seed, if is_single { 1 } else { 3 })).0, is_single)
}

pub fn failover(seed: u64) -> Scene {
    let (mut scene, is_single) = single_or_three(seed);
    let t = scene.timers;
    scene.world.profile.passes_run_id = scene.rng.permille(500);
    scene.world.failover(0);
    scene.expect_gap(if is_single { t.quarantine + t.extend + t.acquisition } else { 0 });
    scene
}

pub fn demotion(seed: u64) -> Scene {
    let (mut scene, is_single) = single_or_three(seed);
    let t = scene.timers;
    scene.world.servers[0].state.is_replica = true;
    if is_single {
        scene.wait_between(1, 3 * t.ttl);
    } else {
        scene.expect_gap(0);
    }
    scene.world.promote(0);
    scene.expect_gap(if is_single { t.quarantine + t.ttl * 6 / 10 + t.acquisition } else { 0 });
    scene
}

pub fn deleted_key(seed: u64) -> Scene {
    let (mut scene, ..) = settled(Scene::new(seed));
    let servers = scene.majority();
    scene.delete_key(servers);
    scene.expect_gap(0);
    scene
}

pub fn full_memory(seed: u64) -> Scene {
    let (mut scene, leader, t) = settled(Scene::new(seed));
    let servers = scene.majority();
    scene.world.servers[servers.clone()].iter_mut().for_each(|server| server.state.write_error = Some(Kind::Oom));
    scene.expect_gap(0);
    scene.request(leader, Request::Shutdown);
    scene.wait_between(1, 4 * t.ttl);
    servers.for_each(|server| scene.world.heal_server(server));
    scene.expect_gap(t.ttl / 4 + t.acquisition);
    scene
}

pub fn other_data(seed: u64) -> Scene {
    let (mut scene, _, t) = settled(Scene::new(seed));
    scene.set_foreign_key(scene.minority(), None);
    scene.expect_gap(0);
    let servers = scene.majority();
    scene.set_foreign_key(servers.clone(), None);
    scene.wait_between(t.ttl, 4 * t.ttl);
    scene.delete_key(servers);
    scene.expect_gap(t.ttl / 4 + t.acquisition);
    scene
}

pub fn one_damaged_node(seed: u64) -> Scene {
    let (mut scene, _, t) = settled(Scene::new(seed));
    match scene.rng.between(0, 3) {
        0 => scene.set_foreign_key(0..1, Some(450 * t.ttl)),
        1 => scene.world.servers[0].state.state.unreadable = true,
        _ => scene.world.damage(0),
    }
    scene.expect_gap(0);
    scene
}

pub fn clock_steps_back(seed: u64) -> Scene {
    let (mut scene, leader, t) = settled(Scene::new(seed));
    let (is_majority, has_crashed) = (scene.rng.permille(500), scene.rng.permille(500));
    let servers = if is_majority { scene.majority() } else { scene.minority() };
    if !is_majority && scene.rng.permille(500) {
        scene.world.servers[0].clock.halt(scene.world.now);
    } else {
        let ttls = scene.rng.pick(&[-1, -450]);
        scene.step_clocks(servers, ttls);
    }
    if has_crashed {
        scene.world.terminate(leader);
    }
    scene.expect_gap(match (is_majority, has_crashed) {
        (false, false) => 0,
        (false, true) => t.ttl + t.acquisition,
        (true, false) => t.quarantine + t.acquisition,
        (true, true) => t.quarantine + t.acquisition + t.ttl * 6 / 10,
    });
    scene
}

pub fn duplicate_address(seed: u64) -> Scene {
    let (mut scene, ..) = settled(Scene::new(seed));
    for slot in 0..scene.world.candidates.len() {
        scene.world.candidates[slot].targets.iter_mut().filter(|server| **server == 0).for_each(|server| *server = 1);
        scene.world.reset(slot, 0);
    }
    scene.expect_gap(0);
    scene
}

pub fn clocks_jump_forward(seed: u64) -> Scene {
    let (mut scene, _, t) = settled(Scene::new(seed));
    let (servers, ttls) = (scene.majority(), scene.rng.pick(&[1, 450]));
    scene.step_clocks(servers, ttls);
    scene.expect_gap(t.quarantine + t.acquisition);
    scene
}

pub fn older_data(seed: u64) -> Scene {
    let (mut scene, first, t) = settled(Scene::with_nodes(seed, 1));
    let state = &scene.world.servers[0].state;
    let backup = (state.lock.clone(), state.state.clone());
    scene.resign(first);
    let leader = scene.settle();
    scene.world.terminate(leader);
    scene.world.servers[0].forget(backup);
    scene.expect_gap(t.quarantine + t.ttl * 6 / 10 + t.acquisition);
    scene
}
