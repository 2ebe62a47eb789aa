//! The app in tests/programs/go-client, which imports the module in clients/go.

use std::path::PathBuf;
use std::process::Command;

use crate::cache;

/// Returns the static binary that scripts/setup has built.
pub fn go_app_binary() -> PathBuf {
    cache().join("go-client/app")
}

/// Returns the app with these arguments, which its main.go lists.
pub fn go_app(arguments: &str) -> Command {
    let mut command = Command::new(go_app_binary());
    command.args(arguments.split_whitespace());
    command
}
