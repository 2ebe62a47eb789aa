//! Installs, upgrades and uninstalls of the injector, while a workload runs.

use std::panic::resume_unwind;
use std::thread;
use std::time::Duration;

use serde_json::json;

use super::installed::{ACCOUNT, INJECTOR, addresses, chart, clean, injects, install, put};
use super::pods::{admitted, pod, rejected, variable};
use crate::cases::component::template;
use crate::cluster::{Cluster, fails_with, must_succeed};
use crate::foreign::uninstall;
use crate::pod::{name, role};
use crate::release::{LONG, Release};
use crate::released::tag;
use crate::workload::Workload;
use test_support::Released;
use test_support::figures::figure;
use test_support::scale;
use test_support::wait::{eventually, let_time_pass, wait_until};

/// Runs a check repeatedly during `work`, and once more afterwards. Returns the number of checks.
fn during(work: impl FnOnce() + Send, sample: impl Fn()) -> usize {
    thread::scope(|scope| {
        let (work, mut samples) = (scope.spawn(work), 1);
        while !work.is_finished() {
            sample();
            samples += 1;
            let_time_pass("sampling interval", Duration::from_millis(scale().pick(150, 10)));
        }
        work.join().unwrap_or_else(|err| resume_unwind(err));
        sample();
        samples
    })
}

/// Asserts that the pods' service account cannot relabel a Redis pod during `work`.
pub fn assert_patches_denied(release: &Release<'_>, what: &str, work: impl FnOnce() + Send) {
    let who = format!("Impersonate-User: system:serviceaccount:{}:{ACCOUNT}", release.name);
    let path = format!("{}?dryRun=All", release.pod_path(&format!("{}-nodes-0", release.name)));
    let samples = during(work, || {
        let report = release.cluster.patch_as(&who, &path, &json!({"metadata": {"labels": {"example": "x"}}}));
        let report = report.expect_err("the patch is denied");
        assert!(report.contains("cannot patch") || report.contains("redleader's account may"), "{report}");
    });
    figure(&format!("injector {what}"), &format!("{samples} patches of another pod, all rejected"));
}

/// Upgrades to this checkout's chart with this many Redis nodes. Every new pod must get a sidecar in the meantime.
fn upgrade(release: &Release<'_>, nodes: u8, flags: &[&str]) {
    let addresses = addresses(release, nodes);
    let work = || {
        must_succeed("upgrade", put(release, ["upgrade", INJECTOR], &chart(), &[flags, &[&addresses]].concat()));
        injects(release, |it| {
            it.to_string().contains("REDLEADER_APP_DETECT")
                && variable(it, "REDLEADER_REDIS").split(',').count() == usize::from(nodes)
        });
    };
    let samples = during(work, || {
        let containers = admitted(release.cluster, &release.name, &pod(Some("x"), &json!({})));
        assert!(containers.expect("no pod is rejected").is_array());
    });
    figure(&format!("injector upgrade to {nodes} nodes"), &format!("{samples} new pods, each with a sidecar"));
}

/// Installs the chart as a user who may only create Roles.
pub fn failed_install(release: &Release<'_>) {
    let cluster = release.cluster;
    for words in [
        "create clusterrole limits --verb=get,list --resource=*.admissionregistration.k8s.io",
        "create clusterrolebinding limits --clusterrole=limits --user=tenant",
        "create rolebinding tenant -n limits --clusterrole=cluster-admin --user=tenant",
    ] {
        cluster.kubectl(&words.split(' ').collect::<Vec<_>>());
    }
    let bindings = || cluster.list("/apis/rbac.authorization.k8s.io/v1/namespaces/limits/rolebindings").len();
    let before = bindings();

    let output = put(release, ["install", INJECTOR], &chart(), &["--kube-as-user=tenant"]);
    fails_with(&output, &["is forbidden"]);
    assert_eq!(bindings(), before, "a failed install left a RoleBinding");
    uninstall(cluster, INJECTOR, &release.name);
}

/// Creates an unrelated policy that takes its parameters from a ConfigMap.
pub fn foreign_policy(cluster: &Cluster) {
    let head = "apiVersion: admissionregistration.k8s.io/v1\nmetadata: {name: foreign}";
    cluster.apply(&format!(
        r#"{head}
kind: ValidatingAdmissionPolicy
spec:
  paramKind: {{apiVersion: v1, kind: ConfigMap}}
  matchConstraints:
    objectSelector: {{matchLabels: {{redleader.dev/inject: foreign}}}}
    resourceRules: [{{apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods]}}]
  validations: [{{expression: "false", message: not here}}]
---
{head}
kind: ValidatingAdmissionPolicyBinding
spec: {{policyName: foreign, validationActions: [Deny], paramRef: {{selector: {{}}, parameterNotFoundAction: Deny}}}}"#
    ));
    rejected(cluster, "default", &pod(Some("foreign"), &json!({})), "not here");
}

/// Starts a workload with a numeric lock name.
pub fn start_workload(release: &Release<'_>) {
    let deployment = json!({
        "apiVersion": "apps/v1", "kind": "Deployment",
        "metadata": {"name": "seven", "namespace": release.name, "labels": {"app": "seven"}},
        "spec": {
            "replicas": 2, "selector": {"matchLabels": {"app": "seven"}},
            "template": {"metadata": {"labels": {"app": "seven", "redleader.dev/inject": "007"}}, "spec": template(ACCOUNT)["spec"]},
        },
    });
    release.cluster.apply(&deployment.to_string());
}

/// Replaces the leader with a pod that has the new settings, alongside one that has the old settings.
fn replace_leader(workload: &Workload<'_>) {
    assert_eq!(workload.release.evict(&workload.settle(2)), 201);
    wait_labelled(workload, &workload.settle(2));
}

#[track_caller]
fn wait_labelled(workload: &Workload<'_>, leader: &str) {
    wait_until("only the leader has the label", LONG, || {
        let leaders = workload.pods().into_iter().filter(|pod| role(pod) == Some("leader"));
        leaders.map(|pod| name(&pod)).collect::<Vec<_>>() == [leader]
    });
}

/// Checks that new pods still get the current node list after the unrelated policy is deleted.
pub fn other_nodes(workload: &Workload<'_>) {
    let (release, cluster) = (workload.release, workload.release.cluster);
    cluster.kubectl(&["delete", "validatingadmissionpolicybinding,validatingadmissionpolicy", "foreign"]);
    eventually("the policy is no longer enforced", LONG, || {
        admitted(cluster, &release.name, &pod(Some("foreign"), &json!({}))).ok()
    });
    upgrade(release, 2, &[]);
    replace_leader(workload);
}

/// Uninstalls the injector, and reinstalls it under another name.
pub fn uninstall_and_reinstall(workload: &Workload<'_>) {
    let (release, cluster) = (workload.release, workload.release.cluster);
    let first = workload.settle(2);
    let token = release.leader_json(&first).expect("the leader reports its state")["token"].clone();
    uninstall(cluster, INJECTOR, &release.name);
    let advice = "install the chart redleader-injector";
    rejected(cluster, &release.name, &pod(Some("x"), &json!({})), advice);
    cluster.kubectl(&["scale", "-n", &release.name, "deployment/seven", "--replicas=3"]);
    for (owner, word) in [("deployment", "ReplicaFailure"), ("replicaset", advice)] {
        wait_until("the owner reports the reason", LONG, || {
            cluster.kubectl(&["describe", owner, "-n", &release.name, "-l", "app=seven"]).contains(word)
        });
    }
    assert_eq!(workload.pods().len(), 2, "no pod without a sidecar");
    cluster.kubectl(&["scale", "-n", &release.name, "deployment/seven", "--replicas=2"]);
    let report = release.leader_json(&first).expect("the pod answers");
    assert!(report["leading"] == true && report["token"] == token, "leadership changed: {report}");
    wait_labelled(workload, &workload.hand_over(&first));
    figure("injector removed", "running pods keep leading and hand over; new ones are rejected");

    let output = put(release, ["install", INJECTOR], &chart(), &["--set=redis.addresses={a,b,c}"]);
    let report = String::from_utf8_lossy(&output.stderr);
    assert!(report.contains("the list of nodes changes by 5"), "{report}");
    install(release, &chart(), &[]);
    injects(release, |it| variable(it, "REDLEADER_REDIS").contains("node-2"));
    uninstall(cluster, INJECTOR, &release.name);
    must_succeed("another name", put(release, ["install", "another"], &chart(), &["--take-ownership"]));
    uninstall(cluster, "another", &release.name);
    clean(cluster);
}

/// Upgrades from the last release to this one and back, with pods of both running together.
pub fn from_the_last_release(workload: &Workload<'_>) {
    let (release, cluster) = (workload.release, workload.release.cluster);
    let Some(source) = Released::newest().sources() else {
        return println!("not run: the injector of the last release");
    };
    // The API server has stopped watching ConfigMaps, so in this namespace the old release would get a stale one.
    let place = ["-n", "limits-last"];
    let flags = [&place[..], &["--create-namespace", "--set"]].concat();
    install(
        release,
        &source.join("charts").join(INJECTOR),
        &[&flags[..], &[&tag(&Released::newest().image())]].concat(),
    );
    replace_leader(workload);
    assert_patches_denied(release, "from the last release and back", || {
        upgrade(release, 3, &place);
        replace_leader(workload);
        must_succeed(
            "rollback",
            cluster.command("helm").args(["rollback", INJECTOR]).args(place).output().expect("helm runs"),
        );
        injects(release, |it| it[0]["image"] == Released::newest().image());
        replace_leader(workload);
    });
    uninstall(cluster, INJECTOR, place[1]);
    clean(cluster);
}
