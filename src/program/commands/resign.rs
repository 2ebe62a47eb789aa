//! `resign`: asks the local replica to step down, and waits until it reports the next leader. It then waits for
//! that leader's app, if the proxy or `--timeout` calls for that.

use std::time::Duration;

use serde_json::json;

use crate::backoff::{Backoff, sleep};
use crate::clock::{self, Moment};
use crate::program::commands::control::Serving;
use crate::program::commands::observe::seconds;
use crate::program::commands::{CommandOutput, control};
use crate::program::config::{Output, ResignConfig};
use crate::program::http::{ControlAddress, ReplicaFault, Report};
use crate::program::output::exit::ExitCode;
use crate::program::output::lines::Lines;
use redleader_core::leadership::State;
use redleader_core::name::Identity;

/// The total wait without `--timeout`: the default `--stop-timeout` plus [`MAX_VACANCY`].
const LIMIT: Duration = Duration::from_secs(15);
/// The wait after the release, without `--timeout`. With the default TTL, every standby has checked the lock by then.
const MAX_VACANCY: Duration = Duration::from_secs(5);
/// The wait for the successor's app, without `--timeout`: the default `--app-grace`.
const MAX_START: Duration = Duration::from_mins(1);
/// The time for which a successor without the proxy must lead without a fault, because nothing shows that its CMD
/// serves.
const PROBATION: Duration = Duration::from_secs(1);
/// The initial backoff for polling the replica.
const MIN_PAUSE: Duration = Duration::from_millis(10);
const MAX_PAUSE: Duration = Duration::from_millis(100);

/// Asks the replica to step down, and exits with 0 if it accepts. The exit code depends on the successor only with
/// `--timeout`.
pub async fn resign(config: ResignConfig) -> CommandOutput {
    let ResignConfig { control, cooldown, to, timeout, output } = config;
    let waits = timeout != Some(Duration::ZERO);
    let before = if waits { control::report(&control).await } else { None };
    let time = cooldown.map(|time| format!("for={}ms", time.as_millis()));
    // An identity contains no characters that need escaping in a query string.
    let query = time.into_iter().chain(to.as_ref().map(|to| format!("to={to}"))).collect::<Vec<_>>().join("&");
    let accepted = match control::post(&control, &format!("/resign?{query}")).await {
        Ok(accepted) => accepted,
        Err(error) => return error.into(),
    };
    let began = clock::now();
    let end = match &before {
        // A standby has no successor.
        Some(before) if !holds_lock(before) && timeout.is_none() => End::NotAwaited,
        Some(before) => follow(&control, before, timeout).await,
        None if waits => End::Unreachable,
        None => End::NotAwaited,
    };
    let end = match end {
        End::NewLeader { report, .. } => {
            let deadline = timeout.map_or(clock::now() + MAX_START, |timeout| began + timeout);
            await_app(&control, report, deadline, timeout.is_some()).await
        }
        End::NotAwaited | End::TimedOut(..) | End::Unreachable => end,
    };
    let (next, app_fault) = match &end {
        End::NewLeader { report, app_fault } => (Some(report), app_fault.as_ref()),
        End::NotAwaited | End::TimedOut(..) | End::Unreachable => (None, None),
    };
    let handed_over = next.is_some_and(|next| !next.leading && missed_successor(to.as_ref(), next).is_none());
    let is_done = handed_over && app_fault.is_none();
    let code = if waits && timeout.is_some() && !is_done { ExitCode::Degraded } else { ExitCode::Success };
    let failed = if is_done || matches!(end, End::NotAwaited) { Vec::new() } else { others(&control, next).await };
    let mut sentences = vec![accepted];
    sentences.extend(end.sentence(to.as_ref(), &failed));
    sentences.extend(app_fault.map(|fault| format!("the leader does not serve yet: {fault}")));
    sentences.extend(failed.iter().map(|ReplicaFault { identity, fault }| format!("{identity}: {fault}")));
    if output == Output::Text {
        return CommandOutput::result(code, Lines::from_iter(sentences));
    }
    let fields = json!({
        "handedOver": handed_over,
        "holder": next.map(|next| &next.holder),
        "holderKind": next.map(|next| next.holder_kind),
        "token": next.map(|next| next.token),
        "appFault": app_fault,
        "standbyFaults": failed,
    });
    CommandOutput::answer(code, output, &sentences.join("; "), fields)
}

/// The outcome of waiting for a successor.
enum End {
    NotAwaited,
    /// The replica reports a new leadership, which may be its own.
    NewLeader {
        report: Report,
        app_fault: Option<String>,
    },
    /// The wait timed out after this duration.
    TimedOut(Report, Duration),
    /// The replica does not respond.
    Unreachable,
}

impl End {
    fn sentence(&self, to: Option<&Identity>, failed: &[ReplicaFault]) -> Option<String> {
        Some(match self {
            Self::NotAwaited => return None,
            Self::NewLeader { report: next, .. } => {
                let holder = next.holder.as_deref().unwrap_or("a client that is not redleader");
                let token = next.token.map(|token| format!(", token {token}")).unwrap_or_default();
                let remark = match missed_successor(to, next) {
                    Some(to) if failed.iter().any(|it| it.identity == to.as_str()) => format!("; {to} does not lead"),
                    None if next.leading && !failed.is_empty() => "; the same replica again".to_owned(),
                    Some(to) => format!("; {to} did not take the lock: is it running, healthy and not draining?"),
                    None if next.leading => "; the same replica again, since no other took the lock".to_owned(),
                    None => String::new(),
                };
                format!("leader: {holder}{token}{remark}")
            }
            Self::TimedOut(last, waited) if holds_lock(last) => format!(
                "no successor after {}: {} keeps the lock until its work has stopped and its --handover-delay is over",
                seconds(*waited),
                last.identity
            ),
            Self::TimedOut(last, waited) => format!(
                "no successor after {} ({}); `redleader drain --undo` lets it campaign again",
                seconds(*waited),
                last.reason
            ),
            Self::Unreachable => {
                "the replica has exited or does not answer: `redleader status` shows who leads".to_owned()
            }
        })
    }
}

async fn follow(control: &ControlAddress, before: &Report, timeout: Option<Duration>) -> End {
    let began = clock::now();
    let mut deadline = began + timeout.unwrap_or(LIMIT);
    let mut backoff = Backoff::new(MIN_PAUSE);
    loop {
        sleep(backoff.pause(MAX_PAUSE)).await;
        let Some(last) = control::report(control).await else { return End::Unreachable };
        // Until the release reaches the nodes, a lock check may still find the replica's own key.
        let is_other = last.holder_kind.is_some() && last.holder.as_ref() != Some(&last.identity);
        if is_other || last.leading && last.token != before.token {
            return End::NewLeader { report: last, app_fault: None };
        }
        let now = clock::now();
        if now >= deadline {
            return End::TimedOut(last, now.since(began));
        }
        if !holds_lock(&last) {
            if timeout.is_none() {
                deadline = deadline.min(now + MAX_VACANCY);
            }
            // Ignore errors: a 0.3.0 replica rejects this request, but checks the lock within half a TTL anyway.
            let _ = control::post(control, "/look").await;
        }
    }
}

/// Waits until a leader's app serves, or until the deadline. The leader may change meanwhile, if its app fails.
async fn await_app(control: &ControlAddress, first: Report, deadline: Moment, needs_proof: bool) -> End {
    let began = clock::now();
    let mut leader = first;
    let mut led_since = began;
    let mut backoff = Backoff::new(MIN_PAUSE);
    loop {
        let (mut app_fault, needs_probation) = match control::serving(control).await {
            Serving::Yes => (None, false),
            Serving::No(fault) => (Some(fault), false),
            Serving::Unknown if needs_proof => {
                let faults = control::faults(control).await;
                let own = faults.replicas.into_iter().find(|it| leader.holder.as_ref() == Some(&it.identity));
                (own.map(|own| own.fault), faults.has_command)
            }
            Serving::Unknown => return End::NewLeader { report: leader, app_fault: None },
        };
        // The answer is about the expected leader only if that one still leads afterwards.
        let Some(last) = control::report(control).await else { return End::Unreachable };
        let now = clock::now();
        let is_vacant = last.holder_kind.is_none();
        // A holder's token may become known later than its name.
        let is_same = last.holder == leader.holder && leader.token.is_none_or(|token| last.token == Some(token));
        if !is_same {
            led_since = now;
            app_fault = Some("the leader has just changed".to_owned());
        }
        // The probation may outlast the deadline, because the result is not known before its end.
        let is_on_probation = needs_probation && now.since(led_since) < PROBATION;
        let is_decided = if app_fault.is_none() { !is_on_probation } else { now >= deadline };
        if is_vacant && now >= deadline {
            return End::TimedOut(last, now.since(began));
        }
        if !is_vacant && is_decided {
            return End::NewLeader { report: last, app_fault };
        }
        leader = last;
        sleep(backoff.pause(MAX_PAUSE)).await;
        // Ignore errors, because the replica checks the lock within half a TTL anyway.
        let _ = control::post(control, "/look").await;
    }
}

/// Returns the faults of the replicas other than the leader, which explain why one of them does not lead.
async fn others(control: &ControlAddress, leader: Option<&Report>) -> Vec<ReplicaFault> {
    let mut faults = control::faults(control).await.replicas;
    faults.retain(|it| leader.and_then(|leader| leader.holder.as_ref()) != Some(&it.identity));
    faults
}

fn holds_lock(report: &Report) -> bool {
    report.leading || report.state == State::SteppingDown.as_str()
}

/// Returns the requested successor if a different replica became the leader.
fn missed_successor<'a>(to: Option<&'a Identity>, next: &Report) -> Option<&'a Identity> {
    to.filter(|to| next.holder.as_deref() != Some(to.as_str()))
}
