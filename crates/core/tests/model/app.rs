//! The app of a candidate, which relies on promises and withdraws that of its task (protocol rule 27).

use std::time::Duration;

use redleader_core::Core;
use redleader_core::moment::Moment;
use redleader_core::promise::PromiseId;
use redleader_core::reply::Token;

/// The app keeps one ID in all leaderships, which is the hardest case.
pub const ID: PromiseId = PromiseId(1);
const CHECK_VALIDITY: Duration = Duration::from_millis(40);
const TASK_VALIDITY: Duration = Duration::from_millis(80);

/// All times are on the candidate's clock.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct App {
    check_until: Option<Moment>,
    task: Option<(Token, Moment)>,
    /// The token of the last withdrawal. It stays here, because it can arrive at any time, and again.
    pub withdrawal: Option<Token>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum AppStep {
    /// The app gets an ordinary promise.
    Check,
    /// The task starts, with a promise that it can withdraw.
    StartTask,
    /// The task ends, and sends its withdrawal.
    EndTask,
}

impl App {
    /// Returns true if the app relies on a promise.
    pub fn works(&self, now: Moment) -> bool {
        self.check_until.into_iter().chain(self.task.map(|(_, until)| until)).any(|until| now < until)
    }

    /// Returns the steps that are possible. A task ends only after the step-down, and so never uses its token again.
    pub fn steps(&self, core: &Core, now: Moment) -> &'static [AppStep] {
        match (core.leadership().is_leading(now), self.task) {
            (true, None) => &[AppStep::Check, AppStep::StartTask],
            (true, Some(_)) => &[AppStep::Check],
            (false, Some(_)) => &[AppStep::EndTask],
            (false, None) => &[],
        }
    }

    pub fn apply(&mut self, step: AppStep, core: &mut Core, now: Moment) {
        let mut promise = |limit: Duration, id: Option<PromiseId>| {
            let until = now + core.leadership().valid_for(now).min(limit);
            core.promise(until, id);
            (core.belief().expect("the candidate leads").token, until)
        };

        match step {
            AppStep::Check => self.check_until = Some(promise(CHECK_VALIDITY, None).1),
            AppStep::StartTask => self.task = Some(promise(TASK_VALIDITY, Some(ID))),
            AppStep::EndTask => self.withdrawal = self.task.take().map(|(token, _)| token),
        }
    }
}
