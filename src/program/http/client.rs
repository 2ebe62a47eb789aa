//! A minimal HTTP client that sends one request. The caller opens the connection and applies the timeout.

use std::time::Duration;

use axum::body::Body;
pub use axum::http::Method;
use axum::http::header::{CONNECTION, HOST, USER_AGENT};
use axum::http::{HeaderMap, HeaderValue, Request, StatusCode, Uri};
use futures_util::StreamExt as _;
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use thiserror::Error;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::timeout;
use tracing::debug;

use crate::clock;

/// The maximum size of a response head.
const MAX_HEAD_BYTES: usize = 256 * 1024;

/// The handling of a response's body.
#[derive(Clone, Copy, Debug)]
pub(crate) enum ReadBody {
    /// Return it, and fail if it has more than this many bytes.
    AtMost(usize),
    /// Read and drop its start, so that the server can finish a short one. It may be endless, slow or broken.
    Discard {
        /// The number of bytes after which the connection is closed.
        bytes: usize,
        /// The time after which the connection is closed, from the start of the request.
        within: Duration,
    },
}

/// An HTTP response.
#[derive(Debug)]
pub(crate) struct Response {
    /// The status code.
    pub status: StatusCode,
    /// The headers.
    pub headers: HeaderMap,
    /// The body, which is empty if it was discarded.
    pub body: Vec<u8>,
    /// True if a discarded body broke off or stalled before its limit.
    pub is_body_broken: bool,
}

/// An error in an HTTP exchange.
#[derive(Debug, Error)]
pub(crate) enum ClientError {
    /// The response is not HTTP, or the connection closed before the end of the head.
    #[error(transparent)]
    Head(#[from] hyper::Error),
    /// The connection closed in the middle of the body.
    #[error("the connection was closed within the body: {0}")]
    Body(#[from] axum::Error),
    /// The body exceeds the caller's limit.
    #[error("the body is longer than {0} bytes")]
    TooLong(usize),
}

/// Builds a request without a body. If `host` is not a valid header value, `localhost` is used instead.
pub(crate) fn request(method: Method, host: &str, target: Uri) -> Request<Body> {
    let mut request = Request::new(Body::empty());
    *request.method_mut() = method;
    *request.uri_mut() = target;
    let headers = request.headers_mut();
    headers.insert(HOST, HeaderValue::try_from(host).unwrap_or(HeaderValue::from_static("localhost")));
    headers.insert(USER_AGENT, HeaderValue::from_static(concat!("redleader/", env!("CARGO_PKG_VERSION"))));
    headers.insert(CONNECTION, HeaderValue::from_static("close"));
    request
}

/// Sends `request` and reads the response.
pub(crate) async fn send(
    connection: impl AsyncRead + AsyncWrite + Unpin,
    request: Request<Body>,
    read: ReadBody,
) -> Result<Response, ClientError> {
    let began = clock::now();
    let mut client = http1::Builder::new();
    // An app that the kubelet's client can check may be lax in its responses, and strict about the case of headers.
    client.title_case_headers(true).allow_obsolete_multiline_headers_in_responses(true);
    client.allow_spaces_after_header_name_in_responses(true).max_buf_size(MAX_HEAD_BYTES);
    let (mut sender, connection) = client.handshake(TokioIo::new(connection)).await?;

    let exchange = async {
        let (head, body) = sender.send_request(request).await?.into_parts();
        let mut is_body_broken = false;
        let body = match read {
            ReadBody::AtMost(limit) => read_body(Body::new(body), limit).await?,
            ReadBody::Discard { bytes, within } => {
                is_body_broken = !discard_body(Body::new(body), bytes, (began + within).since(clock::now())).await;
                Vec::new()
            }
        };
        Ok(Response { status: head.status, headers: head.headers, body, is_body_broken })
    };

    tokio::pin!(exchange);
    tokio::select! {
        response = &mut exchange => response,
        // Data that arrived before the connection closed can still be read.
        _ended = connection => exchange.await,
    }
}

/// Returns true if the body was read to its end or to the limit.
async fn discard_body(body: Body, limit: usize, within: Duration) -> bool {
    match timeout(within, read_body(body, limit)).await {
        Ok(Ok(_) | Err(ClientError::TooLong(_))) => return true,
        Ok(Err(err)) => debug!(%err, "the rest of a response's body is not read"),
        Err(elapsed) => debug!(%elapsed, "the rest of a response's body is not read"),
    }
    false
}

async fn read_body(body: Body, limit: usize) -> Result<Vec<u8>, ClientError> {
    let mut stream = body.into_data_stream();
    let mut bytes = Vec::new();
    while let Some(part) = stream.next().await {
        bytes.extend_from_slice(&part?);
        if bytes.len() > limit {
            return Err(ClientError::TooLong(limit));
        }
    }
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

    use super::*;

    /// Serves `response` to the client, and returns the client's result and the request that it sent.
    async fn answered(response: &[u8], max_body: Option<usize>) -> (Result<Response, ClientError>, String) {
        let (client, mut server) = tokio::io::duplex(64 * 1024);
        let serve = async {
            let mut request = vec![0; 1024];
            let length = server.read(&mut request).await.unwrap();
            server.write_all(response).await.unwrap();
            drop(server);
            String::from_utf8(request[..length].to_vec()).unwrap()
        };
        let request = request(Method::GET, "app:8080", "/ready?x=1".parse().unwrap());
        let read = max_body.map_or(ReadBody::Discard { bytes: 1, within: Duration::from_secs(20) }, ReadBody::AtMost);
        tokio::join!(send(client, request, read), serve)
    }

    #[tokio::test]
    async fn the_body_is_read_up_to_the_callers_limit() {
        let response = b"HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\n{}";
        let (read, request) = answered(response, Some(2)).await;
        let read = read.unwrap();
        assert_eq!((read.status, read.body.as_slice()), (StatusCode::OK, &b"{}"[..]));
        assert!(request.starts_with("GET /ready?x=1 HTTP/1.1\r\n"), "{request}");
        assert!(request.to_ascii_lowercase().contains("host: app:8080\r\n"), "{request}");
        assert!(matches!(answered(response, Some(1)).await.0, Err(ClientError::TooLong(1))));
        assert!(answered(response, None).await.0.unwrap().body.is_empty());
        // In HTTP/1.0, closing the connection ends the body.
        assert_eq!(answered(b"HTTP/1.0 202 Accepted\r\n\r\nyes", Some(9)).await.0.unwrap().body, b"yes");
    }

    #[tokio::test]
    async fn a_truncated_or_non_http_response_is_an_error() {
        let cut = answered(b"HTTP/1.1 200 OK\r\ncontent-length: 9\r\n\r\n{}", Some(9)).await.0;
        assert!(matches!(cut, Err(ClientError::Body(_))), "{cut:?}");
        for response in [&b""[..], b"220 mail\r\n", b"HTTP/1.1 200 OK\r\n"] {
            let read = answered(response, Some(9)).await.0;
            assert!(matches!(read, Err(ClientError::Head(_))), "{read:?}");
        }
    }
}
