//! Malformed request heads, and ambiguous framing: <https://www.rfc-editor.org/rfc/rfc9112#section-11.2>.

use test_support::connection::{Connection, ask, is_timeout, request};

use crate::apps::App;
use crate::pods::Pair;

const SMUGGLED: &str = "GET /smuggled HTTP/1.1\r\nHost: app\r\n\r\n";

fn bad_heads() -> Vec<(String, u16)> {
    let bad_headers = [
        "Host: other\r\n",
        "No colon\r\n",
        ": no name\r\n",
        "X-Space : 1\r\n",
        "X-Folded: 1\r\n 2\r\n",
        "X-Null: \0\r\n",
        "X-Return: 1\rTransfer-Encoding: chunked\r\n",
        "Content-Length: -1\r\n",
        "Content-Length: +5\r\n",
        "Content-Length: 0x5\r\n",
        "Content-Length: 5, 6\r\n",
        "Content-Length: 5\r\nContent-Length: 6\r\n",
        "Content-Length: 99999999999999999999\r\n",
        "Transfer-Encoding : chunked\r\n",
        "Transfer-Encoding: xchunked\r\n",
        "Transfer-Encoding: \u{b}chunked\r\n",
        "Transfer-Encoding: identity\r\nContent-Length: 5\r\n",
        "Transfer-Encoding: gzip, chunked\r\n",
        "Transfer-Encoding: chunked, gzip\r\n",
        "Transfer-Encoding: chunked, chunked\r\n",
        "Transfer-Encoding: gzip\r\nTransfer-Encoding: chunked\r\n",
        "Transfer-Encoding: chunked\r\nTransfer-Encoding: chunked\r\n",
    ];
    let bad_starts = [
        "GET / HTTP/1.1\r\n\r\n",
        "GET /\r\n\r\n",
        "GET /a b HTTP/1.1\r\nHost: app\r\n\r\n",
        "G\u{e9}T / HTTP/1.1\r\nHost: app\r\n\r\n",
        "GET / HTTP/1.2\r\nHost: app\r\n\r\n",
        "POST / HTTP/1.0\r\nHost: app\r\nTransfer-Encoding: chunked\r\n\r\n",
        "CONNECT app:80 HTTP/1.1\r\nHost: app:80\r\n\r\n",
        // The start of a TLS handshake.
        "\u{16}\u{3}\u{1}\u{2}\0\u{1}\0\u{1}",
    ];
    let malformed =
        bad_headers.map(|headers| request("POST /", headers)).into_iter().chain(bad_starts.map(str::to_owned));
    let oversized = [
        request("GET /", &format!("Cookie: {}\r\n", "x".repeat(64 * 1024))),
        request("GET /", &format!("Cookie: {}\r\n", "x".repeat(1024 * 1024))),
        request("GET /", &"X-Many: 1\r\n".repeat(100)),
        request(&format!("GET /{}", "x".repeat(64 * 1024)), ""),
    ];
    malformed.map(|head| (head, 400)).chain(oversized.map(|head| (head, 431))).collect()
}

#[test]
#[ignore = "needs redis"]
fn a_malformed_or_oversized_head_gets_a_4xx_and_never_reaches_the_app() {
    let pair = Pair::start("http", App::recording);
    for route in pair.routes() {
        for (head, status) in bad_heads() {
            let mut connection = Connection::open(&route);
            let response = connection.exchange(&format!("{head}0\r\n\r\n{SMUGGLED}"));
            let response = response.unwrap_or_else(|error| panic!("{head:.200?}: {error}"));
            assert_eq!(response.status(), status, "{head:.200?}");
            assert_eq!(connection.rest(), "", "{head:.200?}");
        }
        let connect = ask(&route, &request("CONNECT app:80", ""));
        assert_eq!(connect.header("redleader-error"), Some("bad-request"));
    }
    assert_eq!([pair.a.app.received(), pair.b.app.received()], ["", ""]);

    assert_eq!(ask(&pair.b.address(), &request("GET /", "x-MiXed: 1\r\n")).status(), 200);
    assert!(pair.a.app.received().contains("\r\nx-MiXed: 1\r\n"), "{:?}", pair.a.app.received());
}

#[test]
#[ignore = "needs go"]
fn ambiguous_framing_cannot_smuggle_a_request() {
    let pair = Pair::start("http", App::http);
    let length = SMUGGLED.len();
    let chunked = format!("{length:x}\r\n{SMUGGLED}\r\n0\r\n\r\n");
    for route in pair.routes() {
        // Each body would become a request of its own if the app used the other framing.
        for (headers, body, expected) in [
            (format!("Content-Length: {}\r\nTransfer-Encoding: chunked\r\n", length + 5), "0\r\n\r\n", 0),
            ("Content-Length: 4\r\nTransfer-Encoding: chunked\r\n".to_owned(), chunked.as_str(), length),
            ("Transfer-Encoding: Chunked\r\nContent-Length: 4\r\n".to_owned(), chunked.as_str(), length),
        ] {
            let mut connection = Connection::open(&route);
            let echo = connection.exchange(&(request("POST /", &headers) + body + SMUGGLED)).unwrap().echo();
            assert_eq!((echo["length"].clone(), connection.rest()), (expected.into(), String::new()), "{headers:?}");
        }
        // A proxy that removes these headers must still delimit the body.
        for method in ["POST /", "GET /"] {
            for (headers, body) in [
                (format!("Connection: Content-Length\r\nContent-Length: {length}\r\n"), SMUGGLED),
                ("Connection: Transfer-Encoding\r\nTransfer-Encoding: chunked\r\n".to_owned(), chunked.as_str()),
            ] {
                assert_eq!(ask(&route, &(request(method, &headers) + body)).echo()["length"], length, "{headers:?}");
            }
        }
        for chunk in
            ["x\r\n", "-1\r\n", "0x1\r\nx\r\n", "1\r\nxx\r\n", "1\nx\n", "1;\nx\r\nx\r\n", "10000000000000000\r\n"]
        {
            let head = request("POST /bad-chunk", "Transfer-Encoding: chunked\r\n");
            let mut connection = Connection::open(&route);
            match connection.exchange(&format!("{head}1\r\nx\r\n{chunk}0\r\n\r\n{SMUGGLED}")) {
                Ok(response) => assert_eq!(response.status(), 400, "{chunk:?}"),
                Err(error) => assert!(!is_timeout(&error), "{chunk:?}"),
            }
            assert_eq!(connection.rest(), "", "{chunk:?}");
        }
        // The app must not take an upload that its client abandoned for a complete one.
        let target = format!("/abandoned?{route}");
        let mut connection = Connection::open(&route);
        connection.send(request(&format!("POST {target}"), "Transfer-Encoding: chunked\r\n") + "1\r\nx\r\n");
        pair.a.app.wait_for(&format!("request POST {target}"));
        drop(connection);
        pair.a.app.wait_for(&format!("incomplete {target}"));
    }
    let report = pair.a.app.report();
    assert!(!report.iter().any(|line| line.contains("/smuggled") || line == "complete /bad-chunk"), "{report:?}");
}

#[test]
#[ignore = "needs redis"]
fn the_app_never_receives_two_framings() {
    let pair = Pair::start("http", App::recording);
    for route in pair.routes() {
        for headers in [
            "Content-Length: 1\r\nTransfer-Encoding: chunked\r\n",
            "Transfer-Encoding: chunked\r\nContent-Length: 1\r\n",
        ] {
            assert_eq!(ask(&route, &(request("POST /", headers) + "2\r\nab\r\n0\r\n\r\n")).status(), 200);
        }
    }
    let received = pair.a.app.received().to_lowercase();
    let counts = ["transfer-encoding: chunked\r\n", "content-length"].map(|header| received.matches(header).count());
    assert_eq!(counts, [4, 0], "{received:?}");
}
