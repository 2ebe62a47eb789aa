//! Formats the `doctor` report as text for a terminal.

use crate::program::commands::doctor::examine::ExaminedNode;
use crate::program::commands::doctor::finding::{Finding, Problem, Severity};
use crate::program::commands::doctor::report::{Report, server};
use crate::program::commands::doctor::units::{millis, signed_percent, signed_seconds};
use crate::program::commands::layout::{WIDTH, count, label, row, wrap};
use crate::program::output::lines::Lines;
use redleader_core::timing::{Percent, Short, Timing};

/// The width of the node name column.
const NAME_WIDTH: usize = 29;

pub(super) fn text(report: &Report<'_>) -> Lines {
    let mut out = Lines::default();
    label(&mut out, "lock", report.target.lock.as_str());
    if let Some(origin) = &report.origin {
        label(&mut out, "server", &origin.to_string());
    }

    let nodes = report.nodes.len();
    let required = report.seen.quorum();
    let voters = report.seen.voters();
    let spare = match voters.checked_sub(required) {
        None => "no quorum".to_owned(),
        Some(0) => "none of them may fail".to_owned(),
        Some(spare) => format!("{spare} may fail"),
    };
    let votes = format!("{voters} of {nodes} Redis nodes can vote, {required} required; {spare}");
    label(&mut out, "quorum", &if nodes == 0 { report.seen.answering() } else { votes });
    label(&mut out, "leader", &report.seen.holder().map_or_else(|| report.seen.summary(), |holder| holder.title()));

    for (name, line) in timing(&report.target.timing) {
        label(&mut out, name, &line);
    }
    if let Some(change) = &report.change {
        let verdict = if change.safe { "safe in one rolling update" } else { "not safe" };
        label(&mut out, "next", &format!("{change}; {} in total: {verdict}", count(change.nodes, "Redis node")));
    }

    out.push("");
    if nodes > 0 {
        table(&mut out, report);
    }
    for finding in &report.findings {
        add_finding(&mut out, finding, nodes);
    }

    out.push(verdict(report));
    out
}

fn table(out: &mut Lines, report: &Report<'_>) {
    let heads = format!("{:<14} {:>9} {:>11} {:>11}", "SERVER", "LATENCY", "CLOCK", "RATE");
    row(out, "REDIS NODE", NAME_WIDTH, &heads);
    for node in &report.nodes {
        line(out, node);
    }
    if report.seen.voters() > 0 && report.nodes.iter().all(|node| node.clock.is_none_or(|clock| clock.rate.is_none())) {
        wrap(out, "", "", "Clock rates were not measured: use a longer --for.");
    }
    out.push("");
}

fn verdict(report: &Report<'_>) -> String {
    let (errors, warnings): (Vec<_>, Vec<_>) =
        report.findings.iter().partition(|finding| finding.severity == Severity::Refused);
    let warned = count(warnings.len(), "warning");
    let both = format!("{}, {warned}", count(errors.len(), "error"));
    if report.seen.voters() < report.seen.quorum() {
        format!("Not usable: {both}. No leader can be elected.")
    } else if errors.iter().any(|error| !error.problem.prevents_vote()) {
        format!("Not usable: {both}.")
    } else if !errors.is_empty() {
        format!("Needs repair: {both}. A quorum is left, so the election works.")
    } else if warnings.iter().any(|warning| matches!(warning.problem, Problem::App | Problem::ProxiedApp)) {
        format!("Needs repair: {warned}. The election works, but the app does not serve.")
    } else if !warnings.is_empty() {
        format!("Usable, with {warned}.")
    } else {
        "No problems found.".to_owned()
    }
}

/// Formats the timing constraints of protocol rule 21. They always hold, because the configuration was validated.
fn timing(timing: &Timing) -> Vec<(&'static str, String)> {
    let ttl = Short(timing.ttl());
    let margin = Percent(timing.margin_permille());
    let extend = Short(timing.extend_every());
    let node = Short(timing.node_timeout());
    let grace = Short(timing.grace());
    let sum = Short(timing.extend_every() + timing.node_timeout() * 2);
    let limit = Short(timing.validity().saturating_sub(timing.grace()));
    let minimum = timing.ttl() * (1000 + timing.margin_permille()) / 1000;
    let validity = Short(timing.validity());

    let configured = Short(timing.configured_quarantine());
    let mut restart = format!("quarantine {configured} >= ttl {ttl} x (1 + {margin}) = {}", Short(minimum));
    if timing.has_single_redis_node() {
        restart = format!("{restart}; {} on one Redis node", Short(timing.quarantine()));
    }

    vec![
        ("valid", format!("ttl {ttl} x (1 - {margin}) = {validity}; work stops {grace} (grace) before its end")),
        ("extend", format!("{extend} + 2 x {node} (node timeout) = {sum} < {validity} - {grace} = {limit}")),
        ("restart", restart),
    ]
}

fn line(out: &mut Lines, node: &ExaminedNode) {
    let or_dash = |text: Option<String>| text.unwrap_or_else(|| "-".to_owned());
    let server = or_dash(node.info().and_then(server));
    let latency = or_dash(node.clock.map(|clock| millis(clock.round_trip)));
    let offset = or_dash(node.clock.map(|clock| signed_seconds(clock.offset_from_others)));
    let rate = or_dash(node.clock.and_then(|clock| clock.rate).map(|(rate, _)| signed_percent(rate)));
    row(out, &node.name, NAME_WIDTH, &format!("{server:<14} {latency:>9} {offset:>11} {rate:>11}"));
}

fn add_finding(out: &mut Lines, finding: &Finding, all: usize) {
    let prefix = match finding.nodes.len() {
        0 => String::new(),
        nodes if nodes == all && all > 1 => "all Redis nodes: ".to_owned(),
        _ => format!("{}: ", finding.nodes.join(", ")),
    };
    let word = match finding.severity {
        Severity::Refused => "ERROR    ",
        Severity::Warning => "WARNING  ",
    };
    // Indent continuation lines further than the labels below, so that text from a server cannot imitate them.
    wrap(out, word, "         ", &format!("{prefix}{}", finding.what));
    wrap(out, "  Effect: ", "    ", finding.cost);
    wrap(out, "  Fix: ", "    ", &finding.remedy);
    if let Some(acl) = &finding.acl {
        shell(out, acl);
    }
    out.push("");
}

/// Adds a `redis-cli` command that can be pasted into a shell, with backslashes as line continuations.
fn shell(out: &mut Lines, words: &[String]) {
    let mut line = "    redis-cli".to_owned();
    for word in words {
        let word = if word.bytes().all(|b| b.is_ascii_alphanumeric() || b"+:._-/".contains(&b)) {
            word.clone()
        } else {
            // fish treats a backslash as an escape even inside single quotes.
            let parts = word.split('\\').map(|part| format!("'{}'", part.replace('\'', r"'\''")));
            parts.collect::<Vec<_>>().join(r"\\")
        };
        if line.chars().count() + word.chars().count() + 3 > WIDTH {
            out.push(format_args!("{line} \\"));
            "     ".clone_into(&mut line);
        }
        line.push(' ');
        line.push_str(&word);
    }
    out.push(line);
}
