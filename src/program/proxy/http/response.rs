//! The responses that a client gets: the app's, or the proxy's own.

use http_body_util::{Either, Full};
use hyper::body::{Body as _, Bytes};
use hyper::header::{CONNECTION, CONTENT_TYPE, HeaderValue, RETRY_AFTER};
use hyper::{StatusCode, Version};
use tokio::sync::oneshot;

use super::body::Relayed;
use super::headers;
use crate::program::proxy::failure::Cause;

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

/// The way in which the app has ended a reused connection instead of answering.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Close {
    Fin,
    Reset,
}

impl Close {
    /// Returns the option in `Connection` with which a leader reports this to a standby. The app cannot set it, because
    /// that header is never passed on.
    const fn option(self) -> &'static str {
        match self {
            Self::Fin => "redleader-app-closed",
            Self::Reset => "redleader-app-reset",
        }
    }

    /// Builds the report. A silent close would look like a lost peer connection, which must not make a client retry.
    pub(super) fn report(self) -> Response {
        let mut response = own(Cause::ConnectionLost);
        response.headers_mut().append(CONNECTION, HeaderValue::from_static(self.option()));
        response
    }

    /// Returns the close that a response of the leader reports.
    pub(super) fn reported_in<B>(response: &hyper::Response<B>) -> Option<Self> {
        let is_reported = |close: &Self| headers::has_item(response.headers(), CONNECTION, close.option());
        (response.status() == StatusCode::BAD_GATEWAY)
            .then(|| [Self::Fin, Self::Reset].into_iter().find(is_reported))?
    }
}

/// Builds a response without headers and body.
pub(super) fn empty(status: StatusCode) -> Response {
    let mut response = Response::new(Either::Right(Full::default()));
    *response.status_mut() = status;
    response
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
    headers.insert(headers::ERROR, HeaderValue::from_static(cause.as_str()));
    headers::announce_close(headers);
    response
}
