//! Rollouts during which something else happens.

use std::time::Duration;

use super::app::{App, HANDOVER, STARTS_IN_20_S};
use crate::case::in_parallel;
use crate::cluster::{Cluster, seconds_since};
use crate::pod;
use crate::release::LONG;
use test_support::figures::figure;
use test_support::wait::{boot_ms, eventually, let_time_pass};

const NEXT: &str = "podLabels.version=next";

/// An event during a rollout, which gets the name of the old leader.
type Event = fn(&mut App<'_>, &str);

pub fn all(cluster: &Cluster) {
    let events: [(&str, &str, Event); 5] = [
        ("deletion", "replicas=3", |app, leader| drop(app.kubectl(&format!("delete pod {leader}")))),
        ("sidecar", "replicas=3", |app, leader| app.witness.killed(leader, app.release.kill(leader, "redleader"))),
        ("redis", "nodes.count=3", |app, _| drop(app.kubectl(&format!("delete pod {}-nodes-0", app.release.name)))),
        ("rollback", "replicas=3", roll_back_during_the_handover),
        ("warm-up", "replicas=1,app.env[1].name=WARM_UP_SECONDS,app.env[1].value=40", |_, _| {}),
    ];
    for mode in ["readiness", "gate"] {
        in_parallel(events, |(event, values, inject)| {
            let name = format!("disturbed-{mode}-{event}");
            let mut app = App::new(cluster, &name, &[&format!("mode={mode}"), STARTS_IN_20_S, HANDOVER, values]);
            app.release.install();
            let leader = app.serving();
            let began = boot_ms();
            app.begin_rollout(NEXT);
            inject(&mut app, &leader);

            let last = app.release.pod(&app.rollout_finished()).expect("the leader's pod");
            assert_eq!(last["metadata"]["labels"]["version"] == "next", event != "rollback", "{name}");
            let took = seconds_since(began);
            let handovers = app.finish().terms.len() - 1;
            figure(&name, &format!("finished after {took:.0} s and {handovers} handovers"));
            assert!(event != "warm-up" || handovers == 1, "{name}: the lock has returned to the old pod");
        });
    }
}

fn roll_back_during_the_handover(app: &mut App<'_>, leader: &str) {
    let old = app.release.pod(leader).expect("the leader's pod");
    eventually("the handover begins", LONG, || pod::report(&old).filter(|report| !pod::leads(report)));
    app.kubectl(&format!("rollout undo deployment/{}", app.release.name));
}

pub fn without_controller(cluster: &Cluster) {
    let mut app = App::install(cluster, "stalled-rollout", &["mode=readiness", STARTS_IN_20_S, HANDOVER]);
    let old = app.serving();
    app.begin_rollout(NEXT);

    cluster.part("stop", "manager");
    let_time_pass("the Deployment controller is stopped", Duration::from_mins(2));
    let old_pod = app.release.pod(&old);
    cluster.part("start", "manager");

    assert!(old_pod.is_some(), "the controller was stopped after it had removed the old pod");
    app.rollout_finished();
    let terms = app.finish().terms;
    assert_eq!(terms.len(), 2, "{terms:#?}");
}
