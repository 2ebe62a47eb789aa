//! Checks that code written for the last release still compiles against this build.
//!
//! Its examples come from the Git history. `tests/fixtures/released-api.rs` uses every library item that its rustdoc
//! lists, except the deprecated ones.
//! `UPDATE=1 cargo test --test released -- --include-ignored --test-threads=1` generates that file.

#![allow(
    unreachable_pub,
    clippy::unwrap_used,
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "a test may panic and print, and nothing here is anyone's API"
)]

mod signatures;
mod syntax;

#[rustfmt::skip]
#[path = "../fixtures/released-api.rs"]
mod released_api;

use std::collections::BTreeSet;
use std::fs::read_to_string;
use std::path::{Path, PathBuf};

use test_support::Released;

const RECORD: &str = "tests/fixtures/released-api.rs";
const UPDATE: &str = "run UPDATE=1 cargo test --test released -- --include-ignored --test-threads=1";

fn sources() -> PathBuf {
    Released::newest().sources().expect("the Git history has the last release: run git fetch --unshallow")
}

/// Returns the first line of [`RECORD`].
fn header() -> String {
    let version = Released::newest().version;
    format!("//! The library API of {version}, written by `tests/released/main.rs`.\n")
}

/// Only the test that runs rustdoc writes the record, so this fails for a release that has not been recorded.
#[test]
fn the_whole_of_the_last_release_is_compiled() {
    assert!(read_to_string(RECORD).unwrap().starts_with(&header()), "{RECORD} is out of date: {UPDATE}");
}

/// Returns the path of each example in a source tree, and its lines without comments. A package in `examples` is left
/// out, because it has dependencies of its own.
fn examples(sources: &Path) -> Vec<(PathBuf, Vec<String>)> {
    let paths = std::fs::read_dir(sources.join("examples")).unwrap().map(|entry| entry.unwrap().path());
    let with_code = |path: PathBuf| {
        let text = read_to_string(&path).unwrap();
        (path, text.lines().filter(|line| !line.trim_start().starts_with("//")).map(str::to_owned).collect())
    };
    paths.filter(|path| path.extension().is_some_and(|extension| extension == "rs")).map(with_code).collect()
}

#[test]
#[ignore = "needs history"]
fn the_examples_of_the_last_release_compile_as_they_were() {
    let released = examples(&sources());
    assert!(!released.is_empty(), "the release has no examples");

    // Cargo compiles this build's examples anyway.
    let current: BTreeSet<_> = examples(Path::new(".")).into_iter().map(|(_, code)| code).collect();
    let changed = released.iter().filter(|(_, code)| !current.contains(code));
    let modules: String =
        changed.enumerate().map(|(index, (path, _))| format!("#[path = {path:?}]\nmod example_{index};\n")).collect();

    let list = Path::new(env!("CARGO_TARGET_TMPDIR")).join("released-examples.rs");
    std::fs::write(&list, modules).unwrap();
    let mut cargo = test_support::cargo();
    cargo.args(["build", "--locked", "--test=released-examples"]).env("RELEASED_EXAMPLES", list);
    let output = cargo.output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}

/// Returns the rustdoc JSON of `redleader` and `redleader-core` in the last release. It reuses the dependencies that
/// the lints have compiled.
fn rustdoc() -> [serde_json::Value; 2] {
    let target = Path::new(env!("CARGO_TARGET_TMPDIR")).parent().unwrap();
    let mut cargo = test_support::cargo();
    cargo.args(["doc", "--no-deps", "--lib", "--example=elector", "--locked", "--target-dir"]).arg(target);
    cargo.args(["--package=redleader", "--package=redleader-core"]).current_dir(sources());
    // A distinct profile setting separates the release's artifacts from this build's.
    cargo.arg("--config=profile.dev.package.redleader-core.debug=false");
    cargo.env("RUSTDOC", concat!(env!("CARGO_MANIFEST_DIR"), "/scripts/rustdoc-json"));
    // Otherwise the JSON lacks the items that a hidden module defines and a documented one re-exports.
    cargo.env("RUSTDOCFLAGS", "--document-hidden-items");
    assert!(cargo.status().unwrap().success());

    let read = |name| read_to_string(target.join(format!("doc/{name}.json"))).unwrap();
    ["redleader", "redleader_core"].map(|name| serde_json::from_str(&read(name)).unwrap())
}

#[test]
#[ignore = "slow"]
fn the_signatures_of_the_last_release_are_those_that_rustdoc_lists() {
    let [library, core] = rustdoc();
    let text = header() + &signatures::of(&library, &core);

    if std::env::var_os("UPDATE").is_some() {
        std::fs::write(RECORD, &text).unwrap();
    }
    assert!(read_to_string(RECORD).unwrap() == text, "{RECORD} is out of date: {UPDATE}");
}
