//! The result of `resign`, as text or JSON.

use serde_json::json;

use super::successor::{End, holds_lock};
use crate::program::commands::observe::seconds;
use crate::program::commands::{CommandOutput, control};
use crate::program::config::{Output, ResignConfig};
use crate::program::http::{ControlAddress, Faults, ReplicaFault, Report};
use crate::program::output::exit::ExitCode;
use crate::program::output::lines::Lines;
use redleader_core::name::Identity;

/// The advice after a replica has won again. A suspect standby campaigns even later than one that has resigned.
const NAME_THE_SUCCESSOR: &str =
    "a standby goes last after a fault, which may be over by now: choose it with `redleader resign --to IDENTITY`";

/// Describes the end of the wait. `accepted` is the replica's answer to the request, and `held_lock` is false for a
/// standby.
pub(super) async fn describe(config: ResignConfig, accepted: String, held_lock: bool, end: End) -> CommandOutput {
    let ResignConfig { control, to, timeout, output, .. } = config;
    let (next, app_fault) = match &end {
        End::NewLeader { report, app_fault } => (Some(report), app_fault.as_ref()),
        End::NotAwaited | End::TimedOut(..) | End::Unreachable => (None, None),
    };

    let other_leads = next.is_some_and(|next| !next.leading && missed_successor(to.as_ref(), next).is_none());
    let is_done = other_leads && app_fault.is_none();
    let needs_successor = timeout.is_some_and(|timeout| !timeout.is_zero());
    let code = if needs_successor && !is_done { ExitCode::Degraded } else { ExitCode::Success };

    let needs_reason = !is_done && !matches!(end, End::NotAwaited);
    let Faults { replicas: failed, is_alone, .. } =
        if needs_reason { others(&control, next).await } else { Faults::default() };

    let mut sentences = vec![accepted];
    sentences.extend(end.sentence(to.as_ref(), &failed));
    sentences.extend(app_fault.map(|fault| format!("the leader does not serve yet: {fault}")));
    sentences.extend(failed.iter().map(|ReplicaFault { identity, fault }| format!("{identity}: {fault}")));
    if to.is_none() && next.is_some_and(|next| next.leading) && !is_alone {
        sentences.push(NAME_THE_SUCCESSOR.to_owned());
    }
    if output == Output::Text {
        return CommandOutput::result(code, Lines::from_iter(sentences));
    }

    let fields = json!({
        "handedOver": held_lock && other_leads,
        "holder": next.map(|next| &next.holder),
        "holderKind": next.map(|next| next.holder_kind),
        "token": next.map(|next| next.token),
        "appFault": app_fault,
        "standbyFaults": failed,
    });
    CommandOutput::answer(code, output, &sentences.join("; "), fields)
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
                "no successor after {} ({}): {} keeps the lock until any promised validity, its work and its \
                 --handover-delay have ended",
                seconds(*waited),
                last.reason,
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

/// Returns the faults of the replicas other than the leader, which explain why one of them does not lead.
async fn others(control: &ControlAddress, leader: Option<&Report>) -> Faults {
    let mut faults = control::faults(control).await;
    faults.replicas.retain(|it| leader.and_then(|leader| leader.holder.as_ref()) != Some(&it.identity));
    faults
}

/// Returns the requested successor if a different replica became the leader.
fn missed_successor<'a>(to: Option<&'a Identity>, next: &Report) -> Option<&'a Identity> {
    to.filter(|to| next.holder.as_deref() != Some(to.as_str()))
}
