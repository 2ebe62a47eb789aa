//! The state of the proxy that the endpoints report.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use super::gate::{check_app, check_opened};
use super::greeting::{self, Peer, PeerError};
use super::switch::{GateSwitch, Startup};
use crate::clock::{self, Moment};
use crate::driver::watch::Watch;
use crate::metrics::proxy::ProxyMetrics;
use crate::replica::app_fault::AppFault;
use redleader_core::name::LockName;

/// A view of the proxy from another thread.
#[derive(Clone, Debug)]
pub struct Status {
    /// The proxy's counters.
    pub metrics: ProxyMetrics,
    pub(super) gate: Arc<GateSwitch>,
    /// The boot time in microseconds at which another replica last admitted a request, or 0.
    leader_reached_us: Arc<AtomicU64>,
    /// The last other replica that held the lock.
    last_holder: Arc<Mutex<Option<Peer>>>,
}

impl Status {
    /// Creates the state of a proxy that has not started yet.
    #[must_use]
    pub fn new(metrics: ProxyMetrics, startup: Startup) -> Self {
        let gate = Arc::new(GateSwitch::new(startup));
        Self { metrics, gate, leader_reached_us: Arc::default(), last_holder: Arc::default() }
    }

    pub(super) fn note_leader_reached(&self) {
        self.leader_reached_us.store(clock::now().as_micros(), Ordering::Relaxed);
    }

    pub(super) fn note_holder(&self, holder: Peer) {
        *self.last_holder.lock().unwrap_or_else(PoisonError::into_inner) = Some(holder);
    }

    /// Returns the identity of the last other holder and the fault of its app, if it reports one.
    pub async fn fault_of_last_holder(&self, lock: &LockName) -> Option<(String, AppFault)> {
        let holder = self.last_holder.lock().unwrap_or_else(PoisonError::into_inner).clone()?;
        let fault = greeting::inquire(lock.as_str(), &holder).await?;
        Some((holder.owner.identity()?.to_owned(), fault))
    }

    /// Returns the time at which another replica last admitted a request from this one.
    #[must_use]
    pub fn leader_reached(&self) -> Option<Moment> {
        Some(self.leader_reached_us.load(Ordering::Relaxed)).filter(|at| *at != 0).map(Moment::from_micros)
    }

    /// Returns the reason why the leader does not serve. One that has no proxy or gives no reason counts as serving.
    pub async fn fault_of_leader(&self, lock: &LockName, watch: &Watch) -> Option<String> {
        if let Some(own) = watch.leading() {
            let served = check_opened(&self.gate, own.token).and_then(|()| check_app(&self.gate));
            return served.err().map(|err| err.to_string());
        }
        let (leadership, now) = watch.snapshot();
        let Some(holder) = leadership.holder(now) else { return Some("no replica leads".to_owned()) };
        let peer = Peer { owner: holder.owner.clone(), token: holder.token };
        let err = greeting::check_serving(lock.as_str(), &peer).await.err()?;
        Some(if let PeerError::Rejected(rejection) = &err { rejection.to_string() } else { err.to_string() })
    }
}
