//! The password, the data, the readiness and the image of the bundled Redis nodes.

use std::time::Duration;

use serde_json::json;

use super::manual;
use super::mistakes::assert_rollout_stops;
use crate::caller::Caller;
use crate::cluster::{Cluster, IMAGE, NODE, must_succeed, script, seconds_since};
use crate::node::{ask, send_command};
use crate::pod;
use crate::release::{LONG, ONE_NODE, Release, chart};
use crate::released::{chart_of, tag};
use crate::witness::Witness;
use test_support::Released;
use test_support::figures::figure;
use test_support::wait::{boot_ms, eventually, wait_until};

const GUIDE: &str = "guides/redis.md";
const WAIT_FOR_NODES: &str = "kubectl rollout status statefulset/my-app-redleader-nodes --timeout=5m";
const TTL: Duration = Duration::from_secs(8);

/// Runs an action that replaces all pods. A lost quorum would show as a second handover, or as a quarantine's outage.
#[track_caller]
fn assert_one_handover(release: &mut Release<'_>, what: &str, action: impl FnOnce(&mut Release<'_>)) {
    release.wait_serving(&release.service());
    let witness = Witness::start(release.cluster, &release.name, "redleader");
    let caller = Caller::start(&release.service());
    let before = release.node_addresses();
    let began = boot_ms();
    action(release);
    release.rolled_out();

    let gap = Duration::from_millis(caller.finish().gap());
    figure(what, &format!("nobody answered for {gap:?}"));
    assert!(gap < TTL, "{what}: {gap:?}");
    assert!(release.node_addresses().iter().all(|address| !before.contains(address)), "{what}: a Redis pod remains");
    let report = witness.finish();
    report.assert_clean(what);
    // The kubelet keeps the log of an earlier leader's pod for up to a minute.
    let terms = report.terms.iter().filter(|term| term.end.is_none_or(|end| end > began));
    assert_eq!(terms.count(), 2, "{what}: {:#?}", report.terms);
}

pub fn password(cluster: &Cluster) {
    let (mut release, _) = Release::up(cluster, "password", &["app.port=8080"], 3);
    manual::run(&release, WAIT_FOR_NODES);
    let first = release.password();
    let follow = |release: &mut Release<'_>, heading| {
        assert_one_handover(release, heading, |it| drop(manual::run(it, &manual::commands(GUIDE, heading))));
    };
    follow(&mut release, "Rotating their password");
    assert!(release.node_addresses().iter().all(|node| !ask(node, &first, "PING").contains("PONG")));

    let rotated = release.password();
    must_succeed("helm upgrade", release.upgrade(&[], &["--set=nodes.existingSecret=password-nodes"]));
    assert_eq!(release.password(), rotated, "the generated Secret survives being named");
    manual::run(&release, WAIT_FOR_NODES);
    follow(&mut release, "Moving to your own Secret");

    // The Redis nodes do not follow a Secret of the user's own.
    release.values.push("nodes.existingSecret=password-redis".into());
    cluster.patch("/api/v1/namespaces/password/secrets/password-redis", &json!({"stringData": {"password": "other"}}));
    assert_rollout_stops(&mut release, "podLabels.version=next", &["auth", "password"]);
    manual::run(&release, &format!("kubectl rollout restart statefulset/my-app-redleader-nodes\n{WAIT_FOR_NODES}"));
    release.rolled_out();
    release.wait_serving(&release.service());
    release.uninstall();
}

pub fn upgrade(cluster: &Cluster) {
    let last = Released::newest();
    let old_chart = chart_of(last);

    // The test image stands in for the default image of the last release's Redis nodes.
    let old_values = std::fs::read_to_string(old_chart.join("values.yaml")).expect("the chart has values");
    let default = old_values.split_whitespace().find(|word| word.starts_with("valkey/valkey:")).expect("an image");
    script("cluster", &["tag", NODE, &format!("docker.io/{default}")]);

    let mut release = Release::new(cluster, "redis-image", &["app.port=8080,nodes.imagePullPolicy=Never"]);
    release.values.retain(|value| !value.starts_with("nodes."));
    release.values.push(tag(&last.image()));
    must_succeed("helm install", release.put("install", &old_chart, &[]));
    manual::run(&release, WAIT_FOR_NODES);

    assert_one_handover(&mut release, "an upgrade that restarts the Redis nodes", |release| {
        // Not every release changes the Redis pods, so their image gets another name.
        must_succeed("helm upgrade", release.upgrade(&[&tag(IMAGE), &format!("nodes.image={NODE}")], &[]));
        manual::run(release, WAIT_FOR_NODES);
    });
    release.uninstall();
}

pub fn readiness(cluster: &Cluster) {
    let release = Release::new(cluster, "redis-ready", &["app.port=8080"]);
    must_succeed("helm install", release.put("install", &chart(), &["--no-hooks"]));
    release.wait_until_nodes_listen(2);

    let began = boot_ms();
    release.next_leader(&[]);
    figure("the first leader", &format!("{:.1} s after two Redis nodes", seconds_since(began)));
    assert_eq!(release.nodes_ready(), 0, "the first leader has waited for the readiness of a Redis pod");

    manual::run(&release, &format!("{WAIT_FOR_NODES}\nhelm test my-app"));
    release.uninstall();
}

/// Installs one Redis node without replicas, and stores a key on it.
fn node_with_data<'a>(cluster: &'a Cluster, name: &str, values: &[&str]) -> Release<'a> {
    let release = Release::new(cluster, name, &[&[ONE_NODE, "replicas=0,ttl=1s"], values].concat());
    release.install();
    wait_until("the Redis node is Ready", LONG, || release.nodes_ready() == 1);
    send_command(&release.node_addresses()[0], &release.password(), "CONFIG SET appendfsync always\nSET token 7");
    release
}

/// Simulates a power cut that leaves zero bytes at the end of one of the server's files.
fn damage(release: &Release<'_>, file: &str) {
    let name = format!("{}-nodes-0", release.name);
    let restarts = pod::restarts(&release.pod(&name).expect("the Redis pod"));
    let append = format!("printf '{}' >>/data/appendonlydir/{file}", r"\000".repeat(200));
    must_succeed("printf", release.exec(&name, "node", &["sh", "-c", &append]));
    ask(&release.node_addresses()[0], &release.password(), "SHUTDOWN NOSAVE");
    release.wait_for_restart(&name, restarts);
}

/// Waits until the Redis node answers, and returns the stored key.
fn stored_token(release: &Release<'_>) -> String {
    let get = ["sh", "-c", "REDISCLI_AUTH=$PASSWORD redis-cli -e GET token"];
    eventually("the Redis node answers", LONG, || {
        let output = release.exec(&format!("{}-nodes-0", release.name), "node", &get);
        output.status.success().then(|| String::from_utf8_lossy(&output.stdout).trim().to_owned())
    })
}

pub fn power_cut(cluster: &Cluster) {
    let release = node_with_data(cluster, "power-cut", &[]);
    damage(&release, "appendonly.aof.1.incr.aof");
    assert_eq!(stored_token(&release), "7");
    // Only the last file can be truncated.
    damage(&release, "appendonly.aof.1.base.aof");
    assert_eq!(stored_token(&release), "");
    release.uninstall();
}

pub fn repair(cluster: &Cluster) {
    let path = cluster.root().join("repair");
    std::fs::create_dir_all(&path).unwrap();
    std::os::unix::fs::chown(&path, Some(999), None).unwrap();
    let spec = json!({"storageClassName": "repair", "capacity": {"storage": "1Gi"}, "accessModes": ["ReadWriteOnce"],
        "hostPath": {"path": path}});
    let volume = json!({"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": "repair"}, "spec": spec});
    cluster.apply(&volume.to_string());
    let values = ["nodes.persistence.enabled=true,nodes.persistence.storageClassName=repair"];
    let release = node_with_data(cluster, "volume", &values);

    damage(&release, "appendonly.aof.1.incr.aof");
    assert_eq!(release.wait_for_restart("volume-nodes-0", 1)["exitCode"], 1, "the script leaves a volume alone");
    let commands = manual::commands("runbooks/RedleaderNodeDown.md", "Damaged append-only file");
    manual::run(&release, &format!("POD=volume-nodes-0\n{commands}"));
    assert_eq!(stored_token(&release), "7");
    release.uninstall();
}
