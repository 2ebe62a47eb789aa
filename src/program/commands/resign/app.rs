//! The wait for the next leader's app.

use std::time::Duration;

use super::successor::{End, MAX_PAUSE, MIN_PAUSE};
use crate::clock::{self, Moment};
use crate::program::commands::control::{self, Serving};
use crate::program::http::{ControlAddress, Report};
use crate::util::backoff::{Backoff, sleep};

/// The time for which a successor without the proxy must lead without a fault, because nothing else may show that its
/// CMD serves.
const PROBATION: Duration = Duration::from_secs(1);

/// The leaders whose app is waited for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Awaited {
    WithProxy,
    /// The exit code depends on the app.
    Any,
}

/// The state of the leader's app, as far as the local replica can find out.
enum App {
    Serving,
    /// CMD has no known fault, but may only just have started.
    Unproven,
    Faulty(String),
}

/// Waits until a leader's app serves, or until the deadline. The leader may change meanwhile, if its app fails.
pub(super) async fn wait(control: &ControlAddress, first: Report, deadline: Moment, awaited: Awaited) -> End {
    let began = clock::now();
    let mut leader = first;
    let mut led_since = began;
    let mut backoff = Backoff::new(MIN_PAUSE);

    loop {
        let mut app = match control::serving(control).await {
            Serving::Yes => App::Serving,
            Serving::No(fault) => App::Faulty(fault),
            Serving::Unknown if awaited == Awaited::Any => app_without_proxy(control, &leader).await,
            Serving::Unknown => return End::NewLeader { report: leader, app_fault: None },
        };

        // The answer is about the expected leader only if that one still leads afterwards.
        let Some(last) = control::report(control).await else { return End::Unreachable };
        let now = clock::now();
        if !is_same_leadership(&leader, &last) {
            led_since = now;
            app = App::Faulty("the leader has just changed".to_owned());
        }

        match app {
            _ if last.holder_kind.is_none() && now >= deadline => return End::TimedOut(last, now.since(began)),
            _ if last.holder_kind.is_none() => {}
            // The probation may outlast the deadline, because the result is not known before its end.
            App::Unproven if now.since(led_since) < PROBATION => {}
            App::Serving | App::Unproven => return End::NewLeader { report: last, app_fault: None },
            App::Faulty(fault) if now >= deadline => return End::NewLeader { report: last, app_fault: Some(fault) },
            App::Faulty(_) => {}
        }

        leader = last;
        sleep(backoff.pause(MAX_PAUSE)).await;
        // Ignore errors, because the replica checks the lock within half a TTL anyway.
        let _ = control::post(control, "/look").await;
    }
}

async fn app_without_proxy(control: &ControlAddress, leader: &Report) -> App {
    let faults = control::faults(control).await;
    match faults.replicas.into_iter().find(|it| leader.holder.as_ref() == Some(&it.identity)) {
        Some(own) => App::Faulty(own.fault.to_string()),
        None if faults.has_command => App::Unproven,
        None => App::Serving,
    }
}

fn is_same_leadership(earlier: &Report, later: &Report) -> bool {
    // A holder's token may become known later than its name.
    later.holder == earlier.holder && earlier.token.is_none_or(|token| later.token == Some(token))
}
