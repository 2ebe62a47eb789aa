//! Runs the commands of the cron, systemd and GitOps pages as printed.

use std::os::unix::fs::PermissionsExt;
use std::process::Command;

use rustix::process::Signal;

use super::documented::{example, search_path};
use crate::kubernetes::chart_hooks::{add_deployment, controlled_by};
use crate::wrapper::environments::{Job, Nodes, PASSWORD, SystemdHost, documented_unit};
use test_support::{FakeKubernetes, LONG, Process, Servers, pod_path, run, wait_until};

const HOSTS: &str = "docs/guides/systemd-and-cron.md";
const GITOPS_GUIDE: &str = "docs/guides/gitops.md";
/// Shortens the quarantine of a new lock.
const SHORT_TIMERS: [(&str, &str); 2] = [("REDLEADER_TTL", "2s"), ("REDLEADER_NODE_TIMEOUT", "400ms")];

/// Starts all jobs of a crontab at once, as cron does: each in `sh`, with only the crontab's environment variables.
fn start_jobs(host: &str, crontab: &str) -> Vec<Process> {
    let is_job = |line: &&str| line.starts_with(|first: char| first.is_ascii_digit() || first == '*');
    let (jobs, settings): (Vec<&str>, Vec<&str>) = crontab.lines().filter(|line| !line.is_empty()).partition(is_job);
    let start = |job: &str| {
        let script = job.splitn(6, ' ').last().unwrap();
        let mut command = Command::new("/bin/sh");
        command.args(["-c", &format!("exec {script}")]).env_clear().envs(SHORT_TIMERS);
        command.envs(settings.iter().map(|line| line.split_once('=').unwrap()));
        Process::start(host, command)
    };
    jobs.into_iter().map(start).collect()
}

#[test]
#[ignore = "needs redis"]
fn each_job_of_the_documented_crontab_runs_on_one_of_three_hosts() {
    let nodes = Nodes::start(Some(PASSWORD));
    let (directory, _) = search_path();
    let runs = directory.write("runs", "");
    for name in ["backup", "report"] {
        let job = directory.write(name, &format!("#!/bin/sh\necho {name} >>{}\n", runs.display()));
        std::fs::set_permissions(job, std::fs::Permissions::from_mode(0o755)).unwrap();
    }
    let crontab = nodes
        .in_place(&example(HOSTS, "Running a cron job"))
        .replace("/usr/local/bin", &directory.path().to_string_lossy())
        .replace("/etc/redleader/password", &directory.write("password", PASSWORD).to_string_lossy());
    let jobs: Vec<Process> = ["a", "b", "c"].into_iter().flat_map(|host| start_jobs(host, &crontab)).collect();

    let exit_codes = || jobs.iter().filter_map(Process::ended).map(|(status, _)| status.code()).collect::<Vec<_>>();
    wait_until("two hosts skip each job", LONG, || exit_codes() == [Some(0); 4]);
    let ran = || std::fs::read_to_string(&runs).unwrap().lines().map(str::to_owned).collect::<Vec<_>>();
    wait_until("both jobs have run", LONG, || ran().len() >= 2);
    for keeper in jobs.iter().filter(|job| job.ended().is_none()) {
        keeper.signal(Signal::TERM);
        assert_eq!(keeper.wait_exit(LONG), 0);
    }
    let mut names = ran();
    names.sort();
    assert_eq!(names, ["backup", "report"]);
}

#[test]
#[ignore = "needs root"]
fn a_second_documented_unit_starts_on_the_same_host_as_root() {
    let nodes = Nodes::start(Some(PASSWORD));
    let timers = SHORT_TIMERS.map(|(name, value)| format!("Environment={name}={value}\n")).concat();
    let unit = format!("{}[Service]\n{timers}", nodes.in_place(&documented_unit()));
    let first = Job::new();
    let host = SystemdHost::boot("s1", &unit, &first);
    first.works(0);

    let second = Job::new();
    second.write(&second.path().join("other-job"));
    let copy = unit.replace("my-job", "other-job").replace("REDLEADER_LISTEN=:9797", "REDLEADER_LISTEN=:9800");
    std::fs::write(second.path().join("other-job.service"), copy).unwrap();
    let install = "cp $0/other-job /usr/local/bin; cp $0/other-job.service /etc/systemd/system";
    let commands = example(HOSTS, "Starting the service").replace("my-job", "other-job");
    let mut shell = host.command("sh");
    shell.args(["-ec", &format!("{install}\n{commands}")]).arg(second.path());
    let output = run("the commands", shell, LONG);
    assert_eq!(output.code, 0, "{output:?}");
    second.works(0);
    assert_eq!(host.property("ActiveState"), "active");
}

/// The fake API server holds the objects of a rollout, which only the controllers of a cluster would create.
#[test]
#[ignore = "needs namespaces"]
fn the_documented_wait_for_a_rollout_ignores_the_old_leader_fake() {
    let kubernetes = FakeKubernetes::start();
    let nodes = Servers::start(1);
    add_deployment(&kubernetes);
    kubernetes.add_pod("web-x");
    let move_to = |replica_set: &str| {
        let owner = controlled_by("ReplicaSet", replica_set);
        kubernetes.edit(&pod_path("web-x"), |pod| pod["metadata"]["ownerReferences"] = owner);
    };
    move_to("web-1");
    let timers = ["--ttl", "2s", "--node-timeout", "400ms"];
    let replica = kubernetes.replica("rollout", "web-x", &nodes.urls(), &timers).start();
    replica.wait_elected(1, LONG);

    let script = example(GITOPS_GUIDE, "Waiting from a pipeline").replace("my-app-redleader", "web");
    let [host, port] = kubernetes.host_and_port();
    let mut command = Command::new(kubernetes.pod_shell("pipeline"));
    command.args(script.strip_prefix("redleader ").unwrap().split_whitespace()).envs(SHORT_TIMERS);
    command.env("REDLEADER_LOCK", "rollout").env("REDLEADER_REDIS", nodes.urls().join(","));
    command.env("KUBERNETES_SERVICE_HOST", host).env("KUBERNETES_SERVICE_PORT", port);
    let wait = Process::start("wait", command);
    wait_until("it reports the old leader", LONG, || {
        wait.stderr().iter().any(|line| line.text.contains("is of an older revision"))
    });
    assert!(wait.ended().is_none());
    move_to("web-2");
    assert_eq!(wait.wait_exit(LONG), 0);
}
