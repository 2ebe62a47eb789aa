//! Crashes and lost Kubernetes nodes, as callers see them through Traefik and through kube-proxy.

use std::collections::BTreeMap;
use std::thread;
use std::time::Duration;

use super::handovers::{PORT, PROXY};
use super::node_loss::{ONE_PER_NODE, is_placed, place_leader};
use super::servers::{Server, post, steady};
use crate::cases::events::{LOST, ON_SURVIVOR, wait_for_node};
use crate::cluster::Cluster;
use crate::container_logs::{ContainerLog, ContainerLogs};
use crate::pod::{self, name};
use crate::pooled_client::Client;
use crate::release::{LONG, ONE_NODE, Release};
use crate::traefik::Traefik;
use crate::witness::Witness;
use test_support::executions::duplicated;
use test_support::figures::figure;
use test_support::fixed_rate::FixedRate;
use test_support::wait::{boot_ms, eventually, let_time_pass};
use test_support::{Repeated, assert_safe};

/// Requests a second, on each route.
const RATE: u64 = 20;
/// The callers' timeout. It exceeds the time for which the proxy holds a request.
const TIMEOUT: Duration = Duration::from_secs(30);

/// A release behind Traefik.
struct Subject<'a> {
    release: Release<'a>,
    traefik: Traefik,
    witness: Witness,
}

/// The callers of both routes during one fault.
struct Trial {
    through_traefik: FixedRate,
    through_kube_proxy: FixedRate,
    logs: ContainerLogs,
    /// The number of connections to the proxy of the pod that is about to fail, by time.
    connections: Repeated<BTreeMap<u64, usize>>,
}

pub fn crashes(cluster: &Cluster) {
    const WRAPPED: &[&str] = &["wrap.enabled=true", "wrap.onExit=release"];
    let faults: [(&str, &[&str], &str); 3] =
        [("killed-app", &[], "server"), ("killed-sidecar", &[], "redleader"), ("killed-wrapped", WRAPPED, "server")];
    for (name, values, program) in faults {
        let mut subject = Subject::install(cluster, name, &[&[PORT], values].concat());
        let leader = steady(&subject.release, 3);
        let trial = Trial::start(&subject, &leader);
        let dead = subject.release.kill(&leader, program);
        if program == "redleader" {
            subject.witness.killed(&leader, dead);
        }
        trial.wait_served();
        steady(&subject.release, 3);
        let problem = trial.finish(name, dead);
        subject.release.uninstall();
        subject.witness.finish();
        assert_eq!(problem, None);
    }
}

pub fn node_loss(cluster: &Cluster) {
    let mut subjects = thread::scope(|scope| {
        let install = |name| {
            let subject = Subject::install(cluster, name, &[&ONE_PER_NODE[..], &[ON_SURVIVOR]].concat());
            place_leader(&subject.release);
            subject
        };
        let all = ["lost-leader-ingress", "lost-standby-ingress"].map(|name| scope.spawn(move || install(name)));
        all.map(|subject| subject.join().expect("a release is installed"))
    });
    let_time_pass("the cooldown after a resign ends", Duration::from_secs(5));
    let trials = subjects.each_ref().map(|subject| Trial::start(subject, &subject.pod_to_lose()));
    assert!(subjects.iter().all(|subject| is_placed(&subject.release)), "a leader has moved");

    cluster.part("lose", LOST);
    let dead = boot_ms();
    for subject in &mut subjects {
        subject.witness.killed(&subject.pod_to_lose(), dead);
    }
    // Until then, the Service over all replicas still lists the lost pod.
    wait_for_node(cluster, "Unknown");
    trials.iter().for_each(Trial::wait_served);
    let finish = |(trial, subject): (Trial, &Subject<'_>)| trial.finish(&subject.release.name, dead);
    let problems: Vec<String> = trials.into_iter().zip(&subjects).filter_map(finish).collect();

    // Later cases need the node.
    cluster.part("revive", LOST);
    wait_for_node(cluster, "True");
    for subject in subjects {
        subject.witness.finish();
        subject.release.uninstall();
    }
    assert!(problems.is_empty(), "{}", problems.join("\n"));
}

impl<'a> Subject<'a> {
    fn install(cluster: &'a Cluster, name: &str, values: &[&str]) -> Self {
        let mut release = Server::Go.release(cluster, name, &[&[PROXY, ONE_NODE], values].concat());
        let traefik = Traefik::in_front_of(&mut release);
        let container = if values.contains(&"wrap.enabled=true") { "app" } else { "redleader" };
        let witness = Witness::start(cluster, name, container);
        release.install();
        Self { release, traefik, witness }
    }

    fn pod_to_lose(&self) -> String {
        self.release.pods().iter().find(|pod| pod["spec"]["nodeName"] == LOST).map(name).expect("a pod on each node")
    }
}

impl Trial {
    /// Starts the callers, and returns when both routes have been in use for a while.
    fn start(subject: &Subject<'_>, victim: &str) -> Self {
        let release = &subject.release;
        let ingress = Client::new(&subject.traefik.address(), TIMEOUT);
        eventually("Traefik has the route", LONG, || ingress.get("/").ok());
        let process = pod::redleader(victim);
        let connections = Repeated::start(Duration::from_millis(20), move |counts: &mut BTreeMap<u64, usize>| {
            counts.insert(boot_ms(), accepted_connections(process));
        });
        let logs = ContainerLogs::start(release.cluster, &release.name, "app");
        let through_traefik = ingress.at_fixed_rate(RATE, post);
        let through_kube_proxy = Client::new(&release.service(), TIMEOUT).at_fixed_rate(RATE, post);
        let_time_pass("Traefik applies the last endpoints, and opens its connections", Duration::from_secs(4));
        Self { through_traefik, through_kube_proxy, logs, connections }
    }

    fn wait_served(&self) {
        self.through_traefik.wait_served();
        self.through_kube_proxy.wait_served();
    }

    /// Records the figures. Returns a problem if Traefik failed more requests than the pod had connections up to the
    /// fault, because a broken connection can fail only one.
    fn finish(self, what: &str, fault: u64) -> Option<String> {
        let open = self.connections.finish().range(..=fault).map(|(_, count)| *count).max().expect("a sample");
        let through_traefik = self.through_traefik.finish();
        let through_kube_proxy = self.through_kube_proxy.finish();
        let summary = format!("{open} connections were open; {through_traefik}");
        figure(&format!("{what} through Traefik"), &summary);
        figure(&format!("{what} through kube-proxy"), &through_kube_proxy.to_string());

        let logs = self.logs.finish();
        let executed: Vec<_> = logs.iter().flat_map(ContainerLog::executions).collect();
        assert!(executed.len() > through_traefik.successes().count(), "{what}: the apps' logs are incomplete");
        assert_safe!(duplicated(&executed).is_empty(), "{what}: requests ran twice");
        (through_traefik.failed() > open).then(|| format!("{what}: {summary}"))
    }
}

/// Counts the established connections to the proxy port and the peer port in a process's network namespace.
fn accepted_connections(process: u32) -> usize {
    const ESTABLISHED: &str = "01";
    let ports = [9080, 9798].map(|port| format!(":{port:04X}"));
    let is_accepted = |line: &&str| {
        let fields: Vec<&str> = line.split_whitespace().collect();
        fields[3] == ESTABLISHED && ports.iter().any(|port| fields[1].ends_with(port))
    };
    let count = |table| {
        let text = std::fs::read_to_string(format!("/proc/{process}/net/{table}")).unwrap_or_default();
        text.lines().filter(is_accepted).count()
    };
    count("tcp") + count("tcp6")
}
