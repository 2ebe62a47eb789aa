//! Runs Cargo from a test.

use std::process::Command;

/// Builds a `cargo` command without the environment variables that Cargo set for this test. The build script of `ring`
/// watches them, so they would trigger a rebuild of all its dependents.
///
/// They are removed by the command's arguments, so that a caller can run it under another program, such as `nice`.
pub fn cargo() -> Command {
    let is_watched = |name: &String| {
        let is_from_manifest = name.starts_with("CARGO_PKG_") || name.starts_with("CARGO_MANIFEST_");
        is_from_manifest || name == "OUT_DIR"
    };
    let names = std::env::vars_os().map(|(name, _)| name.to_string_lossy().into_owned());

    let mut command = Command::new("env");
    command.args(names.filter(is_watched).map(|name| format!("--unset={name}"))).arg(env!("CARGO"));
    command
}
