//! The `exec:` check. It runs a command without a shell, in its own process group, and without redleader's secrets.

use std::process::Stdio;

use rustix::process::{Pid, Signal, kill_process_group};
use tokio::process::Command;

use super::failure::Failure;
use crate::program::cli::Environment;

/// Runs the command to completion. Dropping the future kills the command's process group.
pub(super) async fn run(words: &[String], environment: &Environment) -> Result<(), Failure> {
    let Some((program, arguments)) = words.split_first() else { return Ok(()) };
    let mut command = Command::new(program);
    environment.apply(command.as_std_mut());
    // Discard the output, which is unbounded and may contain secrets.
    command.args(arguments).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    command.process_group(0).kill_on_drop(true);
    let mut child = command.spawn().map_err(Failure::Run)?;
    let _group = ProcessGroup(child.id().and_then(|id| Pid::from_raw(id.cast_signed())));
    let status = child.wait().await.map_err(Failure::Run)?;
    if status.success() { Ok(()) } else { Err(Failure::Exit(status)) }
}

/// A guard that kills a process group on drop, including processes that the command left behind.
struct ProcessGroup(Option<Pid>);

impl Drop for ProcessGroup {
    fn drop(&mut self) {
        if let Some(group) = self.0 {
            // An error means that the group is already gone.
            let _ = kill_process_group(group, Signal::KILL);
        }
    }
}
