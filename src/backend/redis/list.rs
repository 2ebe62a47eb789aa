//! The library's validated list of Redis nodes, which locks and elections are created from.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use thiserror::Error;

use super::node::{NodeSettings, Password};
use super::url::{NodeUrl, NodeUrlError, Secret};
use super::url_list;

/// The address and credentials of one Redis node. Each node has one vote.
///
/// ```
/// use redleader::Node;
///
/// let node = Node::new("rediss://redis-a:6379")?.username("redleader").password_file("/run/secrets/redis");
/// # Ok::<(), redleader::NodeUrlError>(())
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Node(NodeSettings);

impl Node {
    /// Creates a node from a URL: `redis://[user[:password]@]host[:port][/db]`, `rediss://` for TLS, or `unix:///path`.
    ///
    /// # Errors
    /// Fails if the URL is invalid. The error does not include the URL, which may contain a password.
    pub fn new(url: &str) -> Result<Self, NodeUrlError> {
        NodeUrl::parse(url).map(|url| Self(NodeSettings::new(url)))
    }

    /// Sets the ACL user. A user in the URL takes precedence.
    #[must_use]
    pub fn username(mut self, username: impl Into<String>) -> Self {
        self.0.username = Some(username.into());
        self
    }

    /// Sets the password. A password in the URL takes precedence.
    #[must_use]
    pub fn password(mut self, password: &str) -> Self {
        self.0.password = Password::Value(Secret::new(password));
        self
    }

    /// Reads the password from a file. The file is read on each connect, so rotating the password needs no restart.
    #[must_use]
    pub fn password_file(mut self, path: impl Into<PathBuf>) -> Self {
        self.0.password = Password::File(path.into());
        self
    }

    /// Trusts the CA certificates in a PEM file instead of the system's. The file is read on each connect.
    #[must_use]
    pub fn ca_file(mut self, path: impl Into<PathBuf>) -> Self {
        self.0.tls.ca = Some(path.into());
        self
    }

    /// Sets the PEM files of a client certificate and its key. They are read on each connect.
    #[must_use]
    pub fn certificate_files(mut self, certificate: impl Into<PathBuf>, key: impl Into<PathBuf>) -> Self {
        self.0.tls.cert = Some(certificate.into());
        self.0.tls.key = Some(key.into());
        self
    }

    /// Sets the request timeout (default 1 s). Elections use the node timeout of their timing instead.
    #[must_use]
    pub const fn timeout(mut self, timeout: Duration) -> Self {
        self.0.node_timeout = timeout;
        self
    }

    /// Sets the timeout for DNS resolution, TCP, TLS and authentication together (default 1 s). Elections use the
    /// connect timeout of their timing instead.
    #[must_use]
    pub const fn connect_timeout(mut self, timeout: Duration) -> Self {
        self.0.connect_timeout = timeout;
        self
    }
}

impl From<NodeSettings> for Node {
    fn from(settings: NodeSettings) -> Self {
        Self(settings)
    }
}

/// A list of independent Redis nodes. It is cheap to clone, and any number of locks and elections can use it.
///
/// Use three nodes to tolerate the loss of one, or five to tolerate the loss of two. All programs that share a lock
/// must use the same nodes.
///
/// [`Nodes::new`] takes URLs, and one string may contain a whole list, such as the value of an environment variable.
/// [`Nodes::of`] takes [`Node`] values, on which you can set a user, a password or password file, CA certificates, a
/// client certificate and timeouts.
#[derive(Clone, Debug)]
pub struct Nodes(Arc<[NodeSettings]>);

impl Nodes {
    /// Creates a list from URLs, as accepted by [`Node::new`]. For a single string with several URLs, use
    /// `text.parse::<Nodes>()`.
    ///
    /// # Errors
    /// Fails if the list is empty, a URL is invalid, or a node is listed twice.
    pub fn new(urls: impl IntoIterator<Item = impl AsRef<str>>) -> Result<Self, NodesError> {
        // Try the whole string as one URL first, because a password may contain a comma.
        let read = |text: &str| NodeUrl::parse(text).map_or_else(|_| url_list::of_value(text), |url| vec![Ok(url)]);
        let mut nodes = Vec::new();
        for (entry, number) in urls.into_iter().flat_map(|text| read(text.as_ref())).zip(1..) {
            nodes.push(NodeSettings::new(entry.map_err(|source| NodesError::Url { number, source })?));
        }
        Self::of(nodes)
    }

    /// Creates a list from configured [`Node`]s.
    ///
    /// # Errors
    /// Fails if the list is empty or a node is listed twice.
    pub fn of(nodes: impl IntoIterator<Item = impl Into<Node>>) -> Result<Self, NodesError> {
        let nodes: Arc<[NodeSettings]> = nodes.into_iter().map(|node| node.into().0).collect();
        if nodes.is_empty() {
            return Err(NodesError::NoNodes);
        }
        let names: Vec<String> = nodes.iter().map(|node| node.url.name()).collect();
        match names.iter().enumerate().find(|(at, name)| names[..*at].contains(name)) {
            Some((_, name)) => Err(NodesError::Twice(name.clone())),
            None => Ok(Self(nodes)),
        }
    }

    /// Returns the node names in order: `host:port` or the socket path, followed by `/N` for a database other than 0.
    #[must_use]
    pub fn names(&self) -> Vec<String> {
        self.0.iter().map(|node| node.url.name()).collect()
    }

    pub(crate) fn settings(&self) -> Vec<NodeSettings> {
        self.0.to_vec()
    }
}

/// Parses URLs that are separated by commas or newlines, as in an environment variable.
impl std::str::FromStr for Nodes {
    type Err = NodesError;

    fn from_str(urls: &str) -> Result<Self, NodesError> {
        Self::new([urls])
    }
}

/// An invalid list of nodes.
#[derive(Clone, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum NodesError {
    /// The list is empty.
    #[error("no nodes are given: name one, three or five independent Redis servers")]
    NoNodes,
    /// A URL is invalid. The error does not include the URL, which may contain a password.
    #[error("node {number} of the list {source}")]
    Url {
        /// Position of the URL in the list, starting at 1.
        number: usize,
        /// The parse error.
        source: NodeUrlError,
    },
    /// A node is listed twice, and would have two votes.
    #[error("the node {0} is in the list twice: name each server once")]
    Twice(String),
}

crate::util::error_format::debug_as_display!(NodesError);
