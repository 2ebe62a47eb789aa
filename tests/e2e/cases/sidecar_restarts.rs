//! Only the leader's sidecar dies, and the kubelet restarts it (protocol rule 25).

use std::process::Command;
use std::time::{Duration, SystemTime};

use serde_json::Value;

use crate::caller::Caller;
use crate::case::Case;
use crate::cases::events::{LABEL, LEASE};
use crate::cluster::Cluster;
use crate::pod::{leads, leads_with_token, pod_named, redleader, role, slow_report, token};
use crate::release::{LONG, Release};
use crate::witness::Witness;
use test_support::figures::figure;
use test_support::wait::{boot_ms, eventually, let_time_pass, stays_true};
use test_support::{Repeated, assert_safe};

pub const CASES: &[Case] = &[
    Case::new(
        "restart-killed",
        |cluster| restarted(cluster, "restart-killed", LABEL.values, "Error", kill),
        "after kill -9 of its sidecar the same pod leads and keeps its label; a crash loop loses the lock",
    ),
    Case::new(
        "restart-oom",
        |cluster| restarted(cluster, "restart-oom", LABEL.values, "OOMKilled", |_, pod| trigger_oom(pod)),
        "after an OOM kill of its sidecar the same pod leads again",
    )
    .soak_only(),
    Case::new(
        "restart-lease",
        |cluster| restarted(cluster, "restart-lease", LEASE.values, "Error", kill),
        "after kill -9 of its sidecar the same pod leads again on a Lease",
    )
    .soak_only(),
];

/// A sidecar that dies sooner than this after its election counts as crash-looping.
const MIN_TENURE: Duration = Duration::from_secs(61);

/// Tests lock recovery. `kill` returns the boot clock time by which the sidecar was dead.
fn restarted(cluster: &Cluster, name: &str, values: &[&str], reason: &str, kill: fn(&Release<'_>, &str) -> u64) {
    let release = Release::new(cluster, name, values);
    let mut witness = Witness::start(cluster, name, "redleader");
    release.install();
    release.settle(3);
    let leader = release.wait_serving(&release.service());
    let pods = release.pods();
    let pod = pod_named(&pods, &leader);
    let old = eventually("the leader reports its token", LONG, || token(pod));
    stays_true("leadership is unchanged", MIN_TENURE, || leads_with_token(pod, &old));
    let (caller, roles) = (Caller::start(&release.service()), roles(cluster, &release.pod_path(&leader)));
    let dead = kill(&release, &leader);
    witness.killed(&leader, dead);
    assert_eq!(release.wait_serving(&release.service()), leader);
    let new = slow_report(pod).filter(leads).expect("the leader reports its state")["token"].as_u64();
    assert_safe!(new > old.as_u64(), "a token did not grow: {old}, {new:?}");
    let_time_pass("calls after the recovery", Duration::from_secs(1));
    let seen = caller.finish();
    assert_eq!((seen.names(), roles.finish()), (vec![leader.clone()], vec!["leader".to_owned()]));
    let sidecar = eventually("the kubelet reports the restart", LONG, || {
        Some(release.pod(&leader)?["status"]["initContainerStatuses"][0].clone()).filter(|it| it["started"] == true)
    });
    assert_eq!(sidecar["lastState"]["terminated"]["reason"], reason);
    let started = started_at(cluster, pod, &sidecar);

    witness.killed(&leader, release.kill(&leader, "redleader"));
    release.next_leader(&[&leader]);
    release.uninstall();
    let report = witness.finish();
    report.assert_clean(&format!("{name} by the logs"));
    let restarted = report.terms.iter().find(|term| term.start > dead).expect("a later leadership");
    assert_eq!(restarted.who, leader, "another replica has led in between");
    let (restart, elected) = (started.saturating_sub(dead), restarted.start.saturating_sub(started));
    let text = format!("restarted after {restart} ms, leads {elected} ms later, nobody answered for {} ms", seen.gap());
    figure(name, &text);
}

/// Starts recording each change of a pod's role label.
fn roles(cluster: &Cluster, path: &str) -> Repeated<Vec<String>> {
    let get = cluster.getter(path);
    Repeated::start(Duration::from_millis(50), move |roles: &mut Vec<String>| {
        roles.extend(get().map(|pod| role(&pod).unwrap_or_default().to_owned()));
        roles.dedup();
    })
}

fn kill(release: &Release<'_>, pod: &str) -> u64 {
    release.kill(pod, "redleader")
}

/// Exhausts the memory of the sidecar's container, so that the OOM killer picks its process.
fn trigger_oom(pod: &str) -> u64 {
    let pid = redleader(pod);
    let groups = std::fs::read_to_string(format!("/proc/{pid}/cgroup")).expect("the pod is running");
    let cgroup_v1 = groups.lines().find_map(|line| Some(format!("/memory{}", line.split_once(":memory:")?.1)));
    let group = cgroup_v1.or_else(|| Some(groups.split_once("0::")?.1.trim().to_owned())).expect("a group");
    let script = format!("echo $$ >/sys/fs/cgroup{group}/cgroup.procs && exec tail /dev/zero");
    let status = Command::new("sh").args(["-c", &script]).status().expect("sh is there");
    assert_eq!(status.code(), None, "it was not killed");
    boot_ms()
}

/// Returns the boot clock time at which the runtime started a container. The API only has whole seconds.
fn started_at(cluster: &Cluster, pod: &Value, container: &Value) -> u64 {
    let id = container["containerID"].as_str().and_then(|id| id.rsplit('/').next()).expect("an id");
    let node = cluster.root().join(pod["spec"]["nodeName"].as_str().expect("the pod is running"));
    let file = node.join("root/io.containerd.grpc.v1.cri/containers").join(id).join("status");
    let status: Value = serde_json::from_slice(&std::fs::read(file).expect("the runtime's record")).expect("JSON");
    let started = SystemTime::UNIX_EPOCH + Duration::from_nanos(status["StartedAt"].as_u64().expect("a time"));
    boot_ms()
        - u64::try_from(started.elapsed().expect("the start time is in the past").as_millis())
            .expect("the age fits in u64")
}
