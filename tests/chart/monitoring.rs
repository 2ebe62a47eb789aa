//! Consistency checks for the chart redleader-monitoring, including its values against its alert rules.

use serde_json::Value;

use crate::compatibility::{MAIN, render_with};
use crate::values::Chart;

const CHART: Chart = Chart { directory: "charts/redleader-monitoring", opaque: &["dashboards.labels"] };

#[test]
fn the_readme_table_matches_the_values() {
    CHART.check_readme();
}

#[test]
fn the_schema_lists_exactly_the_values() {
    CHART.check_schema();
}

#[test]
fn the_chart_has_the_version_of_the_binary() {
    CHART.check_version();
}

/// The template substitutes thresholds in the rules, so the defaults must equal the numbers in the rules file.
#[test]
fn the_default_thresholds_match_the_rules() {
    let rules = CHART.read("files/rules.yaml");
    let expression = |alert: &str| {
        let start = rules.find(&format!("- alert: {alert}\n")).unwrap();
        rules[start..].split("        labels:").next().unwrap().split("        for:").next().unwrap().trim().to_owned()
    };
    let default = |path: &str| CHART.entries().into_iter().find(|entry| entry.path == path).unwrap().default;
    for (alert, value) in [
        ("RedleaderFlapping", "elections"),
        ("RedleaderExtendMarginLow", "lateExtends"),
        ("RedleaderNodeQuarantined", "quarantined"),
        ("RedleaderClockRateSuspicious", "clockRate"),
    ] {
        let end = format!("> {}", default(&format!("rules.thresholds.{value}")));
        assert!(expression(alert).ends_with(&end), "{alert}: {}", expression(alert));
    }
    let seconds = default("rules.thresholds.missedHours").parse::<u32>().unwrap() * 3600;
    assert_eq!(rules.matches(&format!("> time() - {seconds}")).count(), 2);
}

/// Alertmanager's default message links to the expression, and chat services limit the length of a message.
#[test]
fn every_alert_is_short_enough_to_read_and_to_send() {
    let file: Value = serde_saphyr::from_str(&CHART.read("files/rules.yaml")).unwrap();
    let rules = file["groups"][0]["rules"].as_array().unwrap();
    let alerts: Vec<&Value> = rules.iter().filter(|rule| rule["alert"].is_string()).collect();
    assert!(!alerts.is_empty());

    for alert in alerts {
        let limit = if alert["alert"] == "RedleaderLeaderNotReady" { 400 } else { 1400 };
        let length = alert["expr"].as_str().unwrap().len();
        assert!(length <= limit, "{} has {length} characters: record a part of it", alert["alert"]);
    }
}

#[test]
#[ignore = "needs helm"]
fn excluding_an_alert_drops_its_parts_and_keeps_the_released_records() {
    const RELEASED: &str = "namespace_lock:redleader_leader_ready:timestamp";

    for (chart, value) in [(CHART.directory, "rules.exclude"), (MAIN, "monitoring.rules.excludeRules")] {
        let excluding = |names: &str| {
            let enabled = if chart == MAIN { "monitoring.rules.enabled" } else { "rules.enabled" };
            render_with(chart, &[format!("--set={enabled}=true,{value}={{{names}}}")]).unwrap()
        };
        assert_eq!(excluding("RedleaderNoLeader").matches(":bool").count(), 8, "four records, each used once");

        let manifest = excluding("RedleaderLeaderNotReady");
        assert!(!manifest.contains(":bool") && manifest.contains(&format!("record: {RELEASED}")), "{manifest}");

        // The parts need this record, but the user does not have to name them.
        assert!(!excluding(&format!("RedleaderLeaderNotReady,{RELEASED}")).contains(RELEASED));
    }
}

/// Prometheus drops all alerts of a rule if two of them have the same labels.
#[test]
#[ignore = "needs helm"]
fn an_additional_label_does_not_replace_one_that_an_alert_groups_by() {
    for (label, owner) in [("statefulset", "RedleaderNodesColocated"), ("work", "RedleaderWorkStalled")] {
        let manifest = render_with(CHART.directory, &[format!("--set=rules.additionalRuleLabels.{label}=ours")]);
        let manifest = manifest.unwrap();

        let alerts = manifest.split("- alert: ").skip(1);
        let unlabelled = alerts.filter(|alert| !alert.contains(&format!(" {label}: ours")));
        assert_eq!(Vec::from_iter(unlabelled.filter_map(|alert| alert.split(' ').next())), [owner]);
    }
}

#[test]
#[ignore = "needs python"]
fn the_generated_rules_and_dashboards_are_up_to_date() {
    let output = std::process::Command::new("scripts/monitoring/generate.py").arg("--check").output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}

#[test]
fn the_packed_subcharts_are_up_to_date() {
    Chart { directory: "charts/redleader-monitoring/files", ..CHART }.check_version();
    let output = std::process::Command::new("scripts/pack-charts").arg("--check").output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}
