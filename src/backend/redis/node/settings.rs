//! Connection settings of a Redis node.

use std::path::PathBuf;
use std::time::Duration;

use redleader_core::timing::Timing;

use crate::backend::redis::url::{NodeUrl, Secret};

/// The address, credentials and timeouts of a Redis node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeSettings {
    /// The node's address.
    pub url: NodeUrl,
    /// The ACL user, unless the URL names one.
    pub username: Option<String>,
    /// The password, unless the URL has one.
    pub password: Password,
    /// The TLS files for `rediss://`.
    pub tls: TlsFiles,
    /// Timeout of one request.
    pub node_timeout: Duration,
    /// Timeout for DNS resolution, TCP, TLS and the handshake together.
    pub connect_timeout: Duration,
    /// Maximum reconnect interval. Each round of requests also triggers a reconnect.
    pub redial: Duration,
    /// Maximum age of a connection for an election's acquires and extends. Only a single Redis node has one.
    pub max_connection_age: Option<Duration>,
}

impl NodeSettings {
    /// Creates the default settings: only the URL's credentials, the system's CAs, timeouts of 1 s, and a reconnect
    /// interval of 5 s.
    #[must_use]
    pub const fn new(url: NodeUrl) -> Self {
        Self {
            url,
            username: None,
            password: Password::None,
            tls: TlsFiles { ca: None, cert: None, key: None },
            node_timeout: Duration::from_secs(1),
            connect_timeout: Duration::from_secs(1),
            redial: Duration::from_secs(5),
            max_connection_age: None,
        }
    }

    /// Returns the settings with default timeouts, for comparing only address and credentials.
    pub(crate) fn without_times(&self) -> Self {
        let Self { url, username, password, tls, .. } = self.clone();
        Self { url: url.clone(), username, password, tls, ..Self::new(url) }
    }

    /// Applies the timeouts of an election.
    #[must_use]
    pub fn timed(self, timing: &Timing) -> Self {
        Self {
            node_timeout: timing.node_timeout(),
            connect_timeout: timing.connect_timeout(),
            // Protocol rule 16: the longest delay before a reconnect.
            redial: timing.extend_every(),
            max_connection_age: timing.max_connection_age(),
            ..self
        }
    }
}

/// The source of a password.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Password {
    /// No password.
    None,
    /// A literal value, such as that of an environment variable.
    Value(Secret),
    /// A file that is read on each connect, so rotating the password needs no restart. One trailing newline is removed.
    File(PathBuf),
}

/// PEM files for TLS. They are read on each connect, so rotating a certificate needs no restart.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TlsFiles {
    /// The trusted CA certificates; `None` for the system's.
    pub ca: Option<PathBuf>,
    /// The client certificate and its chain.
    pub cert: Option<PathBuf>,
    /// The key of the client certificate.
    pub key: Option<PathBuf>,
}
