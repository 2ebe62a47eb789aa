//! The state machine that decides how long a planned handover waits for the app's tasks. It does no IO and reads no
//! clock.

use std::collections::HashMap;
use std::time::Duration;

use crate::clock::Moment;
use redleader_core::promise::PromiseId;
use redleader_core::reply::Token;
use redleader_core::request::Request;

/// The maximum number of awaited promises, which equals that of the withdrawable ones (protocol rule 27).
const MAX_TASKS: usize = 256;

/// The time limits of a planned handover.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Limits {
    /// The longest wait for the tasks.
    pub finish_timeout: Duration,
    /// The time that this wait and the overtime of requests that may write have together, if it is limited.
    pub budget: Option<Duration>,
}

impl Limits {
    /// Returns the longest wait for the tasks that the budget allows.
    pub(crate) fn longest_wait(self) -> Duration {
        self.finish_timeout.min(self.budget.unwrap_or(Duration::MAX))
    }
}

/// The planned handover of the latest leadership.
#[derive(Debug)]
pub(crate) struct Plan {
    limits: Limits,
    token: Token,
    /// The end of each promise that has asked for the wait.
    tasks: HashMap<PromiseId, Moment>,
    phase: Phase,
}

#[derive(Debug)]
enum Phase {
    Unplanned,
    /// The handover is announced, and `request` follows the wait.
    Waiting {
        since: Moment,
        request: Option<Request>,
    },
    /// The step-down is under way. `waited` is `None` if there was no task to announce it to.
    Proceeding {
        ending: Ending,
        waited: Option<Duration>,
    },
}

/// The result of announcing a handover.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Announcement {
    /// The step-down can begin at once.
    Needless,
    /// A wait begins.
    First { at_most: Duration },
    /// An earlier announcement still waits.
    Repeated,
}

/// The next step of a wait.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Step {
    /// No handover waits.
    Idle,
    /// The wait lasts until this time, unless an input changes that.
    Wait { until: Moment },
    /// The wait has just ended, and the caller sends the request.
    Proceed { ending: Ending, waited: Duration, request: Option<Request> },
}

/// The reason why a wait ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Ending {
    /// Each promise was withdrawn, has run out, or was renewed without asking for the wait.
    TasksEnded,
    TimedOut,
    AppFailed,
    /// A failure has begun a step-down of its own.
    SteppedDown,
}

impl Plan {
    pub(crate) fn new(limits: Limits) -> Self {
        Self { limits, token: 0, tasks: HashMap::new(), phase: Phase::Unplanned }
    }

    /// Records a promise of the leadership `token` for which a handover waits.
    pub(crate) fn await_task(&mut self, token: Token, id: PromiseId, until: Moment, now: Moment) {
        if !self.follow(token) {
            return;
        }

        self.tasks.retain(|_, until| now < *until);
        if self.tasks.len() < MAX_TASKS || self.tasks.contains_key(&id) {
            let end = self.tasks.entry(id).or_insert(until);
            *end = until.max(*end);
        }
    }

    /// Forgets a promise. Returns true if a handover was waiting for it.
    pub(crate) fn stop_awaiting(&mut self, token: Token, id: PromiseId) -> bool {
        token == self.token && self.tasks.remove(&id).is_some() && self.is_waiting()
    }

    /// Plans the handover of the leadership `token`. A repetition neither prolongs the wait nor begins another.
    pub(crate) fn announce(&mut self, token: Token, is_app_failing: bool, now: Moment) -> Announcement {
        if !self.follow(token) {
            return Announcement::Needless;
        }

        match self.phase {
            Phase::Waiting { .. } => Announcement::Repeated,
            Phase::Proceeding { waited: Some(_), .. } => Announcement::Needless,
            _ if self.has_tasks(token, now) && !is_app_failing => {
                self.phase = Phase::Waiting { since: now, request: None };
                Announcement::First { at_most: self.limits.longest_wait() }
            }
            Phase::Unplanned | Phase::Proceeding { waited: None, .. } => {
                let ending = if is_app_failing { Ending::AppFailed } else { Ending::TasksEnded };
                self.phase = Phase::Proceeding { ending, waited: None };
                Announcement::Needless
            }
        }
    }

    /// Sets the request that follows the wait. It replaces that of an earlier announcement.
    pub(crate) fn defer(&mut self, latest: Request) {
        if let Phase::Waiting { request, .. } = &mut self.phase {
            *request = Some(latest);
        }
    }

    /// Continues a wait. `leading` is the replica's leadership, unless that has begun to end.
    pub(crate) fn advance(&mut self, leading: Option<Token>, is_app_failing: bool, now: Moment) -> Step {
        let Phase::Waiting { since, .. } = self.phase else { return Step::Idle };
        let deadline = self.deadline(since);
        let tasks_end = self.tasks.values().copied().max().unwrap_or(now);

        let ending = if leading != Some(self.token) {
            Ending::SteppedDown
        } else if is_app_failing {
            // Nothing else makes a draining leader step down for its app, and clients would wait as long as the tasks.
            Ending::AppFailed
        } else if tasks_end <= now {
            Ending::TasksEnded
        } else if deadline <= now {
            Ending::TimedOut
        } else {
            return Step::Wait { until: tasks_end.min(deadline) };
        };

        let waited = now.since(since);
        let request = match std::mem::replace(&mut self.phase, Phase::Proceeding { ending, waited: Some(waited) }) {
            Phase::Waiting { request, .. } => request,
            Phase::Unplanned | Phase::Proceeding { .. } => None,
        };
        Step::Proceed { ending, waited, request }
    }

    pub(crate) const fn is_waiting(&self) -> bool {
        matches!(self.phase, Phase::Waiting { .. })
    }

    /// Returns true if a handover of the leadership `token` would wait for a task.
    pub(crate) fn has_tasks(&self, token: Token, now: Moment) -> bool {
        token == self.token && !self.limits.longest_wait().is_zero() && self.tasks.values().any(|until| now < *until)
    }

    /// Returns the longest remaining wait if the leadership `token` has announced a handover. It stays announced after
    /// the wait, or the tasks would start again until the step-down begins.
    pub(crate) fn time_left(&self, token: Token, now: Moment) -> Option<Duration> {
        if token != self.token {
            return None;
        }

        match self.phase {
            Phase::Waiting { since, .. } => Some(self.deadline(since).since(now)),
            Phase::Proceeding { waited: Some(_), .. } => Some(Duration::ZERO),
            Phase::Unplanned | Phase::Proceeding { waited: None, .. } => None,
        }
    }

    /// Returns the part of the budget that the wait has left, or `None` unless the step-down of `token` is planned.
    pub(crate) fn unused_budget(&self, token: Token) -> Option<Duration> {
        let Phase::Proceeding { ending: Ending::TasksEnded | Ending::TimedOut, waited } = self.phase else {
            return None;
        };
        let budget = self.limits.budget.unwrap_or(Duration::MAX);
        (token == self.token).then(|| budget.saturating_sub(waited.unwrap_or_default()))
    }

    /// Forgets an earlier leadership. Returns false if `token` is itself an earlier one.
    fn follow(&mut self, token: Token) -> bool {
        if token > self.token {
            *self = Self { token, ..Self::new(self.limits) };
        }
        token == self.token
    }

    fn deadline(&self, since: Moment) -> Moment {
        since + self.limits.longest_wait()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TOKEN: Token = 7;
    const TASK: PromiseId = PromiseId(1);
    const OTHER_TASK: PromiseId = PromiseId(2);

    const fn secs(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    fn at(second: u64) -> Moment {
        Moment::default() + secs(second)
    }

    /// Returns a plan that has announced a handover at second 0, to a task whose promise ends at second 4.
    fn waiting(budget: Option<Duration>) -> Plan {
        let mut plan = Plan::new(Limits { finish_timeout: secs(30), budget });
        plan.await_task(TOKEN, TASK, at(4), at(0));
        assert!(matches!(plan.announce(TOKEN, false, at(0)), Announcement::First { .. }));
        plan.defer(Request::Yield { to: None });
        plan
    }

    fn ending(step: Step) -> Option<Ending> {
        if let Step::Proceed { ending, .. } = step { Some(ending) } else { None }
    }

    #[test]
    fn without_a_running_task_nothing_is_announced_but_the_step_down_is_planned() {
        let limits = Limits { finish_timeout: secs(30), budget: None };
        for (limits, token, until) in [(limits, TOKEN, 1), (limits, TOKEN - 1, 4), (Limits::default(), TOKEN, 4)] {
            let mut plan = Plan::new(limits);
            plan.await_task(token, TASK, at(until), at(0));

            assert_eq!(plan.announce(TOKEN, false, at(1)), Announcement::Needless);
            assert_eq!(plan.time_left(TOKEN, at(1)), None);
            assert_eq!(plan.unused_budget(TOKEN), Some(Duration::MAX));
        }
    }

    #[test]
    fn the_wait_ends_with_the_last_task_and_its_request_is_sent_once() {
        let mut plan = waiting(None);
        plan.await_task(TOKEN, OTHER_TASK, at(5), at(1));

        assert!(plan.stop_awaiting(TOKEN, OTHER_TASK));
        assert!(!plan.stop_awaiting(TOKEN - 1, TASK), "a late withdrawal of an earlier leadership");
        assert_eq!(plan.advance(Some(TOKEN), false, at(2)), Step::Wait { until: at(4) });

        assert!(plan.stop_awaiting(TOKEN, TASK));
        let request = Some(Request::Yield { to: None });
        let proceed = Step::Proceed { ending: Ending::TasksEnded, waited: secs(3), request };
        assert_eq!(plan.advance(Some(TOKEN), false, at(3)), proceed);
        assert_eq!(plan.advance(Some(TOKEN), false, at(3)), Step::Idle);
        assert_eq!(plan.time_left(TOKEN, at(3)), Some(Duration::ZERO));
        assert_eq!(plan.time_left(TOKEN + 1, at(3)), None);
    }

    #[test]
    fn a_promise_that_runs_out_ends_the_wait() {
        assert_eq!(ending(waiting(None).advance(Some(TOKEN), false, at(4))), Some(Ending::TasksEnded));
    }

    #[test]
    fn neither_a_renewal_nor_another_announcement_moves_the_deadline() {
        let mut plan = waiting(None);
        plan.await_task(TOKEN, TASK, at(33), at(29));

        assert_eq!(plan.announce(TOKEN, false, at(29)), Announcement::Repeated);
        assert_eq!(plan.advance(Some(TOKEN), false, at(29)), Step::Wait { until: at(30) });
        assert_eq!(ending(plan.advance(Some(TOKEN), false, at(30))), Some(Ending::TimedOut));
        assert_eq!(plan.announce(TOKEN, false, at(30)), Announcement::Needless);
    }

    #[test]
    fn a_failure_ends_the_wait_and_leaves_the_step_down_unplanned() {
        for (leading, is_app_failing, expected) in
            [(Some(TOKEN), true, Ending::AppFailed), (None, false, Ending::SteppedDown)]
        {
            let mut plan = waiting(None);
            assert_eq!(ending(plan.advance(leading, is_app_failing, at(1))), Some(expected));
            assert_eq!(plan.unused_budget(TOKEN), None);
        }
    }

    #[test]
    fn the_tasks_of_a_failing_app_are_not_awaited() {
        let mut plan = Plan::new(Limits { finish_timeout: secs(30), budget: None });
        plan.await_task(TOKEN, TASK, at(4), at(0));

        assert_eq!(plan.announce(TOKEN, true, at(0)), Announcement::Needless);
        assert_eq!(plan.unused_budget(TOKEN), None);
    }

    #[test]
    fn the_tasks_come_first_in_the_budget() {
        for (ends_at, expected, unused) in [(15, Ending::TasksEnded, 6), (25, Ending::TimedOut, 0)] {
            let mut plan = waiting(Some(secs(21)));
            plan.await_task(TOKEN, TASK, at(ends_at), at(0));

            let Step::Wait { until } = plan.advance(Some(TOKEN), false, at(0)) else { panic!("no wait") };
            assert_eq!(ending(plan.advance(Some(TOKEN), false, until)), Some(expected));
            assert_eq!(plan.unused_budget(TOKEN), Some(secs(unused)));
        }
    }

    #[test]
    fn the_number_of_tasks_is_limited_until_their_promises_run_out() {
        let mut plan = waiting(None);
        for id in 0..1000 {
            plan.await_task(TOKEN, PromiseId(id), at(4), at(0));
        }
        assert_eq!(plan.tasks.len(), MAX_TASKS);

        plan.await_task(TOKEN, PromiseId(1000), at(8), at(4));
        assert_eq!(plan.tasks.len(), 1);
    }
}
