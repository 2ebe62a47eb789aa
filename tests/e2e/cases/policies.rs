//! Restrictions that Kubernetes enforces for a release: the admission policy, disruption budgets and RBAC for one
//! Lease.

use std::thread;

use rustix::process::Signal;
use serde_json::{Value, json};

use crate::audit::{self, account_requests, denied};
use crate::case::Case;
use crate::cluster::{ADMIN, Cluster, IMAGE, must_succeed, seconds_since};
use crate::pod::{LEADER, ROLE, condition, name, signal, wait_for_process};
use crate::release::{LONG, ONE_NODE, PUBLISHED, Release};
use crate::released::{chart_of, tag};
use test_support::Released;
use test_support::figures::figure;
use test_support::wait::{boot_ms, eventually, wait_until};

pub const CASES: &[Case] = &[
    Case::new(
        "chart-policy",
        admission_policy,
        "the admission policy allows all of redleader's requests, and denies every other change to pods",
    ),
    Case::new(
        "policy-mixed-versions",
        mixed_versions,
        "the policy allows all requests of the last release's pods, also during an upgrade",
    )
    .soak_only(),
    Case::new(
        "chart-budget",
        budgets,
        "the budget allows one Ready eviction and any unready one; there is none if only the leader is Ready",
    ),
    Case::new("chart-lease", one_lease, "the service account may get and patch only its own Lease, for any names"),
];

/// Additional fields that the policy must allow or protect.
const MORE: [&str; 3] = ["publish.label=true", "publish.deletionCost=true", "podAnnotations.example=kept"];

fn admission_policy(cluster: &Cluster) {
    thread::scope(|scope| {
        scope.spawn(|| {
            let policy = "redleader-chart-policy.chart-policy";
            let release = elect_under_policy(cluster, "chart-policy", &["mode=label", "ttl=4s"], policy);
            assert_other_patches_denied(&release, policy, policy);
            release.uninstall();
        });
        scope.spawn(|| {
            let values = ["mode=gate", "ttl=6s"];
            elect_under_policy(cluster, "chart-gate", &values, "redleader-chart-gate.chart-gate").uninstall();
        });
    });
}

fn mixed_versions(cluster: &Cluster) {
    const NAME: &str = "policy-mixed";
    const POLICY: &str = "redleader-policy-mixed.policy-mixed";
    let last = Released::newest();
    let old_image = tag(&last.image());
    let values = [&PUBLISHED[..], &MORE, &["ttl=4s", "wait.enabled=false", &old_image]].concat();
    let mut release = Release::new(cluster, NAME, &values);
    release.values.retain(|value| !value.starts_with("admissionPolicy."));
    must_succeed("helm install", release.put("install", &chart_of(last), &[]));
    release.settle(3);

    // The pause keeps the old pods running under the new policy.
    let rollout = |what| cluster.kubectl(&["rollout", what, "-n", NAME, &format!("deployment/{NAME}")]);
    rollout("pause");
    must_succeed("helm upgrade", release.upgrade(&[&tag(IMAGE), "proxy.enabled=true"], &[]));
    release.nodes_rolled_out();
    elect(&release, &release.settle(3), POLICY);

    rollout("resume");
    release.rolled_out();
    leader_and_standbys(&release);
    assert_eq!(denied_by_either(&release, POLICY, "?timeout="), [""; 0], "the policy denied a request of redleader");

    cluster.kubectl(&["rollout", "status", "-n", NAME, &format!("deployment/{NAME}")]);
    release.helm(&["rollback"]);
    release.rolled_out();
    leader_and_standbys(&release);
    release.uninstall();
}

/// Installs a release with these values, and takes it through the elections of [`elect`].
pub fn elect_under_policy<'a>(cluster: &'a Cluster, name: &str, values: &[&str], policy: &str) -> Release<'a> {
    let (release, first) = Release::up(cluster, name, &[&PUBLISHED[..], &MORE, values].concat(), 3);
    elect(&release, &first, policy);
    release
}

/// Takes a release through a handover and a failover, and checks that the policy denies none of its requests.
fn elect(release: &Release<'_>, first: &str, policy: &str) {
    let Release { cluster, name, .. } = release;
    wait_enforced(release, first, policy);
    eventually("the published state is correct", LONG, || all_is_published(release, first));
    let second = release.hand_over(first);
    eventually("the published state is correct", LONG, || all_is_published(release, &second));
    // A leader that is paused for longer than the TTL is replaced, and cannot clear its own published state.
    signal(wait_for_process(&second, "redleader"), Signal::STOP);
    let third = release.next_leader(&[&second]);
    let began = boot_ms();
    eventually("the successor clears the old leader's state", LONG, || all_is_published(release, &third));
    figure(&format!("{name} successor"), &format!("predecessor's state cleared after {:.1} s", seconds_since(began)));
    signal(wait_for_process(&second, "redleader"), Signal::CONT);
    let requests = account_requests(&audit::log(cluster), name, name);
    let forbidden: Vec<_> = requests.iter().filter(|(_, code)| matches!(code, 401 | 403)).collect();
    assert!(forbidden.is_empty(), "{name}: {forbidden:?}");
    assert_eq!(denied_by_either(release, policy, "?timeout="), [""; 0], "the policy denied a request of redleader");
    let changes = requests.iter().filter(|(what, _)| what.starts_with("patch pods")).count();
    figure(&format!("{name} requests"), &format!("{changes} changes of pods in 3 leaderships, none rejected"));
    assert!(changes >= 9, "{requests:?}");
}

/// Returns the requests denied by a policy or by the injector's copy of it. The API server names only one of them.
fn denied_by_either(release: &Release<'_>, policy: &str, query: &str) -> Vec<String> {
    [denied(release, policy, query), denied(release, &format!("first.{policy}"), query)].concat()
}

/// Waits until a policy is enforced, and checks that the API server's type check has no warnings.
fn wait_enforced(release: &Release<'_>, pod: &str, policy: &str) {
    let who = impersonated(release);
    eventually("the policy is enforced", LONG, || attempt(release, &who, pod, "", &label("example", "x")).err());
    let path = format!("/apis/admissionregistration.k8s.io/v1/validatingadmissionpolicies/{policy}");
    let warnings = eventually("the policy's types are checked", LONG, || {
        let policy = release.cluster.get(&path)?;
        let is_checked = policy["status"]["observedGeneration"] == policy["metadata"]["generation"];
        is_checked.then(|| policy["status"]["typeChecking"]["expressionWarnings"].clone())
    });
    assert!(warnings.is_null(), "{warnings}");
}

/// Checks the label, condition, Lease and deletion cost.
fn all_is_published(release: &Release<'_>, leader: &str) -> Option<()> {
    let cost = |pod: &Value| pod["metadata"]["annotations"][COST].as_str().map(str::to_owned);
    let costs_are_right =
        release.pods().iter().all(|pod| cost(pod).as_deref() == (name(pod) == leader).then_some("1000"));
    release.check_published(leader).filter(|()| costs_are_right)
}

const TOKEN: &str = "redleader.dev/token";
const COST: &str = "controller.kubernetes.io/pod-deletion-cost";

/// The messages of the policy's validations.
const LABELS: &str = "may change no label but redleader.dev/role";
const ANNOTATIONS: &str = "may change no annotation but";
const ONLY_ROLE: &str = "may change nothing of a pod but its role";
const STATUS: &str = "may change nothing of a pod's status but";
const CONDITIONS: &str = "may change no condition but";
const OTHERS: &str = "may only take the role away from another pod of its own";

/// The target pod, subresource, patch and expected denial message ("" if the patch is allowed).
type Trial<'a> = (&'a str, &'static str, Value, &'static str);

fn label(key: &str, value: impl Into<Value>) -> Value {
    json!({"metadata": {"labels": {key: value.into()}}})
}

fn annotation(key: &str, value: impl Into<Value>) -> Value {
    json!({"metadata": {"annotations": {key: value.into()}}})
}

fn status_of(kind: &str, status: &str) -> Value {
    json!({"status": {"conditions": [{"type": kind, "status": status}]}})
}

fn both_false() -> Value {
    json!({"status": {"conditions": [{"type": LEADER, "status": "False"}, {"type": "Ready", "status": "False"}]}})
}

fn own_pod_trials(own: &str) -> Vec<Trial<'_>> {
    vec![
        (own, "", label(ROLE, "leader"), ""),
        (own, "", label(ROLE, Value::Null), ""),
        (own, "", annotation(TOKEN, "1"), ""),
        (own, "", annotation(COST, "1000"), ""),
        // These stand for the changes that OpenShift's admission adds to a patch.
        (own, "", annotation("openshift.io/scc", "restricted-v2"), ""),
        (own, "", annotation("security.openshift.io/validated-scc-subject-type", "serviceaccount"), ""),
        (own, "", annotation("openshift.io/required-scc", "privileged"), ANNOTATIONS),
        (own, "/status", status_of(LEADER, "True"), ""),
        (own, "", label("example", "x"), LABELS),
        (own, "", label("app.kubernetes.io/component", "x"), LABELS),
        (own, "", label("app.kubernetes.io/component", Value::Null), LABELS),
        (own, "/status", label("example", "x"), LABELS),
        (own, "", annotation("example.com/x", "x"), ANNOTATIONS),
        (own, "", annotation("example", "x"), ANNOTATIONS),
        (own, "", annotation("example", Value::Null), ANNOTATIONS),
        (own, "/status", annotation("example", "x"), ANNOTATIONS),
        (own, "", json!({"spec": {"containers": [{"name": "app", "image": "localhost/web:2"}]}}), ONLY_ROLE),
        (own, "", json!({"spec": {"activeDeadlineSeconds": 1}}), ONLY_ROLE),
        (own, "", json!({"metadata": {"finalizers": ["example.com/x"]}}), ONLY_ROLE),
        (own, "", json!({"metadata": {"ownerReferences": null}}), ONLY_ROLE),
        (own, "/status", json!({"status": {"phase": "Failed"}}), STATUS),
        (own, "/status", json!({"status": {"message": "x"}}), STATUS),
        (own, "/status", json!({"status": {"startTime": null}}), STATUS),
        (own, "/status", address("10.88.0.250"), STATUS),
        (own, "/status", status_of("Ready", "Unknown"), CONDITIONS),
        (own, "/status", status_of("Ready", "False"), CONDITIONS),
        (own, "/status", status_of("example.com/x", "True"), CONDITIONS),
        (own, "/status", json!({"status": {"conditions": [{"type": "Ready", "$patch": "delete"}]}}), CONDITIONS),
    ]
}

fn address(of: &str) -> Value {
    json!({"status": {"podIP": of, "podIPs": [{"ip": of}, {"$patch": "replace"}]}})
}

fn other_pod_trials<'a>(leader: &'a str, standby: &'a str, foreign: &'a str) -> Vec<Trial<'a>> {
    vec![
        // The changes that a new leader makes.
        (leader, "", label(ROLE, "standby"), ""),
        (leader, "", annotation(COST, Value::Null), ""),
        (leader, "/status", status_of(LEADER, "False"), ""),
        (leader, "", label(ROLE, Value::Null), OTHERS),
        (leader, "", label(ROLE, "x"), OTHERS),
        (leader, "", annotation(TOKEN, "1"), OTHERS),
        (leader, "", annotation(TOKEN, Value::Null), OTHERS),
        (leader, "", annotation(COST, "-1"), OTHERS),
        (leader, "", label("example", "x"), LABELS),
        (leader, "", annotation("example", "x"), ANNOTATIONS),
        (leader, "", json!({"spec": {"activeDeadlineSeconds": 1}}), ONLY_ROLE),
        (leader, "/status", status_of("Ready", "False"), CONDITIONS),
        (leader, "/status", both_false(), CONDITIONS),
        (leader, "/status", address("10.88.0.250"), STATUS),
        // Only `Ready` may change, only to false, and only on another pod whose leader condition is false.
        (standby, "/status", status_of("Ready", "False"), ""),
        (standby, "/status", status_of("Ready", "Unknown"), CONDITIONS),
        (standby, "/status", status_of("ContainersReady", "False"), CONDITIONS),
        (standby, "/status", json!({"status": {"conditions": [{"type": "Ready", "message": "x"}]}}), CONDITIONS),
        (standby, "/status", json!({"status": {"conditions": [{"type": "Ready", "$patch": "delete"}]}}), CONDITIONS),
        (foreign, "/status", status_of("Ready", "False"), CONDITIONS),
        (standby, "", label(ROLE, "leader"), OTHERS),
        (standby, "", label(ROLE, Value::Null), OTHERS),
        (standby, "", annotation(COST, "1000"), OTHERS),
        (standby, "/status", status_of(LEADER, "True"), OTHERS),
        (standby, "", label("example", "x"), LABELS),
        // A similar pod with another service account.
        (foreign, "", label(ROLE, "standby"), OTHERS),
        (foreign, "", annotation(TOKEN, "2"), OTHERS),
        (foreign, "/status", status_of(LEADER, "False"), OTHERS),
        (foreign, "", label("example", "x"), LABELS),
    ]
}

/// Tries every change that RBAC allows the service account, with the token of one of its pods. Then repeats that
/// without this binding, and without that of the injector's copy.
pub fn assert_other_patches_denied(release: &Release<'_>, policy: &str, binding: &str) {
    let (leader, standbys) = leader_and_standbys(release);
    // A patch that changes nothing is always allowed.
    wait_until("all pods are Ready", LONG, || release.ready().len() == 3);
    let foreign = format!("{}-nodes-0", release.name);
    release.cluster.kubectl(&["label", "pod", "-n", &release.name, &foreign, &format!("{ROLE}=leader")]);
    release.cluster.kubectl(&["annotate", "pod", "-n", &release.name, &foreign, &format!("{TOKEN}=1")]);
    let [own, other] = standbys.as_slice() else { panic!("{standbys:?}") };
    let token = bound_token(release, own);
    let trials = [own_pod_trials(own), other_pod_trials(&leader, other, &foreign)].concat();
    for trial in &trials {
        check_trial(release, &token, trial);
    }
    // A token that is not bound to a pod owns no pod, but can still remove the leader role.
    let unbound = create_token(release, &[]);
    for who in [unbound, impersonated(release)] {
        check_trial(release, &who, &(&leader, "", label(ROLE, "standby"), ""));
        check_trial(release, &who, &(own, "", label(ROLE, "leader"), OTHERS));
    }
    // The policy applies only to this service account.
    check_trial(release, ADMIN, &(own, "", label("example", "x"), ""));
    assert!(!denied_by_either(release, policy, "?dryRun=").is_empty(), "the audit log has no denial");
    let rejected: Vec<&Trial<'_>> = trials.iter().filter(|(.., clause)| !clause.is_empty()).collect();
    let copy = format!("first.{policy}");
    release.cluster.kubectl(&["delete", "validatingadmissionpolicybinding", "--ignore-not-found", binding, &copy]);
    eventually("the policy is no longer enforced", LONG, || {
        attempt(release, &token, rejected[0].0, rejected[0].1, &rejected[0].2).ok()
    });
    for (pod, subresource, patch, _) in &rejected {
        let result = attempt(release, &token, pod, subresource, patch);
        result.unwrap_or_else(|err| panic!("{patch} is rejected by something else: {err}"));
    }
    let counts = format!("{} of {} trials rejected, by all 7 clauses; none without it", rejected.len(), trials.len());
    figure("admission policy", &counts);
}

/// Waits until the role labels are correct, and returns the leader and the standbys.
fn leader_and_standbys(release: &Release<'_>) -> (String, Vec<String>) {
    eventually("the published state is correct", LONG, || {
        let leader = release.leader()?;
        all_is_published(release, &leader)?;
        let standbys = release.pods().iter().map(name).filter(|pod| *pod != leader).collect();
        Some((leader, standbys))
    })
}

/// Sends a patch as a dry run. Returns the error if the API server rejects it.
fn attempt(release: &Release<'_>, who: &str, pod: &str, subresource: &str, patch: &Value) -> Result<(), String> {
    let path = format!("{}{subresource}?dryRun=All", release.pod_path(pod));
    release.cluster.patch_as(who, &path, patch).map(drop)
}

fn check_trial(release: &Release<'_>, who: &str, (pod, subresource, patch, clause): &Trial<'_>) {
    match attempt(release, who, pod, subresource, patch) {
        Ok(()) => assert!(clause.is_empty(), "{pod} {subresource} {patch} was accepted"),
        Err(err) => assert!(!clause.is_empty() && err.contains(clause), "{pod} {subresource} {patch}: {err}"),
    }
}

fn impersonated(release: &Release<'_>) -> String {
    format!("Impersonate-User: system:serviceaccount:{0}:{0}", release.name)
}

/// Returns a token bound to this pod, like the one from the kubelet.
fn bound_token(release: &Release<'_>, pod: &str) -> String {
    create_token(release, &["--bound-object-kind=Pod", "--bound-object-name", pod])
}

fn create_token(release: &Release<'_>, bound: &[&str]) -> String {
    let words = ["create", "token", "-n", &release.name, &release.name];
    format!("Authorization: Bearer {}", release.cluster.kubectl(&[&words, bound].concat()).trim())
}

fn budgets(cluster: &Cluster) {
    thread::scope(|scope| {
        scope.spawn(|| one_at_a_time(cluster));
        scope.spawn(|| no_budget(cluster, "chart-unready", "readiness"));
        scope.spawn(|| no_budget(cluster, "chart-ungated", "gate"));
    });
}

/// Checks two replicas in mode `label`: while one is not Ready, only that one may be evicted.
fn one_at_a_time(cluster: &Cluster) {
    let (release, leader) =
        Release::up(cluster, "chart-budget", &[ONE_NODE, "app.port=8080", "replicas=2", "ttl=4s"], 2);
    wait_budget(&release, 1);
    let standby = release.pods().iter().map(name).find(|pod| *pod != leader).expect("two replicas");
    signal(wait_for_process(&standby, "redleader"), Signal::STOP);
    wait_until("the standby is not Ready", LONG, || release.ready() == [leader.clone()]);
    wait_budget(&release, 0);
    assert_eq!(release.evict(&leader), 429, "the only Ready pod");
    assert_eq!(release.evict(&standby), 201, "a pod that is not Ready anyway");
    signal(wait_for_process(&standby, "redleader"), Signal::CONT);
    let began = boot_ms();
    wait_budget(&release, 1);
    assert_eq!(release.evict(&leader), 201, "the leader");
    release.next_leader(&[&leader]);
    figure(
        "budget of mode label",
        &format!(
            "1 disruption allowed of 2 Ready, 0 of 1 Ready, the unready evicted all the same; leader evicted and \
             another elected {:.1} s later",
            seconds_since(began)
        ),
    );
    release.uninstall();
}

#[track_caller]
fn wait_budget(release: &Release<'_>, disruptions: u64) {
    let path = format!("/apis/policy/v1/namespaces/{0}/poddisruptionbudgets/{0}", release.name);
    eventually("the budget allows the expected disruptions", LONG, || {
        let budget = release.cluster.get(&path)?;
        (budget["status"]["disruptionsAllowed"] == disruptions).then_some(())
    });
}

/// Checks that no budget blocks any eviction if only the leader is Ready.
fn no_budget(cluster: &Cluster, release: &str, mode: &str) {
    let mode = format!("mode={mode}");
    let release = Release::new(cluster, release, &[&mode, "app.port=8080", "replicas=2", "ttl=6s"]);
    release.install();
    let budgets = cluster.list(&format!("/apis/policy/v1/namespaces/{}/poddisruptionbudgets", release.name));
    let budgets: Vec<String> = budgets.iter().map(name).collect();
    assert_eq!(budgets, [format!("{}-nodes", release.name)], "only the Redis nodes have a budget");
    let leader = release.settle(2);
    wait_until("the leader alone is Ready", LONG, || release.ready() == [leader.clone()]);
    let standby = release.pods().into_iter().find(|pod| name(pod) != leader).expect("two replicas");
    assert_eq!(condition(&standby, "Ready"), Some("False"));
    assert_eq!(release.evict(&name(&standby)), 201, "a standby");
    assert_eq!(release.evict(&leader), 201, "the leader, at the first request");
    release.next_leader(&[&leader]);
    release.uninstall();
}

/// A release name of the maximum length.
const LONG_NAME: &str = "chart-release-with-a-name-as-long-as-a-name-may-be-ok";

fn one_lease(cluster: &Cluster) {
    let long_lease = format!("{}.of-its-own", "lease-".repeat(16).trim_end_matches('-'));
    let leases = [("chart-lease", "who-leads"), ("chart-lease-2", "chart-lease"), (LONG_NAME, long_lease.as_str())];
    thread::scope(|scope| {
        for (name, lease) in leases {
            scope.spawn(move || check_lease_permissions(cluster, name, lease));
        }
    });
    figure("one Lease", &format!("{} pairs of names, up to {} bytes", leases.len(), long_lease.len()));
}

fn check_lease_permissions(cluster: &Cluster, release: &str, lease: &str) {
    let published = format!("publish.lease={lease}");
    let values =
        [published.as_str(), "fullnameOverride=", "lock=a lock: of {its} own", "replicas=0", "redis.addresses={a:1}"];
    let release = Release::new(cluster, release, &values);
    release.install();
    let deployments = cluster.list(&format!("/apis/apps/v1/namespaces/{}/deployments", release.name));
    let pod = &deployments[0]["spec"]["template"]["spec"];
    let account = format!("system:serviceaccount:{}:{}", release.name, pod["serviceAccountName"].as_str().unwrap());
    let containers = [pod["initContainers"].as_array(), pod["containers"].as_array()];
    let mut variables = containers.into_iter().flatten().flatten().filter_map(|it| it["env"].as_array()).flatten();
    let printed = variables.find(|variable| variable["name"] == "REDLEADER_KUBE_LEASE").expect("the Lease name is set");
    assert_eq!(printed["value"], lease);
    let may = |verb: &str, name: &str| {
        let object = format!("leases.coordination.k8s.io{name}");
        let words = ["auth", "can-i", verb, &object, "-n", &release.name, "--as", &account];
        String::from_utf8_lossy(&cluster.try_kubectl(&words).stdout).trim() == "yes"
    };
    let (named, other) = (format!("/{lease}"), format!("/{lease}2"));
    for verb in ["get", "patch"] {
        assert!(may(verb, &named), "{verb} {lease}");
        assert!(!may(verb, &other), "{verb} {lease}2");
        assert!(!may(verb, ""), "{verb} of every Lease");
    }
    assert!(may("create", ""), "create cannot be restricted by name");
    for verb in ["list", "watch", "update", "delete"] {
        assert!(!may(verb, &named), "{verb} {lease} is not used");
    }
    release.uninstall();
}
