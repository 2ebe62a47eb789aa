//! Errors in the value of a single flag or environment variable.
//!
//! No message echoes a value that may be a misplaced secret.

use thiserror::Error;

use crate::backend::redis::node::TlsFileFault;
use crate::backend::redis::url::NodeUrlError;
use crate::input::ReadError;
use crate::input::duration::DurationError;
use crate::input::path::NOT_EXPANDED;
use crate::program::app_health::{CheckError, ProbeError};
use crate::program::config::proxy_port::PortError;
use crate::program::http::control::ControlAddressError;
use redleader_core::name::NameError;

/// An error in the value of a flag.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum ValueError {
    /// A required value is missing.
    #[error("is required (or set {variable})")]
    Required {
        /// The flag's environment variable.
        variable: &'static str,
    },
    /// A required flag was placed after `--`, among the arguments of CMD.
    #[error("is required before `--`: everything after `--` belongs to CMD")]
    GivenToCommand,
    /// An error with a message that is specific to one check.
    #[error("{0}")]
    Invalid(&'static str),
    /// The Lease's name is invalid, or its namespace is unknown.
    #[error("{0}")]
    Lease(String),
    /// The warning about an environment variable that is no setting.
    #[error("{0}")]
    UnknownSetting(String),
    /// An empty value.
    #[error("is empty")]
    Empty,
    /// Quotes around the value: `docker run --env-file` does not remove them.
    #[error("is in quotes, which become a part of the value: remove them (a shell strips quotes, an env file may not)")]
    Quoted,
    /// A comment after the value: some env files do not remove it.
    #[error("has a comment: remove ` #` and everything after it")]
    Comment,
    /// A negative number.
    #[error("must not be negative")]
    Negative,
    /// Above the maximum.
    #[error("is too large")]
    TooLarge,
    /// Below the minimum.
    #[error("must be at least {0}")]
    TooSmall(&'static str),
    /// A path with shell syntax that was not expanded.
    #[error("its directory does not exist; {NOT_EXPANDED}")]
    NotExpanded,
    /// An invalid health check.
    #[error(transparent)]
    Check(#[from] CheckError),
    /// The value is not a valid Kubernetes `Probe`.
    #[error(transparent)]
    Probe(#[from] ProbeError),
    /// A command with an unclosed quote.
    #[error("has an unclosed quote")]
    OpenQuote,
    /// An invalid duration.
    #[error(transparent)]
    Duration(#[from] DurationError),
    /// An invalid percentage.
    #[error("needs the unit %: write it like 10% or 12.5%")]
    Percentage,
    /// An invalid exit code.
    #[error("must be a whole number from 0 to 255")]
    Code,
    /// A value that is not among the allowed choices.
    #[error("must be one of: {0}")]
    Choice(String),
    /// An invalid listen address.
    #[error("must be :PORT for all addresses, ADDRESS:PORT such as 127.0.0.1:9797 or [::1]:9797, or off")]
    Listen,
    /// An invalid control address.
    #[error(transparent)]
    Control(#[from] ControlAddressError),
    /// An invalid lock name or identity.
    #[error(transparent)]
    Name(#[from] NameError),
    /// An invalid pod name, namespace or UID.
    #[error("must be 1 to 253 characters long, with only a-z, A-Z, 0-9, `.` and `-`")]
    PodName,
    /// An invalid Kubernetes object name.
    #[error(
        "must be a DNS name: at most 253 characters, with only a-z, 0-9, `-` and `.`, where each part begins and ends \
         with a letter or a digit"
    )]
    ObjectName,
    /// An invalid label selector.
    #[error("must be one or more labels KEY=VALUE, separated by commas, such as app.kubernetes.io/instance=my-app")]
    Selector,
    /// Too many preferred zones.
    #[error("must list at most {0} zones")]
    TooManyZones(usize),
    /// An unsupported proxy URL.
    #[error("must be http://HOST:PORT, without user, password or path")]
    Proxy,
    /// An invalid entry of `--proxy`.
    #[error("entry {position} {err}")]
    ProxyPort {
        /// The 1-based position among all entries.
        position: usize,
        /// The error in that entry.
        err: PortError,
    },
    /// An invalid Redis URL.
    #[error("{unit} {position} {err}")]
    Url {
        /// The unit of `position`: "URL" or "line".
        unit: &'static str,
        /// The 1-based position in the list or file.
        position: usize,
        /// The parse error.
        err: NodeUrlError,
    },
    /// A password on the command line.
    #[error(
        "URL {position} has a password, and every process can read the command line: use REDLEADER_REDIS, --redis-file \
         or --redis-password-file instead"
    )]
    PasswordOnArgv {
        /// The 1-based position of the URL.
        position: usize,
    },
    /// A Redis server that is listed twice and would have two votes.
    #[error("{node} is named more than once: each node has one vote")]
    SameNode {
        /// The node's name.
        node: String,
    },
    /// Too many Redis nodes.
    #[error("lists {count} nodes, but the maximum is {max}: 3 nodes tolerate 1 failure, 5 tolerate 2")]
    TooManyNodes {
        /// The number of nodes.
        count: usize,
        /// The maximum.
        max: usize,
    },
    /// A file that cannot be read.
    #[error(transparent)]
    File(#[from] ReadError),
    /// A pipe or device for a file that must be read more than once.
    #[error("the file is a pipe or a device, which can be read only once: use a regular file")]
    ReadOnce,
    /// A file that cannot be used for TLS.
    #[error(transparent)]
    Tls(#[from] TlsFileFault),
    /// Two mutually exclusive settings.
    #[error("cannot be used together with {0}")]
    Conflicts(&'static str),
    /// A setting that depends on another.
    #[error("needs {0}")]
    Needs(&'static str),
    /// The control address of the local replica is off or cannot be derived.
    #[error("must be the control address of the local replica: it is off, or --listen has no port to derive it from")]
    NoControl,
}
