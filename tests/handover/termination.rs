//! The end of a pod: the two `preStop` hooks, and SIGTERM.

use std::net::TcpStream;
use std::time::Duration;

use test_support::{SOON, boot_ms, eventually, let_time_pass, stays_true};

use crate::callers::{Post, connect, kept_connection};
use crate::journal::Journal;
use crate::pod::Template;

/// The time for which the hooks keep a pod, so that the Service forgets it.
const ROUTING_DELAY: Duration = Duration::from_secs(5);

#[test]
#[ignore = "needs go"]
fn the_hooks_delay_the_apps_sigterm_until_its_requests_have_ended() {
    let (_nodes, [a, b]) = Template::DEFAULT.pair();
    let mut slow = Post::begin(&a, &a, 0);
    std::thread::scope(|scope| {
        scope.spawn(|| a.delete());
        a.sidecar.wait_for_message("stepping down", 1, SOON);
        let mut held = Post::send(&a);
        let_time_pass("a hook with a fixed delay would return", ROUTING_DELAY + Duration::from_secs(1));
        slow.send_body();
        slow.assert_served_by(&a);
        held.assert_served_by(&b);
    });
    Journal::check_no_overlap([&a, &b]);
}

#[test]
#[ignore = "needs go"]
fn drain_with_handover_forwards_until_the_service_has_forgotten_the_pod() {
    let (_nodes, [a, b]) = Template::DEFAULT.pair();
    let began = boot_ms();
    let hook = a.sidecar.begin(&["drain", "--handover"]);
    b.sidecar.wait_elected(1, SOON);
    Post::send(&a).assert_served_by(&b);
    assert_eq!(hook.wait_exit(SOON), 0);
    assert!(Duration::from_millis(boot_ms() - began) >= ROUTING_DELAY);
    Post::send(&a).assert_served_by(&b);
    b.resign();
    stays_true("the drained replica does not campaign", Duration::from_millis(a.template.ttl), || !a.sidecar.leads());
    Journal::check_no_overlap([&a, &b]);
}

#[test]
#[ignore = "needs go"]
fn the_apps_hook_alone_changes_nothing() {
    let (_nodes, [a, b]) = Template::DEFAULT.pair();
    let (before, began) = (Post::send(&b).assert_served_by(&a), boot_ms());
    a.wait_until_drained();
    assert!(Duration::from_millis(boot_ms() - began) >= ROUTING_DELAY);
    assert_eq!(Post::send(&b).assert_served_by(&a).token, before.token);
}

#[test]
#[ignore = "needs go"]
fn a_leader_finishes_its_running_and_held_requests_after_sigterm() {
    let (_nodes, [a, b]) = Template::DEFAULT.pair();
    let (mut idle, mut slow) = (kept_connection(&a), Post::begin(&a, &a, 0));
    a.resign();
    let mut held = Post::send_on(connect(&a), 500, 10);
    a.wait_until_held(1);
    a.sidecar.term();
    eventually("the proxy port closes", SOON, || TcpStream::connect(a.address()).err());
    slow.send_body();
    slow.assert_served_by(&a);
    held.assert_served_by(&b);
    assert_eq!(a.sidecar.wait_exit(SOON), 0);
    assert!(idle.line().is_err());
    Journal::check_no_overlap([&a, &b]);
}

#[test]
#[ignore = "needs go"]
fn sigterm_alone_hands_over_after_the_requests_in_flight() {
    let (_nodes, [a, b]) = Template::DEFAULT.pair();
    let mut slow = Post::begin(&b, &a, 300);
    a.sidecar.term();
    a.sidecar.wait_for_message("stepping down", 1, SOON);
    let mut next = Post::send(&b);
    slow.send_body();
    slow.assert_served_by(&a);
    next.assert_served_by(&b);
    assert_eq!(a.sidecar.wait_exit(SOON), 0);
    Journal::check_no_overlap([&a, &b]);
}

#[test]
#[ignore = "needs go"]
fn a_standby_finishes_its_forwarded_requests_after_sigterm() {
    let (_nodes, [a, b]) = Template::DEFAULT.pair();
    let mut forwarded = Post::begin(&b, &a, 1500);
    b.sidecar.term();
    eventually("the proxy port closes", SOON, || TcpStream::connect(b.address()).err());
    forwarded.send_body();
    forwarded.assert_served_by(&a);
    assert_eq!(b.sidecar.wait_exit(SOON), 0);
}
