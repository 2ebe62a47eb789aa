//! The releases in `tests/releases.txt`, with their sources and binaries.

use std::path::PathBuf;
use std::process::Command;

use crate::repository;

const TABLE: &str = include_str!("../../../tests/releases.txt");

/// The exit code of `scripts/releases` if the Git history lacks a release.
const NOT_IN_HISTORY: i32 = 77;

/// A released version.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Released {
    /// The version that the binary reports.
    pub version: &'static str,
}

impl Released {
    /// Returns every release, oldest first.
    pub fn all() -> Vec<Self> {
        let rows = TABLE.lines().filter(|line| !line.starts_with('#'));
        let parse = |row: &'static str| match row.split_whitespace().collect::<Vec<_>>()[..] {
            [version, _commit] => Self { version },
            _ => panic!("tests/releases.txt needs two columns: {row:?}"),
        };
        rows.map(parse).collect()
    }

    /// Returns the release that the tests compare this build with.
    pub fn newest() -> Self {
        Self::all().pop().expect("the table has a release")
    }

    /// Extracts the sources and returns their directory, or `None` if the history of this checkout lacks them.
    pub fn sources(self) -> Option<PathBuf> {
        let output =
            Command::new(repository().join("scripts/releases")).args(["sources", self.version]).output().unwrap();
        if output.status.code() == Some(NOT_IN_HISTORY) {
            return None;
        }
        assert!(output.status.success(), "scripts/releases: {output:?}");
        Some(String::from_utf8(output.stdout).unwrap().trim().into())
    }

    /// Returns the binary, if `scripts/build-binaries` has built it.
    pub fn binary(self) -> Option<PathBuf> {
        Some(repository().join("target/releases").join(self.version)).filter(|path| path.exists())
    }

    /// Returns the name of the release's image in the test cluster.
    pub fn image(self) -> String {
        format!("localhost/redleader:release-{}", self.version.replace('.', "-"))
    }
}
