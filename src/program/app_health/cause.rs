//! The causes for which an app does not serve, each with its remedy.

use std::fmt;
use std::net::SocketAddr;

use thiserror::Error;

/// The remedy for a CMD that has failed.
pub(crate) const AFTER_EXIT: &str = "read CMD's output in the replica's log; --on-exit sets what follows an exit";
/// The remedy for any failure with `--exit-on-failure`, after which the log is that of an earlier container.
pub(crate) const AFTER_RESTART: &str =
    "once the container has restarted, read CMD's output with `kubectl logs --previous`";

/// The result of a check that has failed.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("{reason}")]
pub(crate) struct CheckFault {
    pub(crate) reason: String,
    /// The end of a command's output. It may contain secrets, so only the log shows it.
    pub(crate) output: Option<String>,
}

/// The reason why the app does not serve. A check's variant has its last result.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub(crate) enum FaultCause {
    #[error("{0}")]
    Refused(Refused),
    #[error("--proxy-startup-check has not passed: {0}")]
    StartupCheck(CheckFault),
    #[error("--readiness-check has not passed: {0}")]
    ReadinessCheck(CheckFault),
    #[error("--liveness-check has not passed: {0}")]
    NeverLive(CheckFault),
    #[error("--liveness-check fails: {0}")]
    LivenessCheck(CheckFault),
    #[error("--app-ready fails: {0}")]
    HealthCheck(CheckFault),
    #[error("CMD exited with code {0}")]
    Exit(u8),
}

impl FaultCause {
    /// Returns the remedy, which names the flag to change.
    pub(super) const fn advice(&self) -> &'static str {
        match self {
            Self::Refused(_) => {
                "make the app listen there, or correct its address in --proxy; if it needs longer to open its port, \
                 raise --app-grace"
            }
            Self::StartupCheck(_) => {
                "if the app needs longer to start, raise --app-grace or the probe's failureThreshold; otherwise \
                 correct --proxy-startup-check"
            }
            Self::ReadinessCheck(_) => {
                "read the app's log; if requests should wait longer for it, raise --app-grace; otherwise correct \
                 --readiness-check"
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

    /// Returns the remedy after a failure that ends the process.
    pub(super) fn advice_at_exit(&self) -> String {
        if matches!(self, Self::Exit(_)) {
            AFTER_RESTART.to_owned()
        } else {
            format!("{}; {AFTER_RESTART}", self.advice())
        }
    }

    /// Returns the end of the output of a check's command.
    pub(super) fn output(&self) -> Option<&str> {
        match self {
            Self::StartupCheck(fault)
            | Self::ReadinessCheck(fault)
            | Self::NeverLive(fault)
            | Self::LivenessCheck(fault)
            | Self::HealthCheck(fault) => fault.output.as_deref(),
            Self::Refused(_) | Self::Exit(_) => None,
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
