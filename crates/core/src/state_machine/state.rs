//! The data that the core keeps across phases, grouped by subject.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use super::jitter::Jitter;
use super::priority_delay::PriorityDelay;
use crate::event::StepDown;
use crate::leadership::Holder;
use crate::lock_config::LockConfig;
use crate::moment::Moment;
use crate::name::{HostFingerprint, Identity, Nonce, Owner};
use crate::reply::{AttemptId, Claim, Token};
use crate::request::Readiness;
use crate::timing::Timing;

/// The core's fixed settings.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Config {
    pub(super) identity: Identity,
    /// The address of the peer port, boxed because few elections have one.
    pub(super) address: Option<Box<SocketAddr>>,
    pub(super) lock_config: Arc<LockConfig>,
    pub(super) guarded: bool,
    pub(super) quorum: usize,
    /// The jitter seed, which differs between replicas and locks.
    pub(super) seed: u64,
}

impl Config {
    pub(super) fn timing(&self) -> &Timing {
        &self.lock_config.timing
    }
}

/// The last known state of the lock.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct LockState {
    /// The largest token seen anywhere.
    pub(super) largest_token: Token,
    pub(super) holder: Option<Holder>,
    /// The last time at which any replica, including this one, was known to lead.
    pub(super) last_led: Option<Moment>,
    /// This replica's last leadership, until a quorum has confirmed its release.
    pub(super) unreleased: Option<Box<Unreleased>>,
    /// The reason for this replica's last step-down.
    pub(super) last_step_down: Option<StepDown>,
    /// True if the holder uses a different node list.
    pub(super) list_mismatch: bool,
    /// The number of replicas that are waiting for a release.
    pub(super) standbys: u64,
    /// An estimate of that number on a Lease, which cannot count them. It grows with each lost attempt (rule 20).
    pub(super) contenders: u8,
    /// The longest quarantine that was reported.
    pub(super) reported_quarantine: Duration,
}

/// A leadership that has ended, and whose keys may still exist.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Unreleased {
    pub(super) attempt: AttemptId,
    pub(super) claim: Claim,
}

/// The conditions that can keep this replica from campaigning.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Eligibility {
    pub(super) draining: bool,
    pub(super) shutdown: bool,
    pub(super) app: AppHealth,
    pub(super) ineligible_until: Moment,
    /// The end of the cooldown that a resignation caused, as opposed to a failure.
    pub(super) resigned_until: Moment,
    /// The cooldown for the next resignation without a duration, if it follows soon.
    pub(super) resign_backoff: Duration,
    pub(super) priority_delay: PriorityDelay,
    /// The token of guarded work that has not been reported as stopped.
    pub(super) work: Option<Token>,
    /// True if that work was killed but is still running.
    pub(super) work_survives: bool,
}

impl Eligibility {
    pub(super) fn new(app_grace: Option<Duration>, rank: u8) -> Self {
        Self {
            draining: false,
            shutdown: false,
            app: AppHealth::new(app_grace),
            ineligible_until: Moment::default(),
            resigned_until: Moment::default(),
            resign_backoff: Duration::ZERO,
            priority_delay: PriorityDelay::new(rank),
            work: None,
            work_survives: false,
        }
    }

    /// Returns the end of the longest cooldown.
    pub(super) fn ineligible_until(&self) -> Moment {
        self.ineligible_until.max(self.app.cooldown_until)
    }

    /// Returns true if an attempt may start.
    pub(super) fn may_campaign(&self, now: Moment) -> bool {
        let is_ineligible = self.draining || self.shutdown || self.work.is_some() || now < self.ineligible_until();
        !is_ineligible && self.app.may_lead(now) && self.priority_delay.has_elapsed(now)
    }
}

/// The data that a standby keeps between lock checks.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct StandbyState {
    pub(super) checks: u64,
    /// True if a release was announced since the round began.
    pub(super) woken: bool,
    /// The number of consecutive rounds that no candidate won.
    pub(super) undecided: u32,
    /// The end of the back-off after a lost attempt. A new connection does not shorten it, because the attempt's own
    /// release may have opened that connection.
    pub(super) back_off_until: Moment,
    /// True once the first lock check has been decided.
    pub(super) has_decided: bool,
}

/// Counters and random values, each of which is used once.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Sequences {
    pub(super) rounds: u64,
    pub(super) attempts: AttemptId,
    pub(super) nonce: Option<Nonce>,
    pub(super) jitter: Jitter,
}

impl Sequences {
    pub(super) const fn new(seed: u64) -> Self {
        Self { rounds: 0, attempts: 0, nonce: None, jitter: Jitter::new(seed) }
    }
}

/// The app's health, and the timers that depend on it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct AppHealth {
    /// The time for which the lock must stay free before a replica with an unhealthy app takes it. `None` if health is
    /// not a condition of leadership.
    pub(super) grace: Option<Duration>,
    pub(super) is_healthy: bool,
    pub(super) readiness: Readiness,
    /// The time from which this replica may campaign with an unhealthy app, if the lock stays free until then.
    pub(super) may_lead_at: Option<Moment>,
    /// The number of consecutive leaderships that ended because the app was unhealthy.
    pub(super) failures: u32,
    /// The end of the cooldown after the last of those leaderships.
    pub(super) cooldown_until: Moment,
}

impl AppHealth {
    /// Creates the initial state. With an app grace, the app counts as unhealthy until the first report.
    pub(super) const fn new(grace: Option<Duration>) -> Self {
        Self {
            grace,
            is_healthy: grace.is_none(),
            readiness: Readiness::Ready,
            may_lead_at: None,
            failures: 0,
            cooldown_until: Moment::from_micros(0),
        }
    }

    pub(super) fn can_work(&self) -> bool {
        self.is_healthy && self.readiness != Readiness::NotReady
    }

    pub(super) fn may_lead(&self, now: Moment) -> bool {
        self.is_healthy || self.may_lead_at.is_some_and(|may_lead_at| may_lead_at <= now)
    }

    /// Returns the time from which the app's health allows a campaign, or `None` if that is not yet known.
    pub(super) fn may_lead_at(&self, now: Moment) -> Option<Moment> {
        if self.is_healthy { Some(now) } else { self.may_lead_at }
    }

    /// Returns the health to publish, or `None` if health is not a condition of leadership.
    pub(super) fn view(&self) -> Option<bool> {
        if self.grace.is_some() { Some(self.can_work()) } else { None }
    }

    /// Records that a quorum of nodes is free, which starts the app grace.
    pub(super) fn note_free(&mut self, now: Moment) {
        if let Some(grace) = self.grace {
            self.may_lead_at.get_or_insert(now + grace);
        }
    }

    /// Records that another replica holds the lock or has just released it, which resets the app grace.
    pub(super) const fn note_taken(&mut self) {
        self.may_lead_at = None;
    }
}

/// A lock holder that the caller has proved to be dead.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum DeadHolder {
    /// Every earlier process with this host fingerprint. The app may still be working under the last validity that it
    /// was given, so the lock is moved to this process instead of being released.
    Sidecar {
        /// The lock of a leadership shorter than this is left to expire, so that a replica in a crash loop loses it.
        min_tenure: Duration,
    },
    /// Every earlier process with this host fingerprint, and all of its work.
    Wrapper,
    /// The process that led with this token, and all of its work.
    Leadership(Token),
}

/// The state of lock recovery (rule 25).
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Recovery {
    /// The host fingerprint, which becomes the prefix of each nonce.
    pub(super) fingerprint: Option<HostFingerprint>,
    /// Cleared by the first attempt, because from then on an owner value with this fingerprint may be this process's
    /// own.
    pub(super) dead_holder: Option<DeadHolder>,
    pub(super) recovered_owner: Option<Box<RecoveredOwner>>,
}

/// The owner value that a dead process's lock was moved to.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct RecoveredOwner {
    pub(super) owner: Owner,
    /// The time until which the app may rely on the dead process's promise.
    pub(super) until: Moment,
}

/// The attempt ID of requests that belong to no attempt: lock checks, surveys, and releases of an earlier leadership.
pub(super) const NO_ATTEMPT: AttemptId = 0;

impl Recovery {
    /// Returns the owner value for which the lock is reserved.
    pub(super) fn recovered_owner(&self) -> Option<&Owner> {
        self.recovered_owner.as_deref().map(|recovered| &recovered.owner)
    }
}
