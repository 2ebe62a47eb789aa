//! The rolling upgrade of `tests/handover`, with host processes on a Lease of the real API server.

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

use crate::api_proxy::API_PORT;
use crate::case::not_run;
use crate::cluster::{Cluster, HOST};
use crate::lease_fixture::LeaseFixture;
use handover::pod::{Ports, Template};
use handover::rollout::{Version, there_and_back};
use test_support::{Account, Released, binary};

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
