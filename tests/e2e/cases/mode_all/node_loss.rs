//! The loss of the leader's Kubernetes node, as among the ordinary events of docs/concepts/failure-modes.md.

use super::site::Site;
use super::ticks::next_tick;
use crate::caller::call_from_unused_port;
use crate::cases::events::{ANTI_AFFINITY_KEY, ANTI_AFFINITY_SELECTOR, LOST, ON_SURVIVOR, wait_for_node};
use crate::cluster::{Cluster, seconds_since};
use crate::release::{LONG, ONE_NODE};
use test_support::figure;
use test_support::wait::{boot_ms, wait_until};

pub fn leader_lost(cluster: &Cluster) {
    let values = [ONE_NODE, ON_SURVIVOR, ANTI_AFFINITY_KEY, ANTI_AFFINITY_SELECTOR];
    let mut site = Site::new(cluster, "all-node-lost", 2, &values);
    site.release.install();
    let mut leader = site.at_work();
    if site.release.pod(&leader).expect("the pod exists")["spec"]["nodeName"] != LOST {
        leader = site.release.hand_over(&leader);
    }
    assert_eq!(site.at_work(), leader);
    let service = site.release.service();
    // Two pods share the connections at random, so 20 calls miss one of them once in a million tries.
    let count_answers = || (0..20).filter(|_| call_from_unused_port(&service).is_some()).count();

    cluster.part("lose", LOST);
    let lost = boot_ms();
    site.witness.killed(&leader, lost);
    assert_ne!(next_tick(&site.release), leader);
    let resumed = seconds_since(lost);

    let answers = count_answers();
    assert!((1..20).contains(&answers), "{answers} of 20 calls were answered before Kubernetes noticed");
    wait_for_node(cluster, "Unknown");
    wait_until("every call is answered", LONG, || count_answers() == 20);
    let text = format!("the work resumed after {resumed:.1} s, and all calls after {:.0} s", seconds_since(lost));
    figure("mode all, loss of the leader's node", &text);

    site.finish();
    cluster.part("revive", LOST);
    wait_for_node(cluster, "True");
}
