//! Runs the checks of the leader's app in each leadership: those that requests wait for, and the liveness check.
//!
//! None of them is a condition for campaigning, because the app may run or listen only while its replica leads.

use std::future::pending;
use std::sync::Arc;

use tokio::sync::SetOnce;
use tracing::warn;

use super::checker::Checker;
use super::failure::{FailedCheck, Failure};
use super::machine::{Observation, REMEMBERED_FOR};
use super::monitor::AppMonitor;
use super::probe::Probe;
use super::schedule::Schedule;
use super::serving_checks::ServingChecks;
use super::settings::WatchedApp;
use crate::clock;
use crate::util::backoff::sleep;
use redleader_core::reply::Token;

/// Checks the app in each leadership, until the process exits.
pub(super) async fn run(app: WatchedApp, monitor: Arc<AppMonitor>) {
    let mut checks = LeaderChecks {
        serving: ServingChecks::new(&app, &monitor),
        liveness: app.liveness_check.as_ref().map(|probe| Checker::new(probe.check.clone())),
        monitor: Arc::clone(&monitor),
        app,
    };

    let mut command = monitor.command.subscribe();
    let gate = if checks.app.has_command { None } else { monitor.gate.clone() };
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
    serving: ServingChecks,
    liveness: Option<Checker>,
}

impl LeaderChecks {
    /// Checks an app that is running in this leadership, if any, and then keeps its report as a standby current.
    async fn follow(&mut self, running: Option<Token>) -> ! {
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
            self.monitor.observe(self.serving.observe_once().await).await;
        }

        sleep(REMEMBERED_FOR).await;
        self.monitor.observe(Observation::Nothing).await;
        pending().await
    }

    async fn check(&mut self) -> ! {
        let Self { app, monitor, serving, liveness } = self;
        let started = SetOnce::new();
        let check_liveness = async {
            let (Some(probe), Some(checker)) = (&app.liveness_check, liveness) else { return pending().await };
            // As under the kubelet, the initial delay counts from the start of CMD.
            sleep(probe.initial_delay).await;
            if app.startup_check.is_some() {
                started.wait().await;
            }
            keep_checking_liveness(probe, checker, monitor).await
        };

        tokio::select! {
            never = serving.run(app, monitor, &started) => never,
            never = check_liveness => never,
        }
    }
}

async fn keep_checking_liveness(probe: &Probe, checker: &mut Checker, monitor: &AppMonitor) -> ! {
    let schedule = Schedule::for_liveness(clock::now());
    loop {
        let began = clock::now();
        let result = checker.check_within(probe.timeout).await;
        let mut pause = (began + probe.period).since(clock::now());

        match result {
            // The kubelet discards this result too, because it says nothing about the app.
            Err(FailedCheck { failure: failure @ Failure::Run(_), .. }) => {
                warn!(reason = %failure, "liveness check not run");
            }
            result => {
                monitor.observe(Observation::Liveness(result.map_err(Into::into))).await;
                if monitor.machine().awaits_liveness(clock::now()) {
                    pause = schedule.pause(clock::now(), probe.period);
                }
            }
        }

        sleep(pause).await;
    }
}
