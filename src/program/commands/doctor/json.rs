//! Formats the `doctor` report as one JSON object.

use serde::Serialize;

use crate::api_server::Origin;
use crate::clock;
use crate::program::commands::doctor::change::Change;
use crate::program::commands::doctor::examine::ExaminedNode;
use crate::program::commands::doctor::finding::{Finding, Severity};
use crate::program::commands::doctor::report::{Report, server};
use crate::program::output::lines::Lines;

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct JsonReport<'a> {
    schema: u32,
    lock: &'a str,
    well: bool,
    refused: bool,
    /// The reason why there is no leader, or null if there is one.
    reason: Option<String>,
    quorum: Quorum,
    timing: JsonTiming,
    measured_ms: u64,
    next: Option<&'a Change>,
    nodes: Vec<Node<'a>>,
    findings: &'a [Finding],
    #[serde(skip_serializing_if = "Option::is_none")]
    kubernetes: Option<&'a Origin>,
}

#[derive(Serialize)]
struct Quorum {
    required: usize,
    nodes: usize,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct JsonTiming {
    ttl_ms: u64,
    clock_margin_percent: f64,
    lease_ms: u64,
    renew_every_ms: u64,
    node_timeout_ms: u64,
    grace_ms: u64,
    quarantine_ms: u64,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Node<'a> {
    node: &'a str,
    up: bool,
    server: Option<String>,
    user: Option<&'a str>,
    latency_ms: Option<f64>,
    clock_offset_ms: Option<f64>,
    clock_offset_error_ms: Option<f64>,
    clock_rate_percent: Option<f64>,
    clock_rate_error_percent: Option<f64>,
    clock_step_ms: Option<f64>,
}

pub(super) fn json(report: &Report<'_>) -> Lines {
    let timing = &report.target.timing;
    let json = JsonReport {
        schema: 1,
        lock: report.target.lock.as_str(),
        well: report.findings.is_empty(),
        refused: report.findings.iter().any(|finding| finding.severity == Severity::Refused),
        reason: report.seen.holder().is_none().then(|| report.seen.no_leader().to_string()),
        quorum: Quorum { required: report.seen.quorum(), nodes: report.seen.nodes.len() },
        timing: JsonTiming {
            ttl_ms: clock::millis(timing.ttl()),
            clock_margin_percent: f64::from(timing.margin_permille()) / 10.0,
            lease_ms: clock::millis(timing.validity()),
            renew_every_ms: clock::millis(timing.extend_every()),
            node_timeout_ms: clock::millis(timing.node_timeout()),
            grace_ms: clock::millis(timing.grace()),
            quarantine_ms: clock::millis(timing.quarantine()),
        },
        kubernetes: report.origin.as_ref(),
        measured_ms: clock::millis(report.measured),
        next: report.change.as_ref(),
        nodes: report.nodes.iter().map(node).collect(),
        findings: &report.findings,
    };
    Lines::json(&json)
}

fn node(node: &ExaminedNode) -> Node<'_> {
    let facts = node.facts.as_ref().ok();
    let clock = node.clock;
    Node {
        node: &node.name,
        up: facts.is_some(),
        server: node.info().and_then(server),
        user: facts.map(|facts| facts.user.as_str()),
        latency_ms: clock.map(|clock| clock.round_trip as f64 / 1000.0),
        clock_offset_ms: clock.map(|clock| clock.offset_from_others as f64 / 1000.0),
        clock_offset_error_ms: clock.map(|clock| clock.offset_error() as f64 / 1000.0),
        clock_rate_percent: clock.and_then(|clock| clock.rate).map(|(rate, _)| rate as f64 / 10_000.0),
        clock_rate_error_percent: clock.and_then(|clock| clock.rate).map(|(_, error)| error as f64 / 10_000.0),
        clock_step_ms: clock.filter(|clock| clock.stepped != 0).map(|clock| clock.stepped as f64 / 1000.0),
    }
}
