//! Crashes and resignations of an app whose entrypoint works only once in a container.

use std::time::Duration;

use super::server::{callers, write_manifests};
use super::shell::{Shell, commands};
use crate::case::reduced_in_ci;
use crate::cases::proxy::crash::Crash;
use crate::cluster::Cluster;
use crate::pod::{self, name};
use crate::release::{LONG, Release};
use crate::witness::Witness;
use test_support::figures::figure;
use test_support::scale;
use test_support::wait::{boot_ms, wait_until};

/// The defaults on a Lease.
const TTL: Duration = Duration::from_secs(15);
const ROUTING_DELAY: Duration = Duration::from_secs(5);

pub fn with_a_standby(cluster: &Cluster) {
    reduced_in_ci("inject-crashes with three crashes and three resignations");
    let release = Release::new(cluster, "inject-crashes", &[]);
    let shell = Shell::new(&release, "helm");
    let witness = Witness::start(cluster, &release.name, "app");
    let [apply] = commands("With plain manifests");
    write_manifests(&shell, "first");
    shell.run(&apply);

    for number in 1..=scale().pick(1, 3) {
        crash_leader(&shell, number);
    }
    // The first successor has a fresh container, and the second one has run the app before.
    let leader = resign(&shell, 1, Successor::Fresh);
    let restarts = pod::restarts(&release.pod(&leader).expect("the former leader's pod"));
    for number in 2..=scale().pick(2, 3) {
        resign(&shell, number, Successor::Any);
    }
    assert_eq!(release.wait_for_restart(&leader, restarts)["exitCode"], 1, "the code of `ln`");
    figure(&release.name, &format!("\n{}", shell.run("kubectl get pods")));
    shell.run("kubectl delete deployment --all --wait=false");
    witness.finish().assert_clean("inject-crashes by the logs");
}

fn crash_leader(shell: &Shell<'_>, number: u64) {
    let leader = shell.settle("first");
    let callers = callers(shell);
    let crash = Crash::of(&leader);
    crash.assert_restarted(shell.release);
    shell.settle("first");
    callers.wait_served();
    crash.assert_only_requests_in_flight_failed(&format!("inject-crashes x crash {number}"), &callers.finish());
    let restarts: u64 = shell.workload().pods().iter().map(pod::restarts).sum();
    assert_eq!(restarts, number, "each crash restarts one container");
}

/// The container in which the next leader starts the app.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Successor {
    Fresh,
    /// The entrypoint may fail there, and then in the other replica, which leaves no standby.
    Any,
}

/// Makes the leader resign, waits until the app serves again, and returns the former leader's name.
fn resign(shell: &Shell<'_>, number: u64, successor: Successor) -> String {
    let leader = shell.settle("first");
    let callers = callers(shell);
    let app = pod::wait_for_process(&name(&leader), "server");
    pod::resign(pod::redleader(&name(&leader)), "5s");
    wait_until("the app has stopped", LONG, || pod::process(&name(&leader), "server") != Some(app));
    callers.first_success_after(boot_ms());
    shell.settle("first");
    callers.wait_served();
    let calls = callers.finish();
    figure(&format!("inject-crashes x resign {number}"), &calls.to_string());
    if successor == Successor::Fresh {
        assert_eq!(calls.failed(), 0, "{calls}");
        let former = shell.release.pod(&name(&leader)).expect("the former leader's pod");
        assert_eq!(pod::restarts(&former), pod::restarts(&leader), "a resignation is not a failure");
    }
    name(&leader)
}

/// Crashes the only replica and an ordinary pod together, so that both have the same back-off.
pub fn without_a_standby(cluster: &Cluster) {
    let releases = ["inject-crashes-plain", "inject-crashes-alone"].map(|name| Release::new(cluster, name, &[]));
    let shells = releases.each_ref().map(|release| Shell::new(release, "helm"));
    let [apply] = commands("With plain manifests");
    shells.iter().for_each(|shell| write_manifests(shell, "first"));
    shells[0].run("kubectl apply -f app.yaml");
    shells[1].run(&apply.replace(" -- ", " --replicas 1 -- "));

    let mut problems = Vec::new();
    for number in 1..=3 {
        let all_callers = shells.each_ref().map(callers);
        let crashes = shells.each_ref().map(|shell| Crash::of(&shell.workload().pods()[0]));
        let [plain, injected] = [0, 1].map(|side| {
            let served = all_callers[side].first_success_after(crashes[side].dead);
            crashes[side].assert_restarted(&releases[side]);
            report_back_off(&shells[side]);
            Duration::from_millis(served - crashes[side].dead)
        });
        let what =
            format!("crash {number}: a single pod serves again after {plain:?}, and one replica after {injected:?}");
        figure("inject-crashes-alone", &what);
        problems.extend((injected > plain + TTL + ROUTING_DELAY).then_some(what));
    }
    shells.iter().for_each(|shell| drop(shell.run("kubectl delete deployment --all --wait=false")));
    assert!(problems.is_empty(), "{}", problems.join("\n"));
}

/// Records the kubelet's share of the only pod's recovery, which differs between pods with the same restart count.
fn report_back_off(shell: &Shell<'_>) {
    let status = &shell.workload().pods()[0]["status"]["containerStatuses"][0];
    let exited = &status["lastState"]["terminated"]["finishedAt"];
    let started = &status["state"]["running"]["startedAt"];
    figure(&shell.release.name, &format!("the container exited at {exited}, and restarted at {started}"));
}
