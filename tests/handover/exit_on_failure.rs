//! `--exit-on-failure`, with which a wrapper hands over and exits, so that its container is restarted.

use std::path::Path;

use test_support::{SOON, TempDir, boot_ms, eventually, figure, wait_until};

use crate::callers::{Post, at_fixed_rate};
use crate::diagnosis::wait_for_output;
use crate::journal::Journal;
use crate::nodes::start_nodes;
use crate::pod::{Pod, Template};
use crate::programs::program;

const ROUTING_DELAY: u64 = 3000;
const EXITING: Template = Template {
    args: &["--exit-on-failure", "--on-exit", "restart", "--routing-delay", "3s", "--stop-timeout", "1m"],
    ..Template::LONG_TTL
};

fn start_script(template: Template, identity: &str, nodes: &[String], script: &str) -> Pod {
    let server = program(template.app).get_program().to_str().unwrap().to_owned();
    let child = |address: &str| ["sh", "-c", script, &server, address].map(String::from).to_vec();
    template.start_around(template.replica(identity, nodes), child)
}

fn exited_at(pod: &Pod) -> u64 {
    pod.sidecar.process().ended().unwrap().1
}

#[test]
#[ignore = "needs go"]
fn after_a_crash_the_replica_forwards_until_it_has_left_its_service_and_exits_with_the_code() {
    let (_nodes, [a, b]) = EXITING.pair_of(Template::start_wrapper);
    Post::send(&a).assert_served_by(&a);
    a.kill_app();
    a.sidecar.wait_for_message("the app has failed: handing over and exiting", 1, SOON);
    let mut held = Post::send(&a);
    wait_until("the replica is unready", SOON, || a.sidecar.get("/routez").unwrap().status == 503);
    held.assert_served_by(&b);
    drop(held);

    assert_eq!(a.sidecar.wait_exit(SOON), 137);
    let waited = exited_at(&a) - b.sidecar.wait_elected(1, SOON).at();
    // Both replicas learn of the election from the same round.
    assert!(waited + EXITING.ttl / 10 >= ROUTING_DELAY, "it has exited {waited} ms after the election");
    assert_eq!(a.sidecar.logged("program started").len(), 1);
    Journal::check_no_overlap([&a, &b]);
}

#[test]
#[ignore = "needs go"]
fn a_lone_replica_exits_after_one_ttl_and_with_1_if_its_app_has_exited_with_0() {
    for protocol in [Some("http"), None] {
        let nodes = start_nodes();
        let template = Template { protocol, ttl: 4000, ..EXITING };
        let a = start_script(template, "a", &nodes.urls(), "exit 0");
        assert_eq!(a.sidecar.wait_exit(SOON), 1, "{protocol:?}");
        a.sidecar.wait_for_message("exiting without a successor", 1, SOON);
        a.sidecar.wait_for_message("program ended", 1, SOON);

        // The app exits at once, and only the line about its start has the replica's own time. This test may read the
        // line about its end after the replica has begun to wait.
        let started = a.sidecar.wait_for_message("program started", 1, SOON).number("boot_ms").unwrap();
        let took = exited_at(&a) - started;
        assert!((template.ttl..template.ttl + ROUTING_DELAY).contains(&took), "{protocol:?}: {took} ms");
        assert_eq!(a.sidecar.logged("elected").len(), 1);
    }
}

#[test]
#[ignore = "needs go"]
fn after_each_failed_check_the_replica_hands_over_and_doctor_names_the_previous_log() {
    let liveness = r#"{"exec": {"command": ["false"]}, "periodSeconds": 1, "failureThreshold": 1}"#;
    let checks: [&[&str]; 2] = [
        &["--proxy-startup-check", "/", "--liveness-check", liveness],
        &["--proxy-startup-check", "file:/nonexistent", "--app-grace", "2s"],
    ];
    for check in checks {
        let nodes = start_nodes();
        let template = Template { args: &["--exit-on-failure", "--routing-delay", "1m"], ..Template::DEFAULT };
        let a = template.start_wrapper_with(template.replica("a", &nodes.urls()).args(check.iter().copied()));
        let exiting = a.sidecar.wait_for_message("the app has failed: handing over and exiting", 1, SOON);
        assert_eq!(exiting.number("code"), Some(1));
        wait_for_output(&a, &nodes, &["doctor", "--for", "0s"], 1, &["-check", "`kubectl logs --previous`"]);
        assert!(a.sidecar.is_running());
    }
}

#[test]
#[ignore = "needs go"]
fn after_a_failed_liveness_check_a_standby_serves_and_the_wrapper_exits_with_1() {
    let nodes = start_nodes();
    let probe = r#"{"exec": {"command": ["false"]}, "periodSeconds": 1}"#;
    let checked = EXITING.replica("a", &nodes.urls()).args(["--proxy-startup-check", "/", "--liveness-check", probe]);
    let a = EXITING.start_wrapper_with(checked);
    a.sidecar.wait_elected(1, SOON);
    let b = EXITING.start_wrapper("b", &nodes.urls());
    assert_eq!(a.sidecar.wait_exit(SOON * 2), 1);
    Post::send(&b).assert_served_by(&b);
}

#[test]
#[ignore = "needs go"]
fn the_replica_stays_after_resign_and_after_a_lost_lock() {
    let (nodes, [a, b]) = Template { ttl: 2000, ..EXITING }.pair_of(Template::start_wrapper);
    a.command(&["resign"]);
    Post::send(&a).assert_served_by(&b);
    nodes.iter().for_each(|node| node.stop());
    b.sidecar.wait_for_message("work stopped", 1, SOON);
    nodes.iter().for_each(|node| node.cont());
    at_fixed_rate(&[a.address(), b.address()], 20).finish();
    for pod in [&a, &b] {
        assert!(pod.sidecar.is_running() && pod.sidecar.leader_json()["state"] != "draining");
        assert!(pod.sidecar.logged("the app has failed: handing over and exiting").is_empty());
    }
}

/// The worker finishes its job before it exits, as those of Dramatiq and Huey do.
#[test]
#[ignore = "needs go"]
fn a_worker_that_outlives_a_crashed_cmd_is_killed_within_2_s() {
    let nodes = start_nodes();
    let directory = TempDir::new();
    let file = directory.join("worker");
    let script = format!(r#"sh -c 'trap "" TERM; echo $$ >{}; exec sleep 600' & exec "$0" "$1""#, file.display());
    let a = start_script(EXITING, "a", &nodes.urls(), &script);
    let read = || std::fs::read_to_string(&file).ok().filter(|text| text.ends_with('\n'));
    let worker = Path::new("/proc").join(eventually("the worker runs", SOON, read).trim());
    let killed = a.kill_app();
    wait_until("the worker is gone", SOON, || !worker.exists());
    let took = boot_ms() - killed;
    assert!(took <= 2000, "the worker has outlived CMD by {took} ms");
    figure("a worker of a crashed CMD", &format!("killed after {took} ms"));
}

#[test]
#[ignore = "needs redis"]
fn the_setting_and_the_readiness_check_need_a_command() {
    let nodes = start_nodes();
    for (args, expected) in [
        (&["--exit-on-failure"][..], "--exit-on-failure: needs a program"),
        (&["--readiness-check", "file:/ready"], "--readiness-check: needs a program"),
        (&["--exit-on-failure", "--keep-for", "1m"], "remove it or --keep-for"),
    ] {
        let replica = EXITING.replica("a", &nodes.urls()).args(args.iter().copied()).start();
        assert_eq!(replica.wait_exit(SOON), 64, "{args:?}");
        let stderr: String = replica.process().stderr().into_iter().map(|line| line.text).collect();
        assert!(stderr.contains(expected), "{args:?}: {stderr}");
    }
}
