//! The settings for health checks and app detection.

use std::time::Duration;

use super::check::Check;
use super::probe::Probe;
use crate::program::proxy::{Port, Startup};

/// The explanation for a health check that waits for CMD, while CMD waits for the election.
pub(crate) const CHECK_OF_COMMAND: &str = "CMD runs only on the leader, so a check of CMD delays each election by \
                                    --app-grace: check its dependencies instead, and use --proxy-startup-check to \
                                    wait for CMD";

/// The settings from `--app-ready`, `--app-detect` and related flags.
#[derive(Clone, Debug)]
pub struct AppReady {
    /// The health check. If it is set, app detection does not affect when the replica campaigns.
    pub check: Option<Check>,
    /// The app's ports, or `None` if detection is off. An empty list means that no ports were specified.
    pub detect: Option<Vec<u16>>,
    /// The probes that detection runs itself.
    pub probes: ContainerProbes,
    /// The check interval, which is also the timeout of a check.
    pub every: Duration,
    /// The number of consecutive failures after which the app is unhealthy.
    pub failures: u32,
    /// The time without a leader after which a replica with an unhealthy app may lead.
    pub grace: Duration,
}

/// The probes of the app's container.
#[derive(Clone, Debug, Default)]
pub struct ContainerProbes {
    /// The probe that has to pass once after each start of the app.
    pub startup: Option<Probe>,
    /// The probe that has to keep passing afterwards.
    pub readiness: Option<Probe>,
}

impl ContainerProbes {
    /// Returns the probes that are set.
    pub fn iter(&self) -> impl Iterator<Item = &Probe> {
        self.startup.iter().chain(&self.readiness)
    }
}

/// The settings with which the leader watches its app.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WatchedApp {
    /// The proxy ports, each with the app's address. Empty without the proxy.
    pub ports: Vec<Port>,
    /// The check that has to pass within the start budget, and before the app gets requests or any other check.
    pub startup_check: Option<Probe>,
    /// The check that has to pass before the app gets requests, however long that takes.
    pub readiness_check: Option<Probe>,
    /// The check that CMD has to keep passing.
    pub liveness_check: Option<Probe>,
    /// True if the app is CMD, which starts after each election.
    pub has_command: bool,
    /// True if the process exits after a failure of CMD, with `--exit-on-failure`.
    pub exits_on_failure: bool,
    /// False if `--app-detect` was set to `off`.
    pub steps_down_if_dead: bool,
    /// The interval of `--app-ready-every`.
    pub every: Duration,
    /// The time for which an app that was running may refuse connections.
    pub dead_after: Duration,
    /// The time for which requests wait for the app to start.
    pub grace: Duration,
    /// The time that the app gets to start, which is at least `grace`.
    pub start_budget: Duration,
}

impl WatchedApp {
    /// Returns the event that shows that the app has started.
    #[must_use]
    pub const fn startup(&self) -> Startup {
        if self.startup_check.is_some() || self.readiness_check.is_some() {
            Startup::Check
        } else if self.has_command && !self.ports.is_empty() {
            Startup::OpenPort
        } else {
            Startup::Unobserved
        }
    }
}
