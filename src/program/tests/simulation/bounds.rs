//! The manual's waits, and the times that it allows a Service to lack a working endpoint.
//!
//! The constants repeat the manual on purpose, so that a change of the product's own constants fails a check.

use std::time::Duration;

use super::fault::Fault;
use super::limit::Limit;
use super::pod::PodFacts;
use super::pod_object::TERMINATION_GRACE;
use super::publisher::PAUSE_AFTER_REJECTION;
use super::setup::{Backend, Check, Setup};
use super::symptom::Symptom;

pub(super) const fn seconds(count: u64) -> Duration {
    Duration::from_secs(count)
}

/// The allowance for the periods of detection, listings and the kubelet.
pub(super) const MARGIN: Duration = seconds(5);
/// `--app-ready-every` × `--app-ready-failures`.
pub(super) const TOLERANCE: Duration = seconds(3);
/// The time that a probe of the model needs to fail.
pub(super) const PROBE_FAILS_AFTER: Duration = seconds(6);
pub(super) const UNREACHABLE_WAIT: Duration = seconds(15);
const MIN_READY_WAIT: Duration = seconds(30);
pub(super) const API_RECOVERY: Duration = seconds(60);
pub(super) const SUSPECT_FACTOR: u32 = 10;
pub(super) const SERVES_BEFORE_ROLLOUT: Duration = seconds(30);
/// The time in which the probes and the sidecars notice that a fault has begun or ended.
pub(super) const SETTLES_IN: Duration = seconds(10);

/// The time for which a suspect has to lead until it is no longer one.
pub(super) const CLEARED_AS_LEADER: Duration = seconds(150);
pub(super) const MAX_UNREACHABLE_HANDOVERS_PER_HOUR: usize = 30;

/// Returns the time for which another leadership has to last until a suspect is no longer one.
pub(super) fn cleared_as_standby(setup: Setup) -> Duration {
    20 * ready_wait(setup)
}

/// Returns the time that a leader's pod gets to become Ready.
pub(super) fn ready_wait(setup: Setup) -> Duration {
    setup.usable_grace().max(MIN_READY_WAIT)
}

/// The reason why the Service has no working endpoint, although a replica could provide one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Obstacle {
    /// No replica leads.
    Vacancy,
    /// The leader has no fault, and only has to enter the Service.
    Publishing,
    /// The leader's health check fails, or without one, a container or the port is missing.
    AppFails,
    /// The leader's app has been restarted in this leadership, and does not work yet.
    AppRestarts,
    /// A probe fails, on Redis nodes.
    ProbeFails,
    /// A probe fails, on a Lease without a health check.
    ProbeFailsOnLease,
    /// A probe fails, on a Lease with a health check that passes.
    ProbeFailsDespiteCheck,
    /// The leader's pod is not in the Service for another reason.
    Unreachable,
    /// The leader's pod is deleted, and its kubelet does not terminate it.
    Deleted,
    /// The kubelet is stopping the leader's app.
    Stopping,
}

/// The past events that lengthen a wait.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct History {
    /// The time for which the leader has led.
    pub(super) led_for: Duration,
    /// True if the leader has served without a fault in this leadership.
    pub(super) was_healthy: bool,
    /// True if the leader's pod has been Ready in this leadership.
    pub(super) was_ready: bool,
    /// True if the kubelet has reported a failing probe since the pod left the Service.
    pub(super) had_failing_probe: bool,
    /// True if the leader is suspect, and so is every replica that could take over, as far as it can know.
    pub(super) has_suspects_wait: bool,
    /// The number of times that the lock has come straight back to the leader.
    pub(super) returns: u32,
    /// True if the leader has lacked access to the API server in this outage, or shortly before it.
    pub(super) had_no_api: bool,
    /// True if the leader has had a fault, or without a leader, every replica that could take over.
    pub(super) is_recovering: bool,
    /// True if every replica that could take over may still have the leader's label, because it backs off after a
    /// rejected patch.
    pub(super) has_unfit_standbys: bool,
}

impl Obstacle {
    /// Returns the time from the last change of the faults, of the leader or of its pod's status until the obstacle
    /// must be gone. This is the table of bounds.
    pub(super) fn bound(self, setup: Setup, history: History) -> Duration {
        let grace = setup.usable_grace();
        let ready_wait = ready_wait(setup);
        let is_probe_left_to_check = setup.backend == Backend::Lease && setup.check != Check::Off;
        let is_short = history.was_ready && !(is_probe_left_to_check && history.had_failing_probe);
        let usual_wait = if is_short { UNREACHABLE_WAIT } else { ready_wait };
        let lengthened = |wait: Duration| {
            let factor = if history.has_suspects_wait { SUSPECT_FACTOR } else { 1 };
            let recovery = if history.had_no_api { API_RECOVERY } else { Duration::ZERO };
            wait * factor * 2_u32.pow(history.returns) + recovery
        };

        let time = match self {
            Self::Vacancy if history.is_recovering => grace + setup.ttl(),
            Self::Vacancy => setup.ttl(),
            Self::Publishing if history.is_recovering => PAUSE_AFTER_REJECTION,
            Self::Publishing => Duration::ZERO,
            Self::AppFails if history.was_healthy => TOLERANCE,
            Self::AppRestarts => TOLERANCE,
            Self::AppFails | Self::ProbeFailsOnLease => grace,
            Self::ProbeFails if history.led_for < grace + MARGIN => grace,
            Self::ProbeFails => PROBE_FAILS_AFTER + TOLERANCE,
            Self::ProbeFailsDespiteCheck => lengthened(ready_wait),
            Self::Unreachable => lengthened(usual_wait),
            Self::Deleted => TERMINATION_GRACE + lengthened(usual_wait),
            Self::Stopping => TERMINATION_GRACE,
        };
        let backoff = if history.has_unfit_standbys { PAUSE_AFTER_REJECTION } else { Duration::ZERO };
        time.max(backoff) + MARGIN
    }

    /// Returns the obstacle of a leader that does not serve, or the limit because of which it may keep the lock.
    pub(super) fn of(leader: &PodFacts, has_restarting_app: bool, setup: Setup) -> Result<Self, Limit> {
        if leader.is_stopping() {
            return Ok(Self::Stopping);
        }
        if leader.is_draining() {
            return Err(Limit::Draining);
        }
        if leader.would_serve(setup) {
            return Ok(Self::Publishing);
        }
        if !leader.passes_check(setup.check) {
            return Ok(Self::AppFails);
        }
        if !leader.faults.reaches_api() && setup.backend == Backend::Lease {
            return Ok(Self::Vacancy);
        }

        // This follows from what has happened to the app, and not from a symptom, which a sidecar may misjudge.
        if has_restarting_app && is_restart_reported(leader, setup) {
            return Ok(Self::AppRestarts);
        }

        let has_check = setup.check != Check::Off;
        let is_on_lease = setup.backend == Backend::Lease;
        let symptom = Symptom::of(leader, setup);
        match symptom {
            _ if leader.object.is_deleted => {}
            Symptom::Missing if !has_check => return Ok(Self::AppFails),
            Symptom::KubeletProbe | Symptom::OwnProbe if !is_on_lease => return Ok(Self::ProbeFails),
            Symptom::KubeletProbe if !has_check => return Ok(Self::ProbeFailsOnLease),
            Symptom::OwnProbe => return Err(Limit::OwnProbeOnLease),
            Symptom::Missing | Symptom::KubeletProbe | Symptom::Nothing => {}
        }

        if leader.object.is_endpoint(setup) {
            Err(Limit::Unobserved)
        } else if !setup.has_selector {
            Err(Limit::NoSelector)
        } else if !leader.faults.reaches_api() {
            Err(Limit::NoApiAccess)
        } else if leader.object.is_deleted {
            Ok(Self::Deleted)
        } else if symptom == Symptom::KubeletProbe {
            Ok(Self::ProbeFailsDespiteCheck)
        } else {
            Ok(Self::Unreachable)
        }
    }
}

/// Returns true if the manual promises a handover after a restart in this pod.
fn is_restart_reported(leader: &PodFacts, setup: Setup) -> bool {
    let is_configured =
        setup.has_probes && setup.reads_status() && (setup.backend == Backend::Redis || setup.has_selector);
    let has_current_status = leader.faults.has_kubelet() && leader.faults.reaches_api();
    let is_running = leader.app_runs() && !leader.has(Fault::SecondCrashes) && !leader.object.is_deleted;
    is_configured && has_current_status && is_running
}
