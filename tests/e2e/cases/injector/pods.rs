//! Checks the injector's pod mutations with server-side dry runs.

use serde_json::{Value, json};

use super::installed::{ACCOUNT, create_account};
use crate::cases::component::template;
use crate::cluster::Cluster;
use crate::release::{LONG, Release};
use test_support::wait::{eventually, wait_until};

/// Returns a pod with an optional inject label and these annotations.
pub fn pod(lock: Option<&str>, annotations: &Value) -> Value {
    let labels = lock.map(|lock| json!({"redleader.dev/inject": lock}));
    json!({
        "apiVersion": "v1", "kind": "Pod",
        "metadata": {"name": "one", "labels": labels, "annotations": annotations},
        "spec": template(ACCOUNT)["spec"],
    })
}

/// Returns the pod as the API server admits it, or the error.
fn created(cluster: &Cluster, namespace: &str, pod: &Value) -> Result<Value, String> {
    let path = format!("/api/v1/namespaces/{namespace}/pods?dryRun=All");
    let (status, body) = cluster.request("POST", &path, &pod.to_string()).expect("the API server answers");
    if status == 201 { Ok(serde_json::from_str(&body).expect("a pod")) } else { Err(body) }
}

/// Returns the admitted pod's init containers, or the error.
pub fn admitted(cluster: &Cluster, namespace: &str, pod: &Value) -> Result<Value, String> {
    Ok(created(cluster, namespace, pod)?["spec"]["initContainers"].clone())
}

/// Returns the value of a sidecar's environment variable, which must occur exactly once.
pub fn variable<'a>(containers: &'a Value, name: &str) -> &'a str {
    let variables = containers[0]["env"].as_array().expect("the sidecar has an environment").iter();
    let found: Vec<&Value> = variables.filter(|variable| variable["name"] == name).collect();
    let [one] = found.as_slice() else { panic!("{name}: {found:?}") };
    one["value"].as_str().expect("a value")
}

/// Checks the effects of labels and annotations on the sidecar.
pub fn sidecars(release: &Release<'_>) {
    let own = release.name.as_str();
    assert_eq!(admitted(release.cluster, own, &pod(None, &json!({}))), Ok(Value::Null), "a pod without the label");
    for (lock, annotations, name, value) in [
        ("007", json!({}), "REDLEADER_LOCK", "redleader:limits/007"),
        (
            "x",
            json!({"redleader.dev/REDLEADER_LOCK": "a \"lock\": of {its} own'"}),
            "REDLEADER_LOCK",
            "a \"lock\": of {its} own'",
        ),
        ("x", json!({"redleader.dev/REDLEADER_TTL": "7s"}), "REDLEADER_TTL", "7s"),
        ("x", json!({"redleader.dev/REDLEADER_APP_GRACE": "2m"}), "REDLEADER_APP_GRACE", "2m"),
        ("x", json!({}), "REDLEADER_APP_DETECT", "on"),
        ("x", json!({"redleader.dev/mode": "readiness"}), "REDLEADER_APP_DETECT", "8080"),
        ("x", json!({"redleader.dev/mode": "all"}), "REDLEADER_APP_DETECT", "8080"),
        ("x", json!({"redleader.dev/mode": "all"}), "REDLEADER_HANDOVER_DELAY", "0s"),
        ("true-north", json!({}), "REDLEADER_LOCK", "redleader:limits/true-north"),
        ("x", json!({"redleader.dev/REDLEADER_APP_DETECT": "off"}), "REDLEADER_APP_DETECT", "off"),
        ("x", json!({}), "REDLEADER_HANDOVER_DELAY", "1500ms"),
        ("x", json!({"redleader.dev/mode": "readiness"}), "REDLEADER_HANDOVER_DELAY", "3s"),
    ] {
        let containers = admitted(release.cluster, own, &pod(Some(lock), &annotations)).expect("the pod is admitted");
        assert_eq!(variable(&containers, name), value, "{annotations}");
    }
    let mut first_port = pod(Some("x"), &json!({"redleader.dev/mode": "readiness"}));
    first_port["spec"]["containers"][0]["ports"][0]["containerPort"] = 1.into();
    let containers = admitted(release.cluster, own, &first_port).expect("the pod is admitted");
    assert_eq!(variable(&containers, "REDLEADER_APP_DETECT"), "1,", "a bare 1 is ambiguous");
    let moved = json!({"redleader.dev/REDLEADER_LISTEN": ":9898"});
    let moved = admitted(release.cluster, own, &pod(Some("x"), &moved)).expect("the pod is admitted");
    assert_eq!(moved[0]["ports"][0]["containerPort"], 9898, "{moved}");
    for (namespace, lock, annotations, expected) in [
        (own, "", json!({}), "it names the lock"),
        (own, "true", json!({}), "use the name of the app"),
        (own, "false", json!({}), "use the name of the app"),
        (own, "Enabled", json!({"redleader.dev/mode": "all"}), "use the name of the app"),
        (
            own,
            "x",
            json!({"redleader.dev/mode": "gate"}),
            "set the annotation redleader.dev/mode to all, label or readiness",
        ),
        (own, "x", json!({"redleader.dev/REDLEADER_LISTEN": "off"}), "REDLEADER_LISTEN has no port"),
        (own, "x", json!({"redleader.dev/REDLEADER_LOCK": "a/$(POD_NAME)"}), "another lock in each pod"),
        (own, "x", json!({"redleader.dev/memory": "64 MB"}), "take quantities"),
        ("default", "x", json!({}), "add it to the value serviceAccounts.default"),
    ] {
        let report =
            admitted(release.cluster, namespace, &pod(Some(lock), &annotations)).expect_err("the pod is rejected");
        assert!(report.contains(expected), "{report}");
    }
    let mut short_grace = pod(Some("x"), &json!({}));
    short_grace["spec"]["terminationGracePeriodSeconds"] = 5.into();
    let short_grace = created(release.cluster, own, &short_grace).expect("the pod is admitted");
    assert_eq!(short_grace["spec"]["terminationGracePeriodSeconds"], 24, "the grace period covers the shutdown");
    assert_eq!(short_grace["spec"]["imagePullSecrets"], json!([{"name": "registry"}]));
    let unready = pod(Some("x"), &json!({"redleader.dev/mode": "readiness"}));
    assert!(admitted(release.cluster, "default", &unready).is_ok(), "mode readiness needs no RBAC");

    let plain = pod(Some("x"), &json!({"redleader.dev/mode": "all"}));
    let plain = admitted(release.cluster, "default", &plain).expect("mode all needs no RBAC");
    assert!(plain[0]["readinessProbe"].is_null(), "{plain}");
    assert!(!plain.to_string().contains("REDLEADER_KUBE_") && !plain.to_string().contains("redleader-token"));

    let mut shared = pod(Some("x"), &json!({}));
    shared["spec"]["serviceAccountName"] = "default".into();
    rejected(release.cluster, own, &shared, "give the pod its own account");
}

/// Checks the injector's column of the table "What your pod has to allow".
pub fn adaptations(cluster: &Cluster) {
    let namespace = "limits-adapted";
    cluster.kubectl(&["create", "namespace", namespace]);
    create_account(cluster, namespace);
    let plain = pod(Some("x"), &json!({"redleader.dev/mode": "readiness"}));
    let accepted = |pod: &Value| eventually("the pod is admitted", LONG, || created(cluster, namespace, pod).ok());
    let sidecar = |pod: &Value| accepted(pod)["spec"]["initContainers"][0].clone();
    let usual = json!({"requests": {"cpu": "10m", "memory": "16Mi"}, "limits": {"memory": "32Mi"}});
    assert_eq!(sidecar(&plain)["resources"], usual);

    let limits = json!({"limits": {"cpu": "1", "memory": "64Mi"}});
    let mut guaranteed = plain.clone();
    guaranteed["spec"]["containers"][0]["resources"] = limits.clone();
    assert_eq!(accepted(&guaranteed)["status"]["qosClass"], "Guaranteed");
    let mut shared = guaranteed.clone();
    shared["spec"]["resources"] = limits;
    assert_eq!(sidecar(&shared)["resources"], json!({}));

    let mut on_host = plain.clone();
    on_host["spec"]["hostNetwork"] = true.into();
    on_host["metadata"]["annotations"]["redleader.dev/REDLEADER_LISTEN"] = ":9898".into();
    assert_eq!(sidecar(&on_host)["ports"][0]["hostPort"], 9898, "the scheduler knows the port");

    // The annotation simulates OpenShift, which is not available here.
    assert_eq!(sidecar(&plain)["securityContext"]["runAsUser"], 65532);
    cluster.kubectl(&["annotate", "namespace", namespace, "openshift.io/sa.scc.uid-range=1000650000/10000"]);
    wait_until("no user id", LONG, || sidecar(&plain)["securityContext"]["runAsUser"].is_null());

    cluster.kubectl(&["create", "quota", "-n", namespace, "limits", "--hard=limits.cpu=4,limits.memory=1Gi"]);
    rejected(cluster, namespace, &plain, "must specify limits.cpu");
    accepted(&guaranteed);
    let range = json!({
        "apiVersion": "v1", "kind": "LimitRange", "metadata": {"name": "range", "namespace": namespace},
        "spec": {"limits": [{"type": "Container", "min": {"memory": "64Mi"}, "maxLimitRequestRatio": {"cpu": "2"}}]},
    });
    cluster.apply(&range.to_string());
    rejected(cluster, namespace, &guaranteed, "minimum memory usage");
    guaranteed["metadata"]["annotations"]["redleader.dev/memory"] = "64Mi".into();
    assert_eq!(accepted(&guaranteed)["status"]["qosClass"], "Guaranteed");
    cluster.kubectl(&["delete", "namespace", namespace, "--wait=false"]);
}

/// Checks that a label added by another policy triggers injection, in a namespace that the injector lists.
pub fn labelled_by_a_policy(cluster: &Cluster, namespace: &str) {
    let head = "apiVersion: admissionregistration.k8s.io/v1\nmetadata: {name: then-label}";
    cluster.apply(&format!(
        r#"{head}
kind: MutatingAdmissionPolicy
spec:
  reinvocationPolicy: Never
  matchConstraints:
    objectSelector: {{matchLabels: {{team: late}}}}
    resourceRules: [{{apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods]}}]
  mutations:
    - patchType: JSONPatch
      jsonPatch: {{expression: "[JSONPatch{{op: 'add', path: '/metadata/labels/redleader.dev~1inject', value: 'x'}}]"}}
---
{head}
kind: MutatingAdmissionPolicyBinding
spec: {{policyName: then-label}}"#
    ));
    let mut late = pod(None, &json!({}));
    late["metadata"]["labels"] = json!({"team": "late"});
    eventually("the pod gets a sidecar", LONG, || admitted(cluster, namespace, &late).ok().filter(Value::is_array));
    // Policies run in any order, and the error message depends on the order.
    rejected(cluster, "default", &late, "the chart redleader-injector");
    cluster.kubectl(&["delete", "mutatingadmissionpolicybinding,mutatingadmissionpolicy", "then-label"]);
}

/// Waits until a pod is rejected with this message. Admission picks up changes with a short delay.
#[track_caller]
pub fn rejected(cluster: &Cluster, namespace: &str, pod: &Value, expected: &str) {
    eventually("the pod is rejected", LONG, || {
        created(cluster, namespace, pod).err().filter(|report| report.contains(expected))
    });
}
