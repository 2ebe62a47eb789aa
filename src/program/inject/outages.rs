//! Describes what the install does in the three outages that a single pod also meets, and how to improve on it.

use super::budget::Budgets;
use super::report::Report;
use super::storage::Reach;
use crate::program::config::{Config, WorkloadKind};
use redleader_core::timing::Short;

/// Adds the lines that follow the summary's heading.
pub(super) fn describe(
    config: &Config,
    kind: WorkloadKind,
    reach: &Reach,
    budgets: &Budgets,
    replicas: u32,
    report: &mut Report,
) {
    report.outages = vec![
        format!("in an API server outage: {}", api_server_outage(config)),
        format!("in a drain (with --delete-emptydir-data): {}", drain(kind, reach, budgets, replicas)),
        format!("at the loss of a Kubernetes node: {}", node_loss(config, reach, replicas)),
    ];
    if kind == WorkloadKind::StatefulSet && *reach == Reach::AnyNode {
        report.warn(
            "the replicas can spread over Kubernetes nodes, but a StatefulSet replaces a pod on a lost one only after \
             fencing: use --kind deployment",
        );
    }
}

fn api_server_outage(config: &Config) -> String {
    if config.target.lease.is_none() {
        return "the app keeps running, because the lock is on Redis nodes".to_owned();
    }
    format!(
        "the app stops within {}, until the API server is back; to keep it running, stop any replicas first, and use \
         Redis nodes with --redis-secret NAME --env REDLEADER_REDIS=URLS",
        Short(config.target.timing.ttl())
    )
}

fn drain(kind: WorkloadKind, reach: &Reach, budgets: &Budgets, replicas: u32) -> String {
    match (reach, kind) {
        (Reach::AnyNode, _) if replicas == 1 => {
            "the app is down until its only pod has moved; --replicas 2 adds a standby".to_owned()
        }
        (Reach::AnyNode, _) => {
            let otherwise = match &budgets.needs_other_node {
                Some(name) => format!("the PodDisruptionBudget {name} blocks the drain until you delete the last pod"),
                None => "the app is down".to_owned(),
            };
            format!("a standby takes over if another Kubernetes node can run it; otherwise {otherwise}")
        }
        // https://github.com/kubernetes/kubernetes/issues/141354
        (Reach::OneNode(_), WorkloadKind::Deployment) => String::from(
            "the app is down until all replicas have moved, for up to five minutes longer than a single pod; \
             --kind statefulset avoids that delay",
        ),
        (Reach::OneNode(_), WorkloadKind::StatefulSet) => {
            "the app is down until all replicas have moved together".to_owned()
        }
        (Reach::Pinned(name), _) => format!("the app is down until you uncordon {name}, which the pod selects"),
    }
}

fn node_loss(config: &Config, reach: &Reach, replicas: u32) -> String {
    match reach {
        Reach::Pinned(name) => format!("the app is down until {name} is back, because all replicas are there"),
        Reach::OneNode(storage) => format!(
            "the app is down until you fence that node, because all replicas are there with {storage}; no flag avoids \
             that, but a ReadWriteMany claim does"
        ),
        Reach::AnyNode if replicas == 1 => {
            "the app is down until its only pod is replaced; --replicas 2 adds a standby".to_owned()
        }
        Reach::AnyNode => {
            let condition =
                if config.target.lease.is_none() { ", if a majority of the Redis nodes is left" } else { "" };
            format!("a standby on another one takes over after about {}{condition}", Short(config.target.timing.ttl()))
        }
    }
}
