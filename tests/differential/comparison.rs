//! The same exchanges run directly, through the leader and through a standby. The client and the app must observe the
//! same, apart from the differences in [`crate::excused`].

use test_support::connection::Message;
use test_support::{Rng, figure, scale};

use crate::client::perform;
use crate::exchange::{AppEnd, ClientEnd, Exchange, Framing, Outcome, Received, Reply, Upload, Version};
use crate::excused::{is_same_outcome, is_same_request};
use crate::generator::generate;
use crate::routes::{Route, Routes};
use crate::servers::{Kind, Server};

/// The number of differences after which a test stops.
const MAX_DIFFERENCES: usize = 10;

#[test]
#[ignore = "needs nginx"]
fn exchanges_with_nginx_are_unchanged() {
    compare(Kind::Nginx);
}

#[test]
#[ignore = "needs node"]
fn exchanges_with_node_js_are_unchanged() {
    compare(Kind::Node);
}

#[test]
#[ignore = "needs go"]
fn exchanges_with_go_are_unchanged() {
    compare(Kind::Go);
}

#[test]
#[ignore = "needs tornado"]
fn exchanges_with_tornado_are_unchanged() {
    compare(Kind::Tornado);
}

#[test]
#[ignore = "needs gunicorn"]
fn exchanges_with_gunicorn_are_unchanged() {
    compare(Kind::Gunicorn);
}

#[test]
#[ignore = "needs uwsgi"]
fn exchanges_with_uwsgi_are_unchanged() {
    compare(Kind::Uwsgi);
}

#[test]
#[ignore = "needs redis"]
fn exchanges_with_a_scripted_app_are_unchanged() {
    compare(Kind::Scripted);
}

/// Returns the exchanges that run with every seed.
fn fixed() -> Vec<Exchange> {
    let get = || Exchange::plain("GET");
    let post = |upload| Exchange { upload, ..Exchange::plain("POST") };
    let with_reply = |mut exchange: Exchange, framing, end| {
        exchange.reply.framing = framing;
        exchange.reply.end = end;
        exchange
    };
    let old = || Exchange { version: Version::Http10, ..get() };
    vec![
        get(),
        old(),
        Exchange::plain("HEAD"),
        Exchange { is_reused: true, ..get() },
        Exchange { reply: Reply { status: 204, size: 0, ..get().reply }, ..get() },
        Exchange { reply: Reply { status: 304, size: 0, ..get().reply }, ..get() },
        Exchange { path: Some("/directory"), ..get() },
        Exchange { path: Some("//a/../b%2Fc%20d;e=f"), ..get() },
        Exchange { client_end: ClientEnd::HalfCloses, ..get() },
        Exchange { upload: Upload::Length(100), ..get() },
        Exchange { upload: Upload::Chunked(100), ..get() },
        post(Upload::Length(300_000)),
        post(Upload::Chunked(300_000)),
        Exchange { headers: "Expect: 100-continue\r\n", ..post(Upload::Length(8192)) },
        Exchange { client_end: ClientEnd::HalfCloses, ..post(Upload::Length(100)) },
        Exchange { client_end: ClientEnd::ClosesInBody, ..post(Upload::Chunked(8192)) },
        Exchange { client_end: ClientEnd::ResetsInBody, ..post(Upload::Length(8192)) },
        with_reply(post(Upload::Stalled), Framing::Length, AppEnd::Early),
        with_reply(get(), Framing::Stream, AppEnd::Complete),
        with_reply(old(), Framing::Stream, AppEnd::Complete),
        with_reply(get(), Framing::Length, AppEnd::CloseBeforeHead),
        with_reply(get(), Framing::Length, AppEnd::CloseInBody),
        with_reply(get(), Framing::Stream, AppEnd::CloseInBody),
        with_reply(old(), Framing::UntilClose, AppEnd::ResetInBody),
    ]
}

/// Returns true if the app can play its part, and the direct exchange always has the same result.
fn is_comparable(exchange: &Exchange, kind: Kind) -> bool {
    let reply = &exchange.reply;
    let needs_script = !matches!(reply.framing, Framing::Length | Framing::Stream)
        || matches!(reply.end, AppEnd::ResetBeforeHead | AppEnd::ResetInBody);
    // Node.js and nginx abort a response if they notice the FIN before they have written all of it.
    let races_with_fin = exchange.client_end == ClientEnd::HalfCloses && reply.size > 8192;
    let keeps_http_1_0_open = exchange.version == Version::Http10 && exchange.headers.contains("keep-alive");
    match kind {
        Kind::Scripted => true,
        _ if needs_script => false,
        Kind::Go => true,
        // gunicorn 20 loops forever if a connection ends right after the data of a chunk.
        Kind::Gunicorn => !(exchange.client_leaves() && matches!(exchange.upload, Upload::Chunked(_))),
        Kind::Node => !races_with_fin,
        // Tornado keeps such a connection open even if only its close could end the response.
        Kind::Tornado if keeps_http_1_0_open && reply.framing == Framing::Stream => false,
        // Tornado drops even a small response if the FIN arrives with the request.
        Kind::Tornado => exchange.client_end != ClientEnd::HalfCloses,
        // nginx reports a request only at its end, so the client cannot know when to leave.
        Kind::Nginx => {
            !races_with_fin && !exchange.client_leaves() && matches!(reply.end, AppEnd::Complete | AppEnd::Early)
        }
        // uWSGI closes each connection without announcing it, and does not read a chunked body.
        Kind::Uwsgi => !exchange.is_reused && !matches!(exchange.upload, Upload::Chunked(_)),
    }
}

/// The views of both sides on one route.
struct Observation {
    client: Outcome,
    app: Option<Received>,
}

fn observe(exchange: &Exchange, number: usize, route: &Route, server: &Server) -> Observation {
    let id = format!("{number} {}", route.name);
    let mut client = perform(exchange, &route.address, &id, || server.wait_for_head(&id));
    let mut app = server.received(&id);
    // The time and the id differ between two direct runs too.
    if let Outcome::Complete(message) | Outcome::Broken(message) = &mut client {
        message.headers.iter_mut().filter(|(name, _)| name == "Date").for_each(|(_, value)| value.clear());
    }
    if let Some(received) = &mut app {
        received.headers.retain(|(_, value)| *value != id);
    }
    Observation { client, app }
}

fn compare(kind: Kind) {
    let server = Server::start(kind);
    let routes = Routes::start("http", &server.address());
    let mut rng = Rng::seeded(&format!("exchanges with {kind:?}"));
    let count = if kind == Kind::Scripted { scale().pick(200, 2000) } else { scale().pick(60, 600) };
    let candidates = fixed().into_iter().chain(std::iter::repeat_with(|| generate(&mut rng)));
    let exchanges = candidates.filter(|exchange| is_comparable(exchange, kind)).take(count);
    let compared =
        exchanges.enumerate().flat_map(|(number, exchange)| differences(&exchange, number, &routes, &server));
    let found: Vec<String> = compared.take(MAX_DIFFERENCES).collect();
    assert!(found.is_empty(), "the proxy changes exchanges with {kind:?}:\n\n{}", found.join("\n\n"));
    figure(&format!("differential test, {kind:?}"), &format!("{count} exchanges on each route, no difference"));
}

fn differences(exchange: &Exchange, number: usize, routes: &Routes, server: &Server) -> Vec<String> {
    let direct = observe(exchange, number, &routes.direct(), server);
    assert_ne!(direct.client, Outcome::TimedOut, "the direct exchange hangs: {exchange:?}");
    let expected = direct.app.unwrap_or_else(|| panic!("the app did not report the direct exchange: {exchange:?}"));
    let mut found = Vec::new();
    for route in routes.proxied() {
        let proxied = observe(exchange, number, &route, server);
        let title = format!("exchange {number} {}: {exchange:?}", route.name);
        if !is_same_outcome(&direct.client, &proxied.client) {
            let expected = summary(&direct.client);
            found.push(format!("{title}\n  the client saw {}\n  instead of {expected}", summary(&proxied.client)));
        }
        if !proxied.app.as_ref().is_some_and(|received| is_same_request(&expected, received)) {
            found.push(format!("{title}\n  the app saw {:?}\n  instead of {expected:?}", proxied.app));
        }
    }
    found
}

/// Describes an outcome without its whole body.
fn summary(outcome: &Outcome) -> String {
    let Outcome::Complete(message) = outcome else { return format!("{outcome:?}") };
    let Message { first_line, headers, body, trailers } = message;
    let start: String = message.text().chars().take(40).collect();
    format!("{first_line:?} {headers:?}, {} bytes from {start:?} on, trailers {trailers:?}", body.len())
}
