//! A startup, readiness or liveness check with its timing, and its form as a Kubernetes `Probe` in JSON.

use std::net::{IpAddr, Ipv6Addr};
use std::num::NonZeroU16;
use std::time::Duration;

use axum::http::header::{ACCEPT, USER_AGENT};
use axum::http::{HeaderMap, HeaderName, HeaderValue};
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::Value;
use serde_json::error::Category;
use thiserror::Error;
use url::{Host, Url};

use super::check::Check;

/// The kubelet's defaults, which also replace a value of 0.
const DEFAULT_TIMEOUT: u32 = 1;
const DEFAULT_PERIOD: u32 = 10;
const DEFAULT_THRESHOLD: u32 = 3;
/// The limit of a probe's JSON, which is also Linux's limit for an argument or an environment variable.
const MAX_BYTES: usize = 128 * 1024;
/// The longest start budget. It only keeps sums of times from overflowing.
const MAX_BUDGET: Duration = Duration::from_hours(365 * 24);
/// Some apps exempt the kubelet from logins, redirects or logging by this prefix.
const KUBE_PROBE: &str = concat!("kube-probe/1.33 redleader/", env!("CARGO_PKG_VERSION"));

/// A check with the kubelet's rules.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Probe {
    /// The check.
    pub check: Check,
    /// The timeout of one check.
    pub timeout: Duration,
    /// The interval between two liveness checks, and the longest one between two other checks.
    pub period: Duration,
    /// The time after the start of CMD in which no liveness check runs.
    pub initial_delay: Duration,
    /// The number of consecutive failures after which a liveness check has failed.
    pub failure_threshold: u32,
    /// The number of consecutive successes after which `--app-readiness-probe` has passed.
    pub success_threshold: u32,
    /// The time that CMD gets to exit after this check has failed, if that is less than the stop timeout.
    pub termination_grace: Option<Duration>,
}

/// The error for an invalid `Probe`. It quotes no value, because a header or a command may contain a secret.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum ProbeError {
    /// The text is too long.
    #[error("is longer than {MAX_BYTES} bytes: move a long command into a script")]
    TooLong,
    /// The text is not JSON.
    #[error("is not valid JSON at line {line}, column {column}: put double quotes around names and texts")]
    Syntax {
        /// The line of the error.
        line: usize,
        /// The column of the error.
        column: usize,
    },
    /// A field is unknown, missing or repeated.
    #[error("is not a Kubernetes Probe: {0}")]
    Field(String),
    /// A field has a value of the wrong type.
    #[error(
        "has a value of the wrong type before line {line}, column {column}: times and thresholds are whole numbers \
         from 0, and a command is a list of texts"
    )]
    Type {
        /// The line of the error.
        line: usize,
        /// The column of the error.
        column: usize,
    },
    /// The probe has no handler or several.
    #[error("must have exactly one of httpGet, tcpSocket and exec")]
    Handlers,
    /// The handler is `grpc`. A TCP connect in its place would pass for a server that is frozen or not serving.
    #[error(
        "is a grpc probe, which redleader cannot run: use exec with grpc_health_probe, or tcpSocket to check only that \
         the port is open"
    )]
    Grpc,
    /// A field's value is invalid.
    #[error("{0}")]
    Invalid(&'static str),
}

impl Probe {
    /// Gives a plain check the kubelet's rules and its default timing.
    #[must_use]
    pub fn plain(check: Check) -> Self {
        let check =
            if let Check::Http(url) = check { Check::HttpGet { url, headers: HeaderMap::new() } } else { check };
        Self {
            check,
            timeout: seconds(DEFAULT_TIMEOUT),
            period: seconds(DEFAULT_PERIOD),
            initial_delay: Duration::ZERO,
            failure_threshold: DEFAULT_THRESHOLD,
            success_threshold: 1,
            termination_grace: None,
        }
    }

    /// Parses a Kubernetes `Probe`. `default_host` returns the address of a port for which the probe names no host.
    ///
    /// # Errors
    /// Fails if the text is no valid `Probe`, names a port, or has a `grpc` handler.
    pub fn parse(json: &str, default_host: impl Fn(u16) -> IpAddr) -> Result<Self, ProbeError> {
        if json.len() > MAX_BYTES {
            return Err(ProbeError::TooLong);
        }
        let fields: Fields = serde_json::from_str(json).map_err(|err| json_error(&err))?;

        let check = match (fields.http_get, fields.tcp_socket, fields.exec, fields.grpc) {
            (Some(get), None, None, None) => get.check(default_host)?,
            (None, Some(Socket { host, port }), None, None) => connect(host, &port, default_host)?,
            (None, None, Some(Exec { command }), None) => exec(command)?,
            (None, None, None, Some(_)) => return Err(ProbeError::Grpc),
            _ => return Err(ProbeError::Handlers),
        };

        let or_default = |value: Option<u32>, default| value.filter(|value| *value != 0).unwrap_or(default);
        Ok(Self {
            check,
            timeout: seconds(or_default(fields.timeout_seconds, DEFAULT_TIMEOUT)),
            period: seconds(or_default(fields.period_seconds, DEFAULT_PERIOD)),
            initial_delay: seconds(or_default(fields.initial_delay_seconds, 0)),
            failure_threshold: or_default(fields.failure_threshold, DEFAULT_THRESHOLD),
            success_threshold: or_default(fields.success_threshold, 1),
            termination_grace: fields
                .termination_grace_period_seconds
                .filter(|count| *count != 0)
                .map(Duration::from_secs),
        })
    }

    /// Returns the time after which the kubelet would kill a container that never passes this probe.
    #[must_use]
    pub fn start_budget(&self) -> Duration {
        self.initial_delay.saturating_add(self.period.saturating_mul(self.failure_threshold)).min(MAX_BUDGET)
    }

    /// Returns the time that the kubelet may need to notice that this probe passes.
    pub(super) fn time_to_pass(&self) -> Duration {
        self.period.saturating_mul(self.success_threshold).min(MAX_BUDGET)
    }
}

fn seconds(count: u32) -> Duration {
    Duration::from_secs(count.into())
}

/// The fields of a `Probe`. Unknown ones are rejected, because a misspelt threshold would otherwise go unnoticed.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct Fields {
    http_get: Option<HttpGet>,
    tcp_socket: Option<Socket>,
    exec: Option<Exec>,
    grpc: Option<IgnoredAny>,
    initial_delay_seconds: Option<u32>,
    timeout_seconds: Option<u32>,
    period_seconds: Option<u32>,
    failure_threshold: Option<u32>,
    success_threshold: Option<u32>,
    termination_grace_period_seconds: Option<u64>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct HttpGet {
    scheme: Option<String>,
    host: Option<String>,
    port: Value,
    path: Option<String>,
    http_headers: Option<Vec<Header>>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Header {
    name: String,
    #[serde(default)]
    value: String,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Socket {
    host: Option<String>,
    port: Value,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Exec {
    command: Vec<String>,
}

fn json_error(err: &serde_json::Error) -> ProbeError {
    let line = err.line();
    let column = err.column();
    let message = err.to_string();
    // These messages quote only the name of a field.
    let is_about_field = ["unknown field", "missing field", "duplicate field"].iter().any(|it| message.starts_with(it));
    match err.classify() {
        Category::Data if is_about_field => ProbeError::Field(message),
        Category::Data => ProbeError::Type { line, column },
        Category::Syntax | Category::Eof | Category::Io => ProbeError::Syntax { line, column },
    }
}

impl HttpGet {
    fn check(self, default_host: impl Fn(u16) -> IpAddr) -> Result<Check, ProbeError> {
        let scheme = match self.scheme.unwrap_or_default().to_ascii_uppercase().as_str() {
            "" | "HTTP" => "http",
            "HTTPS" => "https",
            _ => return Err(ProbeError::Invalid("httpGet.scheme must be HTTP or HTTPS")),
        };
        let (host, port) = address(self.host, &self.port, default_host)?;

        let path = self.path.unwrap_or_default();
        let path = path.trim_prefix('/');
        let url = match Url::parse(&format!("{scheme}://{host}:{port}/{path}")) {
            // The URL parser would silently drop a tab or a line end.
            Ok(url) if !path.contains(char::is_control) => url,
            Ok(_) | Err(_) => return Err(ProbeError::Invalid("httpGet.path must be a path such as /healthz")),
        };

        Ok(Check::HttpGet { url, headers: headers(self.http_headers.unwrap_or_default())? })
    }
}

fn headers(given: Vec<Header>) -> Result<HeaderMap, ProbeError> {
    let mut headers = HeaderMap::new();
    for Header { name, value } in given {
        let name = HeaderName::try_from(name).map_err(|_| ProbeError::Invalid("httpHeaders has an invalid name"))?;
        // The kubelet sends any UTF-8, which a conversion from `str` would reject.
        let value = HeaderValue::from_bytes(value.trim().as_bytes());
        let mut value = value.map_err(|_| ProbeError::Invalid("httpHeaders has a value with a control character"))?;
        value.set_sensitive(true);
        headers.try_append(name, value).map_err(|_| ProbeError::Invalid("httpHeaders has too many entries"))?;
    }
    headers.entry(USER_AGENT).or_insert(HeaderValue::from_static(KUBE_PROBE));
    headers.entry(ACCEPT).or_insert(HeaderValue::from_static("*/*"));
    Ok(headers)
}

fn connect(host: Option<String>, port: &Value, default_host: impl Fn(u16) -> IpAddr) -> Result<Check, ProbeError> {
    let (host, port) = address(host, port, default_host)?;
    Ok(Check::Tcp { host, port })
}

fn exec(command: Vec<String>) -> Result<Check, ProbeError> {
    if command.first().is_none_or(String::is_empty) {
        return Err(ProbeError::Invalid("exec.command must begin with a program"));
    }
    Ok(Check::Exec(command))
}

fn address(host: Option<String>, port: &Value, default: impl Fn(u16) -> IpAddr) -> Result<(Host, u16), ProbeError> {
    let digits = port.as_str().map_or_else(|| port.to_string(), str::to_owned);
    let invalid =
        "port must be a number from 1 to 65535: only the Helm charts and `redleader inject` can look up a port's name";
    let port = digits.parse::<NonZeroU16>().map_err(|_| ProbeError::Invalid(invalid))?.get();
    let host = host.filter(|host| !host.is_empty()).unwrap_or_else(|| default(port).to_string());
    // Kubernetes writes an IPv6 address without brackets.
    let host = host.parse::<Ipv6Addr>().map(Host::Ipv6).or_else(|_| Host::parse(&host));
    Ok((host.map_err(|_| ProbeError::Invalid("host must be an IP address or a host name, without a port"))?, port))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(json: &str) -> Result<Probe, ProbeError> {
        Probe::parse(json, |_| IpAddr::from([10, 0, 0, 7]))
    }

    #[test]
    fn an_http_probe_has_the_url_that_the_kubelet_requests() {
        for (fields, expected) in [
            (r#""port": 8080"#, "http://10.0.0.7:8080/"),
            (r#""port": "8080", "path": "healthz?full=1""#, "http://10.0.0.7:8080/healthz?full=1"),
            (r#""port": 8443, "scheme": "HTTPS", "host": "app", "path": "/a b""#, "https://app:8443/a%20b"),
            (r#""port": 81, "host": "fd00::1", "path": null"#, "http://[fd00::1]:81/"),
            (r#""port": 81, "path": "@other.example/""#, "http://10.0.0.7:81/@other.example/"),
        ] {
            let check = parse(&format!(r#"{{"httpGet": {{{fields}}}}}"#)).unwrap().check;
            assert!(matches!(&check, Check::HttpGet { url, .. } if url.as_str() == expected), "{fields}: {check:?}");
        }
    }

    #[test]
    fn the_start_budget_follows_from_the_timing_and_its_defaults() {
        for (timing, budget) in [
            ("", 30),
            (r#", "periodSeconds": 0, "failureThreshold": 0, "successThreshold": 1"#, 30),
            (r#", "initialDelaySeconds": 5, "periodSeconds": 2, "failureThreshold": 30"#, 65),
            (r#", "periodSeconds": 4294967295, "failureThreshold": 4294967295"#, MAX_BUDGET.as_secs()),
        ] {
            let probe = parse(&format!(r#"{{"tcpSocket": {{"port": 1}}{timing}}}"#)).unwrap();
            assert_eq!(probe.start_budget().as_secs(), budget, "{timing}");
        }
    }

    #[test]
    fn an_error_names_the_field_and_quotes_no_value() {
        for (json, expected) in [
            ("{}", "exactly one of"),
            (r#"{"exec": {"command": ["S3cr3t"]}, "tcpSocket": {"port": 1}}"#, "exactly one of"),
            (r#"{"grpc": {"port": 1, "service": "S3cr3t"}}"#, "use exec with grpc_health_probe, or tcpSocket"),
            (r#"{"exec": {"command": []}}"#, "exec.command"),
            (r#"{"exec": {"command": "S3cr3t"}}"#, "wrong type"),
            (r#"{"tcpSocket": {"port": 1}, "periodSeconds": -1}"#, "wrong type"),
            (r#"{"tcpSocket": {"port": 1}, "failureTreshold": 9}"#, "unknown field `failureTreshold`"),
            (r#"{"tcpSocket": {}}"#, "missing field `port`"),
            (r#"{"tcpSocket": {"port": "http"}}"#, "port must be a number"),
            (r#"{"tcpSocket": {"port": 65536}}"#, "port must be a number"),
            (r#"{"tcpSocket": {"port": 1, "host": "a:S3cr3t@b"}}"#, "host must be"),
            (r#"{"httpGet": {"port": 1, "scheme": "FTP"}}"#, "httpGet.scheme"),
            (r#"{"httpGet": {"port": 1, "httpHeaders": [{"name": "a", "value": "S3cr3t\nb"}]}}"#, "httpHeaders"),
            ("{httpGet: {port: 1}}", "not valid JSON at line 1, column 2"),
        ] {
            let message = parse(json).unwrap_err().to_string();
            assert!(message.contains(expected) && !message.contains("S3cr3t"), "{json}: {message}");
        }
    }
}
