//! The selection of tests: `tests/suites.txt`, and how `scripts/suites` and `scripts/test` apply such a table.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use test_support::{Output, TempDir, run};

const TABLE: &str = "\
[commands]
small  quick
large  quick slow

[tests]
it     quick  proxy::short
it     slow   proxy::* *_as_root
it     quick  *

[prerequisites]
it     sh,no-such-program  *_as_root
";

/// The tests that the imitated harness lists.
const NAMES: &str = "proxy::long proxy::short proxy::shorter lock::is_kept_as_root lock::proxy::is_kept";

/// Imitates the harness, and defines a tier whose only part prints the names that it would run.
const PRELUDE: &str = r#"
. "$0/scripts/test"
harness() { printf '%s: test\n' $NAMES; }
print_names() { printf 'runs %s\n' "${@:2}"; }
tier_all() { suite "quick slow" tests for_each_target print_names; }
"#;

/// Runs shell commands in a copy of the scripts that has this table.
fn shell(table: &str, commands: &str) -> Output {
    let root = TempDir::new();
    std::fs::create_dir(root.join("scripts")).unwrap();
    std::fs::create_dir(root.join("tests")).unwrap();
    for file in ["scripts/test", "scripts/retries.sh"] {
        std::fs::copy(file, root.join(file)).unwrap();
    }
    root.write("tests/suites.txt", table);

    // Linux would not execute a copy while another test's child has inherited it open for writing.
    let script = Path::new("scripts/suites").canonicalize().unwrap();
    std::os::unix::fs::symlink(script, root.join("scripts/suites")).unwrap();

    let mut bash = Command::new("bash");
    bash.args(["-c", &format!("{PRELUDE}{commands}")]).arg(root.path());
    bash.env("NAMES", NAMES).env("TEST_BINARY", std::env::current_exe().unwrap()).env_remove("CI");
    run("scripts/test", bash, Duration::from_mins(1))
}

fn names_that_ran(output: &Output) -> Vec<&str> {
    output.stdout.lines().filter_map(|line| line.strip_prefix("runs ")).collect()
}

#[track_caller]
fn assert_fails_with(output: &Output, message: &str) {
    let has_message = output.stdout.contains(message) || output.stderr.contains(message);
    assert!(output.code == 1 && has_message, "{output:?}");
}

#[test]
fn every_test_target_has_a_row() {
    let table = std::fs::read_to_string("tests/suites.txt").unwrap();
    let rows = table.split("\n[").find(|section| section.starts_with("tests]")).unwrap();

    for entry in std::fs::read_dir("tests").unwrap() {
        let path = entry.unwrap().path();
        let is_target = path.extension().is_some_and(|extension| extension == "rs") || path.join("main.rs").exists();
        let name = path.file_stem().unwrap().to_str().unwrap();

        // The cluster cases have a harness of their own.
        if is_target && name != "e2e" {
            assert!(rows.contains(&format!("\n{name} ")), "tests/suites.txt has no row for the target {name}");
        }
    }
}

#[test]
fn the_first_row_that_matches_the_whole_name_wins() {
    let output = shell(TABLE, "use_command small; main all");
    assert_eq!(output.code, 0, "{output:?}");
    assert_eq!(names_that_ran(&output), ["proxy::short", "lock::proxy::is_kept"]);
}

#[test]
fn a_missing_prerequisite_is_reported_and_leaves_out_only_its_tests() {
    let output = shell(TABLE, "use_command large; main all");
    assert_eq!(output.code, 0, "{output:?}");
    assert_eq!(names_that_ran(&output), ["proxy::long", "proxy::short", "proxy::shorter", "lock::proxy::is_kept"]);

    let not_run: Vec<&str> = output.stdout.lines().filter(|line| line.starts_with("not run: ")).collect();
    assert_eq!(not_run, ["not run: tests of it that need no-such-program (run scripts/setup as root)"]);
}

#[test]
fn a_missing_prerequisite_fails_in_ci() {
    assert_fails_with(&shell(TABLE, "CI=true; use_command large; main all"), "a prerequisite is missing");
}

#[test]
fn no_runner_starts_if_every_test_lacks_a_prerequisite() {
    let output = shell(&format!("{TABLE}it no-such-program *\n"), "use_command large; main all");
    assert!(output.code == 0 && names_that_ran(&output).is_empty(), "{output:?}");
}

#[test]
fn a_suite_that_no_part_starts_is_reported() {
    let output = shell(&TABLE.replace("slow", "new"), "CI=true; use_command large; main all");
    assert_fails_with(&output, "not run: suite new");
}

#[test]
fn an_unknown_command_is_an_error() {
    assert_fails_with(&shell(TABLE, "use_command medium; main all"), "there is no command medium");
}

#[test]
fn a_mistake_in_the_table_is_an_error() {
    for (right, wrong, message) in [
        ("proxy::* ", "proxy::* renamed::* ", "the pattern renamed::* decides no test of it"),
        ("proxy::* ", "proxy::* proxy::long ", "the pattern proxy::long decides no test of it"),
        ("program  *_as_root", "program  *_as_admin", "the pattern *_as_admin decides no test of it"),
        ("it     quick  *\n", "", "no row matches it lock::proxy::is_kept"),
        ("it     quick  *\n", "it quick\n", "line 8 needs three columns"),
        ("it     quick  *\n", "it quik *\n", "no command runs the suite quik"),
        ("small  quick", "small  quik", "the suite quik has no row"),
    ] {
        assert_fails_with(&shell(&TABLE.replace(right, wrong), "use_command small; main all"), message);
    }
}

#[test]
fn make_test_rejects_a_test_that_needs_more_than_redis() {
    // This binary has such a test in the module `application`.
    let commands = r#"harness() { "$TEST_BINARY" "${@:2}"; }; use_command test; main all"#;
    let table = "[commands]\ntest quick\nother other\n[tests]\ntidy other packages::*\ntidy quick *\n";
    let output = shell(table, commands);
    assert_fails_with(&output, "need another suite in tests/suites.txt\ntest application::");

    let output = shell(&table.replace("packages::*", "packages::* application::*"), commands);
    assert_eq!(output.code, 0, "{output:?}");
}
