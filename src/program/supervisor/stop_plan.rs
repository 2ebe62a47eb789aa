//! Computes from the deadline when a child gets its stop signal and when it is killed.

use std::fmt;
use std::time::Duration;

use crate::clock::Moment;
use redleader_core::timing::{Short, Timing};

/// The times at which a child is stopped and killed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct StopTimes {
    /// The time of the stop signal.
    pub stop_at: Moment,
    /// The time of SIGKILL for the child, its process group and all its descendants.
    pub kill_at: Moment,
}

/// The schedule from the stop signal to the deadline, by which every process must be dead.
///
/// After an involuntary step-down, only the grace period remains. CMD has the first half to exit on its own, and is
/// then killed. The second half is a reserve for an overloaded host, and `--on-stepped-down` may use half of that
/// reserve.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct StopPlan {
    grace: Duration,
    stop_timeout: Duration,
    hook_timeout: Duration,
    /// The timeout of `--on-elected`. A step-down stops that hook in place of CMD, so no other limit includes this one.
    elected_timeout: Duration,
    /// The shutdown time besides that of CMD and the hooks: for the proxy's drain, the lock release and the steps after
    /// it.
    rest: Duration,
}

impl StopPlan {
    /// Creates the plan for `timing`. `hook_timeout` defaults to half the grace period. `rest` is the shutdown time
    /// without CMD and hooks.
    #[must_use]
    pub(crate) fn new(timing: &Timing, hook_timeout: Option<Duration>, rest: Duration) -> Self {
        let hook_timeout = hook_timeout.unwrap_or(timing.grace() / 2);
        Self {
            grace: timing.grace(),
            stop_timeout: timing.stop_timeout(),
            hook_timeout,
            elected_timeout: hook_timeout,
            rest,
        }
    }

    /// Gives `--on-elected` at least this time.
    #[must_use]
    pub(crate) fn with_elected_timeout(self, timeout: Duration) -> Self {
        Self { elected_timeout: self.elected_timeout.max(timeout), ..self }
    }

    /// Returns the stop times of CMD.
    #[must_use]
    pub(crate) fn main(&self, deadline: Moment) -> StopTimes {
        StopTimes { stop_at: deadline - self.grace, kill_at: deadline - self.grace / 2 }
    }

    /// Returns the stop times of an `--on-elected` hook that started at `began`. They are never later than those of
    /// CMD.
    #[must_use]
    pub(crate) fn elected(&self, deadline: Moment, began: Moment) -> StopTimes {
        let StopTimes { stop_at, kill_at } = self.main(deadline);
        let limit = began + self.elected_timeout;
        StopTimes { stop_at: stop_at.min(limit), kill_at: kill_at.min(limit) }
    }

    /// Returns the stop times of an `--on-stepped-down` hook that started at `began`. CMD is dead by then, so the hook
    /// may use nearly all of the remaining time.
    #[must_use]
    pub(crate) fn stepped_down(&self, deadline: Moment, began: Moment) -> StopTimes {
        let end = (deadline - self.grace / 4).min(began + self.hook_timeout);
        StopTimes { stop_at: end, kill_at: end }
    }

    /// Returns the time by which the watchdog may miss a SIGKILL before it counts as hung.
    #[must_use]
    pub(crate) fn slack(&self) -> Duration {
        self.grace / 8
    }

    /// Returns the time within which the watchdog must acknowledge an order before it counts as hung. A false alarm
    /// kills CMD, so this allows for an overloaded host. The deadline is enforced independently of this timeout.
    #[must_use]
    pub(crate) fn order_timeout(&self) -> Duration {
        self.grace.max(Duration::from_secs(1))
    }

    /// Returns the same limit for a watchdog that has not reported yet. Three programs have to be loaded first, which
    /// takes far longer on an overloaded host.
    #[must_use]
    pub(crate) fn start_timeout(&self) -> Duration {
        self.order_timeout() * 10
    }

    /// Returns the time that CMD has to exit in a voluntary step-down, provided that extends keep succeeding.
    #[must_use]
    pub(crate) const fn stop_timeout(&self) -> Duration {
        self.stop_timeout
    }

    /// Returns the timeout of a hook.
    #[must_use]
    pub(crate) const fn hook_timeout(&self) -> Duration {
        self.hook_timeout
    }

    /// Returns the maximum time from SIGTERM to exit. The pod's `terminationGracePeriodSeconds` must exceed it.
    #[must_use]
    pub(crate) fn max_shutdown(&self) -> Duration {
        self.stop_timeout + self.slack() + self.hook_timeout + self.rest
    }
}

impl fmt::Display for StopPlan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { grace, stop_timeout, hook_timeout, elected_timeout, .. } = *self;
        let mut hooks = Short(hook_timeout).to_string();
        if elected_timeout != hook_timeout {
            hooks += &format!(", but --on-elected {}", Short(elected_timeout));
        }
        write!(
            f,
            "on loss: stop signal {} before the deadline, KILL {} before it; when asked to stop: KILL after {}; hooks: \
             at most {hooks}; from SIGTERM to the end at most {}",
            Short(grace),
            Short(grace / 2),
            Short(stop_timeout),
            Short(self.max_shutdown())
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use redleader_core::timing::TimingConfig;

    const fn ms(millis: u64) -> Duration {
        Duration::from_millis(millis)
    }

    fn plan(hook_timeout: Option<Duration>) -> StopPlan {
        StopPlan::new(&Timing::new(&TimingConfig::with_ttl(ms(8000))).unwrap(), hook_timeout, ms(2050))
    }

    #[test]
    fn everything_is_dead_before_the_deadline() {
        let deadline = Moment::from_micros(100_000_000);
        for hook_timeout in [None, Some(ms(1)), Some(ms(60_000))] {
            let plan = plan(hook_timeout);
            let main = plan.main(deadline);
            assert_eq!((deadline.since(main.stop_at), deadline.since(main.kill_at)), (ms(1000), ms(500)));
            assert!(main.kill_at + plan.slack() < deadline);
            for began in [main.stop_at - ms(5000), main.stop_at, main.kill_at, deadline] {
                let elected = plan.elected(deadline, began);
                assert!(elected.stop_at <= main.stop_at && elected.kill_at <= main.kill_at);
                let after = plan.stepped_down(deadline, began);
                assert!(after.kill_at + plan.slack() <= deadline, "{after:?}");
            }
        }
    }

    #[test]
    fn a_hook_is_killed_after_its_timeout() {
        let deadline = Moment::from_micros(100_000_000);
        let began = deadline - ms(6000);
        assert_eq!(plan(None).elected(deadline, began).kill_at, began + ms(500));
        assert_eq!(plan(Some(ms(2000))).elected(deadline, began).kill_at, began + ms(2000));
        assert_eq!(plan(Some(ms(2000))).stepped_down(deadline, deadline - ms(500)).kill_at, deadline - ms(250));
    }

    #[test]
    fn a_longer_timeout_for_the_first_hook_changes_no_other_limit() {
        let deadline = Moment::from_micros(100_000_000);
        let began = deadline - ms(6000);
        let longer = plan(None).with_elected_timeout(ms(60_000));
        assert_eq!(longer.elected(deadline, began), longer.main(deadline));
        assert_eq!(longer.stepped_down(deadline, began), plan(None).stepped_down(deadline, began));
        assert_eq!(longer.max_shutdown(), plan(None).max_shutdown());
    }

    #[test]
    fn all_times_are_logged_in_one_line() {
        assert_eq!(
            plan(None).to_string(),
            "on loss: stop signal 1s before the deadline, KILL 500ms before it; when asked to stop: KILL after 10s; \
             hooks: at most 500ms; from SIGTERM to the end at most 12.675s"
        );
    }
}
