//! Rolling upgrades from the last release with the proxy.

#[path = "../../../handover"]
#[allow(dead_code, reason = "the tests in that directory use the rest")]
mod handover {
    pub mod callers;
    pub mod journal;
    pub mod nodes;
    pub mod pod;
    pub mod programs;
    pub mod rollout;
    pub mod service;
}

use super::handovers::{PORT, PROXY, upgrade};
use super::servers::{Server, post, steady};
use crate::api_proxy::API_PORT;
use crate::case::not_run;
use crate::cluster::{Cluster, HOST, IMAGE, must_succeed};
use crate::lease_fixture::LeaseFixture;
use crate::pooled_client::Client;
use crate::release::LONG;
use crate::released::{chart_of, tag};
use crate::witness::Witness;
use handover::pod::{Ports, Template};
use handover::rollout::{Version, there_and_back};
use test_support::figures::figure;
use test_support::{Account, Released, binary};

/// Runs the upgrade of `tests/handover`, with host processes on a Lease of the real API server.
pub fn on_a_lease(cluster: &Cluster) {
    let Some(last_release) = Released::newest().binary() else {
        not_run("after scripts/build-binaries, which builds the releases")
    };
    let fixture = LeaseFixture::new(cluster, "proxy-upgrade-lease");
    fixture.create_released();
    let old = fixture.account.launcher(&last_release);
    let new = fixture.account.launcher(&binary());
    // These are the Lease's default TTL and the chart's grace, which tolerate the load of the other cases.
    let template = Template { ttl: 15_000, grace: 3000, ..Template::DEFAULT };
    there_and_back("Lease", &|identity, version| {
        let launcher = match version {
            Version::LastRelease => &old,
            Version::Current => &new,
        };
        template.start_with(Account::replica(launcher, identity, HOST, API_PORT), Ports::claim())
    });
}

/// Upgrades the chart and the image together. The three bundled Redis nodes restart during the rollout.
pub fn with_the_chart(cluster: &Cluster) {
    let last = Released::newest();
    let mut release = Server::Go.release(cluster, "proxy-upgrade-chart", &[PROXY, PORT, &tag(&last.image())]);
    let witness = Witness::start(cluster, &release.name, "redleader");
    must_succeed("helm install", release.put("install", &chart_of(last), &[]));
    steady(&release, 3);

    let callers = Client::new(&release.service(), LONG).at_fixed_rate(20, post);
    upgrade(&mut release, &tag(IMAGE));
    let nodes = format!("statefulset/{}-nodes", release.name);
    cluster.kubectl(&["rollout", "status", "-n", &release.name, &nodes, "--timeout=3m"]);
    steady(&release, 3);
    let calls = callers.finish();

    figure(&format!("upgrade from {} with the proxy", last.name), &calls.to_string());
    release.uninstall();
    witness.finish().assert_clean("the upgrade with the proxy, by the logs");
    assert_eq!(calls.failed(), 0, "{calls}");
}
