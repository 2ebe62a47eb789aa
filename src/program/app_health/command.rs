//! The `exec:` check. It runs a command without a shell, in its own process group, and without redleader's secrets.
//!
//! `spawn` returns only when the program has been loaded, which on a stalled mount is never. Until then the child also
//! has a copy of every socket. The check therefore spawns this binary, which then executes the command.

use std::io::{self, Read as _};
use std::os::unix::process::CommandExt as _;
use std::process::ExitStatus;

use rustix::io::ioctl_fionread;
use rustix::process::{Pid, Signal, kill_process_group};
use tokio::io::AsyncReadExt as _;
use tokio::net::unix::pipe::Receiver;
use tokio::process::Command;
use tracing::debug;

use super::failure::Failure;
use crate::program::cli::{DIE_WITH_PARENT, Environment};

/// The part of a command's output that is kept. It is short enough for one line of the log.
const MAX_OUTPUT_BYTES: usize = 512;
/// The default capacity of a pipe.
const PIPE_BYTES: usize = 64 * 1024;

/// The end of what a command has written to stdout and stderr.
#[derive(Default)]
pub(super) struct Output(Vec<u8>);

impl Output {
    fn append(&mut self, bytes: &[u8]) {
        self.0.extend_from_slice(bytes);
        self.0.drain(..self.0.len().saturating_sub(MAX_OUTPUT_BYTES));
    }

    pub(super) fn into_text(self) -> Option<String> {
        Some(String::from_utf8_lossy(&self.0).trim().to_owned()).filter(|text| !text.is_empty())
    }
}

/// Runs the command to completion. Dropping the future kills the command's process group.
pub(super) async fn run(words: &[String], environment: &Environment, output: &mut Output) -> Result<(), Failure> {
    let status = execute(words, environment, output).await.map_err(Failure::Run)?;
    status.success().ok_or(Failure::Exit(status))
}

async fn execute(words: &[String], environment: &Environment, output: &mut Output) -> io::Result<ExitStatus> {
    let (mut exec_errors, exec_errors_writer) = io::pipe()?;
    let (reader, writer) = io::pipe()?;
    let mut reader = Receiver::from_owned_fd(reader.into())?;

    let mut command = Command::new("/proc/self/exe");
    environment.apply(command.as_std_mut());
    command.as_std_mut().arg0("redleader");
    command.args([DIE_WITH_PARENT, "--check", &std::process::id().to_string()]).args(words);
    command.stdin(exec_errors_writer).stdout(writer.try_clone()?).stderr(writer);
    let mut child = command.process_group(0).kill_on_drop(true).spawn()?;
    // This closes the writing ends of both pipes.
    drop(command);
    let _group = ProcessGroup(child.id().and_then(|id| Pid::from_raw(id.cast_signed())));

    // A process that the command leaves behind can keep the pipe open, so its end is not waited for.
    let mut chunk = vec![0; PIPE_BYTES];
    let mut is_open = true;
    let status = loop {
        tokio::select! {
            biased;
            status = child.wait() => break status?,
            read = reader.read(&mut chunk), if is_open => {
                let count = read?;
                is_open = count > 0;
                output.append(&chunk[..count]);
            }
        }
    };

    match rustix::io::read(&reader, &mut chunk[..]) {
        Ok(count) => output.append(&chunk[..count]),
        Err(err) => debug!(%err, "a check has left no further output"),
    }

    // The child has exited, so its error is complete if it has written one.
    if ioctl_fionread(&exec_errors)? == 0 {
        return Ok(status);
    }
    let count = exec_errors.read(&mut chunk)?;
    Err(io::Error::other(String::from_utf8_lossy(&chunk[..count])))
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
