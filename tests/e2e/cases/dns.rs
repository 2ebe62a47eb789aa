//! Resolution of Redis node names by the image's resolver, with faulty DNS servers, ndots:5 and five search domains.

use std::fs::File;
use std::net::TcpStream;
use std::process::{Child, Stdio};
use std::time::Duration;

use serde_json::Value;

use crate::case::Case;
use crate::cluster::{Cluster, HOST, IMAGE, NODE};
use crate::pod::{condition, leads, metrics, report};
use crate::release::LONG;
use test_support::figures::figure;
use test_support::sum;
use test_support::wait::{boot_ms, eventually, stays_true};

// Reported against another project: https://github.com/k3s-io/k3s/issues/6561
pub const CASES: &[Case] = &[Case::new(
    "dns-resolution",
    names,
    "with ndots:5 and five kinds of DNS fault, the image resolves every name in time and keeps leading",
)];

/// A DNS server fault: its name, the server's behaviour before it answers, and the answers.
struct Fault {
    name: &'static str,
    directive: &'static str,
    a: &'static str,
    aaaa: &'static str,
    /// Time limit for resolving one name.
    limit: Duration,
}

const PLAIN: &str = r#"answer "{{ .Name }} 5 IN A NODES""#;
const UNROUTABLE: &str = r#"answer "{{ .Name }} 5 IN AAAA 2001:db8::7""#;
const CHAIN: &str = r#"answer "{{ .Name }} 5 IN CNAME one.chain.example."
    answer "one.chain.example. 5 IN CNAME two.chain.example."
    answer "two.chain.example. 5 IN CNAME three.chain.example.""#;
const CHAIN_TO_A: &str = r#"answer "{{ .Name }} 5 IN CNAME one.chain.example."
    answer "one.chain.example. 5 IN CNAME two.chain.example."
    answer "two.chain.example. 5 IN CNAME three.chain.example."
    answer "three.chain.example. 5 IN A NODES""#;

/// The extend interval for the default TTL.
const EXTEND_INTERVAL: Duration = Duration::from_secs(2);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
const SECOND: Duration = Duration::from_secs(1);

/// The faults also apply to names from the search list, for which every server answers NXDOMAIN.
const FAULTS: [Fault; 6] = [
    Fault {
        name: "aaaa-servfail",
        directive: "template IN AAAA . {\n    rcode SERVFAIL\n  }",
        a: PLAIN,
        aaaa: "",
        limit: SECOND,
    },
    Fault { name: "aaaa-late", directive: "late AAAA 3s", a: PLAIN, aaaa: "", limit: CONNECT_TIMEOUT },
    // The delay applies to each search domain. Pods have no IPv6 route, so the faster AAAA answer must not win.
    Fault { name: "a-late", directive: "late A 150ms", a: PLAIN, aaaa: UNROUTABLE, limit: CONNECT_TIMEOUT },
    Fault { name: "truncated", directive: "truncated", a: PLAIN, aaaa: "", limit: SECOND },
    Fault { name: "nxdomain", directive: "", a: PLAIN, aaaa: "", limit: SECOND },
    Fault { name: "cname-chain", directive: "", a: CHAIN_TO_A, aaaa: CHAIN, limit: SECOND },
];

/// A single-label name, a name that ends in `svc`, and a name outside the cluster.
const NAMED_NODES: [&str; 3] = ["near:7005", "middle.c139.svc:7006", "far.partner.example:7007"];

fn names(cluster: &Cluster) {
    cluster.namespace("c139");
    let nodes = nodes(cluster);
    let _dns = Dns::start(cluster, &nodes);
    let servers = FAULTS.iter().enumerate().map(|(at, fault)| name_server(cluster, fault.name, PORT + at));
    for (fault, server) in FAULTS.iter().zip(Vec::from_iter(servers)) {
        // A pod can start before kube-proxy has routed the Service, and the first query would then be lost.
        let address = format!("{server}:53").parse().expect("an IP address");
        eventually("the DNS server's Service is routed", LONG, || TcpStream::connect_timeout(&address, SECOND).ok());
        replica(cluster, fault, &server, &nodes);
    }

    let tokens: Vec<Value> = FAULTS.iter().map(|fault| token(cluster, fault)).collect();
    for fault in &FAULTS {
        resolved(cluster, fault, 1);
    }
    let (began, extends) = (boot_ms(), FAULTS.map(|fault| extends(cluster, &fault)));
    for node in NAMED_NODES {
        let port = node.rsplit_once(':').expect("the node has a port").1;
        // Force every name to be resolved again. The nodes given by IP address keep the quorum in the meantime.
        let kill = ["redis-cli", "-p", port, "CLIENT", "KILL", "TYPE", "normal"];
        cluster.kubectl(&[&["exec", "-n", "c139", "nodes", "--"][..], &kill].concat());
    }
    for fault in &FAULTS {
        resolved(cluster, fault, 2);
    }
    stays_true("each leader keeps its token", EXTEND_INTERVAL * 2, || {
        FAULTS.iter().zip(&tokens).all(|(fault, token)| &self::token(cluster, fault) == token)
    });
    for ((fault, token), before) in FAULTS.iter().zip(tokens).zip(extends) {
        assert_eq!(self::token(cluster, fault), token, "{}: leadership changed", fault.name);
        let (good, bad) = self::extends(cluster, fault);
        let periods = (boot_ms() - began) / u64::try_from(EXTEND_INTERVAL.as_millis()).expect("a small number");
        assert_eq!(bad, 0.0, "{}: failed extends", fault.name);
        let more = good - before.0;
        assert!(more + 1.0 >= periods as f64, "{}: {more} extends in {periods} periods", fault.name);
    }
    cluster.kubectl(&["delete", "namespace", "c139", "--wait=false"]);
}

/// The port of the first fault's server. The others use the following ports.
const PORT: usize = 5301;

/// One DNS server per fault, on the host address that all pods can reach.
struct Dns(Child);

impl Dns {
    fn start(cluster: &Cluster, nodes: &str) -> Self {
        let file = cluster.root().join("Corefile.c139");
        let blocks: Vec<String> = FAULTS.iter().enumerate().map(|(at, fault)| block(fault, PORT + at, nodes)).collect();
        std::fs::write(&file, blocks.concat()).expect("the directory is writable");
        let log = File::create(cluster.root().join("log/dns-c139.log")).expect("the directory is writable");
        let mut command = cluster.command("coredns");
        command.arg("-conf").arg(&file).stdin(Stdio::null());
        command.stdout(log.try_clone().expect("a file")).stderr(log);
        Self(command.spawn().expect("coredns is in the cache"))
    }
}

impl Drop for Dns {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Returns a CoreDNS server block in which three names exist, without IPv6 addresses.
fn block(fault: &Fault, port: usize, nodes: &str) -> String {
    let existing = r"match ^(near|middle)[.]c139[.]svc[.]cluster[.]local[.]$
    match ^far[.]partner[.]example[.]$";
    let Fault { directive, a, aaaa, .. } = fault;
    let a = a.replace("NODES", nodes);
    let authority = r#"authority ". 5 IN SOA dns. dns. 1 60 60 60 5""#;
    format!(
        ".:{port} {{
  bind {HOST}
  {directive}
  template IN A . {{
    {existing}
    {a}
    fallthrough
  }}
  template IN AAAA . {{
    {existing}
    {aaaa}
    {authority}
    fallthrough
  }}
  template IN ANY . {{
    rcode NXDOMAIN
    {authority}
  }}
}}
"
    )
}

/// Starts seven Redis nodes in one pod and returns its address. The first four, a quorum, are used by IP address.
fn nodes(cluster: &Cluster) -> String {
    cluster.apply(&NODES.replace("IMAGE", NODE));
    let path = "/api/v1/namespaces/c139/pods/nodes";
    eventually("the nodes run", LONG, || {
        let pod = cluster.get(path).filter(|pod| condition(pod, "Ready") == Some("True"))?;
        Some(pod["status"]["podIP"].as_str()?.to_owned())
    })
}

const NODES: &str = r#"
apiVersion: v1
kind: Pod
metadata: {name: nodes, namespace: c139}
spec:
  automountServiceAccountToken: false
  enableServiceLinks: false
  terminationGracePeriodSeconds: 0
  securityContext: {runAsNonRoot: true, runAsUser: 999, seccompProfile: {type: RuntimeDefault}}
  containers:
    - name: node
      image: IMAGE
      imagePullPolicy: Never
      securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
      command: [sh, -c]
      args:
        - |
          for port in 7001 7002 7003 7004 7005 7006 7007; do
            redis-server --port $port --save "" --protected-mode no &
          done
          wait
      readinessProbe: {tcpSocket: {port: 7007}, periodSeconds: 1}
"#;

/// Creates a Service on port 53 for a DNS server, and returns its address.
fn name_server(cluster: &Cluster, name: &str, port: usize) -> String {
    let manifest = NAME_SERVER.replace("NAME", name).replace("PORT", &port.to_string()).replace("HOST", HOST);
    cluster.apply(&manifest);
    let service = cluster.get(&format!("/api/v1/namespaces/c139/services/{name}")).expect("the Service is there");
    service["spec"]["clusterIP"].as_str().expect("the Service has a cluster IP").to_owned()
}

const NAME_SERVER: &str = r#"
apiVersion: v1
kind: Service
metadata: {name: NAME, namespace: c139}
spec:
  ports: [{name: udp, port: 53, protocol: UDP}, {name: tcp, port: 53, protocol: TCP}]
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {name: NAME, namespace: c139, labels: {kubernetes.io/service-name: NAME}}
addressType: IPv4
ports: [{name: udp, port: PORT, protocol: UDP}, {name: tcp, port: PORT, protocol: TCP}]
endpoints: [{addresses: [HOST], conditions: {ready: true}}]
"#;

fn replica(cluster: &Cluster, fault: &Fault, dns: &str, nodes: &str) {
    let addresses = (7001..7005).map(|port| format!("redis://{nodes}:{port}"));
    let urls: Vec<String> = addresses.chain(NAMED_NODES.map(|node| format!("redis://{node}"))).collect();
    let pod = REPLICA.replace("FAULT", fault.name).replace("IMAGE", IMAGE).replace("DNS", dns);
    cluster.apply(&pod.replace("URLS", &urls.join(",")));
}

const REPLICA: &str = r#"
apiVersion: v1
kind: Pod
metadata: {name: FAULT, namespace: c139}
spec:
  automountServiceAccountToken: false
  enableServiceLinks: false
  securityContext: {runAsNonRoot: true, runAsUser: 65532, seccompProfile: {type: RuntimeDefault}}
  dnsPolicy: None
  dnsConfig:
    nameservers: [DNS]
    searches: [c139.svc.cluster.local, svc.cluster.local, cluster.local, office.example, lan.example]
    options: [{name: ndots, value: "5"}]
  containers:
    - name: redleader
      image: IMAGE
      imagePullPolicy: Never
      args: [run, --lock, FAULT, --log-level, debug, --redis, "URLS"]
      securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
"#;

fn pod(cluster: &Cluster, fault: &Fault) -> Option<Value> {
    cluster.get(&format!("/api/v1/namespaces/c139/pods/{}", fault.name))
}

/// Returns the leader's fencing token.
#[track_caller]
fn token(cluster: &Cluster, fault: &Fault) -> Value {
    eventually(&format!("{} leads", fault.name), LONG, || {
        report(&pod(cluster, fault)?).filter(leads).map(|report| report["token"].clone())
    })
}

/// Returns the numbers of successful and failed extends.
fn extends(cluster: &Cluster, fault: &Fault) -> (f64, f64) {
    let samples = eventually("metrics", LONG, || metrics(&pod(cluster, fault)?));
    let all = sum(&samples, "extend_attempts_total", &[]);
    let good = sum(&samples, "extend_attempts_total", &[("outcome", "ok")]);
    (good, all - good)
}

/// Checks that each name was resolved `times` times, always on the first attempt and in time. Connect latency is used
/// as the measure, because the lookup dominates it.
fn resolved(cluster: &Cluster, fault: &Fault, times: usize) {
    let lines = eventually(&format!("{}: every named node is connected", fault.name), LONG, || {
        let path = format!("/api/v1/namespaces/c139/pods/{}/log", fault.name);
        let (_, log) = cluster.request("GET", &path, "")?;
        let lines: Vec<Value> = log.lines().filter_map(|line| serde_json::from_str(line).ok()).collect();
        NAMED_NODES.iter().all(|node| connects(&lines, node, "connected").len() >= times).then_some(lines)
    });
    let mut took = Vec::new();
    for node in NAMED_NODES {
        let connects = connects(&lines, node, "connected");
        let failed = self::connects(&lines, node, "no connection");
        let dns: Vec<&&Value> = failed.iter().filter(|line| line["kind"] == "dns").collect();
        assert!(dns.is_empty(), "{}: {dns:?}", fault.name);
        took.push(connects[times - 1]["elapsed_ms"].as_u64().expect("a number"));
    }
    figure(&format!("DNS fault {}", fault.name), &format!("short, svc and external name connected in {took:?} ms"));
    let limit = u64::try_from(fault.limit.as_millis()).expect("a small number");
    assert!(took.iter().all(|took| *took <= limit), "{}: {took:?}, more than {limit} ms", fault.name);
}

fn connects<'a>(lines: &'a [Value], node: &str, message: &str) -> Vec<&'a Value> {
    lines.iter().filter(|line| line["message"] == message && line["node"] == node).collect()
}
