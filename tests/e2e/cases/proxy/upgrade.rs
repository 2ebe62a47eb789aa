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

use super::handovers::{Backend, PORT, PROXY, REDIS, replace_pods, upgrade};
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
        not_run("after scripts/build-binaries, which builds the last release")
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

/// Upgrades a sidecar's release and rolls it back.
pub fn of_a_sidecar(cluster: &Cluster) {
    with_the_chart(cluster, "proxy-upgrade-chart", "redleader", &[REDIS.1], &[]);
}

/// Upgrades a wrapped app's release and rolls it back. The upgrade adds a value, which the rollback removes again.
pub fn of_a_wrapper(cluster: &Cluster, (backend, value): Backend) {
    let probes = "app.livenessProbe.httpGet.port=app,app.readinessProbe.tcpSocket.port=app";
    // The init container copies the release's unoptimised binary to this cluster's tmpfs, which counts as its memory.
    let values = [value, probes, "wrap.enabled=true", "resources.limits.memory=64Mi"];
    with_the_chart(cluster, &format!("proxy-upgrade-wrap-{backend}"), "app", &values, &["wrap.exitOnFailure=true"]);
}

/// Replaces the chart and the image together. Bundled Redis nodes restart during each rollout.
fn with_the_chart(cluster: &Cluster, name: &str, container: &str, values: &[&str], added: &[&str]) {
    let last = Released::newest();
    let mut release = Server::Go.release(cluster, name, &[&[PROXY, PORT, &tag(&last.image())], values].concat());
    let witness = Witness::start(cluster, name, container);
    must_succeed("helm install", release.put("install", &chart_of(last), &[]));
    steady(&release, 3);

    release.values.extend(added.iter().map(|value| (*value).to_owned()));
    // Both charts run the same test image, so this stands in for a new default image of the Redis nodes.
    release.values.push("nodes.podAnnotations.image=newer".to_owned());
    let mut problems = Vec::new();
    for (direction, image) in [("from", IMAGE), ("back to", &last.image())] {
        let callers = Client::new(&release.service(), LONG).at_fixed_rate(20, post);
        if image == IMAGE {
            upgrade(&mut release, &tag(IMAGE));
        } else {
            replace_pods(&mut release, |release| release.helm(&["rollback"]));
        }
        if values.contains(&REDIS.1) {
            cluster.kubectl(&["rollout", "status", "-n", name, &format!("statefulset/{name}-nodes"), "--timeout=3m"]);
        }
        steady(&release, 3);
        let calls = callers.finish();
        assert!(release.pods().iter().all(|pod| pod["spec"].to_string().contains(image)), "not all run {image}");
        let what = format!("{name} {direction} {}", last.version);
        figure(&what, &calls.to_string());
        problems.extend((calls.failed() > 0).then(|| format!("{what}: {calls}")));
    }
    release.uninstall();
    witness.finish().assert_clean(&format!("{name} by the logs"));
    assert!(problems.is_empty(), "{}", problems.join("\n"));
}
