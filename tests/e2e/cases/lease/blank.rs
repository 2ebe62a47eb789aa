//! A Lease whose holder, duration and times are removed, which is kubert's way of releasing it.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use rustix::process::Signal;
use serde_json::json;

use super::controller::cargo_build;
use crate::api_proxy::{API_PORT, ApiFault};
use crate::cluster::{Cluster, HOST, package};
use crate::lease_fixture::{Contender, LeaseFixture, Side};
use crate::release::LONG;
use test_support::figures::figure;
use test_support::wait::{boot_ms, eventually, let_time_pass};
use test_support::{Account, Process};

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

/// Checks the handover from the real kubert.
pub fn after_kubert(cluster: &Cluster) {
    let program = std::thread::scope(|scope| scope.spawn(build_kubert).join()).expect("kubert builds");
    let fixture = LeaseFixture::new(cluster, "lease-kubert");
    fixture.create_released();
    let rule = json!([{"op": "add", "path": "/rules/0/verbs/-", "value": "patch"}]);
    fixture.account.kubectl(&["patch", "role", Account::LEASE, "--type=json", "-p", &rule.to_string()]);
    let launcher = fixture.account.launcher(&program);
    let mut gaps = Vec::new();
    for round in 0..5 {
        let mut command = Command::new(&launcher);
        command.arg(Account::LEASE).envs(Account::variables(HOST, API_PORT));
        let kubert = Process::start("kubert", command);
        eventually("kubert leads", LONG, || kubert.stdout().pop());
        let standby = watching_standby(&fixture, &format!("standby-{round}"));
        assert!(standby.replica.logged("elected").is_empty(), "a replica leads alongside kubert");
        kubert.signal(Signal::TERM);
        assert_eq!(kubert.wait_exit(LONG), 0);
        // kubert exits as soon as its release is answered, which may be after the election.
        let (_, released) = kubert.ended().expect("it has exited");
        gaps.push(standby.replica.wait_elected(1, LONG).at().saturating_sub(released));
        standby.replica.term();
        assert_eq!(standby.replica.wait_exit(LONG), 0);
    }
    figure("after kubert's release", &format!("a leader after {gaps:?} ms"));
    assert!(gaps.iter().all(|gap| Duration::from_millis(*gap) < fixture.ttl), "a release was not noticed");
}

fn build_kubert() -> PathBuf {
    let target = Path::new(env!("CARGO_TARGET_TMPDIR")).with_file_name("kubert");
    cargo_build(&package().join("tests/programs/kubert"), &target, &["--locked"]);
    target.join("debug/kubert-elector")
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
