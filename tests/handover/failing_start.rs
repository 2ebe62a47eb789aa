//! A wrapped app that exits at its start, or needs too long for it.

use test_support::{SOON, eventually};

use crate::callers::Post;
use crate::diagnosis::{assert_every_tool_names, resign_and_wait, wait_for_output};
use crate::nodes::start_nodes;
use crate::pod::{Pod, Template};

const RELEASING: Template = Template { args: &["--on-exit", "release", "--routing-delay", "0s"], ..Template::LONG_TTL };

fn start_script(template: Template, identity: &str, nodes: &[String], script: &str) -> Pod {
    template.start_around(template.replica(identity, nodes), |_| ["sh", "-c", script].map(String::from).to_vec())
}

/// The script stands for one that finds a stale PID file.
#[test]
#[ignore = "needs go"]
fn a_server_that_keeps_exiting_with_0_gives_way_to_a_standby() {
    let nodes = start_nodes();
    let template = Template { args: &["--on-exit", "restart"], ..Template::LONG_TTL };
    let a = start_script(template, "a", &nodes.urls(), "exit 0");
    a.sidecar.wait_elected(1, SOON);
    let b = template.start_wrapper("b", &nodes.urls());
    b.sidecar.wait_elected(1, SOON);
    Post::send(&a).assert_served_by(&b);
    let warning = a.sidecar.wait_for_message("program failed", 4, SOON);
    assert_eq!((warning.number("code"), warning.number("failures")), (Some(0), Some(4)));
}

#[test]
#[ignore = "needs go"]
fn a_periodic_job_without_the_proxy_keeps_the_lock_and_has_no_fault() {
    let nodes = start_nodes();
    let template = Template { args: &["--on-exit", "restart"], protocol: None, ..Template::LONG_TTL };
    let a = start_script(template, "a", &nodes.urls(), "true");
    // The fourth failure in a row would release the lock instead.
    a.sidecar.wait_for_message("the child ended: restarting it", 4, SOON);
    assert!(a.sidecar.logged("stepping down").is_empty() && a.sidecar.logged("program failed").is_empty());
    assert!(!a.inspect(&["replicas"], &nodes).stdout.contains("CMD"));
}

#[test]
#[ignore = "needs go"]
fn resign_fails_and_names_the_exit_code_if_the_successors_app_exits() {
    for (protocol, to) in [(Some("http"), &["--to", "b"][..]), (Some("http"), &[]), (None, &["--to", "b"])] {
        let template = Template { protocol, ..RELEASING };
        let nodes = start_nodes();
        let a = template.start_wrapper("a", &nodes.urls());
        a.sidecar.wait_elected(1, SOON);
        let b = start_script(template, "b", &nodes.urls(), "sleep 0.3; exit 41");
        b.wait_for_holder(&a);
        let output = resign_and_wait(&a, &[to, &["--timeout", "15s"]].concat());
        let is_named = output.stdout.contains("b: in its last leadership, CMD exited with code 41");
        assert!(
            output.code == 1 && output.stdout.contains("leader: a") && is_named,
            "{protocol:?}, {to:?}: {output:?}"
        );
    }
}

/// The timeout ends before the app's exit, and before the second in which a successor without the proxy may still fail.
#[test]
#[ignore = "needs go"]
fn resign_with_a_short_timeout_does_not_succeed_before_the_successors_app_has_proved_itself() {
    let template = Template { protocol: None, ..RELEASING };
    let nodes = start_nodes();
    let a = template.start_wrapper("a", &nodes.urls());
    a.sidecar.wait_elected(1, SOON);
    let b = start_script(template, "b", &nodes.urls(), "sleep 0.4; exit 41");
    b.wait_for_holder(&a);
    let output = resign_and_wait(&a, &["--to", "b", "--timeout", "300ms"]);
    assert_eq!(output.code, 1, "{output:?}");
}

#[test]
#[ignore = "needs go"]
fn resign_succeeds_if_a_successor_without_the_proxy_keeps_running() {
    let (_nodes, [a, _b]) = Template { protocol: None, ..RELEASING }.pair_of(Template::start_wrapper);
    let output = resign_and_wait(&a, &["--to", "b", "--timeout", "15s"]);
    assert!(output.code == 0 && output.stdout.contains("leader: b"), "{output:?}");
}

#[test]
#[ignore = "needs go"]
fn every_tool_names_the_exit_code_and_the_failures_of_a_crash_loop() {
    for protocol in [Some("http"), None] {
        let nodes = start_nodes();
        let [a, _b] =
            ["a", "b"].map(|it| start_script(Template { protocol, ..RELEASING }, it, &nodes.urls(), "exit 73"));
        let warning = a.sidecar.wait_for_message("program failed", 2, SOON);
        assert_eq!((warning.text("level"), warning.number("code")), ("WARN", Some(73)));
        assert_eq!(warning.number("failures"), Some(2));
        assert_every_tool_names(&a, &nodes, &["CMD exited with code 73", "ailures in a row: ", "--on-exit"]);
        wait_for_output(&a, &nodes, &["status"], 1, &["CMD exited with code 73; failures in a row: "]);
        wait_for_output(&a, &nodes, &["doctor", "--for", "0s"], 1, &["the app does not serve."]);
    }
}

#[test]
#[ignore = "needs go"]
fn status_fails_from_the_second_round_of_a_start_that_is_too_slow() {
    let args = &["--proxy-startup-check", "/", "--app-grace", "8s"];
    let template = Template { args, app_env: &[("LOAD_MS", "600000")], ..Template::LONG_TTL };
    let (nodes, [a, b]) = template.pair_of(Template::start_wrapper);
    wait_for_output(&a, &nodes, &["status"], 0, &["--proxy-startup-check has not passed"]);

    let warning = a.sidecar.wait_for_message("app not serving: stepping down", 1, SOON);
    assert!(warning.text("hint").contains("--app-grace"), "{warning:?}");
    assert_eq!(a.sidecar.wait_for_message("stepping down", 1, SOON).text("reason"), "hook-failed");
    b.sidecar.wait_for_message("app starting", 1, SOON);
    let status = a.inspect(&["status"], &nodes);
    assert!(status.code == 1 && status.stdout.contains("--app-grace"), "{status:?}");
    assert_every_tool_names(&a, &nodes, &["--proxy-startup-check has not passed: status 503", "raise --app-grace"]);
}

#[test]
#[ignore = "needs go"]
fn a_startup_probe_gives_more_time_than_the_app_grace_and_lengthens_no_shutdown() {
    let nodes = start_nodes();
    let template = Template { args: &["--app-grace", "2s"], app_env: &[("OPEN_MS", "4000")], ..Template::DEFAULT };
    let probe = r#"{"exec": {"command": ["true"]}, "initialDelaySeconds": 300, "failureThreshold": 30}"#;
    let start = |identity, check| {
        template.start_wrapper_with(template.replica(identity, &nodes.urls()).args(["--proxy-startup-check", check]))
    };
    let a = start("a", probe);
    a.sidecar.wait_for_message("app serving", 1, SOON);
    assert!(a.sidecar.logged("stepping down").is_empty());
    let stops_within = |pod: &Pod| {
        eventually("it starts", SOON, || pod.sidecar.logged("started").pop()).text("stops_within").to_owned()
    };
    assert_eq!(stops_within(&a), stops_within(&start("b", "exec:true")));
}
