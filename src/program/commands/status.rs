//! `status`: shows the leader and the state of each node.

use std::io::{self, IsTerminal as _, Write as _};
use std::time::{Duration, SystemTime};

use serde::Serialize;

use crate::api_server::{LeaseLock, Origin};
use crate::clock;
use crate::program::commands::layout::{label, row, wrap};
use crate::program::commands::observe::{NodeState, Observation, seconds};
use crate::program::commands::query::LockReader;
use crate::program::commands::{CommandOutput, app_faults, control, plugin};
use crate::program::config::{Output, StatusConfig, Target};
use crate::program::http::report::{HolderKind, Node, Quorum, describe};
use crate::program::http::{ControlAddress, OwnWork, ReplicaFault};
use crate::program::output::exit::ExitCode;
use crate::program::output::lines::Lines;
use crate::replica::app_fault::AppFault;
use redleader_core::leadership::Vote;

/// Queries every node, and the local replica if there is one.
pub async fn status(config: StatusConfig) -> CommandOutput {
    show(config).await.unwrap_or_else(|error| CommandOutput::without_nodes(&error))
}

/// The refresh interval of `--watch`, short enough to follow an election with negligible load on the nodes.
const WATCH_EVERY: Duration = Duration::from_secs(1);

/// Builds the status page once, or with `--watch` prints it repeatedly until stdout is closed.
async fn show(config: StatusConfig) -> io::Result<CommandOutput> {
    let StatusConfig { target, control, output, watch, has_service, plugin_wait } = config;
    let lock = target.lock.clone();
    if let Some(lease) = &target.lease {
        plugin::wait(&lease.cluster, plugin_wait).await?;
    }
    let origin = target.lease.as_ref().map(LeaseLock::origin).transpose().map_err(io::Error::other)?;

    let mut reader = LockReader::start(target.clone())?;
    loop {
        let next = clock::now() + WATCH_EVERY;
        let (mut seen, replica) = tokio::join!(reader.observe(None), replica(control.as_ref(), lock.as_str()));
        add_local_quarantine(&mut seen, replica.as_ref());
        let apps = Apps::ask(&target, &seen, control.as_ref(), replica.as_ref(), has_service).await;
        let page = page(lock.as_str(), &seen, replica, &apps, origin.as_ref(), output);
        if !watch {
            return Ok(page);
        }

        let mut out = io::stdout();
        let clear = if output == Output::Text && out.is_terminal() { "\x1b[H\x1b[2J" } else { "" };
        let gap = if output == Output::Text && !out.is_terminal() { "\n" } else { "" };
        if write!(out, "{clear}{}{gap}", page.text).and_then(|()| out.flush()).is_err() {
            return Ok(CommandOutput { text: Lines::default(), ..page });
        }
        reader.pause(next).await;
    }
}

/// The state of the replicas' apps.
#[derive(Default)]
struct Apps {
    /// The reason why the leader's app does not serve.
    of_leader: Option<AppFault>,
    /// The faults of the other replicas, if they may explain why nothing serves.
    of_others: Vec<ReplicaFault>,
    /// The names of the leader's work that has stalled.
    stalled_work: Vec<String>,
}

impl Apps {
    async fn ask(
        target: &Target,
        seen: &Observation,
        control: Option<&ControlAddress>,
        local: Option<&serde_json::Value>,
        has_service: bool,
    ) -> Self {
        let Some(holder) = seen.holder() else {
            let of_others = app_faults::of_replicas(target, seen, control).await.replicas;
            return Self { of_others, ..Self::default() };
        };
        // A roll call involves every replica, which would be too much for each check of a healthy lock. A leader
        // without the proxy can therefore be asked only on its own host.
        let is_local = local.is_some_and(|report| report["identity"].as_str() == holder.owner.identity());
        let of_leader = match control {
            Some(control) if is_local && holder.owner.address().is_none() => control::own_fault(control).await,
            Some(_) | None => holder.app_fault(target.lock.as_str()).await,
        };
        let own_work = match control {
            Some(control) if local.is_some() => control::own_work(control).await,
            Some(_) | None => OwnWork::default(),
        };

        // The exceptions are an unreachable leader and named work, because `kubectl exec` may reach only a standby.
        if of_leader.is_none() && !has_service && (is_local || !own_work.is_named) {
            return Self { stalled_work: own_work.stalled, ..Self::default() };
        }

        let faults = app_faults::of_replicas(target, seen, control).await;
        let stalled_work = if is_local { own_work.stalled } else { faults.stalled_work };
        let mut of_others = faults.replicas;
        let listed = of_others.extract_if(.., |other| holder.owner.identity() == Some(&other.identity)).last();
        let of_leader = of_leader.or(listed.map(|leader| leader.fault));
        if of_leader.is_none() {
            of_others.clear();
        }
        Self { of_leader, of_others, stalled_work }
    }

    /// Returns true if the leader's app serves, or is starting and has not failed on any replica before.
    fn is_healthy(&self) -> bool {
        let Some(of_leader) = &self.of_leader else { return true };
        let has_any_failed = of_leader.failures > 0 || self.of_others.iter().any(|other| other.fault.failures > 0);
        of_leader.is_starting && !has_any_failed
    }
}

/// Returns the local replica's report, if there is a local replica for this lock.
async fn replica(control: Option<&ControlAddress>, lock: &str) -> Option<serde_json::Value> {
    control::leader(control?).await.ok().filter(|report| report["lock"] == lock)
}

/// Shows the local replica's wait for each node of an unheld lock. That replica may have seen a loss of data of which
/// the node has no record (protocol rules 9 and 21).
fn add_local_quarantine(seen: &mut Observation, replica: Option<&serde_json::Value>) {
    if seen.holder().is_some() {
        return;
    }

    let local = replica.and_then(|report| report["nodes"].as_array());
    for node in seen.nodes.iter_mut().filter(|node| matches!(node.vote, Vote::Free | Vote::Quarantined)) {
        let view = local.into_iter().flatten().find(|view| view["node"] == node.node.as_str());
        if let Some(ms @ 1..) = view.and_then(|view| view["quarantineMs"].as_u64()) {
            node.vote = Vote::Quarantined;
            node.left = node.left.max(Some(Duration::from_millis(ms)));
            seen.is_unused = false;
        }
    }
}

fn page(
    lock: &str,
    seen: &Observation,
    replica: Option<serde_json::Value>,
    apps: &Apps,
    origin: Option<&Origin>,
    output: Output,
) -> CommandOutput {
    let text = match output {
        Output::Text => {
            let mut text = text(lock, seen, replica.as_ref(), apps);
            origin.iter().for_each(|origin| label(&mut text, "server", &origin.to_string()));
            text
        }
        Output::Json => json(lock, seen, replica, apps, origin),
    };
    let is_healthy = seen.is_healthy() && apps.is_healthy();
    CommandOutput::result(if is_healthy { ExitCode::Success } else { ExitCode::Degraded }, text)
}

/// Returns the time of the holder's election: from its own report if it is the local replica, otherwise from its
/// fencing token.
fn since(seen: &Observation, replica: Option<&serde_json::Value>) -> Option<String> {
    let holder = seen.holder()?;
    let field = |name| replica.and_then(|replica| replica.get(name)).and_then(serde_json::Value::as_str);
    if field("identity").is_some() && field("identity") == holder.owner.identity() && field("since").is_some() {
        return field("since").map(str::to_owned);
    }
    let since = Duration::from_micros(seen.since_us()?);
    Some(humantime::format_rfc3339_millis(SystemTime::UNIX_EPOCH + since).to_string())
}

/// The width of the node name column.
const NAME_WIDTH: usize = 38;

fn text(lock: &str, seen: &Observation, replica: Option<&serde_json::Value>, apps: &Apps) -> Lines {
    let mut out = Lines::default();
    label(&mut out, "lock", lock);
    label(&mut out, "leader", &seen.summary());
    if let Some(since) = since(seen, replica) {
        label(&mut out, "since", &since);
    }

    if let Some(fault) = &apps.of_leader {
        label(&mut out, "app", &fault.to_string());
    }
    for ReplicaFault { identity, fault } in &apps.of_others {
        label(&mut out, "app", &format!("{identity}: {fault}"));
    }
    if !apps.stalled_work.is_empty() {
        label(&mut out, "stalled", &apps.stalled_work.join(", "));
    }

    if let Some(lease) = seen.lease() {
        let renewed =
            seen.holder().map(|held| format!(", renewed {} ago", seconds(lease.ttl.saturating_sub(held.left))));
        label(
            &mut out,
            "lease",
            &format!("{}{}", lease.node.trim_start_matches("lease "), renewed.unwrap_or_default()),
        );
    } else {
        label(&mut out, "quorum", &seen.answering());
    }

    if let Some(reason) = replica.and_then(|replica| replica.get("reason")).and_then(serde_json::Value::as_str) {
        let identity = replica.and_then(|replica| replica.get("identity")).and_then(serde_json::Value::as_str);
        label(&mut out, "local", &format!("{}: {reason}", identity.unwrap_or("?")));
    }

    if seen.lease().is_some() {
        return out;
    }
    out.push("");
    row(&mut out, "REDIS NODE", NAME_WIDTH, &format!("{:<12} {:>10} {:>10}", "VOTE", "LEFT", "LATENCY"));
    for node in &seen.nodes {
        line(&mut out, node);
        if node.vote == Vote::Free && seen.is_leader_new() {
            out.push("  the leader is new, and gets this vote with its next extend");
        } else if node.vote == Vote::Free && seen.holder().is_some() {
            out.push("  the leader lacks this vote: run `redleader doctor` in its pod or on its host");
        }
    }
    out
}

fn line(out: &mut Lines, node: &NodeState) {
    let has_time = matches!(node.vote, Vote::Held | Vote::Granted | Vote::Quarantined);
    let left = if has_time { node.left } else { None };
    let left = left.map_or_else(|| "-".to_owned(), seconds);
    let latency = node.latency.map_or_else(|| "-".to_owned(), |took| format!("{:.1} ms", took.as_secs_f64() * 1000.0));
    row(out, &node.node, NAME_WIDTH, &format!("{:<12} {left:>10} {latency:>10}", node.vote.as_str()));
    if let Some(owner) = &node.owner {
        wrap(out, "  ", "  ", &format!("holder: {}", owner.identity().unwrap_or("not redleader")));
    }
    if let Some(advice) = node.advice() {
        wrap(out, "  ", "  ", &advice);
    }
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct StatusReport<'a> {
    schema: u32,
    lock: &'a str,
    holder: Option<String>,
    holder_kind: Option<HolderKind>,
    token: Option<u64>,
    since: Option<String>,
    app_fault: Option<String>,
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    standby_faults: &'a [ReplicaFault],
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    stalled_work: &'a [String],
    quorum: Quorum,
    nodes: Vec<Node>,
    replica: Option<serde_json::Value>,
    #[serde(skip_serializing_if = "Option::is_none")]
    kubernetes: Option<&'a Origin>,
}

fn json(
    lock: &str,
    seen: &Observation,
    replica: Option<serde_json::Value>,
    apps: &Apps,
    origin: Option<&Origin>,
) -> Lines {
    let held = seen.holder();
    let (holder, holder_kind) = describe(held.as_ref().map(|held| &held.owner));
    let status = StatusReport {
        schema: 1,
        lock,
        holder,
        holder_kind,
        token: held.and_then(|held| held.token),
        since: since(seen, replica.as_ref()),
        app_fault: apps.of_leader.as_ref().map(ToString::to_string),
        standby_faults: &apps.of_others,
        stalled_work: &apps.stalled_work,
        quorum: seen.quorum_report(),
        nodes: seen.nodes.iter().map(node).collect(),
        replica,
        kubernetes: origin,
    };
    Lines::json(&status)
}

fn node(seen: &NodeState) -> Node {
    let left = |vote: Vote| if seen.vote == vote { clock::millis(seen.left.unwrap_or(Duration::ZERO)) } else { 0 };
    Node {
        node: seen.node.clone(),
        up: seen.latency.is_some(),
        vote: seen.vote.as_str().to_owned(),
        lease_ms: left(Vote::Held),
        quarantine_ms: left(Vote::Quarantined),
        latency_ms: seen.latency.map(|took| took.as_micros() as f64 / 1000.0),
        error: seen.error.or(seen.rejection).map(|kind| kind.as_str().to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::program::commands::observe::tests::observation;

    #[test]
    fn the_text_has_the_leader_and_the_state_of_each_node() {
        let mut seen = observation("a6200 q3100 x a! = n f10");
        seen.nodes[6].node = "redis-6.redis-headless.production.svc.cluster.local:6379".to_owned();
        let replica = serde_json::json!({"identity": "pod-b", "reason": "standby: the lock is free"});
        let found = text("job", &seen, Some(&replica), &Apps::default());
        assert!(found.starts_with("lock    job\nleader  "), "{found}");
        assert!(found.lines().all(|line| line.chars().count() <= 80), "{found}");
        for part in [
            "quorum  4 of 7 Redis nodes answer, 4 required\n",
            "local   pod-b: standby: the lock is free\n",
            "redis-0:6379                           held              6.2 s     0.4 ms\n  holder: pod-a\n",
            "redis-1:6379                           quarantined       3.1 s     0.4 ms\n  new to this lock",
            "redis-2:6379                           unknown               -          -\n  connect: refused",
            "\n  the lock's key has no expiry: find out what wrote it, and delete it by hand\n",
            "\n  same-node: two addresses lead to the same server: check --redis\n",
            "\n  newer-state: ",
        ] {
            assert!(found.contains(part), "{part:?} in\n{found}");
        }
    }

    #[test]
    fn the_json_always_has_every_field() {
        let seen = observation("a6200 a6100 x q500");
        let found: serde_json::Value = serde_json::from_str(&json("job", &seen, None, &Apps::default(), None)).unwrap();
        assert_eq!(
            found,
            serde_json::json!({
                "schema": 1, "lock": "job", "holder": null, "holderKind": null, "token": null,
                "since": null, "appFault": null,
                "quorum": {"required": 3, "reachable": 3},
                "nodes": [
                    {"node": "redis-0:6379", "up": true, "vote": "held", "leaseMs": 6200, "quarantineMs": 0,
                     "latencyMs": 0.412, "error": null},
                    {"node": "redis-1:6379", "up": true, "vote": "held", "leaseMs": 6100, "quarantineMs": 0,
                     "latencyMs": 0.412, "error": null},
                    {"node": "redis-2:6379", "up": false, "vote": "unknown", "leaseMs": 0, "quarantineMs": 0,
                     "latencyMs": null, "error": "connect"},
                    {"node": "redis-3:6379", "up": true, "vote": "quarantined", "leaseMs": 0, "quarantineMs": 500,
                     "latencyMs": 0.412, "error": null},
                ],
                "replica": null,
            })
        );
    }
}
