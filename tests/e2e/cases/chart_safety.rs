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
        "the last release switches from readiness to label with one handover, and otherwise keeps its mode",
    )
    .soak_only(),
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
    let last = Released::newest();
    let old_chart = chart_of(last);
    let current = chart();
    let release = Release::new(cluster, "chart-lock", &OFFLINE_REPLICA);
    accepted(&release, &old_chart, &[&tag(&last.image())]);

    // Each of these changes would let an old and a new replica lead at once.
    let renamed = ["from redleader:chart-lock/chart-lock to another", "allReplicasStopped=true"];
    rejected(&release, &current, &["lock=another"], &renamed);
    rejected(&release, &current, &["ttl=11s"], &["upgrade with the old values and quarantine=12100ms first"]);
    rejected(&release, &current, &["clockMargin=20%"], &["quarantine=9600ms first"]);

    // Follow the steps from the error message to a longer TTL.
    let long_quarantine = "quarantine=12100ms";
    accepted(&release, &current, &[long_quarantine]);
    rejected(&release, &current, &["ttl=11s", "lock=another"], &["to another"]);
    release.rolled_out();
    accepted(&release, &current, &[long_quarantine, "ttl=11s"]);
    release.rolled_out();

    // The way back needs the longer quarantine too.
    rejected(&release, &current, &[], &["add quarantine=12100ms to this upgrade"]);
    accepted(&release, &current, &[long_quarantine]);
    release.rolled_out();

    // A paused Deployment accepts an upgrade without replacing its pods.
    release.cluster.kubectl(&["rollout", "pause", "-n", "chart-lock", "deployment/chart-lock"]);
    accepted(&release, &current, &[long_quarantine, "ttl=10s"]);
    rejected(&release, &current, &["quarantine=11s", "ttl=10s", "lock=another"], &["to another"]);
    release.cluster.kubectl(&["rollout", "resume", "-n", "chart-lock", "deployment/chart-lock"]);
    release.rolled_out();

    // With all replicas stopped, the change is allowed.
    release.scale(0);
    wait_until("all replicas are gone", LONG, || release.pods_of("replica").is_empty());
    rejected(&release, &current, &["lock=another"], &["allReplicasStopped=true"]);
    accepted(&release, &current, &["lock=another", "ttl=8s", "allReplicasStopped=true"]);

    release.uninstall();
    figure(
        "lock and timing changes",
        "a new name, TTL or margin is rejected while replicas run, and the suggested steps work",
    );
}

/// Copies the fixture chart and the library, and changes the workload's kind and name.
fn own_chart(cluster: &Cluster, root: &Path, kind: &str) -> PathBuf {
    let version = if root == package() { "new" } else { "old" };
    let chart = cluster.root().join(format!("chart-own-{version}-{kind}"));
    std::fs::create_dir_all(chart.join("templates")).expect("the directory is writable");
    std::fs::create_dir_all(chart.join("charts")).expect("the directory is writable");

    let fixture = root.join("tests/fixtures/own-chart");
    for file in ["Chart.yaml", "values.yaml"] {
        std::fs::copy(fixture.join(file), chart.join(file)).expect("the fixture file exists");
    }

    let mut template = std::fs::read_to_string(fixture.join("templates/app.yaml")).expect("the fixture file exists");
    template = template.replace("name: {{ include \"redleader.fullname\" $redleader", "name: {{ \"mine\"");
    template = template.replace("kind: Deployment", &format!("kind: {kind}"));
    if kind == "StatefulSet" {
        let strategy = "{{- include \"redleader.rollout\" $redleader | nindent 2 }}";
        template = template.replace(strategy, "serviceName: mine");
    }
    std::fs::write(chart.join("templates/app.yaml"), template).expect("the directory is writable");

    let library = chart.join("charts/redleader-lib");
    if !library.exists() {
        std::os::unix::fs::symlink(root.join("charts/redleader-lib"), library).expect("the directory exists");
    }
    chart
}

fn user_charts(cluster: &Cluster) {
    let old_root = root_of(Released::newest());
    let another_lock = "redleader.lock=another";

    for kind in ["Deployment", "StatefulSet"] {
        let old_chart = own_chart(cluster, &old_root, kind);
        let current = own_chart(cluster, package(), kind);
        let mut release = Release::new(cluster, &format!("chart-own-{}", kind.to_lowercase()), &[]);
        release.values.clear();
        accepted(&release, &old_chart, &[]);

        // The library finds the running workload, although the values do not name it.
        let hint = format!("if {kind} mine is another workload, name this one in workload.kind and workload.name");
        for change in [another_lock, "redleader.ttl=11s", "redleader.redis.addresses={a.example}"] {
            rejected(&release, &current, &[change], &[&hint]);

            // Control: another workload in the same release is checked separately, and may have these values.
            let other_workload = [change, "redleader.workload.name=other"];
            must_succeed("another workload", put(&release, &current, &other_workload, &["--dry-run=server"]));
        }

        // Naming the running workload does not make the change safe.
        accepted(&release, &current, &[]);
        let workload_kind = format!("redleader.workload.kind={kind}");
        let this_workload = [another_lock, &workload_kind, "redleader.workload.name=mine"];
        rejected(&release, &current, &this_workload, &["from redleader:", "to another"]);

        release.uninstall();
    }

    figure("own charts", "the lock of a Deployment and of a StatefulSet under another name is checked too");
}

/// Evicts two Redis nodes, the second as soon as the budget allows it.
fn nodes_are_ready_when_they_vote(cluster: &Cluster) {
    const FIRST: &str = "chart-ready-nodes-0";
    const SECOND: &str = "chart-ready-nodes-1";
    const TTL_MS: u64 = 8000;
    const QUARANTINE_MS: u64 = 8800;

    let (release, leader) = Release::up(cluster, "chart-ready", &["app.port=8080", "replicas=1"], 1);
    wait_until("the nodes are Ready", LONG, || release.nodes_ready() == 3);
    let token = release.leader_json(&leader).expect("the leader reports its state")["token"].clone();

    let evicted_uid = release.pod(FIRST).expect("a node")["metadata"]["uid"].clone();
    assert_eq!(release.evict(FIRST), 201, "the first node is evicted");
    let began = boot_ms();
    let assert_same_leadership = || {
        let report = release.leader_json(&leader);
        let is_unchanged = report.is_some_and(|report| report["leading"] == true && report["token"] == token);
        assert!(is_unchanged, "leadership is lost after {:.1} s", seconds_since(began));
    };

    // The replacement runs, but is in quarantine.
    wait_until("the evicted node restarts", LONG, || {
        let Some(pod) = release.pod(FIRST) else { return false };
        let is_replacement = pod["metadata"]["uid"] != evicted_uid;
        is_replacement && condition(&pod, "ContainersReady").is_some() && pod["status"]["podIP"].is_string()
    });
    assert_eq!(release.evict(SECOND), 429, "the restarted node cannot vote yet");

    // Retry the eviction, as `kubectl drain` does.
    let mut rejections = 0;
    wait_until("the second node is evicted", LONG, || {
        assert_same_leadership();
        let status = release.evict(SECOND);
        if status == 429 {
            rejections += 1;
        }
        status == 201
    });
    let took = seconds_since(began);

    // A premature eviction would cost the leadership within this time.
    let until = boot_ms() + TTL_MS + QUARANTINE_MS;
    wait_until("a ttl and a quarantine pass", LONG, || {
        assert_same_leadership();
        boot_ms() > until
    });

    figure(
        "two evictions",
        &format!("the second node is evicted {took:.1} s after the first; one leadership throughout"),
    );
    assert!(rejections > 0, "the budget never blocked the second eviction");
    release.uninstall();
}

/// Upgrades gated pods of the last release, which have no role labels, while a caller watches the Service.
fn to_label(cluster: &Cluster) {
    let last = Released::newest();
    let old_chart = chart_of(last);
    let release = Release::new(cluster, "chart-to-label", &["app.port=8080"]);
    let witness = Witness::start(cluster, &release.name, "redleader");
    accepted(&release, &old_chart, &["mode=readiness", &tag(&last.image())]);
    assert_eq!(release.role(&release.settle(3)), None, "only the hook can label the running leader");

    // Without a mode in the values, the release keeps its mode.
    let assert_keeps_mode = |what: &str, flags: &[&str]| {
        let manifest = must_succeed(what, put(&release, &chart(), &[], &[&["--dry-run=server"], flags].concat()));
        assert!(manifest.contains("redleader.dev/mode: readiness"), "{what}: {manifest}");
    };
    assert_keeps_mode("no values", &[]);
    assert_keeps_mode("the old values", &["--reuse-values"]);

    // A workload of the user's own chart may lack the annotation, and then its pod template shows the mode.
    cluster.kubectl(&["annotate", "-n", &release.name, "deployment/chart-to-label", "redleader.dev/mode-"]);
    assert_keeps_mode("no annotation", &[]);

    let leader = upgraded(&release, "readiness to label", &["mode=label"]);
    wait_until("all replicas are Ready", LONG, || release.ready().len() == 3);
    assert_eq!(release.role(&leader).as_deref(), Some("leader"));
    let status = ["rollout", "status", "-n", &release.name, "deployment/chart-to-label", "--timeout=30s"];
    must_succeed("rollout status", cluster.try_kubectl(&status));

    // The old standbys are Ready, so the Service selects by label until the rollout ends, but not afterwards.
    for must_select_role in [true, false] {
        upgraded(&release, "label to readiness", &["mode=readiness"]);

        let service = cluster.get("/api/v1/namespaces/chart-to-label/services/chart-to-label").expect("the Service");
        let selector = &service["spec"]["selector"];
        assert_eq!(selector["redleader.dev/role"] == "leader", must_select_role, "{selector}");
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

    // Finishing the caller asserts that no two pods answered at once.
    let_time_pass("calls after the upgrade", Duration::from_secs(2));
    let seen = caller.finish();
    let gap = Duration::from_millis(seen.gap()).as_secs_f64();
    figure(what, &format!("upgraded in {took:.1} s; nobody answered for {gap:.1} s, two for {} ms", seen.overlap()));

    let names = seen.names();
    assert_eq!(names.len(), 2, "{what}: one handover: {names:?}");
    leader
}
