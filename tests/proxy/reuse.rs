//! The reuse of a connection to the app, which the app may close at any time.

use std::io::{ErrorKind, Read as _};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use test_support::connection::{Connection, request};
use test_support::{SOON, Servers, eventually, wait_until};

use crate::apps::App;
use crate::pods::{Pair, Pod, options};

/// The requests that [`closing_at_second_request`] has not answered.
static UNANSWERED: AtomicUsize = AtomicUsize::new(0);

/// Starts an app that responds once on each connection, and closes it when the next request arrives. A real server
/// does that only if its keep-alive timeout and the request coincide.
fn closing_at_second_request(_name: &str) -> App {
    App::scripted(|mut connection| {
        if connection.head().is_ok() && connection.send("HTTP/1.1 204 No Content\r\n\r\n").head().is_ok() {
            UNANSWERED.fetch_add(1, Ordering::SeqCst);
        }
    })
}

/// Sends a request on a connection that the proxy reuses. Returns its status, or `None` after an orderly close.
fn status_on_reused_connection(pod: &Pod, method: &str) -> Option<u16> {
    // On a stalled host, the proxy's idle limit can pass between the two requests.
    eventually("the proxy reuses a connection", SOON, || {
        let mut connection = Connection::open(&pod.address());
        assert_eq!(connection.exchange(&request("GET /first", "")).unwrap().status(), 204);
        match connection.exchange(&request(&format!("{method} /second"), "")) {
            Ok(response) => (response.status() != 204).then_some(Some(response.status())),
            Err(error) => {
                assert_eq!(error.kind(), ErrorKind::UnexpectedEof);
                Some(None)
            }
        }
    })
}

#[test]
#[ignore = "needs redis"]
fn a_close_of_a_reused_connection_is_passed_on_only_for_an_idempotent_request() {
    let Pair { a, b, .. } = &Pair::start("http", closing_at_second_request);
    for (pod, address) in [(a, a.app.address()), (b, a.ports.peer_address())] {
        for (method, status) in
            [("GET", None), ("PUT", None), ("DELETE", None), ("POST", Some(502)), ("PATCH", Some(502))]
        {
            assert_eq!(status_on_reused_connection(pod, method), status, "{method}");
        }
        assert_eq!(UNANSWERED.swap(0, Ordering::SeqCst), 5, "the proxy itself sends no request again");
        let warning = pod.replica.wait_for_message("request failed", 1, SOON);
        assert_eq!((warning.text("cause"), warning.text("address")), ("connection-lost", &*address));
    }
}

/// The app responds with the number of requests on its connection.
#[test]
#[ignore = "needs redis"]
fn a_clients_requests_through_a_standby_share_their_connection_to_the_app() {
    let counting = |_name| {
        App::scripted(|mut connection| {
            for number in 1.. {
                let Ok(head) = connection.head() else { return };
                assert!(head.first_line.starts_with("GET / "), "an admission request has reached the app: {head:?}");
                connection.send(format!("HTTP/1.1 200 OK\r\nContent-Length: 1\r\n\r\n{number}"));
            }
        })
    };
    let pair = Pair::start("http", counting);
    // On a stalled host, the proxy's idle limit can pass between two requests.
    wait_until("three requests share a connection", SOON, || {
        let mut connection = Connection::open(&pair.b.address());
        let numbers = [(); 3].map(|()| connection.exchange(&request("GET /", "")).unwrap().text().to_string());
        numbers == ["1", "2", "3"]
    });
    let forwarded = pair.b.replica.metric("proxy_requests_total", &[("outcome", "forwarded")]);
    assert_eq!(pair.a.replica.metric("proxy_requests_total", &[("outcome", "served")]), forwarded);
}

#[test]
#[ignore = "needs redis"]
fn an_idle_connection_to_the_app_is_closed_and_the_client_keeps_its_own() {
    let nodes = Servers::start(3);
    let closed = Arc::new(AtomicUsize::new(0));
    let counter = Arc::clone(&closed);
    let app = App::scripted(move |mut connection| {
        connection.head().unwrap();
        let end = connection.send("HTTP/1.1 204 No Content\r\n\r\n").0.read(&mut [0]);
        // A FIN would leave the proxy's port in TIME_WAIT.
        assert_eq!(end.unwrap_err().kind(), ErrorKind::ConnectionReset);
        counter.fetch_add(1, Ordering::SeqCst);
    });
    let pod = Pod::start(options("a", &nodes), "http", app);
    pod.token();
    let mut connection = Connection::open(&pod.address());
    for count in 1..=2 {
        assert_eq!(connection.exchange(&request("POST /", "")).unwrap().status(), 204);
        wait_until("the app's connection is reset", SOON, || closed.load(Ordering::SeqCst) == count);
    }
}
