//! `redleader_client.testing` under unittest, without a sidecar.

use std::process::Command;
use std::time::Duration;

use test_support::markdown::code_block;
use test_support::python_client::python;
use test_support::{TempDir, run};

const TIMEOUT: Duration = Duration::from_mins(2);

#[test]
#[ignore = "needs python-libraries"]
fn a_stubborn_task_fails_only_its_own_test() {
    // The orderly tests run last, and use the name of the tasks that still run.
    let output = run("unittest", unittest(&["fake.Stubborn", "fake.Orderly"]), TIMEOUT);

    assert_eq!(output.stderr.matches("AssertionError: the task 'work' has not ended").count(), 6, "{}", output.stderr);
    assert!(output.stderr.contains("Ran 11 tests"), "{}", output.stderr);
    assert!(output.stderr.trim_end().ends_with("FAILED (failures=6)"), "{}", output.stderr);
}

#[test]
#[ignore = "needs python-libraries"]
fn the_unit_test_in_the_reference_passes() {
    let directory = TempDir::new();
    directory.write("example.py", &code_block("docs/reference/python.md", "Unit tests", "python"));

    let mut command = unittest(&["example"]);
    command.current_dir(directory.path());
    let output = run("unittest", command, TIMEOUT);
    assert_eq!(output.code, 0, "{}", output.stderr);
    assert!(output.stderr.contains("Ran 1 test"), "{}", output.stderr);
}

fn unittest(tests: &[&str]) -> Command {
    let mut command = python();
    command.args(["-W", "error", "-m", "unittest"]).args(tests).current_dir("tests/programs/python-client");
    // Anything that bypasses the fake election raises.
    command.env("REDLEADER_URL", "invalid");
    command
}
