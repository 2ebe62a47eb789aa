//! Checks a planned change to the list of Redis nodes (protocol rule 23). This module does no IO.

use std::collections::BTreeSet;
use std::time::Duration;

use serde::Serialize;

use crate::backend::redis::node::NodeSettings;
use crate::backend::redis::url::NodeUrl;
use crate::program::commands::doctor::finding::{Finding, Problem};
use redleader_core::timing::Short;

/// The difference between the current and the planned list.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(super) struct Change {
    /// True if replicas may use both lists at the same time.
    pub(super) safe: bool,
    added: Vec<String>,
    removed: Vec<String>,
    #[serde(skip)]
    pub(super) nodes: usize,
}

impl Change {
    pub(super) fn new(now: &[NodeSettings], next: &[NodeUrl]) -> Self {
        // Replicas compare nodes by `host:port/db`, as spelled in the URL.
        let now: BTreeSet<String> = now.iter().map(|node| node.url.fingerprint_source()).collect();
        let next: BTreeSet<String> = next.iter().map(NodeUrl::fingerprint_source).collect();
        let without = |a: &BTreeSet<String>, b: &BTreeSet<String>| a.difference(b).cloned().collect();
        let safe = now.symmetric_difference(&next).count() <= 1;
        Self { safe, added: without(&next, &now), removed: without(&now, &next), nodes: next.len() }
    }

    /// Returns a finding if the change is unsafe.
    pub(super) fn finding(&self, quarantine: Duration) -> Option<Finding> {
        if self.safe {
            return None;
        }
        let mut finding = Finding::of_all(Problem::Next, format!("--next differs by more than one node: it {self}"));
        let steps = match (&self.added[..], &self.removed[..]) {
            ([added], [removed]) => format!("add {added} in one rolling update, and remove {removed} in the next;"),
            _ => "add or remove one Redis node in each rolling update,".to_owned(),
        };
        finding.remedy = format!("{steps} or stop all replicas for {}", Short(quarantine));
        Some(finding)
    }
}

impl std::fmt::Display for Change {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let parts: Vec<String> = [("adds", &self.added), ("removes", &self.removed)]
            .into_iter()
            .filter(|(_, nodes)| !nodes.is_empty())
            .map(|(verb, nodes)| format!("{verb} {}", nodes.join(", ")))
            .collect();
        if parts.is_empty() { f.write_str("changes nothing") } else { f.write_str(&parts.join(" and ")) }
    }
}
