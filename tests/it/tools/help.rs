//! The help, and the suggestions after a typo.

use std::process::Command;

use clap::CommandFactory as _;

use redleader::internals::cli::Cli;
use test_support::{BRIEF, Output, binary, redleader, run};

fn command_line(words: &str) -> Output {
    redleader(&words.split(' ').collect::<Vec<_>>(), &[])
}

#[test]
fn the_short_help_of_run_has_two_examples_and_at_most_60_lines() {
    for columns in ["80", "200"] {
        let mut command = Command::new(binary());
        command.args(["run", "-h"]).env("COLUMNS", columns);
        let help = run("help", command, BRIEF).stdout;
        assert!(help.lines().count() <= 60, "{help}");
        assert_eq!(help.matches("redleader run --lock").count(), 2, "{help}");
        assert!(["--lock <", "--redis <", "--ttl <", "run --help"].iter().all(|part| help.contains(part)), "{help}");
    }
}

#[test]
fn every_flag_of_run_is_in_the_long_help_the_man_page_and_the_completions() {
    let cli = Cli::command();
    let run = cli.find_subcommand("run").unwrap();
    for (words, prefix) in [
        ("run --help", "      --"),
        ("completions man", "--"),
        ("completions bash", "--"),
        ("completions zsh", "--"),
        ("completions fish", "-l "),
    ] {
        let text = command_line(words).stdout.replace('\\', "");
        for flag in run.get_arguments().filter_map(clap::Arg::get_long) {
            assert!(text.contains(&format!("{prefix}{flag}")), "--{flag} in {words}");
        }
    }
    // A flag with a single paragraph has only a short help.
    let hook = run.get_arguments().find(|arg| arg.get_id() == "on_stepped_down").unwrap();
    assert!(command_line("completions man").stdout.contains(&hook.get_help().unwrap().to_string()));
}

#[test]
fn help_is_a_command_too() {
    for (words, same) in [("help", "--help"), ("help status", "status --help"), ("help run -- true", "run --help")] {
        let output = command_line(words);
        assert_eq!((output.code, output.stdout), (0, command_line(same).stdout), "{words}");
    }
}

#[test]
fn a_typo_gets_a_suggestion_and_no_secret_is_echoed() {
    for (words, expected) in [
        ("run --lok S3cr3t", Some("'--lock'")),
        ("run --redsi=redis://:S3cr3t@h", Some("'--redis'")),
        ("run --redis-password=S3cr3t", Some("'--redis-password-file'")),
        ("status --wach", Some("'--watch'")),
        ("--verison", Some("'--version'")),
        ("stauts", Some("'status'")),
        ("help stauts", Some("'status'")),
        ("help redis://:S3cr3t@h", None),
        ("run --lockS3cr3t", None),
        ("drain --lok", None),
        ("watchdg", None),
    ] {
        let output = command_line(words);
        let suggested = output.stderr.lines().find_map(|line| Some(line.split_once(" exists: ")?.1));
        assert_eq!((output.code, suggested), (64, expected), "{words}: {}", output.stderr);
        assert!(!output.stderr.contains("S3cr3t"), "{words}: {}", output.stderr);
    }
}
