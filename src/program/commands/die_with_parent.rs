//! The hidden subcommand that runs a command which is killed when its parent dies, for whatever reason.
//!
//! A process can set the parent-death signal only for itself, and running code between fork and exec requires `unsafe`.
//! The parent therefore starts this binary, which sets the signal and then executes the command under the same PID.

use std::convert::Infallible;
use std::ffi::{CString, OsString};
use std::fs::File;
use std::io::{self, Write as _};
use std::os::fd::AsFd as _;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::process::CommandExt as _;
use std::process::{Command, Stdio};

use nix::unistd::execvp;
use rustix::process::{Signal, getppid, set_parent_process_death_signal};
use tokio::signal::unix::{SignalKind, signal};

use crate::program::cli::DieWithParentArgs;
use crate::program::output::exit::ExitCode;
use crate::program::output::log;
use crate::program::supervisor::{Cgroup, Inherited};

/// Executes the command, which the kernel kills when the parent thread exits. Returns only on failure.
#[must_use]
pub fn exec(args: &DieWithParentArgs) -> io::Error {
    if let Err(error) = set_parent_process_death_signal(Some(Signal::KILL)) {
        return error.into();
    }

    // If the parent died before the signal was set, the signal never arrives.
    let parent = getppid().map(|pid| pid.as_raw_nonzero().get().unsigned_abs());
    if parent != Some(args.parent) {
        return io::Error::other("the parent process has exited");
    }

    let Some((program, rest)) = args.program.split_first() else {
        return io::Error::other("no command was given");
    };
    if let Some(path) = &args.cgroup
        && let Err(err) = Cgroup(path.clone()).enter()
    {
        let warning = format!("warning: cannot enter {}, so only signals can kill the child: {err}", path.display());
        log::print_supervision_error(args.json, warning);
        log::finish();
    }

    let error = match &args.inherited {
        None if args.check => exec_check(Command::new(program).args(rest)),
        None => Command::new(program).args(rest).exec(),
        Some(inherited) => match exec_inheriting(inherited, &args.program) {
            Ok(never) => match never {},
            Err(error) => error,
        },
    };
    io::Error::new(error.kind(), format!("{}: {error}", program.display()))
}

/// Executes the command of a check. An exit code could not tell the parent that this has failed, because the command
/// may exit with any.
fn exec_check(command: &mut Command) -> io::Error {
    // This copy is closed by a successful `exec`.
    let mut to_parent = match io::stdin().as_fd().try_clone_to_owned() {
        Ok(pipe) => File::from(pipe),
        Err(error) => return error,
    };
    let error = command.stdin(Stdio::null()).exec();
    to_parent.write_all(error.to_string().as_bytes()).err().unwrap_or(error)
}

/// Executes the command with the inherited process state. The standard library's `exec` would unblock all signals.
fn exec_inheriting(inherited: &str, words: &[OsString]) -> io::Result<Infallible> {
    let inherited: Inherited = serde_json::from_str(inherited)?;
    let words: Vec<CString> = words.iter().map(|word| CString::new(word.as_bytes())).collect::<Result<_, _>>()?;
    // The Rust runtime ignores SIGPIPE, and the command would inherit that. Install a handler, because exec resets a
    // handled signal to its default.
    let runtime = tokio::runtime::Builder::new_current_thread().enable_io().build()?;
    let _inside = runtime.enter();
    let _caught = signal(SignalKind::pipe())?;
    inherited.restore()?;
    execvp(&words[0], &words).map_err(io::Error::from)
}

/// Returns the exit code that a shell uses for this exec error.
#[must_use]
pub fn exit_code(error: &io::Error) -> ExitCode {
    if error.kind() == io::ErrorKind::NotFound { ExitCode::NotFound } else { ExitCode::NotExecutable }
}
