//! Compares the documentation with the code in both directions: everything documented exists, and everything that
//! exists is documented.

#![allow(clippy::unwrap_used, reason = "a test may panic")]

#[path = "docs/generated.rs"]
mod generated;
#[path = "docs/pages.rs"]
mod pages;

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::time::Duration;

use clap::CommandFactory;
use redleader::internals::cli::Cli;
use redleader::internals::http::{Report, Reporter};
use redleader::internals::kubernetes::{PodName, Selector, Settings};
use redleader::internals::metrics::Target;
use redleader::internals::output::ExitCode;
use redleader_core::api_code::Code;
use redleader_core::event::{AcquireOutcome, ExtendOutcome, ReleaseOutcome, StepDown};
use redleader_core::leadership::{State, Vote};
use redleader_core::reply::{Kind, Op};
use redleader_core::timing::{Timing, TimingConfig};
use test_support::markdown::table;

use self::generated::{commands, leader};
use self::pages::{documents, files_under};

const COMMANDS: &str = "docs/reference/commands.md";
const HTTP: &str = "docs/reference/http.md";
const METRICS: &str = "docs/reference/metrics.md";
const LOG: &str = "docs/reference/log.md";
const PERMISSIONS: &str = "docs/reference/permissions.md";

#[test]
fn every_command_and_exit_code_is_in_its_table() {
    let real: Vec<String> = commands().iter().map(|of| format!("redleader {}", of.get_name())).collect();
    assert_eq!(first_cells(COMMANDS, "| command | description |"), real);
    let codes = ExitCode::ALL.iter().map(|exit| exit.code().to_string());
    let real: Vec<String> = codes.chain(["else".to_owned()]).collect();
    assert_eq!(first_cells(COMMANDS, "| code | meaning |"), real);
}

#[test]
fn every_route_is_in_its_table() {
    let served = |file: &str| -> BTreeSet<String> {
        let text = std::fs::read_to_string(file).unwrap();
        text.split(".route(").skip(1).map(|rest| rest.split('"').nth(1).unwrap().to_owned()).collect()
    };
    let listed = |header| first_cells(HTTP, header).into_iter().collect::<BTreeSet<String>>();
    assert_eq!(listed("| path | response |"), served("src/program/http.rs"));
    assert_eq!(listed("| path | action |"), served("src/program/http/control.rs"));
}

#[test]
fn every_field_of_the_json_is_in_the_table() {
    let (replica, leadership, now) = leader();
    let report = Report::of(&Reporter::new(replica), &leadership, now);
    let mut real = BTreeSet::new();
    collect_fields("", &serde_json::to_value(report).unwrap(), &mut real);
    let listed: BTreeSet<String> = first_cells(HTTP, "| field | meaning |").into_iter().collect();
    assert_eq!(listed, real);
    let text = std::fs::read_to_string(HTTP).unwrap();
    let votes = [Vote::Held, Vote::Granted, Vote::Free, Vote::Quarantined, Vote::Void, Vote::Unknown];
    for word in State::ALL.map(State::as_str).into_iter().chain(votes.map(Vote::as_str)) {
        assert!(text.contains(&format!("`{word}`")), "{word}");
    }
}

fn collect_fields(prefix: &str, value: &serde_json::Value, fields: &mut BTreeSet<String>) {
    match value {
        serde_json::Value::Object(members) => {
            for (name, member) in members {
                let separator = if prefix.is_empty() { "" } else { "." };
                collect_fields(&format!("{prefix}{separator}{name}"), member, fields);
            }
        }
        serde_json::Value::Array(items) => collect_fields(&format!("{prefix}[]"), &items[0], fields),
        serde_json::Value::Null
        | serde_json::Value::Bool(_)
        | serde_json::Value::Number(_)
        | serde_json::Value::String(_) => {
            fields.insert(prefix.to_owned());
        }
    }
}

#[test]
fn every_value_of_a_label_is_in_its_table() {
    let rows: BTreeMap<String, String> =
        table(METRICS, "| label | values |").into_iter().map(|row| (row[0].replace('`', ""), row[1].clone())).collect();
    let listed = |label: &str| -> Vec<String> {
        rows[label].split(", ").map(|word| word.trim_matches('`').to_owned()).collect()
    };
    assert_eq!(listed("state"), State::ALL.map(State::as_str));
    assert_eq!(listed("outcome of an acquire"), AcquireOutcome::ALL.map(AcquireOutcome::as_str));
    assert_eq!(listed("outcome of an extend"), ExtendOutcome::ALL.map(ExtendOutcome::as_str));
    assert_eq!(listed("outcome of a release"), ReleaseOutcome::ALL.map(ReleaseOutcome::as_str));
    assert_eq!(listed("op"), Op::ALL.map(Op::as_str));
    assert_eq!(listed("target"), Target::ALL.map(Target::as_str));
    assert_eq!(listed("code"), Code::ALL.map(Code::as_str));
    let reasons = first_cells(METRICS, "| reason | meaning |");
    assert_eq!(reasons, StepDown::ALL.map(StepDown::as_str));
    assert_eq!(first_cells(METRICS, "| kind | cause |"), Kind::ALL.map(Kind::as_str));
}

#[test]
fn every_alert_is_in_the_table_with_its_severity_and_runbook() {
    let rules = std::fs::read_to_string("charts/redleader-monitoring/files/rules.yaml").unwrap();
    let rules: serde_json::Value = serde_saphyr::from_str(&rules).unwrap();
    let row = |rule: &serde_json::Value| {
        let name = rule["alert"].as_str()?;
        Some([format!("[{name}](../runbooks/{name}.md)"), rule["labels"]["severity"].as_str().unwrap().to_owned()])
    };
    let real = BTreeSet::from_iter(rules["groups"][0]["rules"].as_array().unwrap().iter().filter_map(row));

    let rows = table("docs/guides/monitoring.md", "| Alert | Severity | Meaning |");
    let listed = BTreeSet::from_iter(rows.iter().map(|row| [row[0].clone(), row[1].clone()]));
    assert_eq!(listed, real, "run make charts");
}

/// Compares the name, level and fields of every election event above the level `debug`.
#[test]
fn every_event_of_the_election_is_in_the_log_s_tables() {
    let source = std::fs::read_to_string("src/driver/log.rs").unwrap();
    let mut real = BTreeMap::new();
    for level in ["info", "warn", "error"] {
        for call in source.split(&format!("{level}!(")).skip(1) {
            let mut arguments = arguments(call);
            let name = arguments.pop().unwrap().trim_matches('"').to_owned();
            let field = |argument: &String| {
                let name = argument.split('=').next().unwrap().trim().trim_start_matches('%');
                format!("`{name}`")
            };
            real.insert(name, [level.to_owned(), arguments.iter().map(field).collect::<Vec<_>>().join(", ")]);
        }
    }
    let rows = table(LOG, "| event | level | fields | meaning |");
    let listed: BTreeMap<String, [String; 2]> =
        rows.into_iter().map(|row| (row[0].clone(), [row[1].clone(), format!("`{}`", row[2])])).collect();
    assert_eq!(listed, real);
}

/// Splits a call's arguments. `text` starts after the opening parenthesis.
fn arguments(text: &str) -> Vec<String> {
    let (mut arguments, mut depth, mut is_quoted) = (vec![String::new()], 0, false);
    for ch in text.chars() {
        is_quoted ^= ch == '"';
        match ch {
            '(' | '[' if !is_quoted => depth += 1,
            ')' if !is_quoted && depth == 0 => break,
            ')' | ']' if !is_quoted => depth -= 1,
            ',' if !is_quoted && depth == 0 => {
                arguments.push(String::new());
                continue;
            }
            _ => {}
        }
        arguments.last_mut().unwrap().push(ch);
    }
    arguments.into_iter().map(|argument| argument.trim().to_owned()).filter(|argument| !argument.is_empty()).collect()
}

/// An event with several levels is listed once, with one of them.
#[test]
fn every_event_above_debug_is_in_the_log_reference() {
    let mut real: BTreeMap<String, BTreeSet<&str>> = BTreeMap::new();
    for file in files_under("src".as_ref()).into_iter().filter(|file| file.extension() == Some("rs".as_ref())) {
        let text = std::fs::read_to_string(file).unwrap();
        let product = text.split("mod tests {").next().unwrap();
        for level in ["info", "warn", "error"] {
            for call in product.split(&format!("{level}!(")).skip(1) {
                let name = arguments(call).pop().unwrap().trim_matches('"').to_owned();
                real.entry(name).or_default().insert(level);
            }
        }
    }
    for (name, level) in documented_events() {
        let levels = real.remove(&name).unwrap_or_else(|| panic!("not logged, or listed twice: {name}"));
        assert!(levels.contains(level.as_str()), "{name}: {levels:?}");
    }
    assert!(real.is_empty(), "add these events to {LOG}: {real:#?}");
}

/// Returns the name and level of each event in the log reference's tables and in its lists by level.
fn documented_events() -> Vec<(String, String)> {
    let rows = table(LOG, "| event | level | fields | meaning |");
    let mut events: Vec<(String, String)> = rows.iter().map(|row| (row[0].clone(), row[1].clone())).collect();
    let page = std::fs::read_to_string(LOG).unwrap();
    for list in page.split("\nLevel `").skip(1) {
        let (level, items) = list.split_once("`:\n\n").unwrap();
        for item in items.lines().map_while(|line| line.strip_prefix("- ")) {
            // A name may contain backticks of its own, which Markdown puts between double ones.
            let name = item.split("`: ").next().unwrap().trim_matches('`').trim();
            events.push((name.to_owned(), level.to_owned()));
        }
    }
    events
}

#[test]
fn documented_rbac_permissions_match_the_required_ones() {
    let pod = PodName { name: "a".to_owned(), namespace: "n".to_owned(), uid: "u".to_owned() };
    let none = Settings {
        pod,
        label: false,
        condition: false,
        events: false,
        deletion_cost: false,
        stays_ready: false,
        lease: None,
        service_selector: None,
        cluster: Default::default(),
    };
    let flags = [
        Settings { label: true, ..none.clone() },
        Settings { condition: true, ..none.clone() },
        Settings { deletion_cost: true, ..none.clone() },
        Settings { stays_ready: true, ..none.clone() },
        Settings { service_selector: Selector::parse("app=web"), ..none.clone() },
        Settings { lease: Some("l".to_owned()), ..none.clone() },
        Settings { events: true, ..none },
    ];
    let real: Vec<Vec<String>> = flags
        .iter()
        .map(|settings| {
            let permissions = settings.permissions();
            let texts: Vec<String> =
                permissions.iter().map(|(permission, _)| format!("`{}`", permission.text())).collect();
            vec![permissions[0].1.to_owned(), texts.join(", ").trim_matches('`').to_owned()]
        })
        .collect();
    assert_eq!(table(PERMISSIONS, "| flag | RBAC permissions |"), real);
}

/// Tests use the ACL line from the permissions page, and users copy it. On other pages, only user and lock may differ.
#[test]
fn every_acl_line_allows_the_same_commands() {
    let commands = |page: &PathBuf| -> Vec<String> {
        let text = std::fs::read_to_string(page).unwrap();
        let lines = text.lines().filter(|line| line.starts_with("ACL SETUSER "));
        lines.map(|line| line.split_once("-@all").unwrap().1.to_owned()).collect()
    };
    let mut all: Vec<String> = documents().iter().flat_map(commands).collect();
    all.dedup();
    assert_eq!(all, commands(&PathBuf::from(PERMISSIONS)));
}

/// The CLI accepts the commands in the documented unit files and images.
#[test]
fn commands_in_unit_files_and_images_are_understood() {
    let page = ["docs/guides/process-wrapper.md", "docs/guides/systemd-and-cron.md", "examples/hosts/my-app.service"]
        .map(|path| std::fs::read_to_string(path).unwrap())
        .concat()
        .replace("\\\n", "");
    let unit = page.lines().filter_map(|line| line.strip_prefix("ExecStart=")).map(str::to_owned);
    let image = page
        .lines()
        .filter_map(|line| line.strip_prefix("ENTRYPOINT "))
        .map(|words| serde_json::from_str::<Vec<String>>(words).unwrap().join(" "));
    let commands: Vec<String> = unit.chain(image).collect();
    assert_eq!(commands.len(), 4);
    for command in commands {
        let parsed = Cli::command().try_get_matches_from(shlex::split(&command).unwrap());
        let run = parsed.unwrap_or_else(|error| panic!("{command}: {error}"));
        let program = run.subcommand_matches("run").unwrap().get_raw("command").map(Iterator::count);
        let printed = command.split_once(" -- ").map(|(_, words)| words.split(' ').count());
        assert_eq!(program, printed, "{command}");
    }
}

/// The derived timers in the examples of docs/concepts/timing.md match `Timing`.
#[test]
fn documented_timers_match_the_defaults_for_each_ttl() {
    let rows = table(
        "docs/concepts/timing.md",
        "| TTL | Extend interval | Node timeout | Grace | Validity | Quarantine | Use case |",
    );
    assert!(rows.len() >= 3);
    for row in rows {
        let documented: Vec<Duration> = row[..6].iter().map(|cell| duration(cell)).collect();
        let timing = Timing::new(&TimingConfig::with_ttl(documented[0])).unwrap();
        let real =
            [timing.extend_every(), timing.node_timeout(), timing.grace(), timing.validity(), timing.quarantine()];
        assert_eq!(documented[1..], real, "ttl {}", row[0]);
    }
}

/// Parses a duration such as `1.8s` or `250ms`.
fn duration(text: &str) -> Duration {
    let (number, in_seconds) = match text.strip_suffix("ms") {
        Some(number) => (number, 0.001),
        None => (text.strip_suffix('s').unwrap(), 1.0),
    };
    // Round to microseconds, so that a tenth of a millisecond is exact.
    Duration::from_micros((number.parse::<f64>().unwrap() * in_seconds * 1e6).round() as u64)
}

fn first_cells(page: &str, header: &str) -> Vec<String> {
    table(page, header).into_iter().map(|row| row[0].clone()).collect()
}

#[test]
fn the_architecture_names_every_module() {
    let page = std::fs::read_to_string("ARCHITECTURE.md").unwrap();
    let files = ["src", "src/program"].into_iter().flat_map(|directory| std::fs::read_dir(directory).unwrap());
    let modules = files.map(|file| file.unwrap().path().with_extension("").display().to_string());
    let is_named = |module: &String| ["`", ".rs`"].iter().any(|end| page.contains(&format!("`{module}{end}")));
    let missing: Vec<String> = modules.filter(|module| module != "src/lib" && !is_named(module)).collect();
    assert!(missing.is_empty(), "add these to ARCHITECTURE.md: {missing:?}");
}
