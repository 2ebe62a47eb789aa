//! Checks how common deployment tools and standard cluster alerts treat the chart's defaults.

pub mod kube_state;
pub mod replay;

use std::collections::BTreeSet;
use std::thread;
use std::time::Duration;

use serde_json::{Value, json};

use self::replay::names;
use crate::argocd::HealthCheck;
use crate::case::{Case, not_run};
use crate::cluster::{Cluster, cache, must_succeed, package, seconds_since};
use crate::pod::condition_of;
use crate::release::{LONG, Release};
use test_support::figures::figure;
use test_support::wait::{boot_ms, eventually, stays_true, wait_until};
use test_support::{Scale, TempDir, scale};

pub const CASES: &[Case] = &[
    Case::new(
        "standard-alerts-defaults",
        defaults,
        "installed with the defaults, a release is complete and no standard alert fires; a stuck one fires three",
    )
    .soak_only(),
    Case::new(
        "standard-alerts-documented",
        only_the_leader_is_ready,
        "if only the leader is Ready, tools and alerts behave as documented, also with the documented workarounds",
    )
    .soak_only(),
];

/// The values that a new user sets.
const VALUES: [&str; 1] = ["app.port=8080"];

/// The timeout for Helm and kubectl.
const TIMEOUT: &str = "30s";

const SHORT_DEADLINE: Duration = Duration::from_secs(15);

/// The alerts that fire if only one of three replicas is Ready, and the Deployment has a progress deadline.
const FIRED: [&str; 3] = ["KubeDeploymentReplicasMismatch", "KubeDeploymentRolloutStuck", "KubePodNotReady"];

fn defaults(cluster: &Cluster) {
    require_tools();
    let (current, control) = thread::scope(|scope| {
        let control = scope.spawn(|| stuck(cluster));
        (complete(cluster), control.join().expect("the control gets stuck"))
    });
    let state = kube_state::state(cluster, &[&current.name, &control.name]);
    let rules = replay::rules();

    let fired = replay::firing(cluster, &rules, &state, &current.name);
    assert!(fired.is_empty(), "an hour later these fire: {fired:#?}");
    assert_eq!(argo_cd_health(&current), ["Healthy"; 2]);

    let fired = replay::firing(cluster, &rules, &state, &control.name);
    let fired = names(&fired);
    assert!(FIRED.iter().all(|name| fired.contains(name)), "alerts for the control: {fired:?}");
    assert_eq!(argo_cd_health(&control), ["Degraded"; 2]);

    let file = rules.file_name().expect("a file").to_string_lossy();
    figure("standard alerts, an hour later", &format!("none fires of {file}; for the control {fired:?}"));
    control.uninstall();
    current.uninstall();
}

/// Skips the case if the required tools are missing.
fn require_tools() {
    if !["kube-state-metrics", "argocd/argocd"].iter().all(|check| cache().join(check).exists()) {
        not_run("with kube-state-metrics and Argo CD: scripts/e2e/setup");
    }
}

/// Installs the current defaults, and checks that the Deployment is complete before, during and after a handover.
fn complete(cluster: &Cluster) -> Release<'_> {
    let mut release = Release::new(cluster, "alerts-defaults", &VALUES);
    release.install();
    let leader = release.settle(3);
    waits_return(&mut release);
    let deadline = short_deadline(&release);
    release.hand_over(&leader);
    stays_true("the Deployment is complete", deadline, || is_complete(&release));
    waits_return(&mut release);
    figure("defaults", &format!("complete for {} s and through a handover", deadline.as_secs()));
    release
}

/// Installs gated pods, gives their Deployment a progress deadline, and waits until it is exceeded.
fn stuck(cluster: &Cluster) -> Release<'_> {
    let (release, _) = Release::up(cluster, "alerts-stuck", &[&VALUES[..], &["mode=readiness"]].concat(), 3);
    set_deadline(&release, SHORT_DEADLINE);
    eventually("the progress deadline is exceeded", SHORT_DEADLINE + LONG, || {
        (condition_of(&deployment(&release)?, "Progressing")?["reason"] == "ProgressDeadlineExceeded").then_some(())
    });
    release
}

/// Shortens the Deployment's progress deadline, and returns it. With SCALE=soak it stays at ten minutes.
fn short_deadline(release: &Release<'_>) -> Duration {
    if scale() == Scale::Soak {
        return Duration::from_secs(600);
    }
    set_deadline(release, SHORT_DEADLINE);
    SHORT_DEADLINE
}

/// Sets the Deployment's progress deadline, which restarts no pod.
fn set_deadline(release: &Release<'_>, deadline: Duration) {
    release.cluster.patch(&path(release), &json!({"spec": {"progressDeadlineSeconds": deadline.as_secs()}}));
}

/// Checks that `helm upgrade --wait` and `kubectl rollout status` return. They use the same criteria as Flux and Argo
/// CD, respectively.
fn waits_return(release: &mut Release<'_>) {
    let began = boot_ms();
    must_succeed("helm upgrade --wait", release.upgrade(&[], &["--wait", "--timeout", TIMEOUT]));
    let helm = seconds_since(began);
    let (deployment, timeout) = (format!("deployment/{}", release.name), format!("--timeout={TIMEOUT}"));
    release.cluster.kubectl(&["rollout", "status", "-n", &release.name, &deployment, &timeout]);
    figure("helm upgrade --wait", &format!("{helm:.1} s; rollout status {:.1} s", seconds_since(began) - helm));
}

/// Returns Argo CD's health status with its own check, and with the documented one.
fn argo_cd_health(release: &Release<'_>) -> [String; 2] {
    let deployment = deployment(release).expect("the release is installed");
    [HealthCheck::BuiltIn, HealthCheck::Documented].map(|check| check.status(release.cluster, &deployment))
}

/// Returns the receiver to which the documented Alertmanager configuration routes an alert with these labels.
fn receiver(release: &Release<'_>, labels: &[String]) -> String {
    let text = std::fs::read_to_string(package().join("examples/readiness/alertmanager.yaml")).expect("the example");
    let text = text.replace("\"default\"", &format!("\"{}\"", release.name)).replace("my-app-redleader", &release.name);
    let directory = TempDir::new();

    let mut command = release.cluster.command("amtool");
    command.args(["config", "routes", "test", "--config.file"]).arg(directory.write("alertmanager.yaml", &text));
    must_succeed("amtool", command.args(labels).output().expect("amtool is there")).trim().to_owned()
}

fn path(release: &Release<'_>) -> String {
    format!("/apis/apps/v1/namespaces/{0}/deployments/{0}", release.name)
}

fn deployment(release: &Release<'_>) -> Option<Value> {
    release.cluster.get(&path(release))
}

fn is_complete(release: &Release<'_>) -> bool {
    deployment(release).is_some_and(|deployment| {
        let status = &deployment["status"];
        let counts = ["replicas", "updatedReplicas", "readyReplicas", "availableReplicas"];
        counts.iter().all(|count| status[count] == deployment["spec"]["replicas"])
            && condition_of(&deployment, "Progressing").is_some_and(|of| of["reason"] == "NewReplicaSetAvailable")
    })
}

fn only_the_leader_is_ready(cluster: &Cluster) {
    require_tools();
    let modes = ["readiness", "gate"];
    let releases = thread::scope(|scope| {
        let up = |mode| {
            scope.spawn(move || {
                let values = [&format!("mode={mode}"), "app.port=8080", "nodes.count=1"];
                let (release, leader) = Release::up(cluster, &format!("alerts-{mode}"), &values, 3);
                wait_until("the leader alone is Ready", LONG, || release.ready() == [leader.clone()]);
                release
            })
        };
        modes.map(up).map(|release| release.join().expect("a release is installed"))
    });
    let state = kube_state::state(cluster, &releases.each_ref().map(|release| release.name.as_str()));
    for release in releases {
        let fired = replay::firing(cluster, &replay::rules(), &state, &release.name);
        assert_eq!(names(&fired), BTreeSet::from([FIRED[0], FIRED[2]]), "of {}: {fired:#?}", release.name);
        for alert in &fired {
            assert_eq!(receiver(&release, &alert.labels), "nobody", "{alert:?}");
            let other: Vec<_> = alert.labels.iter().map(|label| label.replace("alerts-", "another-")).collect();
            assert_eq!(receiver(&release, &other), "team", "of another release: {alert:?}");
        }
        let deployment = deployment(&release).expect("the release is installed");
        assert_eq!(deployment["spec"]["progressDeadlineSeconds"], i32::MAX, "the progress deadline is disabled");
        assert_eq!(argo_cd_health(&release), ["Progressing", "Healthy"], "{deployment}");
        figure(
            &format!("alerts and tools, {}", release.name),
            &format!("{:?} fire, and the documented route silences them", names(&fired)),
        );
        release.uninstall();
    }
}
