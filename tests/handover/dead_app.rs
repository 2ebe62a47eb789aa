//! A leader whose app refuses connections.

use std::net::TcpListener;
use std::time::Duration;

use test_support::{HttpConnection, Port, SOON, stays_true, wait_until};

use crate::callers::Post;
use crate::diagnosis::{status_page, unwrapped};
use crate::journal::Journal;
use crate::nodes::start_nodes;
use crate::pod::{Ports, Template};

/// An app counts as dead after 600 ms instead of 3 s.
const QUICK: Template = Template { args: &["--app-ready-every", "200ms"], ..Template::DEFAULT };
/// Three times the time after which an app counts as dead.
const LONGER_THAN_DEAD: Duration = Duration::from_millis(1800);

#[test]
#[ignore = "needs go"]
fn a_leader_hands_over_when_its_app_dies_even_without_requests_and_says_why_until_it_is_back() {
    let (nodes, [mut a, b]) = QUICK.pair();
    Post::send(&b).assert_served_by(&a);
    let killed = a.kill_app();
    let step_down = a.sidecar.wait_for_message("stepping down", 1, SOON);
    assert_eq!(step_down.text("reason"), "app-unhealthy");
    assert!(step_down.at() + 10 >= killed + 600, "the app got no time to restart");
    Post::send(&a).assert_served_by(&b);

    let cause = format!("the app refuses connections at {}", a.app_address());
    assert_eq!(a.sidecar.wait_for_message("app not serving: stepping down", 1, SOON).text("reason"), cause);
    let replicas = unwrapped(&b.inspect(&["replicas"], &nodes).stdout);
    assert!(replicas.contains(&format!("a: {cause}")), "{replicas}");
    assert!(a.sidecar.readyz().1.contains(&cause) && status_page(&a).contains(&cause));

    a.restart_app();
    wait_until("the fault is no longer shown", SOON, || !status_page(&a).contains("refuses"));
    Journal::check_no_overlap([&a, &b]);
}

#[test]
#[ignore = "needs go"]
fn with_app_detection_off_the_leader_stays_and_every_tool_names_the_fault() {
    let args = &["--app-ready-every", "200ms", "--app-detect", "off"];
    let (nodes, [a, b]) = Template { args, ..Template::LONG_TTL }.pair();
    Post::send(&b).assert_served_by(&a);
    let tools: [&[&str]; 4] = [&["status"], &["status", "--output", "json"], &["doctor", "--for", "0s"], &["replicas"]];
    for tool in tools {
        assert!(!b.inspect(tool, &nodes).stdout.contains("refuses"), "{tool:?}");
    }
    a.kill_app();
    a.sidecar.wait_for_message("app not serving", 1, SOON);
    let cause = format!("the app refuses connections at {}", a.app_address());
    for (tool, code) in tools.into_iter().zip([1, 1, 1, 0]) {
        let output = b.inspect(tool, &nodes);
        assert!(output.code == code && unwrapped(&output.stdout).contains(&cause), "{tool:?}: {output:?}");
    }
    let page = status_page(&a);
    assert!(page.contains("App not serving") && page.contains(&cause), "{page}");
    stays_true("the replica keeps the lock", LONGER_THAN_DEAD, || a.sidecar.leads());
}

#[test]
#[ignore = "needs go"]
fn an_app_that_listens_only_on_localhost_is_named_as_such() {
    let nodes = start_nodes();
    let (app, proxy, peer) = (Port::claim(), Port::claim(), Port::claim());
    let _listener = TcpListener::bind(app.address()).unwrap();
    let entry = format!("http:{}={}", proxy.address(), app.number());
    let peer_address = format!("127.0.0.2:{}", peer.number());
    let options = QUICK.replica("a", &nodes.urls()).args(["--proxy", &entry, "--peer-address", &peer_address]);
    let a = Template { protocol: None, ..QUICK }.start_sidecar(options, Ports::claim());
    let warning = a.sidecar.wait_for_message("app not serving: stepping down", 1, SOON);
    assert!(warning.text("reason").contains(&format!("it listens only on {}", app.address())), "{warning:?}");
}

#[test]
#[ignore = "needs go"]
fn an_app_may_open_its_port_only_while_it_leads() {
    let nodes = start_nodes();
    let mut a = QUICK.start_without_app("a", &nodes.urls());
    a.sidecar.wait_elected(1, SOON);
    let mut held = Post::send(&a);
    stays_true("the replica waits for its app", LONGER_THAN_DEAD, || a.sidecar.logged("stepping down").is_empty());
    a.restart_app();
    held.assert_served_by(&a);
}

#[test]
#[ignore = "needs go"]
fn a_leader_whose_app_never_opens_its_port_hands_over_after_the_app_grace() {
    let nodes = start_nodes();
    let template = Template { args: &["--app-grace", "2s"], ..Template::DEFAULT };
    let a = template.start_without_app("a", &nodes.urls());
    a.sidecar.wait_elected(1, SOON);
    let b = template.start("b", &nodes.urls());
    Post::send(&a).assert_served_by(&b);
    assert_eq!(a.sidecar.wait_for_message("stepping down", 1, SOON).text("reason"), "app-unhealthy");
}

#[test]
#[ignore = "needs go"]
fn one_unused_port_causes_no_step_down() {
    let nodes = start_nodes();
    let (proxy, unused) = (Port::claim(), Port::claim());
    let entry = format!("http:{}={}", proxy.address(), unused.address());
    let a = QUICK.start_with(QUICK.replica("a", &nodes.urls()).args(["--proxy", &entry]), Ports::claim());
    Post::send(&a).assert_served_by(&a);
    let _held = Post::send_on(HttpConnection::connect(&proxy.address(), SOON).unwrap(), 0, 10);
    a.wait_until_held(1);
    stays_true("the replica keeps the lock", LONGER_THAN_DEAD, || a.sidecar.logged("app not serving").is_empty());
    Post::send(&a).assert_served_by(&a);
}

/// The listener stands in for an overloaded app, because it accepts nothing, and its backlog is full at once.
#[test]
#[ignore = "needs go"]
fn an_overloaded_app_causes_no_step_down() {
    let nodes = start_nodes();
    let ports = Ports::claim();
    let listener = TcpListener::bind(ports.app.address()).unwrap();
    rustix::net::listen(&listener, 0).unwrap();
    let a = QUICK.start_sidecar(QUICK.replica("a", &nodes.urls()), ports);
    a.sidecar.wait_elected(1, SOON);
    let _posts = [(); 4].map(|()| Post::send(&a));
    assert!(a.sidecar.wait_for_message("request held", 1, SOON).text("error").contains("accepted no connection"));
    assert!(a.sidecar.logged("app not serving").is_empty() && a.sidecar.logged("stepping down").is_empty());
}

/// An app that shuts down closes its port first, and may still be working.
#[test]
#[ignore = "needs go"]
fn a_draining_leader_keeps_the_lock_after_its_app_has_closed_its_port() {
    let (_nodes, [a, b]) = QUICK.pair();
    Post::send(&b).assert_served_by(&a);
    a.command(&["drain"]);
    wait_until("the replica drains", SOON, || a.sidecar.readyz().1.starts_with("draining"));
    a.kill_app();
    stays_true("the replica keeps the lock", LONGER_THAN_DEAD, || a.sidecar.logged("stepping down").is_empty());
}
