//! Redis nodes behind a proxy in the same pod, which starts after redleader and stops before it.

use std::time::Duration;

use serde_json::Value;

use crate::case::Case;
use crate::cluster::{Cluster, NODE, seconds_since};
use crate::pod::{name, process, report, wait_for_process};
use crate::release::{LONG, Release};
use test_support::figures::figure;
use test_support::wait::{boot_ms, eventually, stays_true, wait_until};

pub const CASES: &[Case] = &[Case::new(
    "api-proxy-settings",
    proxied,
    "behind a proxy that starts late and stops early, redleader waits, leads in time and exits in time",
)];

/// The shortest TTL in whole seconds that the chart accepts in mode `readiness`.
const TTL: Duration = Duration::from_secs(6);
/// One lock check interval (TTL/2 plus up to 20%), plus the quarantine of new nodes (TTL x 1.1).
const FIRST_LEADER: Duration = Duration::from_millis(3600 + 6600);
/// The chart's shutdown limit after SIGTERM (TTL, two node timeouts and 2 s), plus one second for `drain`.
const MAX_SHUTDOWN: Duration = Duration::from_millis(6000 + 600 + 2000 + 1000);

/// An ordinary container, which starts after the sidecar and opens its ports only after a delay.
const PROXY: &str = "trap 'kill $(jobs -p); exit' TERM
sleep 20
for node in 0 1 2; do
  socat TCP-LISTEN:700$node,fork,reuseaddr TCP:c101-nodes-node-$node.c101-nodes:6379 &
done
wait";

const SECRET: &str = "
apiVersion: v1
kind: Secret
metadata: {name: nodes, namespace: NAMESPACE}
stringData: {password: of-the-nodes}
";

fn proxied(cluster: &Cluster) {
    let nodes = Release::new(cluster, "c101-nodes", &["replicas=0", "nodes.existingSecret=nodes"]);
    let release = release(cluster);
    for namespace in ["c101-nodes", "c101"] {
        cluster.apply(&SECRET.replace("NAMESPACE", namespace));
    }
    nodes.install();
    nodes.wait_until_nodes_listen(3);
    release.install();
    proxy_starts_late(&release);
    proxy_exits_first(&release);
    release.uninstall();
    nodes.uninstall();
}

fn release(cluster: &Cluster) -> Release<'_> {
    let script = PROXY.replace(',', "\\,");
    let command = format!("app.command={{sh,-c,{script}}}");
    let image = format!("app.image={NODE}");
    let values = [
        "mode=readiness",
        "ttl=6s",
        "wait.enabled=false",
        "redis.addresses={127.0.0.1:7000,127.0.0.1:7001,127.0.0.1:7002}",
        "redis.existingSecret=nodes",
        &image,
        &command,
        "app.securityContext.runAsUser=999",
    ];
    Release::new(cluster, "c101", &values)
}

/// Returns true if a pod's proxy accepts connections.
fn is_open(pod: &Value) -> bool {
    let Some(address) = pod["status"]["podIP"].as_str() else { return false };
    (7000..7003).all(|port| {
        let address = format!("{address}:{port}").parse().expect("an address");
        std::net::TcpStream::connect_timeout(&address, Duration::from_millis(200)).is_ok()
    })
}

fn proxy_starts_late(release: &Release<'_>) {
    let pods = eventually("redleader answers in every pod", LONG, || {
        let pods = release.pods();
        (pods.len() == 3 && pods.iter().all(|pod| report(pod).is_some())).then_some(pods)
    });
    assert!(!pods.iter().any(is_open), "a proxy opened its ports too early");
    let answered = boot_ms();
    wait_until("a proxy is open", LONG, || {
        assert!(release.leader().is_none(), "nobody can lead yet");
        release.pods().iter().any(is_open)
    });
    let opened = boot_ms();
    let alone = seconds_since(answered);
    let leader = eventually("a leader is elected", LONG, || release.leader());
    let took = seconds_since(opened);
    figure(
        "start behind a proxy",
        &format!("nothing was open for {alone:.1} s; {leader} leads {took:.1} s after the first proxy"),
    );
    assert!(took <= FIRST_LEADER.as_secs_f64(), "{took} s");
    assert_eq!(release.restarts(), 0);
}

/// Deletes the leader's pod. The proxy has exited when redleader gets SIGTERM, so no Redis node is reachable.
fn proxy_exits_first(release: &Release<'_>) {
    let leader = release.settle(3);
    let pid = wait_for_process(&leader, "redleader");
    release.cluster.kubectl(&["delete", "pod", "-n", &release.name, &leader, "--wait=false"]);
    let deleted = boot_ms();
    let alive = std::path::PathBuf::from(format!("/proc/{pid}"));
    let proxies = || process(&leader, "socat").is_some();
    wait_until("the proxy is gone", LONG, || {
        // Check this first, because the process may exit between the two checks.
        let is_alive = alive.exists();
        let has_proxy = proxies();
        assert!(is_alive || !has_proxy, "the sidecar exited before the proxy");
        !has_proxy
    });
    let alone = boot_ms();
    wait_until("redleader is gone", LONG, || !alive.exists());
    let (took, after) = (seconds_since(deleted), seconds_since(alone));
    figure(
        "exit behind a proxy",
        &format!("{took:.1} s after the pod was deleted, {after:.1} s after the last proxy was gone"),
    );
    assert!(after <= MAX_SHUTDOWN.as_secs_f64(), "{after} s");
    let next = release.next_leader(&[&leader]);
    stays_true("the other pods are unaffected", TTL, || release.restarts() == 0 && release.leader().is_some());
    assert!(release.pods().iter().any(|pod| name(pod) == next), "{next}");
}
