//! The values of the labels `event` and `cause`.

use redleader_core::labels;

pub(super) const NO_LABELS: &[&str] = &[];

labels! {
    /// The events that `transitions_total` counts.
    pub(super) enum Transition {
        Elected = "elected",
        SteppedDown = "stepped-down",
        HolderChanged = "holder-changed",
    }
}

labels! {
    /// The cause of an automatic handover, in the metrics and the log.
    pub enum HandoverCause {
        /// The leader's app is missing or fails its probe.
        AppUnready = "app-unready",
        /// The leader's pod is not in the Service.
        Unreachable = "unreachable",
        /// A rollout waits for a standby of another revision to lead.
        Rollout = "rollout",
    }
}
