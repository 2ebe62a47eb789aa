//! Static checks of the generated dashboards and alert rules against the metrics and the runbooks.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use redleader::internals::metrics::DEFINITIONS;
use serde_json::Value as Json;

use crate::monitoring::prometheus_rules::alerts;
use test_support::figure;

pub(crate) const OVERVIEW: &str = include_str!("../../../charts/redleader-monitoring/files/dashboards/overview.json");
pub(crate) const FLEET: &str = include_str!("../../../charts/redleader-monitoring/files/dashboards/fleet.json");
pub(crate) const RULES: &str = include_str!("../../../charts/redleader-monitoring/files/rules.yaml");

/// Labels that a scrape adds to every series. Metrics must not have labels of these names.
pub(crate) const TARGET_LABELS: [&str; 5] = ["cluster", "job", "namespace", "pod", "instance"];

pub(crate) fn list(json: &Json) -> impl Iterator<Item = &Json> {
    json.as_array().into_iter().flatten()
}

/// Parses a dashboard, and replaces its rows with their panels.
pub(crate) fn expanded(text: &str) -> Json {
    let mut board: Json = serde_json::from_str(text).unwrap();
    let panels = list(&board["panels"]).flat_map(|panel| [panel].into_iter().chain(list(&panel["panels"])));
    board["panels"] = panels.filter(|panel| panel["type"] != "row").cloned().collect();
    board
}

/// Returns the location and text of each query of a dashboard.
fn queries(board: &Json) -> Vec<(String, String)> {
    let panels = list(&board["panels"]).flat_map(|panel| list(&panel["targets"]).map(|query| (&panel["title"], query)));
    let annotations = list(&board["annotations"]["list"]).map(|query| (&query["name"], query));
    let locate = |(title, query): (&Json, &Json)| {
        (format!("{}: {title}", board["title"]), query["expr"].as_str().unwrap().to_owned())
    };
    panels.chain(annotations).map(locate).collect()
}

#[test]
fn every_dashboard_query_is_restricted_by_the_variables() {
    // Grafana does not escape the value of a single-value variable.
    for (board, operator) in [(expanded(OVERVIEW), "="), (expanded(FLEET), "=~")] {
        let variables: Vec<&Json> = list(&board["templating"]["list"]).map(|variable| &variable["name"]).collect();
        let required = format!(r#"cluster{operator}"$cluster", job=~"$job", namespace{operator}"$namespace""#);
        for (location, query) in queries(&board) {
            for selector in selectors(&query) {
                assert!(selector.matchers.starts_with(&required), "{location}: {} lacks {required}", selector.metric);
                for (label, value) in selector.pairs() {
                    let is_valid = value.starts_with('$') || is_constant_value(&label, &value);
                    assert!(is_valid, "{location}: {label} {value} is hard-coded");
                }
            }
            let words = query.split(|ch: char| !ch.is_alphanumeric() && !"_$".contains(ch));
            for name in words.filter_map(|word| word.strip_prefix('$')) {
                let is_capture = name.starts_with(|ch: char| ch.is_ascii_digit());
                let is_known = variables.iter().any(|known| *known == name) || name.starts_with("__") || is_capture;
                assert!(is_known, "{location}: ${name} is not a variable");
            }
        }
    }
}

#[test]
fn panels_have_unique_ids_and_deliberate_colours() {
    for text in [OVERVIEW, FLEET] {
        let (board, mut ids) = (expanded(text), BTreeSet::new());
        for panel in list(&board["panels"]) {
            assert!(ids.insert(panel["id"].as_u64()), "{}: its id is not unique", panel["title"]);
            // Grafana's default palette starts with green, and includes red.
            let mode = panel["fieldConfig"]["defaults"]["color"]["mode"].as_str().unwrap_or("palette");
            assert!(!mode.starts_with("palette"), "{}", panel["title"]);
        }
        assert!(!text.contains("green"), "not colour-blind safe");
    }
}

#[test]
fn table_columns_wrap_in_older_versions_of_grafana_too() {
    let board = expanded(FLEET);
    let columns = list(&board["panels"]).flat_map(|panel| list(&panel["fieldConfig"]["overrides"]));
    let wraps = |column: &&Json| list(&column["properties"]).any(|option| option["id"] == "custom.wrapText");
    let wrapped: Vec<&Json> = columns.filter(wraps).collect();
    assert!(!wrapped.is_empty());
    for column in wrapped {
        assert!(list(&column["properties"]).any(|option| option["value"]["wrapText"] == true), "{column}");
    }
}

/// Returns true if a label value is a constant of redleader, which a query may hard-code.
fn is_constant_value(label: &str, value: &str) -> bool {
    use redleader_core::reply::Op;
    match label {
        "op" => Op::ALL.iter().any(|op| op.as_str() == value),
        "outcome" => ["ok", "no-quorum|late"].contains(&value),
        "holder" => value == "foreign",
        "node" => value == "lease .*",
        "le" => ["0.3", "1|1[.]0"].contains(&value),
        "event" => value == "elected",
        _ => false,
    }
}

struct Selector {
    metric: String,
    matchers: String,
}

impl Selector {
    fn pairs(&self) -> Vec<(String, String)> {
        let split = |pair: &str| {
            let (label, value) = pair.split_once(['=', '~']).unwrap();
            (label.trim().trim_end_matches('!').to_owned(), value.trim_start_matches('~').trim_matches('"').to_owned())
        };
        self.matchers.split(", ").filter(|pair| !pair.is_empty()).map(split).collect()
    }
}

/// Returns the metrics in a query, each with its label matchers.
fn selectors(query: &str) -> Vec<Selector> {
    let is_name = |ch: char| ch.is_alphanumeric() || "_:".contains(ch);
    let mut found = Vec::new();
    let mut rest = query;
    while let Some(at) = rest.find(is_name) {
        let name_end = rest[at..].find(|ch| !is_name(ch)).map_or(rest.len(), |end| at + end);
        let (name, after) = (&rest[at..name_end], &rest[name_end..]);
        let matchers = after.strip_prefix('{').and_then(|after| after.split_once('}')).map(|(inside, _)| inside);
        if name.contains("redleader_") {
            found.push(Selector { metric: name.to_owned(), matchers: matchers.unwrap_or_default().to_owned() });
        }
        rest = match matchers {
            Some(inside) => &after[inside.len() + 2..],
            None => after,
        };
    }
    found
}

/// Returns the labels by which a query groups or joins.
fn grouping(query: &str) -> BTreeSet<String> {
    let mut labels = BTreeSet::new();
    for keyword in ["by (", "without (", "on (", "ignoring ("] {
        for (at, _) in query.match_indices(keyword) {
            let inside = &query[at + keyword.len()..];
            let inside = &inside[..inside.find(')').unwrap()];
            labels.extend(inside.split(", ").filter(|label| !label.is_empty()).map(str::to_owned));
        }
    }
    labels
}

/// Returns the expressions of the rules file. Each is indented under `expr: |`, so no YAML parser is needed.
fn rule_expressions() -> Vec<(String, String)> {
    let mut found = Vec::new();
    let (mut name, mut lines) = (String::new(), RULES.lines().peekable());
    while let Some(line) = lines.next() {
        let text = line.trim();
        for key in ["- record: ", "- alert: "] {
            if let Some(given) = text.strip_prefix(key) {
                given.clone_into(&mut name);
            }
        }
        if text == "expr: |" {
            let mut expression = Vec::new();
            while let Some(part) = lines.next_if(|line| line.starts_with("          ")) {
                expression.push(part.trim());
            }
            found.push((name.clone(), expression.join(" ")));
        }
    }
    found
}

#[test]
fn every_metric_and_label_in_a_query_exists() {
    let labels: BTreeMap<&str, BTreeSet<&str>> =
        DEFINITIONS.iter().map(|metric| (metric.name, metric.labels.iter().copied().collect())).collect();
    let all: BTreeSet<&str> =
        labels.values().flatten().copied().chain(TARGET_LABELS).chain(["le", "replica", "statefulset"]).collect();
    let rules = rule_expressions();
    let records: BTreeSet<&str> =
        rules.iter().map(|(name, _)| name.as_str()).filter(|name| name.contains(':')).collect();
    let mut all_queries: Vec<(String, String)> = [OVERVIEW, FLEET].map(expanded).iter().flat_map(queries).collect();
    all_queries.extend(rules.clone());
    let mut used = BTreeSet::new();
    for (location, query) in &all_queries {
        for selector in selectors(query) {
            let name = selector.metric.as_str();
            let base = ["_bucket", "_count", "_sum"].iter().find_map(|end| name.strip_suffix(end));
            let known = labels.get(name).or_else(|| labels.get(base?));
            assert!(known.is_some() || records.contains(name), "{location}: {name} is not a redleader metric");
            used.insert(base.filter(|base| labels.contains_key(base)).unwrap_or(name).to_owned());
            for (label, _) in selector.pairs() {
                let is_own = known.is_some_and(|known| known.contains(label.as_str()));
                let fits = is_own || TARGET_LABELS.contains(&label.as_str()) || label == "le";
                assert!(fits, "{location}: {name} has no label {label}");
            }
        }
        for label in grouping(query) {
            assert!(all.contains(label.as_str()), "{location}: no label {label}");
        }
    }
    let unused: Vec<&str> = labels.keys().copied().filter(|name| !used.contains(*name)).collect();
    figure("metrics that no panel or rule uses", &format!("{} of {}", unused.len(), labels.len()));
    assert!(unused.len() < labels.len() / 3, "{unused:?}");
}

/// Reported against another project: <https://github.com/bitnami/sealed-secrets/issues/613>
#[test]
fn no_metric_has_a_label_that_a_scrape_sets() {
    for metric in DEFINITIONS {
        let collides = metric.labels.iter().find(|label| TARGET_LABELS.contains(label) || **label == "le");
        assert_eq!(collides, None, "{}", metric.name);
    }
}

#[test]
fn each_alert_has_a_runbook_and_each_runbook_an_alert() {
    let pages: BTreeSet<String> = std::fs::read_dir("docs/runbooks")
        .unwrap()
        .map(|entry| entry.unwrap().path())
        .filter(|path| path.file_stem().is_some_and(|stem| stem != "README"))
        .map(|path| path.file_stem().unwrap().to_string_lossy().into_owned())
        .collect();
    assert_eq!(pages, alerts());
    for alert in alerts() {
        let page = std::fs::read_to_string(Path::new("docs/runbooks").join(format!("{alert}.md"))).unwrap();
        assert!(page.starts_with(&format!("# {alert}\n")), "{alert}: wrong title");
        assert!(RULES.contains(&format!("runbook: docs/runbooks/{alert}.md ")), "{alert} does not name its runbook");
        let start = RULES.find(&format!("- alert: {alert}\n")).unwrap();
        let severity = RULES[start..].split("severity: ").nth(1).unwrap().lines().next().unwrap();
        assert!(page.contains(&format!("Severity: {severity}.")), "{alert}: wrong severity in the runbook");
        for (at, _) in page.match_indices("](") {
            let target = &page[at + 2..at + page[at..].find([')', '#']).unwrap()];
            assert!(Path::new("docs/runbooks").join(target).exists(), "{alert}: {target} does not exist");
        }
    }
    // The charts add the link, because only the user knows where the pages are served.
    assert!(!RULES.contains("runbook_url"));
}

#[test]
fn no_annotation_prints_an_unfiltered_name() {
    let actions = RULES.split("{{ ").filter_map(|rest| Some(rest.split_once(" }}")?.0));
    let labels = ["lock", "node", "holder", "work"];
    let prints_name = |action: &&str| labels.iter().any(|name| action.starts_with(&format!("$labels.{name}")));
    let names: Vec<&str> = actions.filter(prints_name).collect();
    assert!(!names.is_empty() && names.iter().all(|action| action.contains("| reReplaceAll `[^")), "{names:#?}");
}
