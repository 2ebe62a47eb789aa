//! `resign`: asks the local replica to step down, and waits until it reports the next leader. It then waits for
//! that leader's app, if the proxy or `--timeout` calls for that.

mod app;
mod outcome;
mod successor;

use std::time::Duration;

use self::app::Awaited;
use self::successor::{End, follow, holds_lock};
use crate::clock;
use crate::program::commands::{CommandOutput, control};
use crate::program::config::ResignConfig;

/// The wait for the successor's app, without `--timeout`: the default `--app-grace`.
const MAX_START: Duration = Duration::from_mins(1);

/// Asks the replica to step down, and exits with 0 if it accepts. The exit code depends on the successor only with
/// `--timeout`.
pub async fn resign(config: ResignConfig) -> CommandOutput {
    let ResignConfig { ref control, cooldown, ref to, timeout, .. } = config;
    let waits = timeout != Some(Duration::ZERO);
    let before = if waits { control::report(control).await } else { None };

    let time = cooldown.map(|time| format!("for={}ms", time.as_millis()));
    // An identity contains no characters that need escaping in a query string.
    let query = time.into_iter().chain(to.as_ref().map(|to| format!("to={to}"))).collect::<Vec<_>>().join("&");
    let accepted = match control::post(control, &format!("/resign?{query}")).await {
        Ok(accepted) => accepted,
        Err(error) => return error.into(),
    };

    let began = clock::now();
    let end = match &before {
        // A standby has no successor.
        Some(before) if !holds_lock(before) && timeout.is_none() => End::NotAwaited,
        Some(before) => follow(control, before, timeout).await,
        None if waits => End::Unreachable,
        None => End::NotAwaited,
    };

    let end = match end {
        End::NewLeader { report, .. } => {
            let deadline = timeout.map_or(clock::now() + MAX_START, |timeout| began + timeout);
            let awaited = if timeout.is_some() { Awaited::Any } else { Awaited::WithProxy };
            app::wait(control, report, deadline, awaited).await
        }
        End::NotAwaited | End::TimedOut(..) | End::Unreachable => end,
    };

    let held_lock = before.as_ref().is_some_and(holds_lock);
    outcome::describe(config, accepted, held_lock, end).await
}
