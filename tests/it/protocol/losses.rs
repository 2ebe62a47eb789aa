//! A lost leadership is always reported, and never merged with the next one.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use serde_json::Value as Json;

use test_support::{
    BRIEF, Checker, HttpConnection, Replica, ReplicaOptions, Servers, assert_safe, boot_ms, eventually, figure,
    let_time_pass, wait_until,
};

/// The `leading` and `token` fields of an event.
type StreamEvent = (bool, Option<u64>);

/// The events of `/leader/stream`, in order.
struct Stream(Arc<Mutex<Vec<StreamEvent>>>);

impl Stream {
    fn open(replica: &Replica) -> Self {
        let mut connection =
            HttpConnection::connect(&replica.address(), Duration::from_secs(30)).expect("a connection");
        connection.send(b"GET /leader/stream HTTP/1.1\r\nHost: test\r\n\r\n").expect("an open connection");
        let events = Arc::new(Mutex::new(Vec::new()));
        let sink = Arc::clone(&events);
        std::thread::spawn(move || {
            while let Ok(line) = connection.line() {
                let Some(data) = line.strip_prefix("data: ") else { continue };
                let report: Json = serde_json::from_str(data).expect("an event is JSON");
                let event = (report["leading"] == true, report["token"].as_u64());
                sink.lock().unwrap_or_else(PoisonError::into_inner).push(event);
            }
        });
        Self(events)
    }

    fn events(&self) -> Vec<StreamEvent> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}

/// Reported against another project: <https://github.com/samcook/RedLock.net/issues/48>
#[test]
#[ignore = "needs redis"]
fn a_loss_during_a_pause_is_reported_before_leading_again() {
    let nodes = Servers::start(3);
    // The node timeout allows for a busy host, because a release that times out leaves its key until the TTL expires.
    let args = ["--ttl", "1s", "--node-timeout", "200ms"];
    let options = |who: &str| ReplicaOptions::new("job", who, &nodes.urls()).args(args);
    let a = options("a").start();
    let first = a.wait_elected(1, BRIEF).number("token");
    let stream = Stream::open(&a);
    wait_until("the stream reports the first leadership", BRIEF, || stream.events().contains(&(true, first)));
    let b = options("b").start();
    wait_until("b sees a as the holder", BRIEF, || b.leader_json()["holder"] == "a");

    a.stop();
    let stopped = boot_ms();
    b.wait_elected(1, BRIEF);
    let_time_pass("b leads for half a second", Duration::from_millis(500));
    b.term();
    assert_eq!(b.wait_exit(BRIEF), 0);
    assert_eq!(nodes.values("job"), [None, None, None], "the key must be free before a resumes");
    let pause = Duration::from_millis(3000).saturating_sub(Duration::from_millis(boot_ms() - stopped));
    let_time_pass("a pause of ttl + 2 s", pause);
    a.cont();

    let second = eventually("it leads again", BRIEF, || {
        let report = a.leader_json();
        let counted = a.metric("stepdowns_total", &[("reason", "expired")]);
        if report["leading"] != true {
            return None;
        }
        assert_safe!(report["token"].as_u64() != first, "the old leadership continues");
        assert_eq!(counted, 1.0, "leads again before the loss is counted");
        Some(report["token"].as_u64())
    });
    assert_safe!(second > first);
    // The log is written asynchronously.
    a.wait_elected(2, BRIEF);
    let messages: Vec<(String, Option<u64>)> = a
        .log()
        .iter()
        .filter(|line| ["elected", "stepping down", "stepped down"].contains(&line.message()))
        .map(|line| (line.message().to_owned(), line.number("token")))
        .collect();
    let expected = [("elected", first), ("stepped down", first), ("elected", second)];
    assert_eq!(messages, expected.map(|(message, token)| (message.to_owned(), token)));
    let loss = &a.logged("stepped down")[0];
    assert_eq!(loss.text("reason"), "expired");
    let end = loss.number("boot_ms").expect("a boot_ms field");
    assert!(end <= stopped + 900, "leadership ended {} ms after the pause began", end - stopped);

    wait_until("the stream reports the second leadership", BRIEF, || stream.events().contains(&(true, second)));
    let events = stream.events();
    let old = events.iter().rposition(|event| *event == (true, first)).expect("checked above");
    let new = events.iter().position(|event| *event == (true, second)).expect("checked above");
    assert!(
        old < new && events[old..new].iter().any(|(leading, _)| !leading),
        "no loss between the leaderships: {events:?}"
    );
    Checker::check_replicas([&a, &b]).assert_clean("loss during a pause");
}

/// Starts a leader, and overwrites its key with `foreign` on two of three nodes.
fn start_and_overwrite(lock: &str, foreign: &str) -> (Servers, Replica, u64) {
    let nodes = Servers::start(3);
    let leader = ReplicaOptions::new(lock, "a", &nodes.urls()).args(["--ttl", "4s"]).start();
    leader.wait_elected(1, BRIEF);
    let extends = || leader.metric("extend_attempts_total", &[("outcome", "ok")]);
    wait_until("it extends", BRIEF, || extends() >= 1.0);
    let at = boot_ms();
    for node in &nodes[..2] {
        assert_eq!(node.cli(&["SET", lock, foreign, "PX", "60000"]).text(), "OK");
    }
    (nodes, leader, at)
}

/// Reported against another project: <https://github.com/go-redsync/redsync/issues/158>
#[test]
#[ignore = "needs redis"]
fn overwriting_the_key_on_a_majority_ends_leadership_at_once() {
    let (nodes, leader, at) = start_and_overwrite("job", "aW50cnVkZXI=");
    let lost = leader.wait_for_message("stepped down", 1, BRIEF);
    let took = lost.number("boot_ms").expect("a boot_ms field") - at;
    figure(
        "overwritten key",
        &format!("leadership ended {took} ms after the key was taken; ttl 4 s, renewed every second"),
    );
    assert_eq!(lost.text("reason"), "lost");
    // The next extend is due within 1 s. The deadline is at least 2.6 s ahead, and the grace begins 0.5 s before it.
    assert!(took < 2000, "ended at its deadline, after {took} ms");
    assert!(leader.logged("stepping down").is_empty(), "a lost lock must skip the grace period");
    assert_eq!(leader.readyz().0, 503);
    assert_eq!(leader.metric("stepdowns_total", &[("reason", "lost")]), 1.0);
    assert_eq!(leader.metric("stepdowns_total", &[]), 1.0, "no other reason");
    assert_eq!(leader.metric("extend_attempts_total", &[("outcome", "lost")]), 1.0, "only one extend fails");
    assert_eq!(leader.metric("extend_attempts_total", &[("outcome", "no-quorum")]), 0.0);
    assert_eq!(leader.metric("is_leader", &[]), 0.0);
    let values = nodes.values("job");
    assert_eq!(values[..2], [Some("aW50cnVkZXI=".to_owned()), Some("aW50cnVkZXI=".to_owned())], "overwritten");
    wait_until("its remaining key is released", BRIEF, || nodes.values("job")[2].is_none());
}

#[test]
#[ignore = "needs redis"]
fn the_log_names_node_reason_and_foreign_owner() {
    let (nodes, leader, _) = start_and_overwrite("job", "worker-7:c29tZXRoaW5n");
    leader.wait_for_message("stepped down", 1, BRIEF);
    let lines = leader.logged("lost on a node");
    let mut named: Vec<&str> = lines.iter().map(|line| line.text("node")).collect();
    named.sort_unstable();
    let mut expected = nodes.addresses()[..2].to_vec();
    expected.sort_unstable();
    assert_eq!(named, expected);
    for line in &lines {
        assert_eq!((line.text("reason"), line.text("holder")), ("held by other", "worker-7:c29tZXRoaW5n"));
        assert_eq!((line.text("lock"), line.text("level")), ("job", "WARN"));
    }
}
