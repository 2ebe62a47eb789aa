//! Runs the startup probe and the readiness probe of the app's container, for a sidecar that cannot read their results
//! from its pod's status.

use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::{Interval, MissedTickBehavior, interval};
use tracing::debug;

use super::checker::Checker;
use super::probe::Probe;
use super::settings::ContainerProbes;
use crate::clock::{self, Moment};

/// The combined result of both probes, after their thresholds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum ProbeResult {
    /// The probes have not passed yet, and none has failed.
    Pending,
    /// A probe fails for this reason.
    Failed(String),
    /// The probes pass. The kubelet runs them on a schedule of its own, and has the same result by this time.
    Passed { kubelet_agrees_at: Moment },
}

/// The probes of one run of the app. They stop when this is dropped.
pub(super) struct RunningProbes {
    task: JoinHandle<()>,
    result: watch::Receiver<ProbeResult>,
}

impl RunningProbes {
    /// Starts probing an app that has just opened its port.
    pub(super) fn start(probes: ContainerProbes) -> Self {
        let (sender, result) = watch::channel(ProbeResult::Pending);
        Self { task: tokio::spawn(run(probes, sender)), result }
    }

    pub(super) fn result(&mut self) -> ProbeResult {
        self.result.borrow_and_update().clone()
    }

    /// Waits until there is a new result.
    pub(super) async fn changed(&mut self) {
        // Without a readiness probe, the task ends with a result that is final.
        if self.result.changed().await.is_err() {
            std::future::pending::<()>().await;
        }
    }
}

impl Drop for RunningProbes {
    fn drop(&mut self) {
        self.task.abort();
    }
}

async fn run(probes: ContainerProbes, result: watch::Sender<ProbeResult>) {
    // The kubelet counts initial delays from the container's start, which is unknown here but cannot be later than now.
    let started_at = clock::now();

    let mut kubelet_ends_startup_at = started_at;
    if let Some(probe) = &probes.startup {
        let mut prober = Prober::new(probe);
        while let Err(reason) = prober.next_change().await {
            result.send_replace(ProbeResult::Failed(reason));
        }
        kubelet_ends_startup_at = kubelet_agrees_at(probe, started_at, clock::now());
    }

    let Some(probe) = &probes.readiness else {
        result.send_replace(ProbeResult::Passed { kubelet_agrees_at: kubelet_ends_startup_at });
        return;
    };
    let mut prober = Prober::new(probe);
    loop {
        let changed = match prober.next_change().await {
            Ok(()) => {
                let passes_from = clock::now().max(kubelet_ends_startup_at);
                ProbeResult::Passed { kubelet_agrees_at: kubelet_agrees_at(probe, started_at, passes_from) }
            }
            Err(reason) => ProbeResult::Failed(reason),
        };
        result.send_replace(changed);
    }
}

/// Returns the time by which the kubelet has counted enough successes of a probe.
fn kubelet_agrees_at(probe: &Probe, started_at: Moment, passes_from: Moment) -> Moment {
    passes_from.max(started_at + probe.initial_delay) + probe.time_to_pass()
}

/// The runner of one probe, at its period.
struct Prober<'a> {
    probe: &'a Probe,
    checker: Checker,
    ticks: Interval,
    thresholds: Thresholds,
}

impl<'a> Prober<'a> {
    fn new(probe: &'a Probe) -> Self {
        let mut ticks = interval(probe.period);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        Self { probe, checker: Checker::new(probe.check.clone()), ticks, thresholds: Thresholds::default() }
    }

    /// Runs the probe until its result changes.
    async fn next_change(&mut self) -> Result<(), String> {
        loop {
            self.ticks.tick().await;
            let outcome = self.checker.check_within(self.probe.timeout).await;
            let outcome = outcome.map_err(|failed| failed.failure.to_string());
            if let Err(reason) = &outcome {
                debug!(reason, "app check failed");
            }
            if self.thresholds.count(outcome.is_ok(), self.probe) {
                return outcome;
            }
        }
    }
}

/// The state that applies a probe's `successThreshold` and `failureThreshold`.
#[derive(Default)]
struct Thresholds {
    /// The probe's result, once it has one.
    passes: Option<bool>,
    /// The number of consecutive outcomes that contradict the result.
    streak: u32,
}

impl Thresholds {
    /// Counts one outcome, and returns true if it changes the result.
    fn count(&mut self, has_passed: bool, probe: &Probe) -> bool {
        if self.passes == Some(has_passed) {
            self.streak = 0;
            return false;
        }

        let threshold = match self.passes {
            Some(true) => probe.failure_threshold,
            // A container is unready until its probe has passed, so its first failure needs no confirmation.
            None if !has_passed => 1,
            None | Some(false) => probe.success_threshold,
        };
        self.streak += 1;
        if self.streak < threshold {
            return false;
        }
        *self = Self { passes: Some(has_passed), streak: 0 };
        true
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::program::app_health::Check;

    fn probe() -> Probe {
        let plain = Probe::plain(Check::File("/ready".into()));
        Probe { success_threshold: 2, initial_delay: Duration::from_secs(30), ..plain }
    }

    #[test]
    fn only_consecutive_outcomes_change_the_result() {
        for (outcomes, expected) in [("++--+---+-++", ".+.....-...+"), ("+-++", ".-.+"), ("----", "-...")] {
            let mut thresholds = Thresholds::default();
            let change = |outcome| if thresholds.count(outcome == '+', &probe()) { outcome } else { '.' };
            assert_eq!(outcomes.chars().map(change).collect::<String>(), expected, "{outcomes}");
        }
    }

    #[test]
    fn the_kubelet_needs_the_rest_of_the_initial_delay_and_a_period_for_each_success() {
        let at = |second| Moment::default() + Duration::from_secs(second);
        assert_eq!(kubelet_agrees_at(&probe(), at(100), at(105)), at(150));
        assert_eq!(kubelet_agrees_at(&probe(), at(100), at(500)), at(520));
    }
}
