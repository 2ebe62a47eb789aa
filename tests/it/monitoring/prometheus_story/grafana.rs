//! Runs a dashboard's queries and describes the results as text. `make dashboards` tests the rendering.

use std::collections::BTreeSet;

use serde_json::{Value as Json, json};

use crate::monitoring::dashboards::list;
use test_support::Prometheus;

/// A time range with the steps of its lines and of its bars, in seconds.
#[derive(Clone, Copy, Debug)]
pub(super) struct Range {
    pub(super) length: u64,
    step: u64,
    bar: u64,
}

pub(super) const HOUR: Range = Range { length: 3600, step: 15, bar: 20 };
pub(super) const DAY: Range = Range { length: 86_400, step: 120, bar: 600 };
pub(super) const WEEK: Range = Range { length: 7 * 86_400, step: 900, bar: 3600 };

/// The user's selection at the top of a dashboard.
#[derive(Clone, Copy)]
pub(super) struct View<'a> {
    pub(super) board: &'a Json,
    /// The selected lock, or `None` for all.
    pub(super) lock: Option<&'a str>,
    pub(super) range: Range,
    pub(super) end: u64,
}

impl View<'_> {
    /// Returns the dashboard with `series` added to each target. Also runs the queries of variables and
    /// annotations.
    pub(super) fn open(&self, prometheus: &Prometheus) -> Json {
        let mut board = self.board.clone();
        let view = format!("{} of {:?} over {:?}", board["title"], self.lock, self.range);
        let from = self.end - self.range.length;
        for panel in board["panels"].as_array_mut().unwrap() {
            let min_step = panel["interval"].as_str().map_or(0, seconds);
            let step = min_step.max(if shows_state(panel) { self.range.step } else { self.range.bar });
            for target in panel["targets"].as_array_mut().into_iter().flatten() {
                // A query's minimum step replaces the scrape interval of the data source, which defaults to 15 s.
                let scrape = target["interval"].as_str().map_or(15, seconds);
                let step = step.max(scrape);
                let rate_interval = format!("{}s", (step + scrape).max(4 * scrape));
                let query = target["expr"].as_str().unwrap().replace("$__rate_interval", &rate_interval);
                let query = self.interpolate(&query, step);
                let from = if target["instant"] == true { self.end } else { from };
                let series = prometheus.query_range(&query, from, self.end, step);
                let mut points = series.iter().flat_map(|series| &series.points);
                assert!(points.all(|(_, value)| value.is_finite()), "{view}: not a number: {query}");
                target["series"] =
                    series.iter().map(|one| json!({"labels": one.labels, "points": one.points})).collect();
            }
        }
        for query in list(&board["annotations"]["list"]).filter_map(|annotation| annotation["expr"].as_str()) {
            let elections = prometheus.query_range(&self.interpolate(query, 60), from, self.end, 60);
            assert!(!elections.is_empty(), "{view}: {query}");
        }
        for query in list(&board["templating"]["list"]).filter_map(|variable| variable["definition"].as_str()) {
            let (selector, label) = query["label_values(".len()..query.len() - 1].rsplit_once(", ").unwrap();
            let offered = prometheus.label_values(label, &self.interpolate(selector, 0), from, self.end);
            assert_eq!(offered.is_empty(), label == "cluster", "{view}: {query}");
            assert!(label != "lock" || self.lock.is_none_or(|lock| offered.iter().any(|name| name == lock)), "{view}");
        }
        board
    }

    /// Substitutes the variables in a query.
    ///
    /// Grafana (`escaping.ts` of its Prometheus package) applies regex escaping only to multi-value variables, such as
    /// those of Fleet. It escapes quotes like this with `prometheusSpecialCharsInLabelValues`. Names without quotes are
    /// unaffected by that setting.
    fn interpolate(&self, query: &str, step: u64) -> String {
        let is_multi = self.board["uid"] == "redleader-fleet";
        let lock = self.lock.map_or(".*".to_owned(), |lock| {
            escape(&escape(lock, if is_multi { r#"\"'$^*{}[]+?.()|"# } else { "" }), r#"\""#)
        });
        let variables = [
            ("$__interval", format!("{step}s")),
            ("$__range", format!("{}s", self.range.length)),
            ("$cluster", if is_multi { ".*" } else { "" }.to_owned()),
            ("$job", ".*".to_owned()),
            ("$namespace", "prod".to_owned()),
            ("$pod", ".*".to_owned()),
            // Only released dashboards have this variable.
            ("$node_timeout", "0.4".to_owned()),
            ("$lock", lock),
        ];
        variables.iter().fold(query.to_owned(), |query, (name, value)| query.replace(name, value))
    }
}

fn escape(text: &str, special: &str) -> String {
    text.chars().flat_map(|ch| special.contains(ch).then_some('\\').into_iter().chain([ch])).collect()
}

fn seconds(interval: &str) -> u64 {
    let (number, unit) = interval.split_at(interval.len() - 1);
    number.parse::<u64>().unwrap() * if unit == "m" { 60 } else { 1 }
}

/// Returns false for the panels that count events.
pub(super) fn shows_state(panel: &Json) -> bool {
    panel["fieldConfig"]["defaults"]["custom"]["drawStyle"] != "bars"
}

pub(super) fn panel<'a>(board: &'a Json, title: &str) -> &'a Json {
    list(&board["panels"]).find(|panel| panel["title"] == title).unwrap_or_else(|| panic!("no panel {title}"))
}

/// Returns the value of the query with this legend at the end of the range.
pub(super) fn last_value(panel: &Json, legend: &str, end: u64) -> Option<f64> {
    let target = list(&panel["targets"]).find(|target| target["legendFormat"] == legend).unwrap();
    list(&target["series"][0]["points"]).find(|point| point[0] == end as f64)?[1].as_f64()
}

/// Returns the labels, time and value of each point from the first query of a panel.
pub(super) fn points(panel: &Json) -> impl Iterator<Item = (&Json, f64, f64)> {
    list(&panel["targets"][0]["series"]).flat_map(|series| {
        list(&series["points"]).map(|point| (&series["labels"], point[0].as_f64().unwrap(), point[1].as_f64().unwrap()))
    })
}

/// Describes a panel at the end of its range, in the words of panels.md.
pub(super) fn reading(panel: &Json, end: u64) -> String {
    let config = &panel["fieldConfig"]["defaults"];
    let now = points(panel).filter(|(_, at, _)| *at == end as f64);
    let words: BTreeSet<String> = now.map(|(labels, _, value)| describe_point(panel, labels, value)).collect();
    let text = match (words.is_empty(), panel["type"] == "stat") {
        (false, _) => Vec::from_iter(words).join(", "),
        (true, true) => coloured(config, config["noValue"].as_str().unwrap_or("No data"), f64::MIN),
        (true, false) => "blank".to_owned(),
    };
    text.replace("#808080", "grey")
}

fn describe_point(panel: &Json, labels: &Json, value: f64) -> String {
    let config = &panel["fieldConfig"]["defaults"];
    let mapped = |mappings: &Json| {
        let state = &mappings[0]["options"][value.to_string()];
        format!("{} ({})", state["text"].as_str().unwrap_or("?"), state["color"].as_str().unwrap_or("?"))
    };
    match panel["type"].as_str().unwrap() {
        "stat" if config["mappings"][0]["options"][value.to_string()].is_object() => mapped(&config["mappings"]),
        "state-timeline" => mapped(&config["mappings"]),
        "table" => mapped(&panel["fieldConfig"]["overrides"][0]["properties"][0]["value"]),
        "stat" if panel["options"]["textMode"] == "name" => {
            let label = panel["targets"][0]["legendFormat"].as_str().unwrap().trim_matches(['{', '}']);
            coloured(config, labels[label].as_str().unwrap(), value)
        }
        "stat" if config["unit"] == "none" && value < 100.0 => coloured(config, &value.to_string(), value),
        _ => "values".to_owned(),
    }
}

fn coloured(config: &Json, text: &str, value: f64) -> String {
    let steps = list(&config["thresholds"]["steps"]);
    let reached = steps.filter(|step| step["value"].as_f64().is_none_or(|from| value >= from)).last().unwrap();
    match reached["color"].as_str().unwrap() {
        "text" => text.to_owned(),
        colour => format!("{text} ({colour})"),
    }
}
