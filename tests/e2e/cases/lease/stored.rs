//! Recorded Leases in the first stored format, which every later release has to read.

use std::time::Duration;

use serde_json::{Value, json};

use crate::cluster::Cluster;
use crate::lease_fixture::{LeaseFixture, Side};
use crate::release::LONG;
use test_support::{Replica, wait_until};

const HELD: &str = include_str!("stored/held.yaml");
const RELEASED: &str = include_str!("stored/released.yaml");

/// The token in both recordings. It is ahead of the clock, so only a replica that has read it can exceed it.
const TOKEN: u64 = 4_000_000_000_000_001;

/// The duration of the held Lease.
const DURATION: Duration = Duration::from_secs(8);

/// The reader's TTL. It and its quarantine are shorter than [`DURATION`], so neither can explain the reader's wait.
const TTL: Duration = Duration::from_secs(5);

pub fn opens(cluster: &Cluster) {
    std::thread::scope(|scope| {
        scope.spawn(|| held(cluster));
        scope.spawn(|| released(cluster));
    });
}

fn held(cluster: &Cluster) {
    let fixture = with_recording(cluster, "lease-stored-held", HELD);
    let reader = fixture.start(Side::Redleader, "reader", &[]);

    wait_until("the reader reports the holder and its token", LONG, || {
        let Ok(response) = reader.replica.get("/leader") else { return false };
        let status: Value = serde_json::from_str(&response.body).expect("JSON");
        status["holder"] == "recorded" && status["holderKind"] == "redleader" && status["token"] == TOKEN
    });

    // The Lease of an unknown elector would last one and a half durations.
    let waited = time_to_lead(&reader.replica);
    assert!(DURATION <= waited && waited < DURATION * 3 / 2, "a held Lease was acquired after {waited:?}");
}

fn released(cluster: &Cluster) {
    let fixture = with_recording(cluster, "lease-stored-released", RELEASED);
    let reader = fixture.start(Side::Redleader, "reader", &[]);

    // The reader waits neither for an expiry nor for a quarantine.
    let waited = time_to_lead(&reader.replica);
    assert!(waited < TTL / 2, "a released Lease was acquired after {waited:?}");
}

/// Creates a fixture whose Lease has the annotations and the spec of a recording.
fn with_recording<'a>(cluster: &'a Cluster, namespace: &str, recording: &str) -> LeaseFixture<'a> {
    let mut fixture = LeaseFixture::new(cluster, namespace);
    fixture.ttl = TTL;

    let recorded: Value = serde_saphyr::from_str(recording).expect("the recording is YAML");
    let metadata = json!({"name": recorded["metadata"]["name"], "annotations": recorded["metadata"]["annotations"]});
    let lease = fixture.create(&fixture.leases(), &json!({"metadata": metadata, "spec": recorded["spec"]}));

    // A Lease that was renewed before its creation counts as a restored backup, and the API server sets that time.
    let created = lease["metadata"]["creationTimestamp"].as_str().expect("a timestamp");
    cluster.patch(&fixture.path(), &json!({"spec": {"renewTime": created.replace('Z', ".000000Z")}}));
    fixture
}

/// Returns the time from a replica's start to its election, and asserts that its token exceeds the recorded one.
#[track_caller]
fn time_to_lead(replica: &Replica) -> Duration {
    let elected = replica.wait_elected(1, LONG);

    let token = elected.number("token").expect("an election has a token");
    assert!(token > TOKEN, "the next token is {token}");
    Duration::from_millis(elected.at() - replica.started_at())
}
