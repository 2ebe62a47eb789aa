//! The metrics of the proxy. Their labels are resolved once, because they change with every request.

use prometheus::{Error, Gauge, Histogram, IntCounter, Registry};

use super::definition::{self, counter, gauge, histogram};
use redleader_core::labels;

const HOLD_DURATIONS: &[f64] = &[0.01, 0.05, 0.25, 1.0, 5.0, 20.0];

labels! {
    /// The outcome of a request, or of a connection on a `tcp` port.
    pub enum Outcome {
        /// It was sent to the local app.
        Served = "served",
        /// It was sent to the leader.
        Forwarded = "forwarded",
        /// It was malformed.
        Rejected = "rejected",
        /// It was never sent, because no leader admitted it in time.
        Unavailable = "unavailable",
        /// It was sent, but no response arrived.
        Failed = "failed",
        /// Its client left while it was held.
        Abandoned = "abandoned",
    }
}

/// The metrics of a replica's proxy.
#[derive(Clone, Debug)]
pub struct ProxyMetrics {
    requests: [IntCounter; Outcome::ALL.len()],
    pub(crate) hold_duration: Histogram,
    pub(crate) held: Gauge,
    pub(crate) connections: Gauge,
    pub(crate) cut: IntCounter,
}

impl ProxyMetrics {
    pub(super) fn new(registry: &Registry, lock: &str) -> Result<Self, Error> {
        let requests = counter(registry, definition::PROXY_REQUESTS)?;
        Ok(Self {
            requests: Outcome::ALL.map(|outcome| requests.with_label_values(&[lock, outcome.as_str()])),
            hold_duration: histogram(registry, definition::PROXY_HOLD, HOLD_DURATIONS)?.with_label_values(&[lock]),
            held: gauge(registry, definition::PROXY_HELD)?.with_label_values(&[lock]),
            connections: gauge(registry, definition::PROXY_CONNECTIONS)?.with_label_values(&[lock]),
            cut: counter(registry, definition::PROXY_CUT)?.with_label_values(&[lock]),
        })
    }

    pub(crate) const fn requests(&self, outcome: Outcome) -> &IntCounter {
        &self.requests[outcome as usize]
    }
}
