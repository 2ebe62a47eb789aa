//! The redleader-injector chart, which adds the sidecar to the pods of unmodified charts.

mod changes;
mod installed;
mod pods;

use std::thread;

use serde_json::{Value, json};

use self::installed::{ACCOUNT, INJECTOR, chart, clean, create_account, documented, injects, install, put};
use crate::bench::{Bench, remove};
use crate::caller::call;
use crate::case::{Case, Stage, reduced_in_ci};
use crate::cases::component::access::{assert_restricted, has_permissions};
use crate::cases::{component, policies};
use crate::cluster::{Cluster, cache, fails_with, feed, must_succeed};
use crate::foreign::{APP, VALUES, created, helm, uninstall};
use crate::node::{ask, send_command};
use crate::release::{LONG, Release, dry_run, render};
use crate::witness::Witness;
use crate::workload::Workload;
use test_support::Account;
use test_support::wait::{eventually, wait_until};
use test_support::{Scale, scale};

pub const CASES: &[Case] = &[
    Case::new(
        "injector-app",
        unmodified_chart,
        "a `helm create` chart elects in mode all, and in mode label through handover, crash, rollout and uninstall",
    ),
    Case::new(
        "injector-limits",
        limits,
        "a pod gets a fitting sidecar or is rejected; upgrades cause no second leader or unrestricted permission",
    )
    .in_stage(Stage::Admission),
];

fn unmodified_chart(cluster: &Cluster) {
    let bench = Bench::new(cluster, "injector", &["nodes.count=3"]);
    let release = &bench.release;
    release.wait_until_nodes_listen(3);
    let (nodes, password) = (release.node_addresses(), release.password());
    let user = documented("ACL SETUSER").replace("shop", &release.name).replace("PASSWORD", &password);
    nodes.iter().for_each(|node| send_command(node, &password, &user));
    create_account(cluster, "default");
    create_account(cluster, &release.name);
    let settings = "--set=mode=all,redis.username=redleader-$(POD_NAMESPACE)";
    install(release, &chart(), &[settings, "--set=serviceAccounts=null"]);
    injects(release, |it| pods::variable(it, "REDLEADER_REDIS_USERNAME").starts_with("redleader-"));

    let app_chart = created(cluster, &release.name);
    let mut values = VALUES.map(str::to_owned).to_vec();
    values.push("podLabels.redleader\\.dev/inject=my-app".into());
    let mut witness = Witness::start(cluster, &release.name, "redleader");
    must_succeed("install", helm(cluster, "install", APP, &app_chart, &release.name, &values));
    let web = Workload { release, selector: "redleader.dev%2Finject%3Dmy-app" };
    component::assert_plain_election(&web, 3);
    assert!(!has_permissions(release, APP), "mode all grants nothing");

    // These are the README's steps for routing to the leader.
    let accounts = format!("--set=serviceAccounts.{}={{{APP}}}", release.name);
    must_succeed("upgrade", put(release, ["upgrade", INJECTOR], &chart(), &[settings, &accounts]));
    assert_restricted(release, APP, "redleader-roles");
    values.push("podAnnotations.redleader\\.dev/mode=label".into());
    must_succeed("upgrade", helm(cluster, "upgrade", APP, &app_chart, &release.name, &values));
    cluster.kubectl(&["rollout", "status", "-n", &release.name, "deployment/my-app", "--timeout=120s"]);
    cluster.kubectl(&["label", "service", "-n", &release.name, APP, "redleader.dev/route=leader"]);
    let service = release.service_named(APP);
    let leader = web.settle(3);
    // Until kube-proxy has the new selector, every pod answers, so one answer of the leader would prove nothing.
    wait_until("the Service reaches only the leader", LONG, || {
        (0..30).all(|_| call(&service).as_ref() == Some(&leader))
    });

    web.run_lifecycle(&service, &mut witness, || {
        values.push("image.tag=2".into());
        must_succeed("upgrade", helm(cluster, "upgrade", APP, &app_chart, &release.name, &values));
    });
    uninstall(cluster, APP, &release.name);
    web.gone();
    witness.finish().assert_clean("injected sidecars by their logs");
    assert_eq!(ask(&nodes[0], &password, "ACL LOG").trim(), "", "the ACL user lacks a permission");
    let report = ask(&nodes[0], &password, &format!("AUTH redleader-injector {password}\nGET redleader:shop/my-app"));
    assert!(report.contains("NOPERM"), "another namespace's lock is readable: {report}");
    on_leases(release);
    uninstall(cluster, INJECTOR, &release.name);
    clean(cluster);
    bench.remove();
}

/// Switches the injector to Leases. A pod must lead once its service account has the documented Role.
fn on_leases(release: &Release<'_>) {
    let (cluster, namespace) = (release.cluster, release.name.as_str());
    let values = "--set=lease.enabled=true,redis.addresses=null,redis.existingSecret=,ttl=11s";
    let upgrade = |flags: &[&str]| put(release, ["upgrade", INJECTOR], &chart(), &[&[values], flags].concat());
    fails_with(&upgrade(&[]), &["moves between Redis nodes and a Lease"]);
    must_succeed("upgrade", upgrade(&["--set=allReplicasStopped=true"]));
    let labelled = |lock| pods::pod(Some(lock), &json!({}));
    pods::rejected(cluster, namespace, &labelled("my-app"), "needs get, watch and update on the Lease my-app");
    pods::rejected(cluster, namespace, &labelled("My_App"), "names a Lease");
    let role = Account::role().replace("ServiceAccount, name: my-app", &format!("ServiceAccount, name: {ACCOUNT}"));
    must_succeed("apply", feed(cluster.command("kubectl").args(["create", "-n", namespace, "-f-"]), &role));
    let mut pod = component::template(ACCOUNT);
    pod["metadata"] = json!({"name": "on-lease", "labels": {"redleader.dev/inject": "my-app"}});
    eventually("the Role takes effect", LONG, || pods::admitted(cluster, namespace, &labelled("my-app")).ok());
    let response = cluster.request("POST", &format!("/api/v1/namespaces/{namespace}/pods"), &pod.to_string());
    assert!(matches!(response, Some((201, _))), "{response:?}");
    eventually("the pod leads", LONG, || release.role("on-lease").filter(|role| role == "leader"));
    assert!(release.lease("my-app").is_some());
    cluster.kubectl(&["delete", "-n", namespace, "pod/on-lease"]);
}

fn limits(cluster: &Cluster) {
    let bench = Bench::new(cluster, "limits", &["nodes.count=3"]);
    cluster.namespace(GUARDED);
    let release = &bench.release;
    create_account(cluster, "default");
    create_account(cluster, &release.name);
    let witness = Witness::start(cluster, &release.name, "redleader");
    release.wait_until_nodes_listen(3);
    changes::foreign_policy(cluster);
    changes::assert_patches_denied(release, "failed and good install", || {
        changes::failed_install(release);
        install(release, &chart(), &["--set=serviceAccounts=null"]);
        let values = format!("--set=serviceAccounts.{GUARDED}={{{GUARDED}}},global.imagePullSecrets={{registry}}");
        must_succeed("upgrade", put(release, ["upgrade", INJECTOR], &chart(), &[&values]));
        pods::labelled_by_a_policy(cluster, &release.name);
    });
    thread::scope(|scope| {
        scope.spawn(|| check_patch_policy(cluster));
        scope.spawn(|| values(cluster, &release.name));
        changes::start_workload(release);
        pods::sidecars(release);
        pods::adaptations(cluster);
        gitops_compatibility(release);
    });
    let workload = Workload { release, selector: "app%3Dseven" };
    changes::assert_patches_denied(release, "other nodes, uninstall, install", || {
        changes::other_nodes(&workload);
        changes::uninstall_and_reinstall(&workload);
    });
    reduced_in_ci("injector-limits with an upgrade from the last release");
    if scale() == Scale::Soak {
        changes::from_the_last_release(&workload);
    }
    cluster.kubectl(&["delete", "-n", &release.name, "deployment/seven"]);
    workload.gone();
    witness.finish().assert_clean("sidecars of all these injectors by their logs");
    bench.remove();
}

/// Checks that the chart renders without a cluster, that the API server adds no defaults that would show as drift, and
/// that Argo CD keeps the same objects as Helm.
fn gitops_compatibility(release: &Release<'_>) {
    let cluster = release.cluster;
    let kind = cache().join("monitoring/podmonitors.yaml");
    cluster.kubectl(&["apply", "--server-side", "-f", &kind.to_string_lossy()]);
    let values = "--set=mode=label,redis.addresses={a},serviceAccounts.limits={injected},\
                  monitoring.podMonitor.enabled=true,openshift=true";
    let manifest =
        render(cluster, &chart(), &["-n", "limits", "--kube-version=1.30.0", values]).expect("the chart renders");
    assert!(!manifest.contains("runAsUser"), "{manifest}");
    let served = eventually("the API server accepts the manifest", LONG, || {
        dry_run(cluster, "limits", &manifest, &["--server-side", "--force-conflicts"]).ok()
    });
    let mut parse = cluster.command("kubectl");
    let written = must_succeed("create", feed(parse.args(["create", "--dry-run=client", "-ojson", "-f-"]), &manifest));
    let written: Vec<Value> = serde_json::Deserializer::from_str(&written).into_iter().flatten().collect();
    assert_eq!(written.len(), served.len());
    for (written, served) in written.iter().zip(&served) {
        assert_eq!(written["spec"], served["spec"]);
        let has = |key: &str| written["metadata"]["annotations"][key].is_string();
        assert_eq!(has("helm.sh/resource-policy"), has("argocd.argoproj.io/sync-options"), "{written}");
    }
    let monitor = served.iter().find(|object| object["kind"] == "PodMonitor").expect("a PodMonitor");
    assert_eq!(monitor["spec"]["namespaceSelector"], json!({"any": true}));
    injects(release, |it| it[0]["ports"][0]["name"] == monitor["spec"]["podMetricsEndpoints"][0]["port"]);
    cluster.kubectl(&["delete", "crd/podmonitors.monitoring.coreos.com"]);
}

/// Checks that invalid values are rejected with the value's name and the remedy.
fn values(cluster: &Cluster, namespace: &str) {
    let chart = chart();
    let nodes = "mode=label,redis.addresses={a,b,c}";
    for (words, expected) in [
        (&["--set", "mode=label"][..], "redis.addresses is missing"),
        (
            &["--set", nodes, "--kube-version", "1.35.0", "--api-versions", "apps/v1/Deployment"],
            "needs Kubernetes 1.36, and this is v1.35.0: use the Kustomize",
        ),
        (&["--set", nodes, "--set", "mode=gate"], "mode must be one of all, label, readiness"),
        (
            &["--set", nodes, "--set", "settings.REDLEADER_LOCK=x"],
            "leave it out, since each pod's label names its lock",
        ),
        (&["--set", nodes, "--set", "settings.REDLEADER_TTL=9s"], "use the value ttl"),
        (&["--set", nodes, "--set", "settings.REDLEADER_KUBE_EVENTS=maybe"], "settings.REDLEADER_KUBE_EVENTS must"),
        (&["--set", nodes, "--set", "ttl=4s"], "raise ttl above 5.5s"),
    ] {
        let report = render(cluster, &chart, words).expect_err("the values are rejected");
        assert!(report.contains(expected), "{words:?}: {report}");
    }
    let output = helm(cluster, "upgrade", INJECTOR, &chart, namespace, &[nodes.to_owned()]);
    let report = String::from_utf8_lossy(&output.stderr).into_owned();
    assert!(
        report.contains("the list of nodes changes by 6") && report.contains("allReplicasStopped=true"),
        "{report}"
    );
}

const GUARDED: &str = "limits-guarded";

/// Tries every kind of pod patch with a service account that got its patch permission from the injector.
fn check_patch_policy(cluster: &Cluster) {
    let policy = "redleader-roles";
    let values = ["mode=label", "ttl=4s", "admissionPolicy.enabled=false"];
    let release = policies::elect_under_policy(cluster, GUARDED, &values, policy);
    policies::assert_other_patches_denied(&release, policy, &format!("redleader-roles.{GUARDED}"));
    remove(&release);
}
