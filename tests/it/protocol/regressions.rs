//! Regression tests for earlier bugs.

use std::sync::atomic::Ordering;
use std::time::Duration;

use crate::fault_proxy::{FaultProxy, Way};
use test_support::{ReplicaOptions, SOON, Servers, assert_safe, figure, let_time_pass, wait_until};

/// A failed attempt is cleaned up on a new connection, which must not be mistaken for the end of a network outage.
#[test]
#[ignore = "needs redis"]
fn a_candidate_backs_off_after_corrupted_acquire_replies() {
    let nodes = Servers::start(3);
    std::thread::scope(|scope| {
        for way in [Way::Zero, Way::Reset, Way::HalfReply, Way::Timeout, Way::Error] {
            let nodes = &nodes;
            scope.spawn(move || backs_off(nodes, way));
        }
    });
}

fn backs_off(nodes: &Servers, way: Way) {
    let fault_proxies: Vec<FaultProxy> = nodes.iter().map(|node| FaultProxy::start(way, &node.address())).collect();
    let urls: Vec<String> = fault_proxies.iter().map(FaultProxy::url).collect();
    let replica = ReplicaOptions::new(way.name(), "a", &urls).args(["--ttl", "2s"]).start();
    let corrupted = || fault_proxies[0].corrupter.corrupted.load(Ordering::SeqCst);
    wait_until("an acquire has failed", SOON, || corrupted() > 0);
    let before = corrupted();
    let_time_pass("the candidate retries with backoff", Duration::from_secs(3));
    let count = corrupted() - before;
    figure("attempts in 3 s", &format!("{}: {count}", way.name()));
    // The backoff starts at 50 ms and doubles up to 250 to 500 ms, which gives ten to twelve attempts.
    assert!(count <= 20, "{}: {count} attempts in 3 s", way.name());
    assert_safe!(replica.logged("elected").is_empty());
}
