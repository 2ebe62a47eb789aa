//! `status`, `wait` and `/readyz` when clocks differ, and during a quarantine.

use std::thread;
use std::time::Duration;

use serde_json::json;

use super::commands::assert_output;
use crate::api_proxy::API_PORT;
use crate::cluster::Cluster;
use crate::lease_fixture::{LeaseFixture, Side};
use crate::release::LONG;
use test_support::wait::{eventually, let_time_pass};

pub fn all(cluster: &Cluster) {
    let mut fixture = LeaseFixture::new(cluster, "lease-status");
    fixture.ttl = Duration::from_secs(15);
    fixture.create_released();
    assert_output(&fixture.command(&["status"]), 1, &["free"]);
    for year in [2001, 2101] {
        holder_with_another_clock(&fixture, year);
    }
    fixture.delete();
    new_lease(&fixture);
    deleted_foreign_lease(&fixture);
}

/// Writes the Lease as a foreign holder whose clock shows this year.
fn renew(fixture: &LeaseFixture<'_>, year: u32, second: u32, duration: u32) {
    let time = format!("{year}-01-01T00:{:02}:{:02}.000000Z", second / 60, second % 60);
    fixture.replace(&json!({"holderIdentity": "operator_1f", "renewTime": time, "leaseDurationSeconds": duration}));
}

fn holder_with_another_clock(fixture: &LeaseFixture<'_>, year: u32) {
    renew(fixture, year, 0, 15);
    let status = fixture.command(&["status"]);
    assert_output(&status, 1, &["operator_1f"]);
    assert!(!status.stdout.contains("free"), "{status:?}");
    assert_output(&fixture.command(&["wait", "--timeout", "2s"]), 1, &[]);
    thread::scope(|scope| {
        let wait = scope.spawn(|| fixture.command(&["wait", "--timeout", "30s"]));
        for second in (1..).take_while(|_| !wait.is_finished()) {
            let_time_pass("the holder's renewal interval", Duration::from_secs(1));
            renew(fixture, year, second, 15);
        }
        assert_output(&wait.join().expect("the command has run"), 0, &["operator_1f"]);
    });
}

/// Returns the remaining seconds of a quarantine that this text announces.
fn countdown(text: &str) -> Option<f64> {
    let words: Vec<_> = text.split_whitespace().collect();
    words.windows(3).find(|three| three[..2] == ["quarantine", "for"])?[2].parse().ok()
}

fn new_lease(fixture: &LeaseFixture<'_>) {
    let replica = fixture.options(Side::Redleader, "lease-status-a", API_PORT).start();
    eventually("the Lease is created", LONG, || fixture.cluster.get(&fixture.path()));
    eventually("status counts down", LONG, || {
        countdown(&fixture.command(&["status"]).stdout).filter(|left| *left < 14.0)
    });
    eventually("/readyz counts down", LONG, || countdown(&replica.readyz().1).filter(|left| *left < 14.0));
}

/// The holder of a deleted Lease may still work for its whole duration, so the announced wait must include that.
fn deleted_foreign_lease(fixture: &LeaseFixture<'_>) {
    renew(fixture, 2001, 0, 137);
    let standby = fixture.join(Side::Redleader, "lease-status-b", &[]);
    fixture.delete();
    let left = eventually("/readyz counts down", LONG, || countdown(&standby.replica.readyz().1));
    assert!(left > 100.0, "{:?}", standby.replica.readyz());
}
