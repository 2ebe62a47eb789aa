//! Access to the Kubernetes API, on a fake API server: pod names, RBAC permissions, tokens, certificates, addresses and
//! proxies.

use std::collections::BTreeSet;
use std::process::Command;
use std::time::Duration;

use serde_json::Value as Json;

use test_support::{
    Certificates, FakeApiFault, FakeKubernetes, Replica, ReplicaOptions, SOON, Servers, Tunnel, eventually, pod_path,
    redleader, run, stays_true, wait_until,
};

const TIMING: [&str; 4] = ["--ttl", "3s", "--node-timeout", "600ms"];

fn start(kubernetes: &FakeKubernetes, nodes: &Servers, lock: &str, pod: &str, flags: &[&str]) -> Replica {
    kubernetes.add_pod(pod);
    kubernetes.replica(lock, pod, &nodes.urls(), &[&TIMING, flags].concat()).start()
}

fn is_published(replica: &Replica) -> bool {
    replica.metric("publish_pending", &[]) == 0.0
}

/// Reported against another project: <https://github.com/hashicorp/vault-helm/issues/318>
#[test]
#[ignore = "needs namespaces"]
fn a_publisher_without_pod_information_is_rejected_by_name() {
    let run = |flag: &str, env: &[(&str, &str)]| {
        redleader(&["run", "--lock", "job", "--redis", "redis://127.0.0.1:1", "--listen", "off", flag], env)
    };
    for flag in ["--kube-label", "--kube-condition", "--kube-events", "--kube-deletion-cost", "--kube-lease=web"] {
        let output = run(flag, &[("POD_NAME", "a")]);
        let name = flag.split('=').next().unwrap();
        assert_eq!(output.code, 64, "{output:?}");
        for needed in ["--pod-namespace, or POD_NAMESPACE", "--pod-uid, or POD_UID"] {
            assert!(output.stderr.contains(&format!("{name}: needs {needed}")), "{output:?}");
        }
        assert!(!output.stderr.contains("needs --pod-name,"), "{output:?}");
    }
    let pod = [("POD_NAME", "a"), ("POD_NAMESPACE", "n"), ("POD_UID", "u")];
    let output = run("--kube-label", &pod);
    assert_eq!(output.code, 64, "outside of a pod: {output:?}");
    assert!(output.stderr.contains("--kube-*") && output.stderr.contains("KUBERNETES_SERVICE_HOST"), "{output:?}");
    for (flag, message) in [
        ("--kube-label=perhaps", "--kube-label: must be one of: on, off, true, false"),
        ("--kube-lease=Web", "--kube-lease: must be a DNS name"),
        ("--kube-proxy=http://u:S3cr3t@p", "--kube-proxy: must be http://HOST:PORT, without user, password or path"),
    ] {
        let output = run(flag, &pod);
        assert_eq!(output.code, 64, "{output:?}");
        assert!(output.stderr.contains(message) && !output.stderr.contains("S3cr3t"), "{output:?}");
    }
}

#[test]
#[ignore = "needs namespaces"]
fn a_wrong_pod_name_is_reported_fake() {
    let (kubernetes, nodes) = (FakeKubernetes::start(), Servers::start(1));
    let a = kubernetes.replica("job", "wrong", &nodes.urls(), &[&TIMING[..], &["--kube-label"]].concat()).start();
    a.wait_elected(1, SOON);
    let line = a.wait_for_message("cannot publish; retrying", 1, SOON);
    assert!(line.text("reason").contains("pods/wrong: 404"), "{line:?}");
    assert_eq!(a.metric("publish_pending", &[("target", "label")]), 1.0);
    assert!(a.metric("publish_errors_total", &[("target", "label"), ("code", "404")]) > 0.0);
    assert!(a.leads());
}

#[test]
#[ignore = "needs namespaces"]
fn missing_rbac_permissions_are_named_in_one_line_and_by_doctor_fake() {
    let (kubernetes, nodes) = (FakeKubernetes::start(), Servers::start(1));
    for permission in ["patch pods", "patch pods/status", "create leases", "create events"] {
        kubernetes.deny(permission);
    }
    let flags = ["--kube-label", "--kube-condition", "--kube-events", "--kube-lease", "web"];
    let a = start(&kubernetes, &nodes, "rbac", "a", &flags);
    a.wait_elected(1, SOON);
    let line = a.wait_for_log("the missing permissions", SOON, |line| line.message().starts_with("rights are missing"));
    let missing = "the service account lacks RBAC permissions in namespace team-a: patch pods (--kube-label), patch pods/status \
                   (--kube-condition), create leases.coordination.k8s.io (--kube-lease), create events.events.k8s.io \
                   (--kube-events)";
    assert_eq!(line.text("reason"), missing);
    wait_until("each 403 is counted", SOON, || {
        let denied = |target| a.metric("publish_errors_total", &[("target", target), ("code", "403")]) > 0.0;
        ["label", "condition", "lease", "event"].into_iter().all(denied)
    });
    assert!(a.leads());

    let doctor = |flags: &[&str]| {
        let mut command = Command::new(kubernetes.pod_shell("a"));
        let [host, port] = kubernetes.host_and_port();
        let pod_flags = ["--pod-name", "a", "--pod-namespace", "team-a", "--pod-uid", "uid-of-a"];
        command.args(["doctor", "--lock", "rbac", "--for", "0s", "--ttl", "3s", "--node-timeout", "600ms"]);
        command.args(["--output", "json"]).args(pod_flags).args(flags);
        command.args(nodes.urls().iter().flat_map(|url| ["--redis", url]));
        command.env("KUBERNETES_SERVICE_HOST", host).env("KUBERNETES_SERVICE_PORT", port);
        let output = run("doctor", command, SOON);
        let json: Json = serde_json::from_str(&output.stdout).unwrap_or_else(|_| panic!("{output:?}"));
        json["findings"].as_array().unwrap().clone()
    };
    let of = |findings: &[Json], problem: &str| findings.iter().find(|finding| finding["problem"] == problem).cloned();
    let findings = doctor(&flags);
    let permissions = of(&findings, "rights").unwrap_or_else(|| panic!("{findings:?}"));
    assert_eq!(permissions["what"], missing);
    kubernetes.allow_all();
    let findings = doctor(&flags);
    assert!(of(&findings, "rights").is_none() && of(&findings, "kubernetes").is_none(), "{findings:?}");
    kubernetes.set_fault(FakeApiFault::Reset);
    let findings = doctor(&flags);
    assert!(of(&findings, "kubernetes").is_some(), "{findings:?}");
    kubernetes.set_fault(FakeApiFault::Healthy);
    wait_until("everything is published once RBAC allows it", Duration::from_secs(60), || is_published(&a));
}

/// Takes all 16 combinations of publishers through a handover. Each uses exactly the permissions that its Role grants.
///
/// Reported against another project: <https://github.com/devantler-tech/platform/pull/2218>
#[test]
#[ignore = "needs namespaces"]
fn each_publisher_combination_uses_exactly_the_permissions_that_it_needs_fake() {
    let nodes = Servers::start(1);
    let mut running = Vec::new();
    for combination in 0..16_u8 {
        let kubernetes = FakeKubernetes::start();
        let is_on = |bit: u8| combination & (1 << bit) != 0;
        let mut flags: Vec<&str> = Vec::new();
        let mut permissions: BTreeSet<&str> = BTreeSet::new();
        for (bit, on, needed) in [
            (0, &["--kube-label"][..], &["get pods", "watch pods", "patch pods"][..]),
            (1, &["--kube-condition"], &["get pods", "watch pods", "patch pods/status"]),
            (2, &["--kube-lease", "web"], &["get leases", "patch leases", "create leases"]),
            (3, &["--kube-events"], &["create events"]),
        ] {
            if is_on(bit) {
                flags.extend(on);
                permissions.extend(needed);
            }
        }
        // The permissions for finding the owner of a Lease are used only if they are granted.
        if !permissions.contains("get pods") {
            kubernetes.deny("get pods");
        }
        kubernetes.deny("get replicasets");
        let lock = format!("rbac-{combination}");
        let [a, b] = ["a", "b"].map(|pod| start(&kubernetes, &nodes, &lock, pod, &flags));
        running.push((kubernetes, permissions, flags, [a, b]));
    }
    for (kubernetes, permissions, flags, [a, b]) in &running {
        // A replica that publishes nothing has no such metric.
        let is_published = |replica| flags.is_empty() || is_published(replica);
        let leader = eventually("one leads, and the other sees it as the holder", SOON, || {
            let pair = [(a, b), (b, a)].into_iter().find(|(leader, _)| leader.leads());
            pair.filter(|(leader, other)| other.leader_json()["holder"] == leader.identity() && is_published(leader))
        });
        assert_eq!(leader.0.command(&["resign", "--for", "60s"]).code, 0);
        leader.1.wait_elected(1, SOON);
        wait_until("the handover is published", SOON, || is_published(a) && is_published(b));
        // The last request is the new leader's read of the old leader's pod.
        let used = || kubernetes.used_permissions(&["a", "b"]);
        wait_until("all permissions are used", SOON, || used().len() >= permissions.len());
        assert_eq!(used().iter().map(String::as_str).collect::<BTreeSet<&str>>(), *permissions, "{flags:?}");
        let denied = kubernetes.asked_from(0).into_iter().filter(|asked| asked.status == 403).count();
        assert_eq!(denied, 0, "{flags:?}");
    }
    assert_eq!(running[0].0.count(), 0, "without publishers the API server gets no request");
}

#[test]
#[ignore = "needs namespaces"]
fn a_rotated_token_causes_no_error_and_a_rejected_one_causes_one_warning_fake() {
    let (kubernetes, nodes) = (FakeKubernetes::start(), Servers::start(1));
    let flags = ["--kube-label", "--kube-condition", "--kube-events", "--kube-deletion-cost", "--kube-lease", "web"];
    let a = start(&kubernetes, &nodes, "rotated", "a", &flags);
    a.wait_elected(1, SOON);
    wait_until("it is published", SOON, || is_published(&a));
    kubernetes.rotate_token("second-t0ken", true);
    assert_eq!(a.command(&["resign", "--for", "100ms"]).code, 0);
    a.wait_elected(2, SOON);
    wait_until("everything is published", SOON, || is_published(&a));
    assert_eq!(a.metric("publish_errors_total", &[("code", "401")]), 0.0);
    assert!(kubernetes.asked_from(0).iter().any(|asked| asked.token == "second-t0ken"));

    // The kubelet writes the new token later.
    let warnings =
        || a.log().iter().filter(|line| line.text("level") == "WARN" && line.text("lock").is_empty()).count();
    let before = warnings();
    kubernetes.rotate_token("third-t0ken", false);
    assert_eq!(a.command(&["resign", "--for", "100ms"]).code, 0);
    a.wait_elected(3, SOON);
    wait_until("each publisher is rejected", SOON, || {
        let is_rejected = |target| a.metric("publish_errors_total", &[("target", target), ("code", "401")]) > 0.0;
        ["label", "condition", "deletion-cost", "lease", "event"].into_iter().all(is_rejected)
    });
    let line = a.wait_for_message("the API server refuses the token; retrying", 1, SOON);
    assert!(line.text("reason").contains("401"), "{line:?}");
    assert_eq!(warnings(), before + 1);
    kubernetes.rotate_token("third-t0ken", true);
    wait_until("everything is published", SOON, || is_published(&a));
}

/// Reported against another project: <https://github.com/kube-rs/kube/issues/1003>
#[test]
#[ignore = "needs namespaces"]
fn certificates_of_every_kind_work_or_are_named_fake() {
    let nodes = Servers::start(1);
    let certs = Certificates::generate();
    let other = Certificates::generate();
    let ip = certs.issue("ip-only", Some("subjectAltName=IP:127.0.0.1\n"), None);
    let dns = certs.issue("dns-only", Some("subjectAltName=DNS:localhost\n"), None);
    let read = |path: &std::path::Path| std::fs::read(path).unwrap();
    let bundle = [read(&other.ca()), read(&certs.ca())].concat();
    for (name, served, host, ca, works) in [
        ("ip", &ip, "127.0.0.1", read(&certs.ca()), true),
        ("dns", &dns, "localhost", read(&certs.ca()), true),
        ("bundle", &ip, "127.0.0.1", bundle, true),
        ("wrong-name", &dns, "127.0.0.1", read(&certs.ca()), false),
        ("wrong-ca", &ip, "127.0.0.1", read(&other.ca()), false),
        ("leaf-as-ca", &ip, "127.0.0.1", read(&ip.0), false),
    ] {
        let kubernetes = FakeKubernetes::start_with(&certs, served.clone(), false);
        kubernetes.add_pod(name);
        let lock = format!("cert-{name}");
        let options = kubernetes.replica(&lock, name, &nodes.urls(), &[&TIMING[..], &["--kube-label"]].concat());
        kubernetes.mount(name, "ca.crt", &ca);
        let a = options.env("KUBERNETES_SERVICE_HOST", host).start();
        a.wait_elected(1, SOON);
        if works {
            wait_until("it is published", SOON, || kubernetes.role(name) == "leader");
            continue;
        }
        let line = a.wait_for_message("cannot publish; retrying", 1, SOON);
        println!("{name}: {}", line.text("reason"));
        assert!(line.text("reason").contains("certificate"), "{name}: {line:?}");
        assert!(a.metric("publish_errors_total", &[("target", "label"), ("code", "tls")]) > 0.0, "{name}");
        assert!(a.leads(), "{name}");
    }
}

#[test]
#[ignore = "needs namespaces"]
fn an_api_server_on_ipv6_works_fake() {
    let (certs, nodes) = (Certificates::generate(), Servers::start(1));
    let kubernetes = FakeKubernetes::start_with(&certs, (certs.server_cert(), certs.server_key()), true);
    let a = start(&kubernetes, &nodes, "ipv6", "a", &["--kube-label"]);
    a.wait_elected(1, SOON);
    wait_until("it is published", SOON, || kubernetes.role("a") == "leader");
    assert_eq!(kubernetes.host_and_port()[0], "::1");
}

/// Reported against another project: <https://github.com/dask/dask-kubernetes/issues/420>
#[test]
#[ignore = "needs namespaces"]
fn only_the_proxy_flag_is_used_and_proxy_env_vars_are_ignored_fake() {
    let (kubernetes, nodes) = (FakeKubernetes::start(), Servers::start(1));
    let environment = ["HTTPS_PROXY", "HTTP_PROXY", "ALL_PROXY", "https_proxy", "http_proxy", "all_proxy"];
    let with_environment = |options: ReplicaOptions| {
        let options = environment.into_iter().fold(options, |options, name| options.env(name, "http://127.0.0.1:9"));
        options.env("NO_PROXY", "10.96.0.0/12,127.0.0.0/8,.svc").env("no_proxy", "")
    };
    let replica = |lock: &str, pod: &str, flags: &[&str]| {
        kubernetes.add_pod(pod);
        let args = [&TIMING[..], &["--kube-label"], flags].concat();
        let replica = with_environment(kubernetes.replica(lock, pod, &nodes.urls(), &args)).start();
        replica.wait_elected(1, SOON);
        replica
    };
    let _direct = replica("proxy-direct", "direct", &[]);
    wait_until("it connects directly", SOON, || kubernetes.role("direct") == "leader");

    let dead = replica("proxy-dead", "dead", &["--kube-proxy", "http://127.0.0.1:9"]);
    let line = dead.wait_for_message("cannot publish; retrying", 1, SOON);
    assert!(line.text("reason").contains("through the proxy http://127.0.0.1:9"), "{line:?}");
    stays_true("it leads", Duration::from_secs(2), || dead.leads());

    let tunnel = Tunnel::start("127.0.0.1");
    let _through = replica("proxy-through", "through", &["--kube-proxy", &tunnel.url]);
    wait_until("it connects through the proxy", SOON, || kubernetes.role("through") == "leader");
    assert!(kubernetes.asked_from(0).iter().any(|asked| asked.path == pod_path("through")));
    assert!(tunnel.served() > 0);
}

#[test]
#[ignore = "needs namespaces"]
fn a_pod_without_a_token_is_rejected_with_the_reason_fake() {
    let (kubernetes, nodes) = (FakeKubernetes::start(), Servers::start(1));
    kubernetes.add_pod("a");
    let options = kubernetes.replica("no-token", "a", &nodes.urls(), &[&TIMING[..], &["--kube-label"]].concat());
    kubernetes.unmount("a", "token");
    let a = options.start();
    assert_eq!(a.wait_exit(SOON), 64);
    let messages: Vec<String> = a.process().stderr().iter().map(|line| line.text.clone()).collect();
    assert!(messages.iter().any(|line| line.contains("serviceaccount/token")), "{messages:?}");
}
