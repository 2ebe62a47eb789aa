//! Apps that are slow to start, or that open their port before they are ready.

use test_support::{SOON, boot_ms, figure, wait_until};

use crate::callers::{Post, at_fixed_rate};
use crate::diagnosis::resign_and_wait;
use crate::journal::Journal;
use crate::nodes::start_nodes;
use crate::pod::Template;

/// An app that answers 503 during its first second, as Prometheus does while it loads its data.
const LOADING: Template = Template {
    args: &["--proxy-startup-check", "/", "--on-exit", "restart", "--routing-delay", "0s"],
    app_env: &[("LOAD_MS", "1000")],
    ..Template::LONG_TTL
};

#[test]
#[ignore = "needs go"]
fn a_child_gets_no_request_until_its_startup_check_passes_after_each_election_and_restart() {
    let (_nodes, [a, b]) = LOADING.pair_of(Template::start_wrapper);
    let callers = at_fixed_rate(&[a.address(), b.address()], 20);
    a.resign();
    callers.first_success_after(b.sidecar.wait_elected(1, SOON).at());
    callers.finish_without_failure();

    b.kill_app();
    b.sidecar.wait_for_message("program ended", 1, SOON);
    at_fixed_rate(&[a.address(), b.address()], 20).finish_without_failure();
    assert_eq!(b.sidecar.logged("elected").len(), 1);
    Journal::check_no_overlap([&a, &b]);
}

#[test]
#[ignore = "needs go"]
fn a_sidecar_checks_an_app_again_that_has_restarted_between_two_requests() {
    let args = &["--proxy-startup-check", "/", "--app-detect", "off"];
    // `/readyz` shows the reason only while the app loads, which has to outlast a stall of the host.
    let template = Template { args, app_env: &[("LOAD_MS", "3000")], ..LOADING };
    let (_nodes, [mut a, b]) = template.pair();
    Post::send(&b).assert_served_by(&a);
    a.kill_app();
    a.restart_app();
    wait_until("the restart is noticed", SOON, || a.sidecar.readyz().1.contains("status 503"));
    for mut post in [&a, &b].map(Post::send) {
        post.assert_served_by(&a);
    }
}

/// The hold limit for a handover is 2 s + 100 ms + 100 ms + 250 ms.
#[test]
#[ignore = "needs go"]
fn requests_outwait_the_hold_limit_while_a_child_has_not_opened_its_port() {
    let args = &["--stop-timeout", "100ms", "--routing-delay", "0s"];
    let template = Template { args, app_env: &[("OPEN_MS", "4000")], ..Template::DEFAULT };
    let (_nodes, [a, b]) = template.pair_of(Template::start_wrapper);
    let calls = at_fixed_rate(&[a.address(), b.address()], 20).finish_without_failure();
    assert!(calls.longest_wait() > 2450, "no request has outwaited the hold limit: {} ms", calls.longest_wait());
    figure("an app that opens its port after 4 s", &format!("0 of {} requests failed", calls.0.len()));
}

#[test]
#[ignore = "needs go"]
fn a_leader_whose_startup_check_never_passes_hands_over_its_held_requests() {
    let nodes = start_nodes();
    let args = &["--proxy-startup-check", "/", "--app-grace", "3s"];
    let working = Template { args, ..Template::DEFAULT };
    let a = Template { app_env: &[("LOAD_MS", "600000")], ..working }.start_wrapper("a", &nodes.urls());
    let elected = a.sidecar.wait_elected(1, SOON);
    let b = working.start_wrapper("b", &nodes.urls());
    Post::send(&a).assert_served_by(&b);

    let step_down = a.sidecar.wait_for_message("stepping down", 1, SOON);
    assert_eq!(step_down.text("reason"), "hook-failed");
    assert!(step_down.at() - elected.at() >= 3000, "the app got less than --app-grace");
    let cause = "--proxy-startup-check has not passed: status 503";
    assert_eq!(a.sidecar.wait_for_message("app not serving: stepping down", 1, SOON).text("reason"), cause);
    assert!(a.sidecar.readyz().1.contains(&format!("in its last leadership, {cause}")));
}

/// A step-down would kill the child, so an app that needs longer than `--app-grace` would start on no replica.
#[test]
#[ignore = "needs go"]
fn without_a_check_a_child_may_take_longer_than_the_app_grace_to_open_its_port() {
    let template = Template { args: &["--app-grace", "2s"], app_env: &[("OPEN_MS", "4000")], ..Template::DEFAULT };
    let (_nodes, [a, b]) = template.pair_of(Template::start_wrapper);
    a.sidecar.wait_for_message("app not serving", 1, SOON);
    Post::send(&b).assert_served_by(&a);
    assert_eq!(a.sidecar.logged("program started").len(), 1);
}

#[test]
#[ignore = "needs go"]
fn resign_waits_until_the_successor_serves() {
    let template = Template { app_env: &[("LOAD_MS", "3000")], ..LOADING };
    let (_nodes, [a, b]) = template.pair_of(Template::start_wrapper);
    let output = resign_and_wait(&a, &[]);
    assert!(output.code == 0 && output.stdout.contains("leader: b") && !output.stdout.contains("yet"), "{output:?}");
    assert!(boot_ms() >= b.sidecar.wait_elected(1, SOON).at() + 3000, "resign has returned while the app was loading");

    let output = resign_and_wait(&b, &["--to", "a", "--timeout", "2500ms"]);
    assert!(output.code == 1 && output.stdout.contains("the leader does not serve yet"), "{output:?}");
}

#[test]
#[ignore = "needs go"]
fn a_health_check_that_waits_for_the_child_is_explained() {
    let nodes = start_nodes();
    let args = &["--app-ready", "file:/nonexistent/written-by-the-child", "--app-ready-every", "100ms"];
    let pod = Template { args, protocol: None, ..Template::DEFAULT }.start_wrapper("a", &nodes.urls());
    let warning = pod.sidecar.wait_for_message("app not healthy", 1, SOON);
    assert!(warning.text("hint").contains("CMD runs only on the leader"), "{warning:?}");
}
