//! The reuse of a connection to the app, which the app may close at any time.

use std::io::{ErrorKind, Read as _};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use test_support::{SOON, Servers, eventually};

use crate::apps::App;
use crate::connection::{Connection, request};
use crate::pods::{Pod, options};

/// Starts a leader whose app responds once on each connection, and closes it when the next request arrives. A real
/// server does that only if its keep-alive timeout and the request coincide. `unanswered` counts those requests.
fn closing_at_second_request(nodes: &Servers, unanswered: &Arc<AtomicUsize>) -> Pod {
    let unanswered = Arc::clone(unanswered);
    let app = App::scripted(move |mut connection| {
        if connection.head().is_ok() && connection.send("HTTP/1.1 204 No Content\r\n\r\n").head().is_ok() {
            unanswered.fetch_add(1, Ordering::SeqCst);
        }
    });
    let pod = Pod::start(options("a", nodes), "http", app);
    pod.token();
    pod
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
fn a_close_of_a_reused_connection_is_passed_on_only_for_an_idempotent_request() {
    let nodes = Servers::start(3);
    let unanswered = Arc::default();
    let pod = closing_at_second_request(&nodes, &unanswered);
    for (method, status) in [("GET", None), ("PUT", None), ("DELETE", None), ("POST", Some(502)), ("PATCH", Some(502))]
    {
        assert_eq!(status_on_reused_connection(&pod, method), status, "{method}");
    }
    assert_eq!(unanswered.load(Ordering::SeqCst), 5, "the proxy itself sends no request again");
    let warning = pod.replica.wait_for_message("request failed", 1, SOON);
    assert_eq!((warning.text("cause"), warning.text("address")), ("connection-lost", &*pod.app.address()));
}

#[test]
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
        eventually("the app's connection is reset", SOON, || (closed.load(Ordering::SeqCst) == count).then_some(()));
    }
}
