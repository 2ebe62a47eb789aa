//! Renders the `/leader` report as the HTML status page at `/`. With JavaScript, the page updates on each
//! `/leader/stream` event. Without it, the page reloads every few seconds.

use std::fmt::Write as _;
use std::io;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use redleader_core::backend_kind::BackendKind;

use super::report::{HolderKind, Node, Report, stamp};
use crate::clock::Moment;
use crate::driver::history::{Change, Past};
use crate::metrics::proxy::{Outcome, ProxyMetrics};
use crate::output::lines::{MAX_BYTES, line};

const STYLE: &str = include_str!("page.css");
const SCRIPT: &str = include_str!("page.js");

/// The glossary of the page.
const GLOSSARY: [(&str, &str); 7] = [
    (
        "Leader",
        "The only replica that may do the work. Its leadership expires unless a quorum of Redis nodes extends it.",
    ),
    (
        "Fencing token",
        "A number that increases with each new leadership. A system that the leader writes to can reject writes with a lower token.",
    ),
    ("granted", "The Redis node votes for this replica."),
    ("held", "The Redis node votes for another holder."),
    ("free", "The Redis node will vote for the next replica that requests the lock."),
    (
        "quarantined",
        "The Redis node was restarted or is new to this lock. Its vote does not count until any grant that it may have lost has expired.",
    ),
    (
        "void, unknown",
        "The Redis node did not reply, or its reply does not count. See the Error column for the reason.",
    ),
];

/// The inputs of the page other than the report.
#[derive(Debug)]
pub(super) struct Frame {
    /// The lock's TTL, which is the maximum of the progress bar.
    pub(super) ttl: Duration,
    /// The recent leadership changes.
    pub(super) changes: Vec<Past>,
    /// The time at which the page is rendered.
    pub(super) now: Moment,
    /// The CSP nonce for this response's style and script.
    pub(super) nonce: String,
    pub(super) proxy: Option<ProxyMetrics>,
}

/// Generates a CSP nonce for one response.
///
/// # Errors
/// Fails if the system's random number generator is unavailable.
pub(super) fn nonce() -> io::Result<String> {
    Ok(STANDARD.encode(crate::random::bytes::<16>()?))
}

/// Returns the Content Security Policy, which allows only the page's own style and script, and requests to this
/// replica.
pub(super) fn policy(nonce: &str) -> String {
    format!(
        "default-src 'none'; style-src 'nonce-{nonce}'; script-src 'nonce-{nonce}'; connect-src 'self'; img-src data:; \
         frame-ancestors 'none'; base-uri 'none'; form-action 'none'"
    )
}

/// Renders the page. All text from the configuration or from a node is escaped.
pub(super) fn page(report: &Report, frame: &Frame) -> String {
    let (lock, nonce) = (escape(&report.lock), &frame.nonce);
    let mut text = String::with_capacity(16 * 1024);
    // Writing to a String cannot fail.
    let _ = write!(
        text,
        "<!DOCTYPE html>\n<html lang=\"en\"><head><meta charset=\"utf-8\">\n\
         <meta name=\"viewport\" content=\"width=device-width, initial-scale=1\">\n\
         <meta name=\"color-scheme\" content=\"light dark\">\n<link rel=\"icon\" href=\"data:,\">\n\
         <noscript><meta http-equiv=\"refresh\" content=\"5\"></noscript>\n\
         <title>Lock {lock}</title>\n<style nonce=\"{nonce}\">\n{STYLE}</style></head>\n<body><main>\n\
         <h1>Lock {lock}</h1>\n\
         <p class=\"faint\">One replica of this workload leads at a time. This page shows the view of replica {}.</p>\n\
         <p class=\"faint\" id=\"live\">Refreshed every 5 seconds</p>\n",
        escape(&report.identity)
    );
    write_status(&mut text, report, frame);
    text.push_str(
        "<h2 id=\"more\">More</h2>\n<nav aria-label=\"More\"><a href=\"leader\">As JSON</a><a href=\"metrics\">Metrics</a>\
         <a href=\"readyz\">Ready?</a><a href=\"healthz\">Healthy?</a></nav>\n\
         <details><summary>Glossary</summary>\n<dl>\n",
    );
    for (term, meaning) in GLOSSARY {
        let meaning = if is_on_lease(report) {
            meaning.replace("a quorum of Redis nodes", "the API server").replace("Redis node", "Lease")
        } else {
            meaning.to_owned()
        };
        let _ = writeln!(text, "<dt>{term}</dt><dd>{meaning}</dd>");
    }
    text.push_str(
        "</dl>\n<p>See docs/guides/monitoring.md for alerts and dashboards, and docs/runbooks \
         for troubleshooting.</p></details>\n</main>\n<p id=\"said\" role=\"status\"></p>\n",
    );
    let _ = write!(text, "<script nonce=\"{nonce}\">\n{SCRIPT}</script>\n</body></html>\n");
    text
}

/// Renders the dynamic part of the page, which the script replaces on each update.
fn write_status(text: &mut String, report: &Report, frame: &Frame) {
    let who = match (&report.holder, report.holder_kind) {
        (Some(holder), _) => escape(&subject(holder)),
        (None, Some(HolderKind::Foreign)) => "a program that is not redleader".to_owned(),
        (None, Some(HolderKind::Redleader) | None) => "nobody".to_owned(),
    };
    let verb = if report.holder_kind == Some(HolderKind::Foreign) { "holds the lock" } else { "leads" };
    let class = if who == "nobody" { "bad" } else { "good" };
    let at = stamp(frame.now, frame.now);
    let number = report.token.map(|token| token.to_string()).unwrap_or_default();
    // Writing to a String cannot fail.
    let _ = writeln!(
        text,
        "<div id=\"status\" data-who=\"{who} {number}\" data-at=\"{}\">\n\
         <p class=\"who\"><strong class=\"{class}\">{who}</strong> {verb}</p>",
        plain_time(&at)
    );
    if let Some(token) = report.token {
        let _ = writeln!(text, "<p>Fencing token {token}</p>");
    }
    if let Some(since) = &report.since {
        let _ = writeln!(text, "<p>Since {}</p>", time(since));
    }
    if report.leading {
        let (left, whole) = (report.valid_for_ms, frame.ttl.as_millis());
        let _ = writeln!(
            text,
            "<p><label for=\"lease\">Leadership</label>: <span id=\"left\">{:.1} s</span> left unless extended</p>\n\
             <progress id=\"lease\" max=\"{whole}\" value=\"{left}\"></progress>",
            left as f64 / 1000.0
        );
    }
    let _ = writeln!(text, "<h2>This replica</h2>\n<p>{}: {}</p>", escape(&report.identity), escape(&report.reason));
    if let Some(proxy) = &frame.proxy {
        let totals = Outcome::ALL.map(|outcome| format!("{} {}", proxy.requests(outcome).get(), outcome.as_str()));
        let (open, held, totals) = (proxy.connections.get(), proxy.held.get(), totals.join(", "));
        let _ = writeln!(text, "<h2>Proxy</h2>\n<p>Open connections: {open}. Held requests: {held}.</p>");
        let _ = writeln!(text, "<p>Requests since the start: {totals}.</p>");
    }
    let (reachable, required) = (report.quorum.reachable, report.quorum.required);
    let nodes =
        format!("<h2>Redis nodes</h2>\n<p>{reachable} of {} answer, {required} are required</p>", report.nodes.len());
    let _ = writeln!(
        text,
        "{}\n<table>\n<thead><tr><th scope=\"col\">Address</th>\
         <th scope=\"col\">Vote</th><th scope=\"col\">Validity</th><th scope=\"col\">Latency</th>\
         <th scope=\"col\">Error</th></tr></thead>\n<tbody>",
        if is_on_lease(report) { "<h2>Kubernetes Lease</h2>" } else { &nodes }
    );
    report.nodes.iter().for_each(|node| write_node(text, node));
    text.push_str("</tbody></table>\n<h2>Recent changes</h2>\n");
    write_changes(text, &subject(&report.identity), frame);
    let _ = writeln!(text, "<p class=\"faint\">As of {}</p>\n</div>", time(&at));
}

fn is_on_lease(report: &Report) -> bool {
    BackendKind::of(report.nodes.iter().map(|node| node.node.as_str())) == BackendKind::Lease
}

/// Formats an identity as the subject of a sentence, so that a replica named `nobody` does not read as "no leader".
fn subject(identity: &str) -> String {
    let is_word = ["nobody", "none", "no-one", "foreign"].iter().any(|word| identity.eq_ignore_ascii_case(word));
    if is_word { format!("the replica named {identity}") } else { identity.to_owned() }
}

fn write_node(text: &mut String, node: &Node) {
    let latency = node.latency_ms.map_or_else(|| "-".to_owned(), |latency| format!("{latency:.1} ms"));
    let vote = match node.quarantine_ms {
        0 => node.vote.clone(),
        left => format!("{}, {:.1} s", node.vote, left as f64 / 1000.0),
    };
    let validity = match node.lease_ms {
        0 => "-".to_owned(),
        left => format!("{:.1} s", left as f64 / 1000.0),
    };
    let error = node.error.as_deref().unwrap_or("-");
    // Writing to a String cannot fail.
    let _ = writeln!(
        text,
        "<tr><th scope=\"row\">{}</th><td>{}</td><td>{validity}</td><td>{latency}</td><td{}>{}</td></tr>",
        escape(&node.node),
        escape(&vote),
        if node.error.is_some() { " class=\"bad\"" } else { "" },
        escape(error)
    );
}

fn write_changes(text: &mut String, identity: &str, frame: &Frame) {
    if frame.changes.is_empty() {
        text.push_str("<p>None since this replica started</p>\n");
        return;
    }
    text.push_str(
        "<table>\n<thead><tr><th scope=\"col\">Seen at</th><th scope=\"col\">Change</th></tr></thead>\n<tbody>\n",
    );
    for past in &frame.changes {
        let numbered = |token: Option<u64>| token.map(|token| format!(" (token {token})")).unwrap_or_default();
        let change = match &past.change {
            Change::Elected(token) => format!("{identity} was elected{}", numbered(Some(*token))),
            Change::SteppedDown(token, reason) => {
                format!("{identity} stepped down: {}{}", reason.as_str(), numbered(Some(*token)))
            }
            Change::Holder(Some(owner), token) => match owner.identity() {
                Some(holder) => format!("{} holds the lock{}", subject(holder), numbered(*token)),
                None => "a program that is not redleader holds the lock".to_owned(),
            },
            Change::Holder(None, token @ Some(_)) => {
                format!("another replica led for a short time{}", numbered(*token))
            }
            Change::Holder(None, None) => "nobody holds the lock".to_owned(),
        };
        // Writing to a String cannot fail.
        let _ = writeln!(
            text,
            "<tr><td>{}</td><td class=\"name\">{}</td></tr>",
            time(&stamp(past.at, frame.now)),
            escape(&change)
        );
    }
    text.push_str("</tbody></table>\n");
}

fn time(rfc3339: &str) -> String {
    format!("<time datetime=\"{}\">{}</time>", escape(rfc3339), plain_time(rfc3339))
}

/// Formats an RFC 3339 timestamp for display.
fn plain_time(rfc3339: &str) -> String {
    escape(rfc3339).replace('T', " ").replace('Z', " UTC")
}

fn escape(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for character in line(text, MAX_BYTES).chars() {
        match character {
            '&' => escaped.push_str("&amp;"),
            '<' => escaped.push_str("&lt;"),
            '>' => escaped.push_str("&gt;"),
            '"' => escaped.push_str("&quot;"),
            '\'' => escaped.push_str("&#39;"),
            other => escaped.push(other),
        }
    }
    escaped
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn markup_in_a_name_is_escaped() {
        assert_eq!(escape("<b a='1' c=\"2\">&</b>"), "&lt;b a=&#39;1&#39; c=&quot;2&quot;&gt;&amp;&lt;/b&gt;");
    }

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
