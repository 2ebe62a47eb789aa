//! Watches the app, and makes its health a condition of leadership.
//!
//! `detect`, `leader_checks` and the health check below only observe. They report to the `monitor`, whose `machine`
//! decides what follows from a check. The checks run on the main thread instead of the election's thread, and each
//! has a timeout. A hung app or check therefore delays no extend.

pub(crate) mod assessment;
mod blocking;
pub(crate) mod cause;
mod check;
mod checker;
mod command;
pub(crate) mod container_probes;
mod detect;
pub(crate) mod detection;
mod failure;
mod http;
mod leader_checks;
pub(crate) mod machine;
mod monitor;
pub(crate) mod presence;
mod probe;
mod proxied_ports;
pub(crate) mod readiness;
mod schedule;
mod serving_checks;
mod settings;
mod sockets;
pub(crate) mod termination;
mod tls;

use std::sync::Arc;

use tokio::time::{MissedTickBehavior, interval};
use tracing::debug;

use cause::CheckFault;
pub(crate) use cause::{AFTER_EXIT, AFTER_RESTART};
pub(crate) use check::{Check, CheckError};
use checker::Checker;
pub(crate) use failure::Failure;
use machine::Observation;
pub(crate) use monitor::{AppMonitor, FailedApp};
pub use probe::Probe;
pub(crate) use probe::ProbeError;
pub(crate) use settings::{AppReady, CHECK_OF_COMMAND, ContainerProbes, WatchedApp};

/// Starts all checks that are configured. Must be called inside a tokio runtime.
pub(crate) fn start(monitor: &Arc<AppMonitor>, app: &WatchedApp, ready: Option<&AppReady>) {
    if let Some(ready) = ready.cloned() {
        let monitor = Arc::clone(monitor);
        tokio::spawn(async move { tokio::join!(keep_checking(&ready, &monitor), detect::watch(&ready, &monitor)) });
    }
    if app.has_command || !app.ports.is_empty() {
        tokio::spawn(leader_checks::run(app.clone(), Arc::clone(monitor)));
    }
}

/// Runs the check of `--app-ready` until the process exits.
async fn keep_checking(ready: &AppReady, monitor: &AppMonitor) {
    let Some(check) = ready.check.clone() else { return };
    let mut checker = Checker::new(check);
    let mut ticks = interval(ready.every);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);

    loop {
        ticks.tick().await;
        let result = checker.check_within(ready.every).await.map_err(|failed| {
            let is_timeout = matches!(failed.failure, Failure::Timeout(_));
            let fault = CheckFault::from(failed);
            if is_timeout {
                CheckFault { reason: "no answer within --app-ready-every".to_owned(), ..fault }
            } else {
                fault
            }
        });

        if let Err(fault) = &result {
            debug!(reason = fault.reason, "app check failed");
        }
        monitor.observe(Observation::Health(result)).await;
    }
}
