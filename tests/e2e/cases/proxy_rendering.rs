//! Checks what the charts render with the proxy, and which values they reject. No case starts a pod.
// To register: add `mod proxy_rendering;` and `proxy_rendering::CASES` to cases.rs, and delete this comment.
// In values_checker.rs, a `valueFrom` with the field path `status.podIP` has to become an IP address instead of "a".

use serde_json::{Value, json};

use super::rendering::served;
use crate::case::Case;
use crate::cluster::{Cluster, must_succeed, package};
use crate::release::{chart, render};

pub const CASES: &[Case] = &[
    Case::new("chart-proxy-objects", objects, "the proxy takes over the port names, and changes no Service or hook"),
    Case::new("chart-proxy-pods", pods, "the proxy's hooks, grace period and resources, also in a user's chart"),
    Case::new("chart-proxy-rejections", rejections, "values that cannot work with the proxy are rejected"),
    Case::new("chart-proxy-off", turning_off, "the upgrade that turns the proxy off keeps its ports open"),
];

const PROXY: &str = "app.image=example/app:1,app.port=8080,proxy.enabled=true,redis.addresses={a}";

/// Renders a chart, and returns the objects that the API server accepted.
fn accepted(cluster: &Cluster, namespace: &str, chart: &str, values: &[&str]) -> Vec<Value> {
    let values = values.join(",");
    let manifest = render(cluster, &package().join(chart), &["r", "-n", namespace, "--set", &values]);
    manifest.and_then(|text| served(cluster, namespace, &text, &[])).unwrap_or_else(|err| panic!("{values}: {err}"))
}

fn find<'a>(objects: &'a [Value], kind: &str, name: &str) -> &'a Value {
    let is_wanted = |object: &&Value| object["kind"] == kind && object["metadata"]["name"] == name;
    objects.iter().find(is_wanted).unwrap_or_else(|| panic!("no {kind} {name}"))
}

fn pod_of(objects: &[Value]) -> Value {
    let deployment = objects.iter().find(|object| object["kind"] == "Deployment").expect("a Deployment");
    deployment["spec"]["template"]["spec"].clone()
}

fn variable<'a>(container: &'a Value, name: &str) -> Option<&'a str> {
    container["env"].as_array()?.iter().find(|variable| variable["name"] == name)?["value"].as_str()
}

/// Returns a container's ports in the form `NAME=PORT …`.
fn ports(container: &Value) -> String {
    let text = |port: &Value| format!("{}={}", port["name"].as_str().expect("a name"), port["containerPort"]);
    container["ports"].as_array().expect("ports").iter().map(text).collect::<Vec<_>>().join(" ")
}

fn objects(cluster: &Cluster) {
    const NAMESPACE: &str = "chart-proxy-objects";
    const MORE: &str = "app.ports[0].name=db,app.ports[0].port=9081,app.ports[1].name=ws,app.ports[1].port=81,\
                        app.ports[1].appProtocol=kubernetes.io/ws,app.readinessProbe.httpGet.port=app,\
                        app.livenessProbe.tcpSocket.port=db,networkPolicy.enabled=true,proxy.maxConnections=500";
    cluster.namespace(NAMESPACE);
    let on = accepted(cluster, NAMESPACE, "charts/redleader", &[PROXY, MORE]);
    let pod = pod_of(&on);
    let (sidecar, app) = (&pod["initContainers"][0], &pod["containers"][0]);
    assert_eq!(variable(sidecar, "REDLEADER_PROXY"), Some("http:9080=8080,tcp:9082=9081,http:9083=81"));
    assert_eq!(variable(sidecar, "REDLEADER_PROXY_MAX_CONNECTIONS"), Some("500"));
    assert_eq!(variable(sidecar, "REDLEADER_HANDOVER_DELAY"), Some("0s"));
    assert_eq!(variable(sidecar, "REDLEADER_APP_DETECT"), Some("8080"));
    assert_eq!(ports(app), "app=9080 app-direct=8080 db=9082 direct-9081=9081 ws=9083 direct-81=81");
    assert_eq!(app["readinessProbe"]["httpGet"]["port"], 8080);
    assert_eq!(app["livenessProbe"]["tcpSocket"]["port"], 9081);

    let tcp = |port: u16| json!({"port": port, "protocol": "TCP"});
    let policy = &find(&on, "NetworkPolicy", "r-redleader")["spec"];
    assert_eq!(policy["ingress"][1], json!({"ports": [tcp(9080), tcp(9082), tcp(9083)]}));
    assert_eq!(policy["ingress"][2], json!({"ports": [tcp(9798)], "from": [{"podSelector": policy["podSelector"]}]}));
    let peers = &find(&on, "Service", "r-redleader-peers")["spec"];
    assert_eq!(peers["clusterIP"], "None");
    assert_eq!(peers["publishNotReadyAddresses"], true);
    assert_eq!(peers["selector"], policy["podSelector"]["matchLabels"]);
    assert_eq!(peers["ports"][0]["appProtocol"], "tcp");

    let off = accepted(cluster, NAMESPACE, "charts/redleader", &[PROXY, MORE, "proxy.enabled=false"]);
    for (kind, name, field) in [
        ("Service", "r-redleader", "/spec/ports"),
        ("Job", "r-redleader-wait", "/spec/template/spec/containers"),
        ("Job", "r-redleader-label", "/spec/template/spec/containers"),
        ("Pod", "r-redleader-test", "/spec/containers"),
    ] {
        let expected = find(&off, kind, name).pointer(field).expect(field);
        assert_eq!(find(&on, kind, name).pointer(field), Some(expected), "{kind} {name}");
    }
}

/// Values, and the sidecar's CPU request, memory request, CPU limit and memory limit.
const RESOURCES: &[(&str, &str)] = &[
    ("replicas=3", "100m 32Mi none 512Mi"),
    ("resources.requests.cpu=10m,resources.limits.memory=64Mi", "10m 32Mi none 64Mi"),
    ("resources.limits.cpu=50m,resources.limits.memory=24Mi", "50m 24Mi 50m 24Mi"),
    ("app.resources.limits.cpu=2", "500m 512Mi 500m 512Mi"),
    ("app.resources.limits.cpu=200m", "200m 512Mi 200m 512Mi"),
    ("app.resources.limits.cpu=20m", "100m 512Mi 100m 512Mi"),
];

fn pods(cluster: &Cluster) {
    const NAMESPACE: &str = "chart-proxy-pods";
    const OWN: &str = "redleader.mode=label,redleader.proxy.enabled=true,redleader.app.image=a,redleader.app.port=8080";
    cluster.namespace(NAMESPACE);
    let pod = |values: &str| pod_of(&accepted(cluster, NAMESPACE, "charts/redleader", &[PROXY, values]));
    let own = pod_of(&accepted(cluster, NAMESPACE, "tests/fixtures/own-chart", &[OWN]));
    let lease = pod("redis.addresses=null,lease.enabled=true");
    // 5 s, three stop timeouts, the TTL, two node timeouts and 2 s.
    for (pod, seconds) in [(own, 46), (pod("stopTimeout=30s"), 106), (lease, 58)] {
        let (sidecar, app) = (&pod["initContainers"][0], &pod["containers"][0]);
        assert_eq!(pod["terminationGracePeriodSeconds"], seconds);
        assert_eq!(sidecar["lifecycle"]["preStop"]["exec"]["command"], json!(["/redleader", "drain", "--handover"]));
        assert_eq!(app["lifecycle"]["preStop"]["httpGet"]["path"], "/drained");
        assert_eq!(app["lifecycle"]["preStop"]["httpGet"]["port"], 9797);
        assert_eq!(ports(app), "app=9080 app-direct=8080");
    }
    let hooked = pod("app.lifecycle.preStop.exec.command={wget,127.0.0.1:9797/drained}");
    let expected = json!({"preStop": {"exec": {"command": ["wget", "127.0.0.1:9797/drained"]}}});
    assert_eq!(hooked["containers"][0]["lifecycle"], expected);

    let wrapped = pod("wrap.enabled=true,app.command={/app},proxy.protocol=tcp");
    let app = &wrapped["containers"][0];
    assert_eq!(variable(app, "REDLEADER_PROXY"), Some("tcp:9080=8080"));
    assert_eq!(ports(app), "redleader=9797 redleader-peer=9798 app=9080 app-direct=8080");
    assert_eq!(app["lifecycle"]["preStop"]["exec"]["command"][2], "--handover");

    for &(values, expected) in RESOURCES {
        let pod = pod(values);
        let resources = &pod["initContainers"][0]["resources"];
        let fields = ["/requests/cpu", "/requests/memory", "/limits/cpu", "/limits/memory"];
        let found = fields.map(|field| resources.pointer(field).and_then(Value::as_str).unwrap_or("none"));
        assert_eq!(found.join(" "), expected, "{values}");
    }
}

/// Values in addition to `PROXY`, and the expected part of the error.
const REJECTED: &[(&str, &str)] = &[
    ("app.port=null", "set app.port or app.ports"),
    ("mode=readiness", "set mode=label"),
    ("mode=gate", "set mode=label"),
    ("image.tag=0.3.0", "needs redleader 0.4.0 or newer"),
    ("proxy.protocol=grpc", "must be one of http, tcp"),
    ("listen=:9798", "such as :9799"),
    ("app.port=9797", "such as :9799"),
    ("app.port=9798", "is the peer port"),
    ("extraContainers[0].ports[0].containerPort=9798", "is the peer port"),
    ("app.ports[0].name=app-direct,app.ports[0].port=81", "choose another one"),
    ("app.ports[0].name=a,app.ports[0].port=53,app.ports[0].protocol=UDP", "supports only TCP"),
    ("app.ports[0].name=a,app.ports[0].port=81,app.ports[0].proxy=http,app.ports[0].appProtocol=grpc", "proxy: tcp"),
    ("app.lifecycle.preStop.sleep.seconds=5", "a request to /drained"),
    ("service.spec.clusterIP=None", "headless Service"),
    ("terminationGracePeriodSeconds=45", "raise it to 46"),
    ("extraEnv[0].name=REDLEADER_PROXY,extraEnv[0].value=tcp:1=2", "use proxy.enabled"),
    ("extraEnv[0].name=REDLEADER_PROXY_MAX_CONNECTIONS,extraEnv[0].value=0", "must be a whole number"),
];

fn rejections(cluster: &Cluster) {
    for &(values, expected) in REJECTED {
        let err = render(cluster, &chart(), &["r", "--set", PROXY, "--set", values]).expect_err(values);
        assert!(err.contains(expected), "{values}: {err}");
    }
    let injector = package().join("charts/redleader-injector");
    for values in ["proxy.enabled=true", "settings.REDLEADER_PEER_ADDRESS=10.0.0.1"] {
        let err = render(cluster, &injector, &["r", "--set=lease.enabled=true", "--set", values]).expect_err(values);
        assert!(err.contains("the redleader chart or the library chart"), "{values}: {err}");
    }
}

fn turning_off(cluster: &Cluster) {
    const NAMESPACE: &str = "chart-proxy-off";
    cluster.namespace(NAMESPACE);
    for (enabled, is_open) in [(true, true), (false, true), (false, false)] {
        let values = format!("{PROXY},replicas=0,networkPolicy.enabled=true,proxy.enabled={enabled}");
        let mut helm = cluster.command("helm");
        helm.args(["upgrade", "--install", "--no-hooks", "-n", NAMESPACE, "--set", &values, "r"]);
        let notes = must_succeed("helm upgrade", helm.arg(chart()).output().expect("helm runs"));
        assert_eq!(notes.contains("--set proxy.enabled=true"), !enabled, "{notes}");
        let path = format!("/apis/networking.k8s.io/v1/namespaces/{NAMESPACE}/networkpolicies/r-redleader");
        let rules = cluster.get(&path).expect("a NetworkPolicy")["spec"]["ingress"].to_string();
        assert_eq!([rules.contains("9080"), rules.contains("9798")], [is_open; 2], "{rules}");
    }
    cluster.kubectl(&["delete", "namespace", NAMESPACE, "--wait=false"]);
}
