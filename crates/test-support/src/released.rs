//! The earlier releases in `tests/releases.txt`, with their sources and binaries.

use std::path::PathBuf;
use std::process::Command;

use crate::repository;
use crate::rng::{Scale, selection};

const TABLE: &str = include_str!("../../../tests/releases.txt");

/// The exit code of `scripts/releases` if the Git history lacks a release.
const NOT_IN_HISTORY: i32 = 77;

/// A released version.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Released {
    /// The name, which is the version unless two releases report the same one.
    pub name: &'static str,
    /// The version that the binary reports.
    pub version: &'static str,
    /// The position in the table, which starts at 0 for the oldest release.
    pub position: usize,
    /// The features that this release added, separated by commas.
    added: &'static str,
}

impl Released {
    /// Returns every release, oldest first.
    pub fn all() -> Vec<Self> {
        let rows = TABLE.lines().filter(|line| !line.starts_with('#'));
        let parse = |(position, row): (usize, &'static str)| match row.split_whitespace().collect::<Vec<_>>()[..] {
            [name, version, _commit, added] => Self { name, version, position, added },
            _ => panic!("tests/releases.txt needs four columns: {row:?}"),
        };
        rows.enumerate().map(parse).collect()
    }

    /// Returns the releases whose binaries the tests run: the oldest and the newest, or all with SCALE=soak.
    pub fn tested() -> Vec<Self> {
        match selection() {
            Scale::Ci => vec![Self::oldest(), Self::newest()],
            Scale::Soak => Self::all(),
        }
    }

    pub fn oldest() -> Self {
        Self::all()[0]
    }

    pub fn newest() -> Self {
        Self::all().pop().expect("the table has a release")
    }

    /// Returns the release with this name, if there is one.
    pub fn named(name: &str) -> Option<Self> {
        Self::all().into_iter().find(|release| release.name == name)
    }

    /// Returns the newest tested release that lacks a feature.
    pub fn newest_without(feature: &str) -> Self {
        let found = Self::tested().into_iter().rfind(|release| !release.has(feature));
        found.unwrap_or_else(|| panic!("every release has {feature}"))
    }

    /// Returns the release before the one that added a feature. `scripts/build-binaries` has to name that feature.
    pub fn last_before(feature: &str) -> Self {
        Self::all().into_iter().rfind(|release| !release.has(feature)).expect("the oldest release adds no feature")
    }

    /// Returns true if this release or an earlier one added the feature.
    pub fn has(self, feature: &str) -> bool {
        let first = Self::all().into_iter().find(|release| release.added.split(',').any(|added| added == feature));
        first.unwrap_or_else(|| panic!("no release in tests/releases.txt added {feature}")).position <= self.position
    }

    /// Extracts the sources and returns their directory, or `None` if the history of this checkout lacks them.
    pub fn sources(self) -> Option<PathBuf> {
        let output = Command::new(repository().join("scripts/releases")).args(["sources", self.name]).output().unwrap();
        if output.status.code() == Some(NOT_IN_HISTORY) {
            return None;
        }
        assert!(output.status.success(), "scripts/releases: {output:?}");
        Some(String::from_utf8(output.stdout).unwrap().trim().into())
    }

    /// Returns the binary, if `scripts/build-binaries` has built it.
    pub fn binary(self) -> Option<PathBuf> {
        Some(repository().join("target/releases").join(self.name)).filter(|path| path.exists())
    }

    /// Returns the name of the release's image in the test cluster. The charts restrict tags that look like an old
    /// version, so the tag does not.
    pub fn image(self) -> String {
        format!("localhost/redleader:release-{}", self.name.replace('.', "-"))
    }
}
