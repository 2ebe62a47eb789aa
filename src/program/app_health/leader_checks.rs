//! Runs the checks of the leader's app: its proxied ports, the startup check and the liveness check.
//!
//! None of them is a condition for campaigning, because the app may run or listen only while its replica leads.

use std::convert::Infallible;
use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::SetOnce;
use tracing::warn;

use super::cause::Cause;
use super::checker::Checker;
use super::failure::Failure;
use super::machine::{Observation, REMEMBERED_FOR};
use super::monitor::AppMonitor;
use super::probe::Probe;
use super::proxied_ports::ProxiedPorts;
use super::settings::WatchedApp;
use crate::backoff::{Backoff, sleep};
use crate::clock;
use crate::program::proxy::Startup;
use redleader_core::reply::Token;

/// The range of the backoff between two checks of an app that does not serve. Clients are waiting meanwhile.
const MIN_PAUSE: Duration = Duration::from_millis(5);
const MAX_PAUSE: Duration = Duration::from_millis(50);
/// The number of liveness checks in each period until the first one passes, because a hang before that goes unnoticed
/// for the whole start budget.
const EARLY_CHECKS: u32 = 10;
/// The time for which a CMD that has failed must run until it counts as serving, if nothing else shows that.
const PROBATION: Duration = Duration::from_secs(10);

/// Checks the app in each leadership, until the process exits.
pub(super) async fn run(app: WatchedApp, monitor: Arc<AppMonitor>) {
    let mut checks = LeaderChecks {
        startup: StartupChecks {
            ports: monitor.gate.clone().map(|gate| ProxiedPorts::new(app.ports.clone(), gate)),
            checker: app.startup_check.as_ref().map(|probe| (Checker::new(probe.check.clone()), probe.timeout)),
        },
        liveness: app.liveness_check.as_ref().map(|probe| Checker::new(probe.check.clone())),
        monitor: Arc::clone(&monitor),
        app,
    };
    let mut command = monitor.command.subscribe();
    let gate = monitor.gate.clone().filter(|_| !checks.app.has_command);
    let mut running = None;
    loop {
        let next = async {
            match &gate {
                Some(gate) => Some(gate.opened_after(running).await),
                // The channel cannot close, because `monitor` has its sender.
                None => command.changed().await.map_or(None, |()| *command.borrow_and_update()),
            }
        };
        running = tokio::select! {
            biased;
            next = next => next,
            never = checks.follow(running) => match never {},
        };
        if gate.is_some() {
            monitor.observe(Observation::Started).await;
        }
    }
}

struct LeaderChecks {
    app: WatchedApp,
    monitor: Arc<AppMonitor>,
    startup: StartupChecks,
    liveness: Option<Checker>,
}

impl LeaderChecks {
    /// Checks an app that is running in this leadership, if any, and then keeps its report as a standby current.
    async fn follow(&mut self, running: Option<Token>) -> Infallible {
        let mut watch = self.monitor.watch.clone();
        let token = running.or_else(|| watch.leading().map(|belief| belief.token));
        let step_down = async {
            while watch.leading().is_some_and(|belief| Some(belief.token) == token) && watch.changed().await {}
        };
        // Dropping the checks kills their processes.
        tokio::select! {
            biased;
            () = step_down => {}
            never = self.check(), if running.is_some() => match never {},
        }
        self.monitor.observe(Observation::Nothing).await;
        while !self.app.has_command && self.monitor.machine().has_fault() {
            sleep(self.app.every).await;
            self.monitor.observe(Observation::Startup(self.startup.check().await)).await;
        }
        sleep(REMEMBERED_FOR).await;
        self.monitor.observe(Observation::Nothing).await;
        pending().await
    }

    async fn check(&mut self) -> Infallible {
        let Self { app, monitor, startup, liveness } = self;
        let started = SetOnce::new();
        let check_liveness = async {
            let (Some(probe), Some(checker)) = (&app.liveness_check, liveness) else { return pending().await };
            if app.startup() == Startup::Check {
                started.wait().await;
            }
            keep_checking_liveness(probe, checker, monitor).await
        };
        tokio::select! {
            never = startup.keep_checking(app, monitor, &started) => never,
            never = check_liveness => never,
        }
    }
}

/// The checks that show whether the app serves.
struct StartupChecks {
    ports: Option<ProxiedPorts>,
    /// The startup check, and its timeout.
    checker: Option<(Checker, Duration)>,
}

impl StartupChecks {
    async fn keep_checking(&mut self, app: &WatchedApp, monitor: &AppMonitor, started: &SetOnce<()>) -> Infallible {
        if self.ports.is_none() && self.checker.is_none() && monitor.machine().failure_count() > 0 {
            sleep(PROBATION).await;
        }
        loop {
            let mut backoff = Backoff::new(MIN_PAUSE);
            while let Err(cause) = self.check().await {
                monitor.observe(Observation::Startup(Err(cause))).await;
                sleep(backoff.pause(MAX_PAUSE)).await;
            }
            monitor.observe(Observation::Startup(Ok(()))).await;
            // An error means that the app has served before, and has opened its ports again.
            let _ = started.set(());
            let Some(ports) = &mut self.ports else { return pending().await };
            ports.closed(app.every / 4).await;
            monitor.observe(Observation::PortsClosed).await;
        }
    }

    async fn check(&mut self) -> Result<(), Cause> {
        if let Some(ports) = &mut self.ports {
            ports.inspect().await.map_err(Cause::Refused)?;
        }
        let Some((checker, timeout)) = &mut self.checker else { return Ok(()) };
        checker.check_within(*timeout).await.map_err(|failure| Cause::StartupCheck(failure.to_string()))
    }
}

async fn keep_checking_liveness(probe: &Probe, checker: &mut Checker, monitor: &AppMonitor) -> Infallible {
    let mut backoff = Backoff::new(MIN_PAUSE);
    loop {
        let began = clock::now();
        let result = checker.check_within(probe.timeout).await;
        let mut pause = (began + probe.period).since(clock::now());
        match result {
            // The kubelet discards this result too, because it says nothing about the app.
            Err(failure @ Failure::Run(_)) => warn!(reason = %failure, "liveness check not run"),
            result => {
                monitor.observe(Observation::Liveness(result.map_err(|failure| failure.to_string()))).await;
                if monitor.machine().awaits_liveness(clock::now()) {
                    pause = backoff.pause(probe.period / EARLY_CHECKS);
                }
            }
        }
        sleep(pause).await;
    }
}
