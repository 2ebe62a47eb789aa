//! Turns the proxy on and off under load by the guide's steps. SCALE=soak also compares the cost with rollouts
//! without the proxy.

use std::process::Command;
use std::time::Duration;

use super::handovers::{Backend, DELETE, Event, PORT, PROXY, RESIGN, ROLLBACK, ROLLOUT, under_load, upgrade};
use super::servers::{Server, steady};
use crate::cluster::Cluster;
use crate::load::{CALLERS, INTERVAL, Tally};
use crate::release::{LONG, Release};
use crate::witness::Witness;
use test_support::figures::{figure, percentile};
use test_support::wait::{boot_ms, wait_until};
use test_support::{Repeated, Scale, scale};

const ON: Event = ("upgrade that turns the proxy on", |release, _| {
    delete_leader_last(release);
    upgrade(release, PROXY)
});
const BACK_ON: Event = ("rollback that turns the proxy on", |release, leader| {
    delete_leader_last(release);
    ROLLBACK.1(release, leader)
});
const OFF: Event = ("upgrade that turns the proxy off", |release, _| upgrade(release, "proxy.enabled=false"));
const BACK_OFF: Event = ("rollback that turns the proxy off", ROLLBACK.1);

/// The period of the readiness probe, by which two handovers without the proxy can differ.
const PROBE_PERIOD: Duration = Duration::from_secs(1);
/// The pause between two deletions of conntrack entries. A handover without the proxy takes longer.
const DELETION_INTERVAL: Duration = Duration::from_millis(250);

pub fn on_and_off(cluster: &Cluster, (backend, value): Backend, server: Server) {
    let mut release = server.release(cluster, &format!("proxy-switch-{backend}"), &[PORT, value]);
    let witness = Witness::start(cluster, &release.name, "redleader");
    release.install();
    // Control: without the proxy, kept connections stay with the former leader, and the check must detect that.
    let control = measure(&mut release, &RESIGN);
    assert!(control.overlapping > 0 && control.failed() > 0, "{control}");

    match scale() {
        Scale::Ci => {
            check_switch(&mut release, &ON);
            check_switch(&mut release, &OFF);
        }
        Scale::Soak => compare_with_rollouts(&mut release),
    }
    release.uninstall();
    witness.finish().assert_clean("turning the proxy on and off, by the logs");
}

/// Asserts that a switch fails no more requests than a rollout without the proxy. It compares medians, because single
/// samples vary widely on a host that runs other cases.
fn compare_with_rollouts(release: &mut Release<'_>) {
    const ROUNDS: usize = 9;
    let switches = [ON, OFF, BACK_ON, BACK_OFF];
    let mut rollouts = Vec::new();
    let mut failed = vec![Vec::new(); switches.len()];
    for _ in 0..ROUNDS {
        measure(release, &DELETE);
        rollouts.push(measure(release, &ROLLOUT).failed() as f64);
        for (counts, event) in failed.iter_mut().zip(&switches) {
            counts.push(check_switch(release, event).failed() as f64);
        }
    }

    let margin = CALLERS * usize::try_from(PROBE_PERIOD.as_millis() / INTERVAL.as_millis()).expect("a small number");
    let rollout = percentile(&rollouts, 50).expect("at least one round");
    for (counts, (event, _)) in failed.into_iter().zip(switches) {
        let cost = percentile(&counts, 50).expect("at least one round");
        let comparison = format!("a median of {cost} requests failed, and {rollout} in a rollout without the proxy");
        figure(&format!("{} x {event}", release.name), &comparison);
        assert!(cost <= rollout + margin as f64, "{event}: {comparison}");
    }
}

/// Runs the guide's command, so that the leader can hand over only to a pod with the proxy.
pub fn delete_leader_last(release: &Release<'_>) {
    let selector = format!("app.kubernetes.io/instance={},redleader.dev/role=leader", release.name);
    let cost = "controller.kubernetes.io/pod-deletion-cost=1000";
    release.cluster.kubectl(&["annotate", "pod", "-n", &release.name, "-l", &selector, cost]);
}

/// Asserts that requests fail only in one handover, which is the least that a rollout without the proxy costs.
fn check_switch(release: &mut Release<'_>, event: &Event) -> Tally {
    let leader = release.cluster.getter(&release.pod_path(&steady(release, 3)));
    let last_seen_before_deletion = Repeated::start(Duration::from_millis(100), move |last: &mut u64| {
        let asked = boot_ms();
        if leader().is_some_and(|pod| pod["metadata"]["deletionTimestamp"].is_null()) {
            *last = asked;
        }
    });
    let tally = measure(release, event);
    let deleted_after = last_seen_before_deletion.finish();
    assert!(deleted_after > 0, "the leader's pod was never read");
    // This fails if the Service's target port moves before the old pods have the proxy.
    let is_early = tally.first_failure.is_some_and(|failed| failed < deleted_after);
    assert!(!is_early, "{}: requests failed before the leader's pod was deleted: {tally}", event.0);
    assert!(tally.outages.len() <= 1, "{}: requests failed in more than one outage: {:#?}", event.0, tally.outages);
    tally
}

/// Measures an event. A connection that reuses the source port of a stale conntrack entry takes that entry's route, and
/// so fails outside the handover. This therefore deletes such entries.
fn measure(release: &mut Release<'_>, event: &Event) -> Tally {
    // A connection attempt just as the Service loses its last endpoint can leave an entry without NAT for two minutes.
    let service = release.service();
    delete_conntrack_entries(&service, "SYN_SENT");

    // Each connection that an exiting app resets leaves an entry that leads to its pod for ten seconds.
    let deletions = Repeated::start(DELETION_INTERVAL, move |(): &mut ()| delete_conntrack_entries(&service, "CLOSE"));
    let tally = under_load(release, event);
    deletions.finish();

    figure(&format!("{} x {}", release.name, event.0), &tally.to_string());
    tally
}

fn delete_conntrack_entries(service: &str, state: &str) {
    let (address, _) = service.split_once(':').expect("an address and a port");
    let words = ["-D", "-p", "tcp", "-d", address, "--state", state];

    wait_until("conntrack has deleted the entries", LONG, || {
        // The exit code is 1 also if there was no such entry.
        let output = Command::new("conntrack").args(words).output().expect("conntrack is there");
        let message = String::from_utf8_lossy(&output.stderr);
        let is_done = message.contains("have been deleted");
        // The command gives up if an entry expires while it runs.
        assert!(is_done || message.contains("such conntrack doesn't exist"), "{output:?}");
        is_done
    });
}
