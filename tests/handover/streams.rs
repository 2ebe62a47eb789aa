//! Streams at a handover. The proxy cannot see when the app has finished, so it keeps the lock for a fixed time after
//! a client's last byte.

use std::io::ErrorKind;
use std::net::TcpStream;
use std::time::Duration;

use test_support::executions::Execution;
use test_support::{SOON, assert_safe, boot_ms, figure, let_time_pass, percentile, scale, wait_until};
use tungstenite::WebSocket;

use crate::callers::{Post, open_socket};
use crate::curl::{Connection, Curl};
use crate::journal::{Journal, STREAM_LIMIT, wait_for_end, wait_for_start, wall_of};
use crate::pod::{NODE_JS, Pod, Template, Transport};

/// The duration of a request, in milliseconds. It lies between the grace and [`STREAM_LIMIT`].
const WORK: u64 = 600;

const HTTP: Template = Template { app: NODE_JS, ..Template::LONG_TTL };
const TCP: Template = Template { protocol: Some("tcp"), ..HTTP };

/// One way to send a request and to answer it.
struct Exchange {
    /// Further query parameters for the app.
    query: &'static str,
    connection: Connection,
}

#[test]
#[ignore = "needs curl, node"]
fn a_request_over_tls_does_not_overlap_the_successor() {
    // On a new connection, the app's session tickets can follow the request. On a reused one, curl would send it again.
    let exchanges = [
        Exchange { query: "answer=chunks", connection: Connection::New },
        Exchange { query: "", connection: Connection::Reused },
        Exchange { query: "", connection: Connection::New },
    ];
    hand_over_during_requests("TLS 1.3", Template { transport: Transport::Tls, ..TCP }, &exchanges);
}

#[test]
#[ignore = "needs curl, node"]
fn a_request_over_http_2_does_not_overlap_the_successor() {
    // curl 7.88 cannot reuse a connection with `--http2-prior-knowledge`.
    let exchanges = ["answer=chunks", ""].map(|query| Exchange { query, connection: Connection::New });
    hand_over_during_requests("HTTP/2", Template { transport: Transport::Http2, ..TCP }, &exchanges);
}

#[test]
#[ignore = "needs curl, node"]
fn a_post_with_an_event_stream_does_not_overlap_the_successor() {
    let exchanges = [Connection::Reused, Connection::New].map(|it| Exchange { query: "answer=events", connection: it });
    hand_over_during_requests("an event stream", HTTP, &exchanges);
}

/// Resigns during each request, while the next one waits for the successor. The rounds cover each exchange on the
/// leader and through the standby.
fn hand_over_during_requests(name: &str, template: Template, exchanges: &[Exchange]) {
    let count = scale().pick(3, 100);
    let (_nodes, pods) = template.pair();
    let mut in_flight = 0;
    let mut unanswered = Vec::new();
    for round in 0..count {
        let leader = &pods[round % 2];
        let standby = &pods[1 - round % 2];
        let exchange = &exchanges[round / 2 % exchanges.len()];
        // The first pod is the leader in even rounds, and the standby in odd ones.
        let slow = Curl::post(&pods[0], &format!("ms={WORK}&{}", exchange.query), exchange.connection);
        wait_for_start(leader, &slow.id);
        let step_down = leader.resign();
        let next = Curl::post(standby, "ms=0", Connection::New);
        assert!(next.finish().is_complete, "the request after the step-down failed");
        wait_for_end(standby, &next.id);
        let execution = wait_for_end(leader, &slow.id);
        in_flight += usize::from(wall_of(step_down.at()) < execution.end);
        if !slow.finish().is_complete {
            unanswered.push(execution);
        }
        leader.command(&["drain", "--undo"]);
    }
    Journal::check_streams(&pods);
    assert!(in_flight * 2 > count, "only {in_flight} of {count} step-downs began during the request");
    // The proxy closes a stream at the limit, which only a stall lets a request reach.
    let is_stalled = |execution: &Execution| execution.end - execution.sent >= STREAM_LIMIT * 1000;
    assert!(unanswered.iter().all(is_stalled) && unanswered.len() * 2 < count, "no response for {unanswered:?}");
    let stalled = unanswered.len();
    let text = format!("none overlapped or ran twice; {in_flight} were in flight, and {stalled} cut after a stall");
    figure(&format!("proxy, {count} handovers, requests of {WORK} ms with {name}"), &text);
}

#[test]
#[ignore = "needs node"]
fn a_stream_passes_nothing_to_the_app_after_the_step_down() {
    let (_nodes, [a, b]) = TCP.pair();
    // The client sent last on these connections, so they stay open during the step-down.
    let unfinished = [&a, &b].map(|through| Post::begin(through, &a, 0));
    a.resign();
    let connections = unfinished.map(|mut post| {
        post.send_body();
        post.into_connection()
    });
    for mut connection in connections {
        // Node.js answers 400 if the connection ends within a body.
        let response = connection.read_response(false);
        assert!(!response.as_ref().is_ok_and(|it| it.status == 200), "the app received the body: {response:?}");
    }
}

/// Such clients ship logs or metrics, and cannot notice a loss.
#[test]
#[ignore = "needs go"]
fn tcp_clients_that_write_and_close_during_a_handover_lose_nothing() {
    const CLIENTS: usize = 200;
    let (_nodes, pods) = Template { protocol: Some("tcp"), ..Template::LONG_TTL }.pair();
    let [a, b] = &pods;
    let _prolongs_the_handover = Post::begin(a, a, 0);
    a.resign();
    // Each connection is closed as soon as its request is written.
    let write_and_close = |client: usize| Post::send(&pods[client % 2]).id;
    let first = write_and_close(0);
    let first_closed = boot_ms();
    let ids: Vec<_> = (1..CLIENTS).map(write_and_close).chain([first]).collect();
    assert!(first_closed < b.sidecar.wait_elected(1, SOON).at(), "the handover ended before the clients began");
    wait_until("the successor's app receives the data of every client", SOON, || {
        let journal = Journal::read([b]);
        ids.iter().all(|id| journal.contains(id))
    });
    let journal = Journal::read(&pods);
    assert_safe!(journal.duplicated().is_empty(), "delivered twice: {:?}", journal.duplicated());
}

#[test]
#[ignore = "needs node"]
fn an_idle_websocket_adds_no_pause() {
    let count = scale().pick(1, 100);
    let (_nodes, pods) = HTTP.pair();
    let mut pauses = Vec::new();
    for round in 0..count {
        let leader = &pods[round % 2];
        let standby = &pods[1 - round % 2];
        let sockets = pods.each_ref().map(websocket);
        let_time_pass("the handshake is no longer protected", Duration::from_millis(STREAM_LIMIT));
        let step_down = leader.resign();
        let pause = standby.sidecar.wait_elected(round.div_ceil(2) + 1, SOON).at() - step_down.at();
        assert!(pause < STREAM_LIMIT, "the successor was elected after {pause} ms");
        pauses.push(pause as f64);
        for mut socket in sockets {
            let end = socket.read();
            let is_open = matches!(&end, Err(tungstenite::Error::Io(err)) if err.kind() == ErrorKind::WouldBlock);
            assert!(end.is_err() && !is_open, "the WebSocket outlasts the leadership: {end:?}");
        }
        leader.command(&["drain", "--undo"]);
    }
    let [p50, max] = [50, 100].map(|p| percentile(&pauses, p).unwrap());
    let text = format!("from the step-down to the election: p50 {p50:.0} ms, at most {max:.0} ms");
    figure(&format!("proxy, {count} x handover with idle WebSockets"), &text);
}

fn websocket(pod: &Pod) -> WebSocket<TcpStream> {
    tungstenite::client("ws://app/", open_socket(pod)).expect("the app accepts the WebSocket").0
}
