//! The proxy together with the process wrapper and hooks.

use std::process::Command;

use test_support::{Line, Process, SOON, eventually, wait_until};

use crate::callers::Post;
use crate::journal::Journal;
use crate::pod::{Pod, Template};

/// The child exits at once on its stop signal, so the request in flight succeeds only if the gate drains first.
#[test]
#[ignore = "needs go"]
fn the_child_stops_after_its_requests_and_the_next_ones_wait_for_the_new_child() {
    let (_nodes, [a, b]) = Template::DEFAULT.pair_of(Template::start_wrapper);
    for (former, next, is_exiting) in [(&a, &b, false), (&b, &a, true)] {
        let mut slow = Post::begin(former, former, 300);
        if is_exiting {
            next.command(&["drain", "--undo"]);
            former.sidecar.term();
            former.sidecar.wait_for_message("stepping down", 1, SOON);
        } else {
            former.resign();
        }
        let mut held = Post::send(next);
        next.wait_until_held(1);
        slow.send_body();
        slow.assert_served_by(former);
        held.assert_served_by(next);
    }
    b.sidecar.wait_exit(SOON);
    Journal::check_no_overlap([&a, &b]);
}

#[test]
#[ignore = "needs go"]
fn requests_wait_for_a_restarted_child() {
    let (_nodes, [a, b]) =
        Template { args: &["--on-exit", "restart"], ..Template::DEFAULT }.pair_of(Template::start_wrapper);
    let mut lost = Post::begin(&a, &a, 600_000);
    lost.send_body();
    a.kill_app();
    assert_eq!(lost.response().header("redleader-error"), Some("connection-lost"));
    // The kernel closes a killed process's sockets one by one, so its port may still accept and lose a request.
    a.sidecar.wait_for_message("program ended", 1, SOON);
    for mut post in [&a, &b].map(Post::send) {
        post.assert_served_by(&a);
    }
    assert_eq!(a.sidecar.logged("elected").len(), 1);
    Journal::check_no_overlap([&a, &b]);
}

/// The app of a sidecar listens all the time, so only the gate can order its requests between the hooks.
#[test]
#[ignore = "needs go"]
fn requests_run_between_the_two_hooks() {
    const HOOKS: &[&str] = &[
        "--on-elected=sh -c 'sleep 0.3; date +elected=%s%N >&2'",
        "--on-stepped-down=sh -c 'date +stepped-down=%s%N >&2'",
        "--hook-timeout=1s",
    ];
    let time_of = |pod: &Pod, hook: &str| -> u64 {
        let parse = |line: Line| line.text.strip_prefix(hook)?.parse().ok();
        let nanos: u64 = eventually(hook, SOON, || pod.sidecar.process().stderr().into_iter().find_map(parse));
        nanos / 1000
    };
    let (_nodes, [a, b]) = Template { ttl: 5000, grace: 2000, args: HOOKS, ..Template::DEFAULT }.pair();
    let mut slow = Post::begin(&a, &a, 300);
    a.resign();
    let mut held = Post::send(&b);
    slow.send_body();
    let (last, first) = (slow.assert_served_by(&a), held.assert_served_by(&b));
    assert!(last.end <= time_of(&a, "stepped-down="), "--on-stepped-down ran during {last:?}");
    assert!(time_of(&b, "elected=") <= first.start, "{first:?} began during --on-elected");
    Journal::check_no_overlap([&a, &b]);
}

/// strace stands in for an overloaded host: it delays the start of the reaper and the watchdog by 1 s each, while
/// extends keep sending the watchdog new times.
#[test]
#[ignore = "needs go, root, strace"]
fn a_slow_start_of_the_watchdog_does_not_count_as_a_hang_with_strace_as_root() {
    let template = Template { args: &["--renew-every", "400ms"], ..Template::LONG_TTL };
    let (_nodes, [a, b]) = template.pair_of(Template::start_wrapper);
    let mut command = Command::new("strace");
    command.args(["-f", "-q", "-o", "/dev/null", "-e", "trace=execve", "-e", "inject=execve:delay_exit=1s:when=1"]);
    command.args(["-p", &b.sidecar.pid().to_string()]);
    let _tracer = Process::start("strace", command);
    let status = || std::fs::read_to_string(format!("/proc/{}/status", b.sidecar.pid())).unwrap();
    wait_until("the tracer has attached", SOON, || !status().contains("TracerPid:\t0"));
    a.resign();
    let started = b.sidecar.wait_for_message("program started", 1, SOON);
    assert!(started.at() - b.sidecar.wait_elected(1, SOON).at() >= 2000, "the start was not delayed");
    Post::send(&a).assert_served_by(&b);
}
