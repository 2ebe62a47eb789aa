//! Parses the URL of a Redis node, as given to `--redis`, and keeps its password out of logs.

use std::fmt;
use std::net::Ipv6Addr;
use std::path::{Path, PathBuf};

use percent_encoding::percent_decode_str;
use thiserror::Error;

use crate::input::{self, user_text};

/// A text that must not appear in logs, errors or metrics.
#[derive(Clone, PartialEq, Eq)]
pub struct Secret(String);

impl Secret {
    /// Wraps a secret.
    #[must_use]
    pub fn new(secret: impl Into<String>) -> Self {
        Self(secret.into())
    }

    /// Returns the secret. Use this only to send it to the server.
    #[must_use]
    pub fn expose(&self) -> &str {
        &self.0
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("***")
    }
}

/// One node's address, database and credentials.
///
/// The forms are `redis://[user[:password]@]host[:port][/db]`, `rediss://` for TLS, and `unix:///path[?db=N]` or
/// `redis+unix://` for a socket. `valkey` may replace `redis`. User and password are percent-decoded once. One trailing
/// newline is removed from the password, as in password files (docs/reference/input-formats.md).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeUrl {
    pub(crate) endpoint: Endpoint,
    pub(crate) db: u32,
    pub(crate) username: Option<String>,
    pub(crate) password: Option<Secret>,
    /// True if the password contained an escape such as `%41`.
    pub(crate) is_password_decoded: bool,
    /// True if no `:` follows the user name, which suggests that it was meant as a password.
    is_user_alone: bool,
    /// True if the node may vote even though a failover would be undetectable.
    pub(crate) may_fail_over_unseen: bool,
    /// True if the node may vote even though it is the only one and has Redis replicas.
    pub(crate) may_be_replicated: bool,
}

/// The network address of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Endpoint {
    /// A host, with or without TLS.
    Tcp {
        /// Lower case; an IPv6 address without brackets.
        host: String,
        port: u16,
        tls: bool,
    },
    /// A socket's path.
    Unix(PathBuf),
}

/// An invalid node URL. No variant includes part of the URL, which may contain a password.
#[derive(Clone, Copy, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum NodeUrlError {
    /// The scheme is missing or unknown.
    #[error("must begin with redis://, rediss:// or unix://")]
    Scheme,
    /// The credentials contain a reserved character that is not percent-encoded.
    #[error(
        "has a raw `{0}` in it: percent-encode it in the user name and the password (`{encoded}`), or use \
         --redis-password-file",
        encoded = encoded(*.0)
    )]
    Raw(char),
    /// The URL contains a tab, a newline or another control character.
    #[error(
        "has a tab, a line end or another control character in it: remove it, or percent-encode it in the password"
    )]
    Control,
    /// The text contains two URLs without a valid separator.
    #[error(
        "has another URL in it: give each URL by itself, or in a list with commas or line ends (not `;`, `|` or a \
         written `\\n`)"
    )]
    SecondUrl,
    /// The address contains white space, a quote or a list separator.
    #[error(
        "has white space, a quote, `,`, `;`, `|` or `\\` in its address: remove it; if another node follows, it needs a \
         comma or a line end before it, and a scheme of its own"
    )]
    Separator,
    /// An IPv6 address lacks brackets: `::1:7001` may or may not include a port.
    #[error("is an ambiguous IPv6 address: write it in brackets, as in redis://[::1]:6379")]
    Ipv6,
    /// A link-local address with a zone.
    #[error("has an IPv6 zone (`%eth0`), which a URL cannot carry everywhere: use a global address or a host name")]
    Zone,
    /// The host is missing or not valid.
    #[error("has no valid host: use a name or an address, IPv6 in brackets")]
    Host,
    /// The port is not a number from 1 to 65535.
    #[error(
        "has no valid port: use a number from 1 to 65535; if the password has a `/`, `?` or `:`, percent-encode it or \
         use --redis-password-file"
    )]
    Port,
    /// The path is not a database number.
    #[error("has a path that is no database number: use /0, /1 and so on, or leave it out")]
    Database,
    /// An unknown parameter.
    #[error("has parameters: only unix:// takes one, ?db=N")]
    Parameters,
    /// A socket without an absolute path, with a user or host, or with a control character in its path.
    #[error("must name a socket by its absolute path alone, without control characters, as in unix:///run/redis.sock")]
    Socket,
    /// The user or password is not UTF-8 once decoded.
    #[error(
        "has a user name or password that is not UTF-8 once decoded: write a raw `%` as `%25`, or use \
         --redis-password-file"
    )]
    NotUtf8,
    /// The password exceeds the size limit.
    #[error("has a password of more than 64 KiB")]
    PasswordTooLong,
    /// The URL contains an invisible character, as text copied from a web page may.
    #[error("has an invisible character in it: type it again")]
    Invisible,
    /// The URL is quoted, as in a JSON or YAML list.
    #[error("is in quotes: remove them")]
    Quoted,
    /// A list entry is empty.
    #[error("is empty")]
    Empty,
    /// A comment that may contain a URL, or a part of one.
    #[error("has a URL or an `@` after a `#`: write each URL on a line of its own, and a `#` in a password as %23")]
    InComment,
}

crate::util::error_format::debug_as_display!(NodeUrlError);

#[derive(Clone, Copy, PartialEq, Eq)]
enum Transport {
    Tcp,
    Tls,
    Unix,
}

const SCHEMES: [(&str, Transport); 7] = [
    ("redis://", Transport::Tcp),
    ("valkey://", Transport::Tcp),
    ("rediss://", Transport::Tls),
    ("valkeys://", Transport::Tls),
    ("unix:", Transport::Unix),
    ("redis+unix:", Transport::Unix),
    ("valkey+unix:", Transport::Unix),
];

const DEFAULT_PORT: u16 = 6379;

impl NodeUrl {
    /// Parses a URL.
    ///
    /// # Errors
    /// Fails if the URL is invalid. The error suggests a fix, and does not quote the URL.
    pub fn parse(text: &str) -> Result<Self, NodeUrlError> {
        let text = user_text::trim(text);
        Self::parse_trimmed(text).map_err(|error| {
            let looks_right = Self::parse_trimmed(&text.replace(user_text::is_invisible, "")).is_ok();
            if looks_right { NodeUrlError::Invisible } else { error }
        })
    }

    fn parse_trimmed(text: &str) -> Result<Self, NodeUrlError> {
        if text.starts_with(user_text::QUOTES) {
            return Err(NodeUrlError::Quoted);
        }

        let (transport, rest) = split_scheme(text).ok_or(NodeUrlError::Scheme)?;
        if has_scheme(rest) {
            return Err(NodeUrlError::SecondUrl);
        }

        let rest = &if transport == Transport::Unix { rest.to_owned() } else { without_line_ends(rest) };
        if rest.contains(char::is_control) {
            return Err(NodeUrlError::Control);
        }

        match transport {
            Transport::Tcp => Self::parse_tcp(rest, false),
            Transport::Tls => Self::parse_tcp(rest, true),
            Transport::Unix => Self::parse_unix(rest),
        }
    }

    fn parse_tcp(rest: &str, tls: bool) -> Result<Self, NodeUrlError> {
        check_raw(rest)?;

        let (authority, tail) = split_authority(rest);
        let (user, host_port) = authority.rsplit_once('@').unwrap_or(("", authority));
        let (host, port) = split_port(host_port)?;
        let host = match host.strip_prefix('[') {
            Some(address) => address.parse::<Ipv6Addr>().map_err(|_| NodeUrlError::Host)?.to_string(),
            None if is_host_name(host) => host.to_ascii_lowercase(),
            None => return Err(NodeUrlError::Host),
        };

        if tail.contains('?') {
            return Err(NodeUrlError::Parameters);
        }
        let db = match tail.trim_start_matches('/') {
            "" => 0,
            number => parse_db(number)?,
        };

        let (username, password) = user.split_once(':').unwrap_or((user, ""));
        let username = Some(decode(username)?).filter(|name| !name.is_empty());
        let is_password_decoded = password.contains('%');
        let password = decode(password)?;
        if password.len() as u64 > input::MAX_PASSWORD_BYTES {
            return Err(NodeUrlError::PasswordTooLong);
        }
        let password = Some(input::password(&password)).filter(|password| !password.is_empty()).map(Secret::new);

        let is_user_alone = !user.is_empty() && !user.contains(':');
        let address = Self::without_user(Endpoint::Tcp { host, port, tls }, db);
        Ok(Self { username, password, is_password_decoded, is_user_alone, ..address })
    }

    fn parse_unix(rest: &str) -> Result<Self, NodeUrlError> {
        let path = rest.trim_prefix("//");
        let (path, query) = path.split_once('?').map_or((path, None), |(path, query)| (path, Some(query)));
        let db = match query {
            None => 0,
            Some(query) => parse_db(query.strip_prefix("db=").ok_or(NodeUrlError::Parameters)?)?,
        };

        if !path.starts_with('/') {
            return Err(NodeUrlError::Socket);
        }
        let path = decode(path)?;
        // The path becomes the node's name in logs and labels, where a newline would break the format.
        if path.contains(char::is_control) {
            return Err(NodeUrlError::Socket);
        }

        Ok(Self::without_user(Endpoint::Unix(path.into()), db))
    }

    const fn without_user(endpoint: Endpoint, db: u32) -> Self {
        Self {
            endpoint,
            db,
            username: None,
            password: None,
            is_password_decoded: false,
            is_user_alone: false,
            may_fail_over_unseen: false,
            may_be_replicated: false,
        }
    }

    /// Lets the node vote even if a failover behind its address would be undetectable (docs/guides/single-redis.md).
    /// After such a failover there can be two leaders for up to one TTL.
    #[must_use]
    pub const fn allow_unseen_failover(mut self) -> Self {
        self.may_fail_over_unseen = true;
        self
    }

    /// Returns the node's name for logs and labels: `host:port` in lower case with IPv6 in brackets, or the socket
    /// path, followed by `/N` for a database other than 0.
    #[must_use]
    pub fn name(&self) -> String {
        let host_port = self.host_port();
        if self.db == 0 { host_port } else { format!("{host_port}/{}", self.db) }
    }

    /// Returns `host:port/db`, by which replicas compare their node lists (protocol rule 23).
    #[must_use]
    pub fn fingerprint_source(&self) -> String {
        format!("{}/{}", self.host_port(), self.db)
    }

    /// Returns true if the URL contains a password. Such a URL must not be passed on the command line.
    #[must_use]
    pub fn has_password(&self) -> bool {
        self.password.is_some()
    }

    /// Returns true if the URL has a user name that is not followed by `:`.
    #[must_use]
    pub fn is_user_alone(&self) -> bool {
        self.is_user_alone
    }

    /// Returns true if the connection uses TLS.
    #[must_use]
    pub fn has_tls(&self) -> bool {
        matches!(self.endpoint, Endpoint::Tcp { tls: true, .. })
    }

    /// Returns true if the URL selects a database other than 0.
    #[must_use]
    pub fn has_database(&self) -> bool {
        self.db != 0
    }

    fn host_port(&self) -> String {
        match &self.endpoint {
            Endpoint::Tcp { host, port, .. } if host.parse::<Ipv6Addr>().is_ok() => format!("[{host}]:{port}"),
            Endpoint::Tcp { host, port, .. } => format!("{host}:{port}"),
            Endpoint::Unix(path) => Path::display(path).to_string(),
        }
    }
}

fn split_scheme(text: &str) -> Option<(Transport, &str)> {
    SCHEMES.iter().find_map(|(scheme, transport)| Some((*transport, user_text::after(text, scheme)?)))
}

pub(super) fn begins_with_scheme(text: &str) -> bool {
    split_scheme(text).is_some()
}

/// Returns true if `rest` contains another URL. `unix:` without a path may be a user or a host.
fn has_scheme(rest: &str) -> bool {
    let mut schemes = rest.char_indices().filter_map(|(at, _)| split_scheme(&rest[at..]));
    schemes.any(|(transport, rest)| transport != Transport::Unix || rest.starts_with('/'))
}

/// Removes newlines before the `:`, `@` or `/` that ends a URL component. They appear when Kubernetes substitutes a
/// Secret value that ends in a newline. Other newlines stay, and are rejected later.
fn without_line_ends(rest: &str) -> String {
    let user_end = rest.rfind('@').unwrap_or(0);
    let name_end = rest.find(':');

    let mut kept = String::with_capacity(rest.len());
    for (at, ch) in rest.char_indices() {
        let is_after_user = at >= user_end && matches!(ch, '@' | ':' | '/');
        if is_after_user || Some(at) == name_end {
            kept.truncate(kept.trim_end_matches(['\n', '\r']).len());
        }
        kept.push(ch);
    }
    kept
}

/// Detects unencoded characters in the password and IPv6 addresses without brackets. A general URL parser would accept
/// these or report a misleading error.
fn check_raw(rest: &str) -> Result<(), NodeUrlError> {
    if rest.contains('#') {
        return Err(NodeUrlError::Raw('#'));
    }

    let (authority, tail) = split_authority(rest);
    if tail.contains('@') {
        return Err(NodeUrlError::Raw(if tail.starts_with('?') { '?' } else { '/' }));
    }

    let (user, host) = authority.rsplit_once('@').map_or(("", authority), |(user, host)| (user, host));
    if user.contains('@') {
        return Err(NodeUrlError::Raw('@'));
    }
    if host.contains('%') {
        return Err(if host.starts_with('[') { NodeUrlError::Zone } else { NodeUrlError::Host });
    }
    if !is_percent_encoded(rest) {
        return Err(NodeUrlError::Raw('%'));
    }

    let is_separator = |ch: char| ch.is_whitespace() || "\"',;|\\".contains(ch);
    if host.contains(is_separator) || tail.contains(is_separator) {
        return Err(NodeUrlError::Separator);
    }
    if !host.starts_with('[') && host.matches(':').count() > 1 {
        return Err(NodeUrlError::Ipv6);
    }
    Ok(())
}

/// Splits off the `user@host:port` part from the path and query.
fn split_authority(rest: &str) -> (&str, &str) {
    rest.split_at(rest.find(['/', '?']).unwrap_or(rest.len()))
}

/// Splits `host[:port]` and applies the default port. An IPv6 host keeps its opening bracket.
fn split_port(host_port: &str) -> Result<(&str, u16), NodeUrlError> {
    let (host, port) = match host_port.split_once(']') {
        Some((host, port)) if host.starts_with('[') => (host, port),
        _ => host_port.split_at(host_port.find(':').unwrap_or(host_port.len())),
    };
    let port = match port.strip_prefix(':') {
        Some("") => DEFAULT_PORT,
        Some(port) if port.bytes().all(|byte| byte.is_ascii_digit()) => port.parse().map_err(|_| NodeUrlError::Port)?,
        None if port.is_empty() => DEFAULT_PORT,
        Some(_) => return Err(NodeUrlError::Port),
        None => return Err(NodeUrlError::Host),
    };
    if port == 0 { Err(NodeUrlError::Port) } else { Ok((host, port)) }
}

/// Returns true if every `%` starts a valid escape.
fn is_percent_encoded(text: &str) -> bool {
    text.split('%').skip(1).all(|rest| {
        let mut bytes = rest.bytes();
        let mut is_hex = || bytes.next().is_some_and(|byte| byte.is_ascii_hexdigit());
        is_hex() && is_hex()
    })
}

pub(crate) fn is_host_name(name: &str) -> bool {
    !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'.' | b'-' | b'_'))
}

fn parse_db(number: &str) -> Result<u32, NodeUrlError> {
    if !number.bytes().all(|byte| byte.is_ascii_digit()) {
        return Err(NodeUrlError::Database);
    }
    number.parse().map_err(|_| NodeUrlError::Database)
}

fn decode(text: &str) -> Result<String, NodeUrlError> {
    percent_decode_str(text).decode_utf8().map(Into::into).map_err(|_| NodeUrlError::NotUtf8)
}

fn encoded(raw: char) -> String {
    format!("%{:02X}", u32::from(raw))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_stable() {
        for (text, name, fingerprint) in [
            ("redis://Redis-A", "redis-a:6379", "redis-a:6379/0"),
            ("redis://redis_a.ns.svc:7001/", "redis_a.ns.svc:7001", "redis_a.ns.svc:7001/0"),
            ("rediss://10.0.0.1:7001/3", "10.0.0.1:7001/3", "10.0.0.1:7001/3"),
            ("Valkeys://unix:7001\u{200b}", "unix:7001", "unix:7001/0"),
            ("redis://[::1]:7001", "[::1]:7001", "[::1]:7001/0"),
            ("redis://[0:0:0:0:0:0:0:1]:7001", "[::1]:7001", "[::1]:7001/0"),
            ("rediss://u:p%23@[::1]:7001/0", "[::1]:7001", "[::1]:7001/0"),
            ("unix:///run/redis.sock", "/run/redis.sock", "/run/redis.sock/0"),
            ("redis+unix:///run/a%20b.sock?db=2", "/run/a b.sock/2", "/run/a b.sock/2"),
            ("unix:/run/redis.sock", "/run/redis.sock", "/run/redis.sock/0"),
        ] {
            let url = NodeUrl::parse(text).unwrap();
            assert_eq!((url.name().as_str(), url.fingerprint_source().as_str()), (name, fingerprint), "{text}");
        }
    }

    #[test]
    fn credentials_are_decoded_exactly_once() {
        for (text, username, password) in [
            ("redis://h", None, None),
            ("redis://:pw@h", None, Some("pw")),
            ("redis://u@h", Some("u"), None),
            ("redis://u:xxx%23@h", Some("u"), Some("xxx#")),
            ("redis://u:p%40ss%2Fw%3Ard@h", Some("u"), Some("p@ss/w:rd")),
            ("redis://u:abc%25de@h", Some("u"), Some("abc%de")),
            ("redis://u:%252F@h", Some("u"), Some("%2F")),
            ("redis://u:RanDoMStRIng=@h", Some("u"), Some("RanDoMStRIng=")),
            ("redis://u:a+b%20c@h", Some("u"), Some("a+b c")),
            ("redis://u:p\u{e4}$$@h", Some("u"), Some("p\u{e4}$$")),
            ("redis://u:p%C3%A4$$@h", Some("u"), Some("p\u{e4}$$")),
            ("redis://a%3Ab:p@h", Some("a:b"), Some("p")),
            ("redis://u:p w@h", Some("u"), Some("p w")),
            ("redis://u:@h", Some("u"), None),
            // The output of `jq -sRr @uri` for a password file.
            ("redis://:pw%0A@h", None, Some("pw")),
            ("redis://:pw%0D%0A@h", None, Some("pw")),
            ("redis://:pw%20%0A%0A@h", None, Some("pw \n")),
            // Kubernetes substitution of values that end in a newline.
            ("redis://:pw\n@h", None, Some("pw")),
            ("redis://:p:w \r\n@h\n:6379\n/0", None, Some("p:w ")),
            ("redis://u\n:pw\n\n@h", Some("u"), Some("pw")),
            ("redis://u\n@h", Some("u"), None),
        ] {
            let url = NodeUrl::parse(text).unwrap();
            assert_eq!(url.username.as_deref(), username, "{text}");
            assert_eq!(url.password.as_ref().map(Secret::expose), password, "{text}");
            assert_eq!(url.has_password(), password.is_some());
        }
        let long = "x".repeat(200);
        assert_eq!(NodeUrl::parse(&format!("redis://u:{long}@h")).unwrap().password, Some(Secret(long)));
    }

    #[test]
    fn each_mistake_has_its_error() {
        for (text, error) in [
            ("", NodeUrlError::Scheme),
            ("h:6379", NodeUrlError::Scheme),
            ("http://h", NodeUrlError::Scheme),
            ("redis:h", NodeUrlError::Scheme),
            ("redis://", NodeUrlError::Host),
            ("redis://:6379", NodeUrlError::Host),
            ("redis://h%41:1", NodeUrlError::Host),
            ("redis://h h", NodeUrlError::Separator),
            ("redis://h:1, i:2", NodeUrlError::Separator),
            ("redis://[::1]:1;[::1]:2", NodeUrlError::Separator),
            ("redis://h/0|i/0", NodeUrlError::Separator),
            ("redis://h:1\\n", NodeUrlError::Separator),
            ("redis://h:1\\nredis://i:2", NodeUrlError::SecondUrl),
            ("redis://:p@h:1;rediss://:p@i:2", NodeUrlError::SecondUrl),
            ("redis://h:1REDIS://i:2", NodeUrlError::SecondUrl),
            ("unix:/run/a.sock|unix:/run/b.sock", NodeUrlError::SecondUrl),
            ("redis://h:70\t01", NodeUrlError::Control),
            ("redis://u:p\nw@h", NodeUrlError::Control),
            ("redis://u:p\n:w@h", NodeUrlError::Control),
            ("redis://h\ni", NodeUrlError::Control),
            ("redis://h/a/../1", NodeUrlError::Database),
            ("redis://u:xxx#@h", NodeUrlError::Raw('#')),
            // A valid escape that does not decode to UTF-8.
            ("redis://u:abc%de@h", NodeUrlError::NotUtf8),
            ("redis://u:abcde%@h", NodeUrlError::Raw('%')),
            ("redis://u:abc%zz@h", NodeUrlError::Raw('%')),
            ("redis://u:p@ss@h", NodeUrlError::Raw('@')),
            ("redis://u:p/ss@h", NodeUrlError::Raw('/')),
            ("redis://u:p?ss@h", NodeUrlError::Raw('?')),
            ("redis://::1:7001", NodeUrlError::Ipv6),
            ("redis://u:p@::1", NodeUrlError::Ipv6),
            ("redis://[fe80::1%25eth0]:7001", NodeUrlError::Zone),
            ("redis://[fe80::1%eth0]:7001", NodeUrlError::Zone),
            ("redis://[::g]:7001", NodeUrlError::Host),
            ("redis://h:0", NodeUrlError::Port),
            ("redis://h:65536", NodeUrlError::Port),
            ("redis://h:port", NodeUrlError::Port),
            ("redis://h/zero", NodeUrlError::Database),
            ("redis://h/+1", NodeUrlError::Database),
            ("redis://h/1/2", NodeUrlError::Database),
            ("redis://h?protocol=3", NodeUrlError::Parameters),
            ("unix://run/redis.sock", NodeUrlError::Socket),
            ("unix:/%127.0.0.1", NodeUrlError::Socket),
            ("unix:/run\n/redis.sock", NodeUrlError::Control),
            ("unix:///run/redis.sock?user=u", NodeUrlError::Parameters),
            ("unix:///run/redis.sock?db=x", NodeUrlError::Database),
        ] {
            assert_eq!(NodeUrl::parse(text), Err(error), "{text}");
        }
    }
}
