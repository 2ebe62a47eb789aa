//! Compares the documentation with the code in both directions: everything documented exists, and everything that
//! exists is documented.

#![allow(clippy::unwrap_used, reason = "a test may panic")]

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::time::Duration;

use clap::{Arg, Command, CommandFactory};
use redleader::cli::Cli;
use redleader::clock::Moment;
use redleader::http::{Report, Reporter};
use redleader::kubernetes::{PodName, Settings};
use redleader::metrics::publishing::{Code, Target};
use redleader::metrics::{DEFINITIONS, Metrics};
use redleader::output::exit::ExitCode;
use redleader_core::event::{AcquireOutcome, ExtendOutcome, ReleaseOutcome, StepDown};
use redleader_core::leadership::{Belief, Holder, Leadership, NodeView, State, Vote};
use redleader_core::name::{Owner, Replica};
use redleader_core::reply::{Kind, Op};
use redleader_core::timing::{Timing, TimingConfig};
use test_support::markdown::table;

const FLAGS: &str = "docs/reference/flags.md";
const COMMANDS: &str = "docs/reference/commands.md";
const HTTP: &str = "docs/reference/http.md";
const METRICS: &str = "docs/reference/metrics.md";
const LOG: &str = "docs/reference/log.md";
const PERMISSIONS: &str = "docs/reference/permissions.md";

#[test]
fn every_flag_of_run_is_in_the_tables() {
    let real: BTreeMap<String, [String; 2]> = flags(&command("run"))
        .map(|arg| {
            let variable = arg.get_env().unwrap().to_string_lossy().into_owned();
            (format!("--{}", arg.get_long().unwrap()), [variable, default(arg)])
        })
        .collect();
    assert_eq!(by_name(FLAGS, "| flag | environment | default | meaning |"), real);
}

#[test]
fn every_other_flag_is_in_the_table_of_commands() {
    let run = command("run");
    let of_run: BTreeSet<&str> = flags(&run).filter_map(Arg::get_long).collect();
    let mut real = BTreeSet::new();
    for command in commands().iter().filter(|command| command.get_name() != "run") {
        for arg in flags(command).filter(|arg| !of_run.contains(arg.get_long().unwrap())) {
            real.insert([command.get_name().to_owned(), format!("--{}", arg.get_long().unwrap()), default(arg)]);
        }
    }
    let rows = table(COMMANDS, "| command | flag | default | meaning |");
    let listed = rows.into_iter().map(|row| [row[0].clone(), row[1].clone(), row[2].clone()]).collect();
    assert_eq!(real, listed);
}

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
    assert_eq!(listed("| path | response |"), served("src/http.rs"));
    assert_eq!(listed("| path | action |"), served("src/http/control.rs"));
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
fn every_metric_is_in_the_table() {
    let types = types();
    let real: BTreeMap<String, [String; 2]> =
        DEFINITIONS.iter().map(|of| (of.name.to_owned(), [types[of.name].clone(), of.labels.join(", ")])).collect();
    assert_eq!(by_name(METRICS, "| name | type | labels | meaning |"), real);
    // The page mentions the process metrics without listing them.
    let extra = types.keys().find(|name| !real.contains_key(*name) && !name.starts_with("process_"));
    assert_eq!(extra, None);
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
fn every_event_above_debug_is_in_the_log_s_tables() {
    let mut real: BTreeMap<String, BTreeSet<&str>> = BTreeMap::new();
    for file in files_under("src") {
        let text = std::fs::read_to_string(file).unwrap();
        let product = text.split("mod tests {").next().unwrap();
        for level in ["info", "warn", "error"] {
            for call in product.split(&format!("{level}!(")).skip(1) {
                let name = arguments(call).pop().unwrap().trim_matches('"').to_owned();
                real.entry(name).or_default().insert(level);
            }
        }
    }
    let rows = ["| event | level | fields | meaning |", "| event | level | meaning |"].map(|header| table(LOG, header));
    for row in rows.iter().flatten() {
        // A name may contain backticks of its own, which Markdown puts between double ones.
        let levels = real.remove(row[0].trim()).unwrap_or_else(|| panic!("not logged, or listed twice: {}", row[0]));
        assert!(levels.contains(row[1].as_str()), "{}: {levels:?}", row[0]);
    }
    assert!(real.is_empty(), "add these events to {LOG}: {real:#?}");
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
        lease: None,
        cluster: Default::default(),
    };
    let flags = [
        Settings { label: true, ..none.clone() },
        Settings { condition: true, ..none.clone() },
        Settings { deletion_cost: true, ..none.clone() },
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
    let page = ["docs/guides/process-wrapper.md", "docs/guides/systemd-and-cron.md"]
        .map(|path| std::fs::read_to_string(path).unwrap())
        .concat();
    let unit = page.lines().filter_map(|line| line.strip_prefix("ExecStart=")).map(str::to_owned);
    let image = page
        .lines()
        .filter_map(|line| line.strip_prefix("ENTRYPOINT "))
        .map(|words| serde_json::from_str::<Vec<String>>(words).unwrap().join(" "));
    let commands: Vec<String> = unit.chain(image).collect();
    assert_eq!(commands.len(), 2);
    for command in commands {
        let parsed = Cli::command().try_get_matches_from(command.split_whitespace());
        let run = parsed.unwrap_or_else(|error| panic!("{command}: {error}"));
        let program = run.subcommand_matches("run").unwrap().get_raw("command").unwrap().count();
        assert_eq!(program, 2, "{command}");
    }
}

#[test]
fn every_link_to_a_file_leads_somewhere() {
    for document in documents() {
        let text = std::fs::read_to_string(&document).unwrap();
        for link in text.split("](").skip(1).filter_map(|rest| rest.split(')').next()) {
            if link.contains("://") {
                continue;
            }
            let (file, heading) = link.split_once('#').unwrap_or((link, ""));
            let target = if file.is_empty() { document.clone() } else { document.parent().unwrap().join(file) };
            assert!(target.exists(), "{}: {link}", document.display());
            let headings = std::fs::read_to_string(&target).unwrap_or_default();
            let is_there = headings.lines().any(|line| line.starts_with('#') && anchor(line) == heading);
            assert!(heading.is_empty() || is_there, "{}: {link}", document.display());
        }
    }
}

#[test]
fn every_page_is_linked_from_the_index() {
    let index = std::fs::read_to_string("docs/README.md").unwrap();
    for document in documents() {
        let Ok(page) = document.strip_prefix("docs") else { continue };
        let is_linked = index.contains(&format!("]({})", page.display()));
        assert!(is_linked || page.starts_with("runbooks") || page.ends_with("README.md"), "{}", page.display());
    }
}

#[test]
fn install_commands_use_the_lock_file() {
    for document in documents() {
        let text = std::fs::read_to_string(&document).unwrap();
        let is_locked = text.split("cargo install ").skip(1).all(|rest| rest.starts_with("--locked"));
        assert!(is_locked || document.ends_with("CHANGELOG.md"), "{}", document.display());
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

/// Returns a flag's default as the table shows it: clap's default, or the help text's description of a computed one.
fn default(arg: &Arg) -> String {
    if let Some(default) = arg.get_default_values().first() {
        return default.to_string_lossy().into_owned();
    }
    let help = arg.get_help().unwrap().to_string();
    if help.contains("(required") {
        return "required".to_owned();
    }
    match help.split_once("(default: ") {
        Some((_, rest)) => {
            rest.strip_suffix(')').unwrap_or_else(|| panic!("{help}: the default comes last")).to_owned()
        }
        None => "none".to_owned(),
    }
}

/// Returns all Markdown documents, without symbolic links.
fn documents() -> Vec<PathBuf> {
    let mut all: Vec<PathBuf> =
        ["README.md", "ARCHITECTURE.md", "CHANGELOG.md", "CONTRIBUTING.md", "SECURITY.md"].map(PathBuf::from).into();
    let charts =
        ["charts/redleader", "charts/redleader-injector", "charts/redleader-lib", "charts/redleader-monitoring"];
    let manual = ["docs", "docs/getting-started", "docs/guides", "docs/concepts", "docs/reference", "docs/runbooks"];
    for directory in manual.into_iter().chain(charts).chain(["deploy", "benches", "tests"]) {
        let pages = std::fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path());
        all.extend(pages.filter(|path| path.extension().is_some_and(|of| of == "md") && !path.is_symlink()));
    }
    all
}

/// Returns the Rust source files under a directory.
fn files_under(directory: &str) -> Vec<PathBuf> {
    let (mut open, mut files) = (vec![PathBuf::from(directory)], Vec::new());
    while let Some(directory) = open.pop() {
        let (directories, found): (Vec<PathBuf>, Vec<PathBuf>) =
            std::fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path()).partition(|path| path.is_dir());
        open.extend(directories);
        files.extend(found.into_iter().filter(|path| path.extension() == Some("rs".as_ref())));
    }
    files
}

/// Returns the subcommands that the help shows.
fn commands() -> Vec<Command> {
    Cli::command().get_subcommands().filter(|of| !of.is_hide_set()).cloned().collect()
}

fn command(name: &str) -> Command {
    commands().into_iter().find(|command| command.get_name() == name).unwrap()
}

/// Returns the flags that the help shows, except `--help` and `--version`.
fn flags(command: &Command) -> impl Iterator<Item = &Arg> {
    let is_own = |arg: &&Arg| matches!(arg.get_id().as_str(), "help" | "version");
    command.get_arguments().filter(move |arg| !arg.is_positional() && !arg.is_hide_set() && !is_own(arg))
}

/// Returns the link anchor of a heading.
fn anchor(heading: &str) -> String {
    let text = heading.trim_start_matches('#').trim().to_lowercase();
    let kept = text.chars().filter(|c| c.is_alphanumeric() || matches!(c, ' ' | '-' | '_'));
    kept.map(|c| if c == ' ' { '-' } else { c }).collect()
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

/// Maps the first cell of each row to the second and third, for all tables with this header. Asserts that each row has
/// a meaning.
fn by_name(page: &str, header: &str) -> BTreeMap<String, [String; 2]> {
    let meant = |row: Vec<String>| {
        assert!(!row[3].is_empty(), "{}: no meaning", row[0]);
        (row[0].clone(), [row[1].clone(), row[2].clone()])
    };
    table(page, header).into_iter().map(meant).collect()
}

fn first_cells(page: &str, header: &str) -> Vec<String> {
    table(page, header).into_iter().map(|row| row[0].clone()).collect()
}

/// Returns the type of every metric in `/metrics` of a leader, and of a standby behind another elector.
fn types() -> BTreeMap<String, String> {
    let (replica, leadership, now) = leader();
    let metrics = Metrics::new(&replica, &["a:6379".to_owned()]).unwrap();
    metrics.publisher(Target::Label).pending(false);
    metrics.proxy().unwrap();
    let holder = Some(Holder { owner: Owner::found("client-go"), token: None, until: now + Duration::from_secs(1) });
    let nodes = vec![NodeView { name: "lease default/job".to_owned(), ..leadership.nodes[0].clone() }];
    let standby = Leadership { belief: None, holder, nodes, ..leadership.clone() };
    let text = metrics.render(&leadership, now, now) + &metrics.render(&standby, now, now);
    let types = text.lines().filter_map(|line| line.strip_prefix("# TYPE ")?.split_once(' '));
    types.map(|(name, kind)| (name.to_owned(), kind.to_owned())).collect()
}

/// Returns a sample leader, for rendering every JSON field and metric.
fn leader() -> (Replica, Leadership, Moment) {
    let now = Moment::from_micros(1_000_000_000);
    let node = NodeView {
        name: "a:6379".to_owned(),
        up: true,
        vote: Vote::Granted,
        lease: Some(now + Duration::from_secs(1)),
        quarantined_until: None,
        latency: None,
        error: None::<Kind>,
        clock_offset_us: Some(1),
        clock_rate_ppm: Some(1),
        evicts: false,
        no_expiry: false,
    };
    let until = now + Duration::from_secs(5);
    let belief = Belief {
        token: 7,
        since: now,
        work_until: until,
        deadline: until,
        extended_at: now,
        stepping_down: None::<StepDown>,
    };
    let leadership = Leadership {
        phase: State::Leader,
        draining: false,
        belief: Some(belief),
        work: None,
        holder: None,
        last_step_down: None,
        quarantine: Duration::from_secs(8),
        quorum: 1,
        quorum_seen: Some(now),
        list_mismatch: false,
        app_healthy: Some(true),
        nodes: vec![node],
    };
    (Replica::parse("job", "a").unwrap(), leadership, now)
}
