//! Checks of the packages: their dependencies and what is released. deny.toml covers licences and banned crates.

use std::collections::BTreeSet;
use std::process::Command;

use crate::source::read;

#[test]
fn the_core_depends_on_thiserror_alone() {
    let manifest: toml::Table = read("crates/core/Cargo.toml").parse().unwrap();
    let names: Vec<&String> = manifest["dependencies"].as_table().unwrap().keys().collect();
    assert_eq!(names, ["thiserror"], "another dependency could bring IO into the state machines");
}

/// `cargo install --git URL redleader` searches every Cargo.toml, and needs exactly one package with that name.
#[test]
#[ignore = "needs checkout"]
fn only_the_root_package_is_named_redleader() {
    let listed =
        Command::new("git").args(["-c", "safe.directory=*", "ls-files", "--", "*/Cargo.toml"]).output().unwrap();
    for file in String::from_utf8(listed.stdout).unwrap().lines() {
        let manifest: toml::Table = read(file).parse().unwrap();
        assert_ne!(manifest["package"]["name"].as_str(), Some(env!("CARGO_PKG_NAME")), "{file}");
    }
}

/// Verifying a package would compile it again, so this checks the list of its files instead.
#[test]
fn both_crates_can_be_packaged_with_what_they_include() {
    let package = |flag: &str| {
        let mut cargo = Command::new(env!("CARGO"));
        cargo.args(["package", "-p", "redleader-core", "-p", "redleader", "--allow-dirty", "--offline", flag]);
        let output = cargo.args(["--target-dir", env!("CARGO_TARGET_TMPDIR")]).output().unwrap();
        assert!(output.status.success(), "cargo package: {}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).unwrap()
    };
    package("--no-verify");
    let files = package("--list");
    for file in [
        "docs/guides/rust.md",
        "examples/election.rs",
        "src/backend/redis/script/acquire.lua",
        "src/program/http/page.css",
    ] {
        assert!(files.lines().any(|line| line == file), "{file}");
    }
    assert!(!files.contains("clients/"), "{files}");
}

#[test]
fn the_python_client_has_the_version_and_licence_of_the_project_and_no_dependencies() {
    let manifest: toml::Table = read("clients/python/pyproject.toml").parse().unwrap();
    assert_eq!(manifest["project"]["version"].as_str(), Some(env!("CARGO_PKG_VERSION")));
    assert!(manifest["project"].get("dependencies").is_none());
    assert_eq!(read("clients/python/LICENSE"), read("LICENSE"));
}

#[test]
fn the_go_client_has_the_licence_of_the_project_and_no_dependencies() {
    assert!(!read("clients/go/go.mod").contains("require"));
    assert_eq!(read("clients/go/LICENSE"), read("LICENSE"));
}

#[test]
fn the_java_and_node_js_clients_have_the_version_and_licence_of_the_project_and_no_dependencies() {
    let version = env!("CARGO_PKG_VERSION");
    assert!(read("clients/java/pom.xml").contains(&format!("redleader-client</artifactId>\n  <version>{version}<")));
    assert!(!read("clients/java/src/main/java/module-info.java").contains("requires"));

    let manifest: serde_json::Value = serde_json::from_str(&read("clients/node/package.json")).unwrap();
    assert_eq!(manifest["version"], version);
    assert!(manifest.get("dependencies").is_none());

    for client in ["java", "node"] {
        assert_eq!(read(&format!("clients/{client}/LICENSE")), read("LICENSE"));
    }
}

/// Returns the name and version of each crate that the package compiles with these flags.
fn crates(features: &[&str]) -> BTreeSet<String> {
    let mut cargo = Command::new(env!("CARGO"));
    cargo.args(["tree", "--locked", "--package", "redleader", "--edges", "normal,build", "--prefix", "none"]);
    let output = cargo.args(features).output().unwrap();
    assert!(output.status.success(), "cargo tree: {}", String::from_utf8_lossy(&output.stderr));

    let lines = String::from_utf8(output.stdout).unwrap();
    lines.lines().map(|line| line.split(" (").next().unwrap().to_owned()).collect()
}

#[test]
fn the_feature_lease_needs_only_the_k8s_openapi_that_its_users_have_configured() {
    let all = crates(&["--no-default-features", "--features=lease"]);
    let versions = Vec::from_iter(all.iter().filter_map(|line| line.strip_prefix("k8s-openapi v")));

    let is_released_version = matches!(versions[..], [only] if only.starts_with("0.29."));
    assert!(is_released_version, "k8s-openapi {versions:?} would break the builds of users: see Cargo.toml");
}

/// Limits the build time of an application that uses the library without the CLI.
#[test]
fn the_library_alone_compiles_few_crates() {
    let library = crates(&["--no-default-features"]);
    let cli_only = ["kube", "axum", "clap", "prometheus"].map(|name| format!("{name} v"));
    let is_found = |of: &String| library.iter().any(|line| line.starts_with(of));
    assert!(!cli_only.iter().any(is_found), "{library:?}");
    assert!(crates(&[]).iter().any(|line| line.starts_with("kube v")), "the CLI depends on kube");
    assert!(library.len() <= 95, "{} crates", library.len());
}

#[test]
fn no_mutant_is_ever_released() {
    for file in ["Cargo.toml", "Makefile", "Dockerfile", "scripts/release/binary", "scripts/release/make", ".ci/run"] {
        let enables_mutants = ["rustc-mutants", "--cfg"].iter().any(|word| read(file).contains(word));
        assert!(!enables_mutants, "{file} enables mutants");
    }
}

#[test]
fn the_changelog_starts_with_the_current_version() {
    let changelog = read("CHANGELOG.md");
    let versions = changelog.lines().filter_map(|line| line.strip_prefix("## "));
    let version = |title: &str| {
        let word = title.split_whitespace().next().unwrap_or_default();
        word.trim_matches(['[', ']']).trim_start_matches('v').to_owned()
    };
    let top = versions.map(version).find(|version| version.starts_with(|first: char| first.is_ascii_digit()));
    assert_eq!(top.as_deref(), Some(env!("CARGO_PKG_VERSION")), "CHANGELOG.md and Cargo.toml");
}
