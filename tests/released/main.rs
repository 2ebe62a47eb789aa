//! Checks that code written for each release still compiles against this build.
//!
//! Each release's examples come from the Git history. `tests/fixtures/written-for-VERSION` has a file for each crate
//! that uses every library item that rustdoc lists. Anything that is unchanged since an earlier release is left out.
//! `UPDATE=1 cargo test --test released -- --include-ignored --test-threads=1` generates those files, and the list of
//! modules in `tests/fixtures/written-for-releases.rs`.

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
#[path = "../fixtures/written-for-releases.rs"]
#[allow(
    unused,
    deprecated,
    clippy::wildcard_enum_match_arm,
    reason = "they are compiled and not run, old names keep working, and a wildcard covers later variants"
)]
mod written_for_releases;

use std::collections::BTreeSet;
use std::fs::read_to_string;
use std::path::{Path, PathBuf};

use test_support::Released;

// The generated files leave out `redleader_core::name`, although `redleader` re-exports it.
#[expect(deprecated, reason = "old names keep working")]
const _: redleader::redsync::name::Place = [0; 8];

/// Returns the crates of a release, each with the path prefixes of its library items.
fn libraries(release: Released) -> Vec<(&'static str, &'static str)> {
    if release.has("core-crate") {
        return vec![("redleader", ""), ("redleader_core", "timing::Timing leadership")];
    }
    // The single crate also exposed the CLI's internals, but its documentation states that those may change.
    let prefixes = "clock election::Elector election::event election::leadership election::timing election::watch \
                    redsync::mutex redsync::name redsync::url";
    vec![("redleader", prefixes)]
}

fn fixtures(release: Released) -> PathBuf {
    PathBuf::from(format!("tests/fixtures/written-for-{}", release.name))
}

/// Asserts that a generated file is up to date. With UPDATE=1, writes it first.
fn assert_generated(file: &Path, text: &str) {
    if std::env::var_os("UPDATE").is_some() {
        std::fs::create_dir_all(file.parent().unwrap()).unwrap();
        std::fs::write(file, text).unwrap();
    }
    assert!(read_to_string(file).unwrap() == text, "{} is out of date: {UPDATE}", file.display());
}

const UPDATE: &str = "run UPDATE=1 cargo test --test released -- --include-ignored --test-threads=1";

/// The list of modules. It names every recorded release, also one that added nothing to the library.
const MODULES: &str = "tests/fixtures/written-for-releases.rs";

/// Returns the text of [`MODULES`] for the fixtures that exist.
fn modules() -> String {
    let mut text = "//! Written by `tests/released/main.rs`.\n".to_owned();
    for release in Released::all() {
        if !fixtures(release).exists() {
            text += &format!("\n// {} added nothing.\n", release.name);
            continue;
        }

        let entries = std::fs::read_dir(fixtures(release)).unwrap();
        let names: BTreeSet<String> =
            entries.map(|entry| entry.unwrap().path().file_stem().unwrap().to_string_lossy().into_owned()).collect();
        let module = release.name.replace('.', "_");
        text += &format!("\n#[path = \"written-for-{}\"]\nmod written_for_{module} {{\n", release.name);
        text.extend(names.iter().map(|name| format!("    mod {name};\n")));
        text += "}\n";
    }
    text
}

/// Only the test that runs rustdoc updates the list, so this fails for a release that has not been recorded.
#[test]
fn the_whole_of_each_release_is_compiled() {
    assert!(read_to_string(MODULES).unwrap() == modules(), "{MODULES} is out of date: {UPDATE}");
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
#[ignore = "needs the Git history: make test-all"]
fn the_examples_of_each_release_compile_as_they_were() {
    // Cargo compiles this build's examples anyway.
    let mut seen: BTreeSet<_> = examples(Path::new(".")).into_iter().map(|(_, code)| code).collect();
    let mut modules = String::new();
    for release in Released::all() {
        let sources = release.sources().expect("the Git history has every release: run git fetch --unshallow");
        let examples = examples(&sources);
        assert!(!examples.is_empty(), "{} has no examples", release.name);
        for (path, code) in examples {
            if seen.insert(code) {
                modules += &format!("#[path = {path:?}]\nmod example_{};\n", seen.len());
            }
        }
    }
    let list = Path::new(env!("CARGO_TARGET_TMPDIR")).join("released-examples.rs");
    std::fs::write(&list, modules).unwrap();
    let mut cargo = test_support::cargo();
    cargo.args(["build", "--locked", "--test=released-examples"]).env("RELEASED_EXAMPLES", list);
    let output = cargo.output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}

/// Returns the rustdoc JSON of a release. It reuses the dependencies that the lints have compiled.
fn listed(release: Released, name: &str) -> serde_json::Value {
    let sources = release.sources().expect("the history has the release");
    let target = Path::new(env!("CARGO_TARGET_TMPDIR")).parent().unwrap();
    let mut cargo = test_support::cargo();
    cargo.args(["doc", "--no-deps", "--lib", "--example=elector", "--locked", "--target-dir"]).arg(target);
    // A distinct profile setting separates the release's artifacts from this build's.
    cargo.arg("--config=profile.dev.package.redleader-core.debug=false").current_dir(sources);
    // Two releases may have the same version, and cargo would reuse the output of one for the other.
    let units = 17 + release.position;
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
    for release in Released::all() {
        for (name, prefixes) in libraries(release) {
            let file = fixtures(release).join(format!("{name}.rs"));
            match signatures::of(&listed(release, name), prefixes, &mut seen) {
                Some(text) => assert_generated(&file, &text),
                None => assert!(!file.exists(), "{} adds nothing: delete it", file.display()),
            }
        }
    }
    assert_generated(Path::new(MODULES), &modules());
}
