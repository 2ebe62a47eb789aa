//! Checks that the right replica wins an election.

use super::bounds::{self, MARGIN, SETTLES_IN};
use super::fault::Fault;
use super::limit::Limit;
use super::past::{Past, Scene};
use super::pod_object::ContainerState;
use super::setup::{Check, Setup};
use super::symptom::Symptom;
use super::trace::Sample;
use super::verdict::{Property, Violation};

/// Checks a leadership that has just begun.
pub(super) fn check(scene: Scene<'_>) -> Result<Option<Limit>, Violation> {
    let setup = scene.setup;
    let Some((rival, _)) = scene.standbys().find(|(_, past)| goes_first(past, setup)) else { return Ok(None) };

    let trace = &scene.past().trace;
    if trace.always(SETTLES_IN, |sample| visibly_fails(sample, setup)) {
        let text = format!("{} has won against {}, although its pod visibly fails", scene.leader().name, rival.name);
        return Err(Violation { property: Property::HealthyWins, text });
    }

    let has_closed_port = trace.always(SETTLES_IN, |sample| !sample.pod.is_port_open());
    Ok((has_closed_port && setup.check != Check::Off).then_some(Limit::CheckOverrulesPort))
}

/// Returns true if a standby is healthy and not suspect, and any cooldown after its last fault has ended.
fn goes_first(past: &Past, setup: Setup) -> bool {
    let had_fault = past.trace.ever(bounds::ready_wait(setup) + SETTLES_IN, |sample| !sample.pod.faults.is_empty());

    // A standby waits for a Lease's whole duration from when it has first seen it.
    let has_waited = past.trace.always(setup.ttl() + MARGIN, |_| true);
    past.trace.must_seem_ready() && has_waited && !had_fault && !past.may_be_suspect
}

/// Returns true if the pod would not serve, and its sidecar can know that.
fn visibly_fails(sample: &Sample, setup: Setup) -> bool {
    let pod = &sample.pod;
    if pod.has(Fault::SidecarDies) || pod.object.is_deleted {
        return false;
    }

    let status = sample.status(setup);
    let has_unready_mesh = status.is_some_and(|status| status.mesh != ContainerState::Ready);
    let has_stopped_container = status.is_some_and(|status| status.has_stopped_container(pod.is_port_open()));
    let has_symptom = match sample.symptom(setup) {
        Symptom::Missing => has_stopped_container || setup.check == Check::Off,
        Symptom::KubeletProbe | Symptom::OwnProbe => true,
        Symptom::Nothing => false,
    };
    let is_unfit = setup.has_selector && sample.known.is_some_and(|known| known.is_unfit(setup));
    is_unfit || has_symptom || has_unready_mesh || !pod.passes_check(setup.check)
}
