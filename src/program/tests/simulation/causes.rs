//! Checks that no leader steps down too early: the model's facts must show a cause that has lasted its wait.
//!
//! Each function is one row of the manual's table of handovers. A wait ends a little early here if a sidecar, which
//! looks only once in a period, could not tell the difference.

use std::time::Duration;

use super::bounds::{self, API_RECOVERY, SERVES_BEFORE_ROLLOUT, SUSPECT_FACTOR, TOLERANCE, UNREACHABLE_WAIT, seconds};
use super::fault::Fault;
use super::kubelet::PROBE_PERIOD;
use super::limit::Limit;
use super::past::Scene;
use super::pod::AppPhase;
use super::pod_object::{ContainerState, TERMINATION_GRACE};
use super::rollouts;
use super::setup::{Backend, Check, Mode};
use super::symptom::Symptom;
use super::trace::{Sample, TICK, ticks};
use super::verdict::{Property, Violation};

/// The period of the health check and of app detection.
const PERIOD: Duration = seconds(1);
/// The shortest time in which three checks can fail.
const THREE_CHECKS: Duration = TOLERANCE.saturating_sub(TICK);
/// The longest time between the GET that confirms an exclusion and the handover.
const CONFIRMATION_LASTS: Duration = seconds(6);
/// An outage of the API server that the leader on a Lease survives at any phase of its extends.
const TOLERATED_API_OUTAGE: Duration = seconds(5);

/// Checks a leadership that has just ended.
pub(super) fn check(scene: Scene<'_>) -> Result<Option<Limit>, Violation> {
    let causes = [
        process_ends,
        lease_is_lost,
        check_fails,
        app_disappears,
        app_stays_down,
        app_restarts,
        probe_fails,
        is_unreachable,
    ];
    if causes.iter().any(|cause| cause(scene)) || revision_is_broken(scene) {
        return Ok(None);
    }

    if rollout_waits(scene) {
        let has_newer_revision = scene.standbys().any(|(pod, _)| pod.revision > scene.leader().revision);
        return Ok((!has_newer_revision).then_some(Limit::RevisionsTakeTurns));
    }

    let text = format!("{} has lost the lock, but no cause has lasted its wait", scene.leader().name);
    Err(Violation { property: Property::LockStays, text })
}

fn process_ends(scene: Scene<'_>) -> bool {
    scene.leader().has(Fault::SidecarDies) || scene.leader().app == AppPhase::Exited
}

fn lease_is_lost(scene: Scene<'_>) -> bool {
    let recent = scene.past().trace.recent(scene.setup.ttl());
    let without_api = recent.iter().filter(|sample| !sample.pod.faults.reaches_api()).count();
    scene.setup.backend == Backend::Lease && without_api > ticks(TOLERATED_API_OUTAGE)
}

fn check_fails(scene: Scene<'_>) -> bool {
    let check = scene.setup.check;
    let failed_for = scene.past().trace.lasted(PERIOD, |sample| !sample.pod.passes_check(check));

    // A drain protects only a leader that was healthy when it began.
    let is_spared = scene.leader().is_draining() && check != Check::File;
    failed_for >= if is_spared { scene.setup.usable_grace() } else { THREE_CHECKS }
}

/// Returns the time for which detection has told the election that the app is not ready.
fn undetected_for(scene: Scene<'_>) -> Duration {
    if scene.setup.check != Check::Off {
        return Duration::ZERO;
    }
    scene.past().trace.lasted(PERIOD, |sample| {
        matches!(sample.symptom(scene.setup), Symptom::Missing | Symptom::KubeletProbe)
            && !sample.is_ending(scene.setup)
    })
}

fn app_disappears(scene: Scene<'_>) -> bool {
    let trace = &scene.past().trace;
    let is_missing = trace.ever(PERIOD + TICK, |sample| sample.symptom(scene.setup) == Symptom::Missing);
    let has_no_container = trace.ever(PERIOD + TICK, |sample| {
        sample.status(scene.setup).is_some_and(|status| [status.app, status.second] == [ContainerState::Stopped; 2])
    });

    // An app that was not running at the election gets the app grace.
    let was_running = trace.ever(scene.led_for() + 2 * PERIOD, |sample| {
        matches!(sample.symptom(scene.setup), Symptom::Nothing | Symptom::OwnProbe) || sample.is_ending(scene.setup)
    });
    is_missing && (was_running || has_no_container) && undetected_for(scene) >= THREE_CHECKS
}

fn app_stays_down(scene: Scene<'_>) -> bool {
    undetected_for(scene).min(scene.led_for()) + TICK >= scene.setup.usable_grace()
}

/// Returns the time for which the app has had any symptom.
fn failed_for(scene: Scene<'_>) -> Duration {
    // A probe that the sidecar runs itself notices a recovery late.
    let blind = if scene.setup.reads_status() { PERIOD } else { PERIOD + PROBE_PERIOD };
    scene.past().trace.lasted(blind, |sample| sample.symptom(scene.setup) != Symptom::Nothing)
}

/// Returns true if the leader's app may be shutting down.
fn is_ending(scene: Scene<'_>) -> bool {
    scene.past().trace.always(TICK, |sample| sample.is_ending(scene.setup))
}

/// Returns true if the leader can list its standbys, and its own app cannot be shutting down.
fn looks_for_standby(scene: Scene<'_>) -> bool {
    scene.setup.backend == Backend::Redis && !is_ending(scene)
}

fn has_ready_standby(scene: Scene<'_>) -> bool {
    scene.standbys().any(|(_, past)| past.trace.may_seem_ready(scene.setup))
}

fn app_restarts(scene: Scene<'_>) -> bool {
    let setup = scene.setup;
    let trace = &scene.past().trace;

    let since_working = trace.recent(failed_for(scene) + PERIOD + TICK);
    let restarts = |sample: &Sample| sample.status(setup).map(|status| status.restarts);
    let has_restarted = since_working.first().and_then(restarts) != since_working.last().and_then(restarts);

    let has_worked = trace.ever(scene.led_for() + 2 * PERIOD, |sample| sample.symptom(setup) == Symptom::Nothing);
    let unready_for = trace.lasted(PERIOD, |sample| sample.symptom(setup) == Symptom::KubeletProbe);

    let has_successor = match setup.backend {
        Backend::Redis => has_ready_standby(scene),
        Backend::Lease => setup.has_selector,
    };
    has_restarted && has_worked && unready_for >= TOLERANCE && has_successor && !is_ending(scene)
}

fn probe_fails(scene: Scene<'_>) -> bool {
    let has_warmed_up = scene.led_for() >= scene.setup.usable_grace();
    let keeps_failing = scene.setup.has_probes && failed_for(scene) >= TOLERANCE;
    looks_for_standby(scene) && has_warmed_up && keeps_failing && has_ready_standby(scene)
}

fn revision_is_broken(scene: Scene<'_>) -> bool {
    // A fault can begin at the very moment of the election, after the sample of that tick.
    let has_never_worked = failed_for(scene) + TICK >= scene.led_for() && scene.led_for() >= TOLERANCE;
    looks_for_standby(scene) && has_never_worked && rollouts::may_have_successor(scene)
}

fn rollout_waits(scene: Scene<'_>) -> bool {
    let setup = scene.setup;
    let trace = &scene.past().trace;
    let sees_service = setup.has_selector && !trace.ever(scene.led_for(), |sample| !sample.pod.faults.reaches_api());
    let served = time_without(trace.recent(scene.led_for()), |sample| {
        let fails = matches!(sample.symptom(setup), Symptom::Missing | Symptom::KubeletProbe);
        fails || sees_service && !sample.is_known_endpoint(setup)
    });

    let revision = scene.leader().revision;
    let is_being_replaced =
        !scene.standbys().any(|(pod, past)| pod.revision == revision && past.trace.must_seem_ready());
    let has_served = served >= SERVES_BEFORE_ROLLOUT;
    looks_for_standby(scene) && has_served && is_being_replaced && rollouts::may_have_successor(scene)
}

fn is_unreachable(scene: Scene<'_>) -> bool {
    let setup = scene.setup;
    let trace = &scene.past().trace;
    let is_confirmed = trace.ever(CONFIRMATION_LASTS, |sample| sample.pod.faults.reaches_api());
    let has_successor = setup.backend == Backend::Lease || has_ready_standby(scene);
    if !setup.has_selector || !is_confirmed || !has_successor {
        return false;
    }

    let is_excluded = |sample: &Sample| {
        let is_published = sample.known.is_some_and(|known| known.published == Some(scene.term.token));
        let is_in_service = sample.is_known_endpoint(setup) && (is_published || !setup.needs_patch());
        !is_in_service && !sample.pod.is_draining()
    };
    let excluded_for = trace.lasted(Duration::ZERO, is_excluded).min(scene.led_for());

    // Nothing waits for a deleted pod's app beyond the termination grace period.
    let deleted_for = trace.lasted(Duration::ZERO, Sample::is_known_deleted);
    let overdue_for = deleted_for.saturating_sub(TERMINATION_GRACE).min(excluded_for);
    let samples = trace.recent(excluded_for);
    let before = &samples[..samples.len() - ticks(overdue_for)];

    let counted = overdue_for + time_without(before, |sample| is_explained_by_app(scene, sample));
    counted + PERIOD >= unreachable_wait(scene, excluded_for)
}

/// Returns true if the rules for a failing app apply instead of the wait of an unreachable leader.
fn is_explained_by_app(scene: Scene<'_>, sample: &Sample) -> bool {
    let is_left_to_check = scene.setup.check != Check::Off && !sample.is_known_deleted();
    match sample.symptom(scene.setup) {
        Symptom::Missing => !is_left_to_check,
        Symptom::KubeletProbe => !is_left_to_check || scene.setup.backend == Backend::Redis,
        Symptom::OwnProbe | Symptom::Nothing => false,
    }
}

fn unreachable_wait(scene: Scene<'_>, excluded_for: Duration) -> Duration {
    let setup = scene.setup;
    let trace = &scene.past().trace;

    let was_ready = trace.ever(scene.led_for(), |sample| sample.known.is_some_and(|known| known.status.is_ready));
    let matches_selector = trace.always(TICK, |sample| {
        sample.known.is_some_and(|known| {
            !known.is_deleted && !known.lacks_app_label && (setup.mode != Mode::Label || known.published.is_some())
        })
    });
    let fails_probe =
        trace.always(2 * PERIOD, |sample| sample.symptom(setup) == Symptom::KubeletProbe && !sample.is_known_deleted());
    let is_long = !was_ready && matches_selector || fails_probe && setup.backend == Backend::Lease;
    let mut wait = if is_long { bounds::ready_wait(setup) } else { UNREACHABLE_WAIT };

    let knows_no_better = setup.backend == Backend::Lease || scene.standbys().all(|(_, past)| past.must_be_suspect);
    if scene.term.must_be_suspect && knows_no_better {
        wait *= SUSPECT_FACTOR;
    }

    let samples = trace.recent(excluded_for + API_RECOVERY - 2 * PERIOD);
    let before = &samples[..samples.len() - ticks(excluded_for)];
    let had_no_api = before.iter().any(|sample| !sample.pod.faults.reaches_api());
    if had_no_api { wait + API_RECOVERY } else { wait }
}

/// Returns the time of these samples, less the ticks at which a sidecar must have noticed that the predicate holds.
fn time_without(samples: &[Sample], holds: impl Fn(&Sample) -> bool) -> Duration {
    let noticed = samples.windows(ticks(PERIOD) + 1).filter(|window| window.iter().all(&holds)).count();
    TICK * u32::try_from(samples.len() - noticed).unwrap()
}
