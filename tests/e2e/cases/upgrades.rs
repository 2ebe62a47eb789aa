//! `helm upgrade` of a running release: node list changes, Helm's waits, and numeric values.

use std::collections::BTreeMap;
use std::thread;
use std::time::Duration;

use serde_json::{Value, json};

use crate::case::{Case, sample};
use crate::cases::chart_safety::OFFLINE_REPLICA;
use crate::cluster::{Cluster, HOST, IMAGE, fails_with, must_succeed, seconds_since};
use crate::pod::{leading, leads, name, ready, redleader, report};
use crate::release::{LONG, ONE_NODE, Release};
use test_support::assert_safe;
use test_support::figures::figure;
use test_support::wait::{boot_ms, eventually, let_time_pass, wait_until};

pub const CASES: &[Case] = &[
    Case::new(
        "chart-list",
        list_of_nodes,
        "changing one Redis node while replicas run costs no leadership; changing more is rejected",
    ),
    Case::new("chart-wait", waits, "Helm's waits and rollout status return in exactly the documented modes")
        .soak_only(),
    Case::new("chart-numbers", numbers, "pods start with large numbers from --set, --set-json or a values file")
        .soak_only(),
];

fn list_of_nodes(cluster: &Cluster) {
    thread::scope(|scope| {
        scope.spawn(|| bundled_nodes(cluster));
        scope.spawn(|| external_nodes(cluster));
    });
}

/// Changes the number of bundled Redis nodes, with and without running replicas.
fn bundled_nodes(cluster: &Cluster) {
    let (mut release, leader) = Release::up(cluster, "chart-list", &["mode=label", "app.port=8080", "ttl=4s"], 3);
    let token = release.leader_json(&leader).expect("the leader reports its state")["token"].clone();
    let (password_before, nodes) = (release.password(), nodes_of(&release));
    assert_eq!(password_before.len(), 32, "password length");
    rejected(
        &mut release,
        &["nodes.count=5"],
        &["changes by 2 (+chart-list-node-3:6379/0 +chart-list-node-4:6379/0)", STEPS],
    );
    rejected(
        &mut release,
        &["nodes.count=1"],
        &["changes by 2 (-chart-list-node-1:6379/0 -chart-list-node-2:6379/0)", STEPS],
    );
    let stopped = ["nodes.count=5", "allReplicasStopped=true"];
    rejected(
        &mut release,
        &stopped,
        &["changes by 2", "the Deployment has 3, and 0 more that are ending; scale it to 0"],
    );
    assert_eq!(
        release.leader_json(&leader).expect("the leader reports its state")["token"],
        token,
        "a rejected upgrade keeps the leader"
    );

    let began = boot_ms();
    let observer = Release { cluster, name: release.name.clone(), values: Vec::new(), files: Vec::new() };
    let until = thread::scope(|scope| {
        let until = scope.spawn(|| leads_until_deleted(&observer, &leader, &token));
        accepted(&mut release, &["nodes.count=4", "allReplicasStopped=false"]);
        until.join().expect("the leader leads until its pod is deleted")
    });
    release.rolled_out();
    let took = seconds_since(began);
    figure(
        "adding one Redis node",
        &format!("one leadership until its pod ended after {until:.1} s, rolled out in {took:.1} s"),
    );
    let now = nodes_of(&release);
    assert!(now.len() == 4 && nodes.iter().all(|(node, uid)| now.get(node) == Some(uid)), "{now:?}, but {nodes:?}");
    let next = release.settle(3);
    let report = release.leader_json(&next).expect("the leader reports its state");
    assert_safe!(report["token"].as_u64() > token.as_u64(), "{report}");

    // The finalizer keeps the pod terminating, as a slow app would. It no longer counts as a replica, but could still
    // lead.
    finalizers(&release, &next, json!(["example.com/ends"]));
    release.scale(0);
    wait_until("only the terminating pod is left", LONG, || release.pods_of("replica").len() == 1);
    rejected(
        &mut release,
        &["nodes.count=2", "allReplicasStopped=true"],
        &["changes by 2", "and 1 more that are ending"],
    );
    finalizers(&release, &next, Value::Null);
    wait_until("all replicas are gone", LONG, || release.pods_of("replica").is_empty());
    let_time_pass("one quarantine: ttl x 1.1", Duration::from_millis(4400));
    accepted(&mut release, &["nodes.count=2", "allReplicasStopped=true"]);
    let third = release.settle(3);
    let last = release.leader_json(&third).expect("the leader reports its state");
    assert_safe!(last["token"].as_u64() > report["token"].as_u64(), "{last}");
    assert_eq!(release.password(), password_before, "an upgrade keeps the password");
    release.uninstall();
}

fn finalizers(release: &Release<'_>, pod: &str, list: Value) {
    release.cluster.patch(&release.pod_path(pod), &json!({"metadata": {"finalizers": list}}));
}

const STEPS: &str = "add or remove one node at each upgrade, or scale to 0, wait until the pods are gone and for one \
                     quarantine more, and upgrade with allReplicasStopped=true";
const ROLLOUT_IN_PROGRESS: &str = "a rollout is not over";

/// Changes a list of external Redis nodes in every possible way.
fn external_nodes(cluster: &Cluster) {
    let mut release = Release::new(cluster, "chart-given", &OFFLINE_REPLICA);
    release.install();
    rejected(&mut release, &["redis.addresses={a,b,c,d,e}"], &["changes by 2 (+d:6379/0 +e:6379/0)", STEPS]);
    rejected(&mut release, &["redis.addresses={a}"], &["changes by 2 (-b:6379/0 -c:6379/0)", STEPS]);
    rejected(&mut release, &["redis.addresses={a,b,d}"], &["changes by 2 (-c:6379/0 +d:6379/0)", STEPS]);
    rejected(&mut release, &["redis.addresses={a,b,c:6380}"], &["changes by 2 (-c:6379/0 +c:6380/0)", STEPS]);
    // The same nodes, spelled differently.
    accepted(&mut release, &["redis.addresses={redis://C:6379/0,b:6379,a}"]);
    release.rolled_out();
    // While the rollout is paused, pods with the previous list are still running.
    release.cluster.kubectl(&["rollout", "pause", "-n", "chart-given", "deployment/chart-given"]);
    accepted(&mut release, &["redis.addresses={a,b,c,d}"]);
    rejected(
        &mut release,
        &["redis.addresses={a,b,c,d,e}"],
        &["changes by 2 (+d:6379/0 +e:6379/0)", ROLLOUT_IN_PROGRESS],
    );
    accepted(&mut release, &["redis.addresses={a,b,c}"]);
    rejected(&mut release, &["redis.addresses={a,b}"], &["changes by 2 (-c:6379/0 -d:6379/0)", ROLLOUT_IN_PROGRESS]);
    release.cluster.kubectl(&["rollout", "resume", "-n", "chart-given", "deployment/chart-given"]);
    release.rolled_out();
    accepted(&mut release, &["redis.addresses={a,b}"]);
    release.rolled_out();
    accepted(&mut release, &["redis.addresses={a,b,c}"]);
    release.uninstall();
    figure("list of nodes", "changes by more than one are rejected by helm upgrade, others accepted");
}

#[track_caller]
fn rejected(release: &mut Release<'_>, values: &[&str], words: &[&str]) {
    fails_with(&release.upgrade(values, &[]), words);
}

#[track_caller]
fn accepted(release: &mut Release<'_>, values: &[&str]) {
    let output = release.upgrade(values, &[]);
    must_succeed(&format!("{values:?}"), output);
}

/// Asserts that the leader keeps one fencing token until its pod is deleted. Returns that time in seconds.
fn leads_until_deleted(release: &Release<'_>, leader: &str, token: &Value) -> f64 {
    let began = boot_ms();
    wait_until("the rollout reaches the leader", LONG, || {
        let report = release.leader_json(leader);
        let leads = report.as_ref().is_some_and(|report| leads(report) && report["token"] == *token);
        // Check this afterwards, because the pod may be deleted between the two checks.
        let ends = release.pod(leader).is_none_or(|pod| !pod["metadata"]["deletionTimestamp"].is_null());
        assert!(leads || ends, "leadership ended before the pod was deleted: {report:?}");
        ends
    });
    seconds_since(began)
}

/// Returns the names and UIDs of the Redis pods.
fn nodes_of(release: &Release<'_>) -> BTreeMap<String, String> {
    let nodes = release.pods_of("node");
    nodes.iter().map(|pod| (name(pod), pod["metadata"]["uid"].to_string())).collect()
}

/// A configuration, and the expected behaviour of Helm's waits with it.
struct Setup {
    name: &'static str,
    values: &'static [&'static str],
    /// True if `--wait` and `kubectl rollout status` return.
    ends: bool,
    /// True if `--wait=legacy` returns.
    legacy_ends: bool,
}

const RECREATE: &str = "strategy.type=Recreate";

/// The configurations in docs/guides/modes.md.
const SETUPS: [Setup; 8] = [
    Setup { name: "chart-readiness", values: &["app.port=8080", "mode=readiness"], ends: false, legacy_ends: true },
    Setup { name: "chart-gated", values: &["app.port=8080", "mode=gate"], ends: false, legacy_ends: true },
    Setup {
        name: "chart-readiness-r",
        values: &["app.port=8080", "mode=readiness", RECREATE],
        ends: false,
        legacy_ends: false,
    },
    Setup { name: "chart-gated-r", values: &["app.port=8080", "mode=gate", RECREATE], ends: false, legacy_ends: false },
    Setup { name: "chart-label", values: &["app.port=8080"], ends: true, legacy_ends: true },
    Setup { name: "chart-label-r", values: &["app.port=8080", "mode=label", RECREATE], ends: true, legacy_ends: true },
    Setup { name: "chart-wrap", values: &["wrap.enabled=true", "app.command={/web}"], ends: true, legacy_ends: true },
    Setup {
        name: "chart-wrap-port",
        values: &["wrap.enabled=true", "app.command={/web}", "app.port=8080", "mode=readiness"],
        ends: false,
        legacy_ends: true,
    },
];

fn waits(cluster: &Cluster) {
    // One configuration for each outcome of the two waits.
    let in_ci = ["chart-readiness", "chart-gated-r", "chart-label"];
    let setups = sample("chart-wait in five more configurations", &SETUPS, |setup| in_ci.contains(&setup.name));
    thread::scope(|scope| {
        for &setup in &setups {
            scope.spawn(move || {
                if setup.ends { all_waits_return(cluster, setup) } else { some_waits_time_out(cluster, setup) }
            });
        }
    });
    let names =
        |ends: bool| setups.iter().filter(|setup| setup.ends == ends).map(|setup| setup.name).collect::<Vec<_>>();
    figure("waits", &format!("all end: {:?}; --wait and rollout status never end: {:?}", names(true), names(false)));
}

fn prepared<'a>(cluster: &'a Cluster, setup: &Setup) -> Release<'a> {
    let few = ["replicas=2", ONE_NODE, "ttl=6s"];
    Release::new(cluster, setup.name, &[&few, setup.values].concat())
}

fn all_waits_return(cluster: &Cluster, setup: &Setup) {
    let mut release = prepared(cluster, setup);
    let began = boot_ms();
    let output = release.upgrade(&[], &["--install", "--wait", "--timeout", "120s"]);
    must_succeed(&format!("{} --install --wait", setup.name), output);
    figure(&format!("first install with --wait, {}", setup.name), &format!("{:.1} s", seconds_since(began)));
    assert!(release.leader().is_some(), "{}: the hook has waited for a leader", setup.name);
    // All three commands wait for the same rollout.
    must_succeed("helm upgrade", release.upgrade(&["podAnnotations.turn=2nd"], &["--no-hooks"]));
    for wait in ["--wait=legacy", "--wait"] {
        must_succeed(
            &format!("{} {wait}", setup.name),
            release.upgrade(&[], &[wait, "--no-hooks", "--timeout", "120s"]),
        );
    }
    must_succeed("rollout status", status(&release, "120s"));
    release.uninstall();
}

/// Checks the waits that never return, with a short timeout once the release is stable.
fn some_waits_time_out(cluster: &Cluster, setup: &Setup) {
    let mut release = prepared(cluster, setup);
    if setup.legacy_ends {
        release.install();
        assert!(release.leader().is_some(), "{}: the hook has waited for a leader", setup.name);
    } else {
        times_out(setup.name, &release.upgrade(&[], &["--install", "--wait", "--timeout", "15s"]));
    }
    one_is_ready(&release);
    times_out(&format!("{} --wait", setup.name), &release.upgrade(&[], &["--wait", "--no-hooks", "--timeout", "6s"]));
    times_out(&format!("{} rollout status", setup.name), &status(&release, "4s"));
    let what = format!("{} --wait=legacy", setup.name);
    if setup.legacy_ends {
        must_succeed(&what, release.upgrade(&[], &["--wait=legacy", "--no-hooks", "--timeout", "120s"]));
    } else {
        times_out(&what, &release.upgrade(&[], &["--wait=legacy", "--no-hooks", "--timeout", "6s"]));
    }
    one_is_ready(&release);
    // A release whose wait timed out can still be upgraded.
    accepted(&mut release, &["podAnnotations.turn=2nd"]);
    one_is_ready(&release);
    release.uninstall();
}

/// Asserts that a command failed with a timeout.
#[track_caller]
fn times_out(what: &str, output: &std::process::Output) {
    let err = String::from_utf8_lossy(&output.stderr).into_owned();
    assert!(!output.status.success(), "{what} should time out");
    // The last message is from Helm's rate limiter, if the time runs out while a request waits there.
    let messages = ["deadline exceeded", "timed out", "would exceed context deadline"];
    assert!(messages.iter().any(|message| err.contains(message)), "{what}: {err}");
}

#[track_caller]
fn one_is_ready(release: &Release<'_>) {
    eventually("two replicas, and the leader alone is Ready", LONG, || {
        let pods = release.pods();
        let leader = leading(&pods).map(name)?;
        (pods.len() == 2 && ready(&pods) == [leader]).then_some(())
    });
}

fn status(release: &Release<'_>, timeout: &str) -> std::process::Output {
    let (deployment, timeout) = (format!("deployment/{}", release.name), format!("--timeout={timeout}"));
    release.cluster.try_kubectl(&["rollout", "status", "-n", &release.name, &deployment, &timeout])
}

/// An image tag that YAML and Helm parse as a float.
const TAG: u64 = 20_161_216;

fn numbers(cluster: &Cluster) {
    let (image, _) = IMAGE.split_once(':').expect("the image has a tag");
    let tagged = format!("{image}:{TAG}");
    on_every_node(cluster, &["tag", "--force", IMAGE, &tagged]);
    let values = json!({"image": {"tag": TAG}, "maxFailedExtends": 8_388_608, "ttl": "1500000ms",
        "terminationGracePeriodSeconds": 1_000_000});
    let file = cluster.root().join("chart-numbers.yaml");
    std::fs::write(
        &file,
        format!(
            "image: {{tag: {TAG}}}\nmaxFailedExtends: 8388608\nttl: 1500000ms\nterminationGracePeriodSeconds: 1000000\n"
        ),
    )
    .expect("the directory is writable");
    let set = format!("image.tag={TAG},maxFailedExtends=8388608,ttl=1500000ms,terminationGracePeriodSeconds=1000000");
    let (json, file) = (values.to_string(), file.to_string_lossy());
    thread::scope(|scope| {
        for (name, flags) in [
            ("chart-set", ["--set", &set]),
            ("chart-set-json", ["--set-json", &json]),
            ("chart-file", ["--values", &file]),
        ] {
            scope.spawn(move || starts_with_numbers(cluster, name, &flags));
        }
    });
    on_every_node(cluster, &["rm", &tagged]);
    figure("numbers", "ttl 1500000ms, 8388608, 1000000 s and tag 20161216 are unchanged in all three forms");
}

fn on_every_node(cluster: &Cluster, words: &[&str]) {
    for node in ["node1", "node2"] {
        let mut command = cluster.command("ctr");
        command.arg("-a").arg(cluster.root().join(node).join("c.sock")).args(["-n", "k8s.io", "image"]).args(words);
        must_succeed("ctr", command.output().expect("containerd is there"));
    }
}

fn starts_with_numbers(cluster: &Cluster, release: &str, flags: &[&str]) {
    // No leader is needed here; the quarantine is longer than the TTL.
    let unreachable = format!("redis.addresses={{{HOST}:1}}");
    let mut release = Release::new(cluster, release, &["wait.enabled=false", &unreachable, "replicas=1"]);
    release.values.retain(|value| !value.starts_with("image.tag="));
    must_succeed("helm", release.upgrade(&[], &[&["--install"], flags].concat()));
    let pod = eventually("redleader answers", LONG, || release.pods().into_iter().find(|pod| report(pod).is_some()));
    assert_eq!(pod["spec"]["terminationGracePeriodSeconds"], 1_000_000);
    let image = pod["spec"]["initContainers"][0]["image"].as_str().or(pod["spec"]["containers"][0]["image"].as_str());
    assert!(image.is_some_and(|image| image.ends_with(":20161216")), "{image:?}");
    let pid = redleader(&name(&pod));
    let environment = std::fs::read(format!("/proc/{pid}/environ")).expect("the process exists");
    let has = |variable: &str| environment.split(|byte| *byte == 0).any(|known| known == variable.as_bytes());
    for variable in ["REDLEADER_TTL=1500000ms", "REDLEADER_MAX_FAILED_EXTENDS=8388608"] {
        assert!(has(variable), "{variable} is not in {}", String::from_utf8_lossy(&environment));
    }
    release.uninstall();
}
