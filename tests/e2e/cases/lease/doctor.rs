//! `doctor` and `/readyz` on an API server that answers reads, but rejects, alters or delays writes.

use std::time::Duration;

use serde_json::{Value, json};

use super::commands::assert_output;
use super::kubeconfig::admin_kubeconfig;
use super::trial::concurrently;
use crate::admission::{self, DENIAL, DeadWebhook};
use crate::api_proxy::API_PORT;
use crate::cluster::Cluster;
use crate::lease_fixture::{LeaseFixture, Side};
use crate::release::LONG;
use test_support::wait::{eventually, wait_until};
use test_support::{HttpClient, Output};

/// The exit codes of `doctor`.
const WARNING: i32 = 1;
const NOT_USABLE: i32 = 64;

/// The name of a situation, and its test.
type Row = (&'static str, fn(&LeaseFixture<'_>));

pub fn rejected_writes(cluster: &Cluster) {
    let rows: [Row; 7] = [
        ("healthy", healthy),
        ("quota", quota),
        ("terminating", terminating),
        ("denied", denied),
        ("mutated", mutated),
        ("slow", slow),
        ("no-watch", without_watch),
    ];
    concurrently(rows, |(name, test)| {
        let mut fixture = LeaseFixture::new(cluster, &format!("lease-doctor-{name}"));
        // With a shorter TTL, a busy host would be reported as a slow API server.
        fixture.ttl = Duration::from_secs(15);
        test(&fixture);
    });
}

/// Runs `doctor`, and asserts that it has stored nothing.
#[track_caller]
fn doctor(fixture: &LeaseFixture<'_>, flags: &[&str]) -> Output {
    let stored = || fixture.cluster.get(&fixture.leases()).expect("the API server answers")["items"].take();
    let (before, output) = (stored(), fixture.command(&[&["doctor"], flags].concat()));
    assert_eq!(stored(), before, "doctor has stored something: {output:?}");
    output
}

/// Asserts that `doctor` and a replica's `/readyz` both report this cause.
#[track_caller]
fn assert_named(fixture: &LeaseFixture<'_>, flags: &[&str], cause: &str) {
    assert_output(&doctor(fixture, flags), NOT_USABLE, &[cause]);
    let options = fixture.options(Side::Redleader, &fixture.namespace, API_PORT);
    let replica = options.args(flags.iter().copied()).start();
    wait_until(&format!("/readyz reports {cause:?}"), LONG, || replica.readyz().1.contains(cause));
}

fn healthy(fixture: &LeaseFixture<'_>) {
    assert_output(&doctor(fixture, &[]), 0, &["No problems found"]);
    fixture.create_released();
    assert_output(&doctor(fixture, &[]), 0, &["No problems found"]);
    // A full quota rejects only new Leases.
    limit_leases(fixture, "1");
    assert_output(&doctor(fixture, &[]), 0, &["No problems found"]);
}

fn quota(fixture: &LeaseFixture<'_>) {
    limit_leases(fixture, "0");
    assert_named(fixture, &[], "exceeded quota: few-leases");
}

/// Adds a quota that is used up.
fn limit_leases(fixture: &LeaseFixture<'_>, count: &str) {
    let quotas = format!("/api/v1/namespaces/{}/resourcequotas", fixture.namespace);
    let hard = json!({"count/leases.coordination.k8s.io": count});
    fixture.create(&quotas, &json!({"metadata": {"name": "few-leases"}, "spec": {"hard": hard}}));
    // Admission reads the status, which nothing writes if only the API server runs.
    fixture.cluster.patch(&format!("{quotas}/few-leases/status"), &json!({"status": {"hard": hard, "used": hard}}));
    admission::wait_for_answer(fixture, "exceeded quota");
}

fn terminating(fixture: &LeaseFixture<'_>) {
    const CAUSE: &str = "because it is being terminated";
    let namespace = format!("/api/v1/namespaces/{}", fixture.namespace);
    fixture.cluster.patch(&namespace, &json!({"metadata": {"finalizers": ["redleader.dev/test"]}}));
    fixture.cluster.request("DELETE", &namespace, "");
    admission::wait_for_answer(fixture, CAUSE);
    // The namespace controller deletes the service account.
    assert_named(fixture, &["--kubeconfig", &admin_kubeconfig(fixture)], CAUSE);
}

fn denied(fixture: &LeaseFixture<'_>) {
    fixture.create_released();
    admission::deny(fixture);
    assert_named(fixture, &[], DENIAL);
    fixture.delete();
    assert_named(fixture, &[], DENIAL);
}

fn mutated(fixture: &LeaseFixture<'_>) {
    fixture.create_released();
    admission::replace_annotations(fixture);
    assert_named(fixture, &[], "admission");
    fixture.delete();
    assert_output(&doctor(fixture, &[]), NOT_USABLE, &["admission"]);
}

fn slow(fixture: &LeaseFixture<'_>) {
    fixture.create_released();
    let _webhook = DeadWebhook::register(fixture, &fixture.leases(), Duration::from_secs(3));
    let output = doctor(fixture, &[]);
    assert_output(&output, WARNING, &["a write takes"]);
    let measured = output.stdout.split("a write takes ").nth(1).and_then(|text| text.split(' ').next()?.parse().ok());
    assert!(measured >= Some(3000), "{output:?}");
    // With this TTL, the write times out.
    assert_output(&doctor(fixture, &["--ttl", "5s"]), NOT_USABLE, &["put /apis/coordination.k8s.io"]);
}

fn without_watch(fixture: &LeaseFixture<'_>) {
    fixture.forbid_watch();
    let output = eventually("RBAC has changed", LONG, || Some(doctor(fixture, &[])).filter(|output| output.code != 0));
    assert_output(&output, WARNING, &["watch"]);
    assert!(!output.stdout.contains("Not usable"), "{output:?}");
}

/// Raises the alarm that etcd raises when its quota is used up. A dry run does not reach etcd, so it succeeds.
pub fn full_etcd(cluster: &Cluster) {
    let fixture = LeaseFixture::new(cluster, "lease-doctor-etcd");
    fixture.create_released();
    let _alarm = NoSpaceAlarm::raise();
    assert_named(&fixture, &[], "database space exceeded");
}

/// A guard that makes etcd reject all writes until it is dropped.
struct NoSpaceAlarm {
    member: Value,
}

impl NoSpaceAlarm {
    fn raise() -> Self {
        let alarm = Self { member: etcd("status", &json!({}))["header"]["member_id"].take() };
        alarm.set("ACTIVATE");
        alarm
    }

    fn set(&self, action: &str) {
        etcd("alarm", &json!({"action": action, "memberID": self.member, "alarm": "NOSPACE"}));
    }
}

impl Drop for NoSpaceAlarm {
    fn drop(&mut self) {
        self.set("DEACTIVATE");
    }
}

/// Calls the maintenance API of the test cluster's etcd.
fn etcd(method: &str, request: &Value) -> Value {
    let path = format!("/v3/maintenance/{method}");
    let response = HttpClient::new("127.0.0.1:2379", LONG).request("POST", &path, "", &request.to_string());
    let response = response.expect("etcd answers");
    assert_eq!(response.status, 200, "{response:?}");
    serde_json::from_str(&response.body).expect("JSON")
}
