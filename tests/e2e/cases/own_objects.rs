//! Checks that both charts find the namespace's Services and NetworkPolicies. No case starts a pod.
//!
//! tests/chart/other_objects.rs has the rules by which they check these objects.

use std::path::Path;
use std::process::Output;

use serde_json::{Value, json};

use crate::case::{Case, Stage, in_parallel};
use crate::cluster::{Cluster, fails_with, must_succeed, package};
use test_support::example_chart;

pub const CASES: &[Case] = &[
    Case::new(
        "own-objects",
        own_objects,
        "Helm rejects a Service that bypasses the proxy, and a NetworkPolicy that blocks it",
    ),
    // Istio's API makes every other install with the proxy need a permission for it.
    Case::new("own-istio-policies", istio_policies, "Helm rejects an Istio policy that clients would bypass")
        .in_stage(Stage::Idle),
];

const DRY_RUN: &str = "--dry-run=server";
const AS_CI: &str = "--kube-as-user=ci";

/// A release without pods, whose app has the port 8080.
struct Subject<'a> {
    cluster: &'a Cluster,
    namespace: &'a str,
    chart: &'a Path,
    values: &'a str,
    /// The prefix of redleader's values.
    prefix: &'a str,
    port_name: &'a str,
    /// The values with which the proxy takes the port 8080.
    takes_number: &'a str,
}

fn own_objects(cluster: &Cluster) {
    let main = package().join("charts/redleader");
    let example = example_chart();
    let subjects = [
        Subject::with_main_chart(cluster, "own-objects-main", &main),
        Subject {
            cluster,
            namespace: "own-objects-library",
            chart: example.path(),
            values: "replicaCount=0",
            prefix: "redleader.",
            port_name: "http",
            takes_number: "redleader.proxy.port=8080,service.port=8081",
        },
    ];

    in_parallel(&subjects, |subject| {
        cluster.namespace(subject.namespace);
        subject.checks_services();
        subject.checks_policies();
        subject.names_the_missing_permission();
        cluster.kubectl(&["delete", "namespace", subject.namespace, "--wait=false"]);
    });
}

/// No Istio runs here, so this case has only the names of its API.
fn istio_policies(cluster: &Cluster) {
    const KINDS: [(&str, &str); 2] =
        [("AuthorizationPolicy", "authorizationpolicies"), ("PeerAuthentication", "peerauthentications")];
    let definition = |plural: &str| format!("{plural}.security.istio.io");
    for (kind, plural) in KINDS {
        let schema = json!({"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": true}});
        let spec = json!({
            "group": "security.istio.io", "scope": "Namespaced", "names": {"kind": kind, "plural": plural},
            "versions": [{"name": "v1beta1", "served": true, "storage": true, "schema": schema}],
        });
        let object = json!({
            "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
            "metadata": {"name": definition(plural)}, "spec": spec,
        });
        cluster.apply(&object.to_string());
        cluster.kubectl(&["wait", "--for=condition=Established", "crd", &definition(plural)]);
    }

    let main = package().join("charts/redleader");
    let subject = Subject::with_main_chart(cluster, "own-istio-policies", &main);
    cluster.namespace(subject.namespace);
    let deny = |ports: &[&str]| {
        let spec = json!({"action": "DENY", "rules": [{"to": [{"operation": {"ports": ports}}]}]});
        subject.apply("security.istio.io/v1beta1", "AuthorizationPolicy", &spec);
    };
    deny(&["8080"]);
    fails_with(&subject.helm(&[DRY_RUN]), &["AuthorizationPolicy mine", "add 9080 alongside 8080"]);
    deny(&["8080", "9080", "9798"]);
    must_succeed("an install with all three ports", subject.helm(&[DRY_RUN]));

    let opt_out = "proxy.checkIstioPolicies=false";
    subject.let_ci_list("secrets,services,pods,deployments,statefulsets,networkpolicies,resourcequotas,limitranges");
    fails_with(&subject.helm(&[DRY_RUN, AS_CI]), &["forbidden", opt_out]);
    let output = subject.helm(&[DRY_RUN, AS_CI, "--set", opt_out]);
    assert!(!String::from_utf8_lossy(&output.stderr).contains("security.istio.io"), "{output:?}");

    for (_, plural) in KINDS {
        cluster.kubectl(&["delete", "crd", &definition(plural)]);
    }
    cluster.kubectl(&["delete", "namespace", subject.namespace, "--wait=false"]);
}

impl<'a> Subject<'a> {
    fn with_main_chart(cluster: &'a Cluster, namespace: &'a str, chart: &'a Path) -> Self {
        Self {
            cluster,
            namespace,
            chart,
            values: "replicas=0,app.image=example/app:1,app.port=8080,redis.addresses={a},wait.enabled=false",
            prefix: "",
            port_name: "app",
            takes_number: "proxy.port=8080,app.port=8081",
        }
    }

    /// Installs or upgrades the release with the proxy.
    fn helm(&self, flags: &[&str]) -> Output {
        let prefix = self.prefix;
        let choices = format!("{prefix}proxy.enabled=true,{prefix}admissionPolicy.enabled=false");

        let mut helm = self.cluster.command("helm");
        helm.args(["upgrade", "--install", "--no-hooks", "--disable-openapi-validation", "-n", self.namespace]);
        helm.args(["--set", self.values, "--set", &choices, "--set", "podLabels.tier=web"]);
        helm.args(flags).arg("r").arg(self.chart).output().expect("helm runs")
    }

    fn apply(&self, api_version: &str, kind: &str, spec: &Value) {
        let metadata = json!({"name": "mine", "namespace": self.namespace});
        let object = json!({"apiVersion": api_version, "kind": kind, "metadata": metadata, "spec": spec});
        self.cluster.apply(&object.to_string());
    }

    fn checks_services(&self) {
        // The API server fills in the target and the protocol.
        self.apply("v1", "Service", &json!({"selector": {"tier": "web"}, "ports": [{"port": 8080}]}));
        fails_with(&self.helm(&[]), &["Service mine has targetPort 8080", "proxy.port=8080"]);
        assert_eq!(self.cluster.list(&format!("/api/v1/namespaces/{}/services", self.namespace)).len(), 1);
        must_succeed("an install with proxy.port", self.helm(&[DRY_RUN, "--set", self.takes_number]));

        let ports = json!([{"port": 8080, "targetPort": self.port_name}]);
        self.apply("v1", "Service", &json!({"selector": {"tier": "web"}, "ports": ports}));
        must_succeed("an install with the port's name", self.helm(&[]));
    }

    fn checks_policies(&self) {
        let apply = |ports: Value| {
            let spec = json!({"podSelector": {}, "ingress": [{"ports": ports}]});
            self.apply("networking.k8s.io/v1", "NetworkPolicy", &spec);
        };

        apply(json!([{"port": self.port_name}, {"port": 9798}]));
        must_succeed("an upgrade with the port's name", self.helm(&[DRY_RUN]));

        apply(json!([{"port": 8080}]));
        fails_with(&self.helm(&[]), &["NetworkPolicy mine admits clients to port 8080", "proxy.port=8080"]);

        // The same policy is exempt as a part of the release.
        let namespace = format!("meta.helm.sh/release-namespace={}", self.namespace);
        let annotate = ["annotate", "-n", self.namespace, "networkpolicy", "mine"];
        self.cluster.kubectl(&[&annotate[..], &["meta.helm.sh/release-name=r", &namespace]].concat());
        must_succeed("an upgrade with the release's policy", self.helm(&[DRY_RUN]));
    }

    fn let_ci_list(&self, resources: &str) {
        let resources = format!("--resource={resources}");
        self.cluster.kubectl(&["create", "role", "-n", self.namespace, "ci", "--verb=get,list", &resources]);
        self.cluster.kubectl(&["create", "rolebinding", "-n", self.namespace, "ci", "--role=ci", "--user=ci"]);
    }

    fn names_the_missing_permission(&self) {
        self.let_ci_list("secrets,services,pods,deployments,statefulsets");
        let output = self.helm(&[DRY_RUN, AS_CI]);
        fails_with(&output, &["proxy.enabled needs the permission to list Services and NetworkPolicies"]);
    }
}
