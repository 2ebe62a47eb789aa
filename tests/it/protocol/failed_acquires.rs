//! An acquire that fails in any way never counts as a success.
//!
//! Each contender reaches a majority of its nodes through a [`FaultProxy`], which forwards the acquire so that it takes
//! effect, and corrupts the reply. While another replica leads, the proxy also reports a free lock to lock checks,
//! because a candidate that sees a leader does not attempt an acquire.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use crate::fault_proxy::{FaultProxy, ReplyCorrupter, Way};
use test_support::witness::Witness;
use test_support::{OverlapMeter, Replica, ReplicaOptions, SOON, Servers, assert_safe, figure, scale, wait_until};

const TIMING: [&str; 4] = ["--ttl", "2s", "--node-timeout", "200ms"];

/// A replica that reaches one node directly, and two through fault proxies.
struct Contender {
    way: Way,
    replica: Replica,
    fault_proxies: [FaultProxy; 2],
}

impl Contender {
    fn start(way: Way, nodes: &Servers, witness: &Witness) -> Self {
        let fault_proxies = [0, 1].map(|node| FaultProxy::start(way, &nodes[node].address()));
        for fault_proxy in &fault_proxies {
            fault_proxy.corrupter.reports_free.store(true, Ordering::SeqCst);
        }
        let urls = [fault_proxies[0].url(), fault_proxies[1].url(), nodes[2].url()];
        let words = witness.words();
        let options = ReplicaOptions::new("job", way.name(), &urls).args(TIMING);
        let replica = options.child(words.iter().map(String::as_str)).start();
        Self { way, replica, fault_proxies }
    }

    fn min_count(&self, count: impl Fn(&ReplyCorrupter) -> &AtomicUsize) -> usize {
        let counts = self.fault_proxies.iter().map(|fault_proxy| count(&fault_proxy.corrupter).load(Ordering::SeqCst));
        counts.min().unwrap_or(0)
    }
}

/// Reported against another project: <https://github.com/sibson/redbeat/issues/208>
#[test]
#[ignore = "needs redis"]
fn a_failed_acquire_is_never_a_success() {
    let nodes = Servers::start(3);
    let witness = Witness::new();
    let words = witness.words();
    let leader = ReplicaOptions::new("job", "leader", &nodes.urls()).args(TIMING);
    let leader = leader.child(words.iter().map(String::as_str)).start();
    leader.wait_elected(1, SOON);
    let contenders = Way::ALL.map(|way| Contender::start(way, &nodes, &witness));
    let meter = OverlapMeter::of(contenders.iter().map(|contender| &contender.replica));
    for contender in &contenders {
        let name = contender.way.name();
        wait_until(&format!("enough acquires fail with {name} on both nodes"), Duration::from_secs(60), || {
            contender.min_count(|corrupter| &corrupter.corrupted) >= scale().pick(10, 50)
        });
    }
    assert!(leader.leads());
    assert_eq!(leader.logged("elected").len(), 1, "the leader led all the time");

    // Once the lock is free, the acquires are granted, and only their replies are corrupted.
    for fault_proxy in contenders.iter().flat_map(|contender| &contender.fault_proxies) {
        fault_proxy.corrupter.reports_free.store(false, Ordering::SeqCst);
    }
    leader.term();
    assert_eq!(leader.wait_exit(SOON), 0);
    for contender in &contenders {
        let name = contender.way.name();
        wait_until(&format!("a granted acquire fails with {name}"), Duration::from_secs(60), || {
            contender.min_count(|corrupter| &corrupter.grants) >= 1
        });
    }
    assert_safe!(meter.finish() == 0, "a contender was ready");
    let lines = witness.lines();
    assert!(!lines.is_empty());
    assert_safe!(lines.iter().all(|line| line.identity == "leader"), "a contender's child was started");
    for contender in &contenders {
        let (name, replica) = (contender.way.name(), &contender.replica);
        assert!(replica.is_running(), "{name} has ended");
        assert_safe!(replica.logged("elected").is_empty(), "{name} took a failure for a success");
        assert_eq!(replica.metric("acquire_attempts_total", &[("outcome", "won")]), 0.0, "{name}");
        let corrupted = contender.min_count(|corrupter| &corrupter.corrupted);
        figure(
            "failed acquires",
            &format!("{name}: {corrupted} acquires, {} of them granted", contender.min_count(|s| &s.grants)),
        );
    }

    // As a control, one contender leads once the replies are intact.
    for fault_proxy in contenders.iter().flat_map(|contender| &contender.fault_proxies) {
        fault_proxy.corrupter.corrupts.store(false, Ordering::SeqCst);
    }
    wait_until("a contender leads once replies are intact", SOON, || {
        contenders.iter().any(|contender| contender.replica.leads())
    });
    for contender in &contenders {
        contender.replica.term();
    }
    for contender in &contenders {
        assert_eq!(contender.replica.wait_exit(SOON), 0);
    }
    // A release that times out on a busy host leaves its key for at most one TTL.
    wait_until("unacknowledged grants expire", SOON, || nodes.values("job") == [None, None, None]);
}
