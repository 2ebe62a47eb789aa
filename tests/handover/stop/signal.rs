//! A `--stop-signal` that would otherwise be forwarded, sent to a wrapper with the proxy, as `docker stop` does.

use rustix::process::Signal;
use test_support::witness::as_service;
use test_support::{SOON, TempDir};

use super::{DEFAULT_TIMERS, printed, store, wait_printed};
use crate::callers::{Post, at_fixed_rate};
use crate::journal::Journal;
use crate::nodes::start_nodes;
use crate::pod::Template;

fn stop_with_quit(save_ms: u64) {
    let template = Template { args: &["--stop-signal", "QUIT", "--routing-delay", "0s"], ..DEFAULT_TIMERS };
    let (nodes, directory) = (start_nodes(), TempDir::new());
    let app = |address: &str| store(address, &directory.join("writes"), save_ms);
    let start = |identity| template.start_around(as_service(template.replica(identity, &nodes.urls())), app);
    let a = start("a");
    wait_printed(&a.sidecar, "ready", 1);
    let b = start("b");
    b.wait_for_holder(&a);
    let callers = at_fixed_rate(&[b.address()], 20);
    let mut slow = Post::begin(&b, &a, 0);

    a.sidecar.process().signal(Signal::QUIT);
    a.sidecar.wait_for_message("stepping down", 1, SOON);
    b.wait_until_held(1);
    assert_eq!(printed(&a.sidecar, "signal"), [""; 0], "the app was signalled before the drain had ended");
    slow.send_body();
    slow.assert_served_by(&a);
    assert_eq!(a.sidecar.wait_exit(SOON), 0);

    Post::send(&b).assert_served_by(&b);
    callers.finish_without_failure();
    wait_printed(&a.sidecar, "saved", 1);
    assert_eq!(printed(&a.sidecar, "signal"), ["signal SIGQUIT from parent"]);
    assert_eq!(a.sidecar.wait_for_message("stepped down", 1, SOON).text("reason"), "shutdown");
    Journal::check_no_overlap([&a, &b]);
}

#[test]
#[ignore = "needs python"]
fn the_stop_signal_drains_the_proxy_and_reaches_the_app_once() {
    stop_with_quit(100);
}

/// The app's port is closed for longer than a leader tolerates outside of a step-down.
#[test]
#[ignore = "needs python"]
fn the_wrapper_exits_after_an_app_that_saves_with_its_port_closed() {
    stop_with_quit(5000);
}
