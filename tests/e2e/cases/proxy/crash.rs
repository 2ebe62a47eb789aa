//! The crash of a wrapped server whose wrapper then exits.

use std::path::Path;

use rustix::process::Signal;
use serde_json::Value;

use super::handovers::{PORT, PROXY};
use super::servers::{Server, post, steady};
use crate::cluster::Cluster;
use crate::endpoint_watch::EndpointWatch;
use crate::pod::{self, name};
use crate::pooled_client::Client;
use crate::release::{LONG, ONE_NODE, Release};
use crate::witness::Witness;
use test_support::figures::figure;
use test_support::fixed_rate::{Call, Calls};
use test_support::wait::{boot_ms, eventually};

/// A crash of the Go server. Times are milliseconds of the boot clock.
pub struct Crash {
    pod: String,
    /// The pod's restart count before the crash.
    restarts: u64,
    began: u64,
    /// A time by which the server had exited.
    pub dead: u64,
}

impl Crash {
    /// Sends SIGQUIT to a pod's server, at which Go prints its stacks and exits with 2.
    pub fn of(pod: &Value) -> Self {
        let server = pod::wait_for_process(&name(pod), "server");
        let began = boot_ms();
        pod::signal(server, Signal::QUIT);
        let process = format!("/proc/{server}");
        let dead = eventually("the server has exited", LONG, || (!Path::new(&process).exists()).then(boot_ms));
        Self { pod: name(pod), restarts: pod::restarts(pod), began, dead }
    }

    /// Asserts that the kubelet restarts the container, and keeps the server's exit code and output.
    #[track_caller]
    pub fn assert_restarted(&self, release: &Release<'_>) {
        assert_eq!(release.wait_for_restart(&self.pod, self.restarts)["exitCode"], 2);
        let log = release.cluster.kubectl(&["logs", "--previous", "-n", &release.name, &self.pod, "-c", "app"]);
        assert!(log.contains("SIGQUIT: quit"), "{log}");
    }

    #[track_caller]
    pub fn assert_only_requests_in_flight_failed(&self, what: &str, calls: &Calls) {
        figure(what, &calls.to_string());
        let was_in_flight = |call: &&Call| call.sent <= self.dead && call.ended >= self.began;
        let others: Vec<&Call> = calls.failures().filter(|call| !was_in_flight(call)).collect();
        assert!(others.is_empty(), "{what}: the server was dead at {}: {others:?}", self.dead);
    }
}

/// A pod that closed its ports while it was still in a Service would refuse new connections.
pub fn in_mode_label(cluster: &Cluster) {
    let values = [PROXY, PORT, ONE_NODE, "replicas=2,mode=label,wrap.enabled=true,wrap.exitOnFailure=true"];
    let release = Server::Go.release(cluster, "proxy-exit-on-failure", &values);
    let witness = Witness::start(cluster, &release.name, "app");
    release.install();
    let leader = steady(&release, 2);
    let endpoints = EndpointWatch::start(&release);
    let services = [release.name.clone(), format!("{}-replicas", release.name)];
    let callers = services.map(|service| {
        let client = Client::new(&release.service_named(&service), LONG);
        eventually("the app answers the Service", LONG, || client.get("/").ok());
        (service, client.at_fixed_rate(20, post))
    });
    callers.iter().for_each(|(_, callers)| callers.wait_served());

    let crash = Crash::of(&release.pod(&leader).expect("the leader's pod"));
    crash.assert_restarted(&release);
    assert_ne!(steady(&release, 2), leader);
    for (service, callers) in callers {
        callers.wait_served();
        crash
            .assert_only_requests_in_flight_failed(&format!("a crash behind the Service {service}"), &callers.finish());
    }
    let missing = endpoints.periods_without("serving");
    assert!(missing.is_empty(), "the leader's Service had no endpoint for {missing:?}");
    assert_eq!(release.restarts(), 1);
    release.uninstall();
    witness.finish().assert_clean(&format!("{} by the logs", release.name));
}
