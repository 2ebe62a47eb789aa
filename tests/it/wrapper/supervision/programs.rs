//! Children that fail, are redeployed, or send commands to their replica.

use std::process::Command;

use super::{SOON, options, standby, wait_printed};
use test_support::witness::after_setup;
use test_support::{Process, Servers, TempDir, binary, eventually};

#[test]
#[ignore = "needs redis"]
fn a_child_that_keeps_failing_leaves_the_lock_to_a_healthy_one() {
    let nodes = Servers::start(1);
    for (lock, script, starts) in [("missing", "cat; exec /no/such/program", 1), ("crashes", "cat; exit 1", 4)] {
        let broken =
            options(lock, "a", &nodes.urls()).args(["--on-exit", "restart"]).child(["sh", "-c", script]).start();
        broken.wait_elected(1, SOON);
        let healthy = standby(options(lock, "b", &nodes.urls()).child(["sleep", "600"]));
        broken.process().close_stdin();
        healthy.wait_elected(1, SOON);
        assert_eq!(broken.wait_for_message("stepped down", 1, SOON).text("reason"), "child-exited");
        assert_eq!(broken.logged("program started").len(), starts, "{lock}");
    }
}

#[test]
#[ignore = "needs redis"]
fn a_child_starts_in_the_directory_that_a_deploy_has_replaced() {
    let (nodes, directory) = (Servers::start(1), TempDir::new());
    let setup = format!(
        "cd {}; mkdir old new; echo deployed >new/version; ln -s old current; cd current",
        directory.path().display()
    );
    let script = "cat version || { ln -sfn new ../current; rmdir ../old; }";
    let options = options("deploy", "a", &nodes.urls()).args(["--on-exit", "restart"]).child(["sh", "-c", script]);
    wait_printed(&after_setup(options, &setup).start(), "deployed");
}

#[test]
#[ignore = "needs redis"]
fn background_processes_of_a_hook_are_logged() {
    let nodes = Servers::start(1);
    let hook = ["--on-elected", "sh -c 'sleep 600 & echo $!'", "--hook-timeout", "10s"];
    let replica = options("left", "a", &nodes.urls()).args(hook).start();
    wait_printed(&replica, replica.wait_for_message("stopping background processes", 1, SOON).text("pids"));
}

/// Runs a script in its own network namespace, where a replica of another lock leads on the default addresses. Returns
/// the script's output, and whether that replica still leads.
fn alongside_the_default_replica(script: &str) -> (Vec<String>, bool) {
    let nodes = Servers::start(1);
    let script = format!(
        "ip link set lo up; $RL run --lock other --identity other & $RL wait --lock other >&2; {script}; echo end; wait"
    );
    let mut command = Command::new("unshare");
    command.args(["--net", "--pid", "--fork", "--mount-proc", "--kill-child", "sh", "-c", &script]).env("RL", binary());
    command.env("NODE", nodes[0].unix_url()).env("REDLEADER_REDIS", nodes[0].unix_url());
    command.env("REDLEADER_TTL", "2s").env("REDLEADER_NODE_TIMEOUT", "400ms");
    let host = Process::start("host", command);
    let printed = eventually("the script ends", SOON * 2, || {
        let mut lines: Vec<String> = host.stdout().into_iter().map(|line| line.text).collect();
        (lines.pop()? == "end").then_some(lines)
    });
    let is_step_down = |text: &str| text.contains("\"stepping down\"") && text.contains("\"lock\":\"other\"");
    (printed, !host.stderr().iter().any(|line| is_step_down(&line.text)))
}

#[test]
#[ignore = "needs root"]
fn commands_inside_a_job_reach_its_own_replica_or_none_as_root() {
    let (printed, is_undisturbed) = alongside_the_default_replica(
        "$RL run --lock job --listen off --control off -- sh -c '$RL resign >&2; echo $?'; \
         $RL run --lock job --listen off --on-elected \"sh -c '$RL drain >&2'\" --hook-timeout 10s \
             -- $RL status --redis $NODE --output json",
    );
    assert!(is_undisturbed && printed[0] == "64", "{printed:?}");
    let status: serde_json::Value = serde_json::from_str(&printed[1..].concat()).unwrap();
    assert!(status["replica"]["lock"] == "job" && status["replica"]["state"] == "draining", "{status}");
}

#[test]
#[ignore = "needs root"]
fn a_job_that_runs_once_does_without_the_default_port_as_root() {
    let (printed, _) = alongside_the_default_replica("$RL run --lock job --wait-at-most 0s -- echo ran");
    assert_eq!(printed, ["ran"]);
}
