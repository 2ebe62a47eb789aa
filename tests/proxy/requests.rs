//! The app receives a request as the client sent it, apart from the documented headers.

use serde_json::{Value as Json, json};

use test_support::Servers;
use test_support::connection::{Connection, ask, request};

use crate::apps::App;
use crate::pods::{Pair, options};

/// Removes the headers that the proxy adds.
fn without_added_headers(mut echo: Json) -> Json {
    for name in ["Redleader-Token", "X-Forwarded-For", "Connection"] {
        echo["headers"].as_object_mut().unwrap().remove(name);
    }
    echo
}

#[test]
#[ignore = "needs go"]
fn requests_reach_a_go_server_unchanged() {
    let pair = Pair::start("http", App::http);
    let chunks = "3;name=value\r\nabc\r\n1\r\nd\r\n0\r\n";
    let requests = [
        request("GET /a//../%2e%2F%ff;x?echo&q=a+b%20c&q=[1]", ""),
        request(
            "PURGE /",
            "Cookie: a=1\r\nX-Empty:\r\nCookie: b=2\r\nAuthorization: Basic eDp5\r\nX-Name: caf\u{e9}\r\n",
        ),
        request("GET http://other/path?query", ""),
        request("GET /", &format!("Cookie: {}\r\n", "x".repeat(30_000))),
        request("POST /", "Content-Length: 0\r\n"),
        request("POST /", ""),
        request("PUT /", "Content-Length: 300000\r\n") + &"0123456789".repeat(30_000),
        request("GET /", "Content-Length: 3\r\n") + "abc",
        request("POST /", "Transfer-Encoding: chunked\r\n") + chunks + "\r\n",
        request("GET /", "Transfer-Encoding: chunked\r\n") + chunks + "\r\n",
        request("POST /", "Transfer-Encoding: chunked\r\nTrailer: X-Sum\r\n") + chunks + "X-Sum: 42\r\n\r\n",
        "POST / HTTP/1.0\r\nHost: app\r\nContent-Length: 3\r\n\r\nabc".to_owned(),
    ];
    for request in &requests {
        let direct = ask(&pair.a.app.address(), request).echo();
        for route in pair.routes() {
            assert_eq!(without_added_headers(ask(&route, request).echo()), direct, "{request:.200?}");
        }
    }

    let mut pipelined = Connection::open(&pair.a.address());
    pipelined.send([request("POST /1", "Content-Length: 1\r\n"), "x".to_owned(), request("GET /2", "")].concat());
    assert_eq!([(); 2].map(|()| pipelined.response().unwrap().echo()["target"].clone()), ["/1", "/2"]);

    for route in pair.routes() {
        let mut connection = Connection::open(&route);
        let interim = connection.exchange(&request("POST /", "Expect: 100-continue\r\nContent-Length: 3\r\n")).unwrap();
        assert_eq!(interim.status(), 100);
        assert_eq!(connection.exchange("abc").unwrap().echo()["length"], 3);
    }
}

#[test]
#[ignore = "needs go"]
fn the_token_and_the_client_address_cannot_be_forged() {
    let pair = Pair::start("http", App::http);
    let token = pair.a.token().to_string();
    for route in pair.routes() {
        let received = |headers: &str| ask(&route, &request("GET /", headers)).echo()["headers"].clone();
        for headers in [
            "",
            "Redleader-Token: 1\r\nredleader-token: 2\r\n",
            // CGI and WSGI servers do not distinguish an underscore from a hyphen.
            "Redleader_Token: 1\r\nX_Forwarded_For: 192.0.2.1\r\n",
            "Connection: Redleader-Token, X-Forwarded-For\r\n",
            "Connection: X-Hop\r\nConnection: x-other, keep-alive\r\nX-Hop: 1\r\nX-Other: 1\r\n",
            "Keep-Alive: timeout=5\r\nProxy-Connection: keep-alive\r\nTE: gzip\r\n",
            // After this upgrade, the proxy could neither gate the requests nor set their token.
            "Connection: Upgrade, HTTP2-Settings\r\nUpgrade: h2c\r\nHTTP2-Settings: AAMAAABk\r\n",
            "Connection: Upgrade\r\nUpgrade: H2C\r\n",
        ] {
            let mut received = received(headers);
            let connection = received.as_object_mut().unwrap().remove("Connection");
            assert!(connection.is_none_or(|value| value == json!(["close"])), "{headers:?}");
            assert_eq!(received, json!({"Redleader-Token": [token], "X-Forwarded-For": ["127.0.0.1"]}), "{headers:?}");
        }
        let chain = received("X-Forwarded-For: 192.0.2.1\r\nX-Forwarded-For: 192.0.2.2, 192.0.2.3\r\n");
        assert_eq!(chain["X-Forwarded-For"], json!(["192.0.2.1, 192.0.2.2, 192.0.2.3, 127.0.0.1"]));

        let mixed = received("Connection: Upgrade\r\nUpgrade: websocket, h2c\r\n");
        assert!(!mixed["Upgrade"].to_string().contains("h2c"), "{mixed}");
        // Some servers merge trailers into the headers.
        let head = request("POST /", "Transfer-Encoding: chunked\r\nTrailer: Redleader-Token\r\n");
        let echo = ask(&route, &format!("{head}1\r\nx\r\n0\r\nRedleader-Token: 1\r\n\r\n")).echo();
        assert_eq!(echo["trailers"]["Redleader-Token"], Json::Null, "{echo}");
    }

    // An upgrade that the app declines leaves an HTTP connection, on which every request is still gated.
    let mut kept = Connection::open(&pair.a.address());
    kept.exchange(&request("GET /", "Connection: Upgrade\r\nUpgrade: websocket\r\n")).unwrap().echo();
    let next = pair.hand_over().to_string();
    let echo = kept.exchange(&request("GET /after", "Redleader-Token: 1\r\n")).unwrap().echo();
    assert_eq!(echo["headers"]["Redleader-Token"], json!([next]));
    pair.b.app.wait_for("request GET /after");
}

#[test]
#[ignore = "needs go"]
fn keep_leaves_an_existing_forwarded_for_header_alone_and_adds_a_missing_one() {
    let keeping =
        |identity: &str, nodes: &Servers| options(identity, nodes).env("REDLEADER_PROXY_FORWARDED_FOR", "keep");
    let pair = Pair::with(keeping, "http", App::http);
    for route in pair.routes() {
        for (sent, received) in [
            ("X-Forwarded-For: 192.0.2.1\r\n", json!(["192.0.2.1"])),
            ("X-Forwarded-For: 192.0.2.1,192.0.2.2\r\nX-Forwarded-For: ::1\r\n", json!(["192.0.2.1,192.0.2.2", "::1"])),
            ("", json!(["127.0.0.1"])),
            ("X_Forwarded_For: 192.0.2.1\r\n", json!(["127.0.0.1"])),
        ] {
            assert_eq!(ask(&route, &request("GET /", sent)).echo()["headers"]["X-Forwarded-For"], received, "{sent:?}");
        }
    }
}
