//! The downtimes of the default and gated installs, for docs/reference/performance.md. Each event runs alone.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use super::events::{self, GATED, LABEL, LOST, Mode};
use super::gated::app::{AS_IN_README, App, GRACE};
use super::unreachable::second_node;
use super::unreachable::shared::{APP_STAYS_DOWN, Leader, wait_for_answer};
use crate::caller::{Caller, get_within};
use crate::case::{Case, Stage, in_parallel};
use crate::cluster::{Cluster, must_succeed};
use crate::pod::{self, SLOW_TIMEOUT};
use test_support::{boot_ms, figure, let_time_pass};

pub const CASES: &[Case] = &[
    Case::new("downtimes-events", both_installs, "the downtimes of the default and gated installs")
        .in_stage(Stage::Idle)
        .soak_only(),
    Case::new("downtimes-node-lost", node_lost, "the downtime of both after the loss of a Kubernetes node")
        .in_stage(Stage::Reboot)
        .soak_only(),
];

const RUNS: usize = 3;
const REPLICAS: usize = 3;

/// Waits until no other install is changing, and keeps the others at rest until the guard is dropped.
fn take_turn() -> MutexGuard<'static, ()> {
    static TURN: Mutex<()> = Mutex::new(());
    TURN.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Measures one install while the other waits for its leader to age, which takes most of the time.
fn both_installs(cluster: &Cluster) {
    in_parallel([LABEL, GATED], |mode| all_events(cluster, &mode));
}

fn all_events(cluster: &Cluster, mode: &Mode) {
    let values = [mode.values, &[AS_IN_README, APP_STAYS_DOWN]].concat();
    let turn = take_turn();
    let mut app = App::install(cluster, &format!("downtimes-{}", mode.name), &values);
    drop(turn);

    // The kubelet delays a container's second restart, so each run begins with new pods.
    for _ in 0..RUNS {
        measure_event(&mut app, mode, events::ROLLOUT);

        wait_a_minute(&app);
        measure(&mut app, "kill -9 of redleader after a minute", kill_sidecar);

        wait_a_minute(&app);
        measure(&mut app, "a hung app with the default probe", hang_app);

        measure(&mut app, "a crashed app that stays down", crash_app);
        for event in [events::RESIGN, events::KILL, events::KILL_APP, events::DELETE, events::EVICT, events::SCALE] {
            measure_event(&mut app, mode, event);
        }
    }

    let turn = take_turn();
    must_succeed("helm upgrade", app.release.upgrade(&["app.readinessProbe.periodSeconds=2"], &[]));
    app.rollout_finished();
    drop(turn);

    for _ in 0..RUNS {
        wait_a_minute(&app);
        measure(&mut app, "a hung app with a probe every 2 s", hang_app);
    }

    let _turn = take_turn();
    app.finish();
}

fn node_lost(cluster: &Cluster) {
    for mode in [LABEL, GATED] {
        let values = [mode.values, &[AS_IN_README]].concat();
        let mut app = second_node::install(cluster, &format!("downtimes-{}", mode.name), REPLICAS, &values).app;

        for _ in 0..RUNS {
            second_node::move_leader(&app);
            measure(&mut app, "loss of the leader's Kubernetes node", lose_node);
        }
        app.finish();
    }
}

/// Reports the longest time for which the Service does not answer during an action on the leader.
fn measure(app: &mut App<'_>, event: &str, action: impl FnOnce(&mut App<'_>, &str)) {
    let _turn = take_turn();
    let leader = wait_for_rest(app);
    let caller = Caller::start(&app.release.service());
    let_time_pass("baseline calls", Duration::from_millis(500));

    action(app, &leader);
    wait_for_rest(app);

    let gap = Duration::from_millis(caller.finish().gap());
    figure(&format!("{} x {event}", app.release.name), &format!("nobody answered for {:.1} s", gap.as_secs_f64()));
    assert!(gap < GRACE, "{event}: the outage lasted a whole app grace");
}

fn measure_event(app: &mut App<'_>, mode: &Mode, event: &str) {
    let (_, inject) = events::EVENTS.into_iter().find(|(name, _)| *name == event).expect("a known event");

    measure(app, event, |app, leader| {
        if let Some(dead) = inject(mode, &mut app.release, leader) {
            app.witness.killed(leader, dead);
        }
    });
}

/// Waits until every replica is ready and the Service has settled, and returns the leader.
fn wait_for_rest(app: &App<'_>) -> String {
    app.release.rolled_out();
    app.wait_for_ready_replicas(REPLICAS);
    app.serving();

    let_time_pass("kube-proxy's sync period ends, as in a cluster at rest", Duration::from_secs(2));
    app.serving()
}

/// Lets the leader outgrow its first minute, in which it neither recovers its lock nor hands over for a failing probe.
fn wait_a_minute(app: &App<'_>) {
    Leader::of(app).assert_stays(GRACE);
}

fn kill_sidecar(app: &mut App<'_>, leader: &str) {
    let dead = app.release.kill(leader, "redleader");
    app.witness.killed(leader, dead);

    assert_eq!(app.serving(), leader, "the restarted sidecar recovers its lock");
}

fn hang_app(app: &mut App<'_>, leader: &str) {
    app.set(leader, "hung");
    wait_for_answer(app, &[leader]);

    app.set(leader, "ready");
}

fn crash_app(app: &mut App<'_>, leader: &str) {
    let address = format!("{}:8080", pod::address(&app.release.pod(leader).expect("the pod exists")));
    assert_eq!(get_within(&address, SLOW_TIMEOUT, "/set/crashed"), None, "the app exits");
    wait_for_answer(app, &[leader]);

    app.kubectl(&format!("delete pod {leader}"));
}

fn lose_node(app: &mut App<'_>, leader: &str) {
    let cluster = app.release.cluster;
    cluster.part("lose", LOST);
    app.witness.killed(leader, boot_ms());
    wait_for_answer(app, &[leader]);

    cluster.part("revive", LOST);
}
