//! Crashes, network partitions and frozen processes under load. Only the Go client runs, because curl repeats a POST
//! when a kept connection breaks.
//!
//! `make soak` uses the default timers, and measures each fault without the proxy too.

use std::collections::BTreeMap;
use std::time::Duration;

use test_support::{Mode, Proxy, SOON, Scale, Server, Servers, assert_safe, eventually, figure, let_time_pass, scale};

use crate::callers::{Load, Outcome, Post, kept_connection};
use crate::journal::Journal;
use crate::nodes::start_nodes;
use crate::pod::{Pod, Template};
use crate::service::{LAG, Service};

/// The number of callers in `client.go`.
const CALLERS: usize = 4;

struct World {
    nodes: Servers,
    /// The leader's network paths to the Redis nodes.
    paths: Vec<Proxy>,
    leader: Pod,
    standbys: [Pod; 2],
}

impl World {
    fn start(template: Template) -> Self {
        let nodes = start_nodes();
        let (paths, urls) = Proxy::before(&nodes);
        let leader = template.start("a", &urls);
        leader.sidecar.wait_elected(1, SOON);
        let standbys = ["b", "c"].map(|identity| template.start(identity, &nodes.urls()));
        standbys.iter().for_each(|standby| standby.wait_for_holder(&leader));
        Self { nodes, paths, leader, standbys }
    }

    fn pods(&self) -> [&Pod; 3] {
        [&self.leader, &self.standbys[0], &self.standbys[1]]
    }

    fn outlast_the_lock(&self) {
        let_time_pass("the fault lasts 1.5 TTL", Duration::from_millis(self.leader.template.ttl * 3 / 2));
    }

    fn wait_for_failover(&self) {
        self.outlast_the_lock();
        let elected = || self.standbys.iter().find(|standby| !standby.sidecar.logged("elected").is_empty());
        eventually("a standby is elected", SOON, elected);
    }
}

/// Injects and heals a fault under load, checks the guarantees, and returns the requests that failed with the proxy.
fn measure(name: &str, fault: fn(&mut World)) -> Vec<Outcome> {
    let (ttl, grace) = scale().pick((2000, 500), (8000, 1000));
    let run = |protocol: Option<&'static str>| {
        let mut world = World::start(Template { protocol, ttl, grace, ..Template::DEFAULT });
        let service = Service::start(world.pods());
        let load = Load::start(&["client.go"], &service.address(), 100);
        let_time_pass("the callers drift apart, and send large bodies", Duration::from_secs(1));
        fault(&mut world);
        let outcomes = load.finish();
        let journal = if protocol.is_some() { Journal::check(world.pods()) } else { Journal::read(world.pods()) };
        let (total, kept, new) = (outcomes.len(), pause(&outcomes, "kept"), pause(&outcomes, "new"));
        let failed: Vec<_> = outcomes.into_iter().filter(|outcome| !outcome.is_ok()).collect();
        println!("the first failures: {:#?}", &failed[..failed.len().min(CALLERS)]);
        let text = format!(
            "{} of {total} requests failed, {} overlapped; longest pause {kept} ms on kept connections, {new} ms on \
             new ones; ttl {ttl} ms, grace {grace} ms, a stand-in Service with a lag of {LAG} ms",
            failed.len(),
            journal.overlapping().len(),
        );
        figure(&format!("{name}, {} the proxy", if protocol.is_some() { "with" } else { "without" }), &text);
        failed
    };
    if scale() == Scale::Soak {
        run(None);
    }
    run(Some("http"))
}

/// Returns the longest time between two successful requests of one caller of this kind, in milliseconds.
fn pause(outcomes: &[Outcome], kind: &str) -> u64 {
    let mut last = BTreeMap::new();
    let successes = outcomes.iter().filter(|outcome| outcome.is_ok() && outcome.caller.contains(kind));
    successes.filter_map(|it| Some(it.boot_ms - last.insert(&it.caller, it.boot_ms)?)).max().unwrap()
}

#[test]
#[ignore = "needs go"]
fn a_killed_app_fails_only_its_requests_in_flight() {
    let failed = measure("the app is killed for 1 s", |world| {
        world.leader.app().kill();
        let_time_pass("the app is down", Duration::from_secs(1));
        world.leader.restart_app();
    });
    let is_lost = |outcome: &Outcome| outcome.status == 502 && outcome.error.starts_with("connection-lost");
    // A caller that is sending a large body may see the closed connection before the response.
    assert!(failed.len() <= CALLERS && failed.iter().all(|it| is_lost(it) || it.status == 0), "{failed:#?}");
}

#[test]
#[ignore = "needs go"]
fn a_killed_sidecar_causes_no_overlap_or_duplicate() {
    measure("the leader's sidecar is killed", |world| {
        world.leader.sidecar.kill9();
        world.wait_for_failover();
        world.leader.restart_sidecar();
    });
}

#[test]
#[ignore = "needs go"]
fn a_frozen_leader_admits_nothing_after_its_deadline() {
    measure("the leader's sidecar is frozen", |world| {
        let has_proxy = world.leader.template.protocol.is_some();
        let kept = kept_connection(&world.leader);
        world.leader.sidecar.stop();
        world.wait_for_failover();
        // This request is waiting in the socket when the process resumes, before the election has run again.
        let late = has_proxy.then(|| Post::send_on(kept, 0, 10));
        world.leader.sidecar.cont();
        assert!(late.is_none_or(|mut late| late.response().status == 200));
    });
}

#[test]
#[ignore = "needs go"]
fn a_leader_that_is_partitioned_from_the_nodes_holds_its_requests() {
    let failed = measure("the leader is partitioned from the Redis nodes", |world| {
        world.paths.iter().for_each(|path| path.set(Mode::Blackhole));
        world.wait_for_failover();
        world.paths.iter().for_each(|path| path.set(Mode::Pass));
    });
    assert!(failed.is_empty(), "{failed:#?}");
}

#[test]
#[ignore = "needs go"]
fn an_outage_of_all_nodes_within_the_hold_limit_fails_no_request() {
    let failed = measure("all Redis nodes are stopped", |world| {
        world.nodes.iter().for_each(Server::stop);
        world.outlast_the_lock();
        world.leader.sidecar.wait_for_message("stepped down", 1, SOON);
        world.nodes.iter().for_each(Server::cont);
    });
    assert!(failed.is_empty(), "{failed:#?}");
}

#[test]
#[ignore = "needs go"]
fn a_frozen_standby_fails_no_request() {
    let failed = measure("a standby's sidecar is frozen", |world| {
        world.standbys[0].sidecar.stop();
        world.outlast_the_lock();
        world.standbys[0].sidecar.cont();
    });
    assert!(failed.is_empty(), "{failed:#?}");
}

#[test]
#[ignore = "needs go"]
fn a_restarted_sidecar_recovers_its_lock_and_serves_the_held_requests() {
    let template = Template { ttl: 1500, grace: 200, ..Template::DEFAULT };
    let (_nodes, [mut leader, standby]) = template.pair();
    let_time_pass("the crash loop window passes", Duration::from_millis(template.ttl * 41 / 4));
    let before = Post::send(&standby).assert_served_by(&leader);
    leader.sidecar.kill9();
    let mut held = Post::send(&standby);
    standby.wait_until_held(1);
    leader.restart_sidecar();
    let after = held.assert_served_by(&leader);
    assert_safe!(after.token > before.token, "{after:?} after {before:?}");
    assert_eq!(leader.sidecar.metric("former_locks_total", &[("outcome", "moved")]), 1.0);
    Journal::check_no_overlap([&leader, &standby]);
}
