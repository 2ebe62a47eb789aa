//! Apps that attach state to a connection, or close it at any time.

use std::sync::atomic::{AtomicBool, Ordering};

use test_support::connection::{Connection, ask, latin1, request};
use test_support::{figure, scale};

use crate::apps::App;
use crate::client::{keeps_connection, read_outcome};
use crate::exchange::Outcome;
use crate::nginx::Nginx;
use crate::routes::Routes;
use crate::scripted::read_body;

/// The app is scripted, and authenticates a connection as NTLM and Negotiate do.
#[test]
#[ignore = "needs redis"]
fn a_client_is_never_served_on_the_authenticated_connection_of_another() {
    let app = App::scripted(|mut connection| {
        let mut is_authenticated = false;
        while let Ok(head) = connection.head() {
            is_authenticated |= head.header("authorization").is_some();
            let status = if is_authenticated { "200 OK" } else { "401 Unauthorized\r\nWWW-Authenticate: NTLM" };
            connection.send(format!("HTTP/1.1 {status}\r\nContent-Length: 0\r\n\r\n"));
        }
    });
    let routes = Routes::start("http", &app.address());
    let login = request("GET /", "Authorization: NTLM YWxpY2U=\r\n");
    for first in routes.all() {
        for second in routes.all() {
            let what = format!("a login {}, and another client {}", first.name, second.name);
            let mut user = Connection::open(&first.address);
            assert_eq!(user.exchange(&login).unwrap().status(), 200, "{what}");
            assert_eq!(ask(&second.address, &request("GET /", "")).status(), 401, "{what}");
            drop(user);
            assert_eq!(ask(&second.address, &request("GET /", "")).status(), 401, "{what}, after the first has left");
        }
    }
}

/// The app is scripted, because the real servers respond with the request's version.
#[test]
#[ignore = "needs redis"]
fn a_chunked_upload_keeps_its_body_after_an_http_1_0_response() {
    let app = App::scripted(|mut connection| {
        while let Ok(head) = connection.head() {
            let body = latin1(&read_body(&mut connection, &head).unwrap());
            let headers = format!("Connection: keep-alive\r\nContent-Length: {}\r\n", body.len());
            connection.send(format!("HTTP/1.0 200 OK\r\n{headers}\r\n{body}"));
        }
    });
    let routes = Routes::start("http", &app.address());
    let upload = request("PUT /", "Transfer-Encoding: chunked\r\n") + "8\r\ndocument\r\n0\r\n\r\n";
    for route in routes.all() {
        let mut connection = Connection::open(&route.address);
        if !keeps_connection(&connection.exchange(&request("GET /", "")).unwrap()) {
            connection = Connection::open(&route.address);
        }
        assert_eq!(connection.exchange(&upload).unwrap().text(), "document", "{}", route.name);
    }
}

/// The app is scripted. It responds as Tornado does, and closes late enough for the next request to arrive first.
#[test]
#[ignore = "needs redis"]
fn no_request_follows_an_http_1_0_request_on_its_app_connection() {
    let app = App::scripted(|mut connection| {
        if connection.head().is_ok() {
            connection.send("HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n");
            let _ = connection.head();
        }
    });
    let routes = Routes::start("http", &app.address());
    for route in routes.all() {
        for number in 0..5 {
            let response = ask(&route.address, "POST / HTTP/1.0\r\nContent-Length: 0\r\n\r\n");
            assert_eq!(response.status(), 200, "request {number} {}", route.name);
        }
    }
}

/// A reload closes the idle connections, and one of them may have a request on its way.
#[test]
#[ignore = "needs nginx"]
fn no_request_fails_while_nginx_reloads() {
    let nginx = Nginx::serving_files();
    let routes = Routes::start("http", &nginx.address());
    let reloads = scale().pick(15, 200);
    for route in routes.proxied() {
        let is_reloading = AtomicBool::new(true);
        let outcomes: Vec<Browsing> = std::thread::scope(|scope| {
            let clients: Vec<_> = (0..4).map(|_| scope.spawn(|| browse(&route.address, &is_reloading))).collect();
            // The clients must also stop if a reload panics.
            let reloaded = scope.spawn(|| (0..reloads).for_each(|_| nginx.reload())).join();
            is_reloading.store(false, Ordering::Relaxed);
            reloaded.unwrap();
            clients.into_iter().map(|client| client.join().unwrap()).collect()
        });
        let served: usize = outcomes.iter().map(|client| client.served).sum();
        let failures: Vec<&Outcome> = outcomes.iter().flat_map(|client| &client.failures).collect();
        assert!(failures.is_empty(), "{}: {served} requests were served, and these not: {failures:?}", route.name);
        assert!(served >= reloads, "{}: only {served} requests were served", route.name);
        figure(&format!("{reloads} reloads of nginx {}", route.name), &format!("0 of {served} requests failed"));
    }
}

/// The results of one client.
#[derive(Default)]
struct Browsing {
    served: usize,
    failures: Vec<Outcome>,
}

/// Sends requests as a browser does: it keeps its connection, and retries if a reused one ends without a response.
fn browse(address: &str, is_reloading: &AtomicBool) -> Browsing {
    let mut browsing = Browsing::default();
    let mut kept = None;
    while is_reloading.load(Ordering::Relaxed) && browsing.failures.len() < 5 {
        let is_reused = kept.is_some();
        let mut connection = kept.take().unwrap_or_else(|| Connection::open(address));
        match read_outcome(connection.send(request("GET /100", "")), "GET") {
            Outcome::Complete(response) if response.status() == 200 => {
                browsing.served += 1;
                kept = keeps_connection(&response).then_some(connection);
            }
            Outcome::ClosedWithoutResponse | Outcome::ResetWithoutResponse if is_reused => {}
            failure @ (Outcome::Complete(_)
            | Outcome::Broken(_)
            | Outcome::ClosedWithoutResponse
            | Outcome::ResetWithoutResponse
            | Outcome::TimedOut
            | Outcome::Left) => browsing.failures.push(failure),
        }
    }
    browsing
}
