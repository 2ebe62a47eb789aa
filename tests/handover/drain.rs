//! The drain and the stop of a wrapped app, each of which has its own timeout.

use test_support::{SOON, figure};

use crate::callers::{Post, at_fixed_rate};
use crate::journal::Journal;
use crate::pod::{Pod, Template};

/// The time that the app needs to save its state after SIGTERM, in milliseconds. It is four times the TTL.
const SAVE: u64 = 8000;
const SAVING: Template = Template { app_env: &[("SAVE_MS", "8000")], ..Template::DEFAULT };

/// Resigns while a long poll is open. Returns the time from the step-down to the child's stop signal.
fn resign_with_long_poll(leader: &Pod) -> u64 {
    Post::send(leader).assert_served_by(leader);
    let mut poll = Post::begin(leader, leader, 600_000);
    poll.send_body();
    let step_down = leader.resign();
    assert_eq!(poll.response().header("redleader-error"), Some("connection-lost"));
    let signalled = leader.sidecar.wait_for_message("stopping program", 1, SOON).at();
    let ended = leader.sidecar.wait_for_message("program ended", 1, SOON);
    assert_eq!(ended.number("code"), Some(0), "the app was killed while it saved");
    assert_eq!(leader.sidecar.wait_for_message("stepped down", 1, SOON).text("reason"), "resign");
    signalled - step_down.at()
}

#[test]
#[ignore = "needs Go: make test"]
fn a_long_poll_does_not_shorten_the_stop_timeout() {
    let (_nodes, [a, b]) = SAVING.pair_of(Template::start_wrapper);
    let callers = at_fixed_rate(&[a.address(), b.address()], 5);
    let drain = resign_with_long_poll(&a);
    assert!(drain >= 10_000, "the default drain timeout is the stop timeout, but the drain took {drain} ms");
    // The requests have waited for both timeouts, which is longer than the TTL and either of them.
    callers.finish_without_failure();
    Journal::check_no_overlap([&a, &b]);
}

#[test]
#[ignore = "needs Go: make test"]
fn the_drain_timeout_limits_the_wait_of_other_clients() {
    let template = Template { args: &["--proxy-drain-timeout", "1s"], ..SAVING };
    let (_nodes, [a, b]) = template.pair_of(Template::start_wrapper);
    let callers = at_fixed_rate(&[a.address(), b.address()], 20);
    let drain = resign_with_long_poll(&a);
    let waited = callers.finish_without_failure().longest_wait();
    let start = b.sidecar.wait_for_message("app serving", 1, SOON).number("elapsed_ms").unwrap();
    // The election of the successor has no timer of its own, and takes less than a TTL.
    assert!((1000..1000 + template.ttl).contains(&drain), "the drain took {drain} ms");
    assert!(waited < 1000 + SAVE + start + template.ttl, "a request has waited for {waited} ms");
    let text = format!("clients waited at most {waited} ms: drain {drain} ms, stop {SAVE} ms, start {start} ms");
    figure("a long poll and a drain timeout of 1 s", &text);
    Journal::check_no_overlap([&a, &b]);
}

#[test]
#[ignore = "needs Go: make test"]
fn a_child_that_outlasts_the_stop_timeout_is_killed_with_a_warning() {
    let (_nodes, [a, b]) = Template { args: &["--stop-timeout", "200ms"], ..SAVING }.pair_of(Template::start_wrapper);
    Post::send(&a).assert_served_by(&a);
    a.resign();
    let warning = a.sidecar.wait_for_message("program killed", 1, SOON);
    assert!(warning.text("level") == "WARN" && warning.text("reason").contains("--stop-timeout"), "{warning:?}");
    Post::send(&a).assert_served_by(&b);
}
