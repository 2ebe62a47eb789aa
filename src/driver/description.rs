//! Describes an election's replica for `redleader replicas` and `resign --to`.

use super::watch::Watch;
use crate::backend::redis::replica_info::{Describe, ReplicaInfo, priority_name};
use crate::clock::{Moment, millis};
use redleader_core::leadership::{Leadership, NoLeader, StandBack, State};
use redleader_core::name::Identity;

/// The fixed facts about a replica, and access to its state.
#[derive(Debug)]
pub(super) struct Description {
    pub(super) identity: Identity,
    pub(super) rank: u8,
    pub(super) zone: Option<Box<str>>,
    pub(super) revision: Option<Box<str>>,
    pub(super) started: Moment,
    pub(super) watch: Watch,
}

impl Describe for Description {
    fn describe(&self) -> ReplicaInfo {
        let (leadership, now) = self.watch.snapshot();
        let role = match leadership.belief(now) {
            Some(_) if leadership.is_leading(now) => State::Leader,
            Some(_) => State::SteppingDown,
            None => State::Standby,
        };
        let not_campaigning = self.watch.not_campaigning(&leadership, now);
        let reachability = self.watch.reachability();
        ReplicaInfo {
            identity: self.identity.to_string(),
            role: role.as_str().to_owned(),
            priority: priority_name(self.rank),
            zone: self.zone.as_deref().map(str::to_owned),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            uptime_ms: millis(now.since(self.started)),
            ready: not_campaigning.is_none() && reachability.unfit.is_none() && self.watch.is_app_ready(),
            revision: self.revision.as_deref().map(str::to_owned),
            not_campaigning,
            app_fault: self.watch.app_fault(),
            reachability,
            unready: self.watch.unready(),
        }
    }
}

impl Watch {
    /// Returns the reason why this replica would not take over a free lock, if there is one.
    pub(crate) fn not_campaigning(&self, leadership: &Leadership, now: Moment) -> Option<String> {
        if leadership.draining {
            Some("this replica is draining".to_owned())
        } else if leadership.belief(now).is_some() {
            None
        } else if leadership.work.is_some() {
            Some("the work of its last leadership has not stopped".to_owned())
        } else if let Some(cooldown @ StandBack::Barred(_)) = self.stand_back() {
            Some(cooldown.to_string())
        } else if leadership.app_healthy == Some(false) {
            Some("the app is not healthy".to_owned())
        } else {
            let obstacle = leadership.no_leader(now);
            matches!(obstacle, NoLeader::NoQuorum(_) | NoLeader::Quarantine(_)).then(|| obstacle.to_string())
        }
    }
}
