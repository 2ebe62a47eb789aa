//! The hold limit follows the state of the leader: it outlasts a slow handover, and ends if no successor can come.

use test_support::{SOON, boot_ms, eventually, figure};

use crate::callers::{Post, at_fixed_rate};
use crate::journal::Journal;
use crate::nodes::start_nodes;
use crate::pod::{Pod, Template};

/// A replica whose own flags give a hold limit of 2.1 s.
const HASTY: Template = Template { args: &["--stop-timeout", "100ms", "--routing-delay", "0s"], ..Template::DEFAULT };
/// The time after the TTL within which a replica without a successor has exited.
const EXIT_MARGIN_MS: u64 = 2000;

/// Hands over under load from a replica with the first template to one with the second.
fn assert_no_request_fails(leader: Template, standby: Template, begin: impl FnOnce(&Pod)) {
    let nodes = start_nodes();
    let a = leader.start("a", &nodes.urls());
    a.sidecar.wait_elected(1, SOON);
    let b = standby.start("b", &nodes.urls());
    b.wait_for_holder(&a);
    let callers = at_fixed_rate(&[b.address()], 20);
    begin(&a);
    callers.first_success_after(b.sidecar.wait_elected(1, SOON).at());
    let calls = callers.finish_without_failure();
    assert!(calls.longest_wait() > 3000, "no request has outwaited its replica's limit: {} ms", calls.longest_wait());
    assert!(b.sidecar.logged("request held")[0].text("error").contains("the leader is handing over"));
    Journal::check([&a, &b]);
}

#[test]
#[ignore = "needs go"]
fn a_standby_outwaits_the_longer_drain_of_a_leader_that_resigns_or_stops() {
    let patient = Template { args: &["--proxy-drain-timeout", "4s", "--routing-delay", "0s"], ..HASTY };
    let endings: [fn(&Pod); 2] = [|pod| drop(pod.resign()), |pod| pod.sidecar.term()];
    for end in endings {
        assert_no_request_fails(patient, HASTY, |a| {
            let _long_poll = Post::begin(a, a, 0);
            end(a);
            a.sidecar.wait_for_message("connections cut", 1, SOON);
        });
    }
}

#[test]
#[ignore = "needs go"]
fn the_leader_and_a_standby_outwait_a_handover_delay() {
    let args = &["--handover-delay", "4s", "--stop-timeout", "100ms"];
    assert_no_request_fails(Template { args, ..HASTY }, HASTY, |a| {
        a.resign();
        assert_eq!(Post::send(a).response().status, 200);
    });
}

#[test]
#[ignore = "needs go"]
fn a_replica_without_a_startup_check_outwaits_that_of_its_successor() {
    let nodes = start_nodes();
    let a = HASTY.start("a", &nodes.urls());
    a.sidecar.wait_elected(1, SOON);
    let args = &["--proxy-startup-check", "/"];
    let b = Template { args, app_env: &[("LOAD_MS", "4000")], ..HASTY }.start_wrapper("b", &nodes.urls());
    b.wait_for_holder(&a);
    a.resign();
    Post::send(&a).assert_served_by(&b);
}

/// Stops all replicas under load, and asserts that each exits in time after the release.
fn assert_exit_without_successor(what: &str, count: usize, stop: fn(&Pod)) {
    // The requests that arrive within the routing delay are held.
    let template = Template { args: &["--routing-delay", "1s"], ..Template::DEFAULT };
    let nodes = start_nodes();
    let pods: Vec<Pod> = ["a", "b", "c"][..count].iter().map(|it| template.start_wrapper(it, &nodes.urls())).collect();
    let callers = at_fixed_rate(&pods.iter().map(Pod::address).collect::<Vec<_>>(), 30);
    // A standby that has not been stopped yet could win, and would then release the lock later.
    pods.iter().filter(|pod| !pod.sidecar.leads()).for_each(|pod| pod.command(&["drain"]));
    let leader = eventually("a replica leads", SOON, || pods.iter().find(|pod| pod.sidecar.leads()));
    stop(leader);
    let released = leader.sidecar.wait_for_message("stepped down", 1, SOON).at();
    let stopped = boot_ms();
    pods.iter().filter(|pod| !std::ptr::eq(*pod, leader)).for_each(|pod| pod.sidecar.term());
    for pod in &pods {
        pod.sidecar.wait_exit(SOON);
        let exited = pod.sidecar.process().ended().unwrap().1;
        assert!(
            exited <= stopped + template.ttl + EXIT_MARGIN_MS,
            "it exited {} ms after the release",
            exited - released
        );
        figure(
            &format!("exit without a successor, TTL 2 s, {what}"),
            &format!("{} ms after the release", exited - released),
        );
    }
    drop(callers.finish());
    let failure = leader.sidecar.wait_for_message("request failed", 1, SOON);
    assert!(
        leader.sidecar.logged("request failed").iter().any(|line| line.text("cause") == "no-leader"),
        "{failure:?}"
    );
}

#[test]
#[ignore = "needs go"]
fn a_last_replica_under_load_exits_a_ttl_after_sigterm() {
    assert_exit_without_successor("SIGTERM", 1, |pod| pod.sidecar.term());
}

#[test]
#[ignore = "needs go"]
fn a_last_replica_under_load_exits_a_ttl_after_its_app_has_crashed() {
    assert_exit_without_successor("a crash of the app", 1, |pod| {
        pod.kill_app();
    });
}

#[test]
#[ignore = "needs go"]
fn replicas_that_stop_together_under_load_exit_after_a_ttl() {
    assert_exit_without_successor("three replicas", 3, |pod| pod.sidecar.term());
}
