//! The chart's NetworkPolicies, enforced by kube-router.

use std::net::{IpAddr, SocketAddr, TcpStream, UdpSocket};
use std::path::{Path, PathBuf};
use std::thread;
use std::time::Duration;

use serde_json::{Value, json};

use crate::caller::get_within;
use crate::case::{Case, Stage};
use crate::cluster::{Cluster, WEB, enter, must_succeed};
use crate::pod::{self, SLOW_TIMEOUT, condition, name};
use crate::release::{LONG, Release, remaining_problems};
use test_support::figures::figure;
use test_support::wait::wait_until;

pub const CASES: &[Case] = &[
    // It uses only the surviving Kubernetes node, and leaves packet filter rules behind, so it runs late.
    Case::new(
        "chart-network",
        network_policies,
        "a release works with its NetworkPolicies, and only listed sources reach its Redis nodes",
    )
    .in_stage(Stage::Node),
];

/// Policies are enforced on only one Kubernetes node.
const VALUES: [&str; 6] = [OPEN_POLICY, "mode=label", "app.port=8080", "replicas=2", "ttl=4s", ON_ENFORCING_NODE];
/// The values for policies that admit every client to the app.
pub const OPEN_POLICY: &str = "networkPolicy.enabled=true,networkPolicy.appFrom=all";
/// The values that put all pods on the Kubernetes node that enforces policies.
pub const ON_ENFORCING_NODE: &str =
    r"nodeSelector.kubernetes\.io/hostname=node1,nodes.nodeSelector.kubernetes\.io/hostname=node1";

fn network_policies(cluster: &Cluster) {
    let (mut release, leader) = Release::up(cluster, "chart-network", &VALUES, 2);
    start_outside_pods(&release);
    let node = address(&pod(&release, "chart-network-nodes-0"), 6379);
    for pod in ["stranger", "scraper", leader.as_str()] {
        assert!(reaches(&release, pod, &node), "{pod} is blocked before policies are enforced");
    }
    cluster.part("start", "policies");
    wait_until("the policy is enforced", LONG, || !reaches(&release, "stranger", &node));
    let token = release.leader_json(&leader).expect("the leader reports its state")["token"].clone();
    check_connectivity(&release, true);
    assert_eq!(
        release.leader_json(&leader).expect("the leader reports its state")["token"],
        token,
        "leadership is unchanged"
    );

    // The upgrade only finishes if its hook can reach the Redis nodes too.
    let from = "networkPolicy.from[0].podSelector.matchLabels.may=scrape";
    let nodes_from = from.replace(".from", ".nodesFrom");
    must_succeed("helm upgrade", release.upgrade(&[from, &nodes_from, "podAnnotations.turn=2nd"], &[]));
    wait_until("all pods are replaced", LONG, || {
        let is_new = |pod: &Value| pod["metadata"]["annotations"]["turn"] == "2nd";
        release.pods().len() == 2 && release.pods().iter().all(is_new)
    });
    let second = release.settle(2);
    check_connectivity(&release, false);
    release.hand_over(&second);
    check_proxy(&mut release);
    check_own_policy(&mut release);
    release.uninstall();
    cluster.kubectl(&["delete", "pod", "-n", &release.name, "stranger", "scraper", "--wait=false"]);
    cluster.part("stop", "policies");
    figure(
        "network policy",
        "elections, an upgrade and its hook work; other pods reach only the ports that are open to them",
    );
}

/// Waits until every pair of pods has the expected connectivity. With `anyone`, all pods may read metrics; otherwise
/// only the scraper may, and it may also reach the Redis nodes.
fn check_connectivity(release: &Release<'_>, anyone: bool) {
    let replicas = release.pods();
    let (one, other) = (name(&replicas[0]), &replicas[1]);
    let nodes: Vec<Value> = (0..3).map(|at| pod(release, &format!("{}-nodes-{at}", release.name))).collect();
    let mut table: Vec<(&str, String, bool)> = vec![
        ("stranger", address(other, 8080), true),
        ("stranger", address(other, 9797), anyone),
        ("scraper", address(other, 9797), true),
    ];
    let services = (0..3).map(|at| release.service_named(&format!("{}-node-{at}", release.name)));
    for node in nodes.iter().map(|node| address(node, 6379)).chain(services) {
        table.extend([
            ("stranger", node.clone(), false),
            ("scraper", node.clone(), !anyone),
            (one.as_str(), node, true),
        ]);
    }
    // A Redis node may not open connections.
    let first = name(&nodes[0]);
    table.extend([(first.as_str(), address(&nodes[1], 6379), false), (first.as_str(), address(other, 8080), false)]);
    assert_connectivity(release, &table);
}

/// Turns the proxy on. Its proxy port is open like the app's port, and its peer port only to the replicas.
fn check_proxy(release: &mut Release<'_>) {
    must_succeed("helm upgrade", release.upgrade(&["proxy.enabled=true"], &[]));
    release.rolled_out();
    let leader = release.settle(2);
    let standby = release.pods().into_iter().find(|pod| name(pod) != leader).expect("a standby");
    let (peer_port, standby_name) = (address(&pod(release, &leader), 9798), name(&standby));
    let table = [
        ("stranger", release.service(), true),
        ("stranger", address(&standby, 9080), true),
        ("stranger", peer_port.clone(), false),
        ("scraper", peer_port.clone(), false),
        (standby_name.as_str(), peer_port, true),
    ];
    assert_connectivity(release, &table);
    let forwarded = get_within(&address(&standby, 9080), SLOW_TIMEOUT, "/");
    assert_eq!(forwarded, Some((200, leader)), "a standby forwards to the leader");
}

/// Admits only the scraper with a policy of the user's, to which the chart's policy must add no client.
fn check_own_policy(release: &mut Release<'_>) {
    let ports = [8080, 9080].map(|port| json!({"port": port}));
    let rule = json!({"from": [{"podSelector": {"matchLabels": {"may": "scrape"}}}], "ports": ports});
    let policy = json!({
        "apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy",
        "metadata": {"name": "only-one-client", "namespace": release.name},
        "spec": {"podSelector": {"matchLabels": {"redleader.dev/proxy": "true"}}, "ingress": [rule]},
    });
    release.cluster.apply(&policy.to_string());
    must_succeed("helm upgrade", release.upgrade(&["networkPolicy.appFrom=none"], &[]));

    let leader = release.settle(2);
    let replicas = release.pods();
    let mut table = Vec::new();
    for to in replicas.iter().flat_map(|replica| [8080, 9080].map(|port| address(replica, port))) {
        table.extend([("stranger", to.clone(), false), ("scraper", to, true)]);
    }
    assert_connectivity(release, &table);

    let standby = replicas.iter().find(|pod| name(pod) != leader).expect("a standby");
    assert_eq!(get_within(&address(standby, 9080), SLOW_TIMEOUT, "/"), Some((200, leader)), "the standby forwards");
}

/// Waits until each pod reaches its address, or does not, as the table says.
pub fn assert_connectivity(release: &Release<'_>, table: &[(&str, String, bool)]) {
    let is_wrong = |(pod, to, may): &&(&str, String, bool)| reaches(release, pod, to) != *may;
    let wrong = remaining_problems(|| table.iter().filter(is_wrong).collect());
    assert!(wrong.is_empty(), "wrong connectivity (from, to, expected): {wrong:?}");
}

/// Starts two pods outside the release. One of them may read metrics when access is restricted.
fn start_outside_pods(release: &Release<'_>) {
    start_pods(release, [("stranger", "may: nothing"), ("scraper", "may: scrape")]);
}

/// Starts pods on the Kubernetes node that enforces policies, each with its name and one label.
pub fn start_pods<const N: usize>(release: &Release<'_>, pods: [(&str, &str); N]) {
    for (pod, label) in pods {
        release.cluster.apply(&format!(
            "apiVersion: v1\nkind: Pod\nmetadata: {{name: {pod}, namespace: {}, labels: {{{label}}}}}\nspec:\n  \
             nodeName: node1\n  securityContext: {{runAsNonRoot: true, seccompProfile: {{type: RuntimeDefault}}}}\n  \
             containers:\n    - {{name: web, image: \"{WEB}\", imagePullPolicy: Never, securityContext: \
             {{allowPrivilegeEscalation: false, capabilities: {{drop: [ALL]}}}}}}\n",
            release.name
        ));
        wait_until("the pod is Ready", LONG, || condition(&self::pod(release, pod), "Ready") == Some("True"));
    }
}

fn pod(release: &Release<'_>, name: &str) -> Value {
    release.pod(name).unwrap_or_else(|| panic!("{name} is not there"))
}

fn address(pod: &Value, port: u16) -> String {
    format!("{}:{port}", pod::address(pod))
}

/// Returns true if a connection from inside a pod is accepted.
pub fn reaches(release: &Release<'_>, from: &str, to: &str) -> bool {
    let to: SocketAddr = to.parse().expect("an address");
    in_network_of(release, from, |_| TcpStream::connect_timeout(&to, Duration::from_secs(1)).is_ok())
}

/// Calls `work` in the network namespace of a pod on the first Kubernetes node, with that namespace's file.
pub fn in_network_of<T: Send>(release: &Release<'_>, name: &str, work: impl FnOnce(&Path) -> T + Send) -> T {
    let address: IpAddr = pod::address(&pod(release, name)).parse().expect("an address");
    let namespaces = release.cluster.root().join("node1/state/io.containerd.grpc.v1.cri/netns");
    let namespaces = std::fs::read_dir(&namespaces).unwrap_or_else(|err| panic!("{}: {err}", namespaces.display()));
    // Use a separate thread, because it stays in the network namespace. The pod's namespace is the one with its IP.
    let in_namespace = || {
        let is_of_pod = |netns: &PathBuf| enter(netns).is_ok() && UdpSocket::bind((address, 0)).is_ok();
        let netns = namespaces.flatten().map(|entry| entry.path()).find(is_of_pod);
        work(&netns.expect("the pod's network namespace exists"))
    };
    thread::scope(|scope| scope.spawn(in_namespace).join()).unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}
