//! Maps server and connection errors to a [`Kind`].
//!
//! An error that is in none of the tables is [`Kind::Unknown`], and never counts as a vote.

use std::io;
use std::sync::Arc;

use redis::{ErrorKind, RedisError, ServerError, Value};
use rustix::io::Errno;
use thiserror::Error;
use tokio_rustls::rustls::{self, AlertDescription};

use redleader_core::reply::{Cause, Kind};

/// A connection or server error. The text never contains a secret.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("{}: {text}", kind.as_str())]
pub struct Failure {
    /// The kind of error.
    pub kind: Kind,
    /// The error text, for the log.
    pub text: String,
}

impl Failure {
    pub(crate) fn new(kind: Kind, text: impl Into<String>) -> Self {
        Self { kind, text: text.into() }
    }

    pub(crate) fn from_server(error: &ServerError) -> Self {
        Self::of_command("", error)
    }

    /// Classifies the server's error reply to the command `name`.
    pub(crate) fn of_command(name: &str, error: &ServerError) -> Self {
        let text = text(error);
        let kind = exact(name, &text);
        // Only the reply to AUTH can echo a password.
        Self { kind, text: if name == "AUTH" { redact_auth_reply(&text) } else { text } }
    }

    pub(crate) fn from_io(error: &io::Error) -> Self {
        Self { kind: classify_io(error), text: error.to_string() }
    }

    pub(crate) fn from_client(error: &RedisError) -> Self {
        Self { kind: classify_client(error), text: error.to_string() }
    }
}

/// Returns the text of a server error, without the command arguments and the user name that some servers echo. The
/// arguments of AUTH include the password.
pub(crate) fn text(error: &ServerError) -> String {
    without_credentials(&format!("{} {}", error.code(), error.details().unwrap_or_default()))
}

fn without_credentials(text: &str) -> String {
    let text = text.split(", with args").next().unwrap_or_default().trim_end();
    match text.split_once("User ").and_then(|(before, rest)| Some((before, rest.split_once(" has no permissions")?))) {
        Some((before, (_name, after))) => format!("{before}the user has no permissions{after}"),
        None => text.to_owned(),
    }
}

/// Known replies to AUTH, in lower case and without the `ERR` prefix or a final period. They are shown unchanged even
/// if they contain the password, because masking a word of a known text would reveal that word.
const KNOWN_AUTH_REPLIES: [&str; 14] = [
    "noauth",
    "noauth authentication required",
    "authentication required",
    "wrongpass",
    "wrongpass invalid username-password pair",
    "wrongpass invalid username-password pair or user is disabled",
    "invalid password",
    "client sent auth, but no password is set",
    "client sent auth, but no username-password pair is set",
    "auth <password> called without any password configured for the default user. are you sure your configuration is \
     correct?",
    "wrong number of arguments for 'auth' command",
    "unknown command 'auth'",
    "unsupported command 'auth'",
    "max number of clients reached",
];

/// Redacts a reply to AUTH down to its known part. The redaction does not depend on the password.
fn redact_auth_reply(text: &str) -> String {
    let plain = text.to_ascii_lowercase().replace('`', "'");
    let plain = plain.trim_prefix("err ").trim_end_matches(['.', ' ']);
    if KNOWN_AUTH_REPLIES.contains(&plain) {
        return text.to_owned();
    }
    match row(text) {
        Some((known, _)) => format!("{known} (the rest of the answer is not shown: it may repeat the password)"),
        None => "the answer to AUTH is not shown: it may repeat the password".to_owned(),
    }
}

/// Error codes. A code is the first word of an error or, before Redis 7.0, is embedded in a script's error.
const CODES: [(&str, Kind); 19] = [
    ("NOAUTH", Kind::Auth),
    ("WRONGPASS", Kind::Auth),
    ("DENIED", Kind::ProtectedMode),
    ("NOPERM", Kind::Noperm),
    ("READONLY", Kind::Readonly),
    ("REDIRECT", Kind::Readonly),
    ("LOADING", Kind::Loading),
    ("MASTERDOWN", Kind::Masterdown),
    ("MISCONF", Kind::Misconf),
    ("OOM", Kind::Oom),
    ("NOREPLICAS", Kind::Noreplicas),
    ("BUSY", Kind::Busy),
    ("CLUSTERDOWN", Kind::Clusterdown),
    ("MOVED", Kind::Moved),
    ("ASK", Kind::Moved),
    ("CROSSSLOT", Kind::Moved),
    ("TRYAGAIN", Kind::Moved),
    ("WRONGTYPE", Kind::Wrongtype),
    ("NOSCRIPT", Kind::Unknown),
];

/// Messages of servers and proxies that have no error code, in lower case and reduced to the part that all versions
/// share. The first match wins.
const MESSAGES: [(&str, Kind); 37] = [
    ("max number of clients", Kind::Maxclients),
    // Redis up to 5, Envoy and twemproxy have no codes for these.
    ("invalid password", Kind::Auth),
    ("auth <password> called without", Kind::Auth),
    ("client sent auth, but no ", Kind::Auth),
    ("wrong number of arguments for 'auth'", Kind::Auth),
    ("authentication required", Kind::Auth),
    // Inside a script: up to 7.0, then from 7.2 on.
    ("the user executing the script ", Kind::Noperm),
    ("acl failure in script", Kind::Noperm),
    ("no permission", Kind::Noperm),
    // CLUSTERDOWN, MOVED, CROSSSLOT, TRYAGAIN and MASTERDOWN, as reported inside a script.
    ("while the cluster is down", Kind::Clusterdown),
    ("access a slot not served", Kind::Clusterdown),
    ("access a non local key", Kind::Moved),
    ("hash to the same slot", Kind::Moved),
    ("during rehashing of the slot", Kind::Moved),
    ("on a stale replica", Kind::Masterdown),
    ("replica can't inter", Kind::Readonly),
    ("db index is out of range", Kind::Database),
    ("invalid db index", Kind::Database),
    ("select is not allowed in cluster mode", Kind::Moved),
    // Redis and KeyDB, Valkey from 8 on, Envoy.
    ("unknown command", Kind::Unsupported),
    ("unknown subcommand", Kind::Unsupported),
    ("unknown redis command", Kind::Unsupported),
    ("unsupported command", Kind::Unsupported),
    ("command is not allowed from script", Kind::Unsupported),
    ("this instance has cluster support disabled", Kind::Unsupported),
    // Envoy when its upstream is unavailable, and twemproxy, which forwards the OS error.
    ("no upstream host", Kind::Upstream),
    ("upstream failure", Kind::Upstream),
    ("upstream protocol error", Kind::Upstream),
    ("connection refused", Kind::Upstream),
    ("connection reset by peer", Kind::Upstream),
    ("connection timed out", Kind::Upstream),
    ("host is down", Kind::Upstream),
    ("no route to host", Kind::Upstream),
    ("network is unreachable", Kind::Upstream),
    ("broken pipe", Kind::Upstream),
    // Our requests are valid RESP, so a peer that rejects them is not a Redis server.
    ("protocol error", Kind::Protocol),
    ("invalid request", Kind::Protocol),
];

/// Classifies a server error, given without the leading `-`. Ignores case and a leading `ERR`, because proxies and
/// forks differ in both.
#[must_use]
pub(crate) fn classify(text: &str) -> Kind {
    if let Some(ours) = text.strip_prefix("REDLEADER ") {
        return match ours.split(' ').next() {
            Some("NORUN") => Kind::NoRunId,
            Some("NOREPLID") => Kind::UnseenFailover,
            Some("NOTATOMIC") => Kind::Exact(Cause::NotAtomic),
            _ => Kind::BadState,
        };
    }
    row(text).map_or(Kind::Unknown, |(_, kind)| *kind)
}

/// Returns the entry of `CODES` or `MESSAGES` that matches an error.
fn row(text: &str) -> Option<&'static (&'static str, Kind)> {
    let is_generic = text.get(..4).is_some_and(|head| head.eq_ignore_ascii_case("ERR "));
    let text = if is_generic { text[4..].trim_start_matches('-') } else { text };
    let code = text.split(' ').next().unwrap_or_default().to_ascii_uppercase();
    if let Some(row) = row_of_code(&code) {
        return Some(row);
    }
    // 5.x and 6.x wrap every error inside a script: `Error running script (call to f_…): @user_script:3: -OOM …`.
    let wrapped = text.strip_prefix("Error running script").unwrap_or_default();
    if let Some(row) = wrapped.split(' ').find_map(|word| row_of_code(word.trim_start_matches('-'))) {
        return Some(row);
    }
    let lower = text.to_ascii_lowercase();
    MESSAGES.iter().find(|(message, _)| lower.contains(message))
}

/// Classifies an error in reply to `command`, with an exact cause if the text shows one.
fn exact(command: &str, text: &str) -> Kind {
    let kind = classify(text);
    let lower = text.to_ascii_lowercase();
    let contains_any = |parts: &[&str]| parts.iter().any(|part| lower.contains(part));
    let cause = match (kind, command) {
        (Kind::Auth, _) if contains_any(&["called without", "client sent auth"]) => Some(Cause::NeedlessPassword),
        (Kind::Auth, _) if contains_any(&["wrong number of arguments"]) => Some(Cause::NeedlessUser),
        (Kind::Auth, _) if contains_any(&["noauth", "authentication required"]) => Some(Cause::NoPassword),
        (Kind::Unsupported, _) if is_from_script(&lower) => None,
        (Kind::Unsupported, "AUTH") => Some(Cause::NoAuthCommand),
        (Kind::Unsupported, "EVAL") => Some(Cause::NoEvalCommand),
        (Kind::Unsupported, "SELECT") => Some(Cause::NoSelectCommand),
        _ => None,
    };
    cause.map_or(kind, Kind::Exact)
}

/// Returns true if the error is about a command that a script called.
fn is_from_script(lower: &str) -> bool {
    lower.contains("from script") || lower.contains("from lua")
}

/// Returns true if EVALSHA itself was rejected: the proxy or server does not support it, or the ACL denies it. EVAL may
/// still work.
pub(crate) fn is_evalsha_rejected(reply: &Value) -> bool {
    let Value::ServerError(error) = reply else { return false };
    let text = text(error);
    let kind = classify(&text);
    let lower = text.to_ascii_lowercase();
    let is_missing = kind == Kind::Unsupported && !is_from_script(&lower);
    is_missing || kind == Kind::Noperm && lower.contains("'evalsha")
}

fn row_of_code(word: &str) -> Option<&'static (&'static str, Kind)> {
    CODES.iter().find(|(code, _)| *code == word)
}

/// Returns true if the server has not cached the script that EVALSHA named.
pub(crate) fn is_unknown_script(reply: &Value) -> bool {
    matches!(reply, Value::ServerError(error) if error.code() == "NOSCRIPT")
}

/// Classifies an error that the client library returned for a request.
pub(crate) fn classify_client(error: &RedisError) -> Kind {
    if let Some(code) = error.code() {
        return classify(&format!("{code} {}", error.detail().unwrap_or_default()));
    }
    if matches!(error.kind(), ErrorKind::Parse | ErrorKind::UnexpectedReturnType) {
        return Kind::Protocol;
    }
    if !error.is_io_error() {
        return Kind::Unknown;
    }
    std::error::Error::source(error)
        .and_then(|source| source.downcast_ref::<Arc<dyn std::error::Error + Send + Sync>>())
        .and_then(|source| source.downcast_ref::<io::Error>())
        .map_or(Kind::Connect, classify_io)
}

/// TLS alerts that concern our client certificate. All other alerts concern the connection.
const ALERTS: [(AlertDescription, Cause); 9] = [
    (AlertDescription::CertificateRequired, Cause::NoCertificate),
    (AlertDescription::NoCertificate, Cause::NoCertificate),
    (AlertDescription::CertificateExpired, Cause::ExpiredCertificate),
    (AlertDescription::UnknownCA, Cause::ForeignCertificate),
    (AlertDescription::BadCertificate, Cause::RefusedCertificate),
    (AlertDescription::UnsupportedCertificate, Cause::RefusedCertificate),
    (AlertDescription::CertificateRevoked, Cause::RefusedCertificate),
    (AlertDescription::CertificateUnknown, Cause::RefusedCertificate),
    (AlertDescription::AccessDenied, Cause::RefusedCertificate),
];

/// Classifies a socket error. `InvalidData` means an oversized reply or broken framing. With TLS 1.3 it also wraps the
/// server's rejection of our certificate, which arrives after the handshake.
pub(crate) fn classify_io(error: &io::Error) -> Kind {
    if let Some(error) = error.get_ref().and_then(|inner| inner.downcast_ref::<rustls::Error>()) {
        let of_alert = |alert| ALERTS.iter().find(|(known, _)| known == alert).map(|(_, cause)| Kind::Exact(*cause));
        let alert = if let rustls::Error::AlertReceived(alert) = error { of_alert(alert) } else { None };
        alert.unwrap_or(Kind::Tls)
    } else if is_out_of_files(error) {
        Kind::Exact(Cause::OpenFiles)
    } else if error.kind() == io::ErrorKind::InvalidData {
        Kind::Protocol
    } else if error.kind() == io::ErrorKind::TimedOut {
        Kind::Timeout
    } else {
        Kind::Connect
    }
}

/// Returns true if the process or the host has no file descriptors left.
pub(crate) fn is_out_of_files(error: &(dyn std::error::Error + 'static)) -> bool {
    let code = error.downcast_ref::<io::Error>().and_then(io::Error::raw_os_error);
    let is_exhausted = |code| [Errno::MFILE, Errno::NFILE].iter().any(|errno| errno.raw_os_error() == code);
    code.is_some_and(is_exhausted) || error.source().is_some_and(is_out_of_files)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The literal texts of Redis 5.0 to 8.0, of Valkey 7.2 to 9, of KeyDB 6.3, Envoy and twemproxy.
    const TEXTS: [(&str, Kind); 55] = [
        ("NOAUTH Authentication required.", Kind::Auth),
        ("WRONGPASS invalid username-password pair or user is disabled.", Kind::Auth),
        ("ERR invalid password", Kind::Auth),
        ("ERR Client sent AUTH, but no password is set", Kind::Auth),
        (
            "ERR AUTH <password> called without any password configured for the default user. Are you sure your \
                 configuration is correct?",
            Kind::Auth,
        ),
        ("ERR wrong number of arguments for 'auth' command", Kind::Auth),
        ("NOAUTH Authentication required", Kind::Auth),
        ("ERR Client sent AUTH, but no username-password pair is set", Kind::Auth),
        ("DENIED Redis is running in protected mode because protected mode is enabled", Kind::ProtectedMode),
        ("DENIED Running in protected mode because protected mode is enabled", Kind::ProtectedMode),
        ("DENIED KeyDB is running in protected mode because protected mode is enabled", Kind::ProtectedMode),
        ("ERR max number of clients reached", Kind::Maxclients),
        ("ERR max number of clients + cluster connections reached", Kind::Maxclients),
        ("NOPERM this user has no permissions to run the 'evalsha' command", Kind::Noperm),
        ("NOPERM User u has no permissions to access one of the keys used as arguments", Kind::Noperm),
        (
            "ERR The user executing the script can't run this command or subcommand script: f_01, on @user_script:3.",
            Kind::Noperm,
        ),
        ("ERR ACL failure in script: User u has no permissions to run the 'time' command", Kind::Noperm),
        ("ERR ACL failure in script: No permissions to access a key", Kind::Noperm),
        ("ERR no permission", Kind::Noperm),
        ("READONLY You can't write against a read only replica.", Kind::Readonly),
        ("REDIRECT 10.0.0.1:6379", Kind::Readonly),
        ("ERR Replica can't interract with the keyspace", Kind::Readonly),
        ("ERR Replica can't interact with the keyspace", Kind::Readonly),
        ("ERR Can not execute the command on a stale replica script: f_01, on @user_script:1.", Kind::Masterdown),
        ("LOADING Redis is loading the dataset in memory", Kind::Loading),
        ("MASTERDOWN Link with MASTER is down and replica-serve-stale-data is set to 'no'.", Kind::Masterdown),
        ("MISCONF Redis is configured to save RDB snapshots, but ...", Kind::Misconf),
        ("OOM command not allowed when used memory > 'maxmemory'. script: f_01, on @user_script:1.", Kind::Oom),
        ("NOREPLICAS Not enough good replicas to write.", Kind::Noreplicas),
        ("BUSY Redis is busy running a script. You can only call SCRIPT KILL or SHUTDOWN NOSAVE.", Kind::Busy),
        ("CLUSTERDOWN Hash slot not served", Kind::Clusterdown),
        ("MOVED 3999 127.0.0.1:6381", Kind::Moved),
        ("ASK 3999 127.0.0.1:6381", Kind::Moved),
        ("ERR Script attempted to access a slot not served script: f_01, on @user_script:1.", Kind::Clusterdown),
        ("ERR Script attempted to access keys that do not hash to the same slot", Kind::Moved),
        ("ERR SELECT is not allowed in cluster mode", Kind::Moved),
        ("WRONGTYPE Operation against a key holding the wrong kind of value", Kind::Wrongtype),
        ("ERR unknown command `EVALSHA`, with args beginning with: `01`", Kind::Unsupported),
        ("ERR unknown command 'EVAL', with args beginning with: ", Kind::Unsupported),
        ("ERR Unknown Redis command called from script script: f_01, on @user_script:1.", Kind::Unsupported),
        ("ERR Unknown command called from script script: f_01, on @user_script:1.", Kind::Unsupported),
        ("ERR This Redis command is not allowed from script script: f_01, on @user_script:1.", Kind::Unsupported),
        ("unsupported command 'INFO'", Kind::Unsupported),
        ("no upstream host", Kind::Upstream),
        ("upstream failure", Kind::Upstream),
        ("upstream protocol error", Kind::Upstream),
        ("ERR Connection refused", Kind::Upstream),
        ("invalid request", Kind::Protocol),
        ("ERR Protocol error: expected '$', got 'x'", Kind::Protocol),
        ("REDLEADER BADSTATE field token of {job}:redleader is no number below 2^53", Kind::BadState),
        ("REDLEADER NORUN the server reports no run_id", Kind::NoRunId),
        ("ERR DB index is out of range", Kind::Database),
        ("ERR Error compiling script (new function): user_script:1: OOM", Kind::Unknown),
        ("SOMETHING new", Kind::Unknown),
        ("", Kind::Unknown),
    ];

    /// Errors of commands that were called from a script.
    const IN_SCRIPTS: [(&str, Kind); 11] = [
        (
            "@user_script:3: @user_script: 3: The user executing the script can't run this command or subcommand",
            Kind::Noperm,
        ),
        ("@user_script: 3: The user executing the script is lacking the permissions for the command", Kind::Noperm),
        ("@user_script:9: -READONLY You can't write against a read only replica.", Kind::Readonly),
        ("@user_script: 1: -MISCONF Errors writing to the AOF file: No space left on device", Kind::Misconf),
        ("@user_script:1: -OOM command not allowed when used memory > 'maxmemory'.", Kind::Oom),
        ("@user_script:1: -NOREPLICAS Not enough good replicas to write.", Kind::Noreplicas),
        ("@user_script:1: Script attempted to access a non local key in a cluster node", Kind::Moved),
        ("@user_script: 1: Lua script attempted to execute a command while the cluster is down", Kind::Clusterdown),
        ("@user_script:2: WRONGTYPE Operation against a key holding the wrong kind of value", Kind::Wrongtype),
        ("@user_script:1: Unknown Redis command called from Lua script", Kind::Unsupported),
        ("@user_script: 1: -MISCONF Errors writing to the AOF file: Connection timed out", Kind::Misconf),
    ];

    #[test]
    fn real_server_errors_are_classified() {
        for (text, kind) in TEXTS {
            assert_eq!(classify(text), kind, "{text}");
        }
        for (inner, kind) in IN_SCRIPTS {
            let text =
                format!("ERR Error running script (call to f_0123456789abcdef0123456789abcdef01234567): {inner}");
            assert_eq!(classify(&text), kind, "{text}");
        }
    }

    #[test]
    fn neither_case_nor_a_leading_err_matters() {
        for (text, kind) in [
            ("noauth authentication required", Kind::Auth),
            ("ERR NOAUTH Authentication required.", Kind::Auth),
            ("ERR -OOM command not allowed when used memory > 'maxmemory'.", Kind::Oom),
            ("err Max Number Of Clients reached", Kind::Maxclients),
            ("max number of clients reached", Kind::Maxclients),
            ("Unknown Command 'EVAL'", Kind::Unsupported),
            ("é", Kind::Unknown),
        ] {
            assert_eq!(classify(text), kind, "{text}");
        }
    }

    #[test]
    fn echoed_credentials_are_removed() {
        for (text, expected) in [
            ("ERR unknown command 'AUTH', with args beginning with: 'S3cr3t'", "ERR unknown command 'AUTH'"),
            (
                "NOPERM User S3cr3t has no permissions to run the 'info' command",
                "NOPERM the user has no permissions to run the 'info' command",
            ),
            (
                "ERR ACL failure in script: User S3cr3t has no permissions to access the 'k' key",
                "ERR ACL failure in script: the user has no permissions to access the 'k' key",
            ),
            ("NOPERM this user has no permissions to run 'info'", "NOPERM this user has no permissions to run 'info'"),
            ("OOM", "OOM"),
        ] {
            assert_eq!(without_credentials(text), expected);
        }
    }

    fn server_error(text: &str) -> ServerError {
        let reply = redis::parse_redis_value(format!("-{text}\r\n").as_bytes()).unwrap();
        let Value::ServerError(error) = reply else { panic!("{reply:?}") };
        error
    }

    #[test]
    fn an_auth_reply_is_redacted_to_its_known_part() {
        let rest = "(the rest of the answer is not shown: it may repeat the password)";
        let none = "the answer to AUTH is not shown: it may repeat the password";
        for text in [
            "WRONGPASS invalid username-password pair or user is disabled.",
            "NOAUTH Authentication required.",
            "ERR invalid password",
            "ERR Client sent AUTH, but no password is set",
            "ERR AUTH <password> called without any password configured for the default user. Are you sure your \
             configuration is correct?",
            "ERR unknown command `AUTH`",
        ] {
            assert_eq!(Failure::of_command("AUTH", &server_error(text)).text, text);
        }
        for (text, shown) in [
            ("ERR unknown command 'AUTH S3cr3t'", format!("unknown command {rest}")),
            ("ERR unknown command 'AUTH', with args beginning with: 'S3cr3t'", "ERR unknown command 'AUTH'".to_owned()),
            ("WRONGPASS S3cr3t is no password", format!("WRONGPASS {rest}")),
            ("ERR S3cr is none of ours", none.to_owned()),
            ("S3CR3T", none.to_owned()),
        ] {
            assert_eq!(Failure::of_command("AUTH", &server_error(text)).text, shown, "{text}");
        }
        assert_eq!(Failure::of_command("INFO", &server_error("ERR not today")).text, "ERR not today");
    }

    #[test]
    fn auth_errors_have_an_exact_cause() {
        for (text, cause) in [
            ("NOAUTH Authentication required.", Some(Cause::NoPassword)),
            ("NOAUTH Authentication required", Some(Cause::NoPassword)),
            ("ERR Client sent AUTH, but no password is set", Some(Cause::NeedlessPassword)),
            ("ERR Client sent AUTH, but no username-password pair is set", Some(Cause::NeedlessPassword)),
            (
                "ERR AUTH <password> called without any password configured for the default user. Are you sure your \
                 configuration is correct?",
                Some(Cause::NeedlessPassword),
            ),
            ("ERR wrong number of arguments for 'auth' command", Some(Cause::NeedlessUser)),
            ("WRONGPASS invalid username-password pair or user is disabled.", None),
            ("ERR invalid password", None),
        ] {
            let kind = Failure::of_command("AUTH", &server_error(text)).kind;
            assert_eq!(kind, cause.map_or(Kind::Auth, Kind::Exact), "{text}");
            assert_eq!(kind.as_str(), "auth");
        }
    }

    #[test]
    fn certificate_alerts_point_to_the_client_certificate() {
        for (alert, flag) in [
            (AlertDescription::CertificateRequired, "--redis-cert-file"),
            (AlertDescription::CertificateExpired, "renew --redis-cert-file"),
            (AlertDescription::UnknownCA, "--redis-cert-file"),
            (AlertDescription::BadCertificate, "--redis-cert-file"),
            (AlertDescription::ProtocolVersion, "rediss://"),
        ] {
            let error = io::Error::new(io::ErrorKind::InvalidData, rustls::Error::AlertReceived(alert));
            let kind = classify_client(&RedisError::from(error));
            assert!(kind.advice().contains(flag) && kind.as_str() == "tls", "{alert:?}: {}", kind.advice());
        }
    }

    #[test]
    fn socket_errors_are_read_through_the_client_library() {
        for (kind, row) in [
            (io::ErrorKind::InvalidData, Kind::Protocol),
            (io::ErrorKind::ConnectionReset, Kind::Connect),
            (io::ErrorKind::UnexpectedEof, Kind::Connect),
            (io::ErrorKind::TimedOut, Kind::Timeout),
        ] {
            let error = RedisError::from(io::Error::new(kind, "x"));
            assert_eq!(classify_client(&error), row, "{error:?}");
        }
    }
}
