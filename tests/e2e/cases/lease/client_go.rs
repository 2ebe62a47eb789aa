//! Real client-go and redleader on one Lease.

use std::thread;

use serde_json::json;

use super::faults::Fault;
use crate::cluster::Cluster;
use crate::lease_fixture::Side::{ClientGo, Redleader};
use crate::lease_fixture::{Contender, LeaseFixture, Side};
use crate::release::LONG;
use test_support::assert_safe;
use test_support::figures::figure;
use test_support::wait::{boot_micros, let_time_pass};
use test_support::witness::Witness;

/// The expected overlap of two leaders. The table in docs/guides/migration.md lists every overlap.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Overlap {
    Never,
    /// Only if client-go wins a race of milliseconds.
    Perhaps,
    Always,
}

const RELEASES: &[&str] = &["--release"];

/// The initial leader, client-go's flags, the leader's fault and the expected overlap.
const TRIALS: [(Side, &[&str], Fault, Overlap); 16] = [
    (Redleader, &[], Fault::Killed, Overlap::Never),
    (Redleader, &[], Fault::Terminated, Overlap::Never),
    (Redleader, &[], Fault::Stopped, Overlap::Never),
    (Redleader, &[], Fault::Partitioned, Overlap::Never),
    (Redleader, &[], Fault::LateReplies, Overlap::Never),
    (Redleader, &[], Fault::Deleted, Overlap::Perhaps),
    (Redleader, &[], Fault::DeletedWhilePartitioned, Overlap::Always),
    (ClientGo, &[], Fault::Killed, Overlap::Never),
    (ClientGo, RELEASES, Fault::Terminated, Overlap::Never),
    (ClientGo, &["--release", "--stops-in", "4s"], Fault::Terminated, Overlap::Always),
    (ClientGo, &[], Fault::Stopped, Overlap::Always),
    (ClientGo, RELEASES, Fault::StoppedWhilePartitioned, Overlap::Perhaps),
    (ClientGo, &[], Fault::Partitioned, Overlap::Never),
    (ClientGo, &[], Fault::LateReplies, Overlap::Never),
    (ClientGo, &[], Fault::Deleted, Overlap::Never),
    (ClientGo, &[], Fault::DeletedWhilePartitioned, Overlap::Never),
];

pub fn every_fault(cluster: &Cluster) {
    thread::scope(|scope| {
        for (lane, trials) in TRIALS.chunks(4).enumerate() {
            scope.spawn(move || {
                for (number, (leads, flags, fault, overlap)) in trials.iter().enumerate() {
                    let mut fixture = LeaseFixture::new(cluster, &format!("lease-go-{lane}-{number}"));
                    if *overlap != Overlap::Never {
                        fixture.work = Witness::unchecked();
                    }
                    let [leader, standby] = pair(&fixture, *leads, flags);
                    fault.inject(cluster, &fixture, &leader);
                    let_time_pass("the old leader detects the loss", fixture.ttl);
                    check(&fixture, &format!("{leads:?} {flags:?} leads, {fault:?}"), *overlap);
                    if *fault == Fault::StoppedWhilePartitioned {
                        check_late_release(&fixture, &standby);
                    }
                }
            });
        }
    });
}

/// Checks that client-go's late release leaves the successor's record unchanged. The test then clears the holder, as
/// v0.34 to v0.37 do, and expects a step-down.
fn check_late_release(fixture: &LeaseFixture<'_>, successor: &Contender) {
    assert!(successor.replica.logged("stepped down").is_empty(), "the late release has caused a step-down");

    // The record keeps its `renewTime`, or it would be blank, and the leader would refill it.
    fixture.cluster.patch(&fixture.path(), &json!({"spec": {"holderIdentity": "", "leaseDurationSeconds": 1}}));
    assert_eq!(successor.replica.wait_for_message("stepped down", 1, LONG).text("reason"), "lost");
}

/// Restarts the API server on this port while each side leads a Lease.
pub fn restarts(cluster: &Cluster, server: u16) {
    let setups = [(Redleader, "lease-restart-0"), (ClientGo, "lease-restart-1")].map(|(leads, namespace)| {
        let mut fixture = LeaseFixture::new(cluster, namespace);
        fixture.server = server;
        (leads, pair(&fixture, leads, &[]), fixture)
    });
    Fault::ApiRestarted.inject(cluster, &setups[0].2, &setups[0].1[0]);
    for (leads, _, fixture) in &setups {
        check(fixture, &format!("{leads:?} leads, ApiRestarted"), Overlap::Never);
    }
}

/// Starts a leader, and a standby of the other side.
fn pair(fixture: &LeaseFixture<'_>, leads: Side, flags: &[&str]) -> [Contender; 2] {
    let leader = fixture.start(leads, "first", flags);
    fixture.working();
    [leader, fixture.join(if leads == Redleader { ClientGo } else { Redleader }, "second", &[])]
}

fn check(fixture: &LeaseFixture<'_>, trial: &str, expected: Overlap) {
    fixture.working();
    let overlap = fixture.overlap();
    let text = overlap.map_or_else(|| "no overlap".to_owned(), |time| format!("overlap of {time:.1?}"));
    figure(&format!("alongside client-go, {trial}"), &format!("{text}, no work for {:.1?}", fixture.gap(0)));
    assert_safe!(overlap.is_none() || expected != Overlap::Never, "two leaders: {trial}: {text}");
    assert!(overlap.is_some() || expected != Overlap::Always, "{trial}: expected an overlap");
}

/// Replaces contenders like a rolling update: a new one starts, then an old one is stopped.
pub fn rollout(cluster: &Cluster) {
    let fixture = LeaseFixture::new(cluster, "lease-rollout");
    let start = |side, name: String| fixture.join(side, &name, if side == ClientGo { RELEASES } else { &[] });
    let mut all = [0, 1, 2].map(|at| start(ClientGo, format!("first-{at}")));
    for (side, name) in [(Redleader, "new"), (ClientGo, "back")] {
        let since = boot_micros();
        for (at, old) in all.iter_mut().enumerate() {
            let old = std::mem::replace(old, start(side, format!("{name}-{at}")));
            old.replica.term();
            assert_eq!(old.replica.wait_exit(LONG), 0);
            fixture.working();
        }
        assert!(fixture.working().identity.starts_with(name));
        fixture.work.assert_exclusive();
        let gap = fixture.gap(since);
        figure(&format!("a rollout to {side:?}"), &format!("no overlap, no work for {gap:.1?} at most"));
        assert!(gap < fixture.ttl * 4 / 5, "a Lease had to expire: no work for {gap:?}");
    }
}
