//! Connecting to a real API server: pod identity, server certificates and proxies.

use std::path::Path;
use std::process::Command;

use serde_json::Value;

use crate::bench::{BarePod, Bench, line_with};
use crate::case::Case;
use crate::cluster::{Cluster, HOST, must_succeed, seconds_since};
use crate::pod::{self, leads, report};
use crate::release::LONG;
use test_support::figures::figure;
use test_support::tunnel::Tunnel;
use test_support::wait::{boot_ms, eventually, wait_until};

pub const CASES: &[Case] = &[
    Case::new(
        "missing-pod-name",
        pod_identity,
        "a pod without its identity fails to start and names the environment variable; a wrong name is reported",
    ),
    Case::new(
        "api-certificates",
        certificates,
        "API server certificates for an IP or name, from an intermediate CA or a bundle work; others are reported",
    ),
    Case::new(
        "api-proxy-variables",
        proxies,
        "proxy environment variables are ignored; the configured proxy is used, and reported if it is down",
    ),
];

/// Returns a bare pod that publishes its label.
fn labelled(name: &str) -> BarePod<'_> {
    BarePod::new(name).env("REDLEADER_KUBE_LABEL", "on")
}

/// Waits until a pod leads, and returns its fencing token.
fn token(bench: &Bench<'_>, pod: &str) -> Value {
    let running = bench.running(pod);
    eventually("the pod leads", LONG, || report(&running).filter(leads))["token"].clone()
}

/// Returns the reason from the log line about a failed publish.
fn publish_error(bench: &Bench<'_>, pod: &str) -> String {
    let line =
        eventually("the publish error is logged", LONG, || line_with(&bench.log(pod), &["cannot publish; retrying"]));
    let line: Value = serde_json::from_str(&line).expect("a log line is JSON");
    line["reason"].as_str().expect("a reason field").to_owned()
}

/// Returns the sum of the samples of `redleader_NAME` that have these labels.
fn metric(bench: &Bench<'_>, pod: &str, name: &str, labels: &[(&str, &str)]) -> f64 {
    pod::metric(&bench.pod(pod).expect("the pod is there"), name, labels)
}

fn pod_identity(cluster: &Cluster) {
    let bench = Bench::new(cluster, "pod-identity", &["publish.label=true", "publish.condition=true"]);
    let gated = BarePod::new("no-name-gate").env("REDLEADER_KUBE_CONDITION", "on");
    let rejected = [
        (labelled("no-name").without("POD_NAME"), "--kube-label: needs --pod-name, or POD_NAME"),
        (labelled("no-namespace").without("POD_NAMESPACE"), "--kube-label: needs --pod-namespace, or POD_NAMESPACE"),
        (labelled("no-uid").without("POD_UID"), "--kube-label: needs --pod-uid, or POD_UID"),
        (gated.without("POD_NAME"), "--kube-condition: needs --pod-name, or POD_NAME"),
    ];
    let (wrong, others) = (labelled("wrong").env("POD_NAME", "nobody"), labelled("others").env("POD_NAME", "wrong"));
    bench.start(&wrong);
    bench.start(&others);
    for (pod, expected) in rejected {
        let pod = BarePod { restarts: false, ..pod };
        bench.start(&pod);
        let code = eventually("the container exits", LONG, || {
            bench.pod(pod.name)?["status"]["containerStatuses"][0]["state"]["terminated"]["exitCode"].as_u64()
        });
        assert_eq!(code, 64, "{}: {}", pod.name, bench.log(pod.name));
        let line = eventually(expected, LONG, || line_with(&bench.log(pod.name), &[expected]));
        figure("a pod without its identity", &format!("{}: ends with {code}: {}", pod.name, line.trim()));
    }
    for (pod, named, code) in [("wrong", "pods/nobody: 404", "404"), ("others", "metadata.uid", "422")] {
        let token = token(&bench, pod);
        let reason = publish_error(&bench, pod);
        assert!(reason.contains(named), "{reason}");
        wait_until("the error is counted", LONG, || {
            metric(&bench, pod, "publish_errors_total", &[("target", "label"), ("code", code)]) > 0.0
        });
        assert_eq!(metric(&bench, pod, "publish_pending", &[("target", "label")]), 1.0);
        assert_eq!(report(&bench.running(pod)).expect("the pod answers")["token"], token, "leadership is not affected");
        figure("a pod with a wrong name", &format!("{pod}: leads; {reason}"));
    }
    // The pod whose name the other pod claims must be unchanged.
    assert_eq!(bench.release.role("wrong"), None);
    bench.remove();
}

/// The API server's in-cluster name, and another name.
const NAME: &str = "kubernetes.default.svc";
const CHAINED: &str = "chained.kubernetes.default.svc";
/// The port of the second API server, which has the other certificates.
const PORT: &str = "6444";

fn certificates(cluster: &Cluster) {
    let bench = Bench::new(cluster, "api-ca", &["publish.label=true"]);
    let pki = cluster.root().join("pki");
    make_certificates(&pki);
    // A client that connects by IP address sends no SNI, and gets the first certificate.
    let arguments = format!(
        "--secure-port={PORT} --tls-cert-file=pki/by-ip.crt --tls-private-key-file=pki/by-ip.key \
         --tls-sni-cert-key=pki/by-name.crt,pki/by-name.key --tls-sni-cert-key=pki/chained.crt,pki/chained.key"
    );
    std::fs::write(cluster.root().join("apiserver-other.arguments"), arguments).expect("the directory is writable");
    let began = boot_ms();
    cluster.part("start", "apiserver-other");
    for ca_config_map in ["leaf", "bundle", "stranger"] {
        let file = format!("--from-file=ca.crt={}", pki.join(format!("{ca_config_map}.ca")).display());
        cluster.kubectl(&["create", "configmap", "-n", "api-ca", ca_config_map, &file]);
    }
    wait_until("the other API server is ready", LONG, || {
        let server = format!("--server=https://{HOST}:{PORT}");
        let output = cluster.try_kubectl(&["get", "--raw", "/readyz", &server]);
        output.status.success()
    });
    figure("one more API server", &format!("ready after {:.1} s", seconds_since(began)));
    let pods = [
        ("address-only", HOST, "kube-root-ca.crt", true),
        ("name-only", NAME, "kube-root-ca.crt", true),
        ("intermediate", CHAINED, "kube-root-ca.crt", true),
        ("bundle-of-two", HOST, "bundle", true),
        ("leaf-as-ca", HOST, "leaf", false),
        ("wrong-ca", HOST, "stranger", false),
        ("wrong-name", "wrong.example", "kube-root-ca.crt", false),
    ];
    for (name, host, ca_config_map, _) in pods {
        let pod = labelled(name).env("KUBERNETES_SERVICE_HOST", host).env("KUBERNETES_SERVICE_PORT", PORT);
        bench.start(&BarePod { ca_config_map, hosts: &[NAME, CHAINED, "wrong.example"], ..pod });
    }
    let tokens: Vec<Value> = pods.iter().map(|(name, ..)| token(&bench, name)).collect();
    for (name, host, _, works) in pods {
        check(&bench, name, host, works);
    }
    for ((name, ..), token) in pods.iter().zip(tokens) {
        let report = report(&bench.running(name)).expect("the pod answers");
        assert!(leads(&report) && report["token"] == token, "{name}: leadership changed: {report}");
    }
    figure("leadership", &format!("{} of {} pods led throughout, each one leadership", pods.len(), pods.len()));
    cluster.part("stop", "apiserver-other");
    bench.remove();
}

/// Checks that either the label is set or one log line gives the reason why not.
fn check(bench: &Bench<'_>, pod: &str, host: &str, works: bool) {
    if works {
        eventually("the label is there", LONG, || bench.release.role(pod).filter(|role| role == "leader"));
        let errors = metric(bench, pod, "publish_errors_total", &[]);
        figure("certificate", &format!("{pod}: label set via {host}, {errors} errors"));
        return;
    }
    let reason = publish_error(bench, pod);
    assert!(reason.contains("certificate"), "{pod}: {reason}");
    assert!(metric(bench, pod, "publish_errors_total", &[("target", "label"), ("code", "tls")]) > 0.0);
    assert_eq!(bench.release.role(pod), None);
    let lines = bench.log(pod).lines().filter(|line| line.contains("cannot publish; retrying")).count();
    assert_eq!(lines, 1, "{pod}: the error is logged once, despite retries");
    figure("certificate", &format!("{pod}: one line: {reason}"));
}

/// Creates an IP-only certificate, a name-only certificate, one signed by an intermediate CA, and the pods' CA bundles.
fn make_certificates(pki: &Path) {
    let ca = ("ca.crt", "ca.key");
    let of = |subject: &str| format!("basicConstraints=CA:FALSE\nsubjectAltName={subject}\n");
    issue(pki, "by-ip", &of(&format!("IP:{HOST}")), ca);
    issue(pki, "by-name", &of(&format!("DNS:{NAME}")), ca);
    issue(pki, "between", "basicConstraints=critical,CA:TRUE\nkeyUsage=critical,keyCertSign\n", ca);
    issue(pki, "chained", &of(&format!("DNS:{CHAINED}")), ("between.crt", "between.key"));
    let stranger = ["req", "-x509", "-newkey", "rsa:2048", "-nodes", "-keyout", "stranger.key", "-out", "stranger.ca"];
    openssl(pki, &[&stranger[..], &["-subj", "/CN=stranger", "-days", "30"]].concat());
    let read = |name: &str| std::fs::read(pki.join(name)).expect("the file exists");
    let write = |name: &str, bytes: Vec<u8>| std::fs::write(pki.join(name), bytes).expect("the directory is writable");
    write("chained.crt", [read("chained.crt"), read("between.crt")].concat());
    write("bundle.ca", [read("stranger.ca"), read("ca.crt")].concat());
    write("leaf.ca", read("by-ip.crt"));
}

fn issue(pki: &Path, name: &str, extensions: &str, (ca, ca_key): (&str, &str)) {
    let file = |ending: &str| format!("{name}.{ending}");
    let (key, request, certificate, text) = (file("key"), file("csr"), file("crt"), file("ext"));
    std::fs::write(pki.join(&text), extensions).expect("the directory is writable");
    let subject = format!("/CN={name}");
    openssl(pki, &["req", "-newkey", "rsa:2048", "-nodes", "-keyout", &key, "-out", &request, "-subj", &subject]);
    let sign = ["x509", "-req", "-in", &request, "-CA", ca, "-CAkey", ca_key, "-CAcreateserial", "-out", &certificate];
    openssl(pki, &[&sign[..], &["-days", "30", "-extfile", &text]].concat());
}

fn openssl(directory: &Path, arguments: &[&str]) {
    let output = Command::new("openssl").args(arguments).current_dir(directory).output();
    must_succeed("openssl", output.expect("openssl is there"));
}

/// A proxy address that nothing listens on.
const DEAD: &str = "http://127.0.0.1:9";

fn proxies(cluster: &Cluster) {
    let bench = Bench::new(cluster, "api-proxies", &["publish.label=true"]);
    let tunnel = Tunnel::start(HOST);
    let with_environment = |pod: BarePod<'static>| {
        let names = ["HTTPS_PROXY", "HTTP_PROXY", "ALL_PROXY"].map(str::to_owned);
        let lower = names.clone().map(|name| name.to_lowercase());
        let pod = names.iter().chain(&lower).fold(pod, |pod, name| pod.env(name, DEAD));
        let not = "10.96.0.0/12,127.0.0.0/8,.svc";
        pod.env("NO_PROXY", not).env("no_proxy", not)
    };
    bench.start(&with_environment(labelled("direct")));
    bench.start(&with_environment(labelled("dead").env("REDLEADER_KUBE_PROXY", DEAD)));
    bench.start(&with_environment(labelled("through").env("REDLEADER_KUBE_PROXY", &tunnel.url)));
    let pods = ["direct", "dead", "through"];
    // Leadership proves that the Redis nodes are reached without a proxy.
    let tokens = pods.map(|pod| token(&bench, pod));
    for pod in ["direct", "through"] {
        eventually("the label is there", LONG, || bench.release.role(pod).filter(|role| role == "leader"));
        assert_eq!(metric(&bench, pod, "publish_errors_total", &[]), 0.0, "{pod}");
    }
    assert!(tunnel.served() > 0, "the configured proxy was not used");
    let reason = publish_error(&bench, "dead");
    assert!(reason.contains(&format!("through the proxy {DEAD}")), "{reason}");
    assert_eq!(bench.release.role("dead"), None);
    for (pod, token) in pods.into_iter().zip(tokens) {
        let report = report(&bench.running(pod)).expect("the pod answers");
        assert!(leads(&report) && report["token"] == token, "{pod}: leadership changed: {report}");
    }
    figure("unreachable proxy in the environment", "the label is there, without an error");
    figure("configured proxy", &format!("{} connections through it; a dead one: {reason}", tunnel.served()));
    bench.remove();
}
