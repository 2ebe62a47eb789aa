//! Serves the HTML status page at `/`. With JavaScript, the page updates itself. Without it, the page reloads every few
//! seconds.

use std::io;

use axum::body::Body;
use axum::http::header::CONTENT_SECURITY_POLICY;
use axum::http::{HeaderValue, StatusCode};
use axum::response::Response;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use super::endpoints::Endpoints;
use super::response::{line, respond};
use sections::{Sections, escape};

mod sections;

const STYLE: &str = include_str!("page.css");
const SCRIPT: &str = include_str!("page.js");

/// Renders the page. It promises no validity, so it cannot delay a release (protocol rule 27).
pub(super) fn answer(endpoints: &Endpoints) -> Response {
    let nonce = match nonce() {
        Ok(nonce) => nonce,
        Err(err) => return line(StatusCode::SERVICE_UNAVAILABLE, format_args!("no random numbers: {err}")),
    };
    let page = format!(
        include_str!("page.html"),
        lock = escape(endpoints.reporter.replica().lock.as_str()),
        sections = Sections::of(endpoints).render(),
        nonce = nonce,
        style = STYLE,
        script = SCRIPT,
    );
    let mut response = respond(StatusCode::OK, "text/html; charset=utf-8", Body::from(page));
    let policy = HeaderValue::try_from(policy(&nonce)).expect("a nonce is base64");
    response.headers_mut().insert(CONTENT_SECURITY_POLICY, policy);
    response
}

/// Generates a CSP nonce for one response.
fn nonce() -> io::Result<String> {
    Ok(STANDARD.encode(crate::util::random::bytes::<16>()?))
}

/// Returns the Content Security Policy, which allows only the page's own style and script, and requests to this
/// replica.
fn policy(nonce: &str) -> String {
    format!(
        "default-src 'none'; style-src 'nonce-{nonce}'; script-src 'nonce-{nonce}'; connect-src 'self'; img-src data:; \
         frame-ancestors 'none'; base-uri 'none'; form-action 'none'"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_response_has_its_own_csp_nonce() {
        let (first, second) = (nonce().unwrap(), nonce().unwrap());
        assert_ne!(first, second);
        let policy = policy(&first);
        assert!(policy.starts_with("default-src 'none'; ") && policy.contains(&format!("script-src 'nonce-{first}'")));
        assert!(!policy.contains("unsafe") && !policy.contains('*'), "{policy}");
    }

    #[test]
    fn style_and_script_cannot_end_early_and_load_nothing_from_other_hosts() {
        for text in [STYLE, SCRIPT] {
            let has = |part: &str| text.to_ascii_lowercase().contains(part);
            assert!(!has("</") && !has("<!--") && !has("http:") && !has("https:") && !has("url(") && !has("innerhtml"));
        }
    }
}
