//! The drain and the stop of a wrapped app, each of which has its own timeout.

use std::process::Command;

use test_support::{Process, SOON, eventually, figure};

use crate::callers::{Post, at_fixed_rate, connect, new_id};
use crate::journal::{Journal, wait_for_start};
use crate::nodes::start_nodes;
use crate::pod::{NODE_JS, Pod, Template};
use crate::programs::program;

/// The time that the app needs to save its state after SIGTERM, in milliseconds. It is four times the TTL.
const SAVE: u64 = 8000;
const SAVING: Template = Template { app_env: &[("SAVE_MS", "8000")], ..Template::DEFAULT };

/// The settings that `inject` writes for a termination grace period of 300 s, as far as they affect a stop.
const INJECTED: Template = Template {
    args: &["--proxy-drain-timeout", "5s", "--stop-timeout", "300s", "--stop-target", "program", "--exit-on-failure"],
    ..Template::LONG_TTL
};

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
#[ignore = "needs go"]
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
#[ignore = "needs go"]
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
#[ignore = "needs go"]
fn a_child_that_outlasts_the_stop_timeout_is_killed_with_a_warning() {
    let (_nodes, [a, b]) = Template { args: &["--stop-timeout", "200ms"], ..SAVING }.pair_of(Template::start_wrapper);
    Post::send(&a).assert_served_by(&a);
    a.resign();
    let warning = a.sidecar.wait_for_message("program killed", 1, SOON);
    assert!(warning.text("level") == "WARN" && warning.text("reason").contains("--stop-timeout"), "{warning:?}");
    Post::send(&a).assert_served_by(&b);
}

#[test]
#[ignore = "needs go"]
fn a_long_poll_delays_other_clients_only_until_the_app_ends_it_at_its_stop_signal() {
    let (_nodes, [a, b]) = Template { app_env: &[("SAVE_MS", "1")], ..INJECTED }.pair_of(Template::start_wrapper);
    let callers = at_fixed_rate(&[a.address(), b.address()], 20);
    resign_with_long_poll(&a);
    let waited = callers.finish_without_failure().longest_wait();
    let at = |pod: &Pod, message| pod.sidecar.wait_for_message(message, 1, SOON).at();
    let stop = at(&a, "program ended") - at(&a, "stopping program");
    let start = at(&b, "app serving") - at(&a, "work stopped");
    // The drain timeout, and the second that follows CMD's exit.
    assert!(waited <= 6000 + stop + start, "a request has waited for {waited} ms: stop {stop} ms, start {start} ms");
    figure("a long poll with inject's settings", &format!("clients waited {waited} ms: stop {stop}, start {start}"));
    Journal::check_no_overlap([&a, &b]);
}

#[test]
#[ignore = "needs go"]
fn requests_of_20_s_outlast_the_drain_timeout_if_the_app_stops_gracefully() {
    let (_nodes, [a, b]) = Template { app_env: &[("GRACEFUL", "1")], ..INJECTED }.pair_of(Template::start_wrapper);
    let mut slow = [&a, &b].map(|through| Post::begin(through, &a, 20_000));
    slow.iter_mut().for_each(Post::send_body);
    a.resign();
    let mut held = Post::send(&b);
    let signalled = a.sidecar.wait_for_message("stopping program", 1, SOON).at();
    for post in &mut slow {
        post.assert_served_by(&a);
    }
    held.assert_served_by(&b);
    let ended = a.sidecar.wait_for_message("program ended", 1, SOON).at();
    assert!(ended - signalled > 5000, "the signal came only {} ms before the requests ended", ended - signalled);
    assert!(a.sidecar.logged("request cut").is_empty());
    Journal::check_no_overlap([&a, &b]);
}

/// Node.js ignores SIGWINCH, and so stands for a server that finishes its calls.
#[test]
#[ignore = "needs curl, node"]
fn an_unanswered_http2_call_outlasts_the_drain_timeout_too() {
    let nodes = start_nodes();
    let args = &["--proxy-drain-timeout", "100ms", "--stop-timeout", "1m", "--stop-signal", "WINCH"];
    let template = Template { protocol: Some("tcp"), args, ..Template::LONG_TTL };
    let script = program(NODE_JS).get_args().next().unwrap().to_str().unwrap().to_owned();
    let child = |address: &str| ["node", &script, address, "h2c"].map(String::from).to_vec();
    let a = template.start_around(template.replica("a", &nodes.urls()), child);
    a.sidecar.wait_for_message("app serving", 1, SOON);
    let id = new_id();
    let mut curl = Command::new("curl");
    curl.args(["-sS", "--http2-prior-knowledge", "--noproxy", "*", "--data", "0123456789", "--write-out", "\\n"]);
    curl.arg(format!("http://{}/?ms=4000&id={id}", a.address()));
    let curl = Process::start("curl", curl);
    wait_for_start(&a, &id);
    a.resign();
    let signalled = a.sidecar.wait_for_message("stopping program", 1, SOON).at();
    assert_eq!(curl.wait_exit(SOON), 0, "{:?}", curl.stderr());
    let response = eventually("curl prints the response", SOON, || curl.stdout().pop());
    assert_eq!(response.text, format!("{id} 10"));
    assert!(signalled < response.boot_ms, "the call has ended within the drain");
}

/// The server is no descendant of CMD, as with `docker run`, so nothing but the gate can end the request.
#[test]
#[ignore = "needs go"]
fn a_request_that_outlives_cmd_is_cut_after_its_exit_and_before_the_hook() {
    let nodes = start_nodes();
    let args = &["--proxy-drain-timeout", "100ms", "--on-stepped-down", "true", "--hook-timeout", "10s"];
    let template = Template { args, ..Template::LONG_TTL };
    let mut a = template.start_around(template.replica("a", &nodes.urls()), |_| vec!["sleep".into(), "600".into()]);
    a.restart_app();
    let mut poll = Post::begin(&a, &a, 600_000);
    poll.send_body();
    a.resign();
    assert_eq!(poll.response().header("redleader-error"), Some("connection-lost"));
    let hook = a.sidecar.wait_for_message("program started", 2, SOON);
    assert_eq!(hook.text("program"), "--on-stepped-down");
    let cut = a.sidecar.wait_for_message("connections cut", 1, SOON).at();
    let ended = a.sidecar.wait_for_message("program ended", 1, SOON).at();
    assert!(ended < cut && cut <= hook.at(), "CMD ended at {ended}, the cut came at {cut}, and {hook:?}");
}

#[test]
#[ignore = "needs python"]
fn the_stop_signal_waits_for_the_app_to_read_an_upload_that_it_has_answered_early() {
    let (_nodes, [a, b]) = Template { app: "late_reader.py", ..Template::DEFAULT }.pair_of(Template::start_wrapper);
    // The second upload passes a standby.
    for leader in [&a, &b] {
        let mut upload = connect(&a);
        upload.send(b"POST / HTTP/1.1\r\nHost: app\r\nContent-Length: 20000\r\n\r\n").unwrap();
        assert_eq!(upload.read_response(false).unwrap().status, 202);
        leader.resign();
        upload.send(&[b'x'; 20_000]).unwrap();
        leader.sidecar.wait_for_message("stepped down", 1, SOON);
        let size = eventually("the app has read the upload", SOON, || leader.sidecar.process().stdout().pop());
        assert_eq!(size.text, "20000");
    }
}
