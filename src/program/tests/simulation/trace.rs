//! The facts about a pod at each tick since its sidecar started, so that a check can ask how long something has lasted.

use std::time::Duration;

use super::bounds::{PROBE_FAILS_AFTER, SETTLES_IN, seconds};
use super::fault::Fault;
use super::pod::PodFacts;
use super::pod_object::{PodObject, Status};
use super::setup::Setup;
use super::symptom::Symptom;

/// The step of everything but the elections, whose timers fire exactly. It is the tick of the automatic handovers.
pub(super) const TICK: Duration = Duration::from_millis(500);

/// The facts at one tick.
#[derive(Clone, Copy, Debug)]
pub(super) struct Sample {
    pub(super) pod: PodFacts,
    /// The pod's object when its sidecar last had access to the API server.
    pub(super) known: Option<PodObject>,
}

impl Sample {
    /// Returns the status that app detection has, which may be out of date.
    pub(super) fn status(&self, setup: Setup) -> Option<Status> {
        if setup.reads_status() { self.known.map(|known| known.status) } else { None }
    }

    pub(super) fn symptom(&self, setup: Setup) -> Symptom {
        Symptom::with_status(&self.pod, self.status(setup), setup)
    }

    pub(super) fn is_known_deleted(&self) -> bool {
        self.known.is_some_and(|known| known.is_deleted)
    }

    pub(super) fn is_known_endpoint(&self, setup: Setup) -> bool {
        self.known.is_some_and(|known| known.is_endpoint(setup))
    }

    /// Returns true if the sidecar drains, or app detection knows that its pod is deleted.
    pub(super) fn is_ending(&self, setup: Setup) -> bool {
        self.pod.is_draining() || setup.reads_status() && self.is_known_deleted()
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct Trace(Vec<Sample>);

impl Trace {
    pub(super) fn record(&mut self, pod: PodFacts) {
        let known = if pod.faults.reaches_api() { Some(pod.object) } else { self.0.last().and_then(|last| last.known) };
        self.0.push(Sample { pod, known });
    }

    /// Returns the samples of the last `time`, or all if the process is younger.
    pub(super) fn recent(&self, time: Duration) -> &[Sample] {
        &self.0[self.0.len().saturating_sub(ticks(time))..]
    }

    /// Returns true if the predicate has held at some tick of the last `time`.
    pub(super) fn ever(&self, time: Duration, holds: impl Fn(&Sample) -> bool) -> bool {
        self.recent(time).iter().rev().any(holds)
    }

    /// Returns true if the process has run for the last `time`, and the predicate has held throughout.
    pub(super) fn always(&self, time: Duration, holds: impl Fn(&Sample) -> bool) -> bool {
        self.0.len() >= ticks(time) && self.recent(time).iter().rev().all(holds)
    }

    /// Returns the time for which the predicate has held, for an observer that can miss a break of up to `blind`.
    pub(super) fn lasted(&self, blind: Duration, holds: impl Fn(&Sample) -> bool) -> Duration {
        let mut lasted = Duration::ZERO;
        let mut age = Duration::ZERO;
        for sample in self.0.iter().rev() {
            age += TICK;
            if holds(sample) {
                lasted = age;
            } else if age - lasted > blind {
                break;
            }
        }
        lasted
    }

    /// Returns true if a leader's listing must show this standby as ready.
    pub(super) fn must_seem_ready(&self) -> bool {
        self.always(SETTLES_IN, |sample| sample.pod.is_undisturbed())
    }

    /// Returns true if it may show that. A probe that the sidecar runs itself notices a failure late.
    pub(super) fn may_seem_ready(&self, setup: Setup) -> bool {
        let campaigns = |sample: &Sample| !sample.pod.has(Fault::SidecarDies) && !sample.pod.is_draining();
        let has_working_app = |sample: &Sample| sample.symptom(setup) == Symptom::Nothing;
        self.ever(seconds(1), campaigns) && self.ever(PROBE_FAILS_AFTER + seconds(2), has_working_app)
    }
}

/// Returns the number of ticks in this time.
pub(super) const fn ticks(time: Duration) -> usize {
    (time.as_millis() / TICK.as_millis()) as usize
}
