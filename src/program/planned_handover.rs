//! Lets the app's tasks finish their jobs before a handover that no failure has caused.
//!
//! The `plan` decides. The replica is an ordinary leader while it waits, and then steps down through the usual request,
//! so the election's safety depends on nothing here.

pub(crate) mod plan;

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tracing::{debug, info, warn};

use crate::clock::{self, Moment, millis};
use crate::driver::requests::Requests;
use crate::driver::watch::Watch;
use crate::program::kubernetes::StayReady;
use crate::replica::app_findings::SharedFindings;
use crate::util::backoff::sleep;
pub use plan::Limits;
use plan::{Announcement, Ending, Plan, Step};
use redleader_core::promise::PromiseId;
use redleader_core::reply::Token;
use redleader_core::request::Request;

/// The planned handovers of one replica. It is cheap to clone.
#[derive(Clone, Debug)]
pub struct PlannedHandover {
    plan: Arc<Mutex<Plan>>,
    watch: Watch,
    findings: SharedFindings,
    requests: Requests,
    /// Whoever sends the request of a planned step-down prepares this first.
    pub(crate) stay_ready: StayReady,
}

/// The start of a planned handover.
#[must_use]
pub(crate) enum Start {
    /// There is nothing to wait for, so the caller sends this request.
    Now(Request),
    /// The request is sent when the wait for the tasks has ended.
    AfterTasks,
}

impl PlannedHandover {
    /// Creates the state of a replica that has no task yet.
    #[must_use]
    pub fn new(limits: Limits, watch: Watch, findings: SharedFindings, requests: Requests) -> Self {
        Self {
            plan: Arc::new(Mutex::new(Plan::new(limits))),
            watch,
            findings,
            requests,
            stay_ready: StayReady::default(),
        }
    }

    // The tasks

    /// Makes a planned handover of the leadership `token` wait for a promise that ends at `until`.
    pub(crate) fn await_task(&self, token: Token, id: PromiseId, until: Moment) {
        self.plan().await_task(token, id, until, clock::now());
    }

    /// Lets a planned handover begin regardless of this promise.
    pub(crate) fn stop_awaiting(&self, token: Token, id: PromiseId) {
        let was_awaited = self.plan().stop_awaiting(token, id);
        if was_awaited {
            self.wake_readers();
        }
    }

    // The handover

    /// Begins a handover that ends with `request`. Must be called inside a tokio runtime.
    pub(crate) fn start(&self, request: Request) -> Start {
        if !self.announce() {
            return Start::Now(request);
        }

        self.plan().defer(request);
        Start::AfterTasks
    }

    /// Announces a handover, and returns true if it waits for tasks. Must be called inside a tokio runtime.
    pub(crate) fn announce(&self) -> bool {
        let Some(token) = self.watch.leading().map(|belief| belief.token) else { return false };
        let is_app_failing = self.findings.current().is_failing();
        let announcement = self.plan().announce(token, is_app_failing, clock::now());

        if let Announcement::First { at_most } = announcement {
            info!(token, at_most_ms = millis(at_most), "handover planned: waiting for the app's tasks");
            self.wake_readers();
            // The announcement cancels the tasks, so the step-down must follow even if the caller goes away.
            tokio::spawn(self.clone().wait_for_tasks());
        }
        announcement != Announcement::Needless
    }

    async fn wait_for_tasks(self) {
        let mut watch = self.watch.clone();
        let (ending, request) = loop {
            let leading = watch.leading().map(|belief| belief.token);
            let is_app_failing = self.findings.current().is_failing();
            let step = self.plan().advance(leading, is_app_failing, clock::now());

            match step {
                Step::Idle => return,
                Step::Proceed { ending, waited, request } => {
                    log(ending, waited);
                    break (ending, request);
                }
                // Each extend is a change too, so a suspension of the host cannot make this sleep last.
                Step::Wait { until } => tokio::select! {
                    () = sleep(until.since(clock::now())) => {}
                    () = self.findings.failure() => {}
                    is_running = watch.changed() => if !is_running { return },
                },
            }
        };

        match (&request, ending) {
            (None, _) => {}
            (Some(_), Ending::AppFailed) => self.stay_ready.before_step_down_after_failure().await,
            (Some(_), _) => self.stay_ready.before_planned_step_down().await,
        }

        // A shutdown sends its own request, and only has to be woken. An error means that the election has ended.
        let _ = self.requests.send(request.unwrap_or(Request::Check)).await;
    }

    /// Waits until no handover waits for tasks.
    pub(crate) async fn tasks_ended(&self) {
        let mut watch = self.watch.clone();
        while self.plan().is_waiting() && watch.changed().await {}
    }

    // The state, for reports and the gate

    /// Returns the longest remaining wait if the leadership `token` has announced a handover to its tasks.
    pub(crate) fn time_left(&self, token: Token, now: Moment) -> Option<Duration> {
        self.plan().time_left(token, now)
    }

    /// Returns true if a planned handover of the leadership `token` would wait for a task.
    pub(crate) fn has_tasks(&self, token: Token) -> bool {
        self.plan().has_tasks(token, clock::now())
    }

    /// Returns the time that the tasks have left for requests, or `None` unless the step-down of `token` is planned.
    pub(crate) fn unused_budget(&self, token: Token) -> Option<Duration> {
        self.plan().unused_budget(token)
    }

    /// Wakes every reader of the election, because the plan is part of its reports. Any request has that effect.
    fn wake_readers(&self) {
        if let Err(err) = self.requests.try_send(Request::Check) {
            debug!(reason = %err, "the planned handover waits for the next extend");
        }
    }

    fn plan(&self) -> MutexGuard<'_, Plan> {
        self.plan.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn log(ending: Ending, waited: Duration) {
    let elapsed_ms = millis(waited);
    let reason = match ending {
        Ending::TasksEnded => return info!(elapsed_ms, "no task is awaited any more"),
        Ending::TimedOut => "a task still runs at the end of --finish-timeout or --handover-budget",
        Ending::AppFailed => "the app does not serve",
        Ending::SteppedDown => "the leadership has ended for another cause",
    };
    warn!(elapsed_ms, reason, "handing over before the app's tasks have ended");
}
