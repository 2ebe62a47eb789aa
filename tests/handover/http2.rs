//! The drain of HTTP/2, frame by frame. The test plays both the client and the app, because no real one can be made to
//! stall or to race at a chosen point.

use std::io::{ErrorKind, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::time::Duration;

use test_support::{SOON, Server, Servers, assert_safe, boot_ms, eventually, let_time_pass, wait_until};

use crate::callers::open_socket;
use crate::journal::STREAM_LIMIT;
use crate::nodes::start_nodes;
use crate::pod::{Pod, Template};

#[path = "../proxy/frame.rs"]
#[allow(dead_code, reason = "some of it is only for the property tests")]
mod frame;
use frame::{END_STREAM, Frame, MAX_ID, PING, PREFACE};

/// A step-down that waits for this drain timeout fails its test.
const PATIENT: Template = Template { protocol: Some("tcp"), args: &["--stop-timeout", "2m"], ..Template::LONG_TTL };
const DRAIN_TIMEOUT: u64 = 3000;
const IMPATIENT: Template = Template { args: &["--stop-timeout", "3s"], ..PATIENT };

/// One end of a connection.
struct Peer(TcpStream);

impl Peer {
    fn send(&mut self, frames: &[Frame]) {
        self.0.write_all(&frame::encode(frames)).unwrap();
    }

    #[track_caller]
    fn expect(&mut self, frames: &[Frame]) {
        for frame in frames {
            assert_eq!(Frame::read(&mut self.0).as_ref(), Some(frame));
        }
    }

    /// Reads the first GOAWAY and the PING, and returns the acknowledgement.
    #[track_caller]
    fn expect_warning(&mut self) -> Frame {
        self.expect(&[Frame::goaway(MAX_ID)]);
        let ping = Frame::read(&mut self.0).unwrap();
        assert_eq!((ping.kind, ping.flags), (PING, 0));
        ping.acknowledgement()
    }

    /// Asserts that a FIN comes next, and not a frame or a reset.
    #[track_caller]
    fn expect_fin(&mut self) {
        assert_eq!(self.0.read(&mut [0; 9]).unwrap(), 0);
    }
}

/// A connection that the leader `a` has admitted.
struct Scene {
    client: Peer,
    app: Peer,
    a: Pod,
    b: Pod,
    nodes: Servers,
    /// The leader would step down if its app closed the port.
    _listener: TcpListener,
}

#[derive(Clone, Copy)]
enum Route {
    Leader,
    Standby,
}

impl Scene {
    fn connect(template: Template, route: Route) -> Self {
        Self::accepted_by(accept_for, template, route)
    }

    fn accepted_by(accept: fn(&mut Peer, &TcpListener) -> Peer, template: Template, route: Route) -> Self {
        let (nodes, [a, b]) = template.pair_of(Template::start_without_app);
        let listener = TcpListener::bind(a.app_address()).unwrap();
        let mut client = Peer(open_socket(match route {
            Route::Leader => &a,
            Route::Standby => &b,
        }));
        let app = accept(&mut client, &listener);
        Self { client, app, a, b, nodes, _listener: listener }
    }

    fn open(template: Template, route: Route) -> Self {
        let mut scene = Self::connect(template, route);
        scene.send_preface();
        scene
    }

    fn send_preface(&mut self) {
        self.client.0.write_all(PREFACE).unwrap();
        let mut received = [0; PREFACE.len()];
        self.app.0.read_exact(&mut received).unwrap();
        assert_eq!(received, PREFACE);
        self.request(&[Frame::settings()]);
    }

    #[track_caller]
    fn request(&mut self, frames: &[Frame]) {
        self.client.send(frames);
        self.app.expect(frames);
    }

    #[track_caller]
    fn respond(&mut self, frames: &[Frame]) {
        self.app.send(frames);
        self.client.expect(frames);
    }

    fn wait_for_successor(&self) -> u64 {
        self.b.sidecar.wait_elected(1, SOON).at()
    }

    /// Waits for the leader's first `stream closed`, and asserts a part of its reason.
    #[track_caller]
    fn expect_closed_stream(&self, reason: &str) {
        let line = self.a.sidecar.wait_for_message("stream closed", 1, SOON);
        assert!(line.text("reason").contains(reason), "{line:?}");
    }
}

/// Sends SETTINGS with another value on each new connection, and returns the one that leads to this client. The leader
/// also connects to check its app.
fn accept_for(client: &mut Peer, listener: &TcpListener) -> Peer {
    listener.set_nonblocking(true).unwrap();
    let mut accepted = Vec::new();
    wait_until("the app's SETTINGS reach the client", SOON, || {
        if let Ok((mut app, _)) = listener.accept() {
            let settings = Frame { payload: vec![0, 3, 0, 0, 1, accepted.len() as u8], ..Frame::settings() };
            if app.write_all(&frame::encode(&[settings])).is_ok() {
                accepted.push(app);
            }
        }
        rustix::io::ioctl_fionread(&client.0).unwrap() > 0
    });
    let settings = Frame::read(&mut client.0).unwrap();
    let app = accepted.swap_remove(settings.payload[5].into());
    app.set_read_timeout(Some(SOON)).unwrap();
    Peer(app)
}

/// Sends the client's preface, and returns the connection on which it arrives. The app sends nothing.
fn accept_silently(client: &mut Peer, listener: &TcpListener) -> Peer {
    client.0.write_all(PREFACE).unwrap();
    listener.set_nonblocking(true).unwrap();
    let mut accepted = Vec::new();
    let index = eventually("the preface reaches the app", SOON, || {
        accepted.extend(listener.accept().map(|(app, _)| app));
        accepted.iter().position(|app| rustix::io::ioctl_fionread(app).unwrap() > 0)
    });
    let mut app = accepted.swap_remove(index);
    app.set_read_timeout(Some(SOON)).unwrap();
    app.read_exact(&mut [0; PREFACE.len()]).unwrap();
    Peer(app)
}

fn whole(stream: u32) -> [Frame; 2] {
    [Frame::headers(stream, 0), Frame::data(stream, END_STREAM, 100)]
}

#[test]
#[ignore = "needs redis"]
fn the_release_waits_for_an_open_call_and_a_later_one_never_reaches_the_app() {
    for route in [Route::Leader, Route::Standby] {
        let mut scene = Scene::open(PATIENT, route);
        scene.request(&whole(1));
        scene.a.resign();
        let ack = scene.client.expect_warning();
        scene.client.send(&[ack]);
        scene.client.expect(&[Frame::goaway(1)]);
        scene.client.send(&whole(3));
        scene.client.expect(&[Frame::window_update(100)]);

        let_time_pass("an ordinary stream would have been cut", Duration::from_millis(STREAM_LIMIT + 500));
        let answered = boot_ms();
        scene.respond(&whole(1));
        scene.client.expect_fin();
        scene.app.expect_fin();
        // The client is still connected.
        assert_safe!(answered <= scene.wait_for_successor(), "the successor was elected during the call");
        assert!(scene.a.sidecar.logged("stream closed").is_empty() && scene.a.sidecar.logged("request cut").is_empty());
    }
}

#[test]
#[ignore = "needs redis"]
fn a_client_that_never_acknowledges_gets_the_final_goaway() {
    let mut scene = Scene::open(PATIENT, Route::Leader);
    scene.a.resign();
    scene.client.expect_warning();
    scene.client.expect(&[Frame::goaway(0)]);
    scene.client.expect_fin();
    scene.wait_for_successor();
}

#[test]
#[ignore = "needs redis"]
fn a_client_whose_preface_follows_the_step_down_gets_goaway() {
    let mut scene = Scene::connect(PATIENT, Route::Standby);
    scene.a.resign();
    scene
        .client
        .0
        .write_all(&[PREFACE, &frame::encode(&[Frame::settings()]), &frame::encode(&whole(1))].concat())
        .unwrap();
    let ack = scene.client.expect_warning();
    scene.client.send(&[ack]);
    scene.client.expect(&[Frame::goaway(1)]);
    scene.respond(&whole(1));
    scene.client.expect_fin();
}

/// Returns a scene in which the client has the final GOAWAY, and call 1 has no response yet.
fn draining_with_one_call() -> Scene {
    let mut scene = Scene::open(PATIENT, Route::Leader);
    scene.request(&whole(1));
    scene.a.resign();
    let ack = scene.client.expect_warning();
    scene.client.send(&[ack]);
    scene.client.expect(&[Frame::goaway(1)]);
    scene
}

#[test]
#[ignore = "needs redis"]
fn a_cancelled_call_keeps_the_lock_for_a_second() {
    let mut scene = draining_with_one_call();
    let cancelled = boot_ms();
    scene.request(&[Frame::reset(1)]);
    scene.client.expect_fin();
    let waited = scene.wait_for_successor() - cancelled;
    assert_safe!(waited >= STREAM_LIMIT, "the successor was elected {waited} ms after the cancellation");
}

/// A gRPC server answers like this at a call's deadline, while the handler runs on.
#[test]
#[ignore = "needs redis"]
fn a_response_without_data_keeps_the_lock_for_a_second() {
    let mut scene = draining_with_one_call();
    let answered = boot_ms();
    scene.respond(&[Frame::headers(1, END_STREAM)]);
    scene.client.expect_fin();
    let waited = scene.wait_for_successor() - answered;
    assert_safe!(waited >= STREAM_LIMIT, "the successor was elected {waited} ms after the trailers");
}

#[test]
#[ignore = "needs redis"]
fn a_response_with_data_does_not_keep_the_lock() {
    let mut scene = draining_with_one_call();
    let answered = boot_ms();
    scene.respond(&[Frame::headers(1, 0), Frame::data(1, 0, 5), Frame::headers(1, END_STREAM)]);
    let waited = scene.wait_for_successor() - answered;
    assert!(waited < STREAM_LIMIT, "the successor was elected {waited} ms after the response");
}

/// Node.js answers a GOAWAY with its own, at which hypercorn and grpclib drop their open calls.
#[test]
#[ignore = "needs redis"]
fn a_clients_goaway_reaches_the_app_only_at_rest_or_with_an_error() {
    for route in [Route::Leader, Route::Standby] {
        let mut scene = Scene::open(PATIENT, route);
        scene.request(&whole(1));
        scene.request(&[Frame::goaway(0)]);
        scene.a.resign();
        let ack = scene.client.expect_warning();
        scene.client.send(&[Frame::goaway(0), ack]);
        scene.client.expect(&[Frame::goaway(1)]);
        scene.client.send(&[Frame::goaway(0)]);
        scene.request(&[Frame::goaway_with_error()]);
        scene.respond(&whole(1));
        scene.app.expect_fin();
    }
}

#[test]
#[ignore = "needs redis"]
fn a_cut_call_keeps_the_lock_for_another_second() {
    let mut scene = Scene::open(Template { args: &["--proxy-drain-timeout", "1s"], ..PATIENT }, Route::Leader);
    scene.request(&whole(1));
    scene.respond(&[Frame::headers(1, 0), Frame::data(1, 0, 10)]);
    let earliest_cut = boot_ms() + STREAM_LIMIT;
    scene.a.resign();
    assert!(scene.app.0.read(&mut [0]).is_err(), "the app's connection is reset");
    let waited = scene.wait_for_successor().saturating_sub(earliest_cut);
    assert_safe!(waited >= STREAM_LIMIT, "the successor was elected at most {waited} ms after the cut");
}

#[test]
#[ignore = "needs redis"]
fn the_release_waits_for_the_settings_of_a_stalled_app() {
    let mut scene = Scene::accepted_by(accept_silently, PATIENT, Route::Standby);
    scene.request(&[Frame::settings()]);
    scene.a.resign();
    let_time_pass("a connection without calls would have been cut", Duration::from_millis(STREAM_LIMIT + 500));
    scene.respond(&[Frame::settings()]);
    scene.client.expect(&[Frame::goaway(0)]);
    scene.client.expect_fin();
    scene.wait_for_successor();
    assert!(scene.a.sidecar.logged("request cut").is_empty());
}

#[test]
#[ignore = "needs redis"]
fn a_connection_without_a_preface_is_reset_and_logged() {
    // The app has sent its SETTINGS on the first connection, and nothing on the second.
    let scene = Scene::connect(PATIENT, Route::Leader);
    let second = open_socket(&scene.a);
    let served = || scene.a.sidecar.metric("proxy_requests_total", &[("outcome", "served")]);
    wait_until("the leader admits both connections", SOON, || served() >= 2.0);
    scene.a.resign();
    for mut client in [&scene.client.0, &second] {
        assert_eq!(client.read(&mut [0]).unwrap_err().kind(), ErrorKind::ConnectionReset);
    }
    scene.a.sidecar.wait_for_message("stepped down", 1, SOON);
    scene.expect_closed_stream("had not shown its protocol");
    let lines = scene.a.sidecar.logged("stream closed");
    assert!(lines.iter().all(|line| line.text("reason") == lines[0].text("reason")), "{lines:?}");
}

#[test]
#[ignore = "needs redis"]
fn a_pushed_stream_is_closed_and_logged() {
    let mut scene = Scene::open(PATIENT, Route::Leader);
    scene.request(&whole(1));
    scene.respond(&[Frame::push_promise(1), Frame::headers(2, 0)]);
    scene.respond(&whole(1));
    scene.a.resign();
    scene.expect_closed_stream("pushed");
    scene.wait_for_successor();
}

#[test]
#[ignore = "needs redis"]
fn a_call_whose_trailers_follow_a_refused_call_is_cut_and_logged() {
    let mut scene = Scene::open(IMPATIENT, Route::Leader);
    scene.request(&[Frame::headers(1, 0)]);
    scene.a.resign();
    scene.client.expect_warning();
    scene.client.expect(&[Frame::goaway(1)]);
    scene.client.send(&[Frame::headers(3, END_STREAM), Frame::headers(1, END_STREAM)]);
    assert!(scene.app.0.read(&mut [0]).is_err(), "the app gets a reset, and neither header block");
    scene.expect_closed_stream("trailers");
}

/// Go's clients open spare connections, and close those that they do not need.
#[test]
#[ignore = "needs redis"]
fn a_held_connection_that_closes_unused_is_not_logged_as_a_failure() {
    let nodes = start_nodes();
    let pod = PATIENT.start_without_app("a", &nodes.urls());
    pod.sidecar.wait_elected(1, SOON);
    let client = open_socket(&pod);
    pod.wait_until_held(1);
    drop(client);
    let abandoned = || pod.sidecar.metric("proxy_requests_total", &[("outcome", "abandoned")]);
    wait_until("the proxy notices the close", SOON, || abandoned() > 0.0);
    // This waits for a later line of the log.
    pod.resign();
    let failures = pod.sidecar.logged("request failed");
    assert!(failures.is_empty(), "{failures:?}");
}

#[test]
#[ignore = "needs redis"]
fn old_calls_get_a_second_and_are_then_cut_and_logged() {
    let mut scene = Scene::open(IMPATIENT, Route::Leader);
    scene.request(&[whole(1), whole(3)].concat());
    scene.respond(&[Frame::headers(3, 0), Frame::data(3, 0, 10)]);
    let_time_pass("both calls are as old as the drain timeout", Duration::from_millis(DRAIN_TIMEOUT));
    let step_down = scene.a.resign();
    let ack = scene.client.expect_warning();
    scene.client.send(&[ack]);
    scene.client.expect(&[Frame::goaway(3)]);
    scene.client.expect_fin();
    let pause = scene.wait_for_successor() - step_down.at();
    // The log line follows the step-down by a moment, and the lock is kept for a second after the cut.
    let expected = 2 * STREAM_LIMIT - 100..DRAIN_TIMEOUT + STREAM_LIMIT;
    assert!(expected.contains(&pause), "the successor was elected after {pause} ms");

    let sidecar = &scene.a.sidecar;
    assert!(sidecar.wait_for_message("request cut", 1, SOON).text("error").contains("HTTP/2 call"));
    assert!(sidecar.wait_for_message("stream closed", 1, SOON).text("reason").contains("HTTP/2 call"));
    assert_eq!(sidecar.wait_for_message("connections cut", 1, SOON).number("count"), Some(1));
    assert_eq!(sidecar.metric("proxy_connections_cut_total", &[]), 1.0);
}

#[test]
#[ignore = "needs redis"]
fn the_deadline_cuts_a_young_call() {
    let mut scene = Scene::open(Template { ttl: 3000, ..PATIENT }, Route::Leader);
    scene.request(&whole(1));
    scene.nodes.iter().for_each(Server::stop);
    scene.client.expect_warning();
    let cut = scene.a.sidecar.wait_for_message("request cut", 1, SOON);
    assert!(cut.text("error").contains("outlasted the step-down"), "{cut:?}");
    assert!(scene.app.0.read(&mut [0]).is_err(), "the app's connection is reset");
}

#[test]
#[ignore = "needs redis"]
fn a_client_that_reads_late_and_keeps_sending_gets_its_last_response() {
    let mut scene = draining_with_one_call();
    let response = [Frame::headers(1, 0), Frame::data(1, END_STREAM, 16_000)];
    scene.app.send(&response);
    scene.app.expect_fin();
    // A closed socket would answer the first of these with a reset, and a later write would fail.
    for _ in 0..100 {
        scene.client.send(&[Frame::window_update(1)]);
    }
    scene.client.expect(&response);
    scene.client.expect_fin();
}

#[test]
#[ignore = "needs redis"]
fn a_standby_and_the_leader_drain_one_connection_together() {
    let mut scene = Scene::open(PATIENT, Route::Standby);
    scene.request(&whole(1));
    scene.b.sidecar.term();
    let ack = scene.client.expect_warning();
    // The leader is still at rest, so the standby has to drop this GOAWAY.
    scene.client.send(&[Frame::goaway(0), ack]);
    scene.client.expect(&[Frame::goaway(1)]);

    scene.a.resign();
    // The standby lowers the last stream ID of the leader's first GOAWAY to that of its own.
    scene.client.expect(&[Frame::goaway(1)]);
    let ack = Frame::read(&mut scene.client.0).unwrap().acknowledgement();
    scene.client.send(&[ack]);
    scene.client.expect(&[Frame::goaway(1)]);
    scene.respond(&whole(1));
    scene.client.expect_fin();
    scene.app.expect_fin();
    drop(scene.client);
    assert_eq!(scene.b.sidecar.wait_exit(SOON), 0);
}

/// Sends SIGTERM to a standby that forwards call 1, to which the app has sent these frames.
fn stopping_standby(response: &[Frame]) -> Scene {
    // The standby's shutdown may take a TTL longer than its drain timeout.
    let args = &["--proxy-drain-timeout", "100ms", "--routing-delay", "0s"];
    let mut scene = Scene::open(Template { ttl: 4000, args, ..PATIENT }, Route::Standby);
    scene.request(&whole(1));
    scene.respond(response);
    scene.b.sidecar.term();
    let ack = scene.client.expect_warning();
    scene.client.send(&[ack]);
    scene.client.expect(&[Frame::goaway(1)]);
    scene
}

#[test]
#[ignore = "needs redis"]
fn a_stopping_standby_finishes_a_call_that_outlasts_the_drain_timeout() {
    let mut scene = stopping_standby(&[]);
    let_time_pass("a streaming call would have been cut", Duration::from_millis(STREAM_LIMIT + 500));
    scene.respond(&whole(1));
    scene.client.expect_fin();
    drop(scene.client);
    assert_eq!(scene.b.sidecar.wait_exit(SOON), 0);
}

#[test]
#[ignore = "needs redis"]
fn a_stopping_standby_does_not_wait_for_a_streaming_call() {
    let mut scene = stopping_standby(&[Frame::headers(1, 0), Frame::data(1, 0, 10)]);
    // At the end of the shutdown, the client would get a reset instead.
    scene.client.expect_fin();
    assert!(scene.b.sidecar.wait_for_message("stream closed", 1, SOON).text("reason").contains("HTTP/2 call"));
}

#[test]
#[ignore = "needs redis"]
fn a_stopping_standby_cuts_an_unanswered_call_at_the_shutdown_limit() {
    let scene = stopping_standby(&[]);
    assert_eq!(scene.b.sidecar.wait_exit(SOON), 0);
    assert_eq!(scene.b.sidecar.wait_for_message("connections cut", 1, SOON).number("count"), Some(1));
}
