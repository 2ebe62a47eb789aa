//! The metrics of an [`Elector`](super::Elector), or a stub if the `metrics` feature is disabled.

use std::sync::Arc;
#[cfg(not(feature = "metrics"))]
use std::sync::LazyLock;

use redleader_core::name::Replica;
use redleader_core::timing::Timing;

use crate::driver::observer::Observer;

/// An error while registering the metrics.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct MetricsError(pub(super) String);

#[cfg(feature = "metrics")]
pub(super) struct ElectorMetrics(crate::metrics::Metrics);

#[cfg(feature = "metrics")]
impl ElectorMetrics {
    pub(super) fn new(replica: &Replica, names: &[String], rank: u8, timing: &Timing) -> Result<Self, MetricsError> {
        let metrics = crate::metrics::Metrics::new(replica, names);
        let metrics = metrics.map_err(|err| MetricsError(err.to_string()))?;
        metrics.set_rank(rank);
        metrics.set_node_timeout(timing.node_timeout());
        Ok(Self(metrics))
    }

    pub(super) fn observer(&self) -> Arc<dyn Observer> {
        Arc::new(self.0.clone())
    }

    pub(super) fn render(&self, watch: &crate::driver::watch::Watch) -> String {
        let (leadership, now) = watch.snapshot();
        self.0.render(&leadership, &[], now, watch.last_tick())
    }

    pub(super) fn render_own(&self, watch: &crate::driver::watch::Watch) -> String {
        let (leadership, now) = watch.snapshot();
        self.0.render_own(&leadership, now, watch.last_tick())
    }
}

#[cfg(not(feature = "metrics"))]
pub(super) struct ElectorMetrics;

#[cfg(not(feature = "metrics"))]
impl ElectorMetrics {
    #[expect(clippy::unnecessary_wraps, reason = "same signature as with the `metrics` feature")]
    pub(super) fn new(_: &Replica, _: &[String], _: u8, _: &Timing) -> Result<Self, MetricsError> {
        Ok(Self)
    }

    pub(super) fn observer(&self) -> Arc<dyn Observer> {
        static NOOP: LazyLock<Arc<dyn Observer>> = LazyLock::new(|| Arc::new(()));
        Arc::clone(&NOOP)
    }
}
