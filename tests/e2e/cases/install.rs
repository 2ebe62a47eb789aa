//! A fresh `helm install`, which must give three Ready pods and a Service that reaches only the leader.

use std::time::Duration;

use serde_json::Value;

use crate::caller::{Caller, call};
use crate::case::Case;
use crate::cases::published_secrets::is_transient_kind;
use crate::cluster::{Cluster, package, seconds_since};
use crate::pod::{metrics, name, report};
use crate::release::{LONG, PUBLISHED, Release, chart, render};
use test_support::figures::figure;
use test_support::wait::{boot_ms, eventually, let_time_pass, wait_until};

pub const CASES: &[Case] = &[
    Case::new("install-names", documented_names, "the documented install creates the objects that the docs name"),
    Case::new(
        "install-default",
        default_install,
        "a default install gives Ready pods and a Service that reaches the leader, and uninstall leaves nothing",
    ),
];

fn documented_names(cluster: &Cluster) {
    let manifest = render(cluster, &chart(), &["my-app", "--set", "app.image=a,app.port=8080,proxy.enabled=true"])
        .expect("the chart renders");
    let pages = ["guides/helm-chart", "guides/operations", "guides/modes", "guides/monitoring"];
    for page in pages.into_iter().chain(["reference/commands"]) {
        let text = std::fs::read_to_string(package().join(format!("docs/{page}.md"))).expect("the page is there");
        let words = text.split([' ', '`', '\n']).filter_map(|word| word.split_once('/'));
        // Skip image references, whose registry host contains a dot.
        for (kind, name) in words.filter(|(kind, name)| name.starts_with("my-app") && !kind.contains('.')) {
            assert!(manifest.contains(&format!("\n  name: \"{name}\"\n")), "{page}: there is no {kind}/{name}");
        }
    }
}

fn default_install(cluster: &Cluster) {
    let mut release = Release::new(cluster, "install", &PUBLISHED);
    release.values.retain(|value| !value.starts_with("nodes.count="));
    let began = boot_ms();
    let notes = release.install();
    figure("helm install", &format!("ended with a leader after {:.1} s, three nodes of its own", seconds_since(began)));
    assert!(notes.contains("in mode label"), "{notes}");
    let leader = release.settle(3);
    wait_until("all pods are Ready", LONG, || release.ready().len() == 3);
    eventually("the leader answers the Service", LONG, || call(&release.service()));
    let caller = Caller::start(&release.service());
    let_time_pass("many calls of the Service", Duration::from_secs(3));
    let seen = caller.finish();
    assert_eq!(seen.names(), std::slice::from_ref(&leader), "only the leader answers");
    assert!(seen.answers.len() > 20, "{} calls in 3 s", seen.answers.len());
    figure("Service", &format!("{} calls, all answered by the leader", seen.answers.len()));
    caller_detects_overlap(&release);
    for pod in release.pods() {
        let report = eventually("every pod reports the holder", LONG, || report(&pod));
        assert_eq!(report["holder"], leader.as_str(), "{report}");
        assert_eq!(report["lock"], "redleader:install/install", "the lock is named after namespace and release");
        let memory = eventually("the kubelet reports the metric", LONG, || {
            kubelet(&release, &pod, "container_memory_working_set_bytes")
        });
        figure("memory of a replica", &format!("{:.1} MiB, as the kubelet reports it", memory / 1_048_576.0));
    }
    report_time_to_lead(&release, "new nodes, with their quarantine");
    release.wait_published(&leader);
    outputs_agree(&release, &leader);
    helm_test(&release);
    restart_all(&release);
    report_time_to_lead(&release, "nodes that know the lock");
    release.uninstall();
    leaves_nothing(&release);
}

/// Checks that the status outputs and the metrics agree on the leader.
fn outputs_agree(release: &Release<'_>, leader: &str) {
    let lease = release.cluster.kubectl(&["get", "lease", "-n", &release.name, "who-leads"]);
    assert!(lease.contains(leader), "{lease}");
    let lease = release.lease("who-leads").expect("the Lease");
    assert_eq!(lease["metadata"]["annotations"]["redleader.dev/lock"], "redleader:install/install", "{lease}");
    let log = release.cluster.kubectl(&["logs", "-n", &release.name, leader, "-c", "redleader"]);
    assert!(log.contains("redleader:install/install"), "the log names the lock: {log}");
    let printed = eventually("the Event is there", LONG, || {
        let printed = release.cluster.kubectl(&["describe", "pod", "-n", &release.name, leader]);
        printed.contains("LeaderElected").then_some(printed)
    });
    assert!(printed.contains("redleader.dev/leader") && printed.contains("redleader.dev/role=leader"), "{printed}");
    for pod in release.pods() {
        let metrics = eventually("metrics", LONG, || metrics(&pod));
        let leads = metrics.iter().filter(|(sample, _)| sample.starts_with("redleader_is_leader{"));
        let leads: Vec<f64> = leads.map(|(_, value)| *value).collect();
        assert_eq!(leads, [if name(&pod) == leader { 1.0 } else { 0.0 }], "{}", name(&pod));
        let names_holder = |sample: &String| sample.contains(&format!("holder=\"{leader}\""));
        assert!(metrics.keys().any(names_holder), "the holder's name is in the metrics");
    }
}

/// Control: with a Service that selects all replicas, the caller must detect an overlap.
fn caller_detects_overlap(release: &Release<'_>) {
    // Older versions of kubectl parse input that starts with a bracket as JSON.
    let manifest = "---\n{apiVersion: v1, kind: Service, metadata: {name: everyone, namespace: NAME}, spec: {\
                    publishNotReadyAddresses: true, ports: [{port: 8080}], selector: \
                    {app.kubernetes.io/instance: NAME, app.kubernetes.io/component: replica}}}";
    release.cluster.apply(&manifest.replace("NAME", &release.name));
    let address = release.service_named("everyone");
    let caller = Caller::unchecked(&address);
    let_time_pass("many calls of the Service", Duration::from_secs(2));
    let seen = caller.finish();
    figure("a Service of all replicas", &format!("{} ms of overlap detected, as expected", seen.overlap()));
    assert!(seen.overlap() > 0, "the caller missed the overlap: {:?}", seen.names());
    release.cluster.kubectl(&["delete", "service", "-n", &release.name, "everyone"]);
}

/// Returns a kubelet metric of a replica's container.
fn kubelet(release: &Release<'_>, pod: &Value, metric: &str) -> Option<f64> {
    let node = pod["spec"]["nodeName"].as_str().unwrap_or_default();
    let path = format!("/api/v1/nodes/{node}/proxy/metrics/resource");
    let (_, text) = release.cluster.request("GET", &path, "")?;
    let labels = format!("{{container=\"redleader\",namespace=\"{}\",pod=\"{}\"}} ", release.name, name(pod));
    let line = text.lines().find_map(|line| line.strip_prefix(metric)?.strip_prefix(labels.as_str()))?;
    line.split(' ').next()?.parse().ok()
}

/// Reports the time from the start of the leader's container, according to the kubelet, to its election.
fn report_time_to_lead(release: &Release<'_>, of: &str) {
    let pod = eventually("a leader is elected", LONG, || release.leading());
    let started =
        eventually("the kubelet reports the metric", LONG, || kubelet(release, &pod, "container_start_time_seconds"));
    let since = report(&pod).and_then(|report| report["since"].as_str().map(humantime::parse_rfc3339));
    let since = since.expect("the leader reports `since`").expect("RFC 3339");
    let since = since.duration_since(std::time::UNIX_EPOCH).expect("it is after 1970").as_secs_f64();
    figure("container start to leadership", &format!("{:.2} s with {of}", since - started));
}

fn restart_all(release: &Release<'_>) {
    for count in [0, 3] {
        release.scale(count);
        wait_until("the pod count matches", LONG, || release.all_pods().len() == count);
    }
    release.settle(3);
}

fn helm_test(release: &Release<'_>) {
    let report = release.helm(&["test"]);
    assert!(report.contains("Succeeded"), "{report}");
}

/// Checks that no namespaced object remains, except those that the cluster creates or retains for a while.
fn leaves_nothing(release: &Release<'_>) {
    let kinds = release.cluster.kubectl(&["api-resources", "--verbs=list", "--namespaced", "-o", "name"]);
    let kinds: Vec<&str> =
        kinds.lines().filter(|kind| !kind.starts_with("events") && !is_transient_kind(kind)).collect();
    let own = ["configmap/kube-root-ca.crt", "serviceaccount/default"];
    wait_until("nothing is left", LONG, || {
        let arguments = ["get", &kinds.join(","), "-n", &release.name, "-o", "name", "--ignore-not-found"];
        let report = release.cluster.kubectl(&arguments);
        let left: Vec<&str> = report.lines().filter(|line| !own.contains(line)).collect();
        left.is_empty()
    });
    figure("helm uninstall", "nothing is left in the namespace");
}
