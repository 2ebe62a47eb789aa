//! The responses that a client gets: the app's, or the proxy's own.

use http_body_util::{Either, Full};
use hyper::StatusCode;
use hyper::body::Bytes;
use hyper::header::{CONTENT_TYPE, HeaderValue, RETRY_AFTER};

use super::body::Relayed;
use super::headers;
use crate::proxy::failure::Cause;

/// A response to a client.
pub(super) type Response = hyper::Response<Either<Relayed, Full<Bytes>>>;

/// Builds the proxy's own response. A 503 means that the request was never sent, and a 502 that its outcome is unknown.
pub(super) fn own(cause: Cause) -> Response {
    let mut response = Response::new(Either::Right(Full::from(format!("redleader: {}\n", cause.as_str()))));
    *response.status_mut() = match cause {
        Cause::BadRequest => StatusCode::BAD_REQUEST,
        Cause::ConnectionLost => StatusCode::BAD_GATEWAY,
        Cause::NoLeader
        | Cause::LeaderUnavailable
        | Cause::LeaderWithoutProxy
        | Cause::AppUnavailable
        | Cause::ClientGone => {
            response.headers_mut().insert(RETRY_AFTER, HeaderValue::from_static("1"));
            StatusCode::SERVICE_UNAVAILABLE
        }
    };
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static("text/plain; charset=utf-8"));
    headers.insert("redleader-error", HeaderValue::from_static(cause.as_str()));
    headers::announce_close(headers);
    response
}
