//! Generates the tables of flags from the help, and the table of metrics from their definitions. With `UPDATE=1`, the
//! tests rewrite the pages.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use clap::{Arg, Command, CommandFactory};
use redleader::clock::Moment;
use redleader::internals::cli::Cli;
use redleader::internals::metrics::Target;
use redleader::internals::metrics::{DEFINITIONS, Metrics};
use redleader::internals::named_work::{NamedWork, WorkReport};
use redleader_core::event::StepDown;
use redleader_core::leadership::{Belief, Holder, Leadership, NodeView, State, Vote};
use redleader_core::name::{Owner, Replica};
use redleader_core::reply::Kind;
use test_support::setting;

#[test]
fn the_flag_reference_is_generated_from_the_help() {
    let run = command("run");
    let mut sections: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    for arg in flags(&run) {
        let heading = arg.get_help_heading().unwrap().split(" (").next().unwrap();
        let variable = arg.get_env().unwrap().to_string_lossy();
        let row = format!("| `{}` | `{variable}` | {} | {} |", name(arg), default(arg), meaning(arg));
        sections.entry(heading).or_default().push(row);
    }
    compare("docs/reference/flags.md", "| flag | environment | default | meaning |", sections);
}

#[test]
fn the_flags_of_the_other_commands_are_generated_from_the_help() {
    let of_run: BTreeSet<String> = flags(&command("run")).map(name).collect();
    // Commands share a row if their flag has the same name, default and meaning.
    let mut rows: Vec<(Vec<String>, String)> = Vec::new();
    for command in commands() {
        for arg in flags(&command).filter(|arg| !of_run.contains(&name(arg))) {
            let command_name = format!("`{}`", command.get_name());
            let cells = format!("`{}` | {} | {}", name(arg), default(arg), meaning(arg));
            match rows.iter_mut().find(|(_, listed)| *listed == cells) {
                Some((names, _)) => names.push(command_name),
                None => rows.push((vec![command_name], cells)),
            }
        }
    }
    let lines: Vec<String> = rows.iter().map(|(names, cells)| format!("| {} | {cells} |", names.join(", "))).collect();
    let sections = [("Command-specific flags", lines)].into();
    compare("docs/reference/commands.md", "| command | flag | default | meaning |", sections);
}

#[test]
fn the_table_of_metrics_is_generated_from_their_definitions() {
    let types = types();
    let rows = DEFINITIONS
        .iter()
        .map(|of| format!("| `{}` | {} | {} | {} |", of.name, types[of.name], of.labels.join(", "), of.help));
    let sections = [("All metrics", rows.collect())].into();
    compare("docs/reference/metrics.md", "| name | type | labels | meaning |", sections);
    // The page mentions the process metrics without listing them.
    let is_defined = |name: &str| DEFINITIONS.iter().any(|of| of.name == name);
    assert_eq!(types.keys().find(|name| !is_defined(name) && !name.starts_with("process_")), None);
}

/// Asserts that each table with this header has the rows for the heading above it, and that no heading is missing.
fn compare(page: &str, header: &str, mut sections: BTreeMap<&str, Vec<String>>) {
    let text = std::fs::read_to_string(page).unwrap();
    let mut lines = text.lines().peekable();
    let mut expected = Vec::new();
    let mut heading = "";
    while let Some(line) = lines.next() {
        heading = line.strip_prefix("## ").unwrap_or(heading);
        expected.push(line.to_owned());
        if line == header {
            expected.extend(lines.next().map(str::to_owned));
            while lines.next_if(|row| row.starts_with('|')).is_some() {}
            expected.extend(sections.remove(heading).unwrap_or_else(|| panic!("{page}: no rows for {heading}")));
        }
    }
    assert!(sections.is_empty(), "{page}: add a heading and an empty table for {:?}", sections.keys());
    let expected = expected.join("\n") + "\n";
    if text != expected {
        assert!(setting("UPDATE").is_some(), "{page} is out of date: run UPDATE=1 cargo test --test docs");
        std::fs::write(page, expected).unwrap();
    }
}

/// Returns the subcommands that the help shows.
pub(crate) fn commands() -> Vec<Command> {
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

fn name(arg: &Arg) -> String {
    format!("--{}", arg.get_long().unwrap())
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

/// Returns a flag's long help as one table cell, without the default, and with links to the pages that it names.
fn meaning(arg: &Arg) -> String {
    let help = arg.get_long_help().or(arg.get_help()).unwrap().to_string();
    let paragraphs = help.split("\n\n").map(|paragraph| {
        let text = paragraph.split(" (default: ").next().unwrap();
        let words = text.trim_end_matches('.').split(' ').map(|word| match word.strip_prefix("docs/") {
            Some(page) => format!("[{word}](../{page})"),
            None if word.contains("://") || word.starts_with('{') => code(word),
            None => word.replace('*', r"\*"),
        });
        words.collect::<Vec<_>>().join(" ").replace('|', r"\|") + "."
    });
    paragraphs.collect::<Vec<_>>().join("<br>")
}

/// Puts a URL or a JSON text into backticks, apart from the punctuation that follows it.
fn code(word: &str) -> String {
    let text = word.trim_end_matches([',', '.']);
    format!("`{}`{}", text.trim_matches('`'), &word[text.len()..])
}

/// Returns the type of every metric in `/metrics` of a leader, and of a standby behind another elector.
fn types() -> BTreeMap<String, String> {
    let (replica, leadership, now) = leader();
    let metrics = Metrics::new(&replica, &["a:6379".to_owned()]).unwrap();
    metrics.publisher(Target::Label).pending(false);
    metrics.proxy().unwrap();
    let work = WorkReport { name: "job".to_owned(), stalls_after: Duration::from_secs(1), progress: None };
    let named_work = NamedWork::default();
    named_work.note(&work, now).unwrap();
    let work = named_work.statuses(&leadership, now);
    let holder = Some(Holder { owner: Owner::found("client-go"), token: None, until: now + Duration::from_secs(1) });
    let nodes = vec![NodeView { name: "lease default/job".to_owned(), ..leadership.nodes[0].clone() }];
    let standby = Leadership { belief: None, holder, nodes, ..leadership.clone() };
    let text = metrics.render(&leadership, &work, now, now) + &metrics.render(&standby, &[], now, now);
    let types = text.lines().filter_map(|line| line.strip_prefix("# TYPE ")?.split_once(' '));
    types.map(|(name, kind)| (name.to_owned(), kind.to_owned())).collect()
}

/// Returns a sample leader, for rendering every JSON field and metric.
pub(crate) fn leader() -> (Replica, Leadership, Moment) {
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
