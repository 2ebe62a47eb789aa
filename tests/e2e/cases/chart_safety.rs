//! Mode changes, and upgrades that could cause two leaders, in our chart and in charts that use the library.

use std::path::{Path, PathBuf};
use std::process::Output;
use std::time::Duration;

use crate::caller::{Caller, call};
use crate::case::Case;
use crate::cluster::{Cluster, fails_with, must_succeed, package, seconds_since};
use crate::pod::condition;
use crate::release::{LONG, Release, chart};
use crate::released::{chart_of, root_of, tag};
use crate::witness::Witness;
use test_support::Released;
use test_support::figures::figure;
use test_support::wait::{boot_ms, eventually, let_time_pass, wait_until};

pub const CASES: &[Case] = &[
    Case::new(
        "chart-to-label",
        to_label,
        "a 0.2.0 release switches from readiness to label with one handover, and otherwise keeps its mode",
    ),
    Case::new(
        "chart-nodes-ready",
        nodes_are_ready_when_they_vote,
        "a Redis node is Ready only once it can vote, so consecutive evictions cost no leadership",
    ),
    Case::new(
        "chart-lock",
        lock_setting_changes,
        "changing the lock, TTL or margin is rejected while replicas run, and the suggested steps work",
    ),
    Case::new(
        "chart-own-chart",
        user_charts,
        "unsafe changes are also rejected for Deployments and StatefulSets of any name in a user's own chart",
    ),
];

/// Runs `helm upgrade --install` of any chart as this release, with additional values.
fn put(release: &Release<'_>, chart: &Path, values: &[&str], flags: &[&str]) -> Output {
    release.put("upgrade", chart, &[&["--install", "--set", &values.join(",")], flags].concat())
}

#[track_caller]
fn accepted(release: &Release<'_>, chart: &Path, values: &[&str]) {
    must_succeed(&format!("{values:?}"), put(release, chart, values, &[]));
}

#[track_caller]
fn rejected(release: &Release<'_>, chart: &Path, values: &[&str], words: &[&str]) {
    fails_with(&put(release, chart, values, &[]), words);
}

/// Values for one replica with unreachable Redis nodes and no hooks.
pub const OFFLINE_REPLICA: [&str; 4] = [
    "wait.enabled=false",
    "redis.addresses={a,b,c}",
    "replicas=1",
    // A pod that reaches no quorum is never Ready, so the default strategy would not finish a rollout.
    "strategy.type=RollingUpdate,strategy.rollingUpdate.maxUnavailable=100%",
];

fn lock_setting_changes(cluster: &Cluster) {
    let (first, new) = (chart_of(Released::oldest()), chart());
    let release = Release::new(cluster, "chart-lock", &OFFLINE_REPLICA);
    let tag = tag(&Released::oldest().image());
    accepted(&release, &first, &[&tag]);
    rejected(
        &release,
        &new,
        &["lock=another"],
        &["from redleader:chart-lock/chart-lock to another", "allReplicasStopped=true"],
    );
    rejected(&release, &new, &["ttl=11s"], &["upgrade with the old values and quarantine=12100ms first"]);
    rejected(&release, &new, &["clockMargin=20%"], &["quarantine=9600ms first"]);
    // Follow the steps from the error message.
    let step = "quarantine=12100ms";
    accepted(&release, &new, &[step]);
    rejected(&release, &new, &["ttl=11s", "lock=another"], &["to another"]);
    release.rolled_out();
    accepted(&release, &new, &[step, "ttl=11s"]);
    release.rolled_out();
    rejected(&release, &new, &[], &["add quarantine=12100ms to this upgrade"]);
    accepted(&release, &new, &[step]);
    release.rolled_out();
    // A paused Deployment accepts an upgrade without replacing its pods.
    release.cluster.kubectl(&["rollout", "pause", "-n", "chart-lock", "deployment/chart-lock"]);
    accepted(&release, &new, &[step, "ttl=10s"]);
    rejected(&release, &new, &["quarantine=11s", "ttl=10s", "lock=another"], &["to another"]);
    release.cluster.kubectl(&["rollout", "resume", "-n", "chart-lock", "deployment/chart-lock"]);
    release.rolled_out();
    // With all replicas stopped, the change is allowed.
    release.scale(0);
    wait_until("all replicas are gone", LONG, || release.pods_of("replica").is_empty());
    rejected(&release, &new, &["lock=another"], &["allReplicasStopped=true"]);
    accepted(&release, &new, &["lock=another", "ttl=8s", "allReplicasStopped=true"]);
    release.uninstall();
    figure(
        "lock and timing changes",
        "a new name, TTL or margin is rejected while replicas run, and the suggested steps work",
    );
}

/// Copies the fixture chart and the library, and changes the workload's kind and name.
fn own_chart(cluster: &Cluster, root: &Path, kind: &str) -> PathBuf {
    let version = if root == package() { "new" } else { "first" };
    let chart = cluster.root().join(format!("chart-own-{version}-{kind}"));
    std::fs::create_dir_all(chart.join("templates")).expect("the directory is writable");
    std::fs::create_dir_all(chart.join("charts")).expect("the directory is writable");
    let from = root.join("tests/fixtures/own-chart");
    for file in ["Chart.yaml", "values.yaml"] {
        std::fs::copy(from.join(file), chart.join(file)).expect("the fixture file exists");
    }
    let text = std::fs::read_to_string(from.join("templates/app.yaml")).expect("the fixture file exists");
    let text = text.replace("name: {{ include \"redleader.fullname\" $redleader", "name: {{ \"mine\"");
    let text = text.replace("kind: Deployment", &format!("kind: {kind}"));
    // The Deployment's strategy in the old and the current fixture.
    let rollouts = ["strategy: {type: Recreate}", "{{- include \"redleader.rollout\" $redleader | nindent 2 }}"];
    let is_stateful = kind == "StatefulSet";
    let text = rollouts.iter().filter(|_| is_stateful).fold(text, |text, old| text.replace(old, "serviceName: mine"));
    std::fs::write(chart.join("templates/app.yaml"), text).expect("the directory is writable");
    let link = chart.join("charts/redleader-lib");
    if !link.exists() {
        std::os::unix::fs::symlink(root.join("charts/redleader-lib"), link).expect("the directory exists");
    }
    chart
}

fn user_charts(cluster: &Cluster) {
    let first = root_of(Released::oldest());
    for kind in ["Deployment", "StatefulSet"] {
        let mut release = Release::new(cluster, &format!("chart-own-{}", kind.to_lowercase()), &[]);
        release.values.clear();
        let (old, new) = (own_chart(cluster, &first, kind), own_chart(cluster, package(), kind));
        accepted(&release, &old, &[]);
        let running = format!("if {kind} mine is another workload, name this one in workload.kind and workload.name");
        let changes = ["redleader.lock=another", "redleader.ttl=11s", "redleader.redis.addresses={a.example}"];
        for change in changes {
            rejected(&release, &new, &[change], &[&running]);
            // Control: 0.2.0 accepts the change.
            must_succeed("0.2.0", put(&release, &old, &[change], &["--dry-run=server"]));
        }
        // Another workload in the same release is checked separately.
        let other = "redleader.workload.name=other";
        must_succeed("another workload", put(&release, &new, &[changes[0], other], &["--dry-run=server"]));
        accepted(&release, &new, &[]);
        let named = [format!("redleader.workload.kind={kind}"), "redleader.workload.name=mine".into()];
        rejected(&release, &new, &[changes[0], &named[0], &named[1]], &["from redleader:", "to another"]);
        release.uninstall();
    }
    figure("own charts", "the lock of a Deployment and of a StatefulSet under another name is checked too");
}

/// Evicts two Redis nodes, the second as soon as the budget allows it.
fn nodes_are_ready_when_they_vote(cluster: &Cluster) {
    let (release, leader) = Release::up(cluster, "chart-ready", &["app.port=8080", "replicas=1"], 1);
    wait_until("the nodes are Ready", LONG, || release.nodes_ready() == 3);
    let token = release.leader_json(&leader).expect("the leader reports its state")["token"].clone();
    let leads =
        || release.leader_json(&leader).is_some_and(|report| report["leading"] == true && report["token"] == token);
    let before = release.pod("chart-ready-nodes-0").expect("a node")["metadata"]["uid"].clone();
    assert_eq!(release.evict("chart-ready-nodes-0"), 201, "the first node is evicted");
    let began = boot_ms();
    let is_back = || {
        let pod = release.pod("chart-ready-nodes-0").filter(|pod| pod["metadata"]["uid"] != before)?;
        (condition(&pod, "ContainersReady").is_some() && pod["status"]["podIP"].is_string()).then_some(())
    };
    eventually("the evicted node restarts", LONG, is_back);
    assert_eq!(release.evict("chart-ready-nodes-1"), 429, "the restarted node cannot vote yet");
    let mut rejections = 0;
    wait_until("the second node is evicted", LONG, || {
        assert!(leads(), "leadership is lost after {:.1} s", seconds_since(began));
        let status = release.evict("chart-ready-nodes-1");
        rejections += usize::from(status == 429);
        status == 201
    });
    let took = seconds_since(began);
    // One TTL plus one quarantine.
    let until = boot_ms() + 8000 + 8800;
    wait_until("a ttl and a quarantine pass", LONG, || {
        assert!(leads(), "leadership is lost after {:.1} s", seconds_since(began));
        boot_ms() > until
    });
    figure(
        "two evictions",
        &format!("the second node is evicted {took:.1} s after the first; one leadership throughout"),
    );
    assert!(rejections > 0, "the budget never blocked the second eviction");
    release.uninstall();
}

/// Upgrades from 0.2.0, which sets no role labels, while a caller watches the Service.
fn to_label(cluster: &Cluster) {
    let first = chart_of(Released::oldest());
    let release = Release::new(cluster, "chart-to-label", &["app.port=8080"]);
    let witness = Witness::start(cluster, &release.name, "redleader");
    accepted(&release, &first, &[&tag(&Released::oldest().image())]);
    release.settle(3);
    // Without a mode in the values, the release keeps its mode.
    let manifest = must_succeed("a dry run", put(&release, &chart(), &[], &["--dry-run=server"]));
    assert!(manifest.contains("redleader.dev/mode: readiness"), "{manifest}");
    // The old values lack the sections that were added since.
    must_succeed("old values", put(&release, &chart(), &[], &["--reuse-values", "--dry-run=server"]));
    let leader = upgraded(&release, "readiness to label", &["mode=label"]);
    wait_until("all replicas are Ready", LONG, || release.ready().len() == 3);
    assert_eq!(release.role(&leader).as_deref(), Some("leader"));
    let status = ["rollout", "status", "-n", &release.name, "deployment/chart-to-label", "--timeout=30s"];
    must_succeed("rollout status", cluster.try_kubectl(&status));
    // The old standbys are Ready, so the Service selects by label until the rollout ends, but not afterwards.
    for selects in [true, false] {
        upgraded(&release, "label to readiness", &["mode=readiness"]);
        let path = "/api/v1/namespaces/chart-to-label/services/chart-to-label";
        let selector = cluster.get(path).expect("the Service")["spec"]["selector"].clone();
        assert_eq!(selector["redleader.dev/role"] == "leader", selects, "{selector}");
    }
    release.uninstall();
    witness.finish().assert_clean("readiness to label by the logs");
}

/// Upgrades a release while its Service is called, and returns the new leader. Asserts that two pods answer, but never
/// at the same time.
fn upgraded(release: &Release<'_>, what: &str, values: &[&str]) -> String {
    let service = release.service();
    eventually("the leader answers the Service", LONG, || call(&service));
    let caller = Caller::start(&service);
    let_time_pass("calls before the upgrade", Duration::from_secs(1));
    let began = boot_ms();
    accepted(release, &chart(), values);
    let took = seconds_since(began);
    let leader = release.leader().expect("the hook waits for a leader");
    let_time_pass("calls after the upgrade", Duration::from_secs(2));
    let seen = caller.finish();
    let gap = Duration::from_millis(seen.gap()).as_secs_f64();
    figure(what, &format!("upgraded in {took:.1} s; nobody answered for {gap:.1} s, two for {} ms", seen.overlap()));
    let names = seen.names();
    assert_eq!(names.len(), 2, "{what}: one handover: {names:?}");
    leader
}
