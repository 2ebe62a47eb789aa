//! API server outages. An election on Redis nodes is unaffected, and an election on a Lease pauses.

use std::thread;
use std::time::Duration;

use rustix::process::Signal;
use serde_json::Value;

use crate::caller::Caller;
use crate::case::{Case, Stage};
use crate::cases::events::LEASE;
use crate::cases::tutorial::{SERVICE, readme};
use crate::clients::{Clients, Requests};
use crate::cluster::{Cluster, seconds_since};
use crate::pod::{
    failed_extends, leading, leads_with_token, pod_named, redleader, resign, signal, slow_report, wait_next_leader,
};
use crate::release::{LONG, PUBLISHED, Release};
use crate::witness::Witness;
use test_support::figures::figure;
use test_support::scale;
use test_support::wait::{boot_ms, eventually, let_time_pass, stays_true};

pub const CASES: &[Case] = &[Case::new(
    "outage-api-stopped",
    stopped,
    "an API server outage costs no leadership, extend or request, and published state recovers within 10 s",
)
.in_stage(Stage::Api)];

/// Returns the length of the outage.
pub fn outage_length() -> Duration {
    Duration::from_secs(scale().pick(30, 300))
}

fn stopped(cluster: &Cluster) {
    let witness = Witness::start(cluster, "api-outage-lease", "redleader");
    let ((release, leader), (on_lease, _), readme) = thread::scope(|scope| {
        let on_lease = scope.spawn(|| Release::up(cluster, "api-outage-lease", LEASE.values, 3));
        let readme = scope.spawn(|| ReadmeInstall::new(cluster));
        let published = Release::up(cluster, "api-outage", &PUBLISHED, 3);
        (published, on_lease.join().expect("the release is installed"), readme.join().expect("the README's install"))
    });
    release.wait_published(&leader);
    survives_short_outage(&on_lease);
    let (lease_caller, pods_on_lease) = (Caller::start(&on_lease.service()), on_lease.pods());
    let service = release.service();
    assert_eq!(release.wait_serving(&service), leader);
    let pods = release.pods();
    let pod = pod_named(&pods, &leader);
    let token = slow_report(pod).expect("the leader reports its state")["token"].clone();
    let failed = failed_extends(pod);
    let caller = Caller::start(&service);
    let outage = Outage::begin(cluster);
    stays_true("one leadership during the API server outage", outage_length(), || leads_with_token(pod, &token));
    let seen = caller.finish();
    assert_eq!(failed_extends(pod), failed, "an extend failed");
    assert_eq!(seen.names(), std::slice::from_ref(&leader), "only the leader answers the Service");
    figure(
        "API server stopped",
        &format!("{} s, one leadership, longest silence {} ms", outage_length().as_secs(), seen.gap()),
    );
    assert!(leading(&pods_on_lease).is_none(), "a replica leads although it cannot renew the Lease");
    resign(redleader(&leader), COOLDOWN);
    let next = wait_next_leader(&pods, &[&leader]);
    let requests = readme.resign();
    drop(outage);
    eventually("the API server is back", LONG, || cluster.get("/api/v1/nodes"));
    let back = boot_ms();
    let first = wait_next_leader(&pods_on_lease, &[]);
    figure("lease, API server stopped", &format!("a leader {:.1} s after its return", seconds_since(back)));
    release.wait_published(&next);
    report_recovery("API server stopped, leadership moved", back);
    release.uninstall();
    on_lease.wait_serving(&on_lease.service());
    let seen = lease_caller.finish();
    figure("lease, API server stopped", &format!("nobody answered for {} ms", seen.gap()));
    resign(redleader(&first), COOLDOWN);
    wait_next_leader(&pods_on_lease, &[&first]);
    on_lease.uninstall();
    witness.finish().assert_clean("lease by the logs");
    readme.finish(&requests);
}

/// The README's default install, with all that its clients need to know during an outage.
struct ReadmeInstall<'a> {
    release: Release<'a>,
    witness: Witness,
    pods: Vec<Value>,
    service: String,
}

impl<'a> ReadmeInstall<'a> {
    fn new(cluster: &'a Cluster) -> Self {
        let (release, witness) = readme::install(cluster, "api-outage-readme");
        let service = release.service_named(SERVICE);
        release.wait_serving(&service);
        Self { pods: release.pods(), release, witness, service }
    }

    /// Makes the leader resign. The Service keeps selecting its pod, but both clients must reach the successor.
    fn resign(&self) -> Requests {
        let former = wait_next_leader(&self.pods, &[]);
        let clients = Clients::start(&self.service);
        resign(redleader(&former), COOLDOWN);
        clients.wait_for(&wait_next_leader(&self.pods, &[&former]));
        clients.wait_served();

        let requests = clients.finish();
        figure("the README's install, resign without the API server", &requests.to_string());
        requests
    }

    fn finish(self, requests: &Requests) {
        requests.assert_only_leaders_answered("resign without the API server", &self.witness.finish());
        self.release.cluster.kubectl(&["delete", "namespace", &self.release.name, "--wait=false"]);
    }
}

/// Checks that a leader on a Lease survives a 5 s outage.
fn survives_short_outage(release: &Release<'_>) {
    release.wait_serving(&release.service());
    let pod = release.leading().expect("the pod answers");
    let (token, caller) =
        (slow_report(&pod).expect("the leader reports its state")["token"].clone(), Caller::start(&release.service()));
    let server =
        std::fs::read_to_string(release.cluster.root().join("apiserver.pid")).expect("the API server's PID file");
    let server = server.trim().parse().expect("a process id");
    signal(server, Signal::STOP);
    let_time_pass("the API server is paused", Duration::from_secs(5));
    signal(server, Signal::CONT);
    stays_true("leadership is unchanged", Duration::from_secs(9), || leads_with_token(&pod, &token));
    figure("lease, API server outage of 5 s", &format!("one leadership, longest silence {} ms", caller.finish().gap()));
}

/// A guard that stops the API server, and restarts it when dropped.
pub struct Outage<'a>(&'a Cluster);

impl<'a> Outage<'a> {
    pub fn begin(cluster: &'a Cluster) -> Self {
        cluster.part("stop", "apiserver");
        Self(cluster)
    }
}

impl Drop for Outage<'_> {
    fn drop(&mut self) {
        self.0.part("start", "apiserver");
    }
}

/// The cooldown after a resign, long enough for another replica to win.
pub const COOLDOWN: &str = "20s";

pub fn report_recovery(what: &str, back: u64) {
    let took = seconds_since(back);
    figure(what, &format!("label, condition and Lease correct after {took:.1} s"));
    assert!(took <= 10.0, "{took} s");
}
