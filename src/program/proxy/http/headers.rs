//! Validates and rewrites the heads of requests and responses. hyper has parsed their framing, and writes it anew.

use std::collections::HashSet;

use hyper::header::{
    CONNECTION, CONTENT_LENGTH, CONTENT_TYPE, Entry, HOST, HeaderMap, HeaderName, HeaderValue, TE, TRAILER,
    TRANSFER_ENCODING, UPGRADE,
};
use hyper::{Method, Request, Response, StatusCode, Version};

use crate::program::proxy::settings::ForwardedFor;

pub(super) const ERROR: HeaderName = HeaderName::from_static("redleader-error");
pub(super) const TOKEN: HeaderName = HeaderName::from_static("redleader-token");
const FORWARDED_FOR: HeaderName = HeaderName::from_static("x-forwarded-for");
const HOP_BY_HOP: [&str; 6] = ["connection", "keep-alive", "proxy-connection", "te", "upgrade", "http2-settings"];
/// The option in `Connection` with which a leader tells a standby that its `close` is the app's. The app cannot set it,
/// because that header is never passed on.
const CLOSED_BY_APP: &str = "redleader-app-closing";
/// The spellings that CGI and WSGI servers would mistake for the proxy's own headers.
const ALIASES: [&str; 4] = ["redleader_token", "x_forwarded_for", "x_forwarded-for", "x-forwarded_for"];

/// A request that the app could frame or route differently than the proxy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum InvalidRequest {
    #[error("the request has no Host header, or more than one")]
    Host,
    #[error("the method CONNECT is not supported")]
    Connect,
    #[error("the request has another transfer coding than one `chunked`")]
    TransferCoding,
}

pub(super) fn validate<B>(request: &Request<B>) -> Result<(), InvalidRequest> {
    if request.method() == Method::CONNECT {
        return Err(InvalidRequest::Connect);
    }
    match request.headers().get_all(HOST).iter().count() {
        1 => {}
        0 if request.version() == Version::HTTP_10 => {}
        _ => return Err(InvalidRequest::Host),
    }
    let mut codings = request.headers().get_all(TRANSFER_ENCODING).iter();
    let is_plain = codings.next().is_none_or(|coding| coding.as_bytes().eq_ignore_ascii_case(b"chunked"));
    if is_plain && codings.next().is_none() { Ok(()) } else { Err(InvalidRequest::TransferCoding) }
}

/// Prepares a request for the next hop. `client` is its sender's address, unless another replica has added that.
pub(super) fn prepare_request<B>(request: &mut Request<B>, client: Option<&HeaderValue>, forwarded_for: ForwardedFor) {
    let headers = request.headers_mut();
    if has_listed_header(headers) {
        replace_hop_by_hop_of_request(headers);
    }

    // hyper forwards only declared trailers, and some servers merge them into the headers.
    let own = || ["redleader-token", "x-forwarded-for"].into_iter().chain(ALIASES);
    if items(headers, TRAILER).any(|name| own().any(|own| name.eq_ignore_ascii_case(own))) {
        headers.remove(TRAILER);
    }

    let Some(client) = client else { return };
    match headers.entry(FORWARDED_FOR) {
        Entry::Vacant(entry) => {
            entry.insert(client.clone());
        }
        Entry::Occupied(_) if forwarded_for == ForwardedFor::Keep => {}
        Entry::Occupied(mut entry) => {
            let all: Vec<&[u8]> = entry.iter().chain([client]).map(AsRef::as_ref).collect();
            let joined = HeaderValue::try_from(all.join(&b", "[..]));
            entry.insert(joined.expect("header values that are joined by commas are a header value"));
        }
    }
}

fn replace_hop_by_hop_of_request(headers: &mut HeaderMap) {
    // After an upgrade to HTTP/2, further requests would bypass the gate.
    let is_h2c = |protocol: &str| protocol.get(..2).is_some_and(|name| name.eq_ignore_ascii_case("h2"));
    let may_upgrade = has_item(headers, CONNECTION, "upgrade") && !items(headers, UPGRADE).any(is_h2c);
    let wants_trailers = has_item(headers, TE, "trailers");
    let is_last = has_item(headers, CONNECTION, "close");
    remove_hop_by_hop(headers, may_upgrade);
    // The connection to the app belongs to this client's, and ends with it.
    if is_last {
        announce_close(headers);
    }
    if wants_trailers {
        headers.insert(TE, HeaderValue::from_static("trailers"));
    }
}

/// Prepares a response for the client.
pub(super) fn prepare_response<B>(response: &mut Response<B>) {
    // An HTTP/1.0 app must not end the client's connection. hyper downgrades the response for an HTTP/1.0 client.
    *response.version_mut() = Version::HTTP_11;
    // A 426 names the protocols that the client has to ask for.
    let keeps_upgrade = matches!(response.status(), StatusCode::SWITCHING_PROTOCOLS | StatusCode::UPGRADE_REQUIRED);
    let headers = response.headers_mut();
    if has_listed_header(headers) {
        remove_hop_by_hop(headers, keeps_upgrade);
    }
    if headers.contains_key(TRANSFER_ENCODING) {
        headers.remove(CONTENT_LENGTH);
    }
}

/// Returns true if a response's connection must carry no further request. An HTTP/1.0 server may offer keep-alive, but
/// hyper would then send HTTP/1.0 too, which has no chunked bodies.
pub(super) fn is_last_response<B>(response: &Response<B>) -> bool {
    response.version() == Version::HTTP_10 || has_item(response.headers(), CONNECTION, "close")
}

/// Returns true if the app's response would make a directly connected client stop its upload.
pub(super) fn is_closing<B>(response: &Response<B>) -> bool {
    let has_option = |option| has_item(response.headers(), CONNECTION, option);
    has_option("close") || response.version() == Version::HTTP_10 && !has_option("keep-alive")
}

/// Like [`is_closing`], for a response from the leader's proxy.
/// That proxy marks the app's own `close`, to tell it from one that concerns only the connection between the replicas.
pub(super) fn is_closing_at_leader<B>(response: &Response<B>) -> bool {
    let headers = response.headers();
    has_item(headers, CONNECTION, CLOSED_BY_APP) || headers.contains_key(ERROR) && is_closing(response)
}

pub(super) fn announce_close_by_app(headers: &mut HeaderMap) {
    headers.append(CONNECTION, HeaderValue::from_static(CLOSED_BY_APP));
}

pub(super) fn announce_close(headers: &mut HeaderMap) {
    headers.append(CONNECTION, HeaderValue::from_static("close"));
}

pub(super) fn is_event_stream(headers: &HeaderMap) -> bool {
    let media_type = items(headers, CONTENT_TYPE).next().and_then(|value| value.split(';').next());
    media_type.is_some_and(|media_type| media_type.trim().eq_ignore_ascii_case("text/event-stream"))
}

fn is_listed(name: &HeaderName) -> bool {
    HOP_BY_HOP.contains(&name.as_str()) || ALIASES.contains(&name.as_str())
}

/// Returns false if a message has no header to remove. `Connection`, which can name others, is listed itself.
fn has_listed_header(headers: &HeaderMap) -> bool {
    headers.keys().any(is_listed)
}

fn remove_hop_by_hop(headers: &mut HeaderMap, keeps_upgrade: bool) {
    // `Connection` must not remove a header that frames or routes the message.
    let is_essential = |name: &HeaderName| [HOST, CONTENT_LENGTH, TRANSFER_ENCODING].contains(name);
    let named: HashSet<HeaderName> = items(headers, CONNECTION).flat_map(HeaderName::try_from).collect();
    let is_hop = |name: &HeaderName| is_listed(name) || named.contains(name) && !is_essential(name);
    // `HeaderMap::remove` would move the last header into the gap.
    let mut kept = HeaderMap::with_capacity(headers.len());
    for (name, value) in headers.iter().filter(|(name, _)| !is_hop(name) || keeps_upgrade && *name == UPGRADE) {
        kept.append(name, value.clone());
    }
    *headers = kept;
    if keeps_upgrade && headers.contains_key(UPGRADE) {
        headers.insert(CONNECTION, HeaderValue::from_static("Upgrade"));
    }
}

pub(super) fn has_item(headers: &HeaderMap, name: HeaderName, item: &str) -> bool {
    items(headers, name).any(|found| found.eq_ignore_ascii_case(item))
}

/// Returns the items of a comma-separated header.
fn items(headers: &HeaderMap, name: HeaderName) -> impl Iterator<Item = &str> {
    let values = headers.get_all(name).into_iter().filter_map(|value| std::str::from_utf8(value.as_bytes()).ok());
    values.flat_map(|value| value.split(',')).map(str::trim)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn header_map(lines: &[&str]) -> HeaderMap {
        let field = |line: &&str| {
            let (name, value) = line.split_once(": ").unwrap();
            (name.parse().unwrap(), value.parse().unwrap())
        };
        lines.iter().map(field).collect()
    }

    fn request(lines: &[&str]) -> Request<()> {
        let mut request = Request::new(());
        *request.headers_mut() = header_map(lines);
        request
    }

    fn response(status: u16, lines: &[&str]) -> Response<()> {
        let mut response = Response::builder().status(status).body(()).unwrap();
        *response.headers_mut() = header_map(lines);
        response
    }

    #[track_caller]
    fn assert_request_becomes(received: &[&str], sent: &[&str]) {
        let mut request = request(received);
        prepare_request(&mut request, None, ForwardedFor::Append);
        assert_eq!(*request.headers(), header_map(sent));
    }

    #[track_caller]
    fn assert_response_becomes(status: u16, received: &[&str], sent: &[&str]) {
        let mut response = response(status, received);
        prepare_response(&mut response);
        assert_eq!(*response.headers(), header_map(sent));
    }

    #[test]
    fn a_request_needs_one_host_and_an_unambiguous_framing() {
        assert_eq!(validate(&request(&["Host: a", "Transfer-Encoding: Chunked"])), Ok(()));
        assert_eq!(validate(&request(&["Host: a", "Host: a"])), Err(InvalidRequest::Host));
        for codings in [&["Transfer-Encoding: gzip, chunked"][..], &["Transfer-Encoding: chunked"; 2]] {
            assert_eq!(validate(&request(&[&["Host: a"], codings].concat())), Err(InvalidRequest::TransferCoding));
        }
        let mut without_host = request(&[]);
        assert_eq!(validate(&without_host), Err(InvalidRequest::Host));
        *without_host.version_mut() = Version::HTTP_10;
        assert_eq!(validate(&without_host), Ok(()));
        *without_host.method_mut() = Method::CONNECT;
        assert_eq!(validate(&without_host), Err(InvalidRequest::Connect));
    }

    #[test]
    fn a_request_loses_its_hop_by_hop_headers_but_not_its_framing() {
        assert_request_becomes(&["Connection: keep-alive, X-Hop", "X-Hop: 1", "Keep-Alive: 5", "X-A: 1"], &["X-A: 1"]);
        assert_request_becomes(
            &["Connection: Host, Content-Length", "Host: a", "Content-Length: 1"],
            &["Host: a", "Content-Length: 1"],
        );
        assert_request_becomes(
            &["Connection: TE, Close", "TE: gzip, trailers"],
            &["Connection: close", "TE: trailers"],
        );
    }

    #[test]
    fn a_request_may_upgrade_to_anything_but_http_2() {
        let websocket = ["Connection: Upgrade", "Upgrade: websocket"];
        assert_request_becomes(&["Connection: keep-alive, upgrade", "Upgrade: websocket"], &websocket);
        assert_request_becomes(&["Upgrade: websocket"], &[]);
        assert_request_becomes(&["Connection: Upgrade, HTTP2-Settings", "Upgrade: H2C", "HTTP2-Settings: AA"], &[]);
    }

    #[test]
    fn a_client_cannot_forge_the_proxys_headers() {
        assert_request_becomes(&["Redleader_Token: 1", "X_Forwarded_For: 192.0.2.1"], &[]);
        assert_request_becomes(&["Trailer: X-Sum, redleader-token"], &[]);
        let mut forwarded = request(&["X-Forwarded-For: 192.0.2.1", "X-Forwarded-For: 192.0.2.2"]);
        prepare_request(&mut forwarded, Some(&HeaderValue::from_static("10.0.0.7")), ForwardedFor::Append);
        assert_eq!(*forwarded.headers(), header_map(&["X-Forwarded-For: 192.0.2.1, 192.0.2.2, 10.0.0.7"]));
    }

    #[test]
    fn a_response_keeps_its_upgrade_header_only_with_101_or_426() {
        let upgrade = ["Connection: Upgrade", "Upgrade: websocket"];
        assert_response_becomes(101, &upgrade, &upgrade);
        assert_response_becomes(426, &["Upgrade: websocket"], &upgrade);
        assert_response_becomes(200, &upgrade, &[]);
    }

    #[test]
    fn removing_a_header_keeps_the_order_of_the_others() {
        let mut response = response(200, &["X-A: 1", "Connection: keep-alive", "X-B: 1", "X-C: 1"]);
        prepare_response(&mut response);
        assert_eq!(response.headers().keys().collect::<Vec<_>>(), ["x-a", "x-b", "x-c"]);
    }

    #[test]
    fn a_response_has_one_framing() {
        let chunked = ["Transfer-Encoding: chunked"];
        assert_response_becomes(
            200,
            &["Content-Length: 1", "Transfer-Encoding: chunked", "Connection: close"],
            &chunked,
        );
    }

    #[test]
    fn an_http_1_0_response_is_the_last_even_with_keep_alive() {
        let mut kept = response(200, &["Connection: keep-alive"]);
        assert!(!is_last_response(&kept));
        *kept.version_mut() = Version::HTTP_10;
        assert!(is_last_response(&kept));
        assert!(is_last_response(&response(200, &["Connection: X-Hop, Close"])));
    }

    #[test]
    fn only_the_media_type_makes_an_event_stream() {
        assert!(is_event_stream(&header_map(&["Content-Type: Text/Event-Stream ; charset=utf-8"])));
        assert!(!is_event_stream(&header_map(&["Content-Type: text/plain; like=text/event-stream"])));
    }
}
