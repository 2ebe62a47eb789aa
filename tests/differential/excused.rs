//! The differences from a direct connection that `docs/reference/proxy.md` lists. The comparison excuses no others.

use test_support::connection::{Fields, Message};

use crate::exchange::{Outcome, Received};

/// The headers that describe one connection. The proxy removes them or writes its own, in both directions.
const HOP_BY_HOP: [&str; 4] = ["connection", "keep-alive", "te", "transfer-encoding"];
/// The headers that the proxy sets in each request.
const ADDED: [&str; 2] = ["redleader-token", "x-forwarded-for"];

/// Returns true if the client's view through the proxy is as good as the direct one.
pub fn is_same_outcome(direct: &Outcome, proxied: &Outcome) -> bool {
    match (direct, proxied) {
        (Outcome::Complete(direct), Outcome::Complete(proxied))
        | (Outcome::Broken(direct), Outcome::Broken(proxied)) => response(direct) == response(proxied),
        // The proxy responds in place of an app that does not, because clients resend even a POST after a silent close.
        (Outcome::ClosedWithoutResponse | Outcome::ResetWithoutResponse, Outcome::Complete(proxied)) => {
            proxied.status() == 502 && proxied.header("redleader-error") == Some("connection-lost")
        }
        _ => direct == proxied,
    }
}

/// Returns true if the app's view through the proxy is as good as the direct one.
pub fn is_same_request(direct: &Received, proxied: &Received) -> bool {
    request(direct) == request(proxied)
}

fn request(received: &Received) -> Received {
    let headers = without(&without(&received.headers, &HOP_BY_HOP), &ADDED);
    Received { headers, ..received.clone() }
}

fn response(message: &Message) -> Message {
    // The HTTP version of a response also describes only one connection.
    let first_line = message.first_line.replacen("HTTP/1.0", "HTTP/1.1", 1);
    let mut headers = without(&message.headers, &HOP_BY_HOP);
    // The announcement of trailers is removed if there is no chunked body to carry them.
    if message.trailers.is_empty() {
        headers = without(&headers, &["trailer"]);
    }
    // These responses never have a body, so the header frames nothing.
    if matches!(message.try_status(), Some(204 | 304)) {
        headers = without(&headers, &["content-length"]);
    }
    Message { first_line, headers, ..message.clone() }
}

/// Removes the named fields. It groups the others by name, as the proxy does, and otherwise keeps their order.
fn without(fields: &Fields, names: &[&str]) -> Fields {
    let mut kept = fields.clone();
    kept.retain(|(name, _)| !names.contains(&name.to_lowercase().as_str()));
    kept.sort_by_key(|(name, _)| fields.iter().position(|(first, _)| first.eq_ignore_ascii_case(name)));
    // The framing is regenerated, so this header keeps its value but not its position.
    kept.sort_by_key(|(name, _)| name.eq_ignore_ascii_case("content-length"));
    kept
}
