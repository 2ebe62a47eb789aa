//! The leader's kubelet stops, and its containers run on.

use std::sync::Mutex;
use std::time::Duration;

use super::second_node::{Placed, Stall, install};
use super::shared::{
    GATE, LABEL, LEASE, Leader, READINESS, SHORT_GAP, WRAPPER, assert_gap, finish_with_resign, wait_for_answer,
};
use crate::case::in_parallel;
use crate::cases::events::wait_for_node;
use crate::cases::gated::app::HANDOVER;
use crate::cases::operations::manual;
use crate::cluster::Cluster;
use crate::endpoint_watch::EndpointWatch;
use crate::pod;
use crate::release::LONG;
use test_support::wait::{eventually, let_time_pass, wait_until};

/// Makes the replicas of the stopped kubelet the first choice, which is the worst case.
const PREFERS_LOST: &str = "extraEnv[0].name=REDLEADER_ZONE,extraEnv[0].valueFrom.fieldRef.fieldPath=spec.nodeName,\
    extraEnv[1].name=REDLEADER_PREFER_ZONE,extraEnv[1].value=node2";

/// Installs releases with a Service, all at once.
fn install_all<'a>(cluster: &'a Cluster, setups: &[(&str, usize, &[&str])]) -> Vec<Placed<'a>> {
    let all = Mutex::new(Vec::new());
    in_parallel(setups, |(name, replicas, values)| {
        let placed = install(cluster, name, *replicas, &[&[PREFERS_LOST], *values].concat());
        placed.app.serving();
        all.lock().unwrap().push(placed);
    });
    all.into_inner().unwrap()
}

/// Stops the kubelet until every release serves again, and restarts it. `meanwhile` runs right after the stop.
fn assert_recovery(cluster: &Cluster, all: Vec<Placed<'_>>, meanwhile: impl Fn(&Placed<'_>)) {
    let watches = Vec::from_iter(all.iter().map(|placed| EndpointWatch::start(&placed.app.release)));
    let stopped = Stall::KubeletKilled.begin(cluster);
    all.iter().for_each(meanwhile);
    for Placed { app, leader } in &all {
        wait_for_answer(app, &[&leader.name]);
    }

    let successors = Vec::from_iter(all.iter().map(|placed| Leader::of(&placed.app)));
    drop(stopped);
    wait_for_node(cluster, "True");
    // The kubelet reports the status of all its pods every 10 s.
    in_parallel(&successors, |successor| successor.assert_stays(Duration::from_secs(15)));

    in_parallel(all.into_iter().zip(watches), |(placed, endpoints)| {
        assert_gap(&placed.app, &endpoints, SHORT_GAP);
        placed.app.finish();
    });
}

pub fn default_mode(cluster: &Cluster) {
    assert_recovery(cluster, install_all(cluster, &[("default", 2, &[])]), |_| {});
}

pub fn other_modes(cluster: &Cluster) {
    let worker = install(cluster, "worker", 2, &[PREFERS_LOST, "app.port=null,app.readinessProbe=null"]);
    let all = install_all(
        cluster,
        &[
            ("readiness", 2, &[READINESS]),
            ("gate", 2, &[GATE]),
            ("lease-label", 2, &[LEASE, LABEL]),
            ("lease-readiness", 2, &[LEASE, READINESS]),
            ("wrapper", 2, &[WRAPPER]),
            ("proxy", 2, &["proxy.enabled=true"]),
        ],
    );

    let stopped = Stall::KubeletKilled.begin(cluster);
    let_time_pass("the kubelet restarts", Duration::from_secs(20));
    drop(stopped);
    in_parallel(all.iter().map(|placed| &placed.leader), |leader| leader.assert_stays(SHORT_GAP));

    assert_recovery(cluster, all, |_| {});
    finish_with_resign(worker.app, &worker.leader);
}

pub fn complications(cluster: &Cluster) {
    let setups: [(&str, usize, &[&str]); 6] = [
        ("deleted", 2, &[LABEL]),
        ("forced", 2, &[READINESS]),
        ("shared-label", 4, &[LABEL]),
        ("shared-lease", 4, &[LABEL, LEASE]),
        ("shared-gate", 4, &[GATE]),
        ("shared-readiness", 4, &[READINESS, HANDOVER]),
    ];
    assert_recovery(cluster, install_all(cluster, &setups), |Placed { app, leader }| {
        let flag = match app.release.name.as_str() {
            "kubelet-deleted" => "--wait=false",
            "kubelet-forced" => "--force",
            _ => return,
        };
        app.kubectl(&format!("delete pod {} {flag}", leader.name));
    });
}

pub fn runbook(cluster: &Cluster) {
    const PAGE: &str = "runbooks/RedleaderLeaderNotReady.md";
    let on_redis = install(cluster, "runbook-redis", 2, &["mode=readiness,nodes.count=3,lock=job"]);
    let on_lease = install(cluster, "runbook-lease", 2, &["mode=readiness", LEASE]);
    let stopped = Stall::KubeletKilled.begin(cluster);
    wait_for_node(cluster, "Unknown");

    in_parallel([(on_redis, "On Redis nodes"), (on_lease, "On a Lease")], |(Placed { app, leader }, heading)| {
        leader.assert_stays(SHORT_GAP);
        let steps = format!("LOCK=job POD={}\n{}", leader.name, manual::commands(PAGE, heading));
        wait_until("another replica wins", 3 * LONG, || {
            manual::run(&app.release, &steps);
            eventually("the leader steps down", LONG, || pod::report(&leader.pod).filter(|it| !pod::leads(it)));
            app.release.next_leader(&[]) != leader.name
        });
        wait_for_answer(&app, &[&leader.name]);
        app.finish();
    });
    drop(stopped);
    wait_for_node(cluster, "True");
}
