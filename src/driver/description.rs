//! Describes an election's replica for `redleader replicas` and `resign --to`.

use super::watch::Watch;
use crate::clock::{Moment, millis};
use crate::replica::app_fault::AppFault;
use crate::replica::replica_info::{Describe, Reachability, ReplicaInfo, priority_name};
use redleader_core::leadership::{Leadership, NoLeader, StandBack, State};
use redleader_core::name::Identity;

/// The fixed facts about a replica, and access to its state.
#[derive(Debug)]
pub(super) struct Description {
    pub(super) profile: Profile,
    pub(super) watch: Watch,
}

impl Describe for Description {
    fn describe(&self) -> ReplicaInfo {
        let (leadership, now) = self.watch.snapshot();
        let findings = Findings {
            stand_back: self.watch.stand_back(),
            is_app_ready: self.watch.is_app_ready(),
            app_fault: self.watch.app_fault(),
            reachability: self.watch.reachability(),
            unready: self.watch.unready(),
        };
        self.profile.row(&leadership, findings, now)
    }
}

/// The fixed facts about a replica.
#[derive(Debug)]
pub(crate) struct Profile {
    pub(crate) identity: Identity,
    pub(crate) rank: u8,
    pub(crate) zone: Option<Box<str>>,
    pub(crate) revision: Option<Box<str>>,
    pub(crate) started: Moment,
}

/// The state of a replica that its [`Leadership`] does not contain.
#[derive(Debug)]
pub(crate) struct Findings {
    pub(crate) stand_back: Option<StandBack>,
    pub(crate) is_app_ready: bool,
    pub(crate) app_fault: Option<AppFault>,
    pub(crate) reachability: Reachability,
    pub(crate) unready: Option<String>,
}

impl Profile {
    /// Returns the replica's row in the list of replicas.
    pub(crate) fn row(&self, leadership: &Leadership, findings: Findings, now: Moment) -> ReplicaInfo {
        let Findings { stand_back, is_app_ready, app_fault, reachability, unready } = findings;
        let role = match leadership.belief(now) {
            Some(_) if leadership.is_leading(now) => State::Leader,
            Some(_) => State::SteppingDown,
            None => State::Standby,
        };
        let not_campaigning = not_campaigning(leadership, stand_back, now);

        ReplicaInfo {
            identity: self.identity.to_string(),
            role: role.as_str().to_owned(),
            priority: priority_name(self.rank),
            zone: self.zone.as_deref().map(str::to_owned),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            uptime_ms: millis(now.since(self.started)),
            ready: not_campaigning.is_none() && reachability.unfit.is_none() && is_app_ready,
            revision: self.revision.as_deref().map(str::to_owned),
            not_campaigning,
            app_fault,
            reachability,
            unready,
        }
    }
}

/// Returns the reason why a replica would not take over a free lock, if there is one.
pub(crate) fn not_campaigning(leadership: &Leadership, stand_back: Option<StandBack>, now: Moment) -> Option<String> {
    if leadership.draining {
        Some("this replica is draining".to_owned())
    } else if leadership.belief(now).is_some() {
        None
    } else if leadership.work.is_some() {
        Some("the work of its last leadership has not stopped".to_owned())
    } else if let Some(cooldown @ StandBack::Barred(_)) = stand_back {
        Some(cooldown.to_string())
    } else if leadership.app_healthy == Some(false) {
        Some("the app is not healthy".to_owned())
    } else {
        let obstacle = leadership.no_leader(now);
        matches!(obstacle, NoLeader::NoQuorum(_) | NoLeader::Quarantine(_)).then(|| obstacle.to_string())
    }
}
