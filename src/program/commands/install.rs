//! `install DIR`: copies this binary into a directory, for images without a copy command.

use std::fs::{self, File, OpenOptions};
use std::io;
use std::os::unix::fs::{OpenOptionsExt as _, PermissionsExt as _};
use std::path::Path;

use serde_json::json;

use crate::program::commands::CommandOutput;
use crate::program::config::InstallConfig;
use crate::program::output::exit::ExitCode;

/// The file name of the copy.
const NAME: &str = "redleader";

/// The running binary, even if its file has been replaced since it started.
const OWN_BINARY: &str = "/proc/self/exe";

/// Copies this binary to `DIR/redleader` atomically. A failed copy leaves no file behind.
#[must_use]
pub fn install(config: InstallConfig) -> CommandOutput {
    let InstallConfig { directory, output } = config;
    let target = directory.join(NAME);
    match copy(&directory, &target) {
        Ok(()) => {
            let path = target.to_string_lossy();
            CommandOutput::answer(ExitCode::Success, output, &format!("installed {path}"), json!({"path": path}))
        }
        Err(err) => {
            let hint = if err.kind() == io::ErrorKind::NotFound {
                ": does the directory exist?"
            } else if matches!(err.kind(), io::ErrorKind::PermissionDenied | io::ErrorKind::ReadOnlyFilesystem) {
                ": does this user have write permission?"
            } else {
                ""
            };
            let text = format!("cannot install into {}: {err}{hint}", directory.display());
            CommandOutput::error(ExitCode::Refused, text)
        }
    }
}

fn copy(directory: &Path, target: &Path) -> io::Result<()> {
    // Use the same directory, because a rename cannot cross file systems. The PID keeps concurrent installs apart.
    let temporary = directory.join(format!(".{NAME}.{}", std::process::id()));
    let copied = write(&temporary).and_then(|()| fs::rename(&temporary, target));
    if copied.is_err() {
        // The file may not exist.
        let _ = fs::remove_file(&temporary);
    }
    copied
}

fn write(temporary: &Path) -> io::Result<()> {
    let mut from = File::open(OWN_BINARY)?;
    // In a container the PID is always the same, so a killed run leaves a file with this name.
    let _ = fs::remove_file(temporary);
    let mut to = OpenOptions::new().write(true).create_new(true).mode(0o755).open(temporary)?;
    io::copy(&mut from, &mut to)?;
    // Override the umask, because the app's container may run the binary as another user.
    to.set_permissions(fs::Permissions::from_mode(0o755))?;
    to.sync_all()
}
