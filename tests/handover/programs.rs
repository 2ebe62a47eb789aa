//! Builds and lints the programs in `tests/apps`.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use test_support::{cache, repository, run};

/// Go may have to compile its standard library first.
const BUILD_TIMEOUT: Duration = Duration::from_mins(10);
/// With these flags Go shares the compiled standard library with the other Go programs of the tests.
const GO_FLAGS: [&str; 3] = ["-trimpath", "-buildvcs=false", "-gcflags=all=-dwarf=false"];

/// Returns the command that runs a file in `tests/apps`.
pub fn program(file: &str) -> Command {
    let interpreter = match file.split_once('.').unwrap() {
        (name, "go") => return Command::new(compile(name)),
        (_, "mjs") => "node",
        (_, "py") => python(),
        _ => "bash",
    };
    let mut command = Command::new(interpreter);
    command.arg(source(file));
    command
}

fn source(file: &str) -> PathBuf {
    repository().join("tests/apps").join(file)
}

/// Returns a Python that has `requests`. apt installs it only for the system's Python, which may not be first in PATH.
fn python() -> &'static str {
    let has_requests = |python: &&str| {
        let mut command = Command::new(python);
        command.args(["-c", "import requests"]);
        run(python, command, BUILD_TIMEOUT).code == 0
    };
    ["python3", "/usr/bin/python3"].into_iter().find(has_requests).expect("scripts/setup has installed requests")
}

/// Compiles a Go program once for all test processes, and again when its source changes.
fn compile(name: &str) -> PathBuf {
    let directory = Path::new(env!("CARGO_TARGET_TMPDIR")).join("apps");
    std::fs::create_dir_all(&directory).unwrap();
    let lock = File::create(directory.join("lock")).unwrap();
    lock.lock().unwrap();
    let file = format!("{name}.go");
    let (binary, compiled, text) = (directory.join(name), directory.join(&file), std::fs::read(source(&file)).unwrap());
    if !binary.exists() || std::fs::read(&compiled).ok().as_ref() != Some(&text) {
        check("go", &[&["build"], &GO_FLAGS[..], &["-o", binary.to_str().unwrap(), &file]].concat());
        std::fs::write(compiled, text).unwrap();
    }
    binary
}

fn check(tool: &str, args: &[&str]) {
    let mut command = Command::new(tool);
    command.args(args).current_dir(source("")).env("CGO_ENABLED", "0");
    let output = run(tool, command, BUILD_TIMEOUT);
    assert_eq!(output.code, 0, "{tool} {args:?}: {}{}", output.stdout, output.stderr);
}

#[test]
#[ignore = "needs Go, mypy and TypeScript: make test"]
fn the_programs_pass_their_linters() {
    for file in ["server.go", "client.go"] {
        check("go", &[&["vet"], &GO_FLAGS[..], &[file]].concat());
    }
    check("mypy", &["--strict", "--no-warn-unused-ignores", "--cache-dir=/dev/null", "client.py"]);
    let modules = cache().join("typescript/node_modules").display().to_string();
    let flags = "--noEmit --checkJs --strict --skipLibCheck --module nodenext --types node server.mjs client.mjs";
    let types = format!("{modules}/@types");
    check(&format!("{modules}/.bin/tsc"), &flags.split(' ').chain(["--typeRoots", &types]).collect::<Vec<_>>());
}
