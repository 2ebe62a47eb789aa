//! Makes the leader hand over to a ready standby, if its own app is unready or a rollout waits for it.
//!
//! The `machine` decides. This module lists the replicas for it, and resigns as `redleader resign --to` does, so the
//! election's safety depends on nothing here.

mod machine;

use std::sync::Arc;

use tracing::{info, warn};

use crate::backend::redis::node::subscription::callee::ElectionNodes;
use crate::backend::redis::node::subscription::listing::{self, Listing};
use crate::clock;
use crate::driver::requests::Requests;
use crate::driver::watch::Watch;
use crate::program::app_health::AppMonitor;
use crate::program::app_health::readiness::AppCondition;
use crate::random;
pub(crate) use machine::Rules;
use machine::{Handover, Machine, Situation};
use redleader_core::name::LockName;
use redleader_core::request::Request;

/// The automatic handovers of a sidecar on Redis nodes.
pub(crate) struct AutoHandover {
    pub(crate) lock: LockName,
    pub(crate) nodes: ElectionNodes,
    pub(crate) monitor: Arc<AppMonitor>,
    pub(crate) watch: Watch,
    pub(crate) requests: Requests,
}

impl AutoHandover {
    /// Decides after each detection of the app, until the election ends.
    pub(crate) async fn run(self, rules: Rules) {
        let mut machine = Machine::new(rules);
        let mut conditions = self.monitor.conditions();
        let mut has_warned = false;
        while conditions.changed().await.is_ok() {
            let app = *conditions.borrow();
            if !machine.begin_listing(self.situation(app)) {
                continue;
            }

            let listing = match self.list().await {
                Ok(listing) => listing,
                Err(reason) => {
                    if !std::mem::replace(&mut has_warned, true) {
                        let hint = "`redleader replicas` shows the remedy; until then, use `redleader resign`";
                        warn!(reason, hint, "cannot list the standbys");
                    }
                    continue;
                }
            };
            has_warned = false;

            // A listing can take seconds, in which the app may have recovered, or the pod begun to terminate.
            let app = *conditions.borrow();
            let Some(Handover { to, cause }) = machine.decide(self.situation(app), &listing) else { continue };
            info!(%to, cause = cause.as_str(), "handing over to a ready standby");
            // An error means that the election has ended, which ends the process.
            if self.requests.send(Request::Yield { to: Some(to) }).await.is_err() {
                return;
            }
        }
    }

    fn situation(&self, app: AppCondition) -> Situation {
        let elected_at = self.watch.leading().map(|belief| belief.since);
        Situation { now: clock::now(), elected_at, is_ending: self.monitor.is_ending(), app }
    }

    /// Lists the replicas. Fails if no Redis node could be asked.
    async fn list(&self) -> Result<Listing, String> {
        let number = random::number().map_err(|err| err.to_string())?;
        let nodes = self.nodes.reachable(&self.watch.leadership());
        let listing = listing::list(&self.lock, &nodes, number).await;
        match listing.failures.first() {
            Some((node, failure)) if listing.failures.len() == nodes.len() => Err(format!("{node}: {}", failure.text)),
            Some(_) | None => Ok(listing),
        }
    }
}
