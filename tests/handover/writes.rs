//! At a sidecar's planned handover, a request that may write keeps the lock for longer than the drain timeout.

use std::ops::Range;
use std::time::Duration;

use rustix::process::Signal;
use serde_json::{Value, json};
use test_support::{HttpConnection, LONG, SOON, figure, leader_and_standby, let_time_pass, wait_until};

use crate::callers::{Post, at_fixed_rate, connect, new_id};
use crate::journal::{Journal, wait_for_end, wait_for_start};
use crate::nodes::start_nodes;
use crate::pod::{NODE_JS, Pod, Ports, Template};

const SIDECAR: Template = Template { app: NODE_JS, ..Template::LONG_TTL };

// The defaults, in milliseconds.
const DRAIN_TIMEOUT: u64 = 10_000;
const WRITE_TIMEOUT: u64 = 30_000;

const ENDLESS: u64 = 600_000;

/// A request without a body, on which the leader's app has begun to work.
struct Request {
    id: String,
    connection: HttpConnection,
}

impl Request {
    fn begin(method: &str, query: &str, through: &Pod, leader: &Pod) -> Self {
        let id = new_id();
        let mut connection = connect(through);
        let head = format!("{method} /?id={id}&{query} HTTP/1.1\r\nHost: app\r\nContent-Length: 0\r\n\r\n");
        connection.send(head.as_bytes()).unwrap();
        wait_for_start(leader, &id);
        Self { id, connection }
    }

    #[track_caller]
    fn assert_complete(mut self, leader: &Pod) {
        let response = self.connection.read_response(false).unwrap();
        assert!(response.status == 200 && response.body.ends_with(&format!("{} 0", self.id)), "{response:?}");
        wait_for_end(leader, &self.id);
    }
}

/// Asserts that the leader has cut its connections so many milliseconds after the start of its step-down.
#[track_caller]
fn assert_cut_within(leader: &Pod, expected: Range<u64>) -> u64 {
    let [began, cut] = ["stepping down", "connections cut"].map(|it| leader.sidecar.wait_for_message(it, 1, LONG).at());
    // Both times are rounded.
    assert!(expected.contains(&(cut - began + 2)), "cut after {} ms, and not within {expected:?}", cut - began);
    cut - began
}

#[test]
#[ignore = "needs node"]
fn slow_posts_uploads_and_event_streams_finish_on_the_leader_and_through_a_standby() {
    let (_nodes, [a, b]) = SIDECAR.pair();
    let callers = at_fixed_rate(&[a.address(), b.address()], 2);
    let slow = [&a, &b].map(|through| Request::begin("POST", "ms=25000", through, &a));
    let streams = [&a, &b].map(|through| Request::begin("POST", "ms=15000&answer=events", through, &a));
    let mut uploads = [&a, &b].map(|through| Post::begin(through, &a, 0));

    a.resign();
    let_time_pass("the uploads take long", Duration::from_secs(20));
    for upload in &mut uploads {
        upload.send_body();
        upload.assert_served_by(&a);
    }
    streams.into_iter().chain(slow).for_each(|request| request.assert_complete(&a));

    figure("resign during a POST of 25 s", &callers.finish_without_failure().to_string());
    assert!(a.sidecar.logged("request cut").is_empty());
    Journal::check_no_overlap([&a, &b]);
}

#[test]
#[ignore = "needs node"]
fn a_stopping_standby_passes_on_the_whole_answer_to_a_write() {
    let (_nodes, [a, b]) = Template { args: &["--routing-delay", "0s"], ..SIDECAR }.pair();
    let requests = ["ms=25000", "ms=15000&answer=events"].map(|query| Request::begin("POST", query, &b, &a));

    b.sidecar.term();
    requests.into_iter().for_each(|request| request.assert_complete(&a));
    assert_eq!(b.sidecar.wait_exit(SOON), 0);
}

#[test]
#[ignore = "needs node"]
fn a_long_poll_by_get_is_cut_at_the_drain_timeout() {
    let (_nodes, [a, b]) = SIDECAR.pair();
    let callers = at_fixed_rate(&[b.address()], 5);
    let mut poll = Request::begin("GET", &format!("ms={ENDLESS}"), &a, &a);

    a.resign();
    assert_eq!(poll.connection.read_response(false).unwrap().header("redleader-error"), Some("connection-lost"));
    let calls = callers.finish_without_failure();
    assert!((DRAIN_TIMEOUT - 1000..DRAIN_TIMEOUT + SIDECAR.ttl).contains(&calls.longest_wait()), "{calls}");
    figure("resign during a long poll by GET", &calls.to_string());
}

#[test]
#[ignore = "needs node"]
fn an_endless_write_is_cut_at_its_limit_which_the_budget_and_explicit_timeouts_lower() {
    let limits: [(&'static [&'static str], u64); 4] = [
        (&[], WRITE_TIMEOUT),
        (&["--handover-budget", "3s"], DRAIN_TIMEOUT + 3000),
        (&["--stop-timeout", "10s"], DRAIN_TIMEOUT),
        (&["--proxy-drain-timeout", "1s"], 1000),
    ];

    let trials = limits.map(|(args, limit)| {
        let (nodes, [a, b]) = Template { args, ..SIDECAR }.pair();
        let request = Request::begin("POST", &format!("ms={ENDLESS}"), &b, &a);
        a.resign();
        (limit, a, (request, b, nodes))
    });
    for (limit, leader, _) in &trials {
        assert_cut_within(leader, *limit..limit + SIDECAR.ttl);
    }
}

#[test]
#[ignore = "needs node"]
fn a_hung_app_gets_only_the_drain_timeout() {
    let trials = [true, false].map(|is_planned| {
        let nodes = start_nodes();
        let [a, b] = leader_and_standby(|identity| {
            let ports = Ports::claim();
            let probe = json!({"httpGet": {"port": ports.app.number(), "path": "/"}, "periodSeconds": 2});
            let replica = SIDECAR.replica(identity, &nodes.urls()).args(["--app-readiness-probe", &probe.to_string()]);
            let replica = replica.args(["--app-detect", &ports.app.number().to_string(), "--app-grace", "5s"]);
            SIDECAR.start_with(replica, ports)
        });
        wait_until("both probes have passed", SOON, || {
            let listing = a.inspect(&["replicas", "--output", "json"], &nodes).stdout;
            let listing: Value = serde_json::from_str(&listing).unwrap();
            listing["replicas"].as_array().unwrap().iter().filter(|replica| replica["ready"] == true).count() == 2
        });
        let request = Request::begin("POST", &format!("ms={ENDLESS}"), &a, &a);

        a.app().signal(Signal::STOP);
        if is_planned {
            a.resign();
        }
        (is_planned, a, (request, b, nodes))
    });

    for (is_planned, leader, _) in &trials {
        let cut = assert_cut_within(leader, DRAIN_TIMEOUT..DRAIN_TIMEOUT + SIDECAR.ttl);
        let cause = if *is_planned { "resign" } else { "its own step-down" };
        figure(&format!("a hung app with a probe every 2 s, and {cause}"), &format!("the drain took {cut} ms"));
    }
}
