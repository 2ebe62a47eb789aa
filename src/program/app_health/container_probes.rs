//! Runs the startup probe and the readiness probe of the app's container, for a sidecar that cannot read their results
//! from its pod's status.

use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::{Interval, MissedTickBehavior, interval};
use tracing::debug;

use super::checker::Checker;
use super::http::Pass;
use super::probe::Probe;
use super::settings::ContainerProbes;
use crate::clock::{self, Moment};

/// The combined result of both probes, after their thresholds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ProbeResult {
    /// The probes have not passed yet, and none has failed.
    Pending,
    /// A probe fails for this reason.
    Failed(String),
    /// The probes pass. The kubelet runs them on a schedule of its own, and may not have the same result yet.
    Passed { kubelet_agrees: bool },
}

/// The state of one probe.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Progress {
    /// The result after the thresholds: the time since which the probe passes, or the reason why it fails.
    result: Option<Result<Moment, String>>,
    /// The first of the runs since the last failure or broken body.
    flawless_since: Option<Moment>,
}

/// The positions of the probes in the order in which they have to pass.
const STARTUP: usize = 0;
const READINESS: usize = 1;

/// The probes of one run of the app. They stop when this is dropped.
pub(super) struct RunningProbes {
    probes: ContainerProbes,
    /// The kubelet counts initial delays from the container's start, which is unknown but not later than this.
    started_at: Moment,
    task: JoinHandle<()>,
    progress: watch::Receiver<[Progress; 2]>,
}

impl RunningProbes {
    /// Starts probing an app that has just opened its port.
    pub(super) fn start(probes: ContainerProbes) -> Self {
        let started_at = clock::now();
        let (sender, progress) = watch::channel(Default::default());
        Self { task: tokio::spawn(run(probes.clone(), started_at, sender)), probes, started_at, progress }
    }

    pub(super) fn result(&mut self, leads: bool, now: Moment) -> ProbeResult {
        let progress = self.progress.borrow_and_update();
        let mut agrees_at = self.started_at;
        for (probe, progress) in [&self.probes.startup, &self.probes.readiness].into_iter().zip(&*progress) {
            let Some(probe) = probe else { continue };
            let mut passes_from = match &progress.result {
                None => return ProbeResult::Pending,
                Some(Err(reason)) => return ProbeResult::Failed(reason.clone()),
                Some(Ok(since)) => agrees_at.max(*since),
            };

            // `failureThreshold` protects only a container that is ready. The kubelet may never have seen a standby's
            // probe pass, so each failure restarts its time.
            if !leads {
                passes_from = passes_from.max(progress.flawless_since.unwrap_or(now));
            }
            agrees_at = kubelet_agrees_at(probe, self.started_at, passes_from);
        }
        ProbeResult::Passed { kubelet_agrees: agrees_at <= now }
    }

    /// Waits until there is a new result.
    pub(super) async fn changed(&mut self) {
        // Without a readiness probe, the task ends with a result that is final.
        if self.progress.changed().await.is_err() {
            std::future::pending::<()>().await;
        }
    }
}

impl Drop for RunningProbes {
    fn drop(&mut self) {
        self.task.abort();
    }
}

async fn run(probes: ContainerProbes, started_at: Moment, sender: watch::Sender<[Progress; 2]>) {
    let publish = |position: usize, progress: &Progress| {
        sender.send_if_modified(|both| std::mem::replace(&mut both[position], progress.clone()) != *progress);
    };

    let mut startup = probes.startup.as_ref().map(Prober::new);
    while let Some(prober) = &mut startup
        && !matches!(prober.progress.result, Some(Ok(_)))
    {
        publish(STARTUP, prober.next().await);
    }

    // The kubelet may have missed that success, so the startup probe goes on until it must have seen one.
    let confirm_startup = async {
        let Some(mut prober) = startup else { return };
        let probe = prober.probe;
        let mut passed = prober.progress.clone();
        while passed.flawless_since.is_none_or(|since| clock::now() < kubelet_agrees_at(probe, started_at, since)) {
            passed.flawless_since = prober.next().await.flawless_since;
            publish(STARTUP, &passed);
        }
    };
    let check_readiness = async {
        let Some(mut prober) = probes.readiness.as_ref().map(Prober::new) else { return };
        loop {
            publish(READINESS, prober.next().await);
        }
    };
    tokio::join!(confirm_startup, check_readiness);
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
    progress: Progress,
}

impl<'a> Prober<'a> {
    fn new(probe: &'a Probe) -> Self {
        let mut ticks = interval(probe.period);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let checker = Checker::new(probe.check.clone());
        Self { probe, checker, ticks, thresholds: Thresholds::default(), progress: Progress::default() }
    }

    /// Runs the probe once, when that is due.
    async fn next(&mut self) -> &Progress {
        self.ticks.tick().await;
        let outcome = self.checker.check_with_body(self.probe.timeout).await;
        let outcome = outcome.map_err(|failed| failed.failure.to_string());
        if let Err(reason) = &outcome {
            debug!(reason, "app check failed");
        }

        let now = clock::now();
        if outcome == Ok(Pass::Complete) {
            self.progress.flawless_since.get_or_insert(now);
        } else {
            self.progress.flawless_since = None;
        }

        if self.thresholds.count(outcome.is_ok(), self.probe) {
            self.progress.result = Some(outcome.map(|_| now));
        }
        &self.progress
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
