//! A Lease whose holder, duration and times are removed, which is kubert's way of releasing it.

use std::time::Duration;

use serde_json::json;

use crate::api_proxy::ApiFault;
use crate::cluster::Cluster;
use crate::lease_fixture::{Contender, LeaseFixture, Side};
use crate::release::LONG;
use test_support::figures::figure;
use test_support::wait::{boot_ms, let_time_pass};

/// Checks that a blank Lease is free after another elector, and in quarantine after a replica.
pub fn by_previous_holder(cluster: &Cluster) {
    let fixture = LeaseFixture::new(cluster, "lease-blank");
    let foreign = fixture.start(Side::ClientGo, "foreign", &[]);
    fixture.working();
    let first = watching_standby(&fixture, "first");
    foreign.replica.kill9();
    let waited = time_to_lead(&first, || make_blank(&fixture));
    assert!(waited < fixture.ttl, "the release was not noticed: {waited:?}");

    let second = watching_standby(&fixture, "second");
    // A leader that can reach the API server would restore its Lease at once.
    first.proxy.set(ApiFault::Refused);
    let quarantine = time_to_lead(&second, || make_blank(&fixture));
    fixture.working();
    fixture.work.assert_exclusive();
    figure("a blank Lease", &format!("a leader after {waited:.2?} after client-go, {quarantine:.1?} after a replica"));
    assert!(quarantine > fixture.ttl, "there was no quarantine: {quarantine:?}");
}

fn watching_standby(fixture: &LeaseFixture<'_>, name: &str) -> Contender {
    let standby = fixture.join(Side::Redleader, name, &[]);
    let_time_pass("the standby's watch has shown the holder", fixture.ttl / 3);
    standby
}

/// Sends kubert's patch.
fn make_blank(fixture: &LeaseFixture<'_>) {
    let spec = json!({"acquireTime": null, "renewTime": null, "holderIdentity": null, "leaseDurationSeconds": null});
    fixture.cluster.patch(&fixture.path(), &json!({"spec": spec}));
}

fn time_to_lead(standby: &Contender, cause: impl FnOnce()) -> Duration {
    let began = boot_ms();
    cause();
    Duration::from_millis(standby.replica.wait_elected(1, LONG).at().saturating_sub(began))
}
