//! Response constructors. All responses are `no-store`, because they are only valid at the time of the request.

use std::fmt::Display;

use axum::body::Body;
use axum::http::header::{CACHE_CONTROL, CONTENT_TYPE};
use axum::http::{HeaderValue, StatusCode};
use axum::response::Response;
use serde::Serialize;

use crate::program::output::lines::Lines;

/// Builds a one-line plain-text response.
pub(super) fn line(status: StatusCode, text: impl Display) -> Response {
    // Only error responses echo untrusted input, so skip sanitizing to keep passing probes cheap.
    let text = if status.is_success() { format!("{text}\n") } else { Lines::from(text.to_string()).into_string() };
    respond(status, "text/plain; charset=utf-8", Body::from(text))
}

/// Builds a JSON response.
pub(super) fn json(value: &impl Serialize) -> Response {
    respond(StatusCode::OK, "application/json", Body::from(Lines::json(value).into_string()))
}

/// Builds a response with any content type.
pub(super) fn respond(status: StatusCode, content_type: &'static str, body: Body) -> Response {
    let mut response = Response::new(body);
    *response.status_mut() = status;
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
    response.headers_mut().insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    response
}
