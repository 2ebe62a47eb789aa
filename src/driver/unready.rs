//! The known reasons why a replica's app does not serve, or would not after an election.
//!
//! The metrics, the status page and the list of replicas all show the same one. A state that is unknown or intended,
//! such as a wrapper's standby, a drain or a cooldown, is no reason.

/// The latest finding of each component that observes the app.
#[derive(Debug, Default)]
pub(crate) struct Unready {
    /// The finding of the configured checks, and of the proxied ports.
    pub(crate) checks: Option<String>,
    /// The finding of `--app-detect`.
    pub(crate) detection: Option<String>,
    /// The finding of `--kube-service-selector`.
    pub(crate) service: Option<String>,
}

impl Unready {
    /// Returns the most specific reason. A failing app also takes its pod out of the Service.
    pub(crate) fn reason(&self) -> Option<String> {
        self.checks.as_ref().or(self.detection.as_ref()).or(self.service.as_ref()).cloned()
    }
}
