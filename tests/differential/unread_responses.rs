//! Clients that send a request and close without reading, to an app whose listen backlog is too short for them.

use std::net::TcpStream;
use std::process::Command;
use std::thread::scope;
use std::time::Duration;

use rustix::process::Signal;
use test_support::connection::{Connection, request};
use test_support::wait::within;
use test_support::{Port, Process, SOON, eventually, let_time_pass, repository, wait_until};

use crate::apps::lines;
use crate::routes::{Route, Routes};
use crate::servers::wait_until_listening;

const CLIENTS: usize = 20;
/// The time between two clients, which is a sixth of the app's time for one.
const INTERVAL: Duration = Duration::from_millis(5);

fn start_app(port: &Port) -> Process {
    let mut command = Command::new("python3");
    command.arg(repository().join("tests/programs/apps/inbox.py")).arg(port.address());
    let app = Process::start("app", command);
    wait_until_listening(&app, &port.address());
    app
}

/// Sends the requests, and returns a description unless each has reached the app exactly once.
fn difference(app: &Process, route: &Route) -> Option<String> {
    let earlier = lines(app).len();
    scope(|scope| {
        for number in 0..CLIENTS {
            let post = request(&format!("POST /{number:02}"), "Content-Length: 5\r\n") + "order";
            scope.spawn(move || {
                Connection::open(&route.address).send(post);
            });
            let_time_pass("the clients arrive one after the other", INTERVAL);
        }
    });
    within(SOON, || (lines(app).len() >= earlier + CLIENTS).then_some(()));
    let mut received = lines(app).split_off(earlier);
    received.sort();
    let sent: Vec<String> = (0..CLIENTS).map(|number| format!("/{number:02} order")).collect();
    (received != sent).then(|| format!("{}: the app got {} of {CLIENTS}: {received:?}", route.name, received.len()))
}

#[test]
#[ignore = "needs python"]
fn a_full_backlog_loses_no_request_of_a_client_that_closes_without_reading() {
    let port = Port::claim();
    let app = start_app(&port);
    let routes = Routes::start("http", &port.address());
    let held =
        || [&routes.leader, &routes.standby].map(|it| it.replica.metric("proxy_hold_duration_seconds_count", &[]));
    let held_before = held();
    let differences: Vec<String> = routes.all().iter().filter_map(|route| difference(&app, route)).collect();
    assert!(differences.is_empty(), "{differences:#?}");
    assert!(held().iter().zip(held_before).all(|(now, before)| *now > before), "the backlog was never full");
}

#[test]
#[ignore = "needs python, release"]
fn a_full_backlog_loses_no_request_through_a_standby_of_a_leader_that_runs_the_last_release() {
    let port = Port::claim();
    let app = start_app(&port);
    let routes = Routes::with_last_release("http", &port.address(), "a");
    assert_eq!(difference(&app, &routes.through_standby()), None);
}

#[test]
#[ignore = "needs python"]
fn after_a_stall_the_app_gets_no_request_whose_client_has_given_up() {
    let port = Port::claim();
    let app = start_app(&port);
    let routes = Routes::start("http", &port.address());
    let metrics =
        |name, labels: &[(&str, &str)]| [&routes.leader, &routes.standby].map(|it| it.replica.metric(name, labels));
    let send = |target: &str| {
        routes.proxied().map(|route| {
            let mut connection = Connection::open(&route.address);
            connection.send(request(&format!("POST {target}"), "Content-Length: 5\r\n") + "order");
            connection
        })
    };
    app.freeze();
    let address = port.address().parse().unwrap();
    eventually("the backlog is full", SOON, || TcpStream::connect_timeout(&address, Duration::from_millis(200)).err());

    let impatient = send("/impatient");
    drop(send("/unread"));
    let patient = send("/patient");
    wait_until("all requests are held", SOON, || metrics("proxy_held_requests", &[]) == [3.0; 2]);
    let_time_pass("a close is no longer prompt", Duration::from_millis(600));
    drop(impatient);
    app.signal(Signal::CONT);

    for mut connection in patient {
        assert_eq!(connection.head().unwrap().status(), 204);
    }
    wait_until("no request is held", SOON, || metrics("proxy_held_requests", &[]) == [0.0; 2]);
    let mut received = eventually("the app logs", SOON, || Some(lines(&app)).filter(|lines| lines.len() >= 4));
    received.sort();
    assert_eq!(received, ["/patient order", "/patient order", "/unread order", "/unread order"]);
    assert_eq!(metrics("proxy_requests_total", &[("outcome", "abandoned")]), [1.0; 2]);
}
