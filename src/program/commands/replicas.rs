//! `replicas`: lists the replicas of a lock, as they describe themselves.

use std::time::Duration;

use serde_json::json;

use crate::api_server::LeaseLock;
use crate::backend::redis::error::Failure;
use crate::backend::redis::node::subscription::callee::Callee;
use crate::backend::redis::node::subscription::listing::{Listing, list};
use crate::program::commands::CommandOutput;
use crate::program::commands::layout::{count, table, wrap};
use crate::program::config::{Output, ReplicasConfig};
use crate::program::output::exit::ExitCode;
use crate::program::output::lines::Lines;
use crate::replica::replica_info::{Reachability, ReplicaInfo};
use crate::util::random;
use redleader_core::name::LockName;
use redleader_core::reply::Kind;

const COLUMNS: [&str; 7] = ["IDENTITY", "ROLE", "PRIORITY", "ZONE", "VERSION", "UPTIME", "NOT CAMPAIGNING"];

/// Asks the replicas through the Redis nodes, and exits with 0 if at least one node delivered the request.
pub async fn replicas(config: ReplicasConfig) -> CommandOutput {
    let ReplicasConfig { target, output } = config;
    if let Some(lease) = &target.lease {
        return CommandOutput::error(ExitCode::Refused, on_lease(lease));
    }
    let nodes = Vec::from_iter(target.nodes.iter().map(Callee::by_name));
    let mut listing = match random::number() {
        Ok(number) => list(&target.lock, &nodes, number).await,
        Err(error) => return CommandOutput::without_nodes(&error),
    };
    listing.replicas.sort_by_key(|replica| (replica.role == "standby", replica.identity.clone()));
    let was_asked = listing.failures.len() < target.nodes.len();
    let code = if was_asked { ExitCode::Success } else { ExitCode::Degraded };
    match output {
        Output::Text => CommandOutput::result(code, text(&target.lock, &listing, was_asked)),
        Output::Json => CommandOutput::result(code, json(&target.lock, &listing, was_asked)),
    }
}

fn on_lease(lease: &LeaseLock) -> Lines {
    let command = format!("kubectl get pods -n {}", lease.namespace);
    Lines::from_iter([
        "a Lease records only its holder, so list the workload's pods instead:".to_owned(),
        format!("  {command} -l app.kubernetes.io/instance=RELEASE -L redleader.dev/role -o wide"),
        "RELEASE is the name of the Helm release; without Helm, use the labels of your pods".to_owned(),
    ])
}

fn text(lock: &LockName, listing: &Listing, was_asked: bool) -> Lines {
    let Listing { replicas, unanswered, failures } = listing;
    let mut out = Lines::default();
    if !replicas.is_empty() {
        table(&mut out, COLUMNS, replicas.iter().map(row));
        out.push("");
    }

    if was_asked {
        let answered = count(replicas.len(), "replica");
        let ready = count(replicas.iter().filter(|replica| replica.can_take_over()).count(), "standby");
        out.push(format_args!("{lock}: {answered} answered; {ready} can take over"));
    } else {
        out.push(format_args!("{lock}: the replicas are unknown, because no Redis node could be asked"));
    }

    for replica in replicas {
        if let Some(revision) = &replica.revision {
            let readiness = if replica.ready { "ready" } else { "not ready" };
            out.push(format_args!("{}: revision {revision}, {readiness}", replica.identity));
        }
        for finding in findings(replica) {
            wrap(&mut out, "", "  ", &format!("{}: {finding}", replica.identity));
        }
    }

    if *unanswered > 0 {
        let causes = "a stalled process or a missing ACL permission +publish";
        let silent = count(*unanswered, "other replica");
        wrap(&mut out, "", "  ", &format!("{silent} did not answer, because of {causes}"));
    }
    for (node, failure) in failures {
        wrap(&mut out, "", "  ", &format!("{node}: {}", explain(lock, failure)));
    }
    out
}

/// Describes why a replica does not serve, or might not as the leader.
fn findings(replica: &ReplicaInfo) -> Vec<String> {
    let Reachability { unfit, suspect_for_ms, blocks_rollout, .. } = &replica.reachability;
    let findings = [
        unfit.as_ref().map(|reason| format!("unfit, because {reason}")),
        suspect_for_ms.map(|ms| format!("suspect, because it was an unreachable leader {} s ago", ms / 1000)),
        blocks_rollout.then(|| "rollouts skip its revision, until its pod is in the Service or deleted".to_owned()),
        replica.app_fault.as_ref().map(ToString::to_string),
    ];
    let mut findings = Vec::from_iter(findings.into_iter().flatten());

    if let Some(reason) = &replica.unready
        && !findings.iter().any(|finding| finding.contains(reason))
    {
        findings.insert(0, format!("not ready, because {reason}"));
    }
    findings
}

fn row(replica: &ReplicaInfo) -> [String; 7] {
    let ReplicaInfo { identity, role, priority, zone, version, uptime_ms, not_campaigning, .. } = replica.clone();
    // Two units are enough, as in kubectl's column AGE.
    let uptime = humantime::format_duration(Duration::from_secs(uptime_ms / 1000)).to_string();
    let uptime = uptime.split(' ').take(2).collect();
    let or_dash = |text: Option<String>| text.unwrap_or_else(|| "-".to_owned());
    [identity, role, priority, or_dash(zone), version, uptime, or_dash(not_campaigning)]
}

fn explain(lock: &LockName, failure: &Failure) -> String {
    let Failure { kind, text } = failure;
    if kind.general() == Kind::Noperm {
        format!("{text}; this command needs the ACL permissions +publish +subscribe &{}", lock.channel())
    } else if kind.general() == Kind::Unsupported {
        text.clone()
    } else {
        format!("{} ({})", kind.as_str(), kind.advice())
    }
}

fn json(lock: &LockName, listing: &Listing, was_asked: bool) -> Lines {
    let error = |(node, failure): &(String, Failure)| {
        let message = explain(lock, failure);
        json!({"node": node, "error": failure.kind.as_str(), "message": message})
    };
    Lines::json(&json!({
        "schema": 1,
        "lock": lock.as_str(),
        "replicas": was_asked.then_some(&listing.replicas),
        "unanswered": listing.unanswered,
        "nodeErrors": listing.failures.iter().map(error).collect::<Vec<_>>(),
    }))
}
