//! The label state and app state that `/routez` depends on.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// Shared flags that track whether Services may route traffic to this pod because of its label.
#[derive(Clone, Debug)]
pub struct Routing {
    may_be_labelled: Arc<AtomicBool>,
    awaits_app: Arc<AtomicBool>,
    is_leaving: Arc<AtomicBool>,
}

impl Routing {
    /// Returns the initial state, which assumes that a previous container may have left the leader label behind.
    pub(super) fn unknown() -> Self {
        Self {
            may_be_labelled: Arc::new(AtomicBool::new(true)),
            awaits_app: Arc::default(),
            is_leaving: Arc::default(),
        }
    }

    pub(super) fn set(&self, may_be_labelled: bool) {
        self.may_be_labelled.store(may_be_labelled, Ordering::Release);
    }

    /// Returns true if the pod is or may be labelled as the leader.
    #[must_use]
    pub fn may_be_labelled(&self) -> bool {
        self.may_be_labelled.load(Ordering::Acquire)
    }

    pub(super) fn await_app(&self, awaits: bool) {
        self.awaits_app.store(awaits, Ordering::Release);
    }

    pub(super) fn leave(&self) {
        self.is_leaving.store(true, Ordering::Release);
    }

    /// Returns true if the process is about to exit, although its pod is not terminating.
    #[must_use]
    pub fn is_leaving(&self) -> bool {
        self.is_leaving.load(Ordering::Acquire)
    }

    /// Returns true if the app is still starting.
    #[must_use]
    pub fn awaits_app(&self) -> bool {
        self.awaits_app.load(Ordering::Acquire)
    }
}
