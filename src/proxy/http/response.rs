//! The responses that a client gets: the app's, or the proxy's own.

use http_body_util::{Either, Full};
use hyper::body::{Body as _, Bytes};
use hyper::header::{CONTENT_TYPE, HeaderValue, RETRY_AFTER};
use hyper::{StatusCode, Version};
use tokio::sync::oneshot;

use super::body::Relayed;
use super::headers;
use crate::proxy::failure::Cause;

/// A response to a client.
pub(super) type Response = hyper::Response<Either<Relayed, Full<Bytes>>>;

/// The way back to the client for the response to one request.
pub(super) struct Reply {
    pub(super) to_hyper: oneshot::Sender<Response>,
    /// The version of the request.
    pub(super) version: Version,
}

impl Reply {
    pub(super) fn send(self, mut response: Response) {
        // Unless a response has an HTTP/1.0 client's version already, hyper promises it keep-alive, even with `close`.
        if self.version == Version::HTTP_10
            && (headers::is_last_response(&response) || response.body().size_hint().exact().is_none())
        {
            *response.version_mut() = Version::HTTP_10;
        }
        // If hyper has given up the connection, it has reported why, and the dropped body reports its own end.
        drop(self.to_hyper.send(response));
    }
}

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
