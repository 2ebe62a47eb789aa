//! Tests the container image in a fully restricted pod, and as a release artifact.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use serde_json::Value;

use crate::case::{Case, Stage, not_run};
use crate::cluster::{Cluster, HOST, IMAGE, must_succeed, package, script, set_up_python};
use crate::pod::{address, condition, name};
use crate::release::{LONG, Release, dry_run};
use test_support::figures::figure;
use test_support::python_client::run_pip;
use test_support::wait::{eventually, let_time_pass};
use test_support::{TempDir, quoted};

/// The image size limit, in bytes.
const MAX_SIZE: usize = 15_000_000;

/// The name of the ELF section in which scanners look for the crates. scripts/release/try-scan runs a real one.
const CRATE_LIST: &[u8] = b".dep-v0\0";

pub const CASES: &[Case] = &[
    Case::new(
        "image-contents",
        runs_restricted,
        "the image is small, lists its crates, and runs with a read-only root, no capability, any user id, and 16 MiB",
    ),
    Case::new(
        "image-dist",
        from_dist,
        "the image and chart in dist/ elect a leader on both backends, also with the proxy, and the wheel works",
    )
    .after_installing(set_up_python)
    .in_stage(Stage::Released),
];

/// A pod with only the image. Its Redis nodes are unreachable, which must not make it exit.
const POD: &str = r#"
apiVersion: v1
kind: Pod
metadata: {name: bare, namespace: image}
spec:
  automountServiceAccountToken: false
  securityContext: {runAsNonRoot: true, runAsUser: 1000900123, runAsGroup: 0, seccompProfile: {type: RuntimeDefault}}
  containers:
    - name: redleader
      image: IMAGE
      imagePullPolicy: Never
      args: [run, --lock, bare, --redis, "redis://HOST:1,redis://HOST:2,redis://HOST:3"]
      securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
      resources: {limits: {memory: 16Mi, cpu: 500m}}
      livenessProbe: {httpGet: {path: /livez, port: 9797}, periodSeconds: 1, failureThreshold: 3}
"#;

fn runs_restricted(cluster: &Cluster) {
    let archive = std::fs::read(cluster.root().join("redleader.tar")).expect("the archive is there");
    let has_crate_list = archive.windows(CRATE_LIST.len()).any(|bytes| bytes == CRATE_LIST);
    assert!(has_crate_list, "a vulnerability scanner would find no crate in the image");

    let size = archive.len();
    figure("image", &format!("{size} bytes as an archive"));
    assert!(size <= MAX_SIZE, "{size} bytes, more than {MAX_SIZE}");
    cluster.namespace("image");
    let pod = POD.replace("IMAGE", IMAGE).replace("HOST", HOST);
    let unrestricted = pod.replace("readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}", "");
    let err = dry_run(cluster, "image", &unrestricted, &[]).expect_err("restricted is not enforced");
    assert!(err.contains("violates PodSecurity"), "{err}");
    cluster.apply(&pod);
    let path = "/api/v1/namespaces/image/pods/bare";
    eventually("the pod runs", LONG, || cluster.get(path).filter(|pod| condition(pod, "Ready") == Some("True")));
    let report = eventually("the pod answers", LONG, || cluster.get(&format!("{path}:9797/proxy/leader")));
    assert_eq!(report["leading"], false, "{report}");
    let_time_pass("probes of a pod with little memory", Duration::from_secs(5));
    let pod = cluster.get(path).expect("the pod is there");
    let restarts = |pod: &Value| pod["status"]["containerStatuses"][0]["restartCount"].as_u64();
    assert_eq!(restarts(&pod), Some(0), "{}", pod["status"]);
    let rejected = cluster.try_kubectl(&["exec", "-n", "image", "bare", "--", "/bin/sh", "-c", "true"]);
    assert!(!rejected.status.success(), "there is a shell in the image");
    let version = cluster.kubectl(&["exec", "-n", "image", "bare", "--", "/redleader", "--version"]);
    assert!(version.contains(env!("CARGO_PKG_VERSION")), "{version}");
    cluster.kubectl(&["delete", "pod", "-n", "image", "bare", "--grace-period=5"]);
}

/// Installs the Python client from a wheel, and asserts that it gets a token from the leader's sidecar alone.
fn assert_the_wheel_works(release: &Release<'_>, wheel: &Path) {
    let site = TempDir::new();
    run_pip(site.path(), &format!("pip install --target . {}", quoted(wheel)));

    let leader = release.next_leader(&[]);
    for pod in release.pods() {
        let mut python = Command::new("python3");
        python.args(["-c", "from redleader_client import leader_token; print(leader_token('work'))"]);
        python.current_dir(site.path()).env("REDLEADER_URL", format!("http://{}:9797", address(&pod)));

        let printed = must_succeed("the check", python.output().expect("python3 runs"));
        assert_eq!(printed.trim().parse::<u64>().is_ok(), name(&pod) == leader, "{printed}");
    }
}

/// Installs only from dist/, without anything from the sources or another build.
fn from_dist(cluster: &Cluster) {
    let (dist, version) = (package().join("dist"), env!("CARGO_PKG_VERSION"));
    if !dist.exists() {
        not_run("after make release");
    }
    let file = |ending: &str| dist.join(format!("redleader-{version}{ending}"));
    must_succeed(
        "sha256sum",
        Command::new("sha256sum").args(["-c", "SHA256SUMS"]).current_dir(&dist).output().expect("sha256sum runs"),
    );
    script("cluster", &["import", &file("-image.tar").to_string_lossy(), "localhost/released"]);
    for (name, values) in [
        ("dist-nodes", "proxy.enabled=false"),
        ("dist-nodes-proxy", "proxy.enabled=true"),
        ("dist-lease-proxy", "proxy.enabled=true,lease.enabled=true"),
    ] {
        let release = Release::new(cluster, name, &["image.repository=localhost/released", "image.tag=", values]);
        must_succeed("helm install", release.put("install", &file(".tgz"), &["--set=app.port=8080"]));
        let leader = release.settle(3);
        assert_eq!(release.wait_serving(&release.service()), leader);
        let pod = release.pod(&leader).expect("the object exists");
        assert_eq!(pod["spec"]["initContainers"][0]["image"], format!("localhost/released:{version}"));
        assert_the_wheel_works(&release, &dist.join(format!("redleader_client-{version}-py3-none-any.whl")));
        release.hand_over(&leader);
        assert_ne!(release.wait_serving(&release.service()), leader);
        release.uninstall();
    }
    for chart in ["injector", "monitoring", "lib"] {
        let mut show = cluster.command("helm");
        show.args(["show", "all"]).arg(dist.join(format!("redleader-{chart}-{version}.tgz")));
        assert!(must_succeed("helm show", show.output().expect("helm runs")).contains(chart));
    }
}
