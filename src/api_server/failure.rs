//! The error type for requests to the API server.

use std::error::Error as StdError;
use std::io;
use std::time::Duration;

use hyper::http::StatusCode;
use serde_json::Value;
use thiserror::Error;
use tokio_rustls::rustls::{self, CertificateError};

use redleader_core::api_code::Code;

/// A failed request to the API server.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("{text}")]
pub struct Failure {
    /// The kind of failure.
    pub code: Code,
    /// The error message, which names the object and contains no credentials.
    pub text: String,
    /// The cause, if it is more precise than the code.
    pub(super) detail: Option<Detail>,
}

/// A cause that needs other advice than its [`Code`] suggests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Detail {
    /// The proxy is unreachable or opens no tunnel.
    Proxy,
    /// The server has ended the TLS handshake, as it does for a client certificate that it rejects.
    TlsAlert,
    /// The URL does not lead to the Kubernetes API.
    WrongUrl,
    /// The credential plugin has failed or has not finished.
    Plugin,
}

impl Failure {
    /// Creates a failure that was detected on the client side.
    pub fn new(code: Code, text: impl Into<String>) -> Self {
        Self { code, text: text.into(), detail: None }
    }

    pub(super) fn with_detail(self, detail: Detail) -> Self {
        Self { detail: Some(detail), ..self }
    }

    /// Creates a failure from an error response.
    pub fn of_response(request: &str, status: StatusCode, body: &[u8]) -> Self {
        let answer = serde_json::from_slice::<Value>(body).unwrap_or_default();
        let message = answer["message"].as_str().filter(|message| !message.is_empty());
        let reason = message.or(status.canonical_reason()).unwrap_or_default();
        let text = format!("{request}: {}: {}", status.as_u16(), reason.trim_end());
        let code = Code::of_status(status.as_u16());
        // The API server names a missing object, and calls a URL outside its API a path.
        let is_wrong_url = code == Code::NotFound && !answer["details"]["name"].is_string()
            || code == Code::Forbidden && reason.contains(" path \"/")
            || code == Code::BadRequest && body.starts_with(b"Client sent an HTTP request to an HTTPS server");
        Self { code, text, detail: is_wrong_url.then_some(Detail::WrongUrl) }
    }

    /// Creates a failure from a connection error. The message names `proxy` if one is used.
    pub fn of_connection(request: &str, proxy: Option<&str>, error: &(dyn StdError + 'static)) -> Self {
        let mut texts = Vec::<String>::new();
        for text in chain(error).map(ToString::to_string) {
            // Many errors repeat the message of their source.
            if texts.last().is_none_or(|last| !last.contains(&text)) {
                texts.push(text);
            }
        }

        let proxy = proxy.map(|proxy| format!(" through the proxy {proxy}")).unwrap_or_default();
        let text = format!("{request}{proxy}: {}", texts.join(": "));

        match chain(error).find_map(|error| error.downcast_ref::<rustls::Error>()) {
            Some(rustls::Error::AlertReceived(_)) => Self::new(Code::Tls, text).with_detail(Detail::TlsAlert),
            Some(rustls::Error::InvalidCertificate(problem)) => Self::new(Code::Tls, text + limitation(problem)),
            Some(_) => Self::new(Code::Tls, text),
            // hyper-util does not export the types of these errors.
            None if text.contains("tunnel error") || text.contains("SOCKS error") => {
                Self::new(Code::Connect, text).with_detail(Detail::Proxy)
            }
            None => Self::new(Code::Connect, text),
        }
    }
}

/// Names the limitation of rustls that may explain why it rejects a server's certificate which kubectl accepts.
const fn limitation(problem: &CertificateError) -> &'static str {
    if matches!(problem, CertificateError::UnknownIssuer | CertificateError::Other(_)) {
        " (the CA must be the issuer of the server's certificate: that certificate itself is not supported as the CA)"
    } else {
        ""
    }
}

/// Runs a request with a timeout.
pub(crate) async fn within<T>(
    limit: Duration,
    name: &str,
    request: impl Future<Output = Result<T, Failure>>,
) -> Result<T, Failure> {
    let text = || format!("{name}: no answer from the API server within {} s", limit.as_secs_f64());
    tokio::time::timeout(limit, request).await.map_err(|_| Failure::new(Code::Timeout, text()))?
}

/// Returns an error and its sources.
fn chain<'a>(error: &'a (dyn StdError + 'static)) -> impl Iterator<Item = &'a (dyn StdError + 'static)> {
    // `io::Error::source` skips the wrapped error, so use `get_ref`.
    std::iter::successors(Some(error), |&error| match error.downcast_ref::<io::Error>().and_then(io::Error::get_ref) {
        Some(inner) => Some(inner),
        None => error.source(),
    })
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
