//! A differential test of redleader's probes against the kubelet's.
//!
//! One pod has the app's server, a Redis node, and a container for each probe. The chart renders that container from
//! `app.livenessProbe`, and the kubelet gets the same probe as its readiness probe, which restarts nothing.

use std::time::Duration;

use serde_json::{Value, json};

use super::app;
use crate::cluster::{Cluster, NODE};
use crate::pod;
use crate::release::{LONG, Release, chart, dry_run, render};
use test_support::figures::figure;
use test_support::wait::{let_time_pass, wait_until};

/// About twice the start budget of 3 × 3 s and the three failures that count after it.
const OBSERVATION: Duration = Duration::from_secs(40);

/// The name of a probe, the expected verdict, and the probe without its period.
type Row = (&'static str, bool, Value);

fn network_probes() -> Vec<Row> {
    let get = |path: &str| json!({"httpGet": {"port": 8080, "path": path}});
    let with_header = |path: &str, name: &str, value: &str| {
        let headers = json!([{"name": name, "value": value}]);
        json!({"httpGet": {"port": 8080, "path": path, "httpHeaders": headers}})
    };
    let https = |port: u16| json!({"httpGet": {"port": port, "scheme": "HTTPS", "path": "/status?n=200"}});
    vec![
        ("status-204", true, get("/status?n=204")),
        ("status-399", true, get("/status?n=399")),
        ("status-400", false, get("/status?n=400")),
        ("status-500", false, get("/status?n=500")),
        ("redirect-to-500", false, get("/redirect?to=/status%3Fn=500")),
        // Nothing listens there, so the probe would fail if it followed the redirect.
        ("redirect-to-another-host", true, get("/redirect?to=http://127.0.0.1:1/")),
        ("nine-redirects", true, get("/hops?n=9")),
        ("ten-redirects", false, get("/hops?n=10")),
        ("redirect-loop", false, get("/loop")),
        ("header-with-dollar", true, with_header("/header?name=X-A&prefix=%24(WORD)%24%24", "X-A", "$(WORD)$$")),
        ("header-missing", false, get("/header?name=X-A&prefix=a")),
        ("host-after-redirect", true, with_header("/redirect?to=/header%3Fname=Host%26prefix=shop", "Host", "shop")),
        ("user-agent", true, get("/header?name=User-Agent&prefix=kube-probe/")),
        ("https-self-signed", true, https(8443)),
        ("https-on-plain-port", false, https(8080)),
        ("http-timeout", false, json!({"httpGet": {"port": 8080, "path": "/hang"}, "timeoutSeconds": 1})),
        ("named-port", true, json!({"httpGet": {"port": "app", "path": "status?n=200"}})),
        ("tcp-open", true, json!({"tcpSocket": {"port": "app"}})),
        ("tcp-closed", false, json!({"tcpSocket": {"port": 8081}})),
    ]
}

fn exec_probes() -> Vec<Row> {
    let exec = |words: &[&str]| json!({"exec": {"command": ([&["/probed"], words].concat())}});
    let references = "$(WORD) $$(WORD) $$$$ $WORD $(UNKNOWN) [$(POD_IP)] $(NESTED) $(";
    vec![
        ("exec-success", true, exec(&["env", "NESTED", "hello"])),
        ("exec-failure", false, exec(&["equal", "a", "b"])),
        ("exec-timeout", false, json!({"exec": {"command": ["/probed", "wait"]}, "timeoutSeconds": 1})),
        ("exec-dollar", true, exec(&["equal", references, "hello %(WORD) %% %WORD %(UNKNOWN) [] %(WORD) %("])),
    ]
}

pub fn same_verdicts(cluster: &Cluster) {
    let release = app::release(cluster, "probes-kubelet", &["app.args={wait},mode=readiness,appReady.grace=8s"]);
    let mut rows = [network_probes(), exec_probes()].concat();
    for (_, _, probe) in &mut rows {
        probe["periodSeconds"] = 3.into();
        // The runtime needs seconds for an `exec` on a busy host.
        probe["timeoutSeconds"] = probe["timeoutSeconds"].as_u64().unwrap_or(5).into();
    }
    let spec = pod_spec(&release, &rows);
    let metadata = json!({"name": "probes", "namespace": release.name});
    cluster.apply(&json!({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec}).to_string());

    for (name, _, _) in &rows {
        wait_until("each container leads", LONG, || has_logged(&release, name, "elected"));
    }
    let_time_pass("a probe that fails reaches its threshold", OBSERVATION);
    let pod = release.pod("probes").expect("the pod");
    let statuses = pod["status"]["containerStatuses"].as_array().expect("statuses");
    let mut differences = Vec::new();
    for (name, expected, _) in &rows {
        let status = statuses.iter().find(|status| status["name"] == *name).expect("a status");
        assert_eq!(status["restartCount"], 0, "{status}");
        assert!(!has_logged(&release, name, "liveness check not run"), "{name}");
        let kubelet = status["ready"] == true;
        let ours = !has_logged(&release, name, "app not serving: stepping down");
        if [kubelet, ours] != [*expected; 2] {
            differences.push(format!("{name}: expected {expected}, kubelet {kubelet}, redleader {ours}"));
        }
    }
    let passing = rows.iter().filter(|(_, passes, _)| *passes).count();
    let (all, same) = (rows.len(), rows.len() - differences.len());
    figure("probes with the kubelet's verdict", &format!("{same} of {all}, of which {passing} should pass"));
    assert!(differences.is_empty(), "{}", differences.join("\n"));
    cluster.kubectl(&["delete", "namespace", &release.name, "--wait=false"]);
}

/// Returns true if a container of the pod has logged this event.
fn has_logged(release: &Release<'_>, container: &str, event: &str) -> bool {
    let path = format!("{}/log?container={container}", release.pod_path("probes"));
    let log = release.cluster.request("GET", &path, "").map(|(_, log)| log).unwrap_or_default();
    log.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok()).any(|line| line["message"] == event)
}

/// Merges the pods that the chart renders for the probes.
fn pod_spec(release: &Release<'_>, rows: &[Row]) -> Value {
    let manifests: Vec<String> = (9700..).zip(rows).map(|(port, row)| deployment(release, row, port)).collect();
    let deployments = dry_run(release.cluster, &release.name, &manifests.concat(), &[]).unwrap();
    let pod_of = |name: &str| pod::pod_named(&deployments, name)["spec"]["template"]["spec"].clone();
    let mut spec = pod_of(rows[0].0);
    let first = spec["containers"][0].clone();
    let server = json!({"name": "server", "image": first["image"], "imagePullPolicy": "Never",
        "securityContext": first["securityContext"], "env": [pod_ip()]});
    let redis = json!({"name": "redis", "image": NODE, "imagePullPolicy": "Never", "args": ["--save", ""],
        "securityContext": first["securityContext"]});
    let wrapped = rows.iter().map(|(name, _, probe)| {
        let mut container = pod_of(name)["containers"][0].take();
        for field in ["startupProbe", "livenessProbe", "lifecycle"] {
            container[field] = Value::Null;
        }
        container["name"] = (*name).into();
        container["readinessProbe"] = probe.clone();
        container
    });
    spec["containers"] = [server, redis].into_iter().chain(wrapped).collect();
    for field in ["serviceAccount", "serviceAccountName"] {
        spec[field] = "default".into();
    }
    spec["terminationGracePeriodSeconds"] = 1.into();
    spec
}

/// Renders a Deployment with its own lock, and with ports and sockets that the others do not use.
fn deployment(release: &Release<'_>, (name, _, probe): &Row, port: u16) -> String {
    let env = json!([pod_ip(), {"name": "WORD", "value": "hello"}, {"name": "NESTED", "value": "$(WORD)"}]);
    let values = json!({"lock": name, "listen": format!(":{port}"), "redis": {"addresses": ["127.0.0.1:6379"]},
        "extraEnv": [{"name": "REDLEADER_CONTROL", "value": "off"}], "app": {"env": env, "livenessProbe": probe}});
    let file = release.cluster.root().join(format!("probe-{name}.json"));
    std::fs::write(&file, values.to_string()).expect("a writable file");
    let set = format!("{},fullnameOverride={name}", release.values.join(","));
    let words =
        ["r", "-n", &release.name, "-s", "templates/deployment.yaml", "--set", &set, "-f", &file.to_string_lossy()];
    render(release.cluster, &chart(), &words).unwrap_or_else(|err| panic!("{name}: {err}"))
}

fn pod_ip() -> Value {
    json!({"name": "POD_IP", "valueFrom": {"fieldRef": {"fieldPath": "status.podIP"}}})
}
