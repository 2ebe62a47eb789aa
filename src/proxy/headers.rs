//! Validates and rewrites the heads of requests and responses. hyper has parsed their framing, and writes it anew.

use hyper::header::{
    CONNECTION, CONTENT_LENGTH, CONTENT_TYPE, HOST, HeaderMap, HeaderName, HeaderValue, TE, TRAILER, TRANSFER_ENCODING,
    UPGRADE,
};
use hyper::{Method, Request, Response, StatusCode, Version};

pub(super) const TOKEN: HeaderName = HeaderName::from_static("redleader-token");
const FORWARDED_FOR: HeaderName = HeaderName::from_static("x-forwarded-for");
const HOP_BY_HOP: [&str; 6] = ["connection", "keep-alive", "proxy-connection", "te", "upgrade", "http2-settings"];
/// The spellings that CGI and WSGI servers would mistake for the proxy's own headers.
const ALIASES: [&str; 4] = ["redleader_token", "x_forwarded_for", "x_forwarded-for", "x-forwarded_for"];

/// Returns false for a request that the app could frame or route differently than the proxy.
pub(super) fn is_valid<B>(request: &Request<B>) -> bool {
    let hosts = request.headers().get_all(HOST).iter().count();
    let codings = request.headers().get_all(TRANSFER_ENCODING).iter();
    let is_chunked =
        |(at, coding): (usize, &HeaderValue)| at == 0 && coding.as_bytes().eq_ignore_ascii_case(b"chunked");
    let has_host = hosts == 1 || hosts == 0 && request.version() == Version::HTTP_10;
    has_host && request.method() != Method::CONNECT && codings.enumerate().all(is_chunked)
}

/// Prepares a request for the next hop. `client` is its sender's address, unless another replica has added that.
pub(super) fn prepare_request<B>(request: &mut Request<B>, client: Option<&HeaderValue>) {
    let headers = request.headers_mut();
    // After an upgrade to HTTP/2, further requests would bypass the gate.
    let is_h2c = |protocol: &str| protocol.get(..2).is_some_and(|name| name.eq_ignore_ascii_case("h2"));
    let may_upgrade = has_item(headers, CONNECTION, "upgrade") && !items(headers, UPGRADE).any(is_h2c);
    let wants_trailers = has_item(headers, TE, "trailers");
    remove_hop_by_hop(headers, may_upgrade);
    // hyper forwards only declared trailers, and some servers merge them into the headers.
    let own = || ["redleader-token", "x-forwarded-for"].into_iter().chain(ALIASES);
    if items(headers, TRAILER).any(|name| own().any(|own| name.eq_ignore_ascii_case(own))) {
        headers.remove(TRAILER);
    }
    if wants_trailers {
        headers.insert(TE, HeaderValue::from_static("trailers"));
    }
    if let Some(client) = client {
        let all: Vec<&[u8]> = headers.get_all(FORWARDED_FOR).iter().chain([client]).map(AsRef::as_ref).collect();
        let joined = HeaderValue::try_from(all.join(&b", "[..])).unwrap_or_else(|_| client.clone());
        headers.insert(FORWARDED_FOR, joined);
    }
}

/// Prepares a response for the client.
pub(super) fn prepare_response<B>(response: &mut Response<B>) {
    // An HTTP/1.0 app must not end the client's connection. hyper downgrades the response for an HTTP/1.0 client.
    *response.version_mut() = Version::HTTP_11;
    let is_upgrade = response.status() == StatusCode::SWITCHING_PROTOCOLS;
    let headers = response.headers_mut();
    remove_hop_by_hop(headers, is_upgrade);
    if headers.contains_key(TRANSFER_ENCODING) {
        headers.remove(CONTENT_LENGTH);
    }
}

pub(super) fn is_event_stream(headers: &HeaderMap) -> bool {
    let media_type = items(headers, CONTENT_TYPE).next().and_then(|value| value.split(';').next());
    media_type.is_some_and(|media_type| media_type.trim().eq_ignore_ascii_case("text/event-stream"))
}

fn remove_hop_by_hop(headers: &mut HeaderMap, keeps_upgrade: bool) {
    // `Connection` must not remove a header that frames or routes the message.
    let is_essential = |name: &HeaderName| [HOST, CONTENT_LENGTH, TRANSFER_ENCODING].contains(name);
    let named: Vec<&str> = items(headers, CONNECTION).collect();
    let is_hop = |name: &&HeaderName| {
        let is_listed = HOP_BY_HOP.contains(&name.as_str()) || ALIASES.contains(&name.as_str());
        is_listed || named.iter().any(|item| item.eq_ignore_ascii_case(name.as_str())) && !is_essential(name)
    };
    let removed: Vec<HeaderName> = headers.keys().filter(is_hop).cloned().collect();
    for name in removed.into_iter().filter(|name| !(keeps_upgrade && *name == UPGRADE)) {
        headers.remove(name);
    }
    if keeps_upgrade && headers.contains_key(UPGRADE) {
        headers.insert(CONNECTION, HeaderValue::from_static("Upgrade"));
    }
}

fn has_item(headers: &HeaderMap, name: HeaderName, item: &str) -> bool {
    items(headers, name).any(|found| found.eq_ignore_ascii_case(item))
}

/// Returns the items of a comma-separated header.
fn items(headers: &HeaderMap, name: HeaderName) -> impl Iterator<Item = &str> {
    let values = headers.get_all(name).into_iter().filter_map(|value| std::str::from_utf8(value.as_bytes()).ok());
    values.flat_map(|value| value.split(',')).map(str::trim)
}
