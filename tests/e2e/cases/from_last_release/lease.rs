//! The Lease record of the last release and of this build, on a real API server.

use std::path::Path;

use crate::api_proxy::API_PORT;
use crate::case::{in_parallel, not_run};
use crate::cluster::Cluster;
use crate::lease_fixture::{LeaseFixture, Side};
use crate::release::LONG;
use test_support::{Account, Checker, Released, Replica, stays_true, wait_until};

pub fn both_directions(cluster: &Cluster) {
    let Some(old) = Released::newest().binary() else {
        not_run("after scripts/build-binaries, which builds the last release")
    };
    in_parallel([("upgraded-lease-upgrade", true), ("upgraded-lease-downgrade", false)], |(namespace, old_writes)| {
        read_each_state(&LeaseFixture::new(cluster, namespace), &old, old_writes);
    });
}

/// One build writes each state of the record, and the other one has to act on it.
fn read_each_state(fixture: &LeaseFixture<'_>, old: &Path, old_writes: bool) {
    let (old, work) = (fixture.account.launcher(old), fixture.work.words());
    let start = |is_old: bool, name: &str, priority: &str| {
        let options = fixture.options(Side::Redleader, name, API_PORT).args(["--priority", priority]);
        let options = if is_old { options.binary(old.clone()) } else { options };
        options.child(work.iter().map(String::as_str)).start()
    };
    let writer = |name| start(old_writes, name, "high");
    let reader = |name, priority| start(!old_writes, name, priority);

    // Released: the reader waits neither for an expiry nor for a quarantine.
    let first = writer("first");
    works_and_exits(fixture, &first);
    assert_eq!(fixture.account.kubectl(&["get", "lease", Account::LEASE, "-o", "jsonpath={.spec.holderIdentity}"]), "");
    let second = reader("second", "high");
    let took = second.wait_elected(1, LONG).at() - second.wait_for_message("started", 1, LONG).at();
    assert!(u128::from(took) < fixture.ttl.as_millis() / 2, "a released Lease was acquired after {took} ms");
    works_and_exits(fixture, &second);

    // Held: the readers report the holder and its token, and see its renewals.
    let leader = writer("leader");
    let token = leader.wait_elected(1, LONG).number("token").unwrap();
    let standbys = [reader("named", "low"), reader("preferred", "high")];
    let reports_leader = |standby: &Replica| {
        let status = standby.leader_json();
        status["holder"] == "leader" && status["holderKind"] == "redleader" && status["token"] == token
    };
    wait_until("the standbys report the leader", LONG, || standbys.iter().all(reports_leader));
    stays_true("the standbys keep waiting", fixture.ttl * 3 / 2, || standbys.iter().all(reports_leader));

    // Reserved: a reader that ignored the reservation would let the higher priority win.
    let [named, preferred] = &standbys;
    let resigned = leader.command(&["resign", "--to", "named"]);
    assert_eq!(resigned.code, 0, "{resigned:?}");
    let next = fixture.work.wait_written(token, LONG);
    assert_eq!(next.identity, "named");

    let name = if old_writes {
        "a released Lease record, read by this build"
    } else {
        "a Lease of this build, read by a release"
    };
    Checker::check_replicas([&first, &second, &leader, named, preferred]).assert_clean(name);
}

fn works_and_exits(fixture: &LeaseFixture<'_>, replica: &Replica) {
    assert_eq!(fixture.working().identity, replica.identity());
    replica.term();
    assert_eq!(replica.wait_exit(LONG), 0);
}
