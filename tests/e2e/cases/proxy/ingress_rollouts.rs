//! Rollouts of a sidecar behind Traefik, including those that turn the proxy on and off.

use std::collections::BTreeSet;
use std::time::Duration;

use super::handovers::{DELETE, PORT, PROXY, PROXY_BEHIND_ROUTE, ROLLOUT, upgrade};
use super::servers::{Server, post, steady};
use super::switch::delete_leader_last;
use crate::cluster::{Cluster, must_succeed};
use crate::container_logs::{ContainerLog, ContainerLogs};
use crate::pooled_client::Client;
use crate::release::{LONG, ONE_NODE, Release};
use crate::traefik::{HOST_NAME, Traefik};
use crate::witness::Witness;
use test_support::assert_safe;
use test_support::figures::figure;
use test_support::fixed_rate::{Calls, FixedRate};
use test_support::wait::{eventually, let_time_pass};

/// Requests a second, on each route.
const RATE: u64 = 20;
const TIMEOUT: Duration = Duration::from_secs(20);

/// Runs the Helm guide's install behind a Traefik without any settings.
pub fn with_default_settings(cluster: &Cluster) {
    let route = format!("ingress.enabled=true,ingress.hosts[0].host={HOST_NAME}");
    let mut release = Server::Go.release(cluster, "ingress-defaults", &[PORT, PROXY_BEHIND_ROUTE, ONE_NODE, &route]);
    let traefik = Traefik::start(cluster, &release.name);
    let ingress = Client::new(&traefik.address(), TIMEOUT);
    release.install();
    eventually("Traefik has the route", LONG, || ingress.get("/").ok());
    // The leader's Service is the control, which shows that the callers detect an outage.
    for (backend, (event, cause)) in [("replicas", DELETE), ("replicas", ROLLOUT), ("leader", DELETE)] {
        move_ingress(&mut release, backend);
        let leader = steady(&release, 3);
        let calls = step(&mut release, &ingress, &format!("{event} with ingress.backend={backend}"), |release| {
            cause(release, &leader);
        });
        assert_eq!(calls.failed() > 0, backend == "leader", "{event}, {backend}: {calls}");
    }
    release.uninstall();
}

/// Follows the guide's steps, with callers of both Services.
pub fn on_and_off(cluster: &Cluster) {
    let mut release = Server::Go.release(cluster, "ingress-switch", &[PORT, ONE_NODE]);
    let traefik = Traefik::in_front_of(&mut release);
    let witness = Witness::start(cluster, &release.name, "redleader");
    let logs = ContainerLogs::start(cluster, &release.name, "app");
    release.install();
    steady(&release, 3);
    let ingress = Client::new(&traefik.address(), TIMEOUT);
    eventually("Traefik has the route", LONG, || ingress.get("/").ok());

    let of_leader = Client::new(&release.service(), TIMEOUT).at_fixed_rate(RATE, post);
    let of_replicas = call_replicas_service(&release);
    delete_leader_last(&release);
    step(&mut release, &ingress, "turning the proxy on", |release| {
        upgrade(release, PROXY);
    });
    assert_eq!(backend_of_ingress(&release), "ingress-switch", "the other Service had none of the running pods");

    // The next upgrade moves the Ingress by itself.
    for (backend, service) in [("", "ingress-switch-replicas"), ("leader", "ingress-switch")] {
        let calls = step(&mut release, &ingress, &format!("moving the Ingress to {service}"), |release| {
            move_ingress(release, backend)
        });
        assert_eq!(backend_of_ingress(&release), service);
        assert_eq!(calls.failed(), 0, "{service}: {calls}");
    }
    step(&mut release, &ingress, "turning the proxy off", |release| {
        upgrade(release, "proxy.enabled=false");
    });
    figure("both switches through the leader's Service", &of_leader.finish().to_string());
    let of_replicas: BTreeSet<String> = of_replicas.finish().0.iter().map(|call| call.id.to_string()).collect();

    release.uninstall();
    let report = witness.finish();
    report.assert_clean("turning the proxy on and off behind Traefik, by the logs");
    assert_eq!(report.handovers, 2, "one handover in each rollout: {:#?}", report.terms);
    let logs = logs.finish();
    let executed: Vec<_> = logs.iter().flat_map(ContainerLog::executions).collect();
    assert!(executed.iter().any(|execution| of_replicas.contains(&execution.id)), "the Service was never reached");
    for execution in executed {
        let has_led = report.terms.iter().any(|term| term.who == execution.pod);
        assert_safe!(has_led, "a standby's app executed {execution:?}");
        let has_bypassed = execution.token == 0 && of_replicas.contains(&execution.id);
        assert_safe!(!has_bypassed, "the Service over all replicas bypassed the proxy: {execution:?}");
    }
}

pub fn move_ingress(release: &mut Release<'_>, backend: &str) {
    must_succeed("helm upgrade", release.upgrade(&[&format!("ingress.backend={backend}")], &[]));
    let_time_pass("Traefik applies a change within 2 s", Duration::from_secs(3));
}

fn backend_of_ingress(release: &Release<'_>) -> String {
    let field = "-o=jsonpath={.spec.rules[0].http.paths[0].backend.service.name}";
    release.cluster.kubectl(&["get", "ingress", "-n", &release.name, &release.name, field])
}

/// Calls the Service over all replicas whenever it exists.
fn call_replicas_service(release: &Release<'_>) -> FixedRate {
    let path = format!("/api/v1/namespaces/{0}/services/{0}-replicas", release.name);
    let service = release.cluster.getter(&path);
    FixedRate::start(RATE / 4, move |_, id| {
        let service = service().ok_or("no Service")?;
        post(&Client::new(&format!("{}:8080", service["spec"]["clusterIP"].as_str().expect("an IP")), TIMEOUT), id)
    })
}

/// Calls Traefik from before a step until the release is steady again.
fn step(release: &mut Release<'_>, ingress: &Client, what: &str, take: impl FnOnce(&mut Release<'_>)) -> Calls {
    let callers = ingress.unconnected().at_fixed_rate(RATE, post);
    take(release);
    steady(release, 3);
    callers.wait_served();
    let calls = callers.finish();
    figure(&format!("{what} through Traefik"), &calls.to_string());
    calls
}
