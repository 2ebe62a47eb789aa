//! A TTL of 1 s, with every other timer at its default.

use std::time::Duration;

use test_support::{ReplicaOptions, SOON, boot_ms, eventually, figure, numeric_setting, percentile, scale, stays_true};

use crate::callers::at_fixed_rate;
use crate::journal::Journal;
use crate::nodes::{lock, start_nodes};
use crate::pod::{Pod, Ports, Template};

const FAST: Template = Template { ttl: 1000, grace: 125, ..Template::DEFAULT };

fn start_three(nodes: &[String]) -> [Pod; 3] {
    ["a", "b", "c"].map(|identity| FAST.start_with(ReplicaOptions::new(&lock(), identity, nodes), Ports::claim()))
}

/// Waits until one pod leads and all others know it.
fn leader_of(pods: &[Pod; 3]) -> &Pod {
    let leader = eventually("a replica leads", SOON, || pods.iter().find(|pod| pod.sidecar.leads()));
    pods.iter().filter(|pod| !std::ptr::eq(*pod, leader)).for_each(|standby| standby.wait_for_holder(leader));
    leader
}

/// The bound is the TTL, and two back-offs of TTL/4 for standbys that split the votes.
#[test]
#[ignore = "needs go"]
fn callers_are_served_within_one_and_a_half_ttls_of_a_frozen_leader() {
    let nodes = start_nodes();
    let pods = start_three(&nodes.urls());
    let mut outages = Vec::new();
    for _ in 0..scale().pick(3, 50) {
        let leader = leader_of(&pods);
        let standbys: Vec<String> = pods.iter().map(Pod::address).filter(|at| *at != leader.address()).collect();
        let callers = at_fixed_rate(&standbys, 50);
        leader.sidecar.stop();
        let frozen = boot_ms();
        outages.push((callers.first_success_after(frozen) - frozen) as f64);
        leader.sidecar.cont();
        callers.finish();
    }
    Journal::check(&pods);
    let [median, longest] = [50, 100].map(|rank| percentile(&outages, rank).unwrap());
    let text = format!("callers were served again after {median} ms at p50, and {longest} ms at most");
    figure(&format!("{} frozen leaders with a TTL of 1 s", outages.len()), &text);
    assert!(longest <= 1500.0, "{outages:?}");
}

/// A host that stalls for half a second may cause a step-down at this TTL, so only `make soak` runs this. MINUTES sets
/// the duration.
#[test]
#[ignore = "needs go"]
fn request_load_causes_no_step_down() {
    let minutes = numeric_setting("MINUTES").unwrap_or(scale().pick(1, 30));
    let nodes = start_nodes();
    let pods = start_three(&nodes.urls());
    let leader = leader_of(&pods);
    let elections =
        || pods.iter().map(|pod| pod.sidecar.metric("transitions_total", &[("event", "elected")])).sum::<f64>();
    let before = elections();
    let callers = at_fixed_rate(&pods.each_ref().map(Pod::address), 200);
    stays_true("the leader stays", Duration::from_mins(minutes), || leader.sidecar.leads());
    let calls = callers.finish_without_failure();
    assert_eq!(elections(), before);
    figure(&format!("{minutes} minutes with a TTL of 1 s"), &format!("no step-down in {} requests", calls.0.len()));
}
