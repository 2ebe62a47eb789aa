//! The two complete programs of docs/guides/rust.md, which are also in `examples/` and open the crate's documentation.

use std::process::Command;

use crate::contract::documented;
use test_support::{Flavour, LONG, Process, Server, ServerOptions, Servers, assert_safe, eventually, example, run};

/// Returns the command that runs the example on these nodes. Asserts that its code matches the page, except for the
/// addresses.
fn program(name: &str, heading: &str, nodes: &Servers) -> Command {
    let code = |text: &str| -> Vec<String> {
        let is_shared = |line: &&str| !["//", "#![", "let nodes ="].iter().any(|start| line.starts_with(start));
        text.lines().map(str::trim).filter(|line| !line.is_empty()).filter(is_shared).map(str::to_owned).collect()
    };
    let file = std::fs::read_to_string(format!("examples/{name}.rs")).unwrap();
    assert_eq!(code(&documented::example("docs/guides/rust.md", heading)), code(&file));
    let mut command = example(name);
    command.args(nodes.urls());
    command
}

#[test]
#[ignore = "needs redis"]
fn one_of_two_copies_reports_and_the_other_after_its_death() {
    let nodes = Servers::start(3);
    let start = |who| Process::start(who, program("election", "Elect a leader", &nodes));
    let token =
        |copy: &Process| copy.stdout().first()?.text.strip_prefix("reporting under token ")?.parse::<u64>().ok();
    let copies = [start("a"), start("b")];
    let (at, first) = eventually("one reports", LONG, || (0..2).find_map(|at| Some((at, token(&copies[at])?))));
    assert_safe!(token(&copies[1 - at]).is_none(), "both copies report");
    copies[at].kill();
    assert_safe!(eventually("the other reports", LONG, || token(&copies[1 - at])) > first);
}

#[test]
#[ignore = "needs redis"]
fn the_report_is_written_under_the_lock_which_is_free_afterwards() {
    let nodes = Servers::start(1);
    let output = run("lock", program("lock", "Take a lock", &nodes), LONG);
    assert_eq!((output.code, output.stdout.trim()), (0, "writing the report"), "{}", output.stderr);
    let node = nodes.iter().next().unwrap();
    assert!(node.cli(&["INFO", "commandstats"]).text().contains("cmdstat_set:calls=1,"));
    assert_eq!(node.cli(&["EXISTS", "nightly-report"]).int(), Some(0));
}

#[test]
fn the_front_page_has_the_guides_program() {
    let page: String = include_str!("../../../src/lib.rs")
        .lines()
        .filter_map(|line| line.strip_prefix("//!"))
        .map(|line| format!("{}\n", line.trim_prefix(' ')))
        .collect();
    assert!(page.contains(documented::example("docs/guides/rust.md", "Elect a leader").trim()), "{page}");
}

#[test]
#[ignore = "needs redis"]
fn the_first_program_reports_a_wrong_password() {
    let server = Server::start(Flavour::Redis70, ServerOptions::new().password("right"));
    let mut command = example("election");
    command.arg(format!("redis://:wrong@{}", server.address()));

    let process = Process::start("election", command);
    eventually("it names the error", LONG, || process.stderr().into_iter().find(|line| line.text.contains("auth")));
}
