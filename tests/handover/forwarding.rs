//! Clients that keep their connection to a standby, as an ingress controller does with a Service over all replicas.

use std::net::TcpListener;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use test_support::{
    HttpConnection, Mode, Proxy, SOON, Servers, assert_safe, boot_ms, eventually, figure, let_time_pass, scale,
    stays_true, wait_until,
};

use crate::callers::{Load, Post, connect};
use crate::journal::Journal;
use crate::nodes::{lock, start_nodes};
use crate::pod::{Pod, Template};

/// Sends a request, and returns the connection unless the response has announced its close.
fn exchange(connection: HttpConnection) -> Option<HttpConnection> {
    let mut post = Post::send_on(connection, 0, 10);
    let response = post.response();
    assert_eq!(response.status, 200, "{response:?}");
    response.header("connection").is_none().then(|| post.into_connection())
}

/// Starts the leader, its successor, and a third replica that never campaigns.
fn pair_and_standby() -> (Servers, [Pod; 3]) {
    let (nodes, [a, b]) = Template::LONG_TTL.pair();
    let standby = Template::LONG_TTL.start("c", &nodes.urls());
    standby.wait_for_holder(&a);
    standby.command(&["resign", "--for", "1h"]);
    (nodes, [a, b, standby])
}

fn routez(pod: &Pod) -> u16 {
    pod.sidecar.get("/routez").unwrap().status
}

#[test]
#[ignore = "needs go"]
fn a_standby_closes_only_connections_that_were_meant_for_the_leader_or_while_it_drains() {
    let (_nodes, [a, b]) = Template { args: &["--routing-delay", "1s"], ..Template::LONG_TTL }.pair();
    assert!(exchange(connect(&b)).is_some(), "a standby that has never led keeps connections");
    let to_former_leader = exchange(connect(&a)).expect("the leader keeps connections");
    a.resign();
    b.sidecar.wait_elected(1, SOON);
    let later = eventually("the routing delay passes", SOON, || exchange(connect(&a)));
    assert!(boot_ms() >= a.sidecar.wait_for_message("stepped down", 1, SOON).at() + 1000);
    assert!(exchange(to_former_leader).is_none(), "this connection was accepted during the leadership");

    let later = exchange(later).expect("this one was not");
    assert_eq!(routez(&a), 200);
    a.command(&["drain"]);
    wait_until("/routez shows the drain", SOON, || routez(&a) == 503);
    let mut kept = Some(later);
    wait_until("the draining replica closes the connection", SOON, || {
        kept = exchange(kept.take().unwrap());
        kept.is_none()
    });
}

#[test]
#[ignore = "needs go"]
fn no_request_on_a_kept_connection_to_a_standby_fails_in_handovers() {
    let (_nodes, [a, b, standby]) = pair_and_standby();
    let load = Load::start(&["client.go"], &standby.address(), 20);
    for round in 1..=scale().pick(5, 100) {
        for (former, next, elections) in [(&a, &b, round), (&b, &a, round + 1)] {
            next.command(&["drain", "--undo"]);
            former.resign();
            next.sidecar.wait_elected(elections, SOON);
            load.wait_for_success();
        }
    }
    let outcomes = load.finish();
    let failed: Vec<_> = outcomes.iter().filter(|outcome| !outcome.is_ok()).collect();
    assert!(failed.is_empty(), "{failed:?}");
    Journal::check_no_overlap([&a, &b, &standby]);
    figure("handovers behind a standby", &format!("0 of {} requests failed", outcomes.len()));
}

/// Sends requests without a pause until `is_over` is set. After each burst of 100 it pauses for 50 ms, so that step-downs
/// also meet standing admissions that are not used. Returns the number of requests.
fn send_bursts(pod: &Pod, is_over: &AtomicBool) -> u32 {
    let mut connection = connect(pod);
    let mut count = 0;
    while !is_over.load(Ordering::Relaxed) {
        connection = exchange(connection).expect("the standby keeps the client's connection");
        count += 1;
        if count % 100 == 0 {
            let_time_pass("the burst has ended", Duration::from_millis(50));
        }
    }
    count
}

#[test]
#[ignore = "needs go"]
fn no_request_on_a_busy_connection_to_a_standby_fails_in_handovers() {
    let (_nodes, [a, b, standby]) = pair_and_standby();
    let is_over = AtomicBool::new(false);
    let rounds = scale().pick(4, 100);
    let hand_over_repeatedly = || {
        for round in 1..=rounds {
            for (former, next, elections) in [(&a, &b, round), (&b, &a, round + 1)] {
                let served = || former.sidecar.metric("proxy_requests_total", &[("outcome", "served")]);
                let before = served();
                wait_until("the connections are busy", SOON, || served() >= before + 100.0);
                next.command(&["drain", "--undo"]);
                former.resign();
                next.sidecar.wait_elected(elections, SOON);
            }
        }
    };
    let count: u32 = std::thread::scope(|scope| {
        let clients = [(); 2].map(|()| scope.spawn(|| send_bursts(&standby, &is_over)));
        // The clients must also stop if a handover panics.
        let handed_over = scope.spawn(hand_over_repeatedly).join();
        is_over.store(true, Ordering::Relaxed);
        handed_over.unwrap();
        clients.map(|client| client.join().unwrap()).iter().sum()
    });
    Journal::check_no_overlap([&a, &b, &standby]);
    figure(&format!("{} handovers behind a busy standby", 2 * rounds), &format!("0 of {count} requests failed"));
}

/// Without the revocation, the step-down would wait 500 ms for the standby's idle limit.
#[test]
#[ignore = "needs go"]
fn an_unused_standing_admission_does_not_delay_a_handover() {
    let (_nodes, [a, b]) = Template { args: &["--routing-delay", "0s"], ..Template::LONG_TTL }.pair();
    let mut quickest = u64::MAX;
    for (round, (former, next)) in [(&a, &b), (&b, &a)].into_iter().cycle().take(6).enumerate() {
        next.command(&["drain", "--undo"]);
        let _kept = exchange(connect(next)).expect("the standby keeps the connection");
        let answered = boot_ms();
        former.resign();
        let released = former.sidecar.wait_for_message("stepped down", round / 2 + 1, SOON).at();
        quickest = quickest.min(released.saturating_sub(answered));
        wait_until("the successor leads", SOON, || next.sidecar.leads());
    }
    assert!(quickest < 400, "the quickest release came {quickest} ms after the last response");
}

#[test]
#[ignore = "needs go"]
fn a_kept_connection_sends_no_request_to_a_leader_that_is_frozen_or_gone() {
    let faults: [fn(&Pod); 2] = [|pod| pod.sidecar.stop(), |pod| _ = pod.sidecar.kill9()];
    for fault in faults {
        let (_nodes, [a, b]) = Template::DEFAULT.pair();
        let kept = exchange(connect(&b)).unwrap();
        fault(&a);
        let mut post = Post::send_on(kept, 0, 10);
        post.assert_served_by(&b);
        assert_safe!(!Journal::read([&a]).contains(&post.id), "the request ran twice");
    }
}

/// The listener stands in for a leader that rejects every call, and counts them.
#[test]
#[ignore = "needs go"]
fn one_probe_serves_all_held_requests() {
    const HELD: u8 = 200;
    const WATCHED: Duration = Duration::from_secs(1);
    let nodes = start_nodes();
    let peer = TcpListener::bind("127.0.0.1:0").unwrap();
    let owner = format!("lost:{}:{}", peer.local_addr().unwrap(), "A".repeat(22));
    for node in nodes.iter() {
        node.cli(&["SET", &lock(), &owner, "PX", "600000"]);
        node.cli(&["HSET", &format!("{{{}}}:redleader", lock()), "owner", &owner, "token", "7", "grant", "7"]);
    }
    let pod = Template { args: &["--stop-timeout", "1m"], ..Template::DEFAULT }.start("a", &nodes.urls());
    let mut posts: Vec<Post> = (0..HELD).map(|_| Post::send(&pod)).collect();
    peer.set_nonblocking(true).unwrap();
    let reject_calls = || std::iter::from_fn(|| peer.accept().ok()).count();
    wait_until("all requests are held", SOON, || {
        reject_calls();
        pod.sidecar.metric("proxy_held_requests", &[]) == f64::from(HELD)
    });
    reject_calls();

    let began = boot_ms();
    let mut calls = 0;
    stays_true("the calls are counted", WATCHED, || {
        calls += reject_calls();
        true
    });
    // The pause between two probes doubles from 2 ms up to 50 ms.
    let limit = 6 + (boot_ms() - began) / 50;
    assert!((1..=limit).contains(&(calls as u64)), "{calls} calls in {} ms", boot_ms() - began);
    figure("200 held requests", &format!("{calls} calls to the leader in {} ms", boot_ms() - began));

    nodes.iter().for_each(|node| _ = node.cli(&["PEXPIRE", &lock(), "1"]));
    posts.iter_mut().for_each(|post| assert_eq!(post.response().status, 200));
}

#[test]
#[ignore = "needs go"]
fn a_standby_that_reaches_neither_the_backend_nor_the_leader_fails_routez() {
    let nodes = start_nodes();
    let (paths, urls) = Proxy::before(&nodes);
    let a = Template::DEFAULT.start("a", &nodes.urls());
    a.sidecar.wait_elected(1, SOON);
    let b = Template::DEFAULT.start("b", &urls);
    b.wait_for_holder(&a);
    assert_eq!([&a, &b].map(routez), [200; 2]);

    paths.iter().for_each(|path| path.set(Mode::Blackhole));
    wait_until("the standby has lost the backend for a TTL", SOON, || {
        Post::send(&b).assert_served_by(&a);
        b.sidecar.get("/healthz").unwrap().status == 503
    });
    assert_eq!(routez(&b), 200, "it still reaches the leader");
    a.sidecar.stop();
    wait_until("/routez fails", SOON, || routez(&b) == 503);
    a.sidecar.cont();
    paths.iter().for_each(|path| path.set(Mode::Pass));
    wait_until("/routez passes again", SOON, || routez(&b) == 200);
}

#[test]
#[ignore = "needs go"]
fn the_ports_stay_open_for_the_routing_delay_after_sigterm() {
    let (_nodes, [a, b]) = Template { args: &["--routing-delay", "3s"], ..Template::DEFAULT }.pair();
    let began = boot_ms();
    a.sidecar.term();
    wait_until("/routez fails", SOON, || routez(&a) == 503);
    let_time_pass("a load balancer has not checked yet", Duration::from_secs(1));
    assert!(exchange(connect(&a)).is_none(), "the draining replica closes connections");
    assert_eq!(a.sidecar.wait_exit(SOON), 0);
    assert!(boot_ms() - began >= 3000);
    assert_eq!(Journal::check_no_overlap([&a, &b]).0[0].pod, "b", "the handover has not waited for the delay");
}
