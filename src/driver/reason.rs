//! Describes a replica's state and its cause in one line. This is the body of `/readyz`, and `Elector::status`.

use super::watch::Watch;
use crate::clock::Moment;
use crate::replica::app_findings::AppFindings;
use redleader_core::backend_kind::BackendKind;
use redleader_core::leadership::Leadership;

/// The reason for a wait that exceeds the quarantine (protocol rule 21).
pub(super) const LONG_TTL_LOST: &str =
    "a lock with a longer TTL was deleted or lost, and its holder may still be working";

/// Returns the line for `leadership`, which is a snapshot of `watch` at `now`.
pub(crate) fn describe(watch: &Watch, leadership: &Leadership, now: Moment, app: &AppFindings) -> String {
    let belief = leadership.belief(now);
    let mut reason = leadership.reason(now);

    if belief.is_some_and(|belief| belief.stepping_down.is_some())
        && let Some(promise) = watch.awaited_promise(now)
    {
        return format!("{reason}; {promise}");
    }

    if belief.is_none() && leadership.holder(now).is_none() {
        reason = explain_vacancy(reason, watch, leadership, now);
    }

    let could_campaign = belief.is_none() && !leadership.draining;
    if could_campaign && let Some(stand_back) = watch.stand_back() {
        reason = format!("{reason}; {stand_back}");
    }

    if let Some(failure) = &app.checks.spared_failure {
        reason = format!("{reason}; {failure}");
    }

    match app.fault() {
        Some(fault) => format!("{reason}; {fault}"),
        None => reason,
    }
}

/// Amends the `reason` for a lock without a holder with the causes that a snapshot does not contain.
fn explain_vacancy(reason: String, watch: &Watch, leadership: &Leadership, now: Moment) -> String {
    if !leadership.draining
        && let Some(left) = leadership.quarantine_left(now)
        && watch.exceeds_quarantine(left)
    {
        let state = leadership.state(now).as_str();
        return format!("{state}: in quarantine for {:.1} s more: {LONG_TTL_LOST}", left.as_secs_f64());
    }

    // Only the server's message names the quota or policy that rejects writes, while reads still succeed.
    if leadership.backend() == BackendKind::Lease
        && let Some(error) = watch.last_error()
        && now.since(error.at) < leadership.quarantine
    {
        return format!("{reason}; last error: {}", error.message);
    }

    reason
}
