//! Large and unusual heads that real clients and servers accept.

use test_support::connection::{ask, request};

use crate::apps::App;
use crate::exchange::Exchange;
use crate::routes::Routes;
use crate::servers::{Kind, Server};

/// Returns this many header lines.
fn numbered_headers(count: usize) -> String {
    (0..count).map(|number| format!("X-Number-{number}: {number}\r\n")).collect()
}

/// Starts an app that sends the same response to each request.
fn answering(response: String) -> App {
    App::scripted(move |mut connection| {
        while connection.head().is_ok() {
            connection.send(&response);
        }
    })
}

/// Asserts that a Go server receives these header lines on each route.
fn assert_reach_the_app(headers: &str) {
    let server = Server::start(Kind::Go);
    let routes = Routes::start("http", &server.address());
    let target = format!("GET {}", Exchange::plain("GET").target());
    for route in routes.all() {
        let response = ask(&route.address, &request(&target, &format!("X-Id: {}\r\n{headers}", route.name)));
        assert_eq!(response.status(), 200, "{}", route.name);
        let received = server.received(route.name).unwrap().headers;
        for line in headers.lines() {
            let has_arrived = received.iter().any(|(name, value)| format!("{name}: {value}") == line);
            assert!(has_arrived, "{}: {line:.40} is missing", route.name);
        }
    }
}

#[test]
#[ignore = "needs go"]
fn a_request_with_99_headers_reaches_the_app() {
    // `Host` and `X-Id` are the other two.
    assert_reach_the_app(&numbered_headers(97));
}

#[test]
#[ignore = "needs go"]
fn a_cookie_of_40_kb_reaches_the_app() {
    assert_reach_the_app(&format!("Cookie: session={}\r\n", "c".repeat(40_000)));
}

#[test]
#[ignore = "needs redis"]
fn a_response_head_of_40_kb_reaches_the_client() {
    let policy = "p".repeat(40_000);
    let app = answering(format!("HTTP/1.1 200 OK\r\nContent-Security-Policy: {policy}\r\nContent-Length: 0\r\n\r\n"));
    let routes = Routes::start("http", &app.address());
    for route in routes.all() {
        let response = ask(&route.address, &request("GET /", ""));
        assert_eq!(response.status(), 200, "{}", route.name);
        assert!(response.header("content-security-policy") == Some(&policy), "{}", route.name);
    }
}

#[test]
#[ignore = "needs redis"]
fn a_response_header_with_a_space_before_its_colon_reaches_the_client() {
    let app = answering("HTTP/1.1 200 OK\r\nExpires : -1\r\nContent-Length: 2\r\n\r\nok".to_owned());
    let routes = Routes::start("http", &app.address());
    for route in routes.proxied() {
        let response = ask(&route.address, &request("GET /", ""));
        assert_eq!(response.status(), 200, "{}", route.name);
        // RFC 9112, section 5.1, requires a proxy to remove the space.
        assert_eq!(response.header("expires"), Some("-1"), "{}", route.name);
        assert_eq!(response.text(), "ok", "{}", route.name);
    }
}

#[test]
#[ignore = "needs redis"]
fn a_426_response_keeps_its_upgrade_header() {
    let headers = "Upgrade: websocket\r\nConnection: Upgrade\r\nContent-Length: 0\r\n";
    let app = answering(format!("HTTP/1.1 426 Upgrade Required\r\n{headers}\r\n"));
    let routes = Routes::start("http", &app.address());
    for route in routes.all() {
        let response = ask(&route.address, &request("GET /", ""));
        assert_eq!(response.status(), 426, "{}", route.name);
        assert_eq!(response.header("upgrade"), Some("websocket"), "{}", route.name);
    }
}
