//! The error type for requests to the API server.

use std::error::Error as StdError;
use std::io;
use std::time::Duration;

use hyper::http::StatusCode;
use serde::Deserialize;
use thiserror::Error;
use tokio_rustls::rustls;

use crate::api_code::Code;

/// A failed request to the API server.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("{text}")]
pub struct Failure {
    /// The kind of failure.
    pub code: Code,
    /// The error message, which names the object and contains no credentials.
    pub text: String,
}

impl Failure {
    /// Creates a failure that was detected on the client side.
    pub fn new(code: Code, text: impl Into<String>) -> Self {
        Self { code, text: text.into() }
    }

    /// Creates a failure from an error response.
    pub fn of_response(request: &str, status: StatusCode, body: &[u8]) -> Self {
        #[derive(Deserialize)]
        struct Status {
            message: String,
        }
        let message = serde_json::from_slice::<Status>(body).map(|status| status.message).unwrap_or_default();
        let reason = if message.is_empty() { status.canonical_reason().unwrap_or_default() } else { &message };
        let text = format!("{request}: {}: {}", status.as_u16(), reason.trim_end());
        Self { code: Code::of_status(status.as_u16()), text }
    }

    /// Creates a failure from a connection error. The message names `proxy` if one is used.
    pub fn of_connection(request: &str, proxy: Option<&str>, error: &(dyn StdError + 'static)) -> Self {
        let (code, chain) = unwrap_chain(error);
        let proxy = proxy.map(|proxy| format!(" through the proxy {proxy}")).unwrap_or_default();
        Self::new(code, format!("{request}{proxy}: {chain}"))
    }
}

/// Runs a request with a timeout.
pub async fn within<T>(
    limit: Duration,
    name: &str,
    request: impl Future<Output = Result<T, Failure>>,
) -> Result<T, Failure> {
    let text = || format!("{name}: no answer from the API server within {} s", limit.as_secs_f64());
    tokio::time::timeout(limit, request).await.map_err(|_| Failure::new(Code::Timeout, text()))?
}

/// Classifies an error and joins the messages of its source chain.
fn unwrap_chain(error: &(dyn StdError + 'static)) -> (Code, String) {
    let (mut code, mut texts) = (Code::Connect, Vec::<String>::new());
    let mut next = Some(error);
    while let Some(error) = next {
        let text = error.to_string();
        // Many errors repeat the message of their source.
        if texts.last().is_none_or(|last| !last.contains(&text)) {
            texts.push(text);
        }
        if error.is::<rustls::Error>() {
            code = Code::Tls;
        }
        // `io::Error::source` skips the wrapped error, so use `get_ref`.
        next = match error.downcast_ref::<io::Error>().and_then(io::Error::get_ref) {
            Some(inner) => Some(inner),
            None => error.source(),
        };
    }
    (code, texts.join(": "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_status_has_the_servers_explanation() {
        let body = br#"{"kind":"Status","message":"pods \"a\" is forbidden"}"#;
        let failure = Failure::of_response("patch pods/a", StatusCode::FORBIDDEN, body);
        assert_eq!(failure.code, Code::Forbidden);
        assert_eq!(failure.to_string(), "patch pods/a: 403: pods \"a\" is forbidden");
        let failure = Failure::of_response("get pods/a", StatusCode::BAD_GATEWAY, b"<html>");
        assert_eq!(failure.to_string(), "get pods/a: 502: Bad Gateway");
    }

    #[test]
    fn a_tls_error_is_found_among_the_errors_that_wrap_it() {
        let tls = io::Error::other(rustls::Error::DecryptError);
        let failure = Failure::of_connection("get", None, &io::Error::other(tls));
        assert_eq!(failure.code, Code::Tls);
        let refused = io::Error::from(io::ErrorKind::ConnectionRefused);
        let failure = Failure::of_connection("get", Some("http://p:1"), &refused);
        assert_eq!(failure.code, Code::Connect);
        assert_eq!(failure.text, "get through the proxy http://p:1: connection refused");
    }
}
