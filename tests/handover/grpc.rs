//! Unary gRPC calls during handovers, from clients without a retry policy, to a handler that ignores cancellation.

use std::net::TcpStream;
use std::process::Command;
use std::time::Duration;

use rustix::process::Signal;
use test_support::{
    Process, SOON, assert_safe, eventually, figure, let_time_pass, percentile, repository, scale, wait_until,
};

use crate::callers::{Load, Outcome};
use crate::journal::{Journal, STREAM_LIMIT};
use crate::nodes::start_nodes;
use crate::pod::{Pod, Ports, Template};
use crate::programs::{installed, program};
use crate::service::Service;

const GRPC: Template = Template { app: "proxy-app work", protocol: Some("tcp"), ..Template::LONG_TTL };

#[test]
#[ignore = "needs go"]
fn no_call_of_a_go_client_fails_repeats_or_overlaps() {
    hand_over_repeatedly("grpc-go", go);
}

#[test]
#[ignore = "needs grpc-libraries"]
fn no_call_of_a_python_client_fails_repeats_or_overlaps() {
    hand_over_repeatedly("Python grpcio", || script("client.py"));
}

#[test]
#[ignore = "needs grpc-libraries"]
fn no_call_of_a_node_js_client_fails_repeats_or_overlaps() {
    hand_over_repeatedly("grpc-js", || script("client.cjs"));
}

/// The Service lags, so the client reconnects to the former leader, which forwards its calls until it stops.
#[test]
#[ignore = "needs go"]
fn no_call_fails_when_a_standby_that_forwards_it_stops() {
    let (_nodes, pods) = GRPC.pair();
    let [a, b] = &pods;
    let service = Service::start(&pods);
    let load = start(go(), "keep", &[service.address()]);
    a.resign();
    b.sidecar.wait_elected(1, SOON);
    let is_forwarding = || a.sidecar.metric("proxy_requests_total", &[("outcome", "forwarded")]) > 0.0;
    wait_until("the former leader forwards the client's connection", SOON, is_forwarding);
    a.delete();
    assert_all_ok(&load.finish());
    let journal = Journal::read(&pods);
    assert_safe!(journal.duplicated().is_empty(), "executed twice: {:?}", journal.duplicated());
}

/// The client sends its calls only after the app's SETTINGS, so the proxy sees none of them.
#[test]
#[ignore = "needs go"]
fn no_call_fails_on_a_connection_that_a_stalled_app_has_not_answered() {
    let (_nodes, pods) = GRPC.pair();
    let leader = &pods[0];
    leader.app().freeze();
    let client = spawn(go(), "keep", &pods.each_ref().map(Pod::address));
    let served = || leader.sidecar.metric("proxy_requests_total", &[("outcome", "served")]);
    wait_until("the leader admits both channels", SOON, || served() >= 2.0);
    leader.resign();
    let_time_pass("the app stalls", Duration::from_secs(2));
    leader.app().signal(Signal::CONT);
    assert_all_ok(&Load::of(vec![client]).finish());
    Journal::check_streams(&pods);
}

#[test]
#[ignore = "needs grpc-libraries"]
fn no_handler_of_a_python_server_overlaps_after_its_deadline() {
    hand_over_at_deadlines("Python grpcio", "server.py");
}

#[test]
#[ignore = "needs grpc-libraries"]
fn no_handler_of_a_node_js_server_overlaps_after_its_deadline() {
    hand_over_at_deadlines("grpc-js", "server.cjs");
}

/// Node.js answers a GOAWAY with its own, at which hypercorn would drop the open calls.
#[test]
#[ignore = "needs grpc-libraries"]
fn no_call_of_a_node_js_client_to_hypercorn_fails() {
    let (_nodes, pods) = Template { app: "asgi_server.py", ..GRPC }.pair_of(start_pod);
    let count = scale().pick(10, 100);
    // Python's HPACK encoder takes quadratic time, so on a busy host large trailers would outlast the drain timeout.
    let load = start(script("client.cjs"), "unpadded", &pods.each_ref().map(Pod::address));
    for round in 0..count {
        hand_over(&pods, round);
    }
    let outcomes = load.finish();
    assert_all_ok(&outcomes);
    Journal::check_streams(&pods);
    let text = format!("0 of {} calls failed, were duplicated or overlapped", outcomes.len());
    figure(&format!("proxy, {count} handovers, grpc-js client and hypercorn"), &text);
}

/// gRPC gives up a connection attempt after 20 s, and then fails the calls that do not wait for a ready channel.
#[test]
#[ignore = "needs go, grpc-libraries"]
fn only_a_python_client_that_waits_for_ready_outlasts_a_start_of_23_s() {
    let nodes = start_nodes();
    let start_after = |identity, seconds: u8| {
        let app = installed("proxy-app/app").display().to_string();
        let script = format!("sleep {seconds}; exec \"$0\" work \"$1\"");
        let child = |address: &str| ["sh", "-c", &script, &app, address].map(str::to_owned).to_vec();
        GRPC.start_around(GRPC.replica(identity, &nodes.urls()), child)
    };
    let a = start_after("a", 0);
    a.sidecar.wait_elected(1, SOON);
    let b = start_after("b", 23);
    b.wait_for_holder(&a);
    let [plain, waiting] = ["keep", "wait"].map(|mode| start(script("client.py"), mode, &[b.address()]));

    a.resign();
    b.sidecar.wait_for_log("a held connection is logged", SOON, |line| {
        line.message() == "request held" && line.text("error").contains("the app is starting")
    });
    assert_all_ok(&waiting.finish());
    let outcomes = plain.finish();
    assert!(outcomes.iter().any(|outcome| outcome.error.contains("UNAVAILABLE")), "the limit no longer exists");
}

fn go() -> Command {
    program("proxy-app call")
}

/// Returns the command for a program in `tests/programs/grpc`.
fn script(file: &str) -> Command {
    let (interpreter, variable, library) = match file.split_once('.') {
        Some((_, "py")) => ("python3", "PYTHONPATH", "grpc/python"),
        _ => ("node", "NODE_PATH", "grpc/node_modules"),
    };
    let mut command = Command::new(interpreter);
    command.arg(repository().join("tests/programs/grpc").join(file)).env(variable, installed(library));
    command
}

/// Starts a server in `tests/programs/grpc`, and then its sidecar.
fn start_pod(template: Template, identity: &str, nodes: &[String]) -> Pod {
    let ports = Ports::claim();
    let mut command = script(template.app);
    command.arg(ports.app.address());
    let app = Process::start(template.app, command);
    eventually("the app listens", SOON, || TcpStream::connect(ports.app.address()).ok());
    let mut pod = template.start_sidecar(template.replica(identity, nodes), ports);
    pod.apps.push(app);
    pod
}

fn spawn(mut client: Command, mode: &str, addresses: &[String]) -> Process {
    client.arg(mode).args(addresses);
    Process::start("gRPC client", client)
}

fn start(client: Command, mode: &str, addresses: &[String]) -> Load {
    Load::of(vec![spawn(client, mode, addresses)])
}

/// Hands over while every response has DATA, and then while calls expire whose handlers end 0.7 s after the deadline.
fn hand_over_at_deadlines(library: &str, server: &'static str) {
    let (_nodes, pods) = Template { app: server, ..GRPC }.pair_of(start_pod);
    let addresses = pods.each_ref().map(Pod::address);
    let (plain, expiring) = scale().pick((10, 6), (20, 100));

    let load = start(script("client.cjs"), "keep", &addresses);
    let pauses: Vec<_> = (0..plain).map(|round| hand_over(&pods, round)).collect();
    let mut outcomes = load.finish();
    let pause = percentile(&pauses, 50).unwrap();
    let text = format!("from the step-down to the election: p50 {pause:.0} ms");
    figure(&format!("proxy, {plain} handovers without deadlines, {library} server"), &text);

    let load = start(script("client.cjs"), "expire", &addresses);
    let during_a_call = |round: usize| {
        let app = pods[round % 2].app();
        let earlier_lines = app.stdout().len();
        eventually("the leader begins a call that will expire", SOON, || {
            let lines = app.stdout().split_off(earlier_lines);
            lines.into_iter().find(|line| line.text.starts_with("start") && line.text.contains(".expiring"))
        });
        hand_over(&pods, round)
    };
    let pauses: Vec<_> = (plain..plain + expiring).map(during_a_call).collect();
    outcomes.extend(load.finish());

    let journal = Journal::check_streams(&pods);
    assert_all_ok(&outcomes);
    assert!(pause < STREAM_LIMIT as f64 / 2.0, "a pause of {pause} ms, although every response had DATA");
    let expired = journal.0.iter().filter(|execution| execution.id.contains(".expiring")).count();
    let text = format!(
        "0 of {} calls failed, were duplicated or overlapped; the app ran {expired} beyond their deadline; from the \
         step-down to the election: p50 {:.0} ms",
        outcomes.len(),
        percentile(&pauses, 50).unwrap()
    );
    figure(&format!("proxy, {expiring} handovers at deadlines, {library} server"), &text);
}

/// Hands over between two pods, while the client has a channel to each. Every handover thus affects one connection to
/// the leader, and one through the standby.
fn hand_over_repeatedly(library: &str, client: fn() -> Command) {
    let (_nodes, pods) = GRPC.pair();
    let addresses = pods.each_ref().map(Pod::address);
    // A cancelled call keeps the lock for a second, which would hide an early release if every round had one.
    let plain = scale().pick(10, 160);
    let count = plain + scale().pick(2, 40);

    let load = start(client(), "keep", &addresses);
    let pauses: Vec<_> = (0..plain).map(|round| hand_over(&pods, round)).collect();
    let mut outcomes = load.finish();
    let load = start(client(), "cancel", &addresses);
    for round in plain..count {
        hand_over(&pods, round);
    }
    outcomes.extend(load.finish());

    let journal = Journal::check_streams(&pods);
    assert_all_ok(&outcomes);
    let cancelled = journal.0.iter().filter(|execution| execution.id.contains(".cancelled")).count();
    assert!(cancelled > 0, "no cancelled call has reached the app");
    for pod in &pods {
        assert_eq!(pod.sidecar.metric("proxy_connections_cut_total", &[]), 0.0);
    }
    let [p50, max] = [50, 100].map(|p| percentile(&pauses, p).unwrap());
    let text = format!(
        "0 of {} calls failed, were duplicated or overlapped; the app ran {cancelled} cancelled ones; from the \
         step-down to the election, without those: p50 {p50:.0} ms, at most {max:.0} ms",
        outcomes.len()
    );
    figure(&format!("proxy, {count} handovers, {library}"), &text);
}

/// Hands over, and waits until both channels have reached the successor. Returns the milliseconds without a leader.
fn hand_over(pods: &[Pod; 2], round: usize) -> f64 {
    let leader = &pods[round % 2];
    let successor = &pods[1 - round % 2];
    let earlier_lines = successor.app().stdout().len();
    let step_down = leader.resign();
    let elected = successor.sidecar.wait_elected(round.div_ceil(2) + 1, SOON);
    leader.command(&["drain", "--undo"]);
    wait_until("both channels reach the successor", SOON, || {
        let lines = successor.app().stdout().split_off(earlier_lines);
        let has_route = |route| lines.iter().any(|line| line.text.split('.').nth(1) == Some(route));
        has_route("0") && has_route("1")
    });
    (elected.at() - step_down.at()) as f64
}

#[track_caller]
fn assert_all_ok(outcomes: &[Outcome]) {
    let failed: Vec<_> = outcomes.iter().filter(|outcome| !outcome.is_ok()).collect();
    assert!(failed.is_empty(), "{} of {} calls failed: {failed:#?}", failed.len(), outcomes.len());
}
