//! Runs Cargo from a test.

use std::process::Command;

/// Builds a `cargo` command without the environment variables that Cargo set for this test. The build script of `ring`
/// watches them, so they would trigger a rebuild of all its dependents.
pub fn cargo() -> Command {
    let names = std::env::vars_os().map(|(name, _)| name.to_string_lossy().into_owned());
    let set_by_cargo = names.filter(|name| name.starts_with("CARGO_PKG_") || name.starts_with("CARGO_MANIFEST_"));
    let mut command = Command::new("env");
    command.args(set_by_cargo.map(|name| format!("--unset={name}"))).arg(env!("CARGO"));
    command.env_remove("OUT_DIR");
    // Build scripts watch this too.
    command.env_remove("RUSTC_BOOTSTRAP");
    command
}
