//! The checks that requests wait for: an open proxied port, the startup check, and then the readiness check.

use std::future::pending;
use std::time::Duration;

use tokio::sync::SetOnce;

use super::cause::{CheckFault, FaultCause};
use super::checker::Checker;
use super::machine::Observation;
use super::monitor::AppMonitor;
use super::probe::Probe;
use super::proxied_ports::ProxiedPorts;
use super::schedule::Schedule;
use super::settings::WatchedApp;
use crate::clock::{self, Moment};
use crate::util::backoff::{Backoff, sleep};

/// The range of the backoff between two inspections of closed ports, which the app does not notice.
const MIN_PAUSE: Duration = Duration::from_millis(5);
const MAX_PAUSE: Duration = Duration::from_millis(50);
/// The time for which a CMD that has failed must run until it counts as serving, if nothing else shows that.
const PROBATION: Duration = Duration::from_secs(10);

/// A check that has to pass once.
struct Step {
    checker: Checker,
    timeout: Duration,
    period: Duration,
    cause: fn(CheckFault) -> FaultCause,
}

/// The result of one run of a [`Step`] that has not passed.
struct Retry {
    cause: FaultCause,
    at: Moment,
}

impl Step {
    fn new(probe: &Probe, cause: fn(CheckFault) -> FaultCause) -> Self {
        Self { checker: Checker::new(probe.check.clone()), timeout: probe.timeout, period: probe.period, cause }
    }
}

/// The checks that show whether the app serves.
pub(super) struct ServingChecks {
    ports: Option<ProxiedPorts>,
    startup: Option<Step>,
    readiness: Option<Step>,
}

impl ServingChecks {
    pub(super) fn new(app: &WatchedApp, monitor: &AppMonitor) -> Self {
        Self {
            ports: monitor.gate.clone().map(|gate| ProxiedPorts::new(app.ports.clone(), gate)),
            startup: app.startup_check.as_ref().map(|probe| Step::new(probe, FaultCause::StartupCheck)),
            readiness: app.readiness_check.as_ref().map(|probe| Step::new(probe, FaultCause::ReadinessCheck)),
        }
    }

    /// Checks one run of the app, and again whenever it has closed its ports. Sets `started` when the startup check has
    /// passed.
    pub(super) async fn run(&mut self, app: &WatchedApp, monitor: &AppMonitor, started: &SetOnce<()>) -> ! {
        let is_unobserved = self.ports.is_none() && self.startup.is_none() && self.readiness.is_none();
        if is_unobserved && monitor.machine().failure_count() > 0 {
            sleep(PROBATION).await;
        }
        loop {
            // A worker may never open a port that its Service lists, and has started all the same.
            let needs_port = !app.has_command || started.initialized();
            self.await_serving(needs_port, monitor, started).await;
            monitor.observe(Observation::Serving).await;
            let Some(ports) = &mut self.ports else { pending().await };
            ports.closed(app.every / 4).await;
            monitor.observe(Observation::PortsClosed).await;
        }
    }

    /// Checks a sidecar's app once.
    pub(super) async fn observe_once(&mut self) -> Observation {
        if let Err(cause) = self.inspect_ports().await {
            return Observation::NotServing(cause);
        }
        match self.run_stage(Stage::Startup, Schedule::for_requests(clock::now())).await {
            Ok(()) => Observation::Serving,
            Err(retry) => Observation::NotServing(retry.cause),
        }
    }

    /// Waits until a port is open and both checks have passed. Unless `needs_port`, the startup check also runs while
    /// the ports are closed.
    async fn await_serving(&mut self, needs_port: bool, monitor: &AppMonitor, started: &SetOnce<()>) {
        let mut stage = Stage::Startup;
        let mut schedule = Schedule::for_requests(clock::now());
        let mut retry: Option<Retry> = None;
        let mut inspections = Backoff::new(MIN_PAUSE);
        let mut was_open = false;

        loop {
            let ports = self.inspect_ports().await;
            // An app is often ready soon after it has opened its port, however long that took.
            if ports.is_ok() && !std::mem::replace(&mut was_open, true) {
                schedule = Schedule::for_requests(clock::now());
                retry = None;
            }

            let may_check = |stage| ports.is_ok() || stage == Stage::Startup && !needs_port;
            while may_check(stage) && retry.as_ref().is_none_or(|retry| retry.at <= clock::now()) {
                retry = self.run_stage(stage, schedule).await.err();
                if retry.is_some() {
                    break;
                }
                if stage == Stage::Readiness {
                    return;
                }

                monitor.observe(Observation::StartupPassed).await;
                // An error means that the app has started before, and has opened its ports again.
                let _ = started.set(());
                stage = Stage::Readiness;
            }

            // A closed port explains a failed check better than that check does.
            if let Err(refused) = ports {
                monitor.observe(Observation::NotServing(refused)).await;
                sleep(inspections.pause(MAX_PAUSE)).await;
            } else if let Some(Retry { cause, at }) = retry.take() {
                monitor.observe(Observation::NotServing(cause)).await;
                sleep(at.since(clock::now())).await;
            }
        }
    }

    async fn run_stage(&mut self, stage: Stage, schedule: Schedule) -> Result<(), Retry> {
        let step = if stage == Stage::Startup { &mut self.startup } else { &mut self.readiness };
        let Some(Step { checker, timeout, period, cause }) = step else { return Ok(()) };
        let Err(failed) = checker.check_within(*timeout).await else { return Ok(()) };
        let now = clock::now();
        Err(Retry { cause: cause(failed.into()), at: now + schedule.pause(now, *period) })
    }

    async fn inspect_ports(&mut self) -> Result<(), FaultCause> {
        let Some(ports) = &mut self.ports else { return Ok(()) };
        ports.inspect().await.map_err(FaultCause::Refused)
    }
}

/// The check that has to pass next. One that is not configured passes at once.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    Startup,
    Readiness,
}
