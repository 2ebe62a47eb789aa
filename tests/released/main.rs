//! Checks that code written for each release still compiles against this build.
//!
//! `tests/fixtures/written-for-VERSION` has each release's examples, and for each crate a file that uses every library
//! item that rustdoc lists. Anything that is unchanged since an earlier release is left out.
//! `UPDATE=1 cargo test --test released -- --ignored` generates those files.

#![allow(
    unreachable_pub,
    clippy::unwrap_used,
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "a test may panic and print, and nothing here is anyone's API"
)]

mod signatures;
mod syntax;

#[path = "../fixtures/written-for-0.2.0"]
#[allow(unused, deprecated, reason = "they are compiled and not run, and old names keep working")]
mod written_for_0_2_0 {
    mod elector;
    mod fencing_http;
    mod fencing_postgres;
    mod fencing_redis;
    mod held_task;
    #[rustfmt::skip]
    mod redleader;
    #[expect(clippy::wildcard_enum_match_arm, reason = "its wildcard covers the errors that were added later")]
    mod whole_library;
}

#[path = "../fixtures/written-for-0.3.0"]
#[allow(unused, deprecated, reason = "they are compiled and not run, and old names keep working")]
mod written_for_0_3_0 {
    mod open_connections;
    #[rustfmt::skip]
    mod redleader;
    #[rustfmt::skip]
    mod redleader_core;
}

#[path = "../fixtures/written-for-4e8cfcd"]
#[allow(unused, deprecated, reason = "they are compiled and not run, and old names keep working")]
mod written_for_4e8cfcd {
    #[rustfmt::skip]
    mod redleader;
    #[rustfmt::skip]
    mod redleader_core;
}

use std::collections::BTreeSet;
use std::fs::read_to_string;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The version, crate and path prefixes of each released library. 0.2.0 also exposed the CLI's internals, but its
/// documentation states that those may change in any release.
const LIBRARIES: [(&str, &str, &str); 5] = [
    (
        "0.2.0",
        "redleader",
        "clock election::Elector election::event election::leadership election::timing election::watch redsync::mutex \
         redsync::name redsync::url",
    ),
    ("0.3.0", "redleader", ""),
    ("0.3.0", "redleader_core", "timing::Timing leadership"),
    ("4e8cfcd", "redleader", ""),
    ("4e8cfcd", "redleader_core", "timing::Timing leadership"),
];

/// Returns the sources of a release, or `None` if this checkout's history lacks it.
fn sources(version: &str) -> Option<PathBuf> {
    let output = Command::new("scripts/last-release").arg(version).output().unwrap();
    assert!(matches!(output.status.code(), Some(0 | 77)), "{output:?}");
    output.status.success().then(|| String::from_utf8(output.stdout).unwrap().trim().into())
}

/// Returns the lines of a Rust file without its comments, or `None` if the file does not exist.
fn code(file: &Path) -> Option<Vec<String>> {
    let text = read_to_string(file).ok()?;
    Some(text.lines().filter(|line| !line.trim_start().starts_with("//")).map(str::to_owned).collect())
}

/// A released example needs a fixture copy only if this build's version of its code differs.
#[test]
fn the_examples_of_each_release_are_compiled_as_they_were() {
    let mut directories = vec![PathBuf::from("examples")];
    for (version, ..) in LIBRARIES {
        let Some(sources) = sources(version) else { return };
        let copies = format!("tests/fixtures/written-for-{version}");
        directories.push(PathBuf::from(&copies));
        for example in std::fs::read_dir(sources.join("examples")).unwrap().map(Result::unwrap) {
            let is_in = |directory: &PathBuf| code(&directory.join(example.file_name())) == code(&example.path());
            assert!(directories.iter().any(is_in), "copy {} to {copies}", example.path().display());
        }
    }
}

/// Returns the rustdoc JSON of a release. It reuses the dependencies that the lints have compiled.
fn listed(version: &str, name: &str) -> serde_json::Value {
    let sources = sources(version).expect("the history has the release");
    let target = Path::new(env!("CARGO_TARGET_TMPDIR")).parent().unwrap();
    let mut cargo = test_support::cargo();
    cargo.args(["doc", "--no-deps", "--lib", "--example=elector", "--locked", "--target-dir"]).arg(target);
    // A distinct profile setting separates the release's artifacts from this build's.
    cargo.arg("--config=profile.dev.package.redleader-core.debug=false").current_dir(sources);
    // 4e8cfcd and 0.3.0 have the same version, so cargo would reuse the output of one for the other.
    let units = if version == "4e8cfcd" { 15 } else { 16 };
    for package in ["redleader", "redleader-core"] {
        cargo.arg(format!("--config=profile.dev.package.{package}.codegen-units={units}"));
    }
    cargo.args(["--package=redleader", &format!("--package={}", name.replace('_', "-"))]);
    cargo.env("RUSTDOC", concat!(env!("CARGO_MANIFEST_DIR"), "/scripts/rustdoc-json"));
    assert!(cargo.status().unwrap().success());
    serde_json::from_str(&read_to_string(target.join(format!("doc/{name}.json"))).unwrap()).unwrap()
}

#[test]
#[ignore = "compiles each release, and these do not change"]
fn the_signatures_of_each_release_are_those_that_rustdoc_lists() {
    let mut seen = BTreeSet::new();
    for (version, name, library) in LIBRARIES {
        let file = format!("tests/fixtures/written-for-{version}/{name}.rs");
        let text = signatures::of(&listed(version, name), library, &mut seen);
        if std::env::var_os("UPDATE").is_some() {
            std::fs::write(&file, &text).unwrap();
        }
        assert!(read_to_string(&file).unwrap() == text, "{file} is not what rustdoc lists");
    }
}
