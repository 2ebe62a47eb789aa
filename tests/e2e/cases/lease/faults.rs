//! Fault injection for a leader on a Lease, and a test of three replicas under random faults.

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::json;

use crate::api_proxy::ApiFault;
use crate::cluster::Cluster;
use crate::lease_fixture::{Contender, LeaseFixture, Side};
use crate::release::LONG;
use test_support::figures::figure;
use test_support::wait::{boot_micros, let_time_pass, wait_until};
use test_support::{Checker, Rng, percentile, scale};

/// A second API server that no other case uses.
const SERVER: &str = "apiserver-lease";
const PORT: u16 = 7442;

/// A fault that is injected into a leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Fault {
    Killed,
    Terminated,
    Stopped,
    /// Its requests are dropped.
    Partitioned,
    /// Its replies arrive just in time, and then stop.
    LateReplies,
    Deleted,
    DeletedWhilePartitioned,
    /// It is partitioned, and the Lease is replaced by a manifest with an empty `spec`.
    RecreatedWhilePartitioned,
    /// It is partitioned, and the Lease is replaced by a backup of the released Lease.
    RestoredWhilePartitioned,
    /// It is stopped while its renewal fails.
    StoppedWhilePartitioned,
    ApiRestarted,
}

impl Fault {
    /// Returns true if another replica must lead after this fault.
    pub const fn deposes(self) -> bool {
        !matches!(self, Self::Deleted | Self::ApiRestarted)
    }

    /// Injects the fault, waits for work, and heals the fault.
    pub fn inject(self, cluster: &Cluster, fixture: &LeaseFixture<'_>, leader: &Contender) {
        let (token, stalled) = (fixture.working().token, ApiFault::Stalled(fixture.ttl * 2));
        match self {
            Self::Killed => _ = leader.replica.kill9(),
            Self::Terminated => leader.replica.term(),
            Self::Stopped => leader.replica.stop(),
            Self::Partitioned => leader.proxy.set(stalled),
            Self::LateReplies => {
                // The proxy delays a response's headers, and then its body.
                leader.proxy.set(ApiFault::Slow(fixture.ttl / 7));
                let_time_pass("a renewal is answered late", fixture.ttl / 2);
                leader.proxy.set(stalled);
            }
            Self::Deleted => {
                fixture.delete();
                let_time_pass("all replicas see the deletion, and a quarantine ends", fixture.ttl * 3 / 2);
            }
            Self::DeletedWhilePartitioned => {
                leader.proxy.set(stalled);
                fixture.delete();
            }
            Self::RecreatedWhilePartitioned | Self::RestoredWhilePartitioned => {
                let released = json!({"holderIdentity": "", "renewTime": "2025-01-01T00:00:00.000000Z"});
                leader.proxy.set(stalled);
                fixture.replace(&if self == Self::RestoredWhilePartitioned { released } else { json!({}) });
            }
            Self::StoppedWhilePartitioned => {
                leader.proxy.set(ApiFault::Refused);
                let_time_pass("a renewal has begun to fail", fixture.ttl / 4);
                leader.replica.stop();
            }
            Self::ApiRestarted => {
                cluster.part("stop", SERVER);
                start_server(cluster, fixture);
                let_time_pass("an unrenewed leadership expires", fixture.ttl);
            }
        }
        if self.deposes() {
            fixture.work.wait_written(token, LONG);
        }
        leader.proxy.set(ApiFault::None);
        if matches!(self, Self::Stopped | Self::StoppedWhilePartitioned) {
            leader.replica.cont();
        }
        fixture.working();
    }
}

fn start_server(cluster: &Cluster, fixture: &LeaseFixture<'_>) {
    cluster.part("start", SERVER);
    wait_until("the API server answers", LONG, || {
        let_time_pass("the starting API server needs the CPUs", Duration::from_millis(300));
        fixture.command(&["wait", "--for", "quorum", "--timeout", "1s"]).code == 0
    });
}

pub fn random(cluster: &Cluster) {
    use Fault::*;
    const KINDS: [Fault; 9] = [
        Killed,
        Stopped,
        Partitioned,
        LateReplies,
        Deleted,
        DeletedWhilePartitioned,
        RecreatedWhilePartitioned,
        RestoredWhilePartitioned,
        ApiRestarted,
    ];
    std::fs::write(cluster.root().join(format!("{SERVER}.arguments")), format!("--secure-port={PORT}"))
        .expect("the directory is writable");
    let mut fixture = LeaseFixture::new(cluster, "lease-faults");
    fixture.server = PORT;
    start_server(cluster, &fixture);
    let mut all = Vec::from(["a", "b", "c"].map(|name| fixture.start(Side::Redleader, name, &[])));
    let (mut rng, mut gaps, mut gone) = (Rng::seeded("lease-faults"), BTreeMap::new(), Vec::new());
    for round in 0..scale().pick(KINDS.len(), 100) {
        let fault = KINDS.get(round).copied().unwrap_or_else(|| *rng.pick(&KINDS));
        let_time_pass("a random offset between two extends", rng.duration(Duration::ZERO, fixture.ttl / 5));
        let (name, since) = (fixture.working().identity, boot_micros());
        let at =
            all.iter().position(|contender| contender.replica.identity() == name).expect("the leader is a contender");
        fault.inject(cluster, &fixture, &all[at]);
        gaps.entry(fault).or_insert_with(Vec::new).push(fixture.gap(since).as_secs_f64());
        if fault == Killed {
            gone.push(std::mem::replace(&mut all[at], fixture.join(Side::Redleader, &name, &[])).replica.track());
        }
    }
    fixture.work.assert_exclusive();
    Checker::check_with(&gone, all.iter().map(|contender| &contender.replica)).assert_clean("lease-faults by the logs");
    for (fault, gaps) in gaps {
        let [median, max] = [50, 100].map(|rank| percentile(&gaps, rank).expect("a sample"));
        let text = format!("{} times, no work for {median:.1} s, at most {max:.1} s", gaps.len());
        figure(&format!("a Lease of {:?}, {fault:?}", fixture.ttl), &text);
    }
    drop(all);
    super::client_go::restarts(cluster, PORT);
    cluster.part("stop", SERVER);
}
