//! The causes for which an app does not serve, each with its remedy.

use std::fmt;
use std::net::SocketAddr;

use thiserror::Error;

/// The remedy for a CMD that has failed.
pub const AFTER_EXIT: &str = "read CMD's output in the replica's log; --on-exit sets what follows an exit";

/// The reason why the app does not serve. A check's variant has the message of its last failure.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub(crate) enum Cause {
    #[error("{0}")]
    Refused(Refused),
    #[error("--proxy-startup-check has not passed: {0}")]
    StartupCheck(String),
    #[error("--liveness-check has not passed: {0}")]
    NeverLive(String),
    #[error("--liveness-check fails: {0}")]
    LivenessCheck(String),
    #[error("--app-ready fails: {0}")]
    HealthCheck(String),
    #[error("CMD exited with code {0}")]
    Exit(u8),
}

impl Cause {
    /// Returns the remedy, which names the flag to change.
    pub(super) const fn advice(&self) -> &'static str {
        match self {
            Self::Refused(_) => "make the app listen there, or correct its address in --proxy",
            Self::StartupCheck(_) => {
                "if the app needs longer to start, raise --app-grace or the probe's failureThreshold; otherwise \
                 correct --proxy-startup-check"
            }
            Self::NeverLive(_) => {
                "if the app needs longer to start, raise --app-grace or the probe's initialDelaySeconds; otherwise \
                 correct --liveness-check"
            }
            Self::LivenessCheck(_) => {
                "read the app's log; if it was only slow, raise timeoutSeconds or failureThreshold in --liveness-check"
            }
            Self::HealthCheck(_) => "repair the app or its dependency, or correct --app-ready",
            Self::Exit(_) => AFTER_EXIT,
        }
    }
}

/// The state of an app that refuses connections on all its proxied ports.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Refused {
    pub(super) addresses: Vec<SocketAddr>,
    /// The address of a listener that has the right port, but is bound to localhost.
    pub(super) on_localhost: Option<SocketAddr>,
}

impl fmt::Display for Refused {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let addresses: Vec<String> = self.addresses.iter().map(ToString::to_string).collect();
        write!(f, "the app refuses connections at {}", addresses.join(", "))?;
        match self.on_localhost {
            Some(address) => write!(f, ", because it listens only on {address}: make it listen on all addresses"),
            None => Ok(()),
        }
    }
}
