//! The kinds of check, and the syntax of those that `--app-ready` takes.

use std::path::PathBuf;

use axum::http::HeaderMap;
use thiserror::Error;
use url::{Host, Url};

use crate::input::user_text;

/// A health check of the app.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Check {
    /// Healthy if a GET over plain HTTP returns a 2xx status.
    Http(Url),
    /// Healthy if the kubelet's `httpGet` probe would pass.
    HttpGet {
        /// The first URL, with the scheme `http` or `https`.
        url: Url,
        /// The headers that replace the defaults.
        headers: HeaderMap,
    },
    /// Healthy if this address accepts a TCP connection.
    Tcp {
        /// The host.
        host: Host,
        /// The port.
        port: u16,
    },
    /// Healthy while a file or directory exists at this path.
    File(PathBuf),
    /// Healthy if this command, run without a shell, exits with code 0.
    Exec(Vec<String>),
}

/// The error for an invalid check. It omits the value, because a URL may contain a secret.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum CheckError {
    /// The value has none of the three forms.
    #[error("must be an http:// URL, file:PATH or exec:COMMAND")]
    Form,
    /// The URL has an unsupported scheme. TLS and Unix sockets require an `exec:` check.
    #[error("must use plain http://: for TLS or a socket use exec: with a command such as curl")]
    Scheme,
    /// The URL contains credentials, which any process could read from the command line.
    #[error("must not contain a user name or password: use exec: with a command that reads them from a file")]
    Credentials,
    /// The path after `file:` is empty.
    #[error("needs a path after file:")]
    NoPath,
    /// The command after `exec:` is empty or has an unclosed quote.
    #[error("needs a command after exec:, with quotes as in a shell; it runs without a shell")]
    NoCommand,
}

impl Check {
    /// Parses `http://…`, `file:PATH` or `exec:COMMAND`.
    ///
    /// # Errors
    /// Fails if the text has none of these forms, or describes an unsupported check.
    pub fn parse(text: &str) -> Result<Self, CheckError> {
        let text = text.trim();
        if let Some(path) = user_text::after(text, "file:") {
            return if path.is_empty() { Err(CheckError::NoPath) } else { Ok(Self::File(PathBuf::from(path))) };
        }
        if let Some(command) = user_text::after(text, "exec:") {
            let words = user_text::words(command).filter(|words| words.first().is_some_and(|word| !word.is_empty()));
            return words.map(Self::Exec).ok_or(CheckError::NoCommand);
        }

        let has_scheme = |scheme: &str| user_text::after(text, scheme).is_some();
        if ["https:", "unix:", "tcp:"].into_iter().any(has_scheme) {
            return Err(CheckError::Scheme);
        }
        if !has_scheme("http://") {
            return Err(CheckError::Form);
        }

        let url = Url::parse(text).map_err(|_| CheckError::Form)?;
        if !url.username().is_empty() || url.password().is_some() {
            return Err(CheckError::Credentials);
        }
        Ok(Self::Http(url))
    }

    /// Returns true if this is a check on the given port of `localhost` or of an IP address.
    #[must_use]
    pub fn is_on(&self, port: u16) -> bool {
        self.local_port() == Some(port)
    }

    /// Returns the port of a check on `localhost` or on an IP address.
    #[must_use]
    pub fn local_port(&self) -> Option<u16> {
        let (name, port) = match self {
            Self::Http(url) | Self::HttpGet { url, .. } => (url.domain(), url.port_or_known_default()?),
            Self::Tcp { host: Host::Domain(name), port } => (Some(name.as_str()), *port),
            Self::Tcp { port, .. } => (None, *port),
            Self::File(_) | Self::Exec(_) => return None,
        };
        name.is_none_or(|name| name == "localhost").then_some(port)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_check_has_one_of_three_forms() {
        let exec = |words: &[&str]| Ok(Check::Exec(words.iter().map(|word| (*word).to_owned()).collect()));
        for (text, expected) in [
            (
                "http://127.0.0.1:8080/ready?x=1",
                Ok(Check::Http(Url::parse("http://127.0.0.1:8080/ready?x=1").unwrap())),
            ),
            ("HTTP://app/", Ok(Check::Http(Url::parse("http://app/").unwrap()))),
            ("file:/run/ready", Ok(Check::File("/run/ready".into()))),
            ("exec:/bin/check --for 'two words'", exec(&["/bin/check", "--for", "two words"])),
            ("exec:true; false", exec(&["true;", "false"])),
            ("https://app/ready", Err(CheckError::Scheme)),
            ("unix:/run/app.sock", Err(CheckError::Scheme)),
            ("http://user:S3cr3t@app/", Err(CheckError::Credentials)),
            ("http://user@app/", Err(CheckError::Credentials)),
            ("http://", Err(CheckError::Form)),
            ("/run/ready", Err(CheckError::Form)),
            ("", Err(CheckError::Form)),
            ("ü", Err(CheckError::Form)),
            ("file:", Err(CheckError::NoPath)),
            ("exec:", Err(CheckError::NoCommand)),
            ("exec: ''", Err(CheckError::NoCommand)),
            ("exec:'open", Err(CheckError::NoCommand)),
        ] {
            assert_eq!(Check::parse(text), expected, "{text}");
        }
    }
}
